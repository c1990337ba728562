"""POST /v1/renew: each session gets what it would get alone, whatever the others are."""

import concurrent.futures
import time

import pytest

from cell import wait_for
from cell_fixtures import cell_fixture
from http_api import JSON, apis
from slow_disks import FOR_EVER, cell_with_disks, set_sync_ms

cell = cell_fixture(scope="module", args=["--election", "3s"])


@pytest.fixture(name="api", params=["leader", "follower"])
def fixture_api(cell, request):
    return apis(cell)[request.param == "follower"]


def test_each_result_is_what_the_session_gets_alone(api):
    holder, idle, closed = api.open(), api.open(ttlMs=90_000), api.open()
    holder.acquire("a", "b").ok()
    closed.close().ok()
    of_another_cell = "0123456789abcdef" + holder.id[16:]
    with_a_longer_ttl = f"{idle.id.rpartition('-')[0]}-{600_000:x}"
    ids = [closed.id, holder.id, of_another_cell, idle.id, with_a_longer_ttl, holder.id]
    wrong, *results = api.renew("nonsense", *ids)
    assert wrong["error"]["code"] == "invalidArgument"
    assert results == [api.send("POST", f"/v1/sessions/{each}/renew").body for each in ids]
    assert len(results[1]["holds"]) == 2 and api.renew() == []
    holder.close().ok()


@pytest.mark.parametrize("body, words", [
    ({}, "sessions"), ({"sessions": "x"}, "sessions"), ({"sessions": [1]}, "sessions[0]"),
    ({"sessions": [], "more": 1}, "more"), ({"sessions": ["x"] * 1001}, "at most 1000")])
def test_a_wrong_body_is_refused_as_a_whole(cell, body, words):
    answer = apis(cell)[0].send("POST", "/v1/renew", body)
    assert answer.code == (400, "invalidArgument") and words in answer.message


@pytest.mark.parametrize("timeout_ms, status", [
    ("1", 200), ("9" * 18, 200), ("0", 400), ("-1", 400), ("3s", 400), ("", 400)])
def test_the_timeout_header_is_a_positive_integer(cell, timeout_ms, status):
    answer = apis(cell)[1].send("POST", "/v1/renew", {"sessions": []},
                                headers=JSON | {"holdfast-timeout-ms": timeout_ms})
    assert answer.status == status


def test_more_sessions_at_once_than_a_connection_may_have_calls(cell):
    api = apis(cell)[1]
    body = {"sessions": [api.open().id] * 1000}
    with concurrent.futures.ThreadPoolExecutor(20) as pool:
        for answer in pool.map(lambda _: api.send("POST", "/v1/renew", body), range(20)):
            assert [each["holds"] for each in answer.ok()["results"]] == [[]] * 1000


def test_an_answer_is_bounded_and_says_which_sessions_it_leaves_out(api):
    session = api.open()
    session.acquire(*(f"{i:0500}" for i in range(32))).ok()
    results = api.renew(*[session.id] * 1000)
    assert len(results[200]["holds"]) == 32 and results[300]["error"]["code"] == "unavailable"
    session.close().ok()


def test_a_session_that_waits_for_the_disks_holds_up_no_other():
    with cell_with_disks(3, "--election", "3s") as (stalled, _, _):
        leader, follower, _ = apis(stalled)
        healthy, expiring = leader.open(), leader.open(ttlMs=3000)
        set_sync_ms(stalled, stalled.nodes, FOR_EVER)

        def is_expiring():
            time.sleep(4)  # longer than the TTL, since each look renews
            return "error" in leader.renew(expiring.id, healthy.id)[0]
        wait_for(is_expiring, "the leader decides on an expiry that it can't write", 60)
        for api in leader, follower:
            open_one, renewed = api.renew(expiring.id, healthy.id)
            assert open_one["error"]["code"] == "unavailable" and renewed["holds"] == []
