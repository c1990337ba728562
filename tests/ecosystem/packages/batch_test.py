"""A busy client sends first attempts in batches, and each caller sees only its own change."""

import concurrent.futures
import itertools
import json
import os
import sys
import threading
import time

import pytest

from cell import ROOT, Cell, wait_for
from gateway import UNAVAILABLE, Gateway, results_in, with_results
from http_api import apis
from locks_test import holders

sys.path.insert(0, str(ROOT / "tests/ecosystem/releases"))
import released  # noqa: E402

only_long = pytest.mark.skipif(not os.environ.get("HOLDFAST_LONG"),
                               reason="only with ./dev test --long")
BURST = 16
TTL_MS = 600_000
PAUSE_S = 10  # without batches, after a refusal


def error(code):
    return {"error": {"code": code, "message": f"the test says {code}"}}


class Trap:
    """A gateway's rule that catches one batch, and leaves its fate to the test. It holds the other
    changes until then, so that the client has enough of them in flight. It also holds the retries
    of the batch's changes, so that a caller's result can only come from the batch."""

    def __init__(self, is_wanted):
        self._is_wanted = is_wanted
        self._mutex, self._seen, self._allowed = threading.Condition(), [], []
        self._response = concurrent.futures.Future()
        self.changes, self.forward, self.retries = [], None, []
        self.calls = []  # the callers of `changes`, in the same order

    def __call__(self, changes, forward):
        if changes[0].body.get("wait") is False:  # left over from Busy.open_sessions
            return forward()
        with self._mutex:
            is_caught = (not self._is_settled() and changes[0].is_batched
                         and not any(each in self._seen for each in changes)
                         and self._is_wanted(changes))
            self._seen += [each for each in changes if each not in self._seen]
            is_retry = changes[0] in self.changes
            if is_caught:
                self.changes, self.forward = changes, forward
            elif is_retry:
                self.retries += changes
            self._mutex.notify_all()
            if not self._mutex.wait_for(
                    lambda: changes[0] in self._allowed if is_retry else self._is_settled(), 120):
                return None
        return self._response.result(120) if is_caught else forward()

    def _is_settled(self):
        return self.changes or len(self._seen) >= BURST

    def has_caught(self):
        with self._mutex:
            assert self._mutex.wait_for(self._is_settled, 90), self._seen
            return bool(self.changes)

    def respond(self, answer):
        self._response.set_result(answer)

    def allow_retries(self, *changes):
        """Of these changes, or of all."""
        with self._mutex:
            self._allowed += changes or self.changes
            self._mutex.notify_all()

    def await_retries(self):
        wait_for(lambda: all(each in self.retries for each in self.changes),
                 lambda: f"each of {self.changes} is sent alone: {self.retries}", 60)


class Busy:
    """A client behind a gateway, with callers that begin together."""

    def __init__(self, client, gateway, api, prefix):
        self.client, self.gateway = client, gateway
        self.names = (f"{prefix}/{n}" for n in itertools.count())
        self.calls = {}  # of the last burst, by their reasons
        self._taken = next(self.names)
        api.open().hold(self._taken)

    def burst(self, count=BURST, name_of=lambda n: None, **options):
        """A caller's reason is unique. It is also the name of its lock, unless name_of has one."""
        with self.client.together():
            self.calls = {
                reason: self.client.lock(name_of(n) or reason, reason=reason,
                                         **{"ttl": TTL_MS, **options})
                for n, reason in zip(range(count), self.names)}
        return list(self.calls.values())

    def pairs(self, count=BURST):
        grants = [call for call in self.burst(count) if call.token]
        with self.client.together():
            releases = [grant.release() for grant in grants]
        for release in releases:
            release.ok()

    def open_sessions(self, count=BURST, **options):
        """They stay idle. Callers that had to open theirs wouldn't send their changes together."""
        for call in self.burst(count, lambda n: self._taken, timeout=0, **options):
            call.reply()

    def catch(self, verb="acquire", is_wanted=lambda changes: len(changes) >= 3, **options):
        """Which changes share a batch is up to the scheduler, so this may need several bursts."""
        for _ in range(30):
            self.gateway.change_rule = None
            trap = Trap(is_wanted)
            if verb == "acquire":
                self.open_sessions(**{k: v for k, v in options.items() if k != "name_of"})
                self.gateway.change_rule = trap
                self.burst(**options)
            else:
                assert all(call.token for call in self.burst(**options))
                self.gateway.change_rule = trap
                with self.client.together():
                    self.calls = {name: call.release() for name, call in self.calls.items()}
            if trap.has_caught():
                trap.calls = [self.calls[each.body.get("reason") or each.lock]
                              for each in trap.changes]
                return trap
            for call in self.calls.values():
                call.cancel()
                if call.reply().kind == "ok" and verb == "acquire":
                    call.release().reply()
        raise AssertionError(f"no such batch among {[*map(len, self.gateway.batches)]}")

    def check_batches(self):
        batched = [each for batch in self.gateway.batches for each in batch]
        assert len({(each.session, each.body["seq"]) for each in batched}) == len(batched), (
            "a retry was batched")
        for batch in self.gateway.batches:
            assert 2 <= len({each.session for each in batch}) == len(batch) <= 64, batch


