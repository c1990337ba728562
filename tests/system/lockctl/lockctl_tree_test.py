"""lockctl run contains what it starts, also what leaves the command's process group."""

import contextlib
import ctypes
import json
import os
import shlex
import signal
import subprocess
from pathlib import Path

import pytest

from cell import wait_for
from cell_fixtures import cell_fixture
from shell import guard_of, running

LOST = 76
PIDFD_SEND_SIGNAL, PIDFD_OPEN = 424, 434

WORK = "sh -c 'echo $$; exec sleep 600'"
STUBBORN = "sh -c 'trap \"\" TERM; echo $$; exec sleep 600'"
# Each of these prints the pid of a process outside of the command's group.
ESCAPES = [
    f"timeout 1h {WORK} &",
    f"(set -m; {WORK} & wait) &",
    f"env -i setsid {WORK} &",  # only its parent leads to it
    f"(setsid {WORK} &);",  # an orphan
    f"(setsid {STUBBORN} &);",
]

cell = cell_fixture(nodes=1, scope="module")


@pytest.fixture
def lock(request):
    return "tree/" + request.node.name


@pytest.fixture
def pids_of():
    """pids_of(process, n): the next n pids that it prints. They are killed after the test."""
    syscall = ctypes.CDLL(None).syscall  # conda-forge's Python has no os.pidfd_open()
    with contextlib.ExitStack() as stack:
        def kill(handle):
            syscall(PIDFD_SEND_SIGNAL, handle, signal.SIGKILL, None, 0)  # it may have ended
            os.close(handle)

        def read(process, count):
            pids = [int(process.stdout.readline()) for _ in range(count)]
            for pid in pids:
                handle = syscall(PIDFD_OPEN, pid, 0)
                assert handle >= 0, f"{pid} has ended"
                stack.callback(kill, handle)
            return pids
        yield read


def start_job(shell, lock, script, *options, ttl="1h", grace="200ms"):
    """The job runs `script`, and ends by itself when it gets a line."""
    return shell.start("run", lock, "--ttl", ttl, "--kill-grace", grace, *options, "--",
                       "bash", "-c", script + " read line",
                       stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)


def let_it_end(job, status=0):
    job.stdin.write("\n")
    job.stdin.flush()
    assert job.wait(30) == status


def said_by(job):
    """What is on its stderr. Its leftovers may hold the pipe open."""
    os.set_blocking(job.stderr.fileno(), False)
    return (job.stderr.buffer.read() or b"").decode()


def queue_up(shell, lock, pids):
    """The next holder: it prints the state of those of the processes that exist."""
    rival = shell.start("run", lock, "--", "sh", "-c",
                        f"ps -o stat= -p {','.join(map(str, pids))}; true", stdout=subprocess.PIPE)
    shell.wait_waiters(lock)
    return rival


def check_saw_nobody(rival):
    states = rival.communicate(timeout=60)[0].split()
    assert rival.returncode == 0 and all(state.startswith("Z") for state in states)


# -- the job is cut short --------------------------------------------------------------------------


@pytest.mark.parametrize("name", ["KILL", "TERM", "HUP"])
def test_a_signal_to_lockctl_ends_the_tree_and_then_frees_the_lock(shell, lock, pids_of, name):
    """With a TTL of an hour the rival gets the lock only if somebody gives it back."""
    job = start_job(shell, lock, " ".join(ESCAPES))
    rival = queue_up(shell, lock, pids_of(job, len(ESCAPES)))
    job.send_signal(getattr(signal, "SIG" + name))
    check_saw_nobody(rival)


def test_a_command_that_is_killed_takes_its_tree_along(shell, lock, pids_of):
    job = start_job(shell, lock, "echo $$; " + " ".join(ESCAPES), "--end-leftovers", "none")
    leader, *escaped = pids_of(job, 1 + len(ESCAPES))
    rival = queue_up(shell, lock, escaped)
    os.kill(leader, signal.SIGKILL)
    check_saw_nobody(rival)
    assert job.wait(30) == 128 + signal.SIGKILL


def test_the_guard_of_a_stopped_lockctl_ends_the_tree(shell, lock, pids_of):
    job = start_job(shell, lock, " ".join(ESCAPES) + f" (env -i setsid {WORK} &);", ttl="4s")
    rival = queue_up(shell, lock, pids_of(job, len(ESCAPES) + 1))
    job.send_signal(signal.SIGSTOP)
    check_saw_nobody(rival)
    job.send_signal(signal.SIGCONT)
    assert job.wait(30) == LOST


