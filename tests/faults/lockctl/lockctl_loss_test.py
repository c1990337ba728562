"""lockctl run when the lease is lost: CMD's group is gone before anybody else holds the lock.

In each test a witness runs under the lock, and a rival waits for it. What the witness wrote down
last is compared with two times of the rival's grant: by CLOCK_MONOTONIC_RAW when the rival's own
command starts, which is a little late; and by the wall clock as the leader noted it when it decided
on the grant, which is early. The last sign of life is before both.
"""

import json
import os
import signal
import subprocess
import time

import pytest

from cell import Cell, wait_for
from cell_fixtures import cell_fixture
from drama import TTL, Drama
from proxy import Proxy
from shell import Shell, children, guard_of, running

LIMIT, LOST = 73, 76

stubbornness = pytest.mark.parametrize("stubborn", [False, True], ids=["obedient", "stubborn"])

cell = cell_fixture(nodes=3, scope="module")


@pytest.fixture
def drama(shell, tmp_path, request):
    return Drama(tmp_path, f"loss/{request.node.name}", shell, shell)


def check_said(process, code, words):
    """The end of a lockctl run with -o json: its exit code and what it said last."""
    assert process.wait(30) == code
    error = json.loads(process.stderr.read().splitlines()[-1])["error"]
    assert words in error["message"]
    return error


# -- lockctl can't do it ---------------------------------------------------------------------------


@stubbornness
def test_lockctl_is_stopped(drama, stubborn):
    """SIGSTOP: it renews nothing; the guard acts before the deadline."""
    victim = drama.begin("-o", "json", stubborn=stubborn)
    time.sleep(TTL / 2)  # somewhere between two renewals
    stopped = time.clock_gettime_ns(time.CLOCK_MONOTONIC_RAW)
    victim.send_signal(signal.SIGSTOP)
    drama.check()
    # Not at once: who is stopped for a moment doesn't lose a thing.
    assert drama.life()[0] - stopped > 0.3e9
    victim.send_signal(signal.SIGCONT)
    error = check_said(victim, LOST, "lockctl was stopped")
    assert error["code"] == "leaseNotFound"


def test_lockctl_is_stopped_for_a_moment(drama):
    victim = drama.begin(ttl=6)  # so that a busy machine doesn't make more of a moment
    for _ in range(3):
        victim.send_signal(signal.SIGSTOP)
        time.sleep(1)  # the fault's length
        victim.send_signal(signal.SIGCONT)
        time.sleep(1.3)  # it renews again: all of this takes longer than the TTL
    drama.check_alive()
    assert victim.poll() is None
    victim.terminate()
    assert victim.wait(30) == 128 + signal.SIGTERM
    drama.check()


@stubbornness
def test_lockctl_is_killed(drama, stubborn):
    """kill -9: the guard ends the group at once, long before the deadline."""
    victim = drama.begin(stubborn=stubborn, ttl=9, grace="1s")
    killed = time.clock_gettime_ns(time.CLOCK_MONOTONIC_RAW)
    drama.check_alive()
    victim.kill()
    drama.check()
    assert (0.5e9 if stubborn else 0) < drama.life()[0] - killed < 4e9


def test_lockctl_is_killed_with_its_whole_group(cell, tmp_path):
    """kill -9 -GROUP, as shells and supervisors do it: guard and CMD are in groups of their own."""
    with Shell(cell.endpoints) as shell:
        drama = Drama(tmp_path, "loss/group", shell, shell)
        victim = drama.begin()
        guard = guard_of(victim)
        assert os.getpgid(guard) == guard != os.getpgid(victim.pid)
        victim.kill()
        drama.check()
        wait_for(lambda: not running(guard), "the guard goes when it is done")


def test_the_guard_is_killed_and_replaced(drama):
    victim = drama.begin("-v")
    first = guard_of(victim)
    os.kill(first, signal.SIGKILL)
    second = wait_for(lambda: guard_of(victim) not in (None, first) and guard_of(victim),
                      "there is a new guard")
    drama.check_alive()
    assert second != first
    victim.kill()
    drama.check()


def test_a_guard_that_is_killed_again_and_again_ends_the_command(drama):
    """It must not run where nothing would end it in time."""
    victim = drama.begin("-o", "json")
    killed = set()
    while victim.poll() is None and len(killed) < 10:
        guard = guard_of(victim)
        if guard is not None and guard not in killed:
            killed.add(guard)
            os.kill(guard, signal.SIGKILL)
    assert len(killed) == 4
    assert check_said(victim, LIMIT, "guard")["code"] == "resourceExhausted"
    drama.check()


# -- the cell can't be reached ---------------------------------------------------------------------


@stubbornness
def test_lockctl_is_cut_off(tmp_path, stubborn):
    """The cell goes on without it, and gives the lock to the rival as soon as it may."""
    with Cell(nodes=1) as cell:
        cell.wait_leader()
        with Proxy(cell.endpoints) as proxy, Shell(proxy.address) as far, \
                Shell(cell.endpoints) as near:
            drama = Drama(tmp_path, "loss/cut", far, near)
            victim = drama.begin("-o", "json", stubborn=stubborn)
            time.sleep(TTL / 2)  # somewhere between two renewals
            proxy.cut()
            drama.check()
            check_said(victim, LOST, "could not be renewed")


