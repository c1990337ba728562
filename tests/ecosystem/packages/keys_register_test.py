"""register(): what it adds to lead(), and the stop signals and warnings that it inherits."""

import time

import pytest

from cell import wait_for
from gateway import UNAVAILABLE, Delay
from keys_driver import LONG_TTL_MS, SHORT_TTL_MS

FINAL = "won't campaign again"
OVERDUE = "but the work has not returned"
SHUT_DOWN_WITHIN_S = 10
OVER_QUOTA = 429, b'{"error":{"code":"resourceExhausted","message":"a quota allows 9 leases"}}'


@pytest.fixture(name="client")
def fixture_client(connect, gateway):
    return connect(gateway.address)


@pytest.fixture(name="key")
def fixture_key(prefix):
    return prefix + "worker"


@pytest.fixture(name="publishing")
def fixture_publishing(client, gateway, key, stack):
    """A registration that has been elected, and the Delay that holds back its publish."""
    gateway.intercept("txn", delay := Delay())
    stack.callback(delay.open)
    registration = client.register(key, "address")
    delay.wait()
    return registration, delay


def expect_unregistered(store, key):
    assert store.get(key) is None and store.lock(key)["holders"] == []


def final_warning(client):
    (warning,) = wait_for(lambda: client.warnings(FINAL), "it warns", 60)
    return warning


# -- the publish -----------------------------------------------------------------------------------

def test_the_work_starts_only_once_the_key_exists(publishing, store, key):
    registration, delay = publishing
    registration.driver.get(key)  # by its response, work that had started would have reported
    assert registration.states() == []
    delay.end()
    registration.expect_work()
    assert store.value(key) == b"address" and store.writes(key) == 1


def test_a_term_that_is_lost_before_its_publish_starts_no_work(publishing, store, key):
    registration, delay = publishing
    (lost,) = store.lock(key)["holders"]
    store.force_release(key)
    delay.end()
    assert registration.expect_work() > int(lost["token"])
    assert store.value(key) == b"address" and store.writes(key) == 1


def test_a_shutdown_during_the_publish_starts_no_work(publishing, client, store, key):
    registration, delay = publishing
    registration.cancel()
    registration.expect_shutdown()
    delay.end()
    expect_unregistered(store, key)
    assert registration.states() == [] and not client.warnings(FINAL)


@pytest.mark.parametrize("suffix, value, cause", [("", "a" * 65537, "65536"), ("/", "", "slash")],
                         ids=["value", "name"])
def test_a_rejected_registration_fails_and_is_logged(client, store, key, suffix, value, cause):
    registration = client.register(key + suffix, value)
    assert registration.reply().kind != "ok" and cause in registration.reply().text
    assert cause in final_warning(client) and registration.states() == []
    expect_unregistered(store, key)


# -- the outcome of the work -----------------------------------------------------------------------

@pytest.mark.parametrize("how, kind, cause", [("return", "ok", "the work returned"),
                                              ("fail", "failed", "planted failure")])
def test_work_that_finishes_unregisters_and_is_logged(client, store, key, how, kind, cause):
    registration = client.register(key, "address")
    registration.expect_work()
    registration.finish(how)
    assert registration.reply().kind == kind
    assert how == "return" or cause in registration.reply().text
    expect_unregistered(store, key)
    assert cause in final_warning(client) and "/worker" in final_warning(client)


def test_work_that_fails_on_a_rejected_write_is_registered_again(client, store, key):
    registration = client.register(key, "address")
    token = registration.expect_work()
    registration.put(key, b"changed").ok()
    store.force_release(key)
    assert registration.put(key, b"deposed").reply().kind == "lost"
    registration.expect_stop_signal()
    registration.finish("fail")
    assert registration.expect_work() > token
    assert store.value(key) == b"changed" and not client.warnings(FINAL)


def test_a_standby_that_shuts_down_leaves_the_key_alone(client, store, key):
    client.register(key, "first").expect_work()
    before, standby = store.get(key), client.register(key, "second")
    store.api.wait_waiters(key)
    standby.cancel()
    standby.expect_shutdown()
    store.api.wait_waiters(key, 0)
    assert standby.states() == [] and store.get(key) == before


# -- the value -------------------------------------------------------------------------------------

