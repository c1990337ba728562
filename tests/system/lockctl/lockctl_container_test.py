"""lockctl where containers put it: without an init process, as process 1, with few processes."""

import os
import signal
import subprocess
import sys

import pytest

from cell import wait_for
from cell_fixtures import cell_fixture
from shell import children

LIMIT = 73

cell = cell_fixture(nodes=1, scope="module")


# It adopts orphans, as the first process of a container does, and waits only for its own child.
APPLICATION = """
import ctypes, os, subprocess, sys
PR_SET_CHILD_SUBREAPER = 36
assert ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) == 0
child = subprocess.Popen(sys.argv[1:], stdout=subprocess.DEVNULL)
print(child.pid, flush=True)
child.wait()
try:
    os.waitpid(-1, os.WNOHANG)
    print("a process is left")
except ChildProcessError:
    print("nothing is left")
"""


@pytest.mark.parametrize("typed", [
    "run free -- true", "run free -- no-such-command", "run free -- sh -c sleep\t600&",
    "run -n taken -- true", "acquire -w 10ms taken", "run taken -- true"])
def test_nothing_is_left_for_an_init_process_to_reap(shell, typed):
    held = shell.object("acquire", "taken", "--ttl", "1h")
    with subprocess.Popen([sys.executable, "-c", APPLICATION, *shell.command(*typed.split(" "))],
                          env=shell.env, stdout=subprocess.PIPE, text=True) as application:
        lockctl = int(application.stdout.readline())
        if typed == "run taken -- true":
            shell.wait_waiters("taken")
            os.kill(lockctl, signal.SIGTERM)
        said = application.stdout.read()
    assert shell.code("lease", "close", held["lease"]) == 0
    assert said == "nothing is left\n"


@pytest.mark.parametrize("typed", [
    ["observe", "first"], ["run", "first", "--", "sh", "-c", "setsid sleep 600 & echo up; wait"]],
    ids=lambda typed: typed[0])
@pytest.mark.needs("namespaces")
def test_as_process_1_it_obeys_sigterm(shell, typed):
    unshare = ["unshare", "--pid", "--kill-child", "--mount-proc"]
    with subprocess.Popen([*unshare, *shell.command(*typed)], env=shell.env,
                          stdout=subprocess.PIPE) as container:
        try:
            assert container.stdout.readline()
            (lockctl,) = wait_for(lambda: children(container), "lockctl runs")
            os.kill(lockctl, signal.SIGTERM)
            assert container.wait(30) == 128 + signal.SIGTERM
        finally:
            container.kill()
    assert shell.code("held", "first") == 1


@pytest.mark.needs("namespaces")
def test_as_process_1_it_reaps_orphans_and_returns_the_jobs_status(shell):
    unshare = ["unshare", "--pid", "--kill-child", "--mount-proc"]
    script = ("orphan=$(setsid sleep 600 >/dev/null & echo $!); kill $orphan; "
              "while [ -e /proc/$orphan ]; do sleep 0.05; done; exit 7")
    command = shell.command("run", "reaper", "--", "sh", "-ec", script)
    done = subprocess.run([*unshare, *command], env=shell.env, timeout=60, check=False)
    assert done.returncode == 7


@pytest.mark.needs("choice of pids")
def test_a_reader_finishes_also_when_the_pids_wrap_around_behind_it(shell, tmp_path):
    """The reader gets the namespace's highest pid. It is older than the leftover all the same."""
    unshare = ["unshare", "--pid", "--kill-child", "--mount-proc"]
    script = ("echo $(($(cat /proc/sys/kernel/pid_max) - 2)) >/proc/sys/kernel/ns_last_pid; "
              "exec > >(sleep 1; cat >$0); sleep 60 & echo data")
    command = shell.command("run", "wrap", "--", "bash", "-ec", script, tmp_path / "out")
    done = subprocess.run([*unshare, *command], env=shell.env, timeout=30, check=False)
    assert done.returncode == 80 and (tmp_path / "out").read_text() == "data\n"


@pytest.mark.needs("namespaces")
def test_with_the_proc_of_another_namespace_the_group_is_still_ended(shell):
    unshare = ["unshare", "--pid", "--kill-child"]
    script = '"$@" -- sh -c \'sleep 600 & echo $!\' | { read pid; cat; ! kill -0 $pid; }'
    done = subprocess.run([*unshare, "sh", "-c", script, "sh", *shell.command("run", "blind")],
                          env=shell.env, capture_output=True, timeout=60, check=False)
    assert done.returncode == 0 and b"status 80" in done.stderr


@pytest.mark.parametrize("typed, enough", [
    ("ls", 2), ("run few -- true", 4), ("top --times 1", 3), ("acquire few --lease {lease}", 4),
    ("torture --clients 2 --duration 30s", 5)], ids=lambda value: str(value).split()[0])
@pytest.mark.needs("capabilities")
def test_too_few_processes_are_an_error_that_says_so(shell, typed, enough):
    # The limit counts all processes of a user and doesn't bind root. This user has no others, and
    # may read the build wherever that is.
    user = ["setpriv", f"--reuid={60000 + os.getpid() % 4000}", "--inh-caps=+dac_override",
            "--ambient-caps=+dac_override"]
    lease = shell.object("lease", "open", "--ttl", "1h")["lease"]
    for most in range(1, enough):
        done = subprocess.run([*user, "prlimit", f"--nproc={most}",
                               *shell.command(*typed.format(lease=lease).split())],
                              env=shell.env, capture_output=True, text=True, timeout=60,
                              check=False)
        assert done.returncode == LIMIT and "start" in done.stderr, (most, done.stderr)
        shell.wait_free("few")
