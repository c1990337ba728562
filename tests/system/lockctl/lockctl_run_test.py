"""lockctl run: what CMD gets, what comes back, signals, exit codes, waiting."""

import json
import os
import shlex
import signal
import subprocess
import sys
import time

import pytest

from cell import Cell, wait_for
from cell_fixtures import cell_fixture
from shell import Shell, children, error_of, running

NO, UNREACHABLE, LOST, CANNOT_RUN, NOT_FOUND = 1, 69, 76, 126, 127

cell = cell_fixture(nodes=3, scope="module")


def wait_no_lease(shell, **owner):
    """lockctl waits only a second for the close of its lease. Give the lease a long TTL, or its
    expiry would pass for a close."""
    wait_for(lambda: not any(owner.items() <= lease["owner"].items()
                             for lease in shell.objects("lease", "ls")), f"no lease of {owner}")


# -- what goes in and what comes out ---------------------------------------------------------------


def test_input_output_and_errors_are_passed_on(shell):
    done = shell.run("run", "io", "--", "sh", "-c", "cat; echo to err >&2", input="in\0put\n")
    assert (done.returncode, done.stdout, done.stderr) == (0, "in\0put\n", "to err\n")


def test_a_megabyte_goes_through(shell):
    text = "0123456789abcde\n" * 65536
    assert shell.run("run", "io", "--", "cat", input=text).stdout == text


@pytest.mark.parametrize("status", [0, 1, 2, 69, 76, 77, 255])
def test_the_exit_status_is_passed_on(shell, status):
    done = shell.run("run", "status", "--", "sh", "-c", f"exit {status}")
    assert (done.returncode, done.stderr) == (status, "")


@pytest.mark.parametrize("name", ["TERM", "KILL", "INT", "USR1", "SEGV"])
def test_death_by_a_signal_is_128_and_its_number(shell, name):
    done = shell.run("run", "status", "--", "sh", "-c", f"kill -{name} $$")
    assert done.returncode == 128 + getattr(signal, f"SIG{name}")


def test_several_locks_are_held_together_or_not_at_all(shell):
    script = ("lockctl held many/a && lockctl held many/b && lockctl held many/c && "
              "echo $HOLDFAST_LOCK $HOLDFAST_LOCK_2 $HOLDFAST_LOCK_3 && "
              "echo $HOLDFAST_TOKEN $HOLDFAST_TOKEN_2 $HOLDFAST_TOKEN_3")
    script = script.replace("lockctl", shlex.join(shell.command()))
    done = shell.run("run", "many/a", "-L", "many/b", "-L", "many/c", "--", "sh", "-c", script)
    names, tokens = done.stdout.splitlines()
    assert names.split() == ["many/a", "many/b", "many/c"]
    tokens = [int(token) for token in tokens.split()]
    assert len(tokens) == 3 and tokens == sorted(tokens)
    assert shell.objects("ls", "many/") == []
    held = shell.object("acquire", "many/b", "--ttl", "1m")
    assert shell.code("run", "-n", "many/a", "-L", "many/b", "--", "true") == NO
    assert shell.code("held", "many/a") == NO
    done = shell.run("run", "many/a", "-L", "many/a", "--", "true")
    assert done.returncode == 2 and 'names lock "many/a" twice' in done.stderr
    assert shell.code("lease", "close", held["lease"]) == 0


