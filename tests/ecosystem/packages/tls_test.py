"""The packages with certificates: wrong ones, renewed ones, and keys in each form of PEM."""

import time

import pytest

import installed
from cell import Cell, own_address, wait_for
from http_api import Api
from locks_test import holders
from proxy import Proxy
from secured import (DAY, Ca, SecuredCell, by_openssl, fingerprint, holdfast, put_in_place, shifted,
                     variables)


@pytest.fixture(scope="module", name="ca")
def fixture_ca(tmp_path_factory):
    return Ca(tmp_path_factory.mktemp("ca"))


@pytest.fixture(scope="module", name="cell")
def fixture_cell(ca):
    with SecuredCell(ca, nodes=1) as cell:
        yield cell


def test_a_wrong_ca_is_named_as_the_cause(start, cell, name, tmp_path):
    client = start(f"{own_address()}:7299,{cell.endpoints}", {"HOLDFAST_CACERT": Ca(tmp_path).file})
    reply = client.lock(name).reply(20)  # it doesn't wait for its 30 s
    assert reply.kind == "failed" and "certif" in reply.text


def test_plain_http_is_told_that_tls_is_required(start, cell, name):
    assert "TLS" in start(cell.endpoints).lock(name).reply(20).text


@pytest.mark.parametrize("is_pinned", [False, True], ids=["unpinned", "pinned"])
def test_a_client_without_a_certificate_is_told_how_to_get_one(start, cell, ca, name, is_pinned):
    item = ",cell:" + Api(cell.endpoints, cell.admin).get("status").ok()["cell"]
    client = start(cell.endpoints + item * is_pinned, {"HOLDFAST_CACERT": ca.file})
    for call in client.lock(name), client.call("leader", name=name), client.observe(name):
        reply = call.reply(20)  # it doesn't wait for its 30 s
        assert reply.kind == "failed" and "requires a client certificate" in reply.text, reply
        assert "lockctl cert client" in reply.text and "HOLDFAST_CERT" in reply.text, reply


def test_renewed_files_are_taken_up(start, cell, ca, name, tmp_path):
    files = holdfast.TLS(ca.file, tmp_path / "tls.crt", tmp_path / "tls.key")
    first = ca.client("first")
    put_in_place(files.cert, first.cert)
    put_in_place(files.key, first.key)
    client, api = start(cell.endpoints, variables(files)), Api(cell.endpoints, cell.admin)
    ttls = iter(range(600_000, 700_000))  # so each hold opens a session

    def proven_name():
        grant = client.hold(name, ttl=next(ttls))
        (holder,) = api.get("lock", name=name).ok()["holders"]
        grant.release().ok()
        return str(holder)
    assert "first" in proven_name()
    keys = {"pkcs1": ["rsa:2048"], "sec1": ["ec", "-pkeyopt", "ec_paramgen_curve:P-384"]}
    for who, key in keys.items():
        cert, pkcs8 = by_openssl(tmp_path, who, f"/CN={who}", "basicConstraints=CA:false",
                                 signer=(ca.file, ca.directory / "ca.key"), key=key)
        installed.run("openssl", "pkey", "-traditional", "-in", pkcs8, "-out", "old", cwd=tmp_path)
        put_in_place(files.cert, cert)
        assert who not in proven_name()  # its key is still missing
        put_in_place(files.key, tmp_path / "old")
        wait_for(lambda who=who: who in proven_name(), f"it comes as {who}")


@pytest.fixture(name="renewing")
def fixture_renewing(start, ca, tmp_path):
    """renewing(cell, first): a client, and a function that puts further files in place."""
    files = holdfast.TLS(ca.file, tmp_path / "both.pem", tmp_path / "both.pem")

    def renew(made):
        put_in_place(files.cert, made.cert, made.key)

    def renewing(cell, first):
        renew(first)
        return start(cell.endpoints, variables(files)), renew
    return renewing


def issued(ca, folder, name, seconds=0):
    """It is valid from so many seconds after now, for 30 days."""
    return holdfast.TLS(ca.file, *by_openssl(
        folder, f"{name}{seconds}", f"/CN={name}", "basicConstraints=CA:false", key=["ed25519"],
        signer=(ca.file, ca.directory / "ca.key"), under=shifted(seconds)))


def test_a_ban_of_the_replaced_certificate_ends_no_later_hold(renewing, ca, name, tmp_path):
    old, new = (issued(ca, tmp_path, "app", seconds) for seconds in (-60, -30))
    with SecuredCell(ca, nodes=1) as cell:
        cell.change("acl", "set", "admin", "", "admin")
        cell.change("acl", "set", "app", "", "use")
        wait_for(lambda: cell.lockctl("acl", "enable").returncode == 0, "the rules are enabled")
        client, renew = renewing(cell, old)
        earlier = client.hold(name + "0", ttl=600_000)
        client.hold(name, ttl=600_000).release().ok()
        renew(new)
        time.sleep(1.1)  # it looks at its files once a second
        earlier.release().ok()
        later = [client.hold(f"{name}{n}", ttl=600_000) for n in range(2)]
        cell.change("acl", "set", fingerprint(old), "", "none")
        assert [grant.release().reply().kind for grant in later] == ["ok", "ok"]
        client.hold(name, ttl=600_000)


@pytest.mark.needs("faketime")
def test_a_certificate_serves_until_its_successor_is_valid(renewing, cell, ca, name, tmp_path):
    api, ttls = Api(cell.endpoints, cell.admin), iter(range(600_000, 700_000))
    client, renew = renewing(cell, issued(ca, tmp_path, "first"))

    def proven_name():
        grant = client.hold(name, ttl=next(ttls))
        (holder,) = holders(api, name)
        grant.release().ok()
        return holder["owner"]["name"]
    for seconds in DAY, -40 * DAY:
        renew(issued(ca, tmp_path, "invalid", seconds))
        time.sleep(1.1)
        assert proven_name() == "first"
    renew(issued(ca, tmp_path, "ahead", 3))
    wait_for(lambda: proven_name() == "ahead", "it is taken up")


@pytest.mark.needs("mounts")
def test_the_certificate_is_checked_against_the_name(start, ca, name, tmp_path):
    (tmp_path / "hosts").write_text(f"{own_address()} right.test wrong.test\n")
    under = ["unshare", "-m", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"',
             tmp_path / "hosts"]
    with SecuredCell(ca, nodes=1, files=ca.node("right.test", own_address())) as cell:
        port, files = cell.endpoints.rpartition(":")[2], variables(ca.client("user"))
        replies = [start(f"{host}.test:{port}", files, under).lock(name).reply()
                   for host in ("wrong", "right")]
    assert [reply.kind for reply in replies] == ["failed", "ok"], replies


def test_a_named_cell_is_found_behind_a_balancer_beside_a_stray_without_tls(
        start, cell, name, stack):
    stray = stack.enter_context(Cell(nodes=1))
    stray.wait_leader()
    balancer = stack.enter_context(Proxy(f"{stray.endpoints},{cell.endpoints}"))
    item = "cell:" + Api(cell.endpoints, cell.admin).get("status").ok()["cell"]
    start(f"{balancer.address},{item}", variables(cell.admin)).hold(name).release().ok()
    refused = start(f"{stray.endpoints},{item}", variables(cell.admin)).lock(name).reply(20)
    assert refused.kind == "failed"  # it doesn't wait for its 30 s