def test_a_lost_lease_ends_the_tree_but_not_the_hook(shell, lock, pids_of):
    hook = f'[ "$HOLDFAST_EVENT" != lost ] || exec {WORK}'
    job = start_job(shell, lock, " ".join(ESCAPES) + f" (env -i setsid {WORK} &);",
                    "--on-jeopardy", hook, ttl="4s")
    escaped = pids_of(job, len(ESCAPES) + 1)
    assert shell.code("lease", "close", shell.wait_held(lock)["lease"]) == 0
    assert job.wait(30) == LOST
    assert not any(map(running, escaped))
    assert running(*pids_of(job, 1))


def test_nested_runs_end_together_and_free_both_locks(shell, lock, pids_of):
    inner = shlex.join(shell.command("run", lock + "/inner", "--ttl", "1h", "--",
                                     "bash", "-c", " ".join(ESCAPES) + " sleep 600"))
    job = start_job(shell, lock, inner + ";")
    escaped = pids_of(job, len(ESCAPES))
    rivals = [queue_up(shell, name, escaped) for name in (lock, lock + "/inner")]
    job.kill()
    for rival in rivals:
        check_saw_nobody(rival)


def test_other_processes_are_left_alone(shell, lock, pids_of):
    """Those of another run, and the orphans of a child that lockctl has inherited by exec."""
    other = start_job(shell, lock + "/other", f"(setsid {WORK} &);")
    run = shlex.join(shell.command("run", lock, "--",
                                   "bash", "-c", f"(setsid {WORK} &); sleep 600"))
    script = f"exec 3<&0; (read line <&3; {WORK} &) & exec {run}"
    with subprocess.Popen(["sh", "-c", script], env=shell.env, text=True, stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE) as job:
        (member,) = pids_of(job, 1)
        job.stdin.write("\n")
        job.stdin.flush()
        strangers = pids_of(job, 1) + pids_of(other, 1)
        job.terminate()
        assert job.wait(30) == 128 + signal.SIGTERM
    assert not running(member) and all(map(running, strangers))


# -- the job ends by itself ------------------------------------------------------------------------


def leave_two_behind(shell, lock, pids_of, *options):
    """Returns the job, a process in its group, and one outside."""
    job = start_job(shell, lock, f"{WORK} & read line; setsid {WORK} &", *options)
    (inside,) = pids_of(job, 1)
    job.stdin.write("\n")
    job.stdin.flush()
    (outside,) = pids_of(job, 1)
    let_it_end(job, 0 if options else 80)
    assert shell.code("held", lock) == 1
    return job, inside, outside


def test_leftovers_are_named_and_only_a_daemon_is_left_running(shell, lock, pids_of):
    job, inside, outside = leave_two_behind(shell, lock, pids_of)
    assert not running(inside) and running(outside)
    ended, advice, kept = said_by(job).splitlines()
    assert "ended" in ended and f"(pid {inside})" in ended and "status 80" in advice
    assert "without the lock" in kept and f"(pid {outside})" in kept and "--end-leftovers" in kept


def test_the_option_readers_still_names_what_keeps_running(shell, lock, pids_of):
    job, _, outside = leave_two_behind(shell, lock, pids_of, "--end-leftovers", "readers")
    kept = said_by(job).splitlines()[-1]
    assert "without the lock" in kept and f"(pid {outside})" in kept


@pytest.mark.parametrize("choice, lives", [
    ("all", [False, False]), ("group", [False, True]), ("none", [True, True])])
def test_an_option_chooses_which_leftovers_are_ended(shell, lock, pids_of, choice, lives):
    job, *pids = leave_two_behind(shell, lock, pids_of, "-o", "json", "--end-leftovers", choice)
    assert [running(pid) for pid in pids] == lives
    said = " ".join(json.loads(line)["note"]["message"] for line in said_by(job).splitlines())
    assert [f"(pid {pid})" not in said for pid in pids] == lives


def test_the_kill_grace_covers_a_late_child_of_a_step_without_a_session_leader(
        shell, lock, pids_of, tmp_path):
    """The wrapper dies of SIGTERM at once, and the step forks and exits several scans later."""
    done = tmp_path / "done"
    step = f"trap 'sleep 0.5; (sleep 1; touch {done}) & exit' TERM; {WORK} & wait"
    wrapper = shlex.join(["bash", "-c", step]) + "; true"
    job = start_job(shell, lock, f"setsid -fw sh -c {shlex.quote(wrapper)} &", grace="1m")
    pids_of(job, 1)
    let_it_end(job, 80)
    assert done.exists()


