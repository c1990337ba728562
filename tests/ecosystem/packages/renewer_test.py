"""A healthy holder keeps its locks, and its client's connections don't grow with them.

Each case takes a TTL, so the languages run side by side. PACKAGES=go,node chooses some. Their
gateways share one interpreter, which passes about 50 requests a second on a crowded machine. Cases
with single renewals choose a TTL that stays below that.
"""

import concurrent.futures
import itertools
import json
import os
import resource
import threading
import time

import pytest

from cell import wait_for
from driver import Driver
from gateway import BATCH, Gateway
from locks_test import leases_of

LANGUAGES = os.environ.get("PACKAGES", "go,node,java").split(",")
TTL_S = 10
NO_ROUTE = 404, b'{"error":{"code":"notFound","message":"there is no such route"}}'


class Service:
    """A client behind a gateway of its own, and the locks that it must keep."""

    def __init__(self, client, gateway, prefix):
        self.client, self.gateway = client, gateway
        self._names = (f"{prefix}/{n}" for n in itertools.count())
        self.grants = []

    def lock(self, **options):
        return self.client.lock(next(self._names), **options)

    def hold(self, count, **options):
        """Ten at a time: the gateway is slow on a busy machine."""
        for taken in range(0, count, 10):
            calls = [self.lock(**options) for _ in range(min(10, count - taken))]
            self.grants += [call for call in calls if call.token]

    def keeps_all(self, seconds=TTL_S):
        concurrent.futures.wait([grant.lost for grant in self.grants], seconds,
                                concurrent.futures.FIRST_COMPLETED)
        lost = [grant for grant in self.grants if grant.lost.done()]
        assert not lost and self.grants[0].held(), (lost or self.grants)[0].release().reply()

    def stall(self, seconds, meanwhile=lambda: None):
        """Delays all answers, as a leader change does. Gives the connections dialled by then."""
        is_over, before = threading.Event(), len(self.gateway.connections)
        self.gateway.rule = lambda step, forward: is_over.wait() and forward()
        try:
            meanwhile()
            time.sleep(seconds)
            return len(self.gateway.connections) - before
        finally:
            is_over.set()

    def await_renewal(self):
        seen = len(self.gateway.steps)
        wait_for(lambda: "renew" in self.gateway.steps[seen:], "a renewal is sent")


@pytest.fixture(name="in_each_language")
def fixture_in_each_language(commands, api, name, stack):
    """Runs each scenario with a Service of each language. `then` are further endpoints."""
    resource.setrlimit(resource.RLIMIT_NOFILE, [resource.getrlimit(resource.RLIMIT_NOFILE)[1]] * 2)

    def run(*scenarios, then="", under=(), in_turn=False):
        runs = {}
        for language, (n, scenario) in itertools.product(LANGUAGES, enumerate(scenarios)):
            gateway = stack.enter_context(Gateway(api.address))
            client = stack.enter_context(
                Driver([*under, *commands(language)[0]], f"{gateway.address},{then}"))
            client.call("threads").ok()
            runs[language, n] = scenario, Service(client, gateway, f"{name}/{language}{n}")
        with concurrent.futures.ThreadPoolExecutor(1 if in_turn else len(runs)) as pool:
            outcomes = {who: pool.submit(*each) for who, each in runs.items()}
        if errors := {who: each.exception() for who, each in outcomes.items() if each.exception()}:
            raise AssertionError(errors) from next(iter(errors.values()))
    return run


def test_many_holds_need_few_requests_and_few_connections_in_a_stall(in_each_language, api):
    def scenario(service):
        service.hold(150)
        wait_for(lambda: len(leases_of(api, service.client)) == 150, "spare openings are closed")
        service.gateway.steps.clear()
        assert service.stall(3, service.await_renewal) < 25, service.gateway.steps
        service.keeps_all(TTL_S - 3)
        assert service.gateway.steps.count("renew") < 75
    in_each_language(scenario)


def test_tries_keep_no_fixed_beat(in_each_language):
    """At a fixed beat, a round robin may give them all to one silent node."""
    def scenario(service):
        service.hold(1)
        arrivals = []
        service.gateway.rule = lambda *_: service.gateway.hang(arrivals.append(time.monotonic()))
        service.grants[0].lost.result(60)
        gaps = [later - earlier for earlier, later in itertools.pairwise(arrivals[2:9])]
        assert max(gaps) - min(gaps) > 0.02, gaps
    in_each_language(scenario)


def test_connections_that_went_silent_are_replaced(in_each_language):
    def scenario(service):
        service.hold(1)
        burst = []
        service.stall(1, lambda: burst.extend(service.lock(ttl=600_000) for _ in range(40)))
        for release in [call.release() for call in burst if call.token]:
            release.ok()
        service.gateway.forget_connections()
        service.keeps_all()
        service.gateway.steps.clear()
        service.hold(1, ttl=600_000)
        assert service.gateway.steps.count("acquire") < 10
    in_each_language(scenario)