@pytest.fixture(name="busy")
def fixture_busy(start, api, name, stack):
    gateway = stack.enter_context(Gateway(api.address, names_cell=True))
    busy = Busy(start(gateway.address), gateway, api, name)
    yield busy
    busy.check_batches()


def token_in(result):
    return result["body"]["granted"][0]["token"]


def tokens_of(api, change):
    return [holder["token"] for holder in holders(api, change.lock)]


def test_a_lightly_loaded_client_sends_no_batch_and_a_busy_one_does(busy):
    for _ in range(10):
        busy.pairs(3)
    assert not busy.gateway.batches
    busy.gateway.change_rule = lambda changes, forward: forward()  # whole batches are faster
    busy.open_sessions(100)
    wait_for(lambda: busy.pairs(100) or busy.gateway.batches, "it sends a batch", 60)


def test_each_caller_gets_its_own_result_even_after_its_retry_was_sent(busy, api):
    trap = busy.catch()
    answer = trap.forward()
    trap.await_retries()
    trap.respond(answer)
    for change, call, result in zip(trap.changes, trap.calls, results_in(answer)):
        assert [call.token] == [token_in(result)] == tokens_of(api, change) and call.held()

    trap = busy.catch("release")
    trap.respond(trap.forward())
    for change, call in zip(trap.changes, trap.calls):
        assert call.reply().kind == "ok" and not tokens_of(api, change)


@pytest.mark.parametrize("fault", ["lost", "late", "unavailable"])
def test_without_a_response_each_change_is_retried_alone_and_takes_effect_once(busy, api, fault):
    """A semaphore would grant a second permit to a retry that had another seq or session."""
    for verb in "acquire", "release":
        trap = busy.catch(verb, capacity=2)
        results = results_in(trap.forward())
        if fault != "late":
            trap.respond(None if fault == "lost" else UNAVAILABLE)
        trap.allow_retries()
        for change, call, result in zip(trap.changes, trap.calls, results):
            call.ok()
            assert change in trap.retries  # equal but for waitMs
            if verb == "acquire":
                assert tokens_of(api, change) == [call.token] == [token_in(result)]
            else:
                assert not tokens_of(api, change)
        assert all(call.reply().kind == "ok" for call in busy.calls.values())


def test_a_batch_without_a_response_holds_up_no_later_change(busy):
    trap = busy.catch()
    busy.pairs()
    assert not any(call.is_over for call in trap.calls)


def test_a_response_from_another_cell_settles_no_change(busy, api, stack):
    stray = stack.enter_context(Cell(nodes=1))
    stray.wait_leader(timeout=60)
    trap = busy.catch("release")
    trap.respond(trap.forward(stray.endpoints))
    trap.await_retries()
    trap.allow_retries()
    for change, call in zip(trap.changes, trap.calls):
        assert call.reply().kind == "ok" and not tokens_of(api, change)


def test_waiters_in_a_batch_keep_their_places_and_delay_nobody(busy, api, name):
    def has_both_kinds(changes):
        return 2 <= [each.lock for each in changes].count(name) < len(changes)

    def queue():
        return [each["owner"]["reason"] for each in api.get("lock", name=name).ok()["waiters"]]
    holder, last = api.open(), api.open()
    holder.hold(name)
    trap = busy.catch(is_wanted=has_both_kinds, name_of=lambda n: n % 2 and name)
    waiters = dict(list(busy.calls.items())[1::2])
    answer = trap.forward()
    assert [each["status"] for each in results_in(answer)] == [
        423 if each.lock == name else 200 for each in trap.changes]
    wait_for(lambda: sorted(queue()) == sorted(waiters), lambda: f"all are queued: {queue()}")
    order = queue()
    last.queue(name, reason="last")  # a waiter that queued again would be behind it
    trap.respond(answer)
    assert all(call.token for reason, call in busy.calls.items() if reason not in waiters)

    queued = [each for each in trap.changes if each.lock == name]
    trap.allow_retries()
    wait_for(lambda: all(each in trap.retries for each in queued), "they continue alone", 60)
    holder.close()
    for reason in order:
        grant = waiters.pop(reason)
        assert [grant.token] == tokens_of(api, queued[0])
        assert not any(call.is_over for call in waiters.values())
        grant.release().ok()
    assert last.repeat().status == 200


