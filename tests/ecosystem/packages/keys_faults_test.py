"""Keys through an outage, compaction, a restore and a revoked right. A scenario that takes long
runs all three clients at once."""

import itertools
import shutil
import time

import pytest

from cell import RESTORE_NOW, wait_for
from cell_fixtures import cell_fixture
from gateway import Delay, Gateway
from http_api import Api
from key_store import KeyStore
from keys_driver import MAX_WRITES, SHORT_TTL_MS, Key, KeysObservation, keys_in, revisions_of
from secured import SecuredCell, variables

cell = cell_fixture(nodes=3, args=["--election", "1s"])
GIVE_UP_S = 30
WEEK_MS = 7 * 86_400_000


def kill_all(cell):
    for i in cell.nodes:
        cell.kill(i)


def expect_unavailable(calls, began):
    """They all fail, but none before its time."""
    wait_for(lambda: any(call.is_over for call in calls), "a call gives up", 3 * GIVE_UP_S)
    assert time.monotonic() - began > GIVE_UP_S - 1, [
        (call.driver, call.reply()) for call in calls if call.is_over]
    for call in calls:
        assert call.reply().kind == "unavailable", (call.driver, call.reply())


def test_a_long_outage_fails_calls_but_not_observers_holders_or_registrations(
        connect_all, cell, follower_first, store, prefix):
    clients, key = connect_all(follower_first), prefix + "config/a"
    store.commit({key: b"before"})
    observations, registrations, holders = [], [], []
    for client in clients:
        own = f"{prefix}{client.language}/"
        observations.append(client.observe(prefix + "config/"))
        store.expect_latest(observations[-1])
        holders.append(client.hold(own + "lock"))
        registrations.append(client.register(own + "worker", "address", SHORT_TTL_MS))
    tokens = [each.expect_work() for each in registrations]
    for client in clients:
        client.delete(prefix + "missing").ok()  # leaves a session in the pool

    kill_all(cell)
    began = time.monotonic()
    calls = [call for client in clients for call in (
        client.on_key("get", key), client.on_key("list", prefix), client.put(key, b"given up"))]
    calls += [client.put(key, b"queued") for client in clients for _ in range(4 * MAX_WRITES)]
    patient = [each.put(f"{prefix}{each.driver.language}/checkpoint", b"") for each in holders]
    expiring = [each.put(key, b"deposed") for each in registrations]
    observations += [client.observe(prefix + "config/") for client in clients]
    for registration, write in zip(registrations, expiring):
        registration.expect_stop_signal()
        assert write.reply().kind == "lost", write.driver
        registration.finish()
    expect_unavailable(calls, began)
    for words in "has had no response for 30 s", "the campaign failed, and will be retried":
        wait_for(lambda words=words: all(client.warnings(words) for client in clients),
                 lambda words=words: f"{clients} log {words!r}", 60)

    cell.start()
    cell.wait_leader(timeout=60)
    assert store.value(key) == b"before"
    store.commit({prefix + "config/b": b"after"})
    for observation in observations:
        store.expect_latest(observation)
    for client, write, registration, token in zip(clients, patient, registrations, tokens):
        own = f"{prefix}{client.language}/"
        assert int(write.ok()) == store.get(own + "checkpoint").revision
        assert registration.expect_work() > token and store.value(own + "worker") == b"address"
        client.put(own + "next", b"").ok()  # a session that was lost in the pool must not fail it
    assert store.writes(key) == 1


# -- compaction ------------------------------------------------------------------------------------

def restart(cell, while_stopped=lambda node: None):
    cell.wait_recorded()
    leader = cell.wait_leader()
    for i in sorted(cell.nodes, key=lambda i: i == leader):  # a handover would write to the log
        cell.stop(i)
    for node in cell.nodes.values():
        while_stopped(node)
    cell.start()
    cell.wait_leader(timeout=60)


def compact(store):
    """Drops the cell's history, by making it more than a week old."""
    def advance_time(node):
        noted = node.data_dir / "cell-time"
        clock, cell_id, slot, ms, at_ns = noted.read_text().split()
        noted.write_text(f"{clock} {cell_id} {slot} {int(ms) + 2 * WEEK_MS:020} {at_ns}\n")
    restart(store.cell, advance_time)
    store.api.open()  # a node prunes its history when it writes
    restart(store.cell)  # it has the latest events in memory too
    assert store.api.get("events", after=1).code == (410, "compacted")