def test_as_many_run_at_once_as_the_semaphore_has_permits(shell):
    started = {}
    for _ in range(5):
        process = shell.start("run", "builders", "--capacity", "2", "--", "sh", "-c",
                              "echo in; read line", stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        started[process.pid] = process
    for waiting in (3, 2, 1, 0):
        shell.wait_waiters("builders", waiting)
        first, second = (started[h["owner"]["pid"]] for h in shell.holders("builders"))
        assert first is not second
        if waiting == 3:
            assert first.stdout.readline() == "in\n"
        assert second.stdout.readline() == "in\n"
        assert first.communicate("\n", timeout=30) == ("", None) and first.returncode == 0
    assert second.communicate("\n", timeout=30) == ("", None) and second.returncode == 0


def test_run_takes_a_mode_or_several_permits(shell):
    show = [shell.command()[0], "-o", "json", "show"]
    mode = json.loads(shell.run("run", "--mode", "protected-write", "how/mode", "--",
                                *show, "how/mode").stdout)
    assert mode["mode"] == "protected-write"
    permits = json.loads(shell.run("run", "--permits", "2", "--capacity", "3", "how/many", "--",
                                   *show, "how/many").stdout)
    assert (permits["capacity"], permits["holders"][0]["permits"]) == (3, 2)


def test_the_environment_tells_of_the_lock(shell):
    script = "import json, os; print(json.dumps(dict(os.environ)))"
    done = shell.run("run", "env/lock", "--ttl", "20s", "--", sys.executable, "-c", script,
                     env={"HOLDFAST_LOCK": "outer", "HOLDFAST_TOKEN": "1", "KEPT": "a=b"})
    got = json.loads(done.stdout)
    assert got["HOLDFAST_LOCK"] == "env/lock" and got["KEPT"] == "a=b"
    assert int(got["HOLDFAST_TOKEN"]) > 1 and int(got["HOLDFAST_LEASE"], 16) > 0
    ahead = int(got["HOLDFAST_DEADLINE"]) / 1000 - time.time()
    assert 10 < ahead < 20
    assert got["HOLDFAST_ENDPOINTS"] == shell.env["HOLDFAST_ENDPOINTS"]


def test_the_variables_name_the_hold(shell):
    check = ('lockctl() { "$0" "$@"; }; lockctl -o json show "$HOLDFAST_LOCK"; '
             'lockctl -o json lease show "$HOLDFAST_LEASE"; '
             'echo "$HOLDFAST_TOKEN $HOLDFAST_LEASE"')
    lockctl = shell.command()[0]
    shown, lease, words = shell.run("run", "env/hold", "--reason", "as told", "--", "sh", "-c",
                                    check, lockctl).stdout.splitlines()
    assert json.loads(lease)["ttlMs"] == 10_000
    (holder,) = json.loads(shown)["holders"]
    assert words.split() == [holder["token"], holder["lease"]]
    assert holder["owner"]["reason"] == "as told"
    assert holder["owner"]["program"] == "lockctl run sh"


@pytest.mark.parametrize("args", [
    ["[a,b]", "[", "]", "[[x]]"], ["--", "-n", "--", "--ttl"], ["--help"], ["-o", "json"], [""],
    ["a b", "*", "$HOME", "%s", "\\"], ["-h", "--version"], ["\x01[", "é"],
], ids=str)
def test_all_behind_the_first_dashes_reaches_the_command_untouched(shell, args):
    script = "import json, sys; print(json.dumps(sys.argv[1:]))"
    done = shell.run("run", "args", "--", sys.executable, "-c", script, *args)
    assert json.loads(done.stdout) == args, done.stderr


def test_options_of_run_may_stand_anywhere_before_the_dashes(shell):
    for args in (["run", "-n", "o", "-E", "3"], ["-q", "run", "o", "-n"], ["run", "o", "-qn"],
                 ["--timeout", "3s", "run", "--wait=1s", "o", "--ttl=1m"]):
        assert shell.run(*args, "--", "echo", "ran").stdout == "ran\n"


def test_what_cant_be_run(shell, tmp_path):
    done = shell.run("run", "cant", "--", "no-such-command")
    assert done.returncode == NOT_FOUND and "no-such-command: No such file" in done.stderr
    plain = tmp_path / "plain"
    plain.write_text("#!/bin/sh\n")
    for path in (plain, tmp_path):
        done = shell.run("-o", "json", "run", "cant", "--", str(path))
        assert done.returncode == CANNOT_RUN and str(path) in error_of(done)["message"]
    assert shell.code("run", "cant", "--", "") == NOT_FOUND
    # Whatever the name is made of: it is shown to others as the owner's program.
    raw = subprocess.run([*shell.command("run", "cant", "--"), b"\xff" * 101 + "é".encode() * 60],
                         env=shell.env, capture_output=True, check=False, timeout=30)
    assert raw.returncode == NOT_FOUND
    assert shell.code("held", "cant") == NO


def test_neither_lock_nor_lease_is_left_behind(shell):
    started = shell.start("run", "left", "--ttl", "5m", "--", "true")
    assert started.wait(30) == 0
    assert shell.code("held", "left") == NO
    wait_no_lease(shell, pid=started.pid)


def test_the_command_starts_as_lockctl_was_started(shell, tmp_path):
    """Ignored and blocked signals, open descriptors, the working directory, the umask."""
    script = ("import os, signal; print(signal.getsignal(signal.SIGHUP).name, "
              "signal.getsignal(signal.SIGPIPE).name, "
              "sorted(s.name for s in signal.pthread_sigmask(0, [])), os.getcwd(), "
              "oct(os.umask(0)), sorted(map(int, os.listdir('/proc/self/fd')))[3:])")
    direct = [sys.executable, "-E", "-c", script]

    def prepare():
        signal.signal(signal.SIGHUP, signal.SIG_IGN)
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR2])
        os.umask(0o27)

    def start(command):
        with open(os.devnull, "rb") as extra:
            return subprocess.run(command, env=shell.env, capture_output=True, text=True,
                                  timeout=10, check=False, preexec_fn=prepare, cwd=tmp_path,
                                  pass_fds=[extra.fileno()]).stdout
    assert start(shell.command("run", "start", "--", *direct)) == start(direct)


