"""HTTP through followers while the leader dies, freezes or is missing."""

import concurrent.futures
import os
import time

import pytest

from cell import wait_for
from http_api import acquiring, apis


@pytest.mark.parametrize("fault", ["kill", "pause"])
def test_a_waiting_call_follows_the_leader(cell, fault):
    _, one, other = apis(cell)
    holder, waiter = one.open(), one.open()
    token = holder.hold("a")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(waiter.acquire, "a")
        one.wait_waiters("a")
        lost = cell.wait_leader()
        getattr(cell, fault)(lost)
        assert one.renew(holder.id)[0]["holds"] == [{"lock": "a", "token": token}]
        assert holder.repeat(other).ok()["granted"] == [{"lock": "a", "token": token}]
        holder.post("release", lock="a", token=token).ok()
        # A call that stayed with the frozen leader would end after its wait of 25 s.
        assert int(waiting.result(timeout=20).ok()["granted"][0]["token"]) > int(token)
    roles = {node["id"]: node["role"] for node in one.get("status").ok()["nodes"]}
    assert roles[lost] == "unreachable"


def test_nodes_stop_cleanly_while_calls_wait(cell):
    nodes = apis(cell)
    nodes[0].open().hold("a")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = [pool.submit(api.open().acquire, "a") for api in nodes]
        nodes[0].wait_waiters("a", 3)
        assert [cell.stop(i) for i in cell.nodes] == [0, 0, 0]
        assert all(isinstance(each.exception(), ConnectionError) for each in waiting)
    assert not any(node.errors() for node in cell.nodes.values())


def test_without_a_leader_only_stale_reads_are_answered(cell):
    _, api, _ = apis(cell)
    session = api.open()
    token = session.hold("a")
    api.open().queue("a")
    session.post("txn", then=[["put", "k", "v"]]).ok()
    cell.wait_caught_up()
    for node in cell.nodes.values():
        if node.address != api.address:
            cell.kill(node.id)
    requests = [("POST", session.path + "/renew", {}), ("POST", "/v1/sessions", {}),
                ("DELETE", session.path), ("GET", "/v1/lock?name=a"), ("GET", "/v1/key?name=k"),
                ("GET", f"/v1/verify?name=a&token={token}"),
                ("POST", session.path + "/acquire", {"seq": 9, "locks": [{"name": "b"}]})]
    began = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(len(requests)) as pool:
        answers = list(pool.map(lambda request: api.once(*request), requests))
    assert {answer.code for answer in answers} == {(503, "unavailable")}
    assert {answer.headers["Holdfast-Leader"] for answer in answers} == {None}
    assert 2.9 < time.monotonic() - began < 20
    assert api.get("status").ok()["leader"] == 0
    for route, name in ("lock", "a"), ("why", "a"), ("key", "k"):
        assert api.get(route, name=name, stale="true").ok()["ageMs"] > 2000
    for route in "locks", "waits", "leases", "keys", "events":
        page = api.get(route, stale="true").ok()
        assert page["items"] and page["ageMs"] > 2000, route
    for route in "status", "policies":
        assert api.get(route, stale="true").ok()["ageMs"] > 2000


def test_a_callers_connections_share_one_way_to_the_leader(cell):
    _, api, _ = apis(cell)
    holder = api.open()
    holder.hold("a")
    folder = f"/proc/{cell.nodes[cell.wait_leader()].process.pid}/fd"
    before = len(os.listdir(folder))
    with concurrent.futures.ThreadPoolExecutor(30) as pool:
        waiting = [pool.submit(api.open().acquire, {"name": "a", "mode": "shared"})
                   for _ in range(30)]
        api.wait_waiters("a", 30)
        assert len(os.listdir(folder)) <= before + 5
        holder.close()
        assert {each.result().status for each in waiting} <= {200, 423}


@pytest.mark.parametrize("fault", ["kill", "pause"])
def test_a_batch_and_the_header_follow_the_leader(cell, fault):
    leader, one, other = apis(cell)
    holder, waiter = one.open(), one.open()
    changes = acquiring(holder, "a"), acquiring(waiter, "a")
    token = one.batch(changes[0])[0].ok()["granted"][0]["token"]
    assert one.get("whoami").headers["Holdfast-Leader"] == leader.address
    lost = cell.wait_leader()
    getattr(cell, fault)(lost)

    def without_503():
        results = one.batch(*changes)
        return all(each.status != 503 for each in results) and results
    granted, queued = wait_for(without_503, "a new leader executes the batch", 60)
    assert granted.ok()["granted"][0]["token"] == token and queued.code == (423, "queued")
    successor = cell.nodes[cell.wait_leader(other_than=lost)].address
    assert {api.get("lock", name="a").headers["Holdfast-Leader"] for api in (one, other)} == {
        successor, None}
