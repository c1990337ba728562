"""After a forced release, the next holder waits until the old holder's program lets go.

The TTL is far longer than a test's patience, so only that can end the wait.
"""

import time

import pytest

SETTLE_S = 1  # a client that lets go by itself does so within this time


@pytest.fixture(name="force")
def fixture_force(cell, store):
    def force(name, token):
        store.api.wait_waiters(name)
        cell.change("release-force", name, "--token", token, "--reason", "a test")
    return force


@pytest.mark.parametrize("is_noticed", [True, False], ids=["noticed", "unnoticed"])
def test_a_waiter_is_granted_only_once_the_grant_is_released(
        connect, follower_first, force, store, prefix, is_noticed):
    client, name = connect(follower_first), prefix + "lock"
    grant = client.hold(name)
    waiter = client.lock(name)
    force(name, grant.token)
    if is_noticed:
        assert grant.put(prefix + "key", b"deposed").reply().kind == "lost" and not grant.held()
    time.sleep(SETTLE_S)
    assert not waiter.is_over and store.lock(name)["holders"] == []
    assert grant.release().reply().kind in ("lost", "leaseLost")
    assert int(waiter.token) > int(grant.token)


def test_a_standby_is_elected_only_once_the_work_has_returned(
        connect, follower_first, force, store, prefix):
    client, key = connect(follower_first), prefix + "worker"
    deposed = client.register(key, "first")
    token = deposed.expect_work()
    standby = client.register(key, "second")
    force(key, token)
    assert deposed.put(key, b"deposed").reply().kind == "lost"
    deposed.expect_stop_signal()
    time.sleep(SETTLE_S)
    assert standby.states() == [] and store.lock(key)["holders"] == []
    deposed.finish()
    assert standby.expect_work() > token and store.value(key) == b"second"
