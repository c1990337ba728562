"""POST /v1/batch: each change gets what it would get alone, and none waits for a lock."""

import concurrent.futures
import json
import time
from collections.abc import Iterator
from typing import Any

import pytest

from cell import Cell, wait_for
from cell_fixtures import cell_fixture
from http_api import Api, Session, acquiring, apis, releasing
from slow_disks import FOR_EVER, cell_with_disks, set_sync_ms

cell = cell_fixture(scope="module", args=["--election", "3s"])
QUEUED, INVALID, UNAVAILABLE = (423, "queued"), (400, "invalidArgument"), (503, "unavailable")


class TidyApi(Api):
    """It remembers its sessions, so that each test leaves the shared cell without holds."""

    def __init__(self, address: str) -> None:
        super().__init__(address)
        self.sessions: list[Session] = []

    def open(self, **fields: int) -> Session:
        self.sessions.append(super().open(**fields))
        return self.sessions[-1]


@pytest.fixture(name="api", params=["leader", "follower"])
def fixture_api(cell: Cell, request: pytest.FixtureRequest) -> Iterator[Api]:
    api = TidyApi(apis(cell)[request.param == "follower"].address)
    yield api
    for session in api.sessions:
        session.close().ok()


def alone(api: Api, change: dict[str, Any]) -> Any:
    verb = "acquire" if "acquire" in change else "release"
    return api.send("POST", f"/v1/sessions/{change['session']}/{verb}", change[verb])


def holding(api: Api, prefix: str, count: int) -> Session:
    session = api.open()
    for first in range(0, count, 64):
        session.acquire(*(f"{prefix}{i}" for i in range(first, min(first + 64, count)))).ok()
    return session


def test_each_result_is_what_a_single_retry_gets(api: Api) -> None:
    holder, leaver, closed = api.open(), api.open(), api.open()
    holder.hold("held")
    closed.close().ok()
    changes = [acquiring(api.open(), "a", "b"),
               releasing(leaver, "left", leaver.hold("left")),
               acquiring(api.open(), "held", waitMs=100),
               acquiring(api.open(), "held", wait=False),
               acquiring(holder, "held"),
               releasing(api.open(), "held", "1"),
               acquiring(closed, "c"),
               {**acquiring(api.open(), "c"), "session": "0123456789abcdef" + holder.id[16:]},
               acquiring(api.open(), ""),
               acquiring(api.open(), *map(str, range(65))),
               acquiring(holding(api, "many/", 20), "d")]
    results = api.batch(*changes)
    assert [each.status for each in results] == [200, 200, 423, 409, 409, 409, 410, 410, 400, 429,
                                                 200]
    assert [each[:2] for each in results] == [alone(api, each)[:2] for each in changes]
    assert api.get("lock", name="held").ok()["waiterCount"] == 1 and api.batch() == []


def test_a_single_request_may_be_retried_in_a_batch(api: Api) -> None:
    holder = api.open()
    changes = [acquiring(holder, "a"), acquiring(api.open(), "a", waitMs=100)]
    first = [alone(api, each)[:2] for each in changes]
    assert [each[:2] for each in api.batch(*changes)] == first
    release = releasing(holder, "a", first[0][1]["granted"][0]["token"])
    assert alone(api, release)[:2] == api.batch(release)[0][:2]
    assert [each.code for each in api.batch(*changes)] == [(409, "cancelled"), (200, None)]


def test_queued_acquires_keep_their_places(api: Api) -> None:
    sessions = [api.open() for _ in range(8)]
    changes = [acquiring(each, "a", waitMs=25_000) for each in sessions]
    began = time.monotonic()
    assert sorted(each.code for each in api.batch(*changes)) == [(200, None)] + [QUEUED] * 7
    assert time.monotonic() - began < 20
    lock = api.get("lock", name="a").ok()
    by_lease = {session.lease: (session, change) for session, change in zip(sessions, changes)}
    assert len(lock["waiters"]) == 7
    for claim in lock["holders"] + lock["waiters"]:
        session, change = by_lease[claim["lease"]]
        assert alone(api, change).ok()["granted"][0]["lock"] == "a"
        session.close().ok()


@pytest.mark.parametrize("is_retry", [False, True])
def test_queued_is_reported_without_a_timer(api: Api, is_retry: bool) -> None:
    """The shortest wait of a single request is 100 ms. One faster batch is proof enough."""
    api.open().hold("a")

    def is_faster() -> bool:
        change = acquiring(api.open(), "a")
        if is_retry:
            api.batch(change)
        began = time.monotonic()
        assert api.batch(change)[0].code == QUEUED
        return time.monotonic() - began < 0.1
    wait_for(is_faster, "a batch reports a queued acquire within 100 ms")


