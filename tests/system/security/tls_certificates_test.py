"""Certificates as other CAs make them, over their lifetime, and what is said of unusable ones."""

import base64
import concurrent.futures
import json
import os
import pathlib
import re
import subprocess
import sys
import time

import pytest

from cell import Cell, own_address, wait_for
from secured import (DAY, Ca, SecuredCell, by_openssl, fingerprint, flags, holdfast, lockctl,
                     put_in_place, shifted, variables)

USAGE, IO, DENIED, CONFIG = 2, 74, 77, 78
LEAF = "basicConstraints=CA:FALSE"


@pytest.fixture(name="ca", scope="module")
def fixture_ca(tmp_path_factory):
    return Ca(tmp_path_factory.mktemp("ca"))


@pytest.fixture(name="ruled", scope="module")
def fixture_ruled(ca):
    """A node on which everybody with a certificate may use shared/."""
    with SecuredCell(ca, nodes=1) as cell:
        for words in (["set", "admin", "", "admin"], ["set", "@tls:any", "shared/", "use"],
                      ["enable"]):
            done = cell.lockctl("acl", *words)
            assert done.returncode == 0, done.stderr
        yield cell


def signed(ca, directory, subject, *extensions, key=("ed25519",), stem="other"):
    return holdfast.TLS(ca.file, *by_openssl(directory, stem, subject, LEAF, *extensions, key=key,
                                             signer=(ca.file, ca.directory / "ca.key")))


def call(cell, tls, *args, **how):
    return lockctl("--endpoints", cell.endpoints, *flags(tls), *args, **how)


# -- renewal ---------------------------------------------------------------------------------------

@pytest.mark.needs("faketime")
def test_a_running_client_takes_up_renewed_files_and_keeps_its_lease_and_its_wait(ca, ruled):
    files = ca.short_lived("worker", 10)
    with (holdfast.connect(ruled.endpoints, tls=ruled.admin, timeout=30) as other,
          other.session(ttl=60) as blocker,
          holdfast.connect(ruled.endpoints, tls=files, timeout=30) as worker,
          concurrent.futures.ThreadPoolExecutor() as pool, worker.session(ttl=20) as session):
        blocking = blocker.lock("shared/wanted").acquire()
        kept = session.lock("shared/kept").acquire()
        waiting = pool.submit(lambda: bool(session.lock("shared/wanted").acquire(timeout=60)))
        wait_for(lambda: other.describe("shared/wanted").waiters, "it waits")
        first_end = worker.whoami().expires_at
        assert first_end < time.time() + 11
        for renew in (lambda: ca.short_lived("worker", 15), lambda: ca.client("worker")):
            renewed = fingerprint(renew())
            wait_for(lambda: worker.whoami().certificate == renewed, "it has dialled anew")
        time.sleep(max(first_end + 1 - time.time(), 0))
        assert kept.held and session.lock("shared/new").try_acquire()
        blocking.release()
        assert waiting.result()
        assert [e.type for e in other.history("shared/wanted")].count("queue") == 1


@pytest.mark.needs("faketime")
def test_an_expired_client_recovers_but_refused_files_end_no_connection(ca, ruled, tmp_path):
    files = ca.short_lived("late", -60)
    with holdfast.connect(ruled.endpoints, tls=files, timeout=30) as late:
        assert late.whoami().expired
        foreign = Ca(tmp_path).client("late")
        put_in_place(pathlib.Path(files.key), foreign.key)
        put_in_place(pathlib.Path(files.cert), foreign.cert)
        ruled.wait_logged(1, "node's cacert")
        assert late.whoami().name == "late"
        ca.client("late")
        wait_for(lambda: not late.whoami().expired, "it has dialled anew")


def test_replaced_certificates_are_kept_for_their_fingerprints(tmp_path):
    def cert(*words):
        done = lockctl("-o", "json", "cert", *words)
        assert done.returncode == 0, done.stderr
        return [json.loads(line)["fingerprint"] for line in done.stdout.splitlines()]

    cert("ca", "--out", tmp_path)
    issued = [cert("client", "alice", "--out", tmp_path)[0] for _ in range(3)]
    assert cert("show", tmp_path / "alice.crt.old") == issued[:2]

    (tmp_path / "alice.crt.old").unlink()
    (tmp_path / "alice.crt.old").mkdir()
    assert lockctl("cert", "client", "alice", "--out", tmp_path).returncode == IO
    assert cert("show", tmp_path / "alice.crt") == issued[2:]


