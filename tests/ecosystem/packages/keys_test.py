"""The main scenarios of the Go, Node and Java clients' keys.

With --long, they also run against a cell in which only one node has been upgraded from the previous
release. The files keys_*_test.py have the other scenarios.
"""

import contextlib
import sys

import pytest

from cell import ROOT, Cell, wait_for
from environment import IS_LONG
from gateway import Delay, in_front_of
from key_store import MAX_OPERATIONS, KeyStore
from keys_driver import Key, revisions_of

sys.path.insert(0, str(ROOT / "tests/ecosystem/releases"))
import released  # noqa: E402

CURRENT = "daemon/holdfastd"
MAX_VALUE_BYTES, MAX_TXN_BYTES = 64 * 1024, 512 * 1024
# Two of them decode to the same string, and some decoders drop a byte order mark.
VALUES = [b"", b"\xff", b"\xfe", bytes(range(256)), '\ufeff\0<é😀>"\\'.encode(),
          b'{"base64":"AA=="}', b"\x01" * MAX_VALUE_BYTES, b"\x80" * MAX_VALUE_BYTES]


@pytest.fixture(scope="module", name="daemon", params=["current", "mixed"])
def fixture_daemon(request):
    """The program of all nodes but the first."""
    if request.param == "current":
        return CURRENT
    if not IS_LONG:
        pytest.skip("only with ./dev test --long")
    return released.build_of(released.PREVIOUS) / "daemon/holdfastd"


@contextlib.contextmanager
def cell_of(daemon, election):
    with Cell(nodes=3, args=["--election", election], start=False) as cell:
        cell.nodes[2].program = cell.nodes[3].program = daemon
        cell.start()
        if cell.wait_leader(timeout=60) == 1 and daemon != CURRENT:
            cell.wait_caught_up()
            cell.change("leader", "transfer", 2)
        yield cell


@pytest.fixture(scope="module", name="cell")
def fixture_cell(daemon):
    with cell_of(daemon, "3s") as cell:
        yield cell


@pytest.fixture(name="client")
def fixture_client(connect, follower_first):
    return connect(follower_first)


def expect_limit(write, limit):
    reply = write.reply()
    assert reply.kind == "resourceExhausted" and str(limit) in reply.text, reply


# -- reads and writes ------------------------------------------------------------------------------

def test_any_bytes_are_stored_read_listed_and_observed(client, store, prefix):
    key, observation = prefix + "a/../😀 #?", client.observe(prefix)
    assert client.get(key) is None and client.list(prefix) == observation.next() == []
    for value in VALUES:
        written = Key(key, value, int(client.put(key, value).ok()))
        assert store.get(key) == client.get(key) == written
        assert client.list(prefix) == observation.next() == [written]
        assert client.text(key) == value.decode(errors="replace")
    for _ in range(2):  # deleting a missing key succeeds
        client.delete(key).ok()
        assert store.get(key) is client.get(key) is None
    assert observation.next() == []


def test_strings_are_stored_as_utf8(client, store, prefix):
    text, grant = "\ufeff\0é😀\n", client.hold(prefix + "lock")
    client.put(prefix + "put", text).ok()
    client.commit({prefix + "commit": text}).ok()
    grant.publish(prefix + "publish", text).ok()
    assert [key.value for key in store.list()] == [text.encode()] * 3


def test_a_prefix_matches_the_start_of_a_name(client, store, prefix):
    one, ten, two = store.fill([prefix + name for name in ("1", "10", "2")])
    assert client.list(prefix + "1") == client.observe(prefix + "1").next() == [one, ten]
    assert client.get(prefix + "1") == one and client.list(prefix + "1/") == []
    longest = prefix + "n" * (512 - len(prefix.encode()))
    *_, last = store.commit({longest: b""})
    assert client.list(longest) == [last] and client.list(prefix) == [one, ten, two, last]


def test_an_invalid_name_or_prefix_is_an_error(client, store, prefix):
    for name in "/app/", "/", prefix + "/a", prefix + "a\nb", prefix + "n" * 512:
        calls = [client.on_key("get", name), client.put(name, b""), client.delete(name),
                 client.commit({prefix + "a": b""}, revisions={name: 0}),
                 client.on_key("list", name), client.observe(name)]
        assert [call.reply().kind for call in calls] == ["invalidArgument"] * len(calls), name
    for call in client.on_key("get", ""), client.put("", b""), client.put(prefix, b""):
        assert call.reply().kind == "invalidArgument"
    assert store.list() == []


