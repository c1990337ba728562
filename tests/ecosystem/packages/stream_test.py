"""The clients' streams: their framing, their number, and what happens if none can be opened.

The scenarios that take long run all three clients at once.
"""

import json
import sys
import time

import pytest

from balancers import balancer
from cell import ROOT, Cell, wait_for
from environment import IS_LONG
from gateway import Delay, Gateway, SlowLink, in_front_of
from http_api import Api, apis
from keys_driver import SHORT_TTL_MS
from late_proxy import LateProxy

sys.path.insert(0, str(ROOT / "tests/ecosystem/releases"))
import released  # noqa: E402

GOING_AWAY = 1001
FEW_DESCRIPTORS = ["prlimit", "--nofile=64"]


def keep_their_locks(grants, seconds):
    time.sleep(max(0, seconds))  # a lost grant stays lost
    calls = [grant.call("held") for grant in grants]
    lost = [call for call in calls if call.ok() != "true"]
    assert not lost, (len(lost), lost[0].driver)


# -- framing ---------------------------------------------------------------------------------------

def test_messages_may_have_any_size(connect, gateway, store, prefix):
    """A frame's length takes more bytes from 126 and from 65536. The sizes of the requests and of
    the responses pass both limits byte by byte."""
    client, key = connect(gateway.address), prefix + "key"
    (stored,) = store.commit({key: b"value"})
    for size in *range(120, 130), *range(65530, 65540):
        gateway.intercept("key", lambda _, forward, size=size: (
            200, forward()[1].ljust(size - len("10 200\n"))))
        assert client.get(key) == stored
    gateway.intercept("key", lambda *_: (404, b'{"error":{"code":"notFound","message":""}}'))
    for size in range(60, 130):
        assert client.get("k" * size) is None
    gateway.pass_all()
    for size in range(48_900, 49_140, 3):  # in base64, the next size has 4 more bytes
        client.put(key, bytes(size)).ok()
    sizes = [len(each.path) + len(each.body) for each in gateway.requests_to("txn")]
    assert min(sizes) < 65536 - 20 < 65536 < max(sizes)


@pytest.mark.parametrize("fragment_bytes, value", [(1, b"short"), (200, bytes(range(256)) * 200)],
                         ids=["bytes", "pieces"])
def test_fragments_are_joined_and_control_frames_may_come_between_them(
        connect, gateway, store, prefix, fragment_bytes, value):
    gateway.fragment_bytes = fragment_bytes
    client, key = connect(gateway.address), prefix + "key"
    client.hold(prefix + "lock").put(key, value).ok()
    assert client.get(key) == store.get(key) and store.value(key) == value
    gateway.wait_until_read()
    assert len(gateway.requests_to("txn")) == len(gateway.requests_to("key")) == 1


def test_a_client_reconnects_after_a_proxys_close_frame(connect, gateway, store, prefix):
    client, key = connect(gateway.address), prefix + "config/key"
    grant, observation = client.hold(prefix + "lock"), client.observe(prefix + "config/")
    assert observation.next() == []
    gateway.intercept("txn", delay := Delay(is_applied=True))
    write = grant.put(key, b"once")
    delay.wait()
    gateway.pass_all()
    streams = gateway.streams
    for stream in streams:
        stream.send_close_frame(GOING_AWAY)
    assert int(write.ok()) == store.get(key).revision and store.writes(key) == 1
    wait_for(lambda: not any(each.is_open for each in streams), "the client closes them too")
    delay.end()
    assert observation.next() == [store.get(key)]
    store.commit({key: b"later"})
    assert observation.next() == [store.get(key)] and grant.held()


# -- no stream -------------------------------------------------------------------------------------

def expect_both_causes(clients):
    for call in [call for client in clients
                 for call in (client.lock("any"), client.on_key("get", "any"))]:
        kind, text = call.reply(20)  # it doesn't wait for its 30 s
        assert kind != "ok" and "0.10.0" in text and "WebSocket" in text, (call.driver, kind, text)


def test_the_error_names_both_causes_if_a_node_has_no_such_route(connect_all, gateway):
    error = {"code": "notFound", "message": "there is no such route"}
    gateway.rejection = 404, json.dumps({"error": error}).encode()
    expect_both_causes(connect_all(gateway.address))


@pytest.mark.skipif(not IS_LONG, reason="only with ./dev test --long")
def test_the_error_names_both_causes_at_a_node_without_streams(connect_all, stack):
    old = stack.enter_context(Cell(nodes=1, start=False))
    old.nodes[1].program = released.build_of(released.PREVIOUS) / "daemon/holdfastd"
    old.start()
    old.wait_leader(timeout=60)
    expect_both_causes(connect_all(old.endpoints))


