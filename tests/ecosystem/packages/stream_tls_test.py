"""Streams of callers that a node rejects, and of holders whose certificates change or expire.

Each scenario runs all three clients at once.
"""

import time

import pytest

from cell import Cell, own_address, wait_for
from driver import LANGUAGES
from http_api import Api
from late_proxy import LateProxy
from secured import Ca, SecuredCell, by_openssl, fingerprint, holdfast, put_in_place, variables
from stream_test import keep_their_locks
from tls_test import issued

TTL_S = 5
AT_ONCE_S = 20  # less than the 30 s for which a call would retry


@pytest.fixture(scope="module", name="ca")
def fixture_ca(tmp_path_factory):
    return Ca(tmp_path_factory.mktemp("ca"))


@pytest.fixture(scope="module", name="cell")
def fixture_cell(ca):
    with SecuredCell(ca, nodes=1) as cell:
        cell.change("acl", "set", "admin", "", "admin")
        cell.change("acl", "set", "@tls:any", "", "use")
        wait_for(lambda: cell.lockctl("acl", "enable").returncode == 0, "the rules are enabled")
        yield cell


@pytest.fixture(name="files")
def fixture_files(ca, tmp_path):
    return holdfast.TLS(ca.file, tmp_path / "both.pem", tmp_path / "both.pem")


def renew(files, made):
    put_in_place(files.cert, made.cert, made.key)


# -- rejected callers ------------------------------------------------------------------------------

def expect_rejection(clients, code):
    """In a row, because a pause before the next connection must not delay a call."""
    began = time.monotonic()
    for _ in range(5):
        calls = [call for client in clients for call in (
            client.lock("any"), client.on_key("get", "any"), client.observe("any"))]
        for call in calls:
            assert call.reply(AT_ONCE_S).kind == code, (call.driver, call.reply())
            assert "WebSocket" not in call.reply().text, (call.driver, call.reply())
    assert time.monotonic() - began < AT_ONCE_S / 2


def test_a_caller_without_a_certificate_or_without_tls_fails_at_once(connect_all, ca, stack):
    """This cell has no access rules, which could admit such a caller."""
    address = stack.enter_context(SecuredCell(ca, nodes=1)).endpoints
    expect_rejection(connect_all(address, {"HOLDFAST_CACERT": ca.file}), "unauthenticated")
    _, code = Api(address, is_checked=False).once("GET", "/v1/locks").code
    expect_rejection(connect_all(address), code)


@pytest.mark.needs("mounts")
def test_a_caller_with_an_unknown_host_fails_at_once(start, stack, tmp_path):
    plain = stack.enter_context(Cell(nodes=1))
    plain.wait_leader()
    (tmp_path / "hosts").write_text(f"{own_address()} unknown.test\n")
    under = ["unshare", "-m", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"',
             tmp_path / "hosts"]
    client = start("unknown.test:" + plain.endpoints.rpartition(":")[2], under=under)
    reply = client.lock("any").reply(AT_ONCE_S)
    assert reply.kind == "failed" and "http-hosts" in reply.text and "WebSocket" not in reply.text


def test_a_holder_warns_that_its_renewal_is_denied(connect_all, cell, ca, prefix):
    clients = connect_all(cell.endpoints, variables(ca.client("demoted")))
    for client in clients:
        client.hold(prefix + client.language, ttl=TTL_S * 1000)
    cell.change("acl", "set", "demoted", prefix, "none")
    for client in clients:
        warning = wait_for(lambda client=client: client.logged, "it warns")[0]
        assert "overdue" in warning and "demoted" in warning, warning


def test_a_banned_caller_fails_at_once_until_the_ban_is_lifted(connect_all, cell, ca, prefix):
    env = variables(ca.client("banned"))
    connected = connect_all(cell.endpoints, env)
    for client in connected:
        client.hold(prefix + "lock").release().ok()
        assert client.get(prefix + "key") is None
    cell.change("acl", "set", "banned", "", "none")
    clients = connected + connect_all(cell.endpoints, env)
    expect_rejection(clients, "permissionDenied")
    cell.change("acl", "rm", "banned", "")
    for client in clients:
        wait_for(lambda each=client: each.put(prefix + "key", b"").reply().kind == "ok",
                 f"{client} is served again", AT_ONCE_S)


# -- certificates that change ----------------------------------------------------------------------

@pytest.fixture(name="counter")
def fixture_counter(cell):
    """It forwards to the node, and counts the connections."""
    with LateProxy(cell.endpoints) as proxy:
        yield proxy


