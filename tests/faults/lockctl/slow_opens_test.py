"""A session is opened on slow disks: a wait gets its lock, and a job that gives up leaves none."""

import signal
import time

import pytest

from cell import wait_for
from secured import holdfast
from slow_disks import FOR_EVER, cell_with_disks, set_sync_ms

TIMED_OUT = 75


@pytest.fixture
def disks():
    with cell_with_disks(1) as (cell, shell, _):
        yield cell, shell


def grants(shell):
    return shell.run("history", "job").stdout.count(" grant ")


@pytest.mark.parametrize("flags", [("-w", "1m"), (), ("--ttl", "2m")], ids=" ".join)
def test_a_job_waits_for_a_commit_that_outlasts_its_timeout(disks, flags):
    cell, shell = disks
    set_sync_ms(cell, [1], 2500)
    assert shell.code("--timeout", "2s", "run", *flags, "job", "--",
                      "sh", "-c", f"echo 0 > {cell.directory}/sync-1") == 0
    assert grants(shell) == 1


@pytest.mark.parametrize("wait", [20, None])
def test_a_lock_object_waits_for_a_commit_that_outlasts_its_timeout(disks, wait):
    cell, shell = disks
    set_sync_ms(cell, [1], 2500)
    with holdfast.connect(cell.endpoints, timeout=2) as client:
        with client.lock("job").acquire(timeout=wait):
            set_sync_ms(cell, [1], 0)
    assert grants(shell) == 1


@pytest.mark.parametrize("flags", [(), ("-v",), ("--timeout", "2s")], ids=" ".join)
def test_a_job_that_waits_through_a_stall_says_so(disks, flags, tmp_path):
    cell, shell = disks
    set_sync_ms(cell, [1], FOR_EVER)
    mail = tmp_path / "mail"
    with mail.open("w") as stderr:
        job = shell.start(*flags, "run", "--ttl", "1m", "job", "--", "true", stderr=stderr)
    wait_for(lambda: "has not opened a lease" in mail.read_text(), "it says so")
    set_sync_ms(cell, [1], 0)
    assert job.wait(30) == 0


def tries(cell, shell):
    assert shell.code("--timeout", "2s", "run", "-n", "--ttl", "1m", "job", "--",
                      "true") == TIMED_OUT


def is_terminated(cell, shell):
    job = shell.start("run", "--ttl", "1m", "job", "--", "true")
    time.sleep(2)  # the stall so far
    job.terminate()
    assert job.wait(20) in (-signal.SIGTERM, 128 + signal.SIGTERM)


def tries_and_waits_in_python(cell, shell):
    with holdfast.connect(cell.endpoints, timeout=2) as client:
        for wait in (0, 1):
            with pytest.raises(holdfast.Unavailable):
                client.lock("job", ttl=60).acquire(timeout=wait)


@pytest.mark.parametrize("give_up", [tries, is_terminated, tries_and_waits_in_python])
def test_a_job_that_gives_up_during_a_stall_leaves_its_lock_free(disks, give_up):
    cell, shell = disks
    set_sync_ms(cell, [1], FOR_EVER)
    give_up(cell, shell)
    set_sync_ms(cell, [1], 0)
    wait_for(lambda: grants(shell), "the acquire is applied")
    shell.wait_free("job")
