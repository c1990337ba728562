"""lockctl run beside things that don't move: a leftover that never ends, a process that it may not
see into or signal, a reader of stderr that takes no bytes."""

import contextlib
import os
import pty
import signal
import socket
import subprocess
import termios

import pytest

from cell import wait_for
from cell_fixtures import cell_fixture
from shell import children, running, traced

LOST = 76
OTHER_USER = "setpriv --reuid 65534 --regid 65534 --clear-groups"

cell = cell_fixture(nodes=1, scope="module")


@pytest.fixture
def start(shell):
    """Runs a script under -q. Its `cat <&3` ends when the test closes the job's input."""
    with contextlib.ExitStack() as stack:
        def begin(lock, script, *options, without=None, user=""):
            weak = ["setpriv", f"--bounding-set=-{without}", "--inh-caps=-all"] if without else []
            run = shell.command("-q", "run", lock, *options, "--", *user.split(), "bash", "-c",
                                "exec 3<&0; " + script)
            job = stack.enter_context(subprocess.Popen(
                [*weak, *run], env=shell.env, text=True, cwd="/", stdin=subprocess.PIPE,
                stdout=subprocess.PIPE, stderr=subprocess.PIPE))
            stack.callback(job.kill)
            return job
        yield begin


def note_of(shell, lock):
    return shell.objects("history", lock)[-1]["note"]


def outlast(shell, lock, ms):
    """Fails if the lock's lease ends within that time."""
    lease = shell.wait_held(lock)["lease"]
    until = shell.object("lease", "show", lease)["ageMs"] + ms
    wait_for(lambda: shell.object("lease", "show", lease)["ageMs"] > until, "it lasts",
             interval=0.25)


def test_after_a_minute_a_wait_is_reported_and_that_of_a_failed_job_ends(shell, start):
    tunnel = "exec 4> >(exec sleep 90); echo $!; exit "
    good, failed = start("good", tunnel + "0"), start("failed", tunnel + "3")
    pids = [int(job.stdout.readline()) for job in (good, failed)]
    assert "--end-leftovers all" in good.stderr.readline()
    assert "--end-leftovers readers" in failed.stderr.readline()
    assert failed.wait(30) == 3 and [running(pid) for pid in pids] == [True, False]
    os.kill(pids[0], signal.SIGTERM)
    assert good.wait(30) == 0
    assert "waited 1m" in note_of(shell, "good") and f"(pid {pids[1]})" in note_of(shell, "failed")


@pytest.mark.needs("other users", "capabilities")
def test_a_reader_whose_descriptors_are_hidden_finishes(start):
    job = start("hidden", "exec > >(sleep 1; cat); echo data", without="sys_ptrace",
                user=OTHER_USER)
    assert job.communicate(timeout=30) == ("data\n", "") and job.returncode == 0


@pytest.mark.needs("other users", "capabilities")
@pytest.mark.parametrize("cause", ["signal", "max-hold", "loss"])
def test_the_lock_outlasts_a_step_that_lockctl_can_not_end(shell, start, cause):
    job = start("sudo", f"timeout 99 {OTHER_USER} sh -c 'echo $$; exec cat <&3'; true",
                "--kill-grace", "100ms", "--max-hold", "2s" if cause == "max-hold" else "1h",
                without="kill")
    step = f"cat (pid {int(job.stdout.readline())})"
    if cause == "max-hold":
        assert "--max-hold" in job.stderr.readline()
    else:
        job.terminate()
    assert f"can't end {step}" in job.stderr.readline()
    outlast(shell, "sudo", 1000)
    if cause == "loss":
        assert shell.code("lease", "close", shell.wait_held("sudo")["lease"]) == 0
        assert job.wait(30) == LOST
        assert "without the lock" in job.communicate(timeout=30)[1]
    else:
        assert step not in job.communicate(timeout=30)[1]
        assert note_of(shell, "sudo").endswith(f"could not end: {step}")


@pytest.mark.needs("other users", "capabilities")
def test_another_users_step_in_its_own_process_group_keeps_the_lock(shell, start):
    job = start("own", f"set -m; {OTHER_USER} sh -c 'echo $$; exec cat <&3' </dev/null &",
                "--kill-grace", "100ms", without="kill")
    assert f"can't end cat (pid {int(job.stdout.readline())})" in job.stderr.readline()
    outlast(shell, "own", 1000)
    job.stdin.close()
    assert job.wait(30) == 0


