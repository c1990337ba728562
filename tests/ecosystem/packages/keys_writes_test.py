"""Writes of keys whose requests or responses are lost, late or concurrent."""

import functools
import threading
import time

import pytest

from cell import wait_for
from driver import LANGUAGES
from gateway import UNAVAILABLE, Delay, Gateway
from http_api import apis
from keys_driver import MAX_LARGE_WRITES, MAX_WRITES, revisions_of

DISKS_FULL = 503, b'{"error":{"code":"resourceExhausted","message":"the disks are nearly full"}}'
WRITE_LIMIT_S, POOLED_TTL_S = 30, 10  # of a client's unguarded writes
LARGE = bytes(17_000)


@pytest.fixture(name="client")
def fixture_client(connect, gateway):
    return connect(gateway.address)


@pytest.fixture(name="key")
def fixture_key(prefix):
    return prefix + "key"


@pytest.fixture(name="lock")
def fixture_lock(prefix):
    return prefix + "lock"


@pytest.fixture(name="delay_writes")
def fixture_delay_writes(gateway, stack):
    def delay_writes(**how):
        gateway.intercept("txn", delay := Delay(**how))
        stack.callback(delay.open)
        return delay
    return delay_writes


def identities(requests):
    return {(each.session, each.seq) for each in requests}


def session_of_last_acquire(gateway):
    return [change for change in gateway.changes if change.verb == "acquire"][-1].session


def abandon(write):
    write.cancel()
    assert write.reply().kind == "cancelled"


def delay_all_attempts(gateway, stack, **how):
    """Holds back the attempts of the next write, and lets later writes pass."""
    delay, first = Delay(**how), {}

    def rule(request, forward):
        identity = request.session, request.seq
        is_first = first.setdefault("write", identity) == identity
        return delay(request, forward) if is_first else forward()
    gateway.intercept("txn", rule)
    stack.callback(delay.open)
    return delay


# -- lost responses --------------------------------------------------------------------------------

@pytest.mark.parametrize("is_guarded", [False, True], ids=["client", "grant"])
def test_a_write_whose_response_is_lost_is_applied_once(client, gateway, store, key, lock,
                                                        is_guarded):
    """Somebody else overwrites the key before the retry, which must not undo that."""
    writer = client.hold(lock) if is_guarded else client
    faults, mutex, applied = [None, UNAVAILABLE, (502, b"a proxy's page")], threading.Lock(), []

    def rule(_, forward):
        with mutex:
            response = forward()
            if not applied:
                applied.append(store.get(key))
                store.commit({key: b"later"})
            return faults.pop() if faults else response
    gateway.intercept("txn", rule)
    assert revisions_of(writer.commit({key: b"once"})) == {key: applied[0].revision}
    assert store.value(key) == b"later" and store.writes(key) == 2
    assert not faults and len(identities(gateway.requests_to("txn"))) == 1


@pytest.mark.parametrize("is_applied", [False, True], ids=["not applied", "applied"])
def test_a_write_whose_session_is_gone_has_an_unknown_outcome(client, gateway, store, key,
                                                              delay_writes, is_applied):
    delay = delay_writes(is_applied=is_applied, is_lost=True)
    write = client.put(key, b"unknown")
    store.api.send("DELETE", f"/v1/sessions/{delay.wait().session}").ok()
    delay.end()
    assert write.reply().kind == "unavailable"
    assert store.writes(key) == is_applied and len(identities(gateway.requests_to("txn"))) == 1
    assert int(client.put(key, b"next").ok()) == store.get(key).revision


def test_a_grants_write_whose_session_is_gone_reports_the_loss(client, gateway, store, key, lock):
    grant = client.hold(lock)
    store.api.send("DELETE", f"/v1/sessions/{session_of_last_acquire(gateway)}").ok()
    assert grant.put(key, b"").reply().kind == "lost"
    assert not grant.held() and store.get(key) is None


def test_a_write_is_retried_beyond_its_sessions_deadline(connect_all, gateways, store, prefix):
    """The clients get no responses, but their sessions survive. A lock that has the default TTL
    shows when the deadline has passed, because it was acquired after the last renewal."""
    clients = connect_all(lambda language: gateways[language].address)
    writes, sessions, clocks = [], [], []
    for client in clients:
        gateway, delay = gateways[client.language], Delay(is_applied=True, is_lost=True)
        gateway.intercept("txn", delay)
        writes.append(client.put(prefix + client.language, b""))
        sessions.append(delay.wait().session)
        gateway.rule = lambda step, forward: UNAVAILABLE if step in ("txn", "renew") else forward()
        delay.end()
        clocks.append(client.hold(prefix + client.language, ttl=10_000))

    def have_passed():
        store.api.renew(*sessions)
        return not any(clock.held() for clock in clocks)
    wait_for(have_passed, "the deadlines pass", 60, 0.2)
    for gateway in gateways.values():
        gateway.pass_all()

    def are_over():
        store.api.renew(*sessions)
        return all(write.is_over for write in writes)
    wait_for(are_over, "the writes return", 60, 0.2)
    for client, write in zip(clients, writes):
        key = prefix + client.language
        assert int(write.ok()) == store.get(key).revision and store.writes(key) == 1


