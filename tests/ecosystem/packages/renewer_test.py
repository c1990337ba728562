"""A healthy holder keeps its locks, and its client's connections don't grow with them.

Each case takes a TTL, so the languages run side by side.
"""

import concurrent.futures
import itertools
import json
import threading
import time

import pytest

from cell import wait_for
from driver import LANGUAGES, Driver
from gateway import UNAVAILABLE, Delay, Gateway
from http_api import apis
from locks_test import leases_of

TTL_S = 10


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
    """Runs a scenario with a Service of each language. `then` are further endpoints."""
    def run(scenario, then=""):
        services = {}
        for language in LANGUAGES:
            gateway = stack.enter_context(Gateway(api.address))
            client = stack.enter_context(Driver(commands(language)[0], f"{gateway.address},{then}"))
            client.call("threads").ok()
            services[language] = Service(client, gateway, f"{name}/{language}")
        with concurrent.futures.ThreadPoolExecutor(len(services)) as pool:
            outcomes = {who: pool.submit(scenario, each) for who, each in services.items()}
        if errors := {who: each.exception() for who, each in outcomes.items() if each.exception()}:
            raise AssertionError(errors) from next(iter(errors.values()))
    return run


def test_many_holds_need_few_requests_and_few_connections_in_a_stall(in_each_language, api):
    def scenario(service):
        service.hold(150)
        assert len(leases_of(api, service.client)) == 150
        service.gateway.steps.clear()
        assert service.stall(3, service.await_renewal) <= 2, service.gateway.steps
        service.keeps_all(TTL_S - 3)
        assert service.gateway.steps.count("renew") < 75
    in_each_language(scenario)


def test_retries_keep_no_fixed_interval(in_each_language):
    """Without jitter, all clients would retry in step after an outage."""
    def scenario(service):
        arrivals = []
        service.gateway.rule = lambda *_: arrivals.append(time.monotonic()) or UNAVAILABLE
        service.lock(ttl=4000)  # from the sixth on, its pauses are 0.1 to 0.2 s
        wait_for(lambda: len(arrivals) >= 22, "the client retries", 60)
        gaps = [later - earlier for earlier, later in itertools.pairwise(arrivals[6:22])]
        assert max(gaps) - min(gaps) > 0.03, gaps
    in_each_language(scenario)


def test_connections_that_went_silent_are_replaced(in_each_language, api):
    """A waiter's and an observer's long polls are lost with them, and later renewals are slow."""
    def scenario(service):
        client, election = service.client, f"silent/{service.client.process.pid}"
        rival = api.open(ttlMs=600_000)
        rival.hold({"name": election, "kind": "election"}, value="rival")
        waiter = client.campaign(election, "next", ttl=600_000)
        observation = client.observe(election)
        assert observation.next().value == b"rival"
        api.wait_waiters(election)
        service.hold(1)
        service.gateway.forget_connections()
        service.gateway.batch_rule = lambda _, forward: time.sleep(0.225 * TTL_S) or forward()
        rival.close()
        service.keeps_all()
        assert waiter.token == observation.next().token
        service.gateway.steps.clear()
        service.hold(1, ttl=600_000)
        assert service.gateway.steps.count("acquire") == 1
    in_each_language(scenario)


@pytest.mark.parametrize("language", {"java"} & {*LANGUAGES})
def test_a_busy_common_pool_delays_no_renewal(start, cell, name):
    client = start(cell.endpoints, {"JAVA_TOOL_OPTIONS": "-XX:ActiveProcessorCount=4"})
    service = Service(client, None, name)
    service.hold(1)
    client.call("hog").ok()
    service.keeps_all()


def test_impatient_callers_leave_a_silent_leader(in_each_language, cell):
    def scenario(service):
        service.hold(1, ttl=600_000)
        service.gateway.steps.clear()
        service.gateway.rule, service.gateway.withholds_states = service.gateway.hang, True
        for _ in range(8):
            call = service.lock(ttl=30_000)
            time.sleep(0.3)  # less than a response needs to be late
            call.cancel()
            if call.reply().kind == "ok":
                return
            assert call.reply().kind == "cancelled", call.reply()
        # On a busy machine the other node may be too slow as well, but it must have been asked.
        assert service.gateway.steps.count("open") < 7
    in_each_language(scenario, then=apis(cell)[-1].address)


def test_openings_are_bounded_in_a_stall(in_each_language):
    def scenario(service):
        service.gateway.intercept("sessions", delay := Delay())
        calls = [service.lock(ttl=600_000) for _ in range(150)]
        delay.wait(64)
        time.sleep(2)  # they are overdue by then
        sent = len(delay.requests)
        delay.open()
        assert sent == 64 and all(call.token for call in calls)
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
