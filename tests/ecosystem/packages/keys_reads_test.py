"""Lists and observers whose pages are short, slow, or from different moments or cells."""

import collections
import itertools
import json

import pytest

from cell import wait_for
from cell_fixtures import cell_fixture
from gateway import Delay, LateResponse, SlowLink
from key_store import KeyStore
from keys_driver import keys_in

stray = cell_fixture(nodes=1, scope="module")
COMPACTED = 410, b'{"error":{"code":"compacted","message":"the events are gone"}}'


@pytest.fixture(name="client")
def fixture_client(connect, gateway):
    return connect(gateway.address)


def change_after_each_page(gateway, changes):
    """Makes the next of these changes whenever the node has served a page of keys or events."""
    def rule(step, forward):
        response = forward()
        if step.startswith(("keys?", "events?")) and (change := next(changes, None)):
            change()
        return response
    gateway.rule = rule


def listings(gateway):
    """An item for each listing. Consecutive attempts of its first page count once."""
    requests = [each for each in gateway.requests if each.route in ("keys", "events")]
    is_first = [each.route == "keys" and "limit" not in each.query and not each.query.get("after")
                for each in requests]
    return [key for key, _ in itertools.groupby(is_first) if key]


def test_reads_need_no_session(client, gateway, store, prefix):
    state = store.commit({prefix + "a": b""})
    assert [client.get(prefix + "a")] == client.list(prefix) == state
    assert client.observe(prefix).next() == state
    assert set(state) <= set(client.list(""))
    assert "open" not in gateway.steps
    assert not [each for each in gateway.requests if each.query.get("stale") == "true"]


# -- pages -----------------------------------------------------------------------------------------

@pytest.mark.parametrize("limit, size, count", [(3, 8, 2), (None, 127, 9)], ids=["short", "full"])
def test_a_page_of_events_that_ends_inside_a_transaction_is_not_reported(
        client, gateway, store, prefix, limit, size, count):
    names = [f"{prefix}{n:03}" for n in range(size)]
    store.fill([f"{prefix}large{n}" for n in range(3)], bytes(64_000))  # so it doesn't list again
    store.fill(names)
    gateway.page_limits, delay, pages = {"events": limit}, Delay(), []

    def rule(request, forward):
        response = delay(request, forward)
        pages.append(json.loads(response[1]))
        return response
    gateway.intercept("events", rule)
    observation = client.observe(prefix)
    delay.wait()
    for n in range(count):
        store.fill(names, b"%d" % n)
    delay.open()
    store.expect_latest(observation)
    assert any(page.get("more") and len(page["items"]) % size for page in pages)
    assert len(listings(gateway)) == 1


@pytest.mark.parametrize("verb", ["list", "observe"])
@pytest.mark.parametrize("count", [1, 3, 12])
def test_a_listing_shows_one_moment_although_its_pages_do_not(client, gateway, store, prefix, verb,
                                                              count):
    """Each transaction changes, creates and deletes keys on both the first and the last page. With
    12 of them, they continue while the client reads the events, whose pages end inside them."""
    def change(n):
        return lambda: store.commit(
            {f"{prefix}{end}{name}": b"\xff%d" % n for end in "az" for name in ("", n + 1)},
            [f"{prefix}{end}{n}" for end in "az"])
    store.fill([prefix + name for name in ("a", "a0", "m1", "m2", "m3", "m4", "m5", "z", "z0")])
    gateway.page_limits = {"keys": 3, "events": 5}
    changes = iter([change(n) for n in range(count)])
    change_after_each_page(gateway, changes)
    if verb == "list":
        store.moment_of(client.list(prefix), earliest=1)
    else:
        observation = client.observe(prefix)
        wait_for(lambda: len(store.history) == 2 + count, "all changes are made", 60)
        store.expect_latest(observation)
        store.moment_of(observation.next(), earliest=1)
    assert len(store.history) > 2


def test_a_change_right_after_a_listing_is_not_missed(client, gateway, store, prefix):
    store.commit({prefix + "a": b"old"})
    change_after_each_page(gateway, iter([lambda: store.commit({prefix + "a": b"new"})]))
    observation = client.observe(prefix)
    wait_for(lambda: len(store.history) == 3, "the change is made", 60)
    store.expect_latest(observation)


def test_a_list_starts_again_if_the_events_between_its_pages_are_compacted(client, gateway, store,
                                                                           prefix):
    names = [prefix + name for name in "abcd"]
    store.fill(names)
    gateway.page_limits = {"keys": 2}
    change_after_each_page(gateway, iter([lambda: store.commit({names[3]: b"new"}, names[:1])]))
    changing = gateway.rule

    def rule(step, forward):
        request, changed = gateway.serving.request, store.history[-1][-1]
        if request.route == "events" and int(request.query["after"]) < changed.revision:
            return COMPACTED
        return changing(step, forward)
    gateway.rule = rule
    store.moment_of(client.list(prefix), earliest=1)
    assert len(store.history) == 3


@pytest.mark.parametrize("limit", [1, 2, 3])
def test_names_beyond_the_basic_plane_keep_the_cells_order(client, gateway, store, prefix, limit):
    """In UTF-16, the emoji would come before U+E000 and U+FF5E."""
    state = store.fill([prefix + name for name in ("Z", "a", "é", "\ue000", "～", "😀", "😀～", "😀😀")])
    gateway.page_limits = {"keys": limit}
    observation = client.observe(prefix)
    assert client.list(prefix) == observation.next() == state
    store.commit({prefix + name: b"new" for name in ("～～", "😁", "～", "😀")}, [prefix + "😀～"])
    store.expect_latest(observation)