def test_a_grants_write_that_stays_blocked_warns_once(connect_all, gateways, store, prefix):
    """Renewals succeed while the disks are nearly full, so the grant never ends the write."""
    clients = connect_all(lambda language: gateways[language].address)
    grants = [client.hold(prefix + client.language) for client in clients]
    for gateway in gateways.values():
        gateway.intercept("txn", lambda *_: DISKS_FULL)
    began = time.monotonic()
    writes = [grant.put(prefix + grant.driver.language, b"") for grant in grants]

    def warnings():
        return [client.warnings("has been retried for 30 s") for client in clients]
    wait_for(lambda: any(warnings()), lambda: f"one of {clients} warns", 60)
    assert time.monotonic() - began > 29
    wait_for(lambda: all(warnings()), lambda: f"{clients} warn", 60)
    for gateway in gateways.values():
        attempts = len(gateway.requests_to("txn"))
        wait_for(lambda each=gateway, count=attempts: len(each.requests_to("txn")) > count + 1,
                 "the write fails again", 60)
        gateway.pass_all()
    for client, write in zip(clients, writes):
        assert int(write.ok()) == store.get(prefix + client.language).revision
    assert all(len(lines) == 1 and "nearly full" in lines[0] for lines in warnings()), clients


# -- abandoned writes ------------------------------------------------------------------------------

def test_an_abandoned_write_does_not_overtake_the_grants_next_one(client, gateway, store, key, lock,
                                                                  stack):
    grant, delay = client.hold(lock), delay_all_attempts(gateway, stack)
    write = grant.put(key, b"abandoned")
    delay.wait()
    abandon(write)
    grant.put(key, b"next").ok()
    delay.end()
    assert store.value(key) == b"next" and store.writes(key) == 1 and grant.held()
    assert {each.session for each in gateway.requests_to("txn")} == {
        session_of_last_acquire(gateway)}


def test_an_abandoned_write_does_not_disturb_the_next_user_of_its_session(client, gateway, store,
                                                                          key, lock, stack):
    delay = delay_all_attempts(gateway, stack)
    write = client.put(key + "0", b"abandoned")
    delay.wait()
    abandon(write)
    grant = client.hold(lock, ttl=10_000)  # the TTL of the sessions of the client's writes
    delay.end()
    assert int(grant.put(key, b"next").ok()) == store.get(key).revision
    grant.release().ok()


@pytest.mark.parametrize("is_applied", [False, True], ids=["late", "applied"])
def test_an_abandoned_publish_ends_with_its_grant(client, store, key, lock, delay_writes,
                                                  is_applied):
    grant, delay = client.hold(lock), delay_writes(is_applied=is_applied, is_lost=True)
    publish = grant.publish(key, b"")
    delay.wait()
    abandon(publish)
    grant.release().ok()
    delay.end()
    assert store.get(key) is None


def test_a_key_stays_published_after_an_abandoned_delete(client, gateway, store, key, lock, stack):
    grant = client.hold(lock)
    grant.publish(key, b"").ok()
    delay = delay_all_attempts(gateway, stack)
    delete = grant.delete(key)
    delay.wait()
    abandon(delete)
    grant.put(key, b"next").ok()
    grant.release().ok()
    assert store.get(key) is None


def test_a_publish_that_is_abandoned_in_the_queue_has_no_effect(client, gateway, store, key, lock,
                                                                delay_writes):
    grant, delay = client.hold(lock), delay_writes()
    session = session_of_last_acquire(gateway)
    for n in range(MAX_LARGE_WRITES):
        client.put(f"{key}{n}", LARGE)
    wait_for(lambda: len(identities(delay.requests)) == MAX_LARGE_WRITES, "the first are sent", 60)
    publish = grant.publish(key, LARGE)
    client.get(key)  # by its response, the publish is waiting for the large writes
    abandon(publish)
    delay.end()
    grant.put(key, b"permanent").ok()
    grant.release().ok()
    assert store.value(key) == b"permanent"
    store.api.send("POST", f"/v1/sessions/{session}/renew", {}).ok()


