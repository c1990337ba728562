"""A session is opened on slow disks: a wait gets its lock, and a job that gives up leaves none."""

import contextlib
import os
import signal
import subprocess
import time

import pytest

from cell import binary, wait_for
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


@pytest.mark.parametrize("wait", [0, 1])
def test_a_program_that_polls_gets_its_lock_though_each_commit_outlasts_its_wait(disks, wait):
    cell, shell = disks
    set_sync_ms(cell, [1], 1500)
    with holdfast.connect(cell.endpoints, timeout=1) as client:
        def attempt():
            with contextlib.suppress(holdfast.Unavailable):
                return client.lock("job").acquire(timeout=wait)

        grant = wait_for(attempt, "an attempt succeeds", 40)
        set_sync_ms(cell, [1], 0)
        grant.release()


def test_a_living_program_that_gave_up_during_a_stall_gives_its_lock_back(disks):
    cell, shell = disks
    set_sync_ms(cell, [1], FOR_EVER)
    with holdfast.connect(cell.endpoints) as client:
        with pytest.raises(holdfast.Unavailable):
            client.lock("job", ttl=60).acquire(timeout=1)
        set_sync_ms(cell, [1], 0)
        wait_for(lambda: grants(shell), "the acquire is applied")
        shell.wait_free("job")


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


@contextlib.contextmanager
def cpp_program_that_gave_up(cell):
    """It calls exit() at the end of the block."""
    with subprocess.Popen([binary("tests/system/python/host"), "gives-up", "job"],
                          env={**os.environ, "HOLDFAST_ENDPOINTS": cell.endpoints},
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE) as program:
        assert program.stdout.readline().startswith(b"unavailable")
        yield


def exits_in_cpp(cell, shell):
    with cpp_program_that_gave_up(cell):
        pass


def test_a_program_that_exits_just_after_its_session_was_opened_leaves_its_lock_free(disks):
    cell, shell = disks
    set_sync_ms(cell, [1], 3000)
    with holdfast.connect(cell.endpoints, timeout=30) as client, cpp_program_that_gave_up(cell):
        wait_for(lambda: client.describe("job").holders, "the acquire is applied")
    set_sync_ms(cell, [1], 0)
    shell.wait_free("job")


@pytest.mark.parametrize("give_up", [tries, is_terminated, tries_and_waits_in_python, exits_in_cpp])
def test_a_job_that_gives_up_during_a_stall_leaves_its_lock_free(disks, give_up):
    cell, shell = disks
    set_sync_ms(cell, [1], FOR_EVER)
    give_up(cell, shell)
    set_sync_ms(cell, [1], 0)
    wait_for(lambda: grants(shell), "the acquire is applied")
    shell.wait_free("job")
