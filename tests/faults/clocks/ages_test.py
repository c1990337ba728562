"""For how long something has been held or has waited: by the cell's own time, whatever wall clocks
show, and over changes of leaders, restarts among them."""

import json
import re
import subprocess
import sys

import pytest

from cell import Cell, binary, clocks, wait_for
from cell_fixtures import cell_fixture
from shell import Shell

HOUR = 3600
LOOK = """
import holdfast
lock = holdfast.connect().describe("ages/one")
print(lock.holders[0].age, lock.waiters[0].age)
"""
IDLE = 4.0  # seconds in which nothing happens: the time that used to be forgotten

cell = cell_fixture(nodes=3)


def aged(age_ms, least=IDLE):
    return least * 1000 <= age_ms < 60_000


class Queue:
    """A lock that is held and waited for, in a cell where nothing else happens."""

    def __init__(self, shell, lock="ages"):
        self.shell = shell
        self.lock = lock
        self.held = shell.object("acquire", lock, "--ttl", "1m")
        self.waiter = shell.start("run", "-w", "40s", lock, "--", "true",
                                  stderr=subprocess.DEVNULL)
        shell.wait_waiters(lock)

    def ages(self, env=None):
        """Of the holder and of the waiter."""
        done = self.shell.run("-o", "json", "show", self.lock, env=env)
        shown = json.loads(done.stdout or '{"holders": [], "waiters": []}')
        return [claim["ageMs"] for claim in shown["holders"] + shown["waiters"]]

    def grow_old(self):
        """A second more: the next leader counts 2 % less, from when it heard of the wait."""
        wait_for(lambda: min(self.ages()) >= (IDLE + 1) * 1000, "it grows old", 20, 0.2)

    def check(self):
        """The wait, as it is told before its end and after."""
        held, waits = wait_for(self.ages, "somebody leads", 20, 0.1)
        assert aged(held) and aged(waits)
        assert aged(self.shell.object("why", self.lock)["blockers"][0]["ageMs"])
        self.shell.run("release", self.lock, "--lease", self.held["lease"], "--token",
                       self.held["token"], "--close")
        assert self.waiter.wait(20) == 0
        events = self.shell.objects("history", self.lock)
        assert aged([e for e in events if e["type"] == "grant"][-1]["waitedMs"])
        assert aged([e for e in events if e["type"] == "release"][0]["heldMs"])


def test_they_are_the_same_from_whichever_machine_one_looks(shell):
    queue = Queue(shell, "ages/one")
    queue.grow_old()
    for ahead in 0, HOUR, -HOUR:
        env = clocks(WALL_CLOCK_AHEAD=ahead)
        assert all(map(aged, queue.ages(env)))
        for told in (["ls", "ages/"], ["show", "ages/one"], ["waits", "ages/"],
                     ["top", "--times", "1"], ["lease", "ls"],
                     ["lease", "show", queue.held["lease"]]):
            text = shell.run(*told, env=env).stdout
            assert "1h" not in text and "59m" not in text and " 0ms" not in text, (told, text)
        env |= {**shell.env, "PYTHONPATH": str(binary("bindings/python"))}
        seen = subprocess.run([sys.executable, "-c", LOOK], capture_output=True, text=True,
                              env=env, check=True)
        assert all(aged(float(age) * 1000) for age in seen.stdout.split())
    queue.check()


@pytest.mark.parametrize("how", ["transfer", "crash", "restarts"])
def test_a_new_leader_goes_on_counting(cell, shell, how):
    queue = Queue(shell)
    queue.grow_old()
    leader = cell.leader()
    if how == "transfer":
        cell.change("leader", "transfer")
    elif how == "crash":
        cell.kill(leader)
    else:  # one after the other, as for an upgrade
        for i in sorted(cell.nodes, key=lambda i: i == leader):
            cell.stop(i)
            cell.start(i)
            cell.wait_caught_up()
    queue.check()


@pytest.mark.parametrize("stop", [Cell.stop, Cell.kill], ids=["stopped", "killed"])
def test_a_cell_of_one_goes_on_counting_after_a_restart(stop):
    with Cell(nodes=1) as cell, Shell(cell.endpoints) as shell:
        cell.wait_leader()
        queue = Queue(shell)
        queue.grow_old()
        stop(cell, 1)
        cell.start()
        queue.check()


def an_hour_off(said):
    """The nodes of which it says so. A message's delay is taken off the difference."""
    found = re.findall(r"node (\d)'s is ([\d.]+)", said)
    return {int(node) for node, seconds in found if abs(float(seconds) - HOUR) < 5}


def test_wall_clocks_that_differ_are_reported():
    with Cell(nodes=3, start=False) as cell:
        cell.nodes[2].env = clocks(WALL_CLOCK_AHEAD=HOUR)
        cell.start()
        for i, other in (1, 2), (2, 1), (2, 3), (3, 2):
            cell.wait_logged(i, "wall clocks differ", 20)
            said = cell.wait_logged(i, f"node {other}'s is ")[-1]
            assert other in an_hour_off(" ".join(said.values()))
        assert cell.nodes[2].logged("s behind")
        told = wait_for(lambda: [n["clock"]["wallTrouble"] for n in cell.status()["nodes"]],
                        "status tells", 20)
        assert an_hour_off(told[0]) == {2} and "s ahead" in told[0] and "node 3" not in told[0]
        assert an_hour_off(told[1]) == {1, 3}
        assert "wall clocks differ: by that of node" in cell.lockctl("status").stdout


def test_a_client_whose_wall_clock_is_off_is_told_by_status(cell, shell):
    assert "wall clock" not in shell.run("status").stdout
    for ahead, words in (HOUR, "this machine's wall clock is 1h"), (-HOUR, "behind that of node"):
        assert words in shell.run("status", env=clocks(WALL_CLOCK_AHEAD=ahead)).stdout