def test_a_list_of_two_megabytes_finishes_on_a_slow_link(connect_all, gateways, store, prefix):
    """Overlapping attempts would share the link, so that none of them would finish in time."""
    state = store.fill([f"{prefix}{n:02}" for n in range(32)], b"a" * 64_000, at_once=8)
    for gateway in gateways.values():
        gateway.link = SlowLink(2_000_000 / 8)
    clients = connect_all(lambda language: gateways[language].address)
    for call in [client.on_key("list", prefix) for client in clients]:
        assert store.history[store.moment_of(keys_in(call.ok()))] is state
        pages = gateways[call.driver.language].requests_to("keys")
        # On a busy machine, an attempt can be overdue before its response begins.
        assert max(collections.Counter(each.path for each in pages).values()) <= 3, call.driver


# -- observers -------------------------------------------------------------------------------------

def test_a_late_page_brings_back_no_older_state(connect, new_gateway, store, prefix):
    key, late = prefix + "key", LateResponse([new_gateway(), new_gateway()], "keys")
    store.commit({key: b"old"})
    observation = connect(late.endpoints).observe(prefix)
    late.wait()
    store.commit({key: b"new"})
    store.expect_latest(observation)
    late.end()
    store.commit({prefix + "last": b""})
    store.expect_latest(observation)


def test_a_slow_reader_gets_the_last_state_and_blocks_no_other_call(client, store, prefix):
    observation = client.observe(prefix, step=1)
    assert observation.next() == []
    for n in range(30):
        store.commit({prefix + "a": b"%d" % n, prefix + "b": b"%d" % n})
    assert client.list(prefix) == store.history[-1] and observation.states() == [[]]
    for _ in range(30):
        observation.step()
    store.expect_latest(observation)


@pytest.mark.parametrize("backlog", ["text", "binary", "empty", "locks"])
def test_an_observer_lists_again_instead_of_reading_a_long_backlog(client, gateway, store, prefix,
                                                                   backlog):
    key = prefix + "a"
    value = {"text": b"a" * 6000, "binary": b"\xff" * 6000}.get(backlog, b"")
    store.commit({key: value})
    gateway.page_limits = {"events": 3}
    observation = client.observe(prefix, step=1)
    assert observation.next() == store.history[-1]
    session = store.api.open(ttlMs=600_000)
    for n in range(40):
        if backlog == "locks":
            session.hold({"name": f"{key}{n}"})
        else:
            store.commit({key: value})
    state = store.commit({key: b"last"})
    observation.step()
    assert observation.next() == state
    assert len({each.query["after"] for each in gateway.requests_to("events")}) == 1


def test_an_observer_polls_instead_of_listing_again(client, gateway, store, prefix):
    store.commit({prefix + "a": b""})
    observation = client.observe(prefix)
    store.expect_latest(observation)
    pages = len(gateway.requests_to("keys"))
    for n in range(10):
        store.commit({prefix + "a": b"%d" % n})
        store.expect_latest(observation)
    assert len(gateway.requests_to("keys")) == pages
    assert len({each.path for each in gateway.requests_to("events")}) < 25
    client.call("close").ok()
    assert observation.reply().kind == "closed"


def test_a_page_without_a_rules_version_causes_no_listing(client, gateway, store, prefix):
    """During an upgrade, a follower forwards polls to a leader of 0.9.0."""
    def rule(_, forward):
        status, body = forward()
        page = json.loads(body)
        page.pop("rulesVersion", None)
        return status, json.dumps(page).encode()
    gateway.intercept("events", rule)
    store.commit({prefix + "a": b""})
    observation = client.observe(prefix)
    for n in range(3):
        store.expect_latest(observation)
        store.commit({prefix + "a": b"%d" % n})
    assert len(listings(gateway)) == 1


def test_an_empty_response_of_a_proxy_is_not_an_empty_result(client, gateway, store, prefix):
    state = store.commit({prefix + "a": b"a"})
    for route, read in (("key", lambda: [client.get(prefix + "a")]),
                        ("keys", lambda: client.list(prefix)),
                        ("keys", lambda: client.observe(prefix).next())):
        faults = [(200, b"{}"), (200, b"")]
        gateway.intercept(route, lambda _, forward, faults=faults: (
            faults.pop() if faults else forward()))
        assert read() == state and not faults


# -- other cells -----------------------------------------------------------------------------------

@pytest.mark.parametrize("route", ["key", "keys", "events"])
def test_a_response_of_another_cell_is_ignored(client, gateway, stray, store, prefix, route):
    """There, the key is missing, and another one exists."""
    KeyStore(stray, prefix).commit({prefix + "stray": b""})
    key = prefix + "own"
    state = store.commit({key: b"own"})
    assert client.list(prefix) == state
    strays = []
    gateway.intercept(route, lambda _, forward: forward(strays.pop()) if strays else forward())
    for read in lambda: [client.get(key)], lambda: client.list(prefix):
        strays[:] = [stray.endpoints] * 2
        assert read() == state
    strays[:] = [stray.endpoints] * 2
    observation = client.observe(prefix)
    wait_for(lambda: not strays or route == "key", "the other cell has responded", 60)
    store.commit({key: b"changed"})
    store.expect_latest(observation)
    store.moment_of(observation.next(), earliest=1)


def test_reads_wait_while_the_address_leads_to_another_cell(client, gateway, stray, store, prefix):
    (key,), own = store.commit({prefix + "own": b""}), gateway.node
    assert client.get(key.name) == key
    gateway.route(stray.endpoints)
    reads = [client.on_key("get", key.name), client.on_key("list", key.name)]
    with pytest.raises(TimeoutError):
        reads[0].reply(2)
    gateway.route(own)
    assert [keys_in(each.ok()) for each in reads] == [[key]] * 2