def test_an_observer_survives_compaction(connect_all, gateways, store, prefix, stack):
    """One observer of each client began in the new cell, whose cursor 0 never causes `compacted`.
    The other has a key in its copy whose deletion is compacted."""
    clients, delay = connect_all(lambda language: gateways[language].address), Delay()
    stack.callback(delay.open)
    for gateway in gateways.values():
        gateway.intercept("events", delay)

    def observe():
        observations = [client.observe(prefix) for client in clients]
        for observation in observations:
            store.expect_latest(observation)
        return observations
    early = observe()
    wait_for(lambda: all(each.requests_to("events") for each in gateways.values()), "they poll", 60)
    assert {each.query["after"] for each in delay.requests} == {"0"}
    store.commit({prefix + "deleted": b"", prefix + "kept": b""})
    late = observe()
    store.commit({prefix + "created": b""}, [prefix + "deleted"])
    compact(store)
    delay.open()
    for observation in early + late:
        store.expect_latest(observation)
    KeyStore(store.cell, prefix).commit({prefix + "last": b""})  # the first session has expired
    for observation in early + late:
        assert observation.wait_for_state(3) == store.list()


# -- a restore -------------------------------------------------------------------------------------

def restore(cell, backup, directory):
    """Replaces the cell by one at the same addresses, whose revisions are too large for a float."""
    cell.change(*RESTORE_NOW, backup, "--data-dir", directory, "--cluster", cell.founders,
                "--revision", 1 << 60)
    kill_all(cell)
    for node in cell.nodes.values():
        cell.wipe(node.id)
        shutil.copytree(directory / str(node.id), node.data_dir)
    cell.start()
    cell.wait_leader(timeout=60)


def check_large_revisions(client, store):
    key, observation = store.prefix + "key", client.observe(store.prefix)
    assert observation.next() == []
    grant = client.hold(store.prefix + "lock")
    for writer in client, grant, grant:
        revision = int(writer.put(key, b"put").ok())
        assert revision > 1 << 53
        assert observation.next() == client.list(store.prefix) == [Key(key, b"put", revision)]
        for wrong in revision - 1, revision + 1:
            assert writer.commit({key: b""}, revisions={key: wrong}).reply().kind == "conflict"
        revisions = revisions_of(writer.commit({key: b"set"}, revisions={key: revision}))
        assert [store.get(key)] == observation.next() == [Key(key, b"set", revisions[key])]
    grant.publish(key, b"published").ok()
    grant.release().ok()
    assert store.get(key) is None


def test_a_restore_fails_the_old_clients_and_serves_new_ones(connect_all, cell, follower_first,
                                                             store, prefix, tmp_path):
    key, clients = prefix + "old/key", connect_all(follower_first)
    store.commit({key: b"backed up"})
    cell.change("snapshot", "save", tmp_path / "cell.hf")
    state = store.commit({key: b"rolled back"})
    observations = [client.observe(prefix + "old/") for client in clients]
    assert [each.next() for each in observations] == [state] * len(clients)
    old_id, began = store.api.get("status").ok()["cell"], time.monotonic()
    restore(cell, tmp_path / "cell.hf", tmp_path / "restored")
    new_id = store.api.get("status").ok()["cell"]
    calls = [call for client in clients for call in (
        client.on_key("get", key), client.on_key("list", prefix), client.put(key, b"old client"))]

    for client in connect_all(cell.endpoints):
        assert client.get(key).value == b"backed up"
        check_large_revisions(client, KeyStore(cell, f"{prefix}{client.language}/"))
    expect_unavailable(observations + calls, began)
    for observation in observations:
        assert old_id in observation.reply().text and new_id in observation.reply().text
        assert observation.states() == [state]
    assert store.value(key) == b"backed up"


# -- access rules ----------------------------------------------------------------------------------

@pytest.fixture(name="secured")
def fixture_secured(ca, stack):
    """A cell with mTLS, in which `app` may use jobs/ and read config/."""
    secured = stack.enter_context(SecuredCell(ca, args=["--election", "1s"]))
    for rule in ("admin", "", "admin"), ("app", "jobs/", "use"), ("app", "config/", "read"):
        secured.change("acl", "set", *rule)
    wait_for(lambda: secured.lockctl("acl", "enable").returncode == 0, "the rules are enabled")
    return secured


def check_denials(client):
    grant = client.hold("jobs/" + client.language)
    calls = [client.on_key("get", "secret/a"), client.on_key("get", "secret/missing"),
             client.put("config/a", b""), client.delete("config/a"), grant.put("config/a", b""),
             grant.publish("config/a", b""), client.commit({"jobs/a": b"", "config/a": b""}),
             client.commit({"jobs/a": b""}, revisions={"secret/a": 0}),
             client.register("config/worker", "")]
    for prefix in "secret/", "secret/a", "empty/", "jobs2":
        calls += [client.on_key("list", prefix), client.observe(prefix)]
    assert [call.reply().kind for call in calls] == ["permissionDenied"] * len(calls), client
    grant.delete("jobs/missing").ok()
    grant.release().ok()


