"""Bursts of writes and deletions on a small disk, which must hold state.db's WAL too."""

import concurrent.futures
import itertools
import sys

import pytest

from cell import Cell, binary, wait_for
from faults import fill, small_disk

sys.path.insert(0, str(binary("bindings/python")))
import holdfast  # noqa: E402

pytestmark = pytest.mark.needs("mounts")
WRITERS = 4


@pytest.fixture(name="cell")
def cell_on_a_small_disk(tmp_path):
    with small_disk(tmp_path / "1", "130m"), Cell(nodes=1, directory=tmp_path) as cell:
        cell.wait_leader()
        yield cell


@pytest.fixture(name="client")
def connected_client(cell):
    with holdfast.connect(cell.endpoints, timeout=20) as client:
        yield client


def put(client, keys, size):
    """Returns False if the disk is nearly full."""
    try:
        client.txn(then=[("put", key, b"v" * size) for key in keys])
    except holdfast.ResourceExhausted:
        return False
    return True


def put_until_rejected(client, prefix, size):
    def write(writer):
        for number in range(1000):
            if not put(client, [f"{prefix}/{writer}/{number}/{k}" for k in range(100)], size):
                return
        raise AssertionError("the disk never fills up")
    with concurrent.futures.ThreadPoolExecutor(WRITERS) as writers:
        list(writers.map(write, range(WRITERS)))


def delete(client, keys):
    for first in range(0, len(keys), 100):
        client.txn(then=[("delete", key) for key in keys[first:first + 100]])


def test_a_burst_of_costly_values_after_cheap_ones_is_rejected_in_time_as_root(cell, client):
    """A value of 60 kB takes twice its size in state.db, and one of 1.1 kB over five times."""
    cell.wait_recorded()
    assert put(client, [f"large/{k}" for k in range(7)], 60_000)
    cell.wait_recorded()
    for burst in itertools.count():
        put_until_rejected(client, f"small/{burst}", 1100)
        assert cell.nodes[1].running
        cell.kill(1)  # the next process finds the WAL, and log entries that it must record
        cell.start(1)
        cell.wait_leader()
        cell.wait_recorded()
        if not put(client, ["probe"], 1):
            break
    delete(client, [pair.key for pair in client.keys("small/")])
    wait_for(lambda: put(client, ["probe"], 1), "the disk stays nearly full", interval=0.2)


def test_deletions_that_change_every_page_fit_on_a_nearly_full_disk_as_root(cell, client, tmp_path):
    """Four values share a page, so deleting every fourth key rewrites all 24 MB."""
    keys = [f"key/{k:05}" for k in range(24_000)]
    for first in range(0, len(keys), 100):
        wait_for(lambda at=first: put(client, keys[at:at + 100], 900), "the keys fit")
    cell.wait_recorded()
    assert cell.stop(1) == 0
    (tmp_path / "1" / "state.db-wal").unlink()  # or the deletions could reuse its space
    fill(tmp_path / "1" / "filler", leave=2_000_000)
    cell.start(1)
    cell.wait_leader()
    assert not put(client, ["probe"], 1)
    delete(client, keys[::4])
    cell.wait_recorded()
    assert len(client.keys("key/")) == 18_000
