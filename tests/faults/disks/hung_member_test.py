"""A membership change never makes a majority that needs a hung disk (P9)."""

import json
import subprocess

import pytest

from cell import binary, preloading, wait_for
from slow_disks import FOR_EVER, cell_with_disks, set_sync_ms

ELECTION = ("--election", "2s")


def voters(cell):
    members = wait_for(cell.members, "the members are listed")
    return {i for i, member in members.items() if member["voter"]}


def refusal(cell, *change):
    """The message with which the cell refuses that change."""
    done = cell.lockctl("-o", "json", "--timeout", "30s", "member", *change, timeout=90)
    assert done.returncode != 0
    error = json.loads(done.stderr.splitlines()[-1])["error"]
    assert error["code"] == "conflict", error
    return error["message"]


def refusal_by_informed_leader(cell, *change):
    """A leader with a hung disk resigns, and the next counts a member as silent until it responds.
    Every attempt must be refused, but this returns the reason of a leader that has heard all."""
    def informed():
        message = refusal(cell, *change)
        return "does not answer" not in message and message
    return wait_for(informed, "the leader has heard from every member", 60)


def write(cell):
    done = cell.lockctl("--timeout", "30s", "key", "put", "a", "b", timeout=60)
    assert done.returncode == 0, done.stderr


def add_learner(cell, i):
    cell.env.update(preloading("tests/harness/libslow_disk.so"),
                    SLOW_DISK=str(cell.directory / f"sync-{i}"))
    cell.join(i)
    cell.change("--timeout", "60s", "member", "add", f"{i}={cell.nodes[i].address}")
    cell.wait_learner(i)


@pytest.mark.parametrize("role, load", [("follower", "busy"), ("follower", "idle"),
                                        ("leader", "idle")])
def test_only_the_node_with_the_hung_disk_can_be_removed(role, load):
    with cell_with_disks(3, *ELECTION) as (cell, _, leader):
        cell.wait_recorded()
        follower, removed = (i for i in cell.nodes if i != leader)
        hung = leader if role == "leader" else follower
        set_sync_ms(cell, [hung], FOR_EVER)
        if load == "busy":
            write(cell)
        message = refusal_by_informed_leader(cell, "remove", removed)
        assert f"node {hung} has a stalled disk" in message
        write(cell)
        cell.change("--timeout", "30s", "member", "remove", hung)
        write(cell)
        assert voters(cell) == {1, 2, 3} - {hung}


def test_a_replacement_waits_until_the_disk_of_its_learner_works():
    with cell_with_disks(3, *ELECTION) as (cell, shell, leader):
        add_learner(cell, 4)
        cell.wait_recorded()
        dead = next(i for i in (1, 2, 3) if i != leader)
        cell.kill(dead)
        set_sync_ms(cell, [4], FOR_EVER)
        replace = ("replace", dead, f"4={cell.nodes[4].address}")
        assert "node 4 has a stalled disk" in refusal(cell, *replace, "--wait", "1s")
        write(cell)
        set_sync_ms(cell, [4], 0)
        cell.change("--timeout", "30s", "member", *replace)
        assert voters(cell) == {1, 2, 3, 4} - {dead}


def test_a_change_that_times_out_says_that_it_may_still_take_effect():
    with cell_with_disks(3, *ELECTION) as (cell, _, leader):
        cell.wait_recorded()
        slow, removed = (i for i in cell.nodes if i != leader)
        set_sync_ms(cell, [slow], 2500)
        done = cell.lockctl("--timeout", "2s", "member", "remove", removed)
        set_sync_ms(cell, [slow], 0)
        assert "the change may still take effect" in done.stderr
        wait_for(lambda: voters(cell) == {leader, slow}, "the removal takes effect")


def test_the_default_timeout_allows_for_the_test_write_on_slow_disks():
    with cell_with_disks(1) as (cell, _, _):
        add_learner(cell, 2)
        cell.wait_recorded()
        set_sync_ms(cell, [1], 2500)  # the test write and the change take over 5 s together
        cell.change("member", "promote", 2)


def test_a_replacement_retries_a_step_that_times_out():
    with cell_with_disks(1) as (cell, _, _):
        add_learner(cell, 2)
        cell.wait_recorded()
        set_sync_ms(cell, [2], FOR_EVER)
        command = [binary("bindings/cli/lockctl"), "--endpoints", cell.endpoints, "--timeout", "3s",
                   "member", "replace", "1", f"2={cell.nodes[2].address}", "--wait", "30s"]
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as replace:
            assert any("did not answer in time" in line for line in replace.stderr)
            set_sync_ms(cell, [2], 0)
            assert replace.wait() == 0, replace.stderr.read()


def test_a_voter_can_be_removed_beside_a_disk_that_is_only_slow():
    with cell_with_disks(3, *ELECTION) as (cell, _, leader):
        cell.wait_recorded()
        slow, removed = (i for i in cell.nodes if i != leader)
        set_sync_ms(cell, [slow], 1500)
        for _ in range(5):
            write(cell)
        cell.change("--timeout", "30s", "member", "remove", removed)
        write(cell)
        assert voters(cell) == {leader, slow}


def test_a_slow_disk_is_not_mistaken_for_a_hung_one_directly_after_another_change():
    with cell_with_disks(5, *ELECTION) as (cell, _, leader):
        cell.wait_recorded()
        slow, *removed = (i for i in cell.nodes if i != leader)
        set_sync_ms(cell, [slow], 3000)
        write(cell)  # the slow node's promise and next vote queue behind this write
        for i in removed:  # only the last majority needs the slow node
            cell.change("--timeout", "40s", "member", "remove", i)
        assert voters(cell) == {leader, slow}
