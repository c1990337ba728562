"""lockctl run --ride-out: a job stands still while its lock is uncertain, and then goes on or never
runs again.

The job's processes append to one file as fast as they can, ignore SIGHUP, and note a SIGTERM there.
"""

import contextlib
import glob
import os
import pathlib
import signal
import subprocess
import sys
import time

import pytest

from cell import RESTORE_NOW, Cell, wait_for
from cell_fixtures import cell_fixture
from proxy import Proxy
from shell import Shell, guard_of, running, traced
from terminal import Terminal

USAGE, LOST = 2, 76
TTL = 4
# Writers in CMD's group, below a shell with job control, in an orphan's group, in another session.
JOB = r"""
write='trap "" HUP; trap "echo term >>$0" TERM; echo $$ >>$0.pids
       while :; do echo $HOLDFAST_TOKEN >>$0; sleep 0.005; done'
bash -c 'set -m; trap "" HUP; sh -c "$1" "$0"; echo "its shell went on" >>"$0"' "$0" "$write" &
(perl -e 'setpgrp; exec @ARGV' sh -c "$write" "$0" &)
setsid sh -c "$write" "$0" &
exec sh -c "$write" "$0"
"""
WRITERS = 4
# script(1) misses an exit whose SIGCHLD the kernel merges with that of the pause.
UNTIL_SIGCHLD_IS_READ = "while grep -q 'ShdPnd.*[13]....$' /proc/$PPID/status; do sleep 0.1; done"

cell = cell_fixture(nodes=1)


def is_stopped(pid):
    """A shell that waits inside vfork() for its stopped child only has the signal pending."""
    lines = pathlib.Path(f"/proc/{pid}/status").read_text().splitlines()
    status = dict(line.split(":\t", 1) for line in lines)
    return status["State"][0] == "T" or int(status["ShdPnd"], 16) >> (signal.SIGSTOP - 1) & 1


class Job:
    def __init__(self, shell, directory, *options, inner=(), ride_out="2m"):
        self.file, self.told = directory / "work", directory / "told"
        riding = ["--ride-out", ride_out] if ride_out else []
        nested = [*shell.command(*inner), "--"] if inner else []
        self.lockctl = shell.start(
            "run", "job", "--ttl", f"{TTL}s", *riding, *options,
            "--on-jeopardy", f"echo $HOLDFAST_EVENT >>{self.told}", "--",
            *nested, "sh", "-c", JOB, self.file, stderr=subprocess.PIPE, process_group=0)
        pids = directory / "work.pids"
        wait_for(lambda: pids.exists() and len(pids.read_text().split()) == WRITERS, "it begins")
        self.pids = [int(pid) for pid in pids.read_text().split()]
        self.size = None

    def events(self):
        return self.told.read_text().split() if self.told.exists() else []

    def wait_paused(self):
        wait_for(lambda: all(map(is_stopped, self.pids)), "it is paused")
        time.sleep(0.3)  # the guard's second line: its anchors are in place then
        self.size = self.file.stat().st_size

    def check_still(self):
        assert self.file.stat().st_size == self.size

    def check_goes_on(self):
        wait_for(lambda: self.file.stat().st_size > self.size, "it goes on")
        wait_for(lambda: not any(map(is_stopped, self.pids)), "all of it goes on")
        assert self.lockctl.poll() is None
        (token,) = set(self.file.read_text().splitlines())
        return token

    def check_killed(self, status=LOST):
        assert self.lockctl.wait(30) == status
        wait_for(lambda: not any(map(running, self.pids)), "it is gone")
        self.check_still()


@pytest.fixture
def start(shell, tmp_path):
    """Starts the job. Nothing of it outlives the test."""
    jobs = []

    def begin(*options, through=shell, **more):
        jobs.append(Job(through, tmp_path, *options, **more))
        return jobs[-1]

    yield begin
    for job in jobs:
        job.lockctl.kill()
        wait_for(lambda job=job: not any(map(running, job.pids)), "the guard ends the job")


@pytest.fixture
def cut_off(cell, shell, start):
    """A paused job whose lock has passed on."""
    with Proxy(cell.endpoints) as proxy, Shell(proxy.address) as far:
        def begin(*options, **more):
            job = start(*options, through=far, **more)
            proxy.cut()
            job.wait_paused()
            assert shell.code("run", "-w", "20s", "job", "--", "true") == 0
            job.check_still()
            return job

        yield begin


# -- it goes on ------------------------------------------------------------------------------------


@pytest.mark.parametrize("nodes, fault", [(1, "frozen"), (3, "frozen"), (3, "restarted"),
                                          (3, "no majority")])