# -- signals and processes -------------------------------------------------------------------------

# Not signal.pause(): a signal that comes just before it would be shown with the next one only.
# Not print(): it fails in a handler that interrupts another print().
SHOW_SIGNAL = """
import os, signal, sys
woken, wake = os.pipe()
os.set_blocking(wake, False)
signal.set_wakeup_fd(wake)
def show(number, frame):
    os.write(1, signal.Signals(number).name.encode() + b"\\n")
    if number in (signal.SIGTERM, signal.SIGQUIT):
        sys.exit(40 + number)
for number in map(lambda name: getattr(signal, "SIG" + name), sys.argv[1:]):
    signal.signal(number, show)
os.write(1, b"ready\\n")
while True:
    os.read(woken, 1)
"""
FORWARDED = ["HUP", "INT", "USR1", "USR2", "ALRM", "WINCH", "QUIT", "TERM"]


def test_signals_are_forwarded(shell):
    started = shell.start("run", "signals", "--", sys.executable, "-c", SHOW_SIGNAL, *FORWARDED,
                          stdout=subprocess.PIPE)
    assert started.stdout.readline() == "ready\n"
    for name in FORWARDED[:-2] + ["TERM"]:
        started.send_signal(getattr(signal, "SIG" + name))
        assert started.stdout.readline() == f"SIG{name}\n"
    assert started.wait(30) == 40 + signal.SIGTERM
    assert shell.code("held", "signals") == NO


@pytest.mark.parametrize("name", ["TERM", "INT", "HUP", "QUIT"])
def test_a_signal_that_ends_the_command_shows_in_the_status(shell, name):
    started = shell.start("run", "ends", "--", "sleep", "60")
    shell.wait_held("ends")
    wait_for(lambda: "sleep" in children(started).values(), "CMD runs")
    (child,) = [pid for pid, program in children(started).items() if program == "sleep"]
    started.send_signal(getattr(signal, "SIG" + name))
    assert started.wait(30) == 128 + getattr(signal, "SIG" + name)
    assert not running(child)


def test_a_signal_that_was_ignored_at_the_start_stays_so(shell):
    """As nohup does it."""
    started = shell.start("run", "nohup", "--", sys.executable, "-c", SHOW_SIGNAL, "TERM",
                          stdout=subprocess.PIPE,
                          preexec_fn=lambda: signal.signal(signal.SIGHUP, signal.SIG_IGN))
    assert started.stdout.readline() == "ready\n"
    started.send_signal(signal.SIGHUP)
    started.send_signal(signal.SIGTERM)
    assert started.stdout.readline() == "SIGTERM\n"
    assert started.wait(30) == 40 + signal.SIGTERM


def test_the_command_has_a_group_of_its_own_and_the_guard_a_session(shell):
    script = "ps -o pid=,pgid=,sid= -p $$; ps -o pid=,ppid=,sid=,comm= -A | grep holdfast-guard"
    started = shell.start("run", "group", "--", "sh", "-c", script, stdout=subprocess.PIPE)
    out, _ = started.communicate(timeout=30)
    own, *guards = out.splitlines()
    pid, group, session = own.split()
    assert pid == group != str(os.getpgrp()) and session == str(os.getsid(0))
    (guard,) = [line.split() for line in guards if line.split()[1] == str(started.pid)]
    assert guard[2] == guard[0]  # a session leader
    assert not running(int(guard[0]))


