"""A new client's commands share commits, and each acts once, whichever answer is lost (G7)."""

import json
import signal
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from cell import Cell, binary, wait_for
from cell_fixtures import cell_fixture
from proxy import Proxy

sys.path.insert(0, str(binary("bindings/python/holdfast/__init__.py").parents[1]))
import holdfast  # noqa: E402

# More than any of these clients gets. A piece is what the node writes in one turn.
PIECES = range(6)

cell = cell_fixture(nodes=1, scope="module")


def events_during(cell, act):
    """The types of the events."""
    before = cell.status()
    act()
    wait_for(lambda: int(cell.status()["nodes"][0]["leases"]) == 0, "its lease has ended")
    query = f"SELECT type FROM events WHERE revision > {before['revision']} ORDER BY revision"
    lines = cell.lockctl("-o", "json", "sql", query).stdout.splitlines()
    return [json.loads(line)["type"] for line in lines]


A_JOB = ["lease-open", "grant", "release", "lease-close"]


@pytest.mark.parametrize("lost", PIECES)
def test_a_job_runs_once_and_leaves_its_lock_free(cell, tmp_path, lost):
    def run():
        with Proxy(cell.endpoints, loses=lost) as proxy:
            done = cell.lockctl("run", "-n", "x", "--", "sh", "-c", f"echo ran >>'{tmp_path}/job'",
                                endpoints=proxy.address)
        assert (done.returncode, done.stderr) == (0, "")
        assert cell.lockctl("held", "x").returncode == 1

    assert events_during(cell, run) == A_JOB
    assert (tmp_path / "job").read_text() == "ran\n"


@pytest.mark.parametrize("lost", PIECES)
def test_a_first_lock_does_not_wait_behind_its_own_first_attempt(cell, lost):
    def lock():
        with Proxy(cell.endpoints, loses=lost) as proxy, holdfast.connect(proxy.address) as client:
            with client.lock("x", ttl=60.0) as grant:
                assert grant.held

    assert events_during(cell, lock) == A_JOB


@pytest.mark.parametrize("lost", PIECES)
def test_a_put_is_made_once(cell, lost):
    def put():
        with Proxy(cell.endpoints, loses=lost) as proxy:
            assert cell.lockctl("key", "put", "k", "v", endpoints=proxy.address).returncode == 0

    assert events_during(cell, put) == ["put"]


def test_a_first_lock_takes_one_commit():
    with Cell(nodes=1) as cell, holdfast.connect(cell.endpoints) as client:
        cell.wait_leader()
        before = int(cell.node_status(1)["applied"])
        with client.lock("x"):
            assert int(cell.node_status(1)["applied"]) == before + 1


def test_an_interrupted_first_lock_is_free_when_its_caller_goes_on(cell):
    def interrupt(*_):
        threading.Timer(0.2, cell.resume, [1]).start()
        raise KeyboardInterrupt

    with holdfast.connect(cell.endpoints) as client:
        client.put("k", b"v")
        before = signal.signal(signal.SIGUSR1, interrupt)
        cell.pause(1)
        threading.Timer(0.2, signal.raise_signal, [signal.SIGUSR1]).start()
        with pytest.raises(KeyboardInterrupt):
            client.lock("x").acquire()
        signal.signal(signal.SIGUSR1, before)
        with ThreadPoolExecutor() as other_thread:
            assert other_thread.submit(client.lock("x").acquire, blocking=False).result()


def test_a_release_that_finds_no_cell_ends_with_its_lease():
    with Cell(nodes=1) as cell:
        cell.wait_leader()
        command = [binary("bindings/cli/lockctl"), "--endpoints", cell.endpoints, "--timeout", "1h",
                   "elect", "--ttl", "3s", "e"]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as leader:
            try:
                leader.stdout.readline()
                cell.kill(1)
                leader.terminate()
                assert leader.wait(60) == 76
            finally:
                leader.kill()