def test_an_unknown_outcome_is_retried_for_its_own_change(busy, api):
    for unknown in ({"status": 503, "body": error("unavailable")}, {"status": 200, "body": {}},
                    {"status": 200, "body": "text"}, {}, None):
        trap = busy.catch()
        results = results_in(trap.forward())
        trap.respond(with_results([results[0], unknown, *results[2:]]))
        assert all(call.token for call in trap.calls if call is not trap.calls[1]), unknown
        assert not trap.calls[1].is_over, (unknown, trap.calls[1].reply())
        trap.allow_retries(trap.changes[1])
        assert [call.token for call in trap.calls] == [*map(token_in, results)]


def test_an_error_reaches_only_its_own_caller(busy, api):
    trap = busy.catch()
    refused, expired, *others = trap.changes
    api.send("DELETE", f"/v1/sessions/{expired.session}")
    results = results_in(trap.forward())
    assert results[1]["status"] == 410
    trap.respond(with_results([{"status": 403, "body": error("permissionDenied")}, *results[1:]]))
    reply = trap.calls[0].reply()
    assert reply.kind == "failed" and "the test says permissionDenied" in reply.text
    for change, call in zip([expired, *others], trap.calls[1:]):  # the first with a new session
        assert [call.token] == tokens_of(api, change)


REFUSALS = {
    "404": (404, json.dumps(error("notFound")).encode()),
    "403": (403, json.dumps(error("permissionDenied")).encode()),
    "413": (413, b"<h1>Request Entity Too Large</h1>"),
    "a web page": (200, b"<h1>Welcome</h1>"),
    "too few results": with_results([{"status": 409, "body": error("wouldBlock")}]),
}


def refuse_a_batch(busy, refusal):
    """Returns the time of the refusal, when all callers have their locks."""
    trap = busy.catch()
    refused_at = time.monotonic()
    trap.respond(refusal)
    trap.await_retries()
    trap.allow_retries()
    assert all(call.token for call in busy.calls.values())
    return refused_at


def check_pause(busy, refused_at):
    """Even a trap, which keeps many changes in flight, provokes no batch."""
    busy.pairs()
    before = len(busy.gateway.batches)
    for _ in range(2):
        busy.gateway.change_rule = Trap(lambda changes: False)
        busy.pairs()
    assert all(batch[0].arrived > refused_at + PAUSE_S - 1
               for batch in busy.gateway.batches[before:])


@pytest.mark.parametrize("refusal", REFUSALS)
def test_after_a_refusal_changes_go_alone_and_no_caller_fails(busy, refusal):
    check_pause(busy, refuse_a_batch(busy, REFUSALS[refusal]))


@only_long
def test_batching_resumes_after_the_pause(busy):
    refused_at = refuse_a_batch(busy, REFUSALS["404"])
    time.sleep(max(0, refused_at + PAUSE_S + 1 - time.monotonic()))
    assert busy.catch().changes


@only_long
def test_nodes_without_the_batch_route_get_single_changes(start, name, stack):
    old = stack.enter_context(Cell(nodes=3, args=["--election", "3s"], start=False))
    for node in old.nodes.values():
        node.program = released.build_of("51942ad") / "daemon/holdfastd"  # 0.5.0
    old.start()
    api = apis(old)[-1]
    gateway = stack.enter_context(Gateway(api.address))
    busy = Busy(start(gateway.address), gateway, api, name)
    statuses = []

    def note_batches(changes, forward):
        answer = forward()
        if changes[0].is_batched:
            statuses.append(answer[0])
        return answer
    gateway.change_rule = note_batches
    wait_for(lambda: busy.pairs() or statuses, "it sends a batch", 60)
    assert set(statuses) == {404}
    check_pause(busy, gateway.batches[0][0].arrived)
    assert len(api.get("locks", prefix=name).ok()["items"]) == 1  # the one that Busy holds


@pytest.mark.parametrize("min_hold", [0, 600_000])
def test_a_cancelled_caller_leaves_nothing_and_affects_nobody(busy, api, min_hold):
    for is_executed in True, False:
        trap = busy.catch(min_hold=min_hold)
        answer = trap.forward() if is_executed else None
        cancelled, *others = trap.changes
        trap.calls[0].cancel()
        assert trap.calls[0].reply().kind == "cancelled"  # while the batch has no response
        wait_for(lambda: "error" in api.renew(cancelled.session)[0], "its session is closed", 60)
        trap.respond(answer or trap.forward())
        for change, call in zip(others, trap.calls[1:]):
            assert [call.token] == tokens_of(api, change) and call.held()
        assert not tokens_of(api, cancelled)