def test_only_the_guard_is_left(tmp_path):
    """Cut off and stopped at once."""
    with Cell(nodes=1) as cell:
        cell.wait_leader()
        with Proxy(cell.endpoints) as proxy, Shell(proxy.address) as far, \
                Shell(cell.endpoints) as near:
            drama = Drama(tmp_path, "loss/both", far, near)
            victim = drama.begin(stubborn=True)
            proxy.cut()
            victim.send_signal(signal.SIGSTOP)
            drama.check()


@pytest.mark.parametrize("fault", ["stopped", "killed"])
def test_the_whole_cell_is_gone(tmp_path, fault):
    """All nodes: the group ends by the local deadline, with nobody to tell of a loss."""
    with Cell(nodes=3) as cell, Shell(cell.endpoints) as shell:
        cell.wait_leader()
        drama = Drama(tmp_path, "loss/cell", shell, shell)
        victim = drama.begin("-o", "json", stubborn=True)
        for i in cell.nodes:
            cell.pause(i) if fault == "stopped" else cell.kill(i)
        gone = time.clock_gettime_ns(time.CLOCK_MONOTONIC_RAW)
        check_said(victim, LOST, "could not be renewed")
        assert drama.life()[0] - gone < (TTL + 2) * 1e9  # the machine may be busy
        assert not drama.lives()
        if fault == "stopped":
            for i in cell.nodes:
                cell.resume(i)
        else:
            cell.start()
        drama.check()


def test_a_short_outage_costs_nothing(tmp_path):
    with Cell(nodes=3) as cell, Shell(cell.endpoints) as shell:
        cell.wait_leader()
        drama = Drama(tmp_path, "loss/short", shell, shell)
        victim = drama.begin(ttl=5)
        for _ in range(2):
            leader = cell.wait_leader()
            cell.kill(leader)
            cell.wait_leader()
            cell.start(leader)
        time.sleep(5)  # longer than the TTL: that it was renewed since is what is tested
        drama.check_alive()
        assert victim.poll() is None
        victim.terminate()
        assert victim.wait(30) == 128 + signal.SIGTERM
        drama.check()


def test_jeopardy_is_told_when_it_begins_and_how_it_ends(tmp_path):
    told = tmp_path / "told"
    hook = f'echo "$HOLDFAST_EVENT $HOLDFAST_LOCK $HOLDFAST_LEFT_MS" >> {told}'
    with Cell(nodes=1) as cell, Shell(cell.endpoints) as shell:
        cell.wait_leader()
        victim = shell.start("run", "lock", "--ttl", "6s", "--kill-grace", "100ms",
                             "--on-jeopardy", hook, "--", "sleep", "60", stderr=subprocess.PIPE)
        shell.wait_held("lock")
        cell.pause(1)
        wait_for(lambda: told.exists() and told.read_text(), "jeopardy is told")
        cell.resume(1)
        wait_for(lambda: told.read_text().count("\n") == 2, "it is told that all is well again")
        cell.pause(1)
        assert victim.wait(timeout=20) == LOST
        cell.resume(1)
    lines = [line.split() for line in told.read_text().splitlines()]
    assert [event for event, _, _ in lines] == ["jeopardy", "safe", "jeopardy", "lost"]
    assert all(lock == "lock" for _, lock, _ in lines)
    assert 0 < int(lines[0][2]) < 2500


def test_a_command_that_ends_in_an_outage_keeps_its_status():
    """It held the lock to its end. That its lease passes while nobody can be told is no loss."""
    with Cell(nodes=1) as cell, Shell(cell.endpoints) as shell:
        cell.wait_leader()
        started = shell.start("run", "outage", "--ttl", "3s", "--kill-grace", "100ms", "--", "sh",
                              "-c", "echo; read line; exit 5", stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        assert started.stdout.readline() == "\n"
        cell.kill(1)
        started.stdin.write("\n")
        started.stdin.flush()
        assert started.wait(30) == 5
        assert "the lock stays taken until its lease ends" in started.stderr.read()


def test_the_lease_is_ended_by_somebody_else(drama):
    """An admin's act frees the lock at once; the group ends at the next renewal."""
    victim = drama.begin("-o", "json")
    (holder,) = drama.rivals.holders(drama.lock)
    assert drama.rivals.code("lease", "close", holder["lease"]) == 0
    check_said(victim, LOST, "not there any more")
    assert not drama.lives()


def test_the_end_of_the_command_comes_before_the_grant(drama):
    """Nothing is lost here: what CMD leaves behind is gone before the lock passes on, too."""
    victim = drama.begin(stubborn=True)
    (leader,) = set(children(victim)) - {guard_of(victim)}
    os.kill(leader, signal.SIGKILL)
    assert victim.wait(30) == 128 + signal.SIGKILL
    drama.check()