def test_the_hook_of_a_nested_run_outlives_the_outer_job(shell, lock, pids_of):
    inner = shlex.join(shell.command("run", lock + "/inner", "--max-hold", "100ms",
                                     "--on-jeopardy", f"exec {WORK}", "--", "sleep", "600"))
    job = start_job(shell, lock, inner + ";")
    (hook,) = pids_of(job, 1)
    let_it_end(job)
    assert running(hook)


@pytest.mark.parametrize("verb", ["run", "elect"])
def test_a_daemon_that_is_started_last_is_found_too(shell, lock, verb):
    done = shell.run(verb, lock, "--end-leftovers", "all", "--", "sh", "-c",
                     "setsid sleep 600 & echo $!")
    assert done.returncode == 0 and not running(int(done.stdout))


# -- the guard -------------------------------------------------------------------------------------


def test_a_guard_that_was_stalled_goes_by_the_newest_deadline(shell, lock, pids_of):
    job = start_job(shell, lock, "echo $$;", ttl="4s")
    (leader,) = pids_of(job, 1)
    guard = guard_of(job)
    os.kill(guard, signal.SIGSTOP)
    lease = shell.wait_held(lock)["lease"]
    until = shell.object("lease", "show", lease)["ageMs"] + 4000
    wait_for(lambda: shell.object("lease", "show", lease)["ageMs"] > until,
             "all the times that the guard has read are over", interval=0.25)
    os.kill(guard, signal.SIGCONT)
    with open(f"/proc/{guard}/stat", encoding="utf-8") as stat:
        wait_for(lambda: stat.seek(0) == 0 and ") S " in stat.read(), "the guard sleeps again")
    assert running(leader)
    let_it_end(job)


def test_a_new_guard_knows_the_tree_and_the_lease(shell, lock, pids_of):
    job = start_job(shell, lock, "echo $$; " + " ".join(ESCAPES) + " sleep 600;")
    rival = queue_up(shell, lock, pids_of(job, 1 + len(ESCAPES)))
    first = guard_of(job)
    os.kill(first, signal.SIGKILL)
    wait_for(lambda: guard_of(job) not in (None, first), "there is a new guard")
    job.kill()
    check_saw_nobody(rival)


@pytest.mark.parametrize("name", ["KILL", "STOP"])
def test_the_guard_kills_a_step_whose_parent_lockctl_has_terminated(shell, lock, pids_of, name):
    job = start_job(shell, lock, f"setsid -fw {STUBBORN} & echo $!;", ttl="8s", grace="2s")
    parent, step = sorted(pids_of(job, 2), key=lambda pid: os.getsid(pid) == pid)
    rival = queue_up(shell, lock, [step])
    print(file=job.stdin, flush=True)
    wait_for(lambda: not running(parent), "the kill grace begins")
    job.send_signal(getattr(signal, "SIG" + name))
    check_saw_nobody(rival)


def wait_for_scans(guard, count):
    """Between two scans of /proc, a guard without lockctl sleeps."""
    def sleeps():
        status = Path(f"/proc/{guard}/status").read_text(encoding="utf-8")
        return int(status.partition("\nvoluntary_ctxt_switches:")[2].split()[0])
    until = sleeps() + count
    wait_for(lambda: sleeps() > until, "the guard scans", 60)


def test_the_guard_follows_a_terminated_step_into_a_new_session(shell, lock, pids_of, tmp_path):
    go, wrapper = tmp_path / "go", shlex.quote(f"echo $$; {WORK} & wait")
    step = f"echo $BASHPID; until [ -e {go} ]; do sleep 0.05; done; setsid -fw sh -c {wrapper}"
    job = start_job(shell, lock, f"{WORK} & (trap '' TERM; {step}) &", grace="1m")
    steps, guard = pids_of(job, 2), guard_of(job)
    print(file=job.stdin, flush=True)
    wait_for(lambda: not all(map(running, steps)), "the kill grace begins")
    job.kill()
    go.touch()
    leader, child = pids_of(job, 2)
    wait_for_scans(guard, 10)
    os.kill(leader, signal.SIGKILL)
    wait_for_scans(guard, 100)
    assert running(child) and shell.holders(lock)


def test_a_stopped_guard_does_not_stay_behind(shell, lock, pids_of):
    job = start_job(shell, lock, "echo $$;")
    pids_of(job, 1)
    guard = guard_of(job)
    os.kill(guard, signal.SIGSTOP)
    let_it_end(job)
    assert not running(guard)