def test_a_job_goes_on_with_its_token(tmp_path, nodes, fault):
    with Cell(nodes=nodes) as cell, Shell(cell.endpoints) as shell:
        leader = cell.wait_leader()
        job = Job(shell, tmp_path)
        waiter = shell.start("run", "job", "--ttl", f"{TTL}s", "--ride-out", "2m", "--", "true",
                             stderr=subprocess.PIPE)
        shell.wait_waiters("job")
        hit = [i for i in cell.nodes if fault != "no majority" or i != leader]
        for i in hit:
            cell.pause(i) if fault == "frozen" else cell.kill(i)
        job.wait_paused()
        time.sleep(TTL)  # the fault's length
        job.check_still()
        for i in hit:
            cell.resume(i) if fault == "frozen" else cell.start(i)
        assert shell.code("verify", "job", job.check_goes_on()) == 0
        wait_for(lambda: job.events()[-2:] == ["suspended", "safe"], job.events)
        job.lockctl.kill()
        job.lockctl.wait(30)
        assert (waiter.wait(30), waiter.stderr.read()) == (0, "")  # it has kept its place


def test_many_jobs_go_on_after_a_long_outage(tmp_path):
    count, outage_s = (100, 120) if os.environ.get("HOLDFAST_LONG") else (10, 11)
    with Cell(nodes=3) as cell, Shell(cell.endpoints) as shell:
        cell.wait_leader()
        jobs = [shell.start("-q", "run", f"job/{number}", "--ride-out", "5m", "--", "sh", "-c",
                            "echo $HOLDFAST_TOKEN; read line", stdin=subprocess.PIPE,
                            stdout=subprocess.PIPE) for number in range(count)]
        tokens = [job.stdout.readline().strip() for job in jobs]
        for i in cell.nodes:
            cell.kill(i)
        time.sleep(outage_s)  # the fault's length
        cell.start()
        cell.wait_leader()
        assert [shell.holders(f"job/{number}")[0]["token"] for number in range(count)] == tokens
        for job in jobs:
            job.communicate("end\n", timeout=60)
        assert [job.returncode for job in jobs] == [0] * count


def test_the_guard_pauses_the_job_of_a_stopped_lockctl(cell, start):
    job = start()
    job.lockctl.send_signal(signal.SIGSTOP)
    cell.pause(1)
    job.wait_paused()
    job.lockctl.send_signal(signal.SIGCONT)  # as fg does
    time.sleep(TTL / 2)  # the fault's length
    job.check_still()
    cell.resume(1)
    job.check_goes_on()


def test_a_job_that_another_process_continues_is_paused_again(cell, start):
    job = start()
    cell.pause(1)
    job.wait_paused()
    os.kill(job.pids[0], signal.SIGCONT)
    job.wait_paused()
    cell.resume(1)
    job.check_goes_on()


@pytest.mark.parametrize("inner", [("--ttl", "1m"), ("--ttl", f"{TTL}s", "--ride-out", "2m")])
def test_a_nested_job_goes_on(cell, start, inner):
    job = start(inner=("run", "inner", *inner))
    cell.pause(1)
    job.wait_paused()
    time.sleep(TTL)  # the fault's length
    job.check_still()
    cell.resume(1)
    job.check_goes_on()


