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

cell = cell_fixture(nodes=1, scope="module")


@pytest.mark.needs("tracing")
@pytest.mark.parametrize("scan", range(1, 7))
@pytest.mark.parametrize("beside", ["", "setsid sleep 3 </dev/null &", "exec > >(cat);"],
                         ids=["alone", "a daemon", "a pipe reader"])
def test_a_step_that_forks_during_a_scan_is_terminated_and_fails_the_job(shell, tmp_path, beside,
                                                                         scan):
    script = f"{beside} (kill -STOP $BASHPID; sleep 60 &) & echo $! >&2; read; exit 0"
    job = shell.start("run", "job", "--ttl", "2m", "--kill-grace", "200ms", "--", "bash", "-c",
                      script, stdin=subprocess.PIPE, stderr=subprocess.PIPE)
    step = int(job.stderr.readline())
    stat, calls = pathlib.Path(f"/proc/{step}/stat"), tmp_path / "calls"
    wait_for(lambda: ") T " in stat.read_text(), "the step has stopped itself")

    # The scan has listed the processes, and is held before it reads the step's state.
    with traced(job.pid, "-P", str(stat), "-e", "trace=openat",
                "-e", f"inject=openat:delay_enter=60s:when={scan}", output=calls):
        job.stdin.close()
        wait_for(lambda: calls.read_text().count("openat(") == scan or not running(step),
                 "the scan reaches the step, or an earlier one has terminated it")
        with contextlib.suppress(ProcessLookupError):
            os.kill(step, signal.SIGCONT)
        wait_for(lambda: not running(step), "the step has forked and exited")
    assert job.wait(timeout=30) == UNFINISHED