def test_a_commit_is_all_or_nothing_and_returns_each_written_keys_revision(client, store, prefix):
    a, b, old, missing = (prefix + name for name in ("a", "b", "old", "missing"))
    (before,) = store.commit({old: b"old"})
    for conditions in ({old: 0}, {old: before.revision + 1}, {missing: before.revision},
                       {old: before.revision, a: 0, missing: 1}):
        assert client.commit({a: b"1", b: b"2"}, [old], conditions).reply().kind == "conflict"
        assert client.commit(revisions=conditions).reply().kind == "conflict"
    assert client.commit({a: b"1"}, [a]).reply().kind == "invalidArgument"
    assert revisions_of(client.commit(revisions={old: before.revision})) == {}
    assert store.list() == [before]

    revisions = revisions_of(client.commit({b: b"\xff", a: b"1"}, [old, missing],
                                           {old: before.revision, a: 0}))
    assert store.list() == [Key(a, b"1", revisions[a]), Key(b, b"\xff", revisions[b])]
    assert revisions.keys() == {a, b}


def test_names_of_javascripts_own_properties_are_ordinary_keys(client, store):
    names = ["__proto__", "constructor"]
    revisions = revisions_of(client.commit(dict.fromkeys(names, b"a")))
    assert revisions == {name: store.get(name).revision for name in names}
    assert client.commit(delete=names, revisions={"__proto__": 0}).reply().kind == "conflict"
    client.commit(delete=names, revisions=revisions).ok()


def test_one_of_many_concurrent_compare_and_sets_wins(client, store, prefix):
    key = prefix + "winner"
    with client.together():
        calls = [client.commit({key: b"%d" % n}, revisions={key: 0}) for n in range(20)]
    kinds = [call.reply().kind for call in calls]
    assert sorted(kinds) == ["conflict"] * 19 + ["ok"]
    assert store.value(key) == b"%d" % kinds.index("ok") and store.writes(key) == 1


# -- limits ----------------------------------------------------------------------------------------

def puts(prefix, count, value=b""):
    return {f"{prefix}{n}": value for n in range(count)}