def test_the_error_names_both_causes_behind_a_proxy_that_drops_the_upgrade(
        connect_all, cell, stack, tmp_path):
    expect_both_causes(connect_all(stack.enter_context(balancer("plain_nginx", cell, tmp_path))))


def test_one_endpoint_with_streams_is_enough(connect_all, new_gateway, prefix):
    *old, new = gateways = [new_gateway() for _ in range(3)]
    for gateway in old:
        gateway.rejection = 404, b'{"error":{"code":"notFound","message":"no such route"}}'
    for client in connect_all(",".join(each.address for each in gateways)):
        client.hold(prefix + "lock").release().ok()
    assert new.changes


# -- the number of streams -------------------------------------------------------------------------

def endpoints_of(gateways):
    return ",".join(each.address for each in gateways)


def test_500_waiters_and_1000_observers_use_two_streams_to_each_node(start, cell, api, name, stack):
    proxies = [stack.enter_context(LateProxy(node.address)) for node in cell.nodes.values()]
    client = start(endpoints_of(proxies), under=FEW_DESCRIPTORS)
    rival = api.open(ttlMs=600_000)
    rival.hold(name)
    waiters = [client.lock(name, ttl=600_000, shared=1, **{"async": 1}) for _ in range(500)]
    observations = [client.observe(name + "/election") for _ in range(1000)]
    wait_for(lambda: api.get("lock", name=name).ok()["waiterCount"] == 500, "all are queued", 90)
    assert {each.next() for each in observations} == {None}
    rival.close()
    assert all(waiter.token for waiter in waiters)
    client.campaign(name + "/election", "a", ttl=600_000).ok()
    assert {each.next().value for each in observations} == {b"a"}
    # On a busy machine, a node can seem unresponsive for long enough to be dialled once more.
    wait_for(lambda: max(each.open for each in proxies) <= 2, "no further stream is open", 5)
    assert max(each.accepted for each in proxies) < 10


@pytest.mark.parametrize("fault", ["kill", "pause"])
def test_changes_go_to_the_leader_and_a_failover_needs_no_new_connection(connect_all, stack, fault):
    cell = stack.enter_context(Cell(nodes=3, args=["--election", "1s"]))
    leader = cell.wait_leader(timeout=60)
    cell.wait_caught_up(60)
    followers = in_front_of(cell, stack)
    leading = followers.pop(leader)
    clients = connect_all(endpoints_of([*followers.values(), leading]))
    grants = [client.hold(client.language, ttl=8000) for client in clients]
    for gateway in *followers.values(), leading:
        wait_for(lambda each=gateway: len(each.streams) == len(clients), "all are connected")
        gateway.wait_until_read()
    for client in clients:
        client.hold("before").release().ok()
    assert sum(each.body.get("lock") == "before" and each.verb == "release"
               for each in leading.changes) == len(clients)

    getattr(cell, fault)(leader)
    for client in clients:
        client.hold("after").release().ok()
    keep_their_locks(grants, 8)
    assert [len(each.connections) for each in followers.values()] == [len(clients)] * 2
    successor = Api(cell.nodes[cell.wait_leader(other_than=leader)].address)
    for grant in grants:
        successor.get("verify", name=grant.driver.language, token=grant.token).ok()


def test_an_unreachable_leader_causes_no_warning(connect_all, cell, prefix, stack):
    """The followers forward the requests."""
    leader, *followers = apis(cell)
    unreachable = stack.enter_context(Gateway(leader.address))
    unreachable.freeze()
    for client in connect_all(endpoints_of([unreachable, *followers])):
        for _ in range(5):
            client.hold(prefix + "lock").release().ok()
        assert client.get(prefix + "key") is None and not client.logged, client


def test_renewals_do_not_queue_behind_writes_on_a_slow_link(connect_all, gateways, prefix):
    """These writes take 7 s at 2 Mbit/s, and none is large enough to wait for a turn."""
    clients = connect_all(lambda language: gateways[language].address)
    grants = {f"{prefix}{client.language}/{n}": client.lock(f"{prefix}{client.language}/{n}",
                                                            ttl=SHORT_TTL_MS)
              for client in clients for n in range(120)}
    assert all(grant.token for grant in grants.values())
    for gateway in gateways.values():
        gateway.link = SlowLink(2_000_000 / 8)
    for write in [grant.put(key, b"a" * 11_000) for key, grant in grants.items()]:
        write.ok()
    keep_their_locks(grants.values(), 0)
