"""One client of each package, behind a gateway that delays, refuses and loses what it passes."""

import itertools
import os
import signal
import struct
import threading
import time

import pytest

from cell import Cell, own_address, preloading, wait_for
from gateway import Delay, Gateway
from http_api import Api
from locks_test import holders, leases_of

TTL_MS = 8000


@pytest.fixture(name="gateway")
def fixture_gateway(api, stack):
    return stack.enter_context(Gateway(api.address))


@pytest.fixture(scope="module", name="stray")
def fixture_stray():
    """The address of another cell."""
    with Cell(nodes=1) as other:
        other.wait_leader(timeout=60)
        yield other.endpoints


def test_a_holder_outlasts_slow_answers_and_refusals_that_are_not_its_cells(
        start, gateway, stray, api, name):
    refusals = iter([(429, b'{"message":"Too Many Requests"}'), (410, b"<h1>Gone</h1>"),
                     (200, b"{}"), (403, b'{"error":{"code":"permissionDenied","message":"no"}}')])
    strays, is_held = itertools.count(), threading.Event()  # a waiter would hide a loss

    def rule(step, forward):
        if step == "renew" and is_held.is_set() and (refusal := next(refusals, None)):
            return refusal
        if step == "renew" and is_held.is_set() and next(strays) == 0:
            return forward(stray)
        answer = forward()
        time.sleep(1.5)  # more than a sixth of the TTL
        return answer
    gateway.rule = rule
    client = start(gateway.address)
    grant = client.hold(name, ttl=TTL_MS)
    is_held.set()
    with pytest.raises(TimeoutError):
        grant.lost.result(TTL_MS / 1000)
    assert grant.held() and holders(api, name)[0]["token"] == grant.token
    assert next(strays) > 0
    assert len(leases_of(api, client)) == 1


def test_a_late_answer_counts_from_its_sending_and_revives_nothing(start, gateway, name):
    client = start(gateway.address)
    client.call("describe", name=name).ok()  # a cold JVM could use up most of the TTL below
    let_through = threading.Event()
    arrivals = []

    def rule(step, forward):
        if step == "acquire" and not arrivals:
            arrivals.append(time.monotonic())
            answer = forward()
            time.sleep(1.5)
            return answer
        answer = forward()  # the cell renews the lease, but the client doesn't hear of it
        return answer if step == "open" or let_through.wait(60) else None
    gateway.rule = rule
    grant = client.hold(name, ttl=5000)
    time.sleep(max(0, arrivals[0] + 0.87 * 5 - time.monotonic()))
    assert not grant.held()
    grant.lost.result(60)
    let_through.set()
    assert "deadline" in grant.release().reply().text and not grant.held()


def test_a_machine_that_slept_knows_at_once(start, gateway, api, name, tmp_path):
    """The Go driver is static, so this only stops it. It asks the kernel for CLOCK_BOOTTIME."""
    slept = tmp_path / "slept"
    slept.write_bytes(bytes(8))
    client = start(gateway.address, {
        **preloading("tests/ecosystem/libsleeping_clock.so"), "SLEPT_FILE": str(slept)})
    grant = client.hold(name, ttl=4000)
    client.process.send_signal(signal.SIGSTOP)
    os.waitpid(client.process.pid, os.WUNTRACED)
    stopped_ns = time.monotonic_ns()
    gateway.rule = lambda step, forward: None  # only its clock can tell it
    wait_for(lambda: not holders(api, name), "the lease expires")
    with open(slept, "r+b") as file:
        file.write(struct.pack("q", time.monotonic_ns() - stopped_ns))
    asked = client.call("held", of=grant.id)
    client.process.send_signal(signal.SIGCONT)
    assert asked.ok() == "false"


@pytest.mark.parametrize("min_hold", [0, 600_000])
def test_cancelling_at_every_step_returns_at_once_and_leaves_nothing(
        start, gateway, api, name, min_hold):
    client = start(gateway.address)
    rounds = itertools.product(("open", "acquire"), (False, True))
    for ttl, (stuck, is_forwarded) in enumerate(rounds, 600_000):  # so that they share no session
        arrived, let_through = threading.Event(), threading.Event()

        def rule(step, forward, stuck=stuck, is_forwarded=is_forwarded, arrived=arrived,
                 let_through=let_through):
            answer = forward() if is_forwarded or step != stuck else None
            if step == stuck:
                arrived.set()
            if arrived.is_set():
                let_through.wait(120)
            return answer or forward()
        gateway.rule = rule
        call = client.lock(name, ttl=ttl, min_hold=min_hold)
        assert arrived.wait(60)
        call.cancel()
        assert call.reply().kind == "cancelled"  # while no answer at all comes through
        let_through.set()
        wait_for(lambda: not holders(api, name), (stuck, is_forwarded), 60)
    wait_for(lambda: not leases_of(api, client) and not holders(api, name),
             lambda: leases_of(api, client), 20)  # an ordinary idle session would stay for 30 s


def test_lost_answers_take_effect_once(start, gateway, api, name):
    counts = {step: itertools.count() for step in ("acquire", "release")}

    def rule(step, forward):
        answer = forward()
        return None if step in counts and next(counts[step]) % 2 == 0 else answer
    gateway.rule = rule
    client = start(gateway.address)
    for _ in range(3):
        grant = client.hold(name, capacity=2)
        assert [holder["token"] for holder in holders(api, name)] == [grant.token]
        grant.release().ok()
        assert not holders(api, name)


def test_each_change_of_a_burst_takes_effect_once_if_its_stream_breaks(start, gateway, api, name):
    """A semaphore would grant a second permit to a retry that had another seq or session."""
    def together(step, calls):
        gateway.intercept(step, delay := Delay(is_applied=True, is_lost=True))
        with client.together():
            calls = list(calls)
        delay.wait(len(calls))
        delay.end()
        for call in calls:
            call.ok()
        return calls
    client, names = start(gateway.address), [f"{name}/{n}" for n in range(40)]
    grants = together("acquire", (client.lock(each, ttl=600_000, capacity=2) for each in names))
    for each, grant in zip(names, grants):
        assert [holder["token"] for holder in holders(api, each)] == [grant.token] and grant.held()
    together("release", (grant.release() for grant in grants))
    assert not any(holders(api, each) for each in names)


def test_a_waiter_whose_lease_is_ended_queues_again(start, cell, api, name):
    rival = api.open()
    rival.hold(name)
    client = start(cell.endpoints)
    waiter = client.lock(name, ttl=TTL_MS)
    api.wait_waiters(name)
    (waiting,) = api.get("lock", name=name).ok()["waiters"]
    cell.change("lease", "close", waiting["lease"], "--reason", "test")
    rival.close()
    assert waiter.token == holders(api, name)[0]["token"]


def test_a_new_client_that_sees_two_cells_uses_neither(start, api, stray, name):
    for endpoints in (stray, api.address), (api.address, stray):
        assert "two cells" in start(",".join(endpoints)).lock(name).reply().text
    assert not holders(Api(stray), name) and not holders(api, name)


def test_a_client_stays_in_its_cell(start, gateway, stray, name):
    client = start(gateway.address)
    first = client.hold(name)
    gateway.route(stray)
    assert client.lock(name, timeout=1500).reply().kind in ("busy", "failed")
    assert not holders(Api(stray), name) and first.held()


def test_it_passes_over_an_endpoint_that_refuses(start, cell, name):
    assert start(f"{own_address()}:7299,{cell.endpoints}").hold(name, ttl=86_400_000).held()