# -- reused sessions -------------------------------------------------------------------------------

def test_a_released_grant_sends_nothing_in_its_reused_session(client, gateway, store, key, lock):
    former = client.hold(lock)
    former.put(key, b"former").ok()
    session = session_of_last_acquire(gateway)
    former.release().ok()
    successor = client.hold(lock)
    assert session_of_last_acquire(gateway) == session
    for write in (former.put(key, b"released"), former.delete(key), former.commit({key: b""}),
                  former.publish(key, b"released")):
        assert write.reply().kind == "lost"
    assert len(identities(gateway.requests_to("txn"))) == 1 and store.value(key) == b"former"
    successor.put(key, b"successor").ok()
    successor.release().ok()
    assert store.value(key) == b"successor"


@pytest.mark.parametrize("is_deleted", [False, True], ids=["kept", "deleted"])
def test_a_session_that_has_published_is_closed_instead_of_reused(client, gateway, store, key, lock,
                                                                  is_deleted):
    grant = client.hold(lock)
    grant.publish(key, b"").ok()
    if is_deleted:
        grant.delete(key).ok()
    session = session_of_last_acquire(gateway)
    grant.release().ok()
    assert store.api.send("POST", f"/v1/sessions/{session}/renew", {}).status == 410
    client.hold(lock).put(key, b"").ok()
    assert session_of_last_acquire(gateway) != session


def test_a_release_stops_the_grants_pending_writes(client, gateway, store, key, lock, delay_writes):
    """A write with a higher seq than the release would cancel it."""
    grant, delay = client.hold(lock), delay_writes()
    writes = [grant.put(f"{key}{n}", b"") for n in range(10)]
    delay.wait()
    client.get(key)  # by its response, the other writes are waiting for their turn
    grant.release().ok()
    assert [write.reply().kind for write in writes] == ["lost"] * 10
    assert store.lock(lock)["holders"] == []
    (release, *_) = (change for change in gateway.changes if change.verb == "release")
    assert all(each.seq < int(release.body["seq"]) for each in gateway.requests_to("txn"))
    successor = client.hold(lock)
    delay.end()
    assert store.list() == [] and successor.held()


def test_a_write_that_arrives_after_a_forced_release_is_rejected(client, store, key, lock,
                                                                 delay_writes):
    grant, delay = client.hold(lock), delay_writes()
    write = grant.put(key, b"deposed")
    delay.wait()
    store.force_release(lock)
    delay.end()
    assert write.reply().kind == "lost" and store.get(key) is None


# -- concurrent writes -----------------------------------------------------------------------------

def test_a_large_write_gets_time_for_a_slow_link_before_it_is_copied(connect, cell, prefix, stack):
    """In base64, these values take 2.4 s at 2 Mbit/s. A small write is copied within 1 s."""
    followers = [stack.enter_context(Gateway(api.address)) for api in apis(cell)[1:]]
    client, delay = connect(",".join(each.address for each in followers)), Delay()
    stack.callback(delay.open)

    def go_silent(request, forward, gateway):
        gateway.withholds_states = True
        return delay(request, forward)
    for gateway in followers:
        gateway.intercept("txn", functools.partial(go_silent, gateway=gateway))
    began = time.monotonic()
    write = client.commit({f"{prefix}{n}": bytes(64_000) for n in range(7)})
    delay.wait(2)
    assert time.monotonic() - began > 2.4
    delay.end()
    write.ok()


def test_a_grants_writes_run_one_at_a_time(client, store, key, lock, delay_writes):
    grant, delay = client.hold(lock), delay_writes()
    first = grant.put(key, b"")
    delay.wait()
    writes = {f"{key}{n}": grant.put(f"{key}{n}", b"") for n in range(20)}
    abandon(grant.put(key + "/cancelled", b""))
    client.get(key)  # takes as long as a write that needs no turn
    assert len(identities(delay.requests)) == 1
    delay.end()
    revisions = {name: int(write.ok()) for name, write in {key: first, **writes}.items()}
    assert revisions == {each.name: each.revision for each in store.list()}


