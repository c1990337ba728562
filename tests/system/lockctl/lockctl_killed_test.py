"""When lockctl or its script is killed, no lock stays held or asked for on behalf of nobody."""

import contextlib
import os
import shlex
import signal
import subprocess
import sys

import pytest

from cell import Cell, wait_for
from cell_fixtures import cell_fixture
from shell import Shell, children, running

cell = cell_fixture(nodes=1, scope="module")


@pytest.fixture
def lease(shell):
    """It outlives the test."""
    return shell.object("lease", "open", "--ttl", "1h")["lease"]


@pytest.fixture
def taken(shell, request):
    """A lock that somebody holds."""
    name = "taken/" + request.node.name
    shell.object("acquire", name, "--ttl", "1h")
    return name


# -- waits -----------------------------------------------------------------------------------------


@pytest.mark.parametrize("verb, rest", [
    ("run", "--ttl 1h -- true"), ("acquire", "--ttl 1h"), ("acquire", "--lease {lease}")])
def test_a_wait_that_is_killed_with_its_group_leaves_the_queue(shell, taken, lease, verb, rest):
    waiting = shell.start(verb, taken, *rest.format(lease=lease).split(), start_new_session=True)
    shell.wait_waiters(taken)
    os.killpg(waiting.pid, signal.SIGKILL)
    shell.wait_waiters(taken, 0)
    assert shell.code("lease", "show", lease) == 0


def test_a_candidate_that_is_killed_leaves_the_queue(shell):
    shell.start("elect", "office")
    shell.wait_held("office")
    waiting = shell.start("elect", "office", "--ttl", "1h")
    shell.wait_waiters("office")
    waiting.kill()
    shell.wait_waiters("office", 0)


def test_what_is_killed_in_an_outage_is_given_up_when_the_cell_is_back():
    """The cell is named by a flag here, which the guard has to pass on."""
    with Cell(nodes=1) as cell, Shell("") as nowhere, Shell(cell.endpoints) as shell:
        cell.wait_leader()
        there = ["--endpoints", cell.endpoints]
        holder = nowhere.start(*there, "run", "x", "--ttl", "1h", "--", "sleep", "600")
        shell.wait_held("x")
        lease = shell.object("lease", "open", "--ttl", "1h")["lease"]
        shell.object("acquire", "y", "--ttl", "1h")
        waiting = nowhere.start(*there, "acquire", "y", "--lease", lease, stdout=subprocess.PIPE)
        shell.wait_waiters("y")
        cell.kill(1)
        holder.kill()
        waiting.kill()
        assert waiting.stdout.read() == ""  # its caller doesn't have to wait for the cell
        cell.start()
        cell.wait_leader()
        shell.wait_free("x")
        shell.wait_waiters("y", 0)
        assert any("lockctl was killed" in event["note"] for event in shell.objects("history"))


@pytest.mark.parametrize("rest", ["--ttl 1h", "--lease {lease}"])
def test_a_grant_that_nobody_reads_is_given_back(shell, lease, rest):
    """As when the script around `$(lockctl acquire ...)` was killed."""
    read, write = os.pipe()
    os.close(read)
    started = shell.start("acquire", "unread", *rest.format(lease=lease).split(), stdout=write)
    os.close(write)
    assert started.wait(30) == -signal.SIGPIPE
    assert shell.code("held", "unread") == 1


# -- renewals --------------------------------------------------------------------------------------


@contextlib.contextmanager
def script_that_renews(shell, lease, line, *options):
    """Gives the script and the pid of its renewer, when that has renewed. `line` starts {renew}."""
    renew = shlex.join(shell.command("-o", "json", "lease", "renew", lease, "--every", "50ms",
                                     *options))
    with subprocess.Popen(["bash", "-c", line.format(renew=renew) + "; read line"], env=shell.env,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                          text=True, start_new_session=True) as script:
        renewer = int(script.stderr.readline())
        try:
            assert lease in script.stdout.readline()
            yield script, renewer
        finally:
            shell.run("lease", "close", lease)  # that ends a renewer in any case


def check_renews_on(script):
    """More lines come than its pipe holds now."""
    os.set_blocking(script.stdout.fileno(), False)
    script.stdout.buffer.read()
    os.set_blocking(script.stdout.fileno(), True)
    assert all(script.stdout.readline() for _ in range(4))


@pytest.mark.parametrize("line", [
    "{renew} & echo $! >&2",
    "trap '' HUP; {renew} & echo $! >&2",
    "({renew} & echo $! >&2)",
    "({renew} & echo $! >&2; read line)",
], ids=["plain", "under nohup", "in a subshell that ends at once", "in one that ends later"])
def test_a_renewal_lasts_as_long_as_its_script(shell, lease, line):
    with script_that_renews(shell, lease, line) as (script, renewer):
        if "read line" in line:
            script.stdin.write("\n")
            script.stdin.flush()
            wait_for(lambda: not children(script), "the subshell ends")
        check_renews_on(script)
        script.kill()
        wait_for(lambda: not running(renewer), "the renewal ends")
        assert "the script that started this has ended" in script.stderr.read()


def test_a_renewal_ends_if_its_script_was_gone_before_it_began(shell, lease):
    renew = shlex.join(shell.command("lease", "renew", lease, "--every", "50ms"))
    script = f"(while kill -0 $$ 2>/dev/null; do sleep 0.01; done; exec {renew}) &"
    application = "import subprocess, sys; subprocess.run(sys.argv[1:]); sys.stdin.read()"
    with subprocess.Popen([sys.executable, "-c", application, "sh", "-c", script], env=shell.env,
                          stdin=subprocess.PIPE, stderr=subprocess.PIPE, text=True,
                          start_new_session=True) as started:
        assert "the script that started this has ended" in started.stderr.readline()


def test_a_renewal_under_setsid_outlives_its_script(shell, lease):
    with script_that_renews(shell, lease, "setsid {renew} & echo $! >&2") as (script, _):
        script.kill()
        script.wait()
        check_renews_on(script)


def test_a_renewal_may_follow_another_process(shell, lease):
    worker = shell.start("observe", "nothing", stdout=subprocess.DEVNULL)
    renewer = shell.start("lease", "renew", lease, "--every", "1h", "--while", worker.pid, "-v",
                          stderr=subprocess.PIPE)
    assert "renewed" in renewer.stderr.readline()
    worker.kill()
    assert renewer.wait(30) == 0 and "has ended" in renewer.stderr.read()
    assert shell.code("lease", "renew", lease, "--while", "1") == 2