def test_a_lock_delay_and_a_minimum_hold_hold_up_no_batch(api: Api) -> None:
    prefix = api.address + "/"
    api.open(ttlMs=1000, lockDelayMs=60_000).hold(prefix + "delayed")
    keeper = api.open(minHoldMs=60_000)
    keeper.hold(prefix + "kept")
    keeper.close().ok()
    wait_for(lambda: not api.get("lock", name=prefix + "delayed").ok()["holders"], "it expires")
    names = prefix + "delayed", prefix + "kept", "a"
    results = api.batch(*(acquiring(api.open(), name) for name in names))
    assert [each.code for each in results] == [QUEUED, QUEUED, (200, None)]


def test_a_wrong_change_fails_alone(api: Api) -> None:
    twice = api.open()
    other_ttl = f"{twice.id.rpartition('-')[0]}-{90_000:x}"
    wrong = {"must be an object": 1,
             'lacks the field "session"': {},
             "valid session id": {**acquiring(api.open(), "no"), "session": "nonsense"},
             "either": {"session": api.open().id},
             'or "release"': {**releasing(api.open(), "no", "1"), **acquiring(api.open(), "no")},
             'unknown field "txn"': {"session": api.open().id, "txn": {"seq": 1}},
             "earlier change": acquiring(twice, "no", seq=2),
             "not executed": {**acquiring(twice, "no", seq=3), "session": other_ttl}}
    first, *results = api.batch(acquiring(twice, "a", seq=1), *wrong.values())
    for words, result in zip(wrong, results, strict=True):
        assert result.code == INVALID and words in result.message
    assert twice.holds() == {"a": first.ok()["granted"][0]["token"]}
    assert api.get("lock", name="no").ok()["holders"] == []


@pytest.mark.parametrize("body, words", [
    ({}, "changes"), ({"changes": {}}, "changes"), ({"changes": [], "more": 1}, "more")])
def test_a_wrong_body_is_refused_as_a_whole(cell: Cell, body: object, words: str) -> None:
    answer = apis(cell)[0].send("POST", "/v1/batch", body)
    assert answer.code == INVALID and words in answer.message


def test_a_batch_above_a_limit_executes_nothing(api: Api) -> None:
    session = api.open()
    change = acquiring(session, "a")
    body = json.dumps({"changes": [change] * 128}).encode().ljust(256 * 1024)
    assert api.send("POST", "/v1/batch", {"changes": [change] * 129}).code == INVALID
    assert api.send("POST", "/v1/batch", body + b" ").code == (413, "tooLarge")
    assert session.holds() == {}
    assert api.send("POST", "/v1/batch", body).ok()["results"][0]["status"] == 200


@pytest.mark.parametrize("sessions, holds, name_bytes", [(3, 4096, 1), (4, 832, 500)])
def test_a_response_is_bounded_and_what_it_leaves_out_can_be_retried(
        cell: Cell, sessions: int, holds: int, name_bytes: int) -> None:
    api = Api(apis(cell)[1].address, is_checked=False)
    large = [holding(api, f"{i:0{name_bytes}}/", holds) for i in range(sessions)]
    changes = [acquiring(each, f"one more {i}") for i, each in enumerate(large)]
    results = api.batch(*changes)
    assert sorted(each.code for each in results) == [(200, None)] * (sessions - 1) + [UNAVAILABLE]
    for session, change in zip(large, changes):
        assert len(alone(api, change).ok()["holds"]) == holds + 1
        session.close().ok()


def test_on_stalled_disks_a_batch_gives_up_as_a_single_request_does() -> None:
    with cell_with_disks(3, "--election", "3s") as (stalled, _, _):
        api = apis(stalled)[1]
        holder, waiter, bystander = api.open(), api.open(), api.open()
        changes = [releasing(holder, "a", holder.hold("a")), acquiring(waiter, "a")]
        set_sync_ms(stalled, stalled.nodes, FOR_EVER)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            results = pool.submit(api.batch, *changes)
            assert api.renew(bystander.id)[0]["holds"] == []
            assert [each.code for each in results.result(timeout=20)] == [UNAVAILABLE] * 2
        set_sync_ms(stalled, stalled.nodes, 0)
        assert [alone(api, each).status for each in changes] == [200, 200]
