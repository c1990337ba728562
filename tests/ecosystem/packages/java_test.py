"""The Java client's own sockets, TLS checks and threads."""

import os
import pathlib
import socket
import ssl

import pytest

from cell import own_address, wait_for
from gateway import Gateway
from installed import DRIVERS, beside, run
from locks_test import holders
from secured import Ca


@pytest.fixture(name="language")
def fixture_language():
    return "java"


def descriptors_of(client):
    """Like anon_inode:[eventpoll] or socket:[12345]."""
    paths = pathlib.Path(f"/proc/{client.process.pid}/fd").iterdir()
    return [os.path.basename(os.path.realpath(path)) for path in paths]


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


def test_a_closed_client_leaves_no_descriptors(start, cell, name):
    client = start(cell.endpoints)
    client.call("describe", name=name).ok()
    client.hold(name)
    assert "anon_inode:[eventpoll]" in descriptors_of(client)
    sockets = sum(each.startswith("socket:") for each in descriptors_of(client))
    client.call("close").ok()
    wait_for(lambda: "anon_inode:[eventpoll]" not in descriptors_of(client), "the selector closes")
    assert sum(each.startswith("socket:") for each in descriptors_of(client)) <= sockets - 2


def test_a_close_cancels_a_pending_handshake(start, name, stack):
    silent = stack.enter_context(socket.create_server((own_address(), 0)))
    silent.settimeout(60)
    client = start("https://{}:{}".format(*silent.getsockname()))
    client.call("describe", name=name)
    connection = stack.enter_context(silent.accept()[0])
    connection.settimeout(20)  # a dial times out after 30 s
    assert connection.recv(4096)
    client.call("close").ok()
    while connection.recv(4096):
        pass


def test_a_slow_handshake_delays_no_other_connection(commands, api, name, tmp_path):
    program = beside(commands("java")[0], DRIVERS / "SlowHandshake.java")
    run(*program, api.address, name, cwd=tmp_path)


def test_a_client_that_is_named_like_the_host_does_not_pass_for_a_node(
        start, api, name, stack, tmp_path):
    ca = Ca(tmp_path / "ca")
    files = ca.signed_by_openssl("/CN=locks", "basicConstraints=CA:false")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(files.cert, files.key)
    gateway = stack.enter_context(Gateway(api.address, tls=(context, None)))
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
