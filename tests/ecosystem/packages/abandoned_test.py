"""What becomes of a session whose caller gives up while it is being opened, or during its acquire.

A client keeps such a session only briefly, so tests/traces/sessions has most tests of its reuse.
"""

import json
import threading
import time

import pytest

from cell import wait_for
from cell_fixtures import cell_fixture
from gateway import Gateway
from http_api import Api
from locks_test import holders, leases_of

stray = cell_fixture(nodes=1, scope="module")
AT_THE_QUOTA = 429, b'{"error":{"code":"resourceExhausted","message":"quota"}}'


@pytest.fixture(name="gateway")
def fixture_gateway(api, stack):
    return stack.enter_context(Gateway(api.address))


class Stall:
    """Holds up the requests of one step until resume(), either before or after the node."""

    def __init__(self, gateway, step, is_forwarded=True):
        self.arrivals, self.responses = [], []
        self._step, self._is_forwarded, self._resumed = step, is_forwarded, threading.Event()
        gateway.rule = self._rule

    def _rule(self, step, forward):
        if step != self._step:
            return forward()
        response = forward() if self._is_forwarded else None
        self.arrivals.append(response)
        self._resumed.wait(120)
        response = response or forward()
        self.responses.append(response)
        return response

    def cancel(self, call):
        """Returns whether the call was still waiting."""
        wait_for(lambda: self.arrivals, f"{self._step} arrives", 60)
        call.cancel()
        return call.reply().kind == "cancelled"

    def resume(self):
        self._resumed.set()
        wait_for(lambda: self.responses, "the node responds", 60)


def lock_at_the_quota(client, gateway, name, rule=lambda step, forward: forward()):
    """No session can be opened, so the call waits for any withdrawal, and needs a kept session."""
    gateway.rule = lambda step, forward: AT_THE_QUOTA if step == "open" else rule(step, forward)
    return client.lock(name, ttl=600_000)


def hold_at_the_quota(client, gateway, name):
    call = lock_at_the_quota(client, gateway, name)
    call.ok()
    return call


def has_kept_a_session(client, gateway, name):
    return lock_at_the_quota(client, gateway, name, gateway.rule).reply().kind != "failed"


def test_the_session_of_an_acquire_that_timed_out_is_reused(start, gateway, api, name):
    client = start(gateway.address)
    api.open().hold(name)
    client.hold(name + "2", ttl=600_000).release().ok()
    assert client.lock(name, ttl=600_000, timeout=300).reply().kind != "ok"
    assert hold_at_the_quota(client, gateway, name + "2").held()
    api.wait_waiters(name, 0)


def test_a_retry_at_the_lease_quota_waits_for_the_withdrawal(start, gateway, api, name):
    client, ttl, may_withdraw = start(gateway.address), 600_000, threading.Event()
    api.open().hold(name)
    call = client.lock(name, ttl=ttl)
    api.wait_waiters(name)

    def at_the_quota(step, forward):
        if step == "open":
            return AT_THE_QUOTA
        if step == "cancel":
            may_withdraw.wait(120)
        return forward()
    gateway.rule = at_the_quota
    call.cancel()
    wait_for(lambda: "cancel" in gateway.steps, "the client withdraws", 60)
    since, retry = len(gateway.steps), client.lock(name + "2", ttl=ttl)
    wait_for(lambda: "open" in gateway.steps[since:], "the client opens a session", 60)
    time.sleep(0.3)  # a client that doesn't wait for the withdrawal fails meanwhile
    may_withdraw.set()
    retry.ok()
    assert client.lock(name + "3").reply().kind == "failed"


@pytest.mark.parametrize("is_granted", [False, True])
def test_a_reused_session_gets_no_lock_from_its_cancelled_acquire(
        start, gateway, api, name, is_granted):
    client, stall = start(gateway.address), Stall(gateway, "acquire", is_granted)
    assert stall.cancel(client.lock(name, also=name + "2", ttl=600_000))
    cancelled = gateway.changes[0]
    wait_for(lambda: "cancel" in gateway.steps, "the client withdraws", 60)
    grant = hold_at_the_quota(client, gateway, name + "3")
    stall.resume()
    path = f"/v1/sessions/{cancelled.session}"
    assert api.send("POST", path + "/acquire", cancelled.body).status == 409
    holds = api.send("POST", path + "/renew", {}).ok()["holds"]
    assert [each["token"] for each in holds] == [grant.token] and grant.held()


@pytest.mark.parametrize("step", ["cancel", "release"])
def test_a_session_is_deleted_if_its_withdrawal_is_rejected(start, gateway, api, name, step):
    client, stall = start(gateway.address), Stall(gateway, "acquire")
    stalling, rejection = gateway.rule, {"error": {"code": "permissionDenied", "message": "no"}}
    gateway.rule = lambda each, forward: (
        (403, json.dumps(rejection).encode()) if each == step else stalling(each, forward))
    assert stall.cancel(client.lock(name, ttl=600_000))
    wait_for(lambda: step in gateway.steps, "the client withdraws", 60)
    assert not has_kept_a_session(client, gateway, name + "2")
    wait_for(lambda: not holders(api, name), "the lock is free", 60)


@pytest.mark.parametrize("closes", [False, True])
def test_a_session_is_deleted_if_its_withdrawal_gets_no_response(start, gateway, api, name, closes):
    api.open().hold(name)
    client, stall = start(gateway.address), Stall(gateway, "cancel", is_forwarded=False)
    call = client.lock(name, ttl=600_000)
    api.wait_waiters(name)
    call.cancel()
    wait_for(lambda: stall.arrivals, "the client withdraws", 60)
    assert not has_kept_a_session(client, gateway, name + "2")
    if closes:
        client.call("close").ok()
    wait_for(lambda: not leases_of(api, client), "the session is deleted", 60)


def test_an_abandoned_opening_is_not_used_if_the_endpoints_show_two_cells(
        start, gateway, stray, stack, name):
    stray.wait_leader(timeout=60)
    other = stack.enter_context(Gateway(stray.endpoints))
    other.freeze()
    client, stall = start(f"{gateway.address},{other.address}"), Stall(gateway, "open")
    assert stall.cancel(client.lock(name, ttl=600_000))
    other.thaw()
    wait_for(lambda: other.streams, "the client connects to the other cell", 60)
    stall.resume()
    assert not has_kept_a_session(client, gateway, name)
    wait_for(lambda: not leases_of(Api(gateway.node), client), "the session is deleted", 60)


def test_close_deletes_a_session_whose_cell_is_not_confirmed_yet(start, gateway, api, stack, name):
    other = stack.enter_context(Gateway(api.address))
    other.freeze()
    client = start(f"{gateway.address},{other.address}")
    call = client.lock(name, ttl=600_000)
    wait_for(lambda: "open" in gateway.steps and not gateway.pending("sessions"), "it opens", 60)
    gateway.wait_until_read()
    call.cancel()
    call.reply()
    client.call("close").ok()
    assert not leases_of(api, client)


def test_an_abandoned_opening_delays_neither_close_nor_exit(start, gateway, language, name):
    client = start(gateway.address)
    assert Stall(gateway, "open", is_forwarded=False).cancel(client.lock(name, ttl=600_000))
    assert client.call("close").reply(timeout=9).kind == "ok"  # it would give the cell 10 s
    if language == "node":  # the others never wait for background work
        client = start(gateway.address)
        assert Stall(gateway, "open", is_forwarded=False).cancel(client.lock(name, ttl=600_000))
        client.process.stdin.close()
        assert client.process.wait(25) == 0  # the attempt lasts for 30 s