def warned_of(cell):
    return [line["who"] for line in cell.nodes[1].log()
            if line.get("event") == "client_certificate_expiring"]


@pytest.mark.needs("faketime")
def test_a_node_names_each_client_once_whose_certificate_is_near_its_end(ca):
    def made(name, days, days_left):
        return holdfast.TLS(ca.file, *ca.make("client", name, "--days", days,
                                              under=shifted((days_left - days) * DAY)))

    with SecuredCell(ca, nodes=1) as cell:
        for name, days, days_left in [("a-third-left", 30, 10), ("a-month-left", 365, 31),
                                      ("a-fifth-left", 30, 6), ("a-fifth-left", 30, 5),
                                      ("weeks-left", 365, 29), ("expired", 30, -1)]:
            call(cell, made(name, days, days_left), "whoami")
        wait_for(lambda: "expired" in warned_of(cell), "the last one is logged")
        assert warned_of(cell) == ["a-fifth-left", "weeks-left", "expired"]


@pytest.mark.needs("faketime")
def test_a_node_names_a_client_that_connected_long_before(ca):
    with SecuredCell(ca, nodes=1) as cell:
        files = ca.short_lived("idle", DAY // 4 + 3)
        with holdfast.connect(cell.endpoints, tls=files, timeout=30) as idle:
            idle.whoami()
            wait_for(lambda: warned_of(cell) == ["idle"], "its last quarter has begun")


def test_a_program_may_shut_openssl_down_under_a_session(ruled):
    program = """
import ctypes, ctypes.util, ssl, holdfast
cell = holdfast.connect()
session = cell.session(ttl=60)
ctypes.CDLL(ctypes.util.find_library("crypto")).OPENSSL_cleanup()
try:
    session.renew()
except holdfast.Error as error:
    print(error)
"""
    done = subprocess.run(
        [sys.executable, "-c", program], capture_output=True, text=True, timeout=60, check=False,
        env={**os.environ, **variables(ruled.admin), "HOLDFAST_ENDPOINTS": ruled.endpoints,
             "PYTHONPATH": str(pathlib.Path(holdfast.__file__).parents[1])})
    assert done.returncode == 0 and "shut OpenSSL down" in done.stdout, done.stderr


# -- names -----------------------------------------------------------------------------------------

@pytest.mark.parametrize("subject, others, name", [
    ("/", "DNS:a.example,URI:spiffe://example.org/ns/a,URI:b:c", "uri:spiffe://example.org/ns/a"),
    ("/O=staff", "IP:10.0.0.1,DNS:a.example,DNS:b.example", "dns:a.example"),
    ("/CN=carol", "URI:spiffe://example.org/a", "carol")])
def test_a_certificate_without_a_cn_has_its_first_uri_or_dns_name(ca, ruled, tmp_path, subject,
                                                                  others, name):
    tls = signed(ca, tmp_path, subject, f"subjectAltName={others}")
    assert call(ruled, tls, "whoami").stdout.splitlines()[0] == name
    assert call(ruled, tls, "run", "own/a", "--", "true").returncode == DENIED
    assert ruled.lockctl("acl", "set", name, "own/", "use").returncode == 0
    assert call(ruled, tls, "run", "own/a", "--", "true").returncode == 0


def test_a_rule_for_all_with_a_certificate_leaves_strangers_out(ca, ruled):
    assert call(ruled, ca.client("dave"), "run", "shared/a", "--", "true").returncode == 0
    assert call(ruled, holdfast.TLS(ca.file), "run", "shared/a", "--", "true").returncode == DENIED
    assert ruled.lockctl("acl", "test", "dave", "shared/a").returncode == 0
    for stranger in "*", "unix:dave":
        assert ruled.lockctl("acl", "test", stranger, "shared/a").returncode == 1


def test_a_cell_says_which_names_are_nodes(ca, tmp_path):
    host = f"subjectAltName=IP:{own_address()}"
    first = signed(ca, tmp_path, "/CN=lock1.example", host, stem="1")
    second = signed(ca, tmp_path, "/", f"{host},URI:spiffe://example.org/lock", stem="2")
    cell = SecuredCell(ca, files=first,
                       args=["--node-names", "lock1.example,uri:spiffe://example.org/lock"])
    cell.nodes[2].env = variables(second, "HOLDFASTD_")
    with cell:
        assert cell.lockctl("run", "a", "--", "true").returncode == 0
        passed_on = lockctl("--endpoints", cell.socket(cell.follower()), "run", "a", "--", "true")
        assert passed_on.returncode == 0, passed_on.stderr
        cell.stop(2)
        cell.nodes[2].env = variables(ca.node(), "HOLDFASTD_")
        cell.start(2)
        assert cell.wait_exit(2) == CONFIG and cell.nodes[2].logged("its name is holdfast-node")
        cell.args = ["--node-names", "holdfast-node,lock1.example"]
        cell.start(2)
        cell.wait_logged(1, "holdfast-node is no node")


@pytest.mark.parametrize("name, days, refusal", [
    ("web", -60, "it expired on"), ("web", 60, "it is valid from"), ("holdfast-node", -60, "")])
@pytest.mark.needs("faketime")
def test_a_client_passes_over_dates_only_for_the_name_of_nodes(ca, tmp_path, name, days, refusal):
    files = by_openssl(tmp_path, "old", f"/CN={name}", LEAF, f"subjectAltName=IP:{own_address()}",
                       key=("ed25519",), signer=(ca.file, ca.directory / "ca.key"),
                       under=shifted(days * DAY))
    with SecuredCell(ca, files=holdfast.TLS(ca.file, *files), args=["--node-names", name]) as cell:
        done = cell.lockctl("run", "a", "--", "true")
        assert done.returncode == (DENIED if refusal else 0) and refusal in done.stderr


# -- files that can't be used ----------------------------------------------------------------------

def test_a_readable_key_is_used_only_by_a_setting(ca, ruled, tmp_path):
    erin = ca.client("erin")
    os.chmod(erin.key, 0o644)
    refused = call(ruled, erin, "whoami")
    assert refused.returncode == CONFIG and "--key-may-be-readable" in refused.stderr
    assert call(ruled, erin, "whoami", env={"HOLDFAST_KEY_MAY_BE_READABLE": "true"}).returncode == 0
    assert call(ruled, erin, "whoami",
                env={"HOLDFAST_KEY_MAY_BE_READABLE": "perhaps"}).returncode == CONFIG
    (tmp_path / "holdfast").mkdir()
    (tmp_path / "holdfast/client.toml").write_text(
        f'endpoints = ["{ruled.endpoints}"]\nkey-may-be-readable = true\n')
    done = lockctl(*flags(erin), "whoami",
                   env={"XDG_CONFIG_HOME": str(tmp_path), "HOLDFAST_ENDPOINTS": ""})
    assert done.stdout.splitlines()[0] == "erin"


def test_the_setting_that_python_suggests_for_a_readable_key_works(ca, ruled, monkeypatch):
    erin = ca.client("erin")
    os.chmod(erin.key, 0o644)
    with pytest.raises(holdfast.Error) as refused:
        holdfast.connect(ruled.endpoints, tls=erin)
    (setting,) = re.findall(r"(HOLDFAST_\w+)=(\w+)", str(refused.value))
    monkeypatch.setenv(*setting)
    with holdfast.connect(ruled.endpoints, tls=erin) as client:
        assert client.whoami().name == "erin"


def test_no_setting_is_suggested_for_a_readable_ca_key(tmp_path):
    assert lockctl("cert", "ca", "--out", tmp_path).returncode == 0
    os.chmod(tmp_path / "ca.key", 0o644)
    refused = lockctl("--key-may-be-readable", "cert", "client", "erin", "--out", tmp_path)
    assert "chmod o-r" in refused.stderr and "--key-may-be-readable" not in refused.stderr


def test_a_key_that_tls_cannot_use_is_refused(ca, ruled, tmp_path):
    tls = signed(ca, tmp_path, "/CN=bob", key=("ec", "-pkeyopt", "ec_paramgen_curve:secp256k1"))
    done = call(ruled, tls, "whoami")
    assert done.returncode == CONFIG and "secp256k1" in done.stderr
    tls = signed(ca, tmp_path, "/CN=bob", key=("ec", "-pkeyopt", "ec_paramgen_curve:P-384"))
    assert call(ruled, tls, "whoami").stdout.splitlines()[0] == "bob"


def test_the_text_of_a_key_is_never_printed(ruled):
    text = pathlib.Path(ruled.admin.key).read_text()
    body = "".join(text.splitlines()[1:-1])
    for given in text, text.replace("\n", " "), body, base64.b64encode(text.encode()).decode():
        for name in "HOLDFAST_KEY", "HOLDFAST_CERT":
            done = lockctl("--endpoints", ruled.endpoints, "status", "-v",
                           env={**variables(ruled.admin), name: given})
            assert done.returncode == CONFIG and "names of files" in done.stderr
            assert given[60:80] not in done.stdout + done.stderr


def test_a_wildcard_that_covers_no_host_is_explained(ca, tmp_path):
    done = lockctl("cert", "node", "*.holdfast", "--out", ca.directory)
    assert done.returncode == USAGE and "covers no host" in done.stderr
    tls = signed(ca, tmp_path, "/CN=holdfast-node", "subjectAltName=DNS:*.holdfast")
    with Cell(nodes=1, start=False, args=["--tls", "required", *flags(tls)]) as cell:
        cell.nodes[1].listed = "holdfast-0.holdfast:7420"
        cell.start()
        assert cell.wait_exit(1) == CONFIG and cell.nodes[1].logged("covers no host")


@pytest.mark.needs("faketime")
def test_an_expired_ca_is_blamed_and_signs_nothing(tmp_path):
    before = shifted(-3 * DAY)
    for words in ["ca", "--days", "1"], ["node", own_address()], ["client", "alice"]:
        done = lockctl("cert", *words, "--out", tmp_path, under=before)
        assert done.returncode == 0 and ("CA expires" in done.stderr) == (words[0] != "ca")
    done = lockctl("cert", "client", "bob", "--out", tmp_path)
    assert done.returncode == IO and "CA in" in done.stderr and "expired" in done.stderr
    node, alice = (holdfast.TLS(tmp_path / "ca.crt", f"{stem}.crt", f"{stem}.key")
                   for stem in (tmp_path / f"node-{own_address()}", tmp_path / "alice"))
    with SecuredCell(None, nodes=1, files=node) as cell:
        for verb in ["run", "a", "--", "true"], ["ls"]:
            done = call(cell, alice, *verb)
            assert done.returncode == DENIED and "the CA that signed" in done.stderr


# -- client.toml -----------------------------------------------------------------------------------

@pytest.mark.parametrize("link", ["holdfast", "holdfast/client.toml"])
def test_a_client_file_behind_a_dangling_link_is_not_missing(tmp_path, link):
    (tmp_path / link).parent.mkdir(exist_ok=True)
    (tmp_path / link).symlink_to(tmp_path / "unmounted")
    done = lockctl("whoami", env={"XDG_CONFIG_HOME": str(tmp_path), "HOLDFAST_ENDPOINTS": ""})
    assert done.returncode == CONFIG and "a link to nothing" in done.stderr


def test_a_client_file_in_a_closed_folder_is_not_missing(tmp_path):
    (tmp_path / "holdfast").mkdir(mode=0)
    # Root may enter any folder, unless it gives up its capabilities.
    powerless = ["setpriv", "--bounding-set=-all"] if os.geteuid() == 0 else []
    done = lockctl("whoami", env={"XDG_CONFIG_HOME": str(tmp_path), "HOLDFAST_ENDPOINTS": ""},
                   under=powerless)
    assert done.returncode == CONFIG and "Permission denied" in done.stderr