@pytest.mark.needs("tracing")
def test_a_guard_that_is_late_with_its_pause_does_not_stop_a_continued_step(cell, shell):
    """As the guard of a nested run is, which the outer run has stopped before it could pause."""
    script = "exec 2>/dev/null; set -m; sh -c 'echo $$; exec cat'; echo status $?"
    job = shell.start("run", "job", "--ttl", "8s", "--ride-out", "2m", "--", "bash", "-c", script,
                      stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    step, guard = int(job.stdout.readline()), guard_of(job)
    with traced(guard, "-e", "inject=getdents64:signal=STOP:when=1"):
        cell.pause(1)
        assert "is paused" in job.stderr.readline()
        wait_for(lambda: "/proc" in map(os.path.realpath, glob.glob(f"/proc/{guard}/fd/*")),
                 "the guard is in its look")
        # lockctl continues the step, and its shell a while later.
        with traced(job.pid, "-e", "inject=pidfd_send_signal:delay_exit=300ms"):
            cell.resume(1)
            wait_for(lambda: not is_stopped(step), "the step goes on")
            os.kill(guard, signal.SIGCONT)
            assert "goes on" in job.stderr.readline()
    assert job.communicate("line\n", timeout=30)[0] == "line\nstatus 0\n"


def test_the_handler_of_a_watch_goes_on(cell, shell, start):
    """A watch has a guard as a nested run has, but no lease by which to continue its command."""
    revision = shell.object("key", "put", "news", "x")["revision"]
    job = start(inner=("watch", "news", "--from", revision))
    cell.pause(1)
    job.wait_paused()
    cell.resume(1)
    job.check_goes_on()


# As script(1) does, but it reads its SIGCHLD only when it gets a line.
LATE_WRAPPER = """
import os, signal, subprocess
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGCHLD])
child = subprocess.Popen(["sleep", "600"])
input("up\\n")
assert signal.sigwaitinfo([signal.SIGCHLD]).si_code == os.CLD_STOPPED
os.kill(os.getpid(), signal.SIGSTOP)
child.kill()
"""


@pytest.mark.parametrize("wrapper, late_s", [
    (["script", "-qec", f"echo up; read line; {UNTIL_SIGCHLD_IS_READ}", "/dev/null"], 0),
    ([sys.executable, "-c", LATE_WRAPPER], 4)], ids=["script", "later"])
def test_a_wrapper_that_stops_itself_after_the_pause_goes_on(cell, shell, wrapper, late_s):
    job = shell.start("run", "job", "--ttl", f"{TTL}s", "--ride-out", "2m", "--", *wrapper,
                      stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    assert job.stdout.readline() == "up\n"
    cell.pause(1)
    assert "is paused" in job.stderr.readline()
    cell.resume(1)
    assert "goes on" in job.stderr.readline()
    time.sleep(late_s)  # the fault's length
    job.communicate("line\n", timeout=20)
    assert shell.objects("history", "job")[-1]["note"].startswith("exit status 0; paused for ")


def test_by_default_a_job_is_renewed_often_enough_for_six_seconds_of_silence(shell):
    shell.start("run", "often", "--", "sleep", "60")
    lease = shell.wait_held("often")["lease"]
    seen = []

    def was_renewed_twice():
        seen.append(shell.object("lease", "show", lease)["remainingMs"])
        return sum(after > before for before, after in zip(seen, seen[1:])) >= 2

    wait_for(was_renewed_twice, "it is renewed")
    # The job ends 2.45 s before its lease, which a renewal after a third would leave 6.7 s.
    assert min(seen) > 6000 + 2450


# -- it never runs again ---------------------------------------------------------------------------


def test_the_time_is_over(cell, start):
    job = start(ride_out="3s")
    cell.pause(1)
    job.wait_paused()
    job.check_killed()
    assert "could not be renewed" in job.lockctl.stderr.read()
    wait_for(lambda: job.events()[-2:] == ["suspended", "lost"], job.events)


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGTERM, signal.SIGINT])
def test_lockctl_is_ended_after_the_lock_has_passed_on(cut_off, number):
    job = cut_off()
    job.lockctl.send_signal(signal.SIGCONT)
    job.lockctl.send_signal(number)
    job.check_killed(-number if number == signal.SIGKILL else LOST)


def test_a_new_guard_keeps_the_job_still_too(cut_off):
    job = cut_off()
    first = guard_of(job.lockctl)
    os.kill(first, signal.SIGKILL)
    wait_for(lambda: guard_of(job.lockctl) not in (None, first), "there is a new guard")
    job.wait_paused()
    job.lockctl.kill()
    job.check_killed(-signal.SIGKILL)


def test_lockctl_comes_back_and_finds_its_lease_gone(shell, start):
    job = start()
    job.lockctl.send_signal(signal.SIGSTOP)
    job.wait_paused()
    assert shell.code("run", "-w", "20s", "job", "--", "true") == 0
    job.lockctl.send_signal(signal.SIGCONT)
    job.check_killed()


def test_the_lock_was_taken_by_force_and_the_lease_stands(shell, start):
    job = start("--ttl", "10s", "--kill-grace", "5s", "-L", "second")
    job.lockctl.send_signal(signal.SIGSTOP)
    job.wait_paused()
    token = shell.holders("second")[0]["token"]
    assert shell.code("release-force", "second", "--token", token, "--reason", "it hangs") == 0
    job.lockctl.send_signal(signal.SIGCONT)
    job.check_killed()
    assert "by force" in job.lockctl.stderr.read()


def test_max_hold_ends_a_paused_job(cell, start):
    job = start("--max-hold", f"{TTL + 3}s")
    cell.pause(1)
    job.wait_paused()
    job.check_killed()


def test_max_hold_ends_a_running_job_as_ever(start):
    job = start("--max-hold", "2s")
    assert job.lockctl.wait(30) == LOST
    assert "term" in job.file.read_text() and "suspended" not in job.events()


def test_an_inner_run_that_does_not_ride_out_never_wakes_its_job(cell, start):
    job = start(inner=("run", "inner", "--ttl", f"{TTL + 2}s"))
    cell.pause(1)
    job.wait_paused()
    time.sleep(TTL)  # the fault's length
    cell.resume(1)
    job.check_killed()


def test_an_outer_run_that_does_not_ride_out_never_wakes_a_paused_job(cell, start):
    job = start("--ttl", "8s", ride_out=None,
                inner=("run", "inner", "--ttl", f"{TTL}s", "--ride-out", "2m"))
    cell.pause(1)
    job.wait_paused()
    job.check_killed()