def expect_next_term(registration):
    registration.expect_stop_signal()
    registration.finish()
    registration.expect_work()


def depose(registration, store, key):
    store.force_release(key)
    assert registration.delete(key + "/missing").reply().kind == "lost"
    expect_next_term(registration)


def test_a_registration_returns_with_its_last_value(client, store, key):
    registration = client.register(key, "ready")
    registration.expect_work()
    for value, write in ((b"\xffput", registration.put), (b"", registration.publish),
                         (b"put", lambda *pair: registration.commit(dict([pair]))),
                         (b"published", lambda *pair: registration.commit(publish=dict([pair])))):
        write(key, value).ok()
        registration.publish(key + "/other", b"other").ok()
        depose(registration, store, key)
        assert [each.value for each in store.list()] == [value]
    depose(registration, store, key)
    assert store.value(key) == b"published"


def test_a_registration_does_not_return_with_a_rejected_or_unsent_value(client, store, key):
    registration = client.register(key, "ready")
    registration.expect_work()
    registration.put(key, b"draining").ok()
    assert registration.commit({key: b"conflict"}, revisions={key: 0}).reply().kind == "conflict"
    assert registration.commit({key: b"twice"}, [key]).reply().kind == "invalidArgument"
    assert registration.put(key, bytes(65537)).reply().kind == "resourceExhausted"
    store.force_release(key)
    for value in b"rejected", b"unsent":
        assert registration.put(key, value).reply().kind == "lost"
    expect_next_term(registration)
    assert store.value(key) == b"draining"


@pytest.mark.parametrize("outcome", ["abandoned", "session gone", "lease expired"])
def test_a_registration_returns_with_a_value_whose_outcome_is_unknown(client, gateway, store, key,
                                                                      stack, outcome):
    registration = client.register(key, "ready",
                                   SHORT_TTL_MS if outcome == "lease expired" else LONG_TTL_MS)
    registration.expect_work()
    gateway.intercept("txn", delay := Delay(is_applied=outcome == "session gone", is_lost=True))
    stack.callback(delay.open)
    write = registration.put(key, b"draining")
    session = delay.wait().session
    if outcome == "abandoned":
        write.cancel()
        assert write.reply().kind == "cancelled"
        gateway.pass_all()
        depose(registration, store, key)
    else:
        if outcome == "session gone":
            store.api.send("DELETE", f"/v1/sessions/{session}").ok()
            delay.end()
        else:
            gateway.rule = lambda *_: UNAVAILABLE
        assert write.reply().kind == "lost"
        gateway.pass_all()
        expect_next_term(registration)
    assert store.value(key) == b"draining"


def test_a_registration_that_is_deleted_and_put_again_ends_with_its_work(client, store, key):
    registration = client.register(key, "ready")
    registration.expect_work()
    registration.delete(key).ok()
    registration.put(key, b"back").ok()
    registration.finish()
    registration.ok()
    expect_unregistered(store, key)


# -- closing the client ----------------------------------------------------------------------------

def test_closing_waits_for_all_work_while_the_client_still_works(client, store, key):
    quick, slow = (client.register(key + name, "address") for name in ("/quick", "/slow"))
    for registration in quick, slow:
        registration.expect_work()
    standby, held = client.register(key + "/quick", "standby"), client.hold(key + "/held")
    store.api.wait_waiters(key + "/quick")
    closes = [client.call("close"), client.call("close")]
    for registration in quick, slow:
        registration.expect_stop_signal()
    for refused in standby, client.register(key + "/late", ""):
        assert refused.reply().kind == "closed" and refused.states() == []

    quick.finish()
    assert quick.reply().kind == "closed"
    expect_unregistered(store, key + "/quick")
    slow.put(key + "/guarded", b"last").ok()
    client.put(key + "/unguarded", b"last").ok()
    assert slow.get(key + "/slow").value == b"address" and held.held()
    assert not any(close.is_over for close in closes)

    slow.finish()
    for close in closes:
        close.ok()
    for name in "/slow", "/held":
        expect_unregistered(store, key + name)
    assert slow.reply().kind == "closed" and not client.logged