class Burst:
    """Concurrent writes that the gateway holds back. Their time limit and their sessions' TTL keep
    running, so on a slow machine they may fail, and free their turns."""

    def __init__(self, client, delay, values):
        self._client, self._delay, self._began = client, delay, time.monotonic()
        self._early = []  # the requests that arrived before any write could reach its time limit
        with client.together():
            self.writes = {name: client.put(name, value) for name, value in values.items()}

    @property
    def is_timely(self):
        """No session can be close to its deadline yet."""
        return time.monotonic() - self._began < POOLED_TTL_S / 2

    def _update(self):
        requests = list(self._delay.requests)
        is_early = time.monotonic() - self._began < WRITE_LIMIT_S
        if is_early:
            self._early = requests
        return is_early

    def sent(self, is_large):
        self._update()
        return len(identities(each for each in self._early
                              if (len(each.body) > len(LARGE)) == is_large))

    def wait_until_sent(self, count, is_large):
        """Returns False if the writes have reached their time limit first."""
        wait_for(lambda: self.sent(is_large) >= count or not self._update(), "they are sent", 60)
        return self.sent(is_large) >= count

    def abandon_another(self, name, value):
        write = self._client.put(name, value)
        write.cancel()
        kind = write.reply().kind
        assert kind == "cancelled" or (kind == "unavailable" and not self._update())
        if not self._update():
            self.writes[name] = None  # it may have had a turn

    def finish(self, store):
        was_timely = self.is_timely
        self._delay.end()
        revisions = {name: int(write.ok()) for name, write in self.writes.items()
                     if write and (was_timely or write.reply().kind != "unavailable")}
        stored = {each.name: each.revision for each in store.list()}
        assert revisions.items() <= stored.items() and stored.keys() <= self.writes.keys()


def test_a_burst_of_writes_shares_a_few_sessions(client, gateway, store, key, lock, delay_writes):
    """A session for each write would exhaust a quota of leases, and delay releases."""
    burst = Burst(client, delay_writes(), {f"{key}{n}": b"" for n in range(MAX_WRITES + 16)})
    if burst.wait_until_sent(MAX_WRITES, is_large=False):
        burst.abandon_another(key + "/cancelled", b"")
    client.lock(lock).reply()  # takes longer than a write that needs no turn
    assert burst.sent(is_large=False) <= MAX_WRITES
    burst.finish(store)
    sessions = {each.session for each in gateway.requests_to("txn")}
    assert len(sessions) == MAX_WRITES or not burst.is_timely
    client.put(key, b"").ok()


def test_only_a_few_large_writes_are_uploaded_at_once(client, store, key, lock, delay_writes):
    """On a slow link they would all be overdue, and their retries would crowd out the renewals."""
    burst = Burst(client, delay_writes(), {f"{key}{n}": LARGE for n in range(3 * MAX_LARGE_WRITES)})
    if burst.wait_until_sent(MAX_LARGE_WRITES, is_large=True):
        burst.abandon_another(key + "/cancelled", LARGE)
    was_timely = burst.is_timely
    burst.writes[key] = client.put(key, b"small")
    assert burst.wait_until_sent(1, is_large=False) or not was_timely, "a small write must pass"
    client.lock(lock).reply()  # takes longer than a write that needs no turn
    assert burst.sent(is_large=True) <= MAX_LARGE_WRITES
    burst.finish(store)
    client.put(key, LARGE).ok()


def test_the_grants_of_a_client_share_its_limit_on_large_writes(client, store, key, lock,
                                                                delay_writes):
    """A grant's write has no time limit, so their retries could congest a slow link for ever."""
    grants = [client.hold(f"{lock}{n}") for n in range(MAX_LARGE_WRITES + 3)]
    *first, released, cancelled, waiting = grants
    delay = delay_writes()
    writes = {f"{key}{n}": grant.put(f"{key}{n}", LARGE) for n, grant in enumerate(first)}
    wait_for(lambda: len(identities(delay.requests)) == MAX_LARGE_WRITES, "the first are sent", 60)
    writes[key] = waiting.put(key, LARGE)
    unsent = released.put(key + "/released", LARGE)
    abandon(cancelled.put(key + "/cancelled", LARGE))
    writes[key + "/small"] = cancelled.put(key + "/small", b"")
    wait_for(lambda: any(len(each.body) < len(LARGE) for each in delay.requests),
             "a small write passes the waiting ones", 60)
    released.release().ok()
    assert unsent.reply().kind == "lost"
    assert len(identities(delay.requests)) == MAX_LARGE_WRITES + 1
    delay.end()
    revisions = {name: int(write.ok()) for name, write in writes.items()}
    assert revisions == {each.name: each.revision for each in store.list()}


# -- Node's arguments ------------------------------------------------------------------------------

@pytest.mark.parametrize("language", [each for each in LANGUAGES if each == "node"])
def test_arguments_that_would_drop_a_condition_or_a_guard_are_rejected(client, store, key, lock):
    grant = client.hold(lock)
    for which in "undefined_revision", "map", "unknown_field", "own_grant", "own_publisher":
        assert grant.on_key("mistake", key, which=which).reply().kind == "invalidArgument", which
    assert store.get(key) is None