DAEMON = f"{OTHER_USER} setsid -f sh -c 'echo $$; exec cat <&3' 2>&-;"
# As `sudo su app -c`: the step has a session of its own, and its parent dies of a signal. The
# parent doesn't change its user, so lockctl can kill it.
STEP = f"setsid -fw {OTHER_USER} sh -c 'echo $$; exec cat <&3' 2>&-;"
NONE = ["--end-leftovers", "none"]


def wait_until_adopted(job, pid):
    wait_for(lambda: pid in children(job), "lockctl adopts the orphan")


def parent_of(pid):
    return int(subprocess.check_output(["ps", "-o", "ppid=", "-p", str(pid)]))


def read_report(job):
    return next(line for line in job.stderr if "can't end" in line)


@pytest.mark.needs("other users", "capabilities")
@pytest.mark.parametrize("way", ["option", "signal"])
def test_another_users_daemon_is_given_up_when_lockctl_is_told_to(shell, start, way):
    options = ["--end-leftovers", "none"] if way == "option" else []
    job = start("deploy", f"{DAEMON} sleep 99", "--kill-grace", "100ms", *options, without="kill")
    daemon = int(job.stdout.readline())
    wait_until_adopted(job, daemon)
    job.terminate()
    if way == "signal":
        report = job.stderr.readline()
        assert all(each in report for each in ("SIGTERM", "--end-leftovers none", "still write"))
        job.send_signal(signal.SIGHUP)
        outlast(shell, "deploy", 1000)
        job.terminate()
    assert job.wait(15) == 128 + signal.SIGTERM and running(daemon)
    assert "without the lock, and may still write" in job.stderr.readline()
    assert note_of(shell, "deploy").endswith(f"could not end: cat (pid {daemon})")


@pytest.mark.needs("other users", "capabilities")
@pytest.mark.parametrize("options", [[], ["--end-leftovers", "none"]], ids=["signal", "option"])
def test_a_step_keeps_the_lock_beside_a_daemon_that_is_given_up(shell, start, options):
    job = start("both", f"{DAEMON} timeout 99 {OTHER_USER} sh -c 'echo $$; exec cat <&3'; true",
                "--kill-grace", "100ms", *options, without="kill")
    pids = [int(job.stdout.readline()) for _ in range(2)]
    step, daemon = sorted(pids, key=lambda pid: os.getsid(pid) == pid)
    wait_until_adopted(job, daemon)
    job.terminate()
    assert "can't end" in job.stderr.readline()
    job.terminate()
    outlast(shell, "both", 1000)
    os.kill(step, signal.SIGKILL)
    assert job.wait(15) == 128 + signal.SIGTERM and running(daemon)


@pytest.mark.needs("other users", "capabilities")
@pytest.mark.parametrize("options", [[], NONE], ids=["default", "none"])
def test_only_sigterm_after_the_report_abandons_a_step(shell, start, options):
    job = start("keys", f"{STEP} true", "--kill-grace", "100ms", *options, without="kill")
    step = int(job.stdout.readline())
    job.terminate()
    report = read_report(job)
    assert "SIGTERM" in report and "SIGINT" not in report and "--end-leftovers" not in report
    for number in signal.SIGINT, signal.SIGQUIT, signal.SIGHUP, signal.SIGINT:
        job.send_signal(number)
    outlast(shell, "keys", 1000)
    job.terminate()
    job.wait(15)
    assert running(step) and not shell.holders("keys")


@pytest.mark.needs("other users", "capabilities")
@pytest.mark.parametrize("cause", ["SIGTERM", "SIGINT", "SIGHUP", "SIGUSR1", "max-hold", "no grace",
                                   "guard"])
def test_end_leftovers_none_abandons_a_daemon_but_not_a_step(shell, start, cause):
    script = DAEMON.replace("echo", "echo daemon") + STEP.replace("echo", "echo step") + "true"
    job = start("step", script, *NONE, "--ttl", "1m",
                "--kill-grace", "0s" if cause == "no grace" else "100ms",
                "--max-hold", "1h" if cause.startswith("SIG") else "5s", without="kill")
    pids = dict(job.stdout.readline().split() for _ in range(2))
    daemon, step = int(pids["daemon"]), int(pids["step"])
    wait_until_adopted(job, daemon)
    if cause.startswith("SIG"):
        job.send_signal(getattr(signal, cause))
    elif cause == "guard":  # it sends the first signal while lockctl is stopped
        job.send_signal(signal.SIGSTOP)
        wait_until_adopted(job, step)
        job.send_signal(signal.SIGCONT)
    assert f"to give up cat (pid {step}), which" in read_report(job)
    outlast(shell, "step", 500)
    os.kill(step, signal.SIGKILL)
    job.wait(15)
    assert running(daemon) and not shell.holders("step")


