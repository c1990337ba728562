"""The log is trimmed, and who lags behind it gets a snapshot: under load, killed in the middle, by
part after part, and all of it is there in the end. HOLDFAST_LONG=1 sends a million leases.
"""

import contextlib
import os
import pathlib
import sqlite3
import subprocess
import time

import pytest

from cell import Cell, binary, wait_for
from load import bench_load
from waits import wait_slots, wait_trimmed

LEASES = 1_000_000 if os.environ.get("HOLDFAST_LONG") else 20_000
KILLS = 6 if os.environ.get("HOLDFAST_LONG") else 2
SHORT_LOG = ["--log-slots", "1000"]


@pytest.fixture(name="short_log")
def three_with_a_short_log():
    with Cell(nodes=3, args=SHORT_LOG) as cell:
        yield cell


def slots_of(node):
    """The first and the last slot of a stopped node's log, and the name of its state file."""
    with contextlib.closing(sqlite3.connect(node.data_dir / "log.db")) as db:
        first, last = db.execute("SELECT min(slot), max(slot) FROM log").fetchone()
        return first, last, db.execute("SELECT state_file FROM meta").fetchone()[0]


def state_of(node, table):
    """All rows of a table of a stopped node's record."""
    _, _, name = slots_of(node)
    with contextlib.closing(sqlite3.connect(node.data_dir / name)) as db:
        return db.execute(f"SELECT * FROM {table} ORDER BY 1, 2").fetchall()


def test_a_node_that_was_away_for_long_gets_a_snapshot_under_load(short_log):
    cell = short_log
    leader = cell.wait_leader()
    away, other = (i for i in cell.nodes if i != leader)
    assert cell.lockctl("acquire", "kept", "--ttl", "1h").returncode == 0
    with bench_load(cell):
        wait_slots(cell, other, 100)
        cell.kill(away)
        # More than the settings say is kept only for those that are up.
        wait_trimmed(cell, leader)
        cell.start(away)
        wait_for(lambda: cell.nodes[away].logged("installed a snapshot"),
                 "no snapshot came", 60)
        wait_slots(cell, away, 100)
    cell.wait_recorded()
    assert cell.lockctl("held", "kept").returncode == 0
    for i in cell.nodes:
        cell.stop(i)
    first, _, name = slots_of(cell.nodes[away])
    assert name.startswith("state-") and first > 1000
    assert [p.name for p in cell.nodes[away].data_dir.glob("state*.db*")
            if not p.name.startswith(name)] == []
    assert slots_of(cell.nodes[leader])[0] > 3000, "the log isn't trimmed"
    for table in ("lease", "lock", "hold", "client", "answer", "event"):
        assert state_of(cell.nodes[away], table) == state_of(cell.nodes[leader], table)
    cell.start()
    cell.wait_leader()
    assert cell.lockctl("held", "kept", timeout=20).returncode == 0


def test_killed_while_receiving_or_sending_nothing_is_lost(short_log):
    cell = short_log
    leader = cell.wait_leader()
    subprocess.run([str(binary("tests/bench/fill_leases")), cell.endpoints, str(LEASES // 10)],
                   stdout=subprocess.DEVNULL, check=True)
    away = next(i for i in cell.nodes if i != leader)
    with bench_load(cell):
        for _ in range(KILLS):
            cell.kill(away)
            wait_trimmed(cell, leader)  # each time: the last snapshot may have been installed
            cell.start(away)
            cell.wait_logged(away, "receives a snapshot", 60)
        cell.kill(leader)
        leader = cell.wait_leader(other_than=leader)
        cell.start()
        wait_slots(cell, away, 1000)
    cell.wait_recorded()
    held = cell.lockctl("held", f"bench/fill/{LEASES // 10 - 1}")
    assert held.returncode == 0, held.stderr


def test_how_long_a_large_snapshot_takes(short_log, measured):
    cell = short_log
    leader = cell.wait_leader()
    subprocess.run([str(binary("tests/bench/fill_leases")), cell.endpoints, str(LEASES)],
                   stdout=subprocess.DEVNULL, check=True)
    away = next(i for i in cell.nodes if i != leader)
    seen = []  # what `status` said meanwhile: whom it comes from, and how far it is

    def installed():
        if (progress := cell.node_status(away).get("snapshot")) and progress["source"]:
            seen.append(progress)
        return cell.nodes[away].logged("installed a snapshot", since_start=True)

    for _ in range(5):  # a transfer may be over before one `status` is
        cell.kill(away)
        with bench_load(cell):
            wait_trimmed(cell, leader)
        cell.start(away)
        cell.wait_logged(away, "for a snapshot", 120)
        began = time.monotonic()
        wait_for(installed, "no snapshot came", 120)
        took = time.monotonic() - began
        if seen:
            break
    assert seen and all(each["source"] != away and each["bytes"] <= each["total"] for each in seen)
    assert [each["bytes"] for each in seen] == sorted(each["bytes"] for each in seen)
    assert cell.node_status(away)["snapshot"]["source"] == 0
    size = sum(p.stat().st_size for p in pathlib.Path(cell.nodes[away].data_dir).glob("state*.db"))
    measured(f"a snapshot of {LEASES} leases, {size / 1e6:.0f} MB, took {took:.1f} s")
    # The cell need not come to rest: each unrenewed lease gets a checkpoint every minute (L5).
    chosen = int(cell.node_status(leader)["chosen"])
    wait_for(lambda: int(cell.node_status(away).get("recorded", 0)) >= chosen, "it catches up", 60)
    assert int(cell.node_status(away)["leases"]) >= LEASES
