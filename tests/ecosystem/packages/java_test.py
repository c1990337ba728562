"""What the Java package must work around in the JDK's HTTP client and futures."""

import itertools
import os
import socket
import ssl
import threading

import pytest

from cell import own_address, wait_for
from gateway import UNAVAILABLE, Change, Gateway
from locks_test import holders
from secured import Ca


@pytest.fixture(name="language")
def fixture_language():
    return "java"


def descriptors_of(client):
    return len(os.listdir(f"/proc/{client.process.pid}/fd"))


def test_no_call_and_no_loss_waits_for_the_common_pool(start, cell, api, name):
    client = start(f"{own_address()}:7299,{cell.endpoints}",
                   {"JAVA_TOOL_OPTIONS": "-XX:ActiveProcessorCount=4", "DRIVER_LOGGER": "prints"})
    client.call("hog").ok()
    healthy = client.hold(name, ttl=5000)
    burst = [client.lock(f"{name}{n}", ttl=600_000, **{"async": 1}) for n in range(40)]
    assert all(call.token for call in burst)
    overlong = client.hold(name + "x", max_hold=5000)
    client.hold(name + "x").release().ok()
    overlong.lost.result(60)
    assert healthy.held(), client.logged
    assert healthy.token in client.call("describe", name=name).ok()
    client.call("close").ok()
    assert not holders(api, name) and any("maximum hold" in line for line in client.logged)


def test_callbacks_may_wait_for_the_client(start, cell, api, name):
    """On the package's own thread they would wait for themselves, and stop all renewals."""
    start(cell.endpoints).call("callbacks", name=name).ok()
    assert not holders(api, name + "0")


def test_dialling_anew_leaves_no_descriptors_to_the_collector(start, api, name, stack):
    gateway = stack.enter_context(Gateway(api.address))
    client = start(gateway.address, {"JAVA_TOOL_OPTIONS": "-Xmn500m"})
    before = descriptors_of(client)

    def ask(calls, is_enough):
        """No attempt gets a response until is_enough() is true for one of them."""
        has_arrived = threading.Event()

        def rule(_, forward):
            if is_enough():
                has_arrived.set()
            return has_arrived.wait(60) and forward()
        gateway.rule = rule
        for call in [client.call("describe", name=name) for _ in range(calls)]:
            call.ok()
    arrivals = itertools.count(1)
    ask(12, lambda: next(arrivals) == 12)
    pooled = set(gateway.connections)
    ask(1, lambda: gateway.serving.connection not in pooled)
    wait_for(lambda: descriptors_of(client) < before + 8,
             "an overdue try closes the idle connections", 20)


def test_a_handshake_that_is_given_up_leaves_no_connection(start, name, stack):
    silent = stack.enter_context(socket.create_server((own_address(), 0), backlog=256))
    silent.settimeout(60)
    client = start("https://{}:{}".format(*silent.getsockname()))
    calls = [client.call("describe", name=name) for _ in range(30)]
    accepted = [stack.enter_context(silent.accept()[0]) for _ in calls]
    for call in calls:
        call.cancel()
    for connection in accepted:
        connection.settimeout(20)
        while connection.recv(4096):
            pass


def test_a_client_that_is_named_like_the_host_does_not_pass_for_a_node(
        start, api, name, stack, tmp_path):
    ca = Ca(tmp_path / "ca")
    files = ca.signed_by_openssl("/CN=locks", "basicConstraints=CA:false")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(files.cert, files.key)
    gateway = stack.enter_context(Gateway(api.address))
    accept = gateway.get_request

    def accept_tls():
        connection, peer = accept()
        return context.wrap_socket(connection, server_side=True), peer
    gateway.get_request = accept_tls
    host, port = gateway.address.split(":")
    (tmp_path / "hosts").write_text(f"{host} locks\n")
    client = start(f"locks:{port}", {
        "HOLDFAST_CACERT": ca.file,
        "JAVA_TOOL_OPTIONS": f'"-Djdk.net.hosts.file={tmp_path}/hosts"'})
    assert "certificate isn't for locks" in client.lock(name).reply().text


def test_a_holder_outlasts_the_name_in_its_url(start, api, name, tmp_path):
    host, port = api.address.split(":")
    hosts = tmp_path / "hosts"
    hosts.write_text(f"{host} locks\n")
    client = start(f"http://locks:{port}", {
        "JAVA_TOOL_OPTIONS": f'"-Djdk.net.hosts.file={hosts}" -Dsun.net.inetaddr.ttl=0'})
    grant = client.hold(name, ttl=6000)
    hosts.write_text("")
    with pytest.raises(TimeoutError):
        grant.lost.result(6)


def test_waiters_poll_rarely_while_an_opening_lacks_a_descriptor(start, api, name, stack):
    """An opening fails after 30 s, whereas a waiter keeps its place in the queue without a poll."""
    gateway = stack.enter_context(Gateway(api.address))
    client = start(gateway.address, under=["prlimit", "--nofile=48"])
    holder = client.hold(name, ttl=600_000)
    calls = [client.lock(name, ttl=600_000, shared=1) for _ in range(12)]
    wait_for(lambda: client.call("describe", name=name).ok().startswith("12 "), "all are queued")
    wait_for(lambda: len({each.session for each in gateway.changes if each.wait_ms > 100}) == 12,
             "all have started a long poll")
    since, is_short = len(gateway.changes), threading.Event()

    def short_polls() -> list[Change]:
        return [each for each in gateway.changes[since:] if each.wait_ms <= 100]

    def pauses() -> list[float]:
        polls = sorted((each.session, each.arrived) for each in short_polls())
        return [later - earlier for (one, earlier), (other, later) in itertools.pairwise(polls)
                if one == other]

    # The openings take all descriptors. Then they fail quickly, so the starved ones never finish.
    gateway.rule = lambda step, forward: (
        is_short.wait(60) and UNAVAILABLE if step == "open" else forward())
    calls += [client.lock(name, ttl=600_000, shared=1) for _ in range(40)]
    wait_for(short_polls, "descriptors are short")
    is_short.set()
    wait_for(lambda: max(pauses(), default=0) > 3, "a waiter pauses, and then polls again", 25)
    gateway.rule = lambda step, forward: forward()
    holder.release().ok()
    assert all(call.token for call in calls)