def test_what_the_command_leaves_behind_ends_before_the_lock_passes_on(shell):
    """A background child in the group: TERM, and the lock is released only when it is gone."""
    script = ('(trap "echo term; exit" TERM; echo up; while :; do sleep 0.01; done) & '
              'echo $!; sleep 60 & read line; exit 7')
    started = shell.start("run", "behind", "--ttl", "1m", "--kill-grace", "20s", "--", "sh", "-c",
                          script, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    out = started.stdout.readline() + started.stdout.readline()  # the trap is set
    out += started.communicate("\n", timeout=30)[0]
    assert started.returncode == 7 and "term" in out.split()
    assert not running(int(next(word for word in out.split() if word.isdecimal())))
    assert shell.code("held", "behind") == NO


def test_what_ignores_term_is_killed_after_the_grace(shell):
    script = 'trap "" TERM; sleep 60 & echo $!; exit 0'
    began = time.monotonic()
    done = shell.run("run", "grace", "--kill-grace", "300ms", "--", "sh", "-c", script)
    assert done.returncode == 80 and 0.3 <= time.monotonic() - began < 5
    assert not running(int(done.stdout))


def test_locks_nest(shell):
    inner = shell.command("run", "nest/b", "--", "sh", "-c", "echo $HOLDFAST_LOCK; exit 5")
    done = shell.run("run", "nest/a", "--", *inner)
    assert (done.returncode, done.stdout) == (5, "nest/b\n")


def test_a_nested_run_tells_only_of_its_own_locks(shell):
    inner = shell.command("run", "own/d", "-L", "own/e", "--", "env")
    done = shell.run("run", "own/a", "-L", "own/b", "-L", "own/c", "--", *inner,
                     env={"HOLDFAST_EVENT": "lost", "HOLDFAST_LOCK_DIR": "the user's"})
    got = dict(line.partition("=")[::2] for line in done.stdout.splitlines())
    assert (got["HOLDFAST_LOCK"], got["HOLDFAST_LOCK_2"]) == ("own/d", "own/e")
    assert not {"HOLDFAST_LOCK_3", "HOLDFAST_TOKEN_3", "HOLDFAST_EVENT"} & set(got)
    assert got["HOLDFAST_LOCK_DIR"] == "the user's"


# -- not acquired, and waiting ---------------------------------------------------------------------


@pytest.fixture
def taken(shell):
    """A lock that somebody holds."""
    got = shell.object("acquire", "taken", "--ttl", "1m")
    yield "taken"
    shell.run("lease", "close", got["lease"])


def test_not_acquired(shell, taken):
    run = ["run", taken, "--", "echo", "ran"]
    for options, code in ((["-n"], "wouldBlock"), (["--no-wait"], "wouldBlock"),
                          (["-w", "50ms"], "timeout"), (["--wait", "0"], "wouldBlock")):
        done = shell.run(run[0], *options, *run[1:])
        assert (done.returncode, done.stdout) == (NO, "")
        assert done.stderr.startswith("lockctl: not acquired: taken: ")
        for status in (0, 7, 255):
            done = shell.run(run[0], "-q", *options, "-E", status, *run[1:])
            assert (done.returncode, done.stdout, done.stderr) == (status, "", "")
        done = shell.run(run[0], "-ojson", *options, "--not-acquired", "9", "--reason", "in vain",
                         "--ttl", "5m", *run[1:])
        assert done.returncode == 9 and error_of(done)["code"] == code
    wait_no_lease(shell, reason="in vain")


def test_wait_means_at_most(shell, taken):
    began = time.monotonic()
    assert shell.code("run", "-w", "400ms", taken, "--", "true") == NO
    assert 0.4 <= time.monotonic() - began < 20  # the lock is held for a minute


def test_waiters_are_served_in_order(shell, tmp_path):
    with_lock = ["run", "order", "--", "sh", "-c"]
    order = tmp_path / "order"
    first = shell.start(*with_lock, "read line", stdin=subprocess.PIPE)
    shell.wait_held("order")
    waiting = []
    for i in range(3):
        waiting.append(shell.start(*with_lock, f"echo {i} >> {order}"))
        shell.wait_waiters("order", i + 1)
    first.communicate("\n", timeout=30)
    assert [process.wait(30) for process in waiting] == [0, 0, 0]
    assert order.read_text() == "0\n1\n2\n"


def test_shared_runs_side_by_side(shell):
    hold = ["--", "sh", "-c", "echo in; read line"]
    readers = [shell.start("run", "-s", "shared", *hold, stdin=subprocess.PIPE,
                           stdout=subprocess.PIPE) for _ in range(2)]
    assert [reader.stdout.readline() for reader in readers] == ["in\n", "in\n"]
    assert shell.code("run", "-n", "shared", "--", "true") == NO
    assert shell.code("run", "-n", "-s", "shared", "--", "true") == 0


@pytest.mark.parametrize("name", ["TERM", "INT", "HUP"])
def test_a_signal_ends_the_wait_and_leaves_nothing_behind(shell, taken, name):
    waiting = shell.start("run", taken, "--ttl", "5m", "--", "true")
    shell.wait_waiters(taken)
    waiting.send_signal(getattr(signal, "SIG" + name))
    assert waiting.wait(30) == -getattr(signal, "SIG" + name)
    shell.wait_waiters(taken, 0)
    wait_no_lease(shell, pid=waiting.pid)


def test_a_signal_to_a_wait_under_ones_own_lease_leaves_no_waiter(shell, taken):
    lease = shell.object("lease", "open", "--ttl", "1m")["lease"]
    waiting = shell.start("acquire", taken, "--lease", lease)
    shell.wait_waiters(taken)
    waiting.terminate()
    assert waiting.wait(30) == -signal.SIGTERM
    shell.wait_waiters(taken, 0)


def test_a_wait_survives_outages_once_it_is_queued():
    """All nodes killed and restarted, and a leader killed: the place in the queue is kept."""
    with Cell(nodes=3) as cell, Shell(cell.endpoints) as shell:
        cell.wait_leader()
        holder = shell.start("run", "outage", "--ttl", "1m", "--", "sh", "-c", "read line",
                             stdin=subprocess.PIPE)
        shell.wait_held("outage")

        def queued():  # a slow cell can use up that timeout before
            one = shell.start("--timeout", "200ms", "run", "outage", "--", "echo", "at last",
                              stdout=subprocess.PIPE)
            wait_for(lambda: one.poll() is not None or any(
                waiter["owner"]["pid"] == one.pid
                for waiter in shell.object("show", "outage")["waiters"]), "it waits or gives up")
            return one.poll() is None and one

        waiting = wait_for(queued, "it is queued")
        shell.wait_waiters("outage")
        late = shell.start("run", "outage", "--", "true")
        shell.wait_waiters("outage", 2)
        for i in cell.nodes:
            cell.kill(i)
        time.sleep(0.5)  # longer than --timeout: that it isn't bounded by it is what is tested
        cell.start()
        cell.kill(cell.wait_leader())
        cell.wait_leader()
        assert waiting.poll() is None and late.poll() is None
        holder.stdin.write("\n")
        holder.stdin.flush()
        assert waiting.communicate(timeout=30)[0] == "at last\n"
        assert (holder.wait(30), waiting.returncode, late.wait(30)) == (0, 0, 0)


def test_a_wait_outlasts_its_lease_but_not_its_time():
    with Cell(nodes=1) as cell, Shell(cell.endpoints) as shell:
        cell.wait_leader()
        held = shell.object("acquire", "gone", "--ttl", "10m")
        patient = shell.start("--timeout", "2s", "run", "gone", "--ttl", "3s", "--", "echo", "ran",
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        timing_out = shell.start("-o", "json", "run", "gone", "-w", "5s", "--ttl", "1m", "-E", "5",
                                 "--", "true", stderr=subprocess.PIPE)
        shell.wait_waiters("gone", 2)
        cell.kill(1)
        assert "queueing again" in patient.stderr.readline()
        # Whether it is in the queue can't be known now, so this is no "no".
        assert timing_out.wait(60) == UNREACHABLE
        assert json.loads(timing_out.stderr.read())["error"]["code"] == "unavailable"
        cell.start()
        cell.wait_leader()
        for waiter in shell.object("show", "gone")["waiters"]:
            if waiter["owner"]["pid"] == timing_out.pid:
                assert shell.code("lease", "close", waiter["lease"]) == 0
        assert shell.code("lease", "close", held["lease"]) == 0
        assert (patient.communicate(timeout=60)[0], patient.returncode) == ("ran\n", 0)


def test_a_wait_ends_if_somebody_closes_its_lease(shell, taken):
    waiting = shell.start("run", taken, "--ttl", "30s", "--", "true")
    shell.wait_waiters(taken)
    (waiter,) = shell.object("show", taken)["waiters"]
    assert shell.code("lease", "close", waiter["lease"]) == 0
    assert waiting.wait(60) == LOST