@pytest.mark.parametrize("is_guarded", [False, True], ids=["client", "grant"])
def test_a_write_over_a_limit_fails_with_that_limit(client, store, prefix, is_guarded):
    """The second write of each pair also exceeds a limit of the HTTP request."""
    writer = client.hold(prefix + "lock") if is_guarded else client
    largest = "\x01" * MAX_VALUE_BYTES  # JSON would escape each byte as six
    for value in "é" * (MAX_VALUE_BYTES // 2) + "a", bytes(2 << 20):
        expect_limit(writer.put(prefix + "a", value), MAX_VALUE_BYTES)
        expect_limit(writer.commit({prefix + "a": b"", prefix + "b": value}), MAX_VALUE_BYTES)
    for count in 8, 20:
        expect_limit(writer.commit(puts(prefix, count, largest)), MAX_TXN_BYTES)
    for count in MAX_OPERATIONS + 1, 4000:
        expect_limit(writer.commit(puts(prefix, count)), MAX_OPERATIONS)
    assert store.list() == []
    writer.commit(puts(prefix, 7, largest)).ok()
    assert [key.value for key in store.list()] == [largest.encode()] * 7


def test_each_condition_and_each_guarded_lock_uses_an_operation(client, store, prefix):
    grant = client.hold(prefix + "first", also=prefix + "second")
    for writer, room in (client, MAX_OPERATIONS - 1), (grant, MAX_OPERATIONS - 3):
        before, condition = store.list(), {prefix + "missing": 0}
        expect_limit(writer.commit(puts(prefix, room + 1), revisions=condition), MAX_OPERATIONS)
        assert store.list() == before
        assert len(revisions_of(writer.commit(puts(prefix, room), revisions=condition))) == room
    assert grant.held()


# -- grants ----------------------------------------------------------------------------------------

WRITES = {"put": lambda grant, key: grant.put(key, b"deposed"),
          "delete": lambda grant, key: grant.delete(key),
          "commit": lambda grant, key: grant.commit({key: b"deposed"}),
          "false condition": lambda grant, key: grant.commit({key: b"deposed"}, revisions={key: 0}),
          "publish": lambda grant, key: grant.publish(key, b"deposed"),
          "publishing commit": lambda grant, key: grant.commit(publish={key: b"deposed"})}


def test_no_write_passes_after_a_forced_release(client, store, prefix):
    """With the long TTL, only the cell knows of the loss when the write is sent."""
    key = prefix + "checkpoint"
    for kind, write in WRITES.items():
        grant = client.hold(prefix + kind)
        written = Key(key, b"held", int(grant.put(key, b"held").ok()))
        store.force_release(prefix + kind)
        successor = client.hold(prefix + kind)
        assert write(grant, key).reply().kind == "lost", kind
        assert store.get(key) == written, kind
        assert not grant.held() and grant.put(key, b"again").reply().kind == "lost"
        successor.put(key, b"successor").ok()


@pytest.mark.parametrize("options", [{"also": "second"}, {"shared": 1}, {"capacity": 2}], ids=str)
def test_each_lock_of_any_grant_guards_its_writes(client, store, prefix, options):
    name, key = prefix + "first", prefix + "checkpoint"
    options = {"also": prefix + "second"} if "also" in options else options
    grant = client.hold(name, **options)
    grant.put(key, b"held").ok()
    store.force_release(options.get("also", name))
    assert grant.put(key, b"deposed").reply().kind == "lost" and store.value(key) == b"held"


def test_a_conflict_leaves_the_grant_held(client, store, prefix):
    key, grant = prefix + "checkpoint", client.hold(prefix + "lock")
    first = int(grant.put(key, b"1").ok())
    assert grant.commit({key: b"2"}, revisions={key: 0}).reply().kind == "conflict"
    second = revisions_of(grant.commit({key: b"3"}, revisions={key: first}))[key]
    assert grant.held() and grant.list(prefix) == [grant.get(key)] == [Key(key, b"3", second)]
    grant.release().ok()
    assert store.value(key) == b"3"


def test_only_published_keys_end_with_their_grant(client, store, prefix):
    put, committed, rejected, plain = (prefix + name for name in "abcd")
    grant = client.hold(prefix + "lock")
    for key in put, committed:
        grant.publish(key, b"\xffstarting").ok()
        assert store.value(key) == b"\xffstarting"
    expect_limit(grant.publish(rejected, bytes(MAX_VALUE_BYTES + 1)), MAX_VALUE_BYTES)
    grant.put(put, b"ready").ok()
    grant.commit(dict.fromkeys([committed, rejected, plain], b"ready")).ok()
    assert [key.value for key in store.list()] == [b"ready"] * 4
    grant.release().ok()
    assert [key.name for key in store.list()] == [rejected, plain]

    successor = client.hold(prefix + "lock")  # it must not inherit what was published
    successor.put(put, b"permanent").ok()
    successor.release().ok()
    client.call("close").ok()
    assert [key.name for key in store.list()] == [put, rejected, plain]


def test_a_transaction_publishes_together_with_its_other_parts(client, store, prefix):
    epoch, master, old, standby = (prefix + name for name in ("epoch", "master", "old", "standby"))
    store.commit({old: b""})
    grant = client.hold(prefix + "lock")
    revisions = revisions_of(grant.commit({epoch: b"1"}, [old], {master: 0}, {master: b"\xff"}))
    assert store.list() == [Key(epoch, b"1", revisions[epoch]),
                            Key(master, b"\xff", revisions[master])]
    grant.commit(publish={standby: "é"}).ok()
    grant.put(master, b"changed").ok()
    assert store.value(standby) == "é".encode()
    grant.release().ok()
    assert [key.name for key in store.list()] == [epoch]


def test_one_of_many_grants_creates_an_ephemeral_key(client, store, prefix):
    key, grants = prefix + "master", [client.hold(f"{prefix}{n}") for n in range(8)]
    with client.together():
        calls = [grant.commit(revisions={key: 0}, publish={key: grant.id}) for grant in grants]
    kinds = [call.reply().kind for call in calls]
    assert sorted(kinds) == ["conflict"] * 7 + ["ok"]
    winner, loser = grants.pop(kinds.index("ok")), grants.pop()
    for grant in grants:
        grant.release().ok()
    assert store.value(key) == winner.id.encode() and store.writes(key) == 1
    winner.release().ok()
    assert store.get(key) is None
    loser.put(key, b"permanent").ok()  # its conflict has published nothing
    loser.release().ok()
    assert store.value(key) == b"permanent"


def test_an_invalid_publishing_transaction_writes_nothing(client, store, prefix):
    a, b, grant = prefix + "a", prefix + "b", client.hold(prefix + "lock")
    for write in (client.commit({a: b""}, publish={b: b""}), client.commit(publish={b: b""}),
                  grant.commit({a: b""}, publish={a: b""}),
                  grant.commit(delete=[a], publish={a: b""}), grant.commit(publish={prefix: b""})):
        assert write.reply().kind == "invalidArgument"
    expect_limit(grant.commit(publish={a: bytes(2 << 20)}), MAX_VALUE_BYTES)
    expect_limit(grant.commit(publish=puts(prefix, 20, bytes(MAX_VALUE_BYTES))), MAX_TXN_BYTES)
    expect_limit(grant.commit(publish=puts(prefix, 4000)), MAX_OPERATIONS)
    assert store.list() == [] and grant.held()


def test_a_grant_forgets_a_published_key_once_it_has_deleted_it(client, store, prefix):
    deleted, committed, kept = (prefix + name for name in "abc")
    grant = client.hold(prefix + "lock")
    grant.commit(publish=dict.fromkeys([deleted, committed, kept], b"")).ok()
    grant.delete(deleted).ok()
    grant.commit(delete=[committed]).ok()
    assert grant.commit(delete=[kept], revisions={kept: 0}).reply().kind == "conflict"
    assert grant.commit(revisions={kept: 0}, publish={kept: b""}).reply().kind == "conflict"
    grant.commit(dict.fromkeys([deleted, committed, kept], b"again")).ok()
    grant.release().ok()
    assert [key.name for key in store.list()] == [deleted, committed]


def test_a_plain_put_does_not_make_a_published_key_permanent(client, store, prefix, daemon):
    if daemon != CURRENT:
        pytest.skip("needs feature level 7")
    key, grant, other = prefix + "key", client.hold(prefix + "lock"), client.hold(prefix + "other")
    grant.publish(key, b"own").ok()
    for writer in client, other:
        assert writer.put(key, b"plain").reply().kind == "invalidArgument"
    assert store.value(key) == b"own" and other.held()
    grant.release().ok()
    assert store.get(key) is None


def test_a_published_key_ends_with_a_lost_grant_or_a_closed_client(client, store, prefix):
    lost, closed = prefix + "lost", prefix + "closed"
    grants = [client.hold(name) for name in (lost, closed)]
    for grant, key in zip(grants, (lost, closed)):
        grant.publish(key, b"").ok()
    store.force_release(lost)
    assert grants[0].release().reply().kind != "ok"
    wait_for(lambda: store.get(lost) is None, "the lost grant's key is deleted", 60)
    assert store.get(closed)
    client.call("close").ok()
    assert store.list() == []
    for call in client.put(closed, b""), client.on_key("get", lost), client.on_key("list", prefix):
        assert call.reply().kind == "closed"


# -- observers and registrations -------------------------------------------------------------------

def test_an_observer_reports_changes_of_its_keys_and_ignores_locks(client, store, prefix):
    a, b, c = (prefix + name for name in "abc")
    observation = client.observe(prefix)
    assert observation.next() == []
    assert store.commit({b: b"1"}) == observation.next()
    session = store.api.open()
    for name in a, b:  # their events have the same names as those of the keys
        session.hold({"name": name, "kind": "election"}, value="a leader")
    session.post("txn", then=[["put", prefix.rstrip("/"), "outside the prefix"]]).ok()
    session.close().ok()
    for change in {"put": {c: b"2", a: b"3"}}, {"put": {b: b"1"}}, {"delete": [a, b, c]}:
        store.commit(**change)
        store.expect_latest(observation)
    assert len(observation.states()) == len(store.history)
    observation.cancel()
    assert observation.reply().kind == "cancelled"


def test_a_second_process_with_the_same_key_waits_for_the_first(client, connect, cell, store,
                                                                prefix):
    key, observation = prefix + "worker", client.observe(prefix)
    assert observation.next() == []
    first = client.register(key, "first é")
    token = first.expect_work()
    assert store.value(key) == "first é".encode() and observation.next() == store.list()
    election = store.lock(key)
    assert election["kind"] == "election" and not election["value"]
    assert [int(holder["token"]) for holder in election["holders"]] == [token]

    second = connect(cell.endpoints).register(key, "second")
    store.api.wait_waiters(key)
    first.cancel()
    first.expect_stop_signal()
    first.put(key, b"draining").ok()  # it stays registered until its work returns
    assert store.value(key) == b"draining" and second.states() == []
    first.finish()
    first.expect_shutdown()
    assert second.expect_work() > token
    client.call("close").ok()
    assert store.value(key) == b"second" and not client.warnings("won't campaign again")


def test_ten_thousand_keys_are_listed_and_observed(connect_all, follower_first, store, prefix):
    names = [f"{prefix}{n:05}" for n in range(10_000)]
    state, clients = store.fill(names, b"value"), connect_all(follower_first)
    observations = [client.observe(prefix) for client in clients]
    for client, observation in zip(clients, observations):
        for reported in client.list(prefix), observation.next():
            assert store.history[store.moment_of(reported)] is state
    for n in range(3):
        store.commit({names[n]: b"changed", names[-1 - n]: b"changed"}, [names[5000 + n]])
    for observation in observations:
        store.expect_latest(observation)


# -- failover --------------------------------------------------------------------------------------

def test_a_commit_during_a_failover_is_applied_exactly_once(connect_all, daemon, prefix, stack):
    """Each client makes four writes, with and without a guard. The leader has applied two of them
    when it dies, and has proposed the others to followers that are paused."""
    cell = stack.enter_context(cell_of(daemon, "1s"))
    store, leader = KeyStore(cell, prefix), cell.wait_leader()
    gateways = in_front_of(cell, stack)
    followers = [i for i in cell.nodes if i != leader]
    clients = connect_all(",".join(gateways[i].address for i in [*followers, leader]))
    observations = [client.observe(prefix) for client in clients]
    assert [each.next() for each in observations] == [[]] * len(clients)
    applied, unsent, proposed = (Delay(is_applied=True, is_lost=True), Delay(is_lost=True),
                                 Delay(is_applied=True, is_lost=True))

    def rule(request, forward):
        def to_leader():
            return forward(cell.nodes[leader].address)
        if not cell.nodes[leader].running:
            return forward()
        if b"applied" in request.body:
            return applied(request, to_leader)
        return unsent(request, lambda: proposed(request, to_leader))

    def wait_for_each_write(delay):
        wait_for(lambda: len({each.session for each in delay.requests}) == 2 * len(clients),
                 "each write arrives", 60)
    for gateway in gateways.values():
        gateway.intercept("txn", rule)
    writes = {}
    for client in clients:
        for moment in "applied", "proposed":
            key = f"{prefix}{client.language}/{moment}"
            writes[key] = client.commit({key: b""})
            guarded = key + "/guarded"
            writes[guarded] = client.hold(key).commit({guarded: b""}, revisions={guarded: 0})
    wait_for_each_write(applied)
    wait_for_each_write(unsent)
    assert len(store.list()) == 2 * len(clients)
    for i in followers:
        cell.pause(i)
    unsent.open()
    wait_for_each_write(proposed)  # without a quorum, the leader responds with 503
    cell.kill(leader)
    for i in followers:
        cell.resume(i)
    applied.end()
    proposed.end()

    for key, write in writes.items():
        assert revisions_of(write) == {key: store.get(key).revision} and store.writes(key) == 1, key
    final = store.list()
    for observation in observations:
        while (state := observation.next()) != final:
            assert set(state) < set(final), observation.driver