def test_closing_leaves_the_lease_of_unfinished_work_to_expire(
        connect_all, follower_first, store, prefix):
    clients = connect_all(follower_first)
    ttls_ms = {"/long": LONG_TTL_MS, "/short": SHORT_TTL_MS}
    registrations = [client.register(prefix + client.language + name, "address", ttl_ms)
                     for client in clients for name, ttl_ms in ttls_ms.items()]
    for registration in registrations:
        registration.expect_work()
    for client in clients:
        client.hold(prefix + client.language + "/held")
    began = time.monotonic()
    for close in [client.call("close") for client in clients]:
        close.ok()
        assert time.monotonic() - began >= 0.99 * SHUT_DOWN_WITHIN_S
    for registration in registrations:
        registration.expect_stop_signal()
        assert not registration.held()
        registration.finish()
        assert registration.reply().kind == "closed"
    for client in clients:
        own = prefix + client.language
        assert len(client.warnings("its lease is left to expire")) == 2
        expect_unregistered(store, own + "/held")
        wait_for(lambda key=own + "/short": store.get(key) is None, "the lease expires", 60)
        assert store.value(own + "/long") == b"address" and store.lock(own + "/long")["holders"]


# -- losses ----------------------------------------------------------------------------------------

def test_a_registration_returns_once_the_quota_of_leases_has_room(client, gateway, store, key):
    """After an outage, the old sessions of all registrations count against it for another TTL."""
    registration = client.register(key, "address")
    token = registration.expect_work()
    gateway.intercept("sessions", lambda *_: OVER_QUOTA)
    store.force_release(key)
    assert registration.put(key, b"deposed").reply().kind == "lost"
    registration.expect_stop_signal()
    registration.finish()
    (warning, *_) = wait_for(lambda: client.warnings("a quota allows"), "it warns", 60)
    assert "will be retried" in warning
    gateway.pass_all()
    assert registration.expect_work() > token and store.value(key) == b"address"


def test_a_deposed_process_is_warned_about_and_spares_its_successors_key(
        connect_all, follower_first, store, prefix):
    clients, successors = connect_all(follower_first), connect_all(follower_first)
    keys = [prefix + client.language for client in clients]
    deposed = [client.register(key, "first", SHORT_TTL_MS) for client, key in zip(clients, keys)]
    for registration in deposed:
        registration.expect_work()
    standbys = [client.register(key, "second", SHORT_TTL_MS)
                for client, key in zip(successors, keys)]
    for key in keys:
        store.api.wait_waiters(key)
        store.force_release(key)
    for registration, standby in zip(deposed, standbys):
        registration.expect_stop_signal()
        standby.expect_work()
    wait_for(lambda: all(client.warnings(OVERDUE) for client in clients), "each warns", 60)
    for registration in deposed:
        registration.finish()
    for key in keys:
        store.api.wait_waiters(key)  # it has given up its old session, and campaigns again
        assert store.value(key) == b"second"

    for client in successors:
        client.process.kill()
    for registration, key in zip(deposed, keys):
        registration.expect_work()
        assert store.value(key) == b"first" and len(registration.driver.warnings(OVERDUE)) == 1


def test_a_registration_and_an_observer_recover_from_a_partition_longer_than_the_ttl(
        connect_all, gateways, store, prefix):
    clients = connect_all(lambda language: gateways[language].address)
    observations = [client.observe(prefix + "config/") for client in clients]
    keys = [prefix + client.language for client in clients]
    registrations = [client.register(key, "address", SHORT_TTL_MS)
                     for client, key in zip(clients, keys)]
    tokens = [each.expect_work() for each in registrations]
    assert [each.next() for each in observations] == [[]] * len(clients)
    for gateway in gateways.values():
        gateway.rule = lambda *_: UNAVAILABLE
    for registration in registrations:
        registration.expect_stop_signal()
        registration.finish()
    wait_for(lambda: store.list() == [], "the keys expire", 60)
    store.commit({prefix + "config/a": b"1", prefix + "config/b": b"1"})
    store.commit({prefix + "config/c": b"2"}, [prefix + "config/a"])
    for gateway in gateways.values():
        gateway.pass_all()
    for registration, key, token, observation in zip(registrations, keys, tokens, observations):
        assert registration.expect_work() > token and store.value(key) == b"address"
        store.expect_latest(observation)