def test_a_missing_or_revoked_right_is_an_error_under_mtls(connect_all, secured, ca):
    config, jobs = KeyStore(secured, "config/"), KeyStore(secured, "jobs/")
    KeyStore(secured, "secret/").commit({"secret/a": b""})
    state = config.commit({"config/a": b"\xff"})
    endpoints = f"{secured.nodes[secured.follower()].address},{secured.endpoints}"
    clients = connect_all(endpoints, variables(ca.client("app")))
    for client in clients:
        check_denials(client)
        assert client.list("config/") == client.list("config/a") == client.list("") == state
    assert jobs.list() == [] and config.list() == state

    observations = [client.observe("config/") for client in clients]
    registrations = [client.register("jobs/" + client.language, "address", SHORT_TTL_MS)
                     for client in clients]
    config.commit({"config/b": b""})
    for observation, registration in zip(observations, registrations):
        config.expect_latest(observation)
        registration.expect_work()
        registration.put("jobs/checkpoint", b"allowed").ok()

    secured.change("acl", "set", "app", "config/", "none")
    secured.change("acl", "set", "app", "jobs/", "read")
    for registration in registrations:
        assert registration.put("jobs/checkpoint", b"").reply().kind in ("permissionDenied", "lost")
    for observation, registration in zip(observations, registrations):
        assert observation.reply().kind == "permissionDenied", observation.driver
        assert observation.states()[-1] == config.history[-1]
        registration.expect_stop_signal()
        registration.finish()
    for registration in registrations:
        assert registration.reply().kind == "permissionDenied", registration.driver
    wait_for(lambda: len(jobs.list()) == 1, "the registrations are deleted", 60)
    assert jobs.value("jobs/checkpoint") == b"allowed"


@pytest.fixture(name="app_gateway")
def fixture_app_gateway(secured, ca, stack):
    """It gives plaintext clients the identity `app`."""
    node = Api(secured.nodes[secured.follower()].address, ca.client("app"))
    return stack.enter_context(Gateway(node.address, tls=(None, node.context)))


def delay_page(gateway, stack, after):
    delay = Delay()
    stack.callback(delay.open)
    gateway.intercept("keys", lambda request, forward: (
        delay(request, forward) if request.query.get("after", "") == after else forward()))
    return delay


def test_an_observer_follows_the_rules_on_parts_of_its_prefix(connect_all, secured, app_gateway):
    config = KeyStore(secured, "config/")
    eu, us, newest = config.fill(["config/eu/1", "config/us/1", "config/z"])
    secured.change("acl", "set", "app", "config/us/", "none")
    clients = connect_all(app_gateway.address)
    observations = [client.observe("config/", step=1) for client in clients]

    def expect(*state):
        for observation in observations:
            observation.step()
        assert [each.next() for each in observations] == [list(state)] * len(clients)
    assert [each.next() for each in observations] == [[eu, newest]] * len(clients)
    secured.change("acl", "set", "app", "config/eu/", "none")
    secured.change("acl", "rm", "app", "config/us/")
    expect(us, newest)  # as many keys as before, and the same newest revision

    for observation in observations:
        observation.step()
    secured.change("acl", "rm", "app", "config/eu/")  # they may be polling
    assert [each.next() for each in observations] == [[eu, us, newest]] * len(clients)

    secured.change("acl", "set", "app", "unrelated/", "read")
    secured.change("acl", "set", "app", "config/us/", "none")
    config.commit(delete=[us.name])
    secured.change("acl", "rm", "app", "config/us/")
    expect(eu, newest)


def test_a_listing_shows_the_keys_of_one_set_of_rules(connect, secured, app_gateway, stack):
    state = KeyStore(secured, "config/").fill(["config/a/1", "config/b", "config/c", "config/d"])
    app_gateway.page_limits, client = {"keys": 2}, connect(app_gateway.address)
    for verb, right in itertools.product(["list", "observe"], ["none", "read"]):
        delay = delay_page(app_gateway, stack, "config/b" if right == "none" else "config/c")
        call = KeysObservation(client, client.on_key(verb, "config/").id)
        delay.wait()
        secured.change("acl", "set", "app", "config/a/", right)
        delay.open()
        listed = keys_in(call.ok()) if verb == "list" else call.next()
        assert listed == state[right == "none":], (verb, right)
        call.cancel()
        call.reply()


def test_a_right_that_is_revoked_during_a_listing_hides_no_keys(connect, secured, app_gateway,
                                                                stack):
    state = KeyStore(secured, "config/").fill([f"config/{n}" for n in range(4)])
    gateway = app_gateway
    gateway.page_limits, client = {"keys": 2}, connect(gateway.address)
    for verb, after in itertools.product(["list", "observe"], ["", "config/1"]):
        secured.change("acl", "set", "app", "config/", "read")
        gateway.pass_all()
        assert client.list("config/") == state
        delay = delay_page(gateway, stack, after)
        call = KeysObservation(client, client.on_key(verb, "config/").id)
        delay.wait()
        secured.change("acl", "set", "app", "config/", "none")
        delay.open()
        assert (call.reply().kind, call.states()) == ("permissionDenied", []), (verb, after)
