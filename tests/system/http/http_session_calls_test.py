"""A request is one session call on the leader: slow disks, leader changes, callers that leave."""

import concurrent.futures
import json
import time

import pytest

from cell import wait_for
from http_api import Api, acquiring, apis, open_socket
from slow_disks import FOR_EVER, cell_with_disks, set_sync_ms
from watched_cell import WatchedCell

QUEUED, UNAVAILABLE = (423, "queued"), (503, "unavailable")
through_each_role = pytest.mark.parametrize("via", [0, 1], ids=["leader", "follower"])


@through_each_role
def test_a_change_that_waits_for_the_disks_costs_no_other_its_result(via):
    with cell_with_disks(3, "--election", "10s") as (cell, _, _):
        api = apis(cell)[via]
        closed = api.open()
        closed.close().ok()
        stored = [acquiring(api.open(), "a"), acquiring(api.open(), "a")]
        first = api.batch(*stored)
        new = acquiring(api.open(), "b")
        set_sync_ms(cell, cell.nodes, FOR_EVER)
        slow, *others, ended = api.batch(new, *stored, acquiring(closed, "c"))
        assert others == first and ended.status == 410
        assert slow.code == UNAVAILABLE and "the outcome is unknown" in slow.message
        set_sync_ms(cell, cell.nodes, 0)
        assert api.batch(new)[0].ok()["granted"][0]["lock"] == "b"


def test_a_retry_under_the_next_leader_waits_only_for_the_remaining_time(cell):
    leader, follower, _ = apis(cell)
    leader.open().hold("a")
    waiters = [api.open() for api in (leader, follower)]
    successor = next(i for i, node in cell.nodes.items() if node.address == follower.address)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        began = time.monotonic()
        waiting = [pool.submit(each.acquire, "a", waitMs=8000) for each in waiters]
        leader.wait_waiters("a", 2)
        time.sleep(4)  # a retry with the whole wait would then run into the node's timeout
        cell.change("leader", "transfer", successor)
        assert [each.result().code for each in waiting] == [QUEUED] * 2
        assert 7.9 < time.monotonic() - began < 12


@through_each_role
def test_an_acquire_whose_caller_disconnects_keeps_its_place(cell, via):
    api = apis(cell)[via]
    holder, waiter = api.open(), api.open()
    holder.hold("a")
    body = {"seq": 1, "locks": [{"name": "a"}]}
    data = json.dumps(body)
    with open_socket(api.address) as connection:
        connection.sendall(f"POST {waiter.path}/acquire HTTP/1.1\r\nHost: {api.address}\r\n"
                           f"Content-Type: application/json\r\nContent-Length: {len(data)}\r\n\r\n"
                           f"{data}".encode())
        api.wait_waiters("a")
    api.open().queue("a")
    holder.close().ok()
    assert waiter.post("acquire", **body).ok()["granted"][0]["lock"] == "a"


def test_a_batch_whose_follower_stops_takes_effect_once():
    with WatchedCell(nodes=5, args=["--election", "30s"]) as cell:
        leader = cell.wait_leader(timeout=60)
        follower, *others = cell.nodes.keys() - {leader}
        api = Api(cell.nodes[follower].address)
        changes = [acquiring(api.open(), "a") for _ in range(2)]
        before = cell.value(leader, "proposal_batch_commands_sum")
        for i in others:
            cell.pause(i)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            pool.submit(api.once, "POST", "/v1/batch", {"changes": changes})
            wait_for(lambda: cell.value(leader, "proposal_batch_commands_sum") >= before + 2,
                     "the acquires are proposed")
            assert cell.stop(follower) == 0
        for i in others:
            cell.resume(i)
        api = Api(cell.nodes[leader].address)
        api.wait_waiters("a")
        (holder,) = api.get("lock", name="a").ok()["holders"]
        granted, queued = api.batch(*changes)
        assert granted.ok()["granted"][0]["token"] == holder["token"] and queued.code == QUEUED
        assert not any(node.errors() for node in cell.nodes.values())


@through_each_role
def test_the_leader_counts_the_renewal_and_the_command_of_each_change(via):
    with WatchedCell(args=["--election", "10s"]) as cell:
        api, leader = apis(cell)[via], cell.wait_leader()
        sessions = [api.open() for _ in range(3)]

        def counts():
            return [cell.value(leader, "rpc_seconds_count", method="renew"),
                    cell.value(leader, "rpc_seconds_count", method="acquire"),
                    cell.value(leader, "rpc_errors_total", code="wouldBlock")]
        before = counts()
        sessions[0].hold("a")
        api.batch(acquiring(sessions[1], "a"), acquiring(sessions[2], "a", wait=False))
        assert [now - then for now, then in zip(counts(), before)] == [3, 3, 1]