@pytest.mark.needs("tracing")
def test_terminating_a_nested_run_in_the_background_never_wakes_its_paused_job(cell, shell):
    """The inner lockctl is held up, because it would kill its job as soon as it gets SIGTERM."""
    work = "trap 'echo woken' TERM; echo $$ $PPID; while :; do sleep 0.01; done"
    inner = shell.command("run", "inner", "--ttl", f"{TTL}s", "--ride-out", "2m", "--",
                          "sh", "-c", work)
    job = shell.start("run", "job", "--ttl", "2m", "--", "bash", "-c",
                      'exec 3> >(cat); "$@" & read', "bash", *inner,
                      stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    worker, nested = map(int, job.stdout.readline().split())
    cell.pause(1)
    wait_for(lambda: is_stopped(worker), "it is paused")
    with traced(nested, "-e", "inject=poll,ppoll:delay_exit=60s"):
        job.stdin.close()
        wait_for(lambda: not running(worker), "it is killed")
    cell.resume(1)
    assert job.stdout.read() == ""


@pytest.mark.needs("other users", "capabilities")
def test_a_job_with_another_users_process_is_ended_in_time(cell, shell):
    """As sudo does, the shell passes its TERM on: here by the end of a pipe."""
    script = "sleep 60 | setpriv --reuid 65534 sh -c 'echo up; cat; echo ended'"
    run = shell.command("run", "job", "--ttl", f"{TTL}s", "--ride-out", "2m", "--", "sh", "-c",
                        script)
    with subprocess.Popen(["setpriv", "--bounding-set=-kill", "--inh-caps=-kill", *run], text=True,
                          env=shell.env, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as job:
        assert job.stdout.readline() == "up\n"
        cell.pause(1)
        out, said = job.communicate(timeout=30)
    assert (job.returncode, out) == (LOST, "ended\n") and "can't be paused" in said


def test_a_restored_cell_has_no_lease_for_it(cell, shell, start, tmp_path):
    job = start()
    assert shell.code("snapshot", "save", tmp_path / "backup") == 0
    cell.kill(1)
    job.wait_paused()
    cell.wipe(1)
    assert shell.code(*RESTORE_NOW, tmp_path / "backup", "--data-dir",
                      cell.nodes[1].data_dir, "--cluster", cell.founders) == 0
    cell.start()
    job.check_killed()


# -- the rest --------------------------------------------------------------------------------------


@pytest.mark.parametrize("wrapper", ["sh -c", "script /dev/null -qec"])
def test_a_job_on_a_terminal_gets_it_back(cell, shell, wrapper):
    run = shell.command("run", "tty", "--ttl", f"{TTL}s", "--ride-out", "2m", "--",
                        *wrapper.split(),
                        f"echo up; read line; echo got $line; {UNTIL_SIGCHLD_IS_READ}")
    with Terminal(shell.env, "bash", "-mc", '"$@"; echo status $?', "bash", *run) as terminal:
        terminal.expect("up\r\n")
        cell.pause(1)
        terminal.expect("is paused")
        cell.resume(1)
        terminal.expect("goes on")
        terminal.type("it\n")
        terminal.expect("got it\r\nstatus 0")


@pytest.mark.needs("other users")
def test_ctrl_z_stops_a_wrapper_after_a_pause(cell, shell):
    script = "echo up; head -n 1; sh -c 'echo next; read line'; true"
    run = shell.command("run", "tty", "--ttl", f"{TTL}s", "--ride-out", "2m", "--",
                        "/sbin/runuser", "-u", "nobody", "--", "bash", "-c", script)
    with Terminal(shell.env, "bash", "-mc", '"$@"; echo status $?', "bash", *run) as terminal:
        terminal.expect("up\r\n")
        cell.pause(1)
        terminal.expect("is paused")
        cell.resume(1)
        terminal.expect("goes on")
        terminal.type("\n")
        terminal.expect("next")
        terminal.type("\x1a")
        terminal.expect(f"status {128 + signal.SIGTSTP}")


def test_a_job_that_ends_in_an_outage_does_not_wait_for_the_cell(cell, shell):
    job = shell.start("--timeout", "1s", "run", "job", "--ride-out", "1h", "--", "sh", "-c",
                      "echo; read line; exit 5", stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    job.stdout.readline()
    cell.kill(1)
    with contextlib.suppress(BrokenPipeError):
        job.stdin.close()
    assert job.wait(30) == 5


def test_what_can_not_ride_out_is_refused(shell):
    assert shell.code("elect", "--ride-out", "1m", "leader") == USAGE
    done = shell.run("run", "--ride-out", "8d", "job", "--", "true")
    assert done.returncode == USAGE and "7d" in done.stderr
