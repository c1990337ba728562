"""Clocks that NTP slews, which must cost no lock, and clocks that run wrong: a node whose clock
runs otherwise than a majority's finds out, says so and doesn't lead."""

import json
import os
import signal
import subprocess
import sys
import time

import pytest

from cell import Cell, binary, clocks, wait_for
from cell_fixtures import cell_fixture
from drama import Drama
from shell import Shell
from watched_cell import WatchedCell

LOOK = """
import time, holdfast
with holdfast.connect().session() as session, session.lock("looks") as grant:
    now = time.clock_gettime(time.CLOCK_BOOTTIME)
    remaining = grant.remaining
    print(grant.deadline - now, remaining)
"""
ELECTION = ["--election", "200ms"]  # so that 20 of them, which it takes to find out, are 4 s

cell = cell_fixture(kind=WatchedCell, nodes=3, args=ELECTION)


def skew(cell, i, rate):
    """Starts node i again, with a clock that runs at so many times its rate."""
    cell.stop(i)
    cell.nodes[i].clear_log()
    cell.nodes[i].env = clocks(SKEWED_CLOCK_RATE=rate)
    cell.start(i)
    cell.wait_caught_up()


# A slow clock would let the holder believe in its lease for too long, a fast one the leader end it
# too early. The kernel lets NTP go as far as a tenth.
@pytest.mark.parametrize("leader,holder", [(1, 0.9), (1.1, 1)], ids=["holder", "leader"])
def test_no_lock_passes_on_too_early_while_ntp_slews(tmp_path, leader, holder):
    with (Cell(nodes=1, env=clocks(SLEWED_CLOCK_RATE=leader)) as cell,
          Shell(cell.endpoints, **clocks(SLEWED_CLOCK_RATE=holder)) as victims,
          Shell(cell.endpoints) as rivals):
        cell.wait_leader()
        drama = Drama(tmp_path, "slewed", victims, rivals)
        victim = drama.begin(ttl=8, stubborn=True)  # it lives until its KILL
        stopped = time.clock_gettime_ns(time.CLOCK_MONOTONIC_RAW)
        victim.send_signal(signal.SIGSTOP)  # nobody renews, and the guard keeps time
        drama.check()
        assert drama.life()[0] - stopped > 2e9


def test_a_program_that_looks_at_the_slewed_clock_stops_in_time(cell):
    """It can't see how NTP slows that clock down, so the deadline that it is told comes earlier."""
    env = {**os.environ, **clocks(SLEWED_CLOCK_RATE=0.9), "HOLDFAST_ENDPOINTS": cell.endpoints,
           "PYTHONPATH": str(binary("bindings/python"))}
    done = subprocess.run([sys.executable, "-c", LOOK], capture_output=True, text=True, env=env,
                          check=True)
    by_that_clock, remaining = map(float, done.stdout.split())
    assert 0.8 * remaining < by_that_clock / 0.9 <= remaining


def clock(cell, i, what):
    """What status says of node i's clock, once `what` of it is true."""
    def told():
        nodes = (cell.status() or {"nodes": []})["nodes"]
        return next((n["clock"] for n in nodes
                     if n["id"] == i and n.get("clock", {}).get(what)), None)
    return wait_for(told, lambda: f"{what}, of node {i}'s clock: {cell.status()}", 30, 0.2)


def transfer(cell, i):
    return cell.lockctl("leader", "transfer", i)


@pytest.mark.parametrize("rate", [1.06, 0.94])
def test_a_leader_with_a_wrong_clock_hands_over_and_leads_no_more(cell, rate):
    odd = cell.wait_leader()
    skew(cell, odd, rate)
    # Nobody can know it yet.
    wait_for(lambda: transfer(cell, odd).returncode == 0, "it never led", 10, 0.1)
    cell.wait_logged(odd, "clock doesn't run as a majority's do", 30)
    cell.wait_leader(other_than=odd)
    told = clock(cell, odd, "standsBack")
    assert abs(told["ppm"] - (rate - 1) * 1e6) <= told["errorPpm"] + 1000
    assert f"node {cell.leader()}'s runs" in told["trouble"]
    assert [cell.value(i, "clock_odd") for i in cell.nodes] == [i == odd for i in cell.nodes]
    assert cell.value(odd, "clock_disagrees") == 1
    wait_for(lambda: cell.value(odd, "clock_drift_ratio") == pytest.approx(rate - 1, abs=0.03),
             "the metric shows the drift", 30, 0.2)
    shown = cell.lockctl("status").stdout
    assert f"node {odd} doesn't lead, its clock is wrong" in shown and "CLOCK" in shown
    assert "its clock is wrong" in cell.lockctl("members").stdout
    # The one that leads finds it out by its own readings, and until then asks in vain.
    def refuses():
        said = transfer(cell, odd)
        assert said.returncode == 1, said.stdout
        return "clock doesn't run as the other nodes' do" in said.stderr
    wait_for(refuses, "the leader knows whose clock is wrong", 20, 0.2)
    # It still votes: with it, another may fail.
    cell.kill(cell.leader())
    cell.wait_leader(other_than=odd)
    done = cell.lockctl("run", "a", "--", "true")
    assert done.returncode == 0, done.stderr


def test_good_clocks_are_within_the_bound_of_each_other(cell):
    leader = cell.wait_leader()
    for i in cell.nodes:
        told = clock(cell, i, "known")
        assert abs(told["ppm"]) <= told["errorPpm"] + 1000
        assert told["trouble"] == "" and not told["standsBack"]
        assert i != leader or (told["ppm"], told["errorPpm"]) == (0, 0)
    members = json.loads(cell.lockctl("-o", "json", "members").stdout)["members"]
    assert all(m["clock"]["known"] for m in members)
