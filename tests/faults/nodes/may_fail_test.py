"""Whenever `status` has said for ten seconds that a node may fail, stopping any one leaves the cell
serving. The cells have the default timers, and node 1 leads when the fault begins."""

import json
import time

import pytest

import network
from cell import Cell, preloading, wait_for
from slow_disks import FOR_EVER, set_sync_ms

pytestmark = pytest.mark.needs("networks")

PROMISED_AFTER_S = 10
# A fault may hide for a while, so the status is watched for longer than one such span.
WATCHED_S = 12


def commits(cell):
    return cell.lockctl("--timeout", "25s", "key", "put", "large", "x" * 3000).returncode == 0


def drop_large_packets(net, cell):
    for source in 1, 2:
        net.drop_large(source, 3)
    assert commits(cell)


def slow_down_disks(_, cell):
    set_sync_ms(cell, cell.nodes, 100)
    assert all(commits(cell) for _ in range(5))


def hang_a_disk(_, cell):
    set_sync_ms(cell, [3], FOR_EVER)


def cut_two_links(net, _):
    net.isolate(2, 3, 4)


# name: the nodes, the fault, and whether the cell can still lose any node
FAULTS = {
    "none": (3, lambda net, cell: None, True),
    "slow disks": (3, slow_down_disks, True),
    "a follower misses two of four others": (5, cut_two_links, True),
    "one way between the followers": (3, lambda net, cell: net.cut(2, 3), False),
    "resets between leader and follower": (3, lambda net, cell: net.refuse(1, 3), False),
    "large packets": (3, drop_large_packets, False),
    "an idle disk hangs": (3, hang_a_disk, False),
}


def may_fail(cell):
    return json.loads(cell.lockctl("-o", "json", "status").stdout)["mayFail"] > 0


def is_promised(cell, within_s):
    """Watches for that long, and then until the status takes its word back or has kept it."""
    until, since = time.monotonic() + within_s, None
    while since is not None or time.monotonic() < until:
        asked = time.monotonic()
        since = (since or time.monotonic()) if may_fail(cell) else None
        if since is not None and asked - since >= PROMISED_AFTER_S:
            return True
        time.sleep(0.5)
    return False


@pytest.mark.parametrize("name", FAULTS)
def test_any_node_may_stop_after_ten_seconds_of_may_fail(name):
    nodes, cause, is_harmless = FAULTS[name]
    with (network.Network(*range(1, nodes + 1), "client") as net,
          Cell(nodes=nodes, network=net, start=False) as cell):
        for i, node in cell.nodes.items():
            node.env = {**preloading("tests/harness/libslow_disk.so"),
                        "SLOW_DISK": str(cell.directory / f"sync-{i}")}
        cell.start()
        if cell.wait_leader() != 1:
            cell.change("leader", "transfer", 1)
        cell.wait_recorded()
        cause(net, cell)
        if not is_promised(cell, 90 if is_harmless else WATCHED_S):
            assert not is_harmless, cell.status()
            return
        for i in cell.nodes:
            cell.kill(i)
            assert commits(cell), f"without node {i}"
            cell.start(i)
            # As the leader it would have a bare majority, and the status would rightly say so.
            if cause is cut_two_links and cell.wait_leader() == 2:
                cell.change("leader", "transfer", 1)
            wait_for(lambda: may_fail(cell), cell.status, 60)
