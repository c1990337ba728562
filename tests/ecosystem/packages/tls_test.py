"""The packages with certificates: wrong ones, renewed ones, and keys in each form of PEM."""

import pytest

import installed
from cell import own_address, wait_for
from http_api import Api
from secured import Ca, SecuredCell, by_openssl, holdfast, put_in_place, variables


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
