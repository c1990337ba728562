"""lockctl run finds a step of the job even if it forks and exits during a scan of /proc."""

import contextlib
import os
import pathlib
import signal
import subprocess

import pytest

from cell import wait_for
from cell_fixtures import cell_fixture
from shell import running, traced

UNFINISHED = 80
DAEMON = "setsid tail --pid $PPID -f /dev/null </dev/null &"
READER = "exec > >(cat);"
STOP = "echo $BASHPID >&2; kill -STOP $BASHPID"

cell = cell_fixture(nodes=1, scope="module")
pytestmark = pytest.mark.needs("tracing")


def wait_stopped(step):
    wait_for(lambda: ") T " in pathlib.Path(f"/proc/{step}/stat").read_text(), "the step stops")


def start_job(shell, script, grace):
    """Its command exits when its input is closed. Returns the job and its stopped step's pid."""
    job = shell.start("run", "job", "--ttl", "2m", "--kill-grace", grace, "--", "bash", "-c",
                      f"{script} read; exit 0", stdin=subprocess.PIPE, stderr=subprocess.PIPE)
    step = int(job.stderr.readline())
    wait_stopped(step)
    return job, step


@contextlib.contextmanager
def holding_read(job, step, number, calls):
    """Holds lockctl before that read of the step's state. Yields a test of whether it is held."""
    with traced(job.pid, "-P", f"/proc/{step}/stat", "-e", "trace=openat",
                "-e", f"inject=openat:delay_enter=60s:when={number}", output=calls):
        yield lambda: calls.read_text().count("openat(") == number


def let_fork_and_exit(step):
    os.kill(step, signal.SIGCONT)
    wait_for(lambda: not running(step), "the step forks and exits")


@pytest.mark.parametrize("read", range(1, 7))
@pytest.mark.parametrize("beside", ["", DAEMON, READER], ids=["alone", "daemon", "reader"])
def test_a_step_that_forks_during_a_scan_is_terminated(shell, tmp_path, beside, read):
    job, step = start_job(shell, f"{beside} ({STOP}; sleep 60 &) &", "200ms")
    with holding_read(job, step, read, tmp_path / "calls") as is_held:
        job.stdin.close()
        wait_for(is_held, "lockctl reaches the step")
        let_fork_and_exit(step)
    assert job.wait(timeout=30) == UNFINISHED


@pytest.mark.parametrize("read", [7, 8])  # the first six reads end with the step's SIGTERM
def test_a_step_that_forks_during_a_scan_in_its_kill_grace_is_killed(shell, tmp_path, read):
    job, step = start_job(shell, f"{READER} (trap '{STOP}; sleep 60 & exit' TERM; {STOP}) &", "1s")
    with holding_read(job, step, read, tmp_path / "calls") as is_held:
        job.stdin.close()
        wait_for(is_held, "lockctl reaches the step")
        assert f"{step}\n" in job.stderr  # from its trap
        wait_stopped(step)
        let_fork_and_exit(step)
    assert job.wait(timeout=30) == UNFINISHED