def test_waiters_leave_descriptors_for_renewals_and_all_get_the_lock(in_each_language, name, cell):
    """Polls take 0.4 s, so they keep all descriptors without becoming overdue. A renewal takes over
    four beats, so it is lost if the renewer makes room by hanging up on its own tries."""
    def scenario(service):
        client, hot = service.client, f"{name}{service.client.process.pid}"
        queued = []

        def slowly(step, forward):
            time.sleep({"acquire": 0.4, "renew": 4.5}.get(step, 0))
            if step == "acquire" and not queued:
                queued.append(forward())
            return queued[0] if step == "acquire" else forward()  # which spares the gateway

        first = json.loads(cell.lockctl("-o", "json", "acquire", hot, "--ttl", "1h").stdout)
        service.hold(1, ttl=2000 * TTL_S)
        service.gateway.rule = slowly
        waiters = [client.lock(hot, ttl=600_000, shared=1) for _ in range(120)]
        service.keeps_all(TTL_S / 2)
        service.gateway.forget_connections()  # the renewer must also be able to dial
        service.keeps_all(2 * TTL_S)
        service.gateway.rule = lambda step, forward: forward()
        assert cell.lockctl("lease", "close", first["lease"]).returncode == 0
        assert all(waiter.token for waiter in waiters)
    in_each_language(scenario, under=["prlimit", "--nofile=48"])


@pytest.mark.parametrize("language", {"java"} & {*LANGUAGES})
def test_a_busy_common_pool_delays_no_renewal(start, cell, name):
    client = start(cell.endpoints, {"JAVA_TOOL_OPTIONS": "-XX:ActiveProcessorCount=4"})
    service = Service(client, None, name)
    service.hold(1)
    client.call("hog").ok()
    service.keeps_all()


def test_impatient_callers_leave_a_silent_first_node(in_each_language, api):
    def scenario(service):
        service.gateway.rule = service.gateway.hang
        for _ in range(8):
            call = service.lock(ttl=30_000)
            time.sleep(0.3)  # less than a try needs to become overdue
            call.cancel()
            if call.reply().kind == "ok":
                return
            assert call.reply().kind == "cancelled", call.reply()
        # On a busy machine the other node may be too slow as well, but it must have been asked.
        assert service.gateway.steps.count("open") < 7
    in_each_language(scenario, then=api.address)


def test_openings_and_their_retries_are_bounded_in_a_stall(in_each_language):
    def scenario(service):
        calls, began = [], time.monotonic()
        dialled = service.stall(4, lambda: calls.extend(service.lock() for _ in range(150)))
        assert dialled <= 64 + 32 + 10 * (time.monotonic() - began)
        assert all(call.token for call in calls)
    # Three such bursts at once can keep the gateways busy for longer than an opening's 30 s.
    in_each_language(scenario, in_turn=True)


def test_older_nodes_get_single_renewals_until_they_are_upgraded(in_each_language):
    """They stand behind a round robin, and one of the three is silent."""
    def scenario(service):
        gateway, turns = service.gateway, itertools.cycle([True, True, False])
        gateway.batch_rule = lambda *_: NO_ROUTE
        service.hold(100, ttl=40_000)
        gateway.rule = lambda step, forward: forward() if next(turns) else gateway.hang()
        service.keeps_all(40)
        gateway.rule = gateway.batch_rule = lambda step, forward: forward()
        wait_for(lambda: gateway.paths[-2:] == [BATCH] * 2, "it sends batches", 60)
        service.keeps_all(0)
    in_each_language(scenario)


def test_a_proxy_may_refuse_the_batches_in_any_way(in_each_language):
    def behind(refusal):
        def scenario(service):
            service.gateway.batch_rule = lambda *_: refusal
            service.hold(5)
            service.keeps_all()
        return scenario
    in_each_language(*map(behind, [(403, b"<h1>Forbidden</h1>"), (503, b"No server"), None]))


def test_single_renewals_bear_long_round_trips(in_each_language):
    """Each renewal takes several tries here, so the languages take turns."""
    turn = threading.Lock()

    def scenario(service):
        service.gateway.batch_rule = lambda *_: NO_ROUTE
        with turn:
            service.hold(80, ttl=20_000)
            service.gateway.rule = lambda step, forward: time.sleep(1.5) or forward()
            service.keeps_all(20)
            service.gateway.rule = lambda step, forward: forward()
            service.client.call("close").ok()
    in_each_language(scenario)


def test_each_result_counts_only_for_its_own_session(in_each_language):
    def scenario(service):
        service.hold(5)
        service.hold(2, ttl=600_000)
        gone, refused = service.grants.pop(1), service.grants.pop(2)
        codes = {gone.token: "leaseNotFound", refused.token: "permissionDenied"}

        def rule(_, forward):
            status, body = forward()
            results = json.loads(body).get("results", [])
            for i, result in enumerate(results):
                for token in codes.keys() & {hold["token"] for hold in result.get("holds", [])}:
                    results[i] = {"error": {"code": codes[token], "message": "by the test"}}
            return status, json.dumps({"results": results}).encode()
        service.gateway.batch_rule = rule
        service.keeps_all()
        assert not gone.held() and "deadline" not in gone.release().reply().text
        assert not refused.held() and "deadline" in refused.release().reply().text
    in_each_language(scenario)