@pytest.mark.needs("faketime")
def test_a_holder_keeps_its_lock_when_its_certificate_expires(
        connect_all, keys_command, counter, ca, files, prefix):
    """The node then asks it to retire every stream, including each replacement."""
    for language in LANGUAGES:
        keys_command(language)  # the build must not use up the certificate's lifetime
    lifetime_s = 12
    renew(files, ca.short_lived("expiring", lifetime_s))
    began = time.monotonic()
    clients = connect_all(counter.address, variables(files))
    grants = [client.hold(prefix + client.language, ttl=TTL_S * 1000) for client in clients]
    keep_their_locks(grants, began + lifetime_s + 2 * TTL_S - time.monotonic())
    for client, grant in zip(clients, grants):
        assert client.lock(prefix + "next").reply(AT_ONCE_S).kind == "unauthenticated", client
        grant.release().ok()
    assert counter.accepted <= len(clients) * (3 + (time.monotonic() - began) / 10)


def refusals(client):
    return [line for line in client.logged if "a new connection was refused" in line]


@pytest.mark.parametrize("fault", ["another CA", "banned"])
def test_a_holder_keeps_its_lock_when_its_new_certificate_is_rejected(
        connect_all, cell, ca, files, prefix, tmp_path, fault):
    renew(files, ca.client(f"rejected-{fault[0]}"))
    clients = connect_all(cell.endpoints, variables(files))
    grants = [client.hold(prefix + client.language, ttl=TTL_S * 1000) for client in clients]
    if fault == "banned":
        new = ca.client("successor")
        cell.change("acl", "set", fingerprint(new), "", "none")
    else:
        new = Ca(tmp_path / "other").client("successor")
    renew(files, new)
    wait_for(lambda: all(map(refusals, clients)), "they warn about the new certificate")
    keep_their_locks(grants, 1.5 * TTL_S)
    for grant in grants:
        grant.release().ok()
    assert [len(refusals(client)) for client in clients] == [1] * len(clients)


def test_readers_survive_the_ban_of_their_replaced_certificate(
        connect_all, cell, ca, files, prefix):
    renew(files, ca.client("reader"))
    old, key = fingerprint(files), prefix + "key"
    cell.change("key", "put", key, "first")
    clients = connect_all(cell.endpoints, variables(files))
    observations = [client.observe(prefix) for client in clients]
    for observation in observations:
        observation.next()
    wait_for(lambda: cell.value(1, "watchers") >= len(clients), "their polls are pending")
    renew(files, ca.client("reader"))
    time.sleep(1.1)  # the manual allows a second for the reload
    cell.change("acl", "set", old, "", "none")
    cell.change("key", "put", key, "second")
    for client, observation in zip(clients, observations):
        assert observation.next() == [client.get(key)]


def test_a_client_keeps_its_certificate_until_a_key_of_another_type_is_complete(
        connect_all, cell, ca, prefix, tmp_path):
    """The files of a rotation are written one after the other."""
    files = holdfast.TLS(ca.file, tmp_path / "cert.pem", tmp_path / "key.pem")
    old = ca.client("changing")
    put_in_place(files.cert, old.cert)
    put_in_place(files.key, old.key)
    clients = connect_all(cell.endpoints, variables(files))
    grants = [client.hold(prefix + client.language, ttl=TTL_S * 1000) for client in clients]
    put_in_place(files.key, by_openssl(tmp_path, "new", "/CN=changing", key=("ed25519",))[1])
    keep_their_locks(grants, 1.5 * TTL_S)
    for grant in grants:
        grant.release().ok()


@pytest.mark.needs("faketime")
def test_a_holder_keeps_its_lock_through_a_rotation_at_round_trips_of_2_s(
        connect_all, cell, counter, ca, files, prefix, tmp_path):
    """A new stream takes several round trips, so the old one must serve until then."""
    old, new = (issued(ca, tmp_path, "rotating", seconds) for seconds in (-60, -30))
    renew(files, old)
    clients = connect_all(counter.address, variables(files))
    grants = [client.hold(prefix + client.language, ttl=10_000) for client in clients]
    counter.delay_s = 2
    before = counter.accepted
    renew(files, new)
    wait_for(lambda: counter.accepted >= before + len(clients), "they open new streams")
    keep_their_locks(grants, 12)
    later = [client.lock(f"{prefix}{client.language}/later") for client in clients]
    assert all(grant.token for grant in later)
    cell.change("acl", "set", fingerprint(old), "", "none")
    for release in [grant.release() for grant in later]:  # only the new certificate may
        release.ok()