@pytest.mark.needs("other users", "capabilities")
@pytest.mark.parametrize("cause", ["SIGHUP", "SIGTERM"])
def test_a_step_that_loses_its_parent_later_is_a_daemon_only_after_a_reload(shell, start, cause):
    # The subshell and `setsid` ignore the signal, and the command reports it.
    script = f"trap 'echo got' HUP TERM; (trap '' HUP TERM; {STEP}) & while :; do sleep 0.1; done"
    job = start("late", script, *NONE, "--kill-grace", "100ms", without="kill")
    step = int(job.stdout.readline())
    job.send_signal(getattr(signal, cause))
    assert job.stdout.readline() == "got\n"
    outlast(shell, "late", 200)
    os.kill(parent_of(step), signal.SIGKILL)
    wait_until_adopted(job, step)
    job.send_signal(signal.SIGUSR1)  # which kills the command
    assert ("keeping the lock" if cause == "SIGTERM" else "without the lock") in read_report(job)


@pytest.mark.needs("tracing")
def test_a_reader_that_the_guard_ends_during_a_look_is_no_success(shell, start):
    job = start("busy", "echo $$; read go; exec > >(exec sleep 99)", "--max-hold", "3s")
    job.stdout.readline()
    # The second look at /proc, which comes after the command's end, outlasts --max-hold.
    with traced(job.pid, "-P", "/proc", "-e", "inject=openat:delay_enter=4s:when=2"):
        job.stdin.close()
        assert job.wait(30) == LOST
    assert "--max-hold" in job.stderr.read() and "--max-hold" in note_of(shell, "busy")


@pytest.mark.needs("tracing")
def test_proc_is_not_read_again_and_again_during_a_kill_grace(shell, start, tmp_path):
    job = start("grace", "trap '' TERM; echo; read never", "--kill-grace", "2s")
    job.stdout.readline()
    with traced(job.pid, "-P", "/proc", "-e", "trace=openat", output=tmp_path / "looks"):
        token = shell.holders("grace")[0]["token"]
        assert shell.code("release-force", "grace", "--token", token, "--reason", "it hangs") == 0
        assert job.wait(30) == LOST
    assert 1 <= (tmp_path / "looks").read_text().count("openat") < 25


@pytest.fixture(params=["pipe", "socket", "terminal"])
def clogged(request):
    """A descriptor that takes no bytes, and a function that reads it up to a text."""
    ours, theirs = {"pipe": os.pipe, "terminal": pty.openpty,
                    "socket": lambda: [end.detach() for end in socket.socketpair()]
                    }[request.param]()
    if os.isatty(theirs):
        termios.tcflow(theirs, termios.TCOOFF)
    os.set_blocking(theirs, False)
    with contextlib.suppress(BlockingIOError):
        while True:
            os.write(theirs, bytes(4096))
    os.set_blocking(theirs, True)

    def read_until(text):
        if os.isatty(theirs):
            termios.tcflow(theirs, termios.TCOON)
        seen = b""
        while text not in seen:
            seen += os.read(ours, 65536)

    yield theirs, read_until
    os.close(ours)
    os.close(theirs)


def test_remarks_that_are_not_read_neither_cost_the_lock_nor_keep_it(shell, clogged, tmp_path):
    stderr, read_until = clogged
    job = shell.start("-v", "run", "pager", "--ttl", "4s", "--", "bash", "-c",
                      "exec > >(sleep 5; touch $0)", tmp_path / "done", stderr=stderr)
    wait_for((tmp_path / "done").exists, "the reader finishes", timeout=30)
    shell.wait_free("pager")
    read_until(b"keeping the lock")
    assert job.wait(30) == 0


@pytest.mark.parametrize("clogged", ["pipe"], indirect=True)
def test_a_full_pipe_delays_neither_the_exit_nor_a_scripts_renewals(shell, clogged):
    stderr, _ = clogged
    lease = shell.words("acquire", "script", "--ttl", "4s")["lease"]
    shell.start("-v", "lease", "renew", lease, "--every", "200ms", stderr=stderr)
    outlast(shell, "script", 5000)
    assert shell.start("-v", "run", "exits", "--", "true", stderr=stderr).wait(30) == 0
