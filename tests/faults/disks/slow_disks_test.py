"""G11 on real daemons: slow disks make a slow cell, and cost no holder its lock."""
import json
import time

import pytest

from cell import Cell, preloading, wait_for
from slow_disks import FOR_EVER, cell_with_disks, set_sync_ms

RESIGNS = "its disk has not finished a write"


def start_job(shell):
    job = shell.start("run", "job", "--", "sleep", "600")
    shell.wait_held("job")
    return job


def put(shell):
    return shell.start("--timeout", "1m", "key", "put", "a", "b")


@pytest.mark.parametrize("nodes", [1, 3])
def test_a_leader_stays_if_no_majority_can_do_without_its_slow_disk(nodes):
    with cell_with_disks(nodes) as (cell, shell, leader):
        job = start_job(shell)
        if nodes == 3:
            cell.kill(leader % 3 + 1)
        set_sync_ms(cell, [leader], 800)
        for _ in range(2):
            assert put(shell).wait(70) == 0
        assert job.poll() is None
        assert not cell.nodes[leader].logged(RESIGNS)


def test_a_job_outlasts_a_stall_of_all_disks_that_is_longer_than_its_ttl():
    # With this timeout a busy machine causes no election, which would need the disks.
    with cell_with_disks(3, "--election", "1500ms") as (cell, shell, leader):
        job = start_job(shell)
        set_sync_ms(cell, cell.nodes, FOR_EVER)
        waiting = put(shell)
        time.sleep(14)  # the fault
        assert waiting.poll() is None and job.poll() is None
        assert not cell.nodes[leader].logged(RESIGNS)
        set_sync_ms(cell, cell.nodes, 0)
        assert waiting.wait(70) == 0


def test_a_leader_that_lost_its_quorum_resumes_without_a_write():
    with cell_with_disks(3) as (cell, shell, leader):
        job = start_job(shell)
        followers = [i for i in cell.nodes if i != leader]
        set_sync_ms(cell, cell.nodes, FOR_EVER)
        for i in followers:
            cell.pause(i)
        wait_for(lambda: cell.nodes[leader].logged("no quorum answered"), "the leader notices")
        for i in followers:
            cell.resume(i)
        shell.wait_held("job")  # only an active leader says so
        assert job.poll() is None


def test_a_failover_beside_a_slow_follower_keeps_its_first_leader():
    with cell_with_disks(3) as (cell, shell, leader):
        slow = leader % 3 + 1
        set_sync_ms(cell, [slow], 1000)
        cell.kill(leader)
        assert put(shell).wait(70) == 0
        assert not cell.nodes[slow].logged(RESIGNS)


def test_a_leader_whose_syncs_stay_slow_makes_way():
    with cell_with_disks(3) as (cell, shell, leader):
        set_sync_ms(cell, [leader], 1200)
        wait_for(lambda: put(shell).wait(70) == 0 and cell.wait_leader() != leader,
                 "another leader", 70)


def test_an_idle_leader_whose_disk_hangs_makes_way():
    with cell_with_disks(5) as (cell, shell, leader):
        job = start_job(shell)
        hung = [leader, leader % 5 + 1]
        set_sync_ms(cell, hung, FOR_EVER)
        assert put(shell).wait(70) == 0
        assert cell.wait_leader(other_than=leader, timeout=70) not in hung
        assert job.poll() is None


def test_a_leader_whose_disk_hangs_resigns_although_its_host_is_busy():
    with cell_with_disks(3, "--election", "1s") as (cell, shell, leader):
        set_sync_ms(cell, cell.nodes, 100)
        set_sync_ms(cell, [leader], FOR_EVER)
        put(shell)

        def has_resigned_after_a_late_tick():
            cell.pause(leader)
            time.sleep(0.25)
            cell.resume(leader)
            return cell.nodes[leader].logged(RESIGNS)

        wait_for(has_resigned_after_a_late_tick, "the leader resigns", 70, interval=1.5)
        assert put(shell).wait(70) == 0


def test_the_state_writer_does_not_starve_on_a_host_where_each_yield_takes_long():
    """Recording these keys takes hundreds of yields if the writer never stops yielding."""
    with Cell(nodes=1, start=False) as cell:
        delay = cell.directory / "yield-ms"
        cell.nodes[1].env = {**preloading("tests/harness/libslow_disk.so"),
                             "SLOW_YIELD": str(delay)}
        cell.start()
        cell.wait_leader()
        delay.write_text("1000")
        for batch in range(50):
            puts = [["put", f"{batch}/{i}", "v"] for i in range(120)]
            done = cell.lockctl("txn", input=json.dumps({"then": puts}))
            assert done.returncode == 0, done.stderr
        cell.wait_recorded()
        delay.unlink()
