"""Bans that meet nodes or another form of a certificate, and the audit events in the log."""

import base64
import json
import pathlib
import socket
import ssl
import subprocess
import time

import pytest

from cell import binary, own_address, wait_for
from secured import (SecuredCell, fingerprint, flags, holdfast, lockctl, put_in_place,
                     variables)

DENIED = 77
P256_ORDER = 0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551


@pytest.fixture(name="ruled")
def fixture_ruled(ca):
    with SecuredCell(ca, nodes=1) as cell:
        must(cell, "acl", "set", "admin", "", "admin")
        must(cell, "acl", "set", "alice", "billing/", "use")
        must(cell, "acl", "enable")
        yield cell


def must(cell, *args):
    done = cell.lockctl("--timeout", "20s", *args)
    assert done.returncode == 0, done.stderr
    return done


def enable(cell):
    """Waits until the leader has heard that all nodes require TLS."""
    def answered():
        done = cell.lockctl("acl", "enable")
        return "not known to have it" not in done.stderr and done
    return wait_for(answered, "the leader knows all nodes")


def ban(cell, who):
    return cell.lockctl("--timeout", "20s", "acl", "set", who, "", "none")


def own_files(ca, place):
    made = ca.node()
    files = holdfast.TLS(ca.file, place.with_suffix(".crt"), place.with_suffix(".key"))
    put_in_place(files.key, made.key)
    put_in_place(files.cert, made.cert)
    return files


# -- nodes -----------------------------------------------------------------------------------------

def test_no_ban_ends_a_cell_whose_nodes_share_a_certificate(ca):
    with SecuredCell(ca) as cell:
        shared = fingerprint(cell.files)
        must(cell, "acl", "set", "admin", "", "admin")
        assert ban(cell, shared).returncode == 0, "it doesn't count yet"
        assert "no majority" in enable(cell).stderr
        must(cell, "acl", "rm", shared, "")
        assert enable(cell).returncode == 0
        assert "no majority" in ban(cell, shared).stderr

        assert ban(cell, "holdfast-node").returncode == 0
        assert lockctl("--endpoints", cell.endpoints, *flags(cell.files), "ls").returncode == DENIED
        follower = cell.follower()
        cell.restart(follower, "required")  # its links are made anew, under the ban
        done = lockctl("--endpoints", cell.socket(follower), "--timeout", "20s", "acl", "disable")
        assert done.returncode == 0, done.stderr


def test_a_minority_is_banned_by_the_certificates_that_it_has_now(ca, tmp_path):
    cell = SecuredCell(ca)
    for i, node in cell.nodes.items():
        node.env = variables(own_files(ca, tmp_path / str(i)), "HOLDFASTD_")
    with cell:
        must(cell, "acl", "set", "admin", "", "admin")
        assert enable(cell).returncode == 0
        leader = cell.wait_leader()
        stolen, other = (i for i in cell.nodes if i != leader)
        renewed = {i: fingerprint(own_files(ca, tmp_path / str(i))) for i in (stolen, other)}
        for certificate in renewed.values():
            cell.wait_logged(leader, certificate)
        host, port = cell.nodes[stolen].address.rsplit(":", 1)
        cell.kill(stolen)
        with socket.create_server((host, int(port))):  # a dial hangs, as at a machine that is gone
            cell.wait_logged(leader, "the link to a node is down")
            assert "no majority" in ban(cell, renewed[other]).stderr
        assert ban(cell, renewed[stolen]).returncode == 0
        cell.start(stolen)
        cell.wait_logged(leader, "is banned")
        cell.change("member", "remove", stolen)
        events = map(json.loads, must(cell, "-o", "json", "history").stdout.splitlines())
        removal, = (event for event in events if event["type"] == "member")
        assert renewed[stolen] in removal["note"] and removal["owner"]["name"] == "admin"


def test_a_banned_node_is_told_to_get_a_new_certificate(ca, tmp_path):
    cell = SecuredCell(ca)
    files = {i: own_files(ca, tmp_path / str(i)) for i in cell.nodes}
    for i, node in cell.nodes.items():
        node.env = variables(files[i], "HOLDFASTD_")
    with cell:
        must(cell, "acl", "set", "admin", "", "admin")
        assert enable(cell).returncode == 0
        leader, banned = cell.wait_leader(), cell.follower()
        assert ban(cell, fingerprint(files[banned])).returncode == 0

        def advice_in_log(i, code):
            return [line["advice"] for line in cell.nodes[i].log()
                    if line.get("event") == code and "is banned" in line["message"]]

        for i, code in (banned, "no_leader"), (leader, "link_down"):
            assert "new certificate" in wait_for(lambda: advice_in_log(i, code), code, 60)[-1]
        for way in cell.endpoints, cell.socket(leader):
            said = lockctl("--endpoints", way, *flags(cell.admin), "status").stdout
            assert "new certificate" in said and "network" not in said, said
        said = lockctl("--endpoints", cell.socket(banned), "status").stdout
        assert "new certificate" in said and "network" not in said, said
        own_files(ca, tmp_path / str(banned))
        wait_for(lambda: "1 more may fail" in cell.lockctl("status").stdout, "it is back", 60)


# -- the forms of a certificate --------------------------------------------------------------------

def with_other_signature(tls, place):
    """The same certificate with (r, n - s) in place of (r, s). It needs no key of the CA."""
    def element(tag, content):
        size = len(content)
        return bytes([tag, size] if size < 128 else [tag, 0x82, size >> 8, size & 255]) + content

    whole = ssl.PEM_cert_to_DER_cert(pathlib.Path(tls.cert).read_text())
    algorithm = 8 + int.from_bytes(whole[6:8], "big")
    bits = algorithm + 2 + whole[algorithm + 1]
    r_end = bits + 7 + whole[bits + 6]
    s = P256_ORDER - int.from_bytes(whole[r_end + 2:], "big")
    pair = whole[bits + 5:r_end] + element(2, s.to_bytes(s.bit_length() // 8 + 1, "big"))
    other = element(0x30, whole[4:bits] + element(3, b"\0" + element(0x30, pair)))
    place.write_text(f"-----BEGIN CERTIFICATE-----\n{base64.encodebytes(other).decode()}"
                     "-----END CERTIFICATE-----\n")
    return holdfast.TLS(tls.cacert, place, tls.key)


def test_a_rule_for_a_certificate_holds_for_its_other_form(ca, ruled, tmp_path):
    alice = ca.client("alice")
    copy = with_other_signature(alice, tmp_path / "copy.crt")
    assert fingerprint(copy) != fingerprint(alice)

    def runs(tls):
        return lockctl("--endpoints", ruled.endpoints, *flags(tls), "run", "billing/a", "--",
                       "true").returncode

    assert runs(copy) == 0
    for named, used in (alice, copy), (copy, alice):
        for prefix in "", "billing/":
            must(ruled, "acl", "set", fingerprint(named), prefix, "none")
            assert runs(used) == DENIED
            must(ruled, "acl", "rm", fingerprint(named), prefix)
    with (holdfast.connect(ruled.endpoints, tls=ruled.admin) as admin,
          admin.session(ttl=60) as session, session.lock("billing/a")):
        command = [binary("bindings/cli/lockctl"), "--endpoints", ruled.endpoints, *flags(copy),
                   "run", "--ttl", "1h", "billing/a", "--", "true"]
        with subprocess.Popen(command, stderr=subprocess.DEVNULL) as waiter:
            wait_for(lambda: admin.describe("billing/a").waiters, "the copy waits")
            assert ban(ruled, fingerprint(alice)).returncode == 0
            assert not admin.describe("billing/a").waiters
            assert waiter.wait(30) == DENIED


# -- the log ---------------------------------------------------------------------------------------

def audited(cell, event):
    return [line for line in cell.nodes[1].log()
            if line["message"] == "audit" and line["event"] == event]


def test_the_log_tells_who_did_what(ca, ruled, tmp_path):
    alice = ca.client("alice")
    held = json.loads(must(ruled, "-o", "json", "acquire", "--ttl", "1h", "a").stdout)
    must(ruled, "release-force", "a", "--token", held["token"], "--reason", "stuck")
    must(ruled, "lease", "close", held["lease"])
    must(ruled, "sql", "SELECT 42")
    must(ruled, "snapshot", "save", tmp_path / "cell.hf")
    must(ruled, "member", "add", f"2={own_address()}:{ruled.first_port + 2}")
    lockctl("--endpoints", ruled.endpoints, *flags(alice), "show", "hr/pay")
    ban(ruled, fingerprint(alice))
    lockctl("--endpoints", ruled.endpoints, *flags(alice), "whoami")
    must(ruled, "acl", "rm", "alice", "billing/")
    must(ruled, "acl", "disable")
    for event, *words in [
            ("rule-set", "admin", "alice billing/ use"), ("rules-enabled", "admin"),
            ("release-forced", "proven: admin", "stuck"), ("lease-closed", "proven: admin"),
            ("sql", "admin", "SELECT 42"), ("backup", "admin"), ("members-changed", "admin"),
            ("refused", "alice", "hr/pay"), ("banned", "alice", fingerprint(alice)),
            ("rule-removed", "admin"), ("rules-disabled", "admin")]:
        wait_for(lambda: any(all(word in str(line) for word in words)
                             for line in audited(ruled, event)), event)
    assert ruled.value(1, "banned_connections_total") >= 1


def test_only_a_close_by_another_client_is_audited(ruled):
    must(ruled, "run", "job", "--", "true")
    with holdfast.connect(ruled.endpoints, tls=ruled.admin) as cell:
        cell.session().close()
        taken = cell.session()
        must(ruled, "lease", "close", taken.lease, "--reason", "stuck")
    lines = wait_for(lambda: [line for line in audited(ruled, "lease-closed")
                              if "stuck" in line["detail"]], "the close is logged")
    assert audited(ruled, "lease-closed") == lines
    assert "exit status 0" in must(ruled, "history", "job").stdout


def test_a_flood_of_refusals_is_counted_and_hides_no_other_event(ca, ruled):
    began = time.monotonic()
    with holdfast.connect(ruled.endpoints, tls=ca.client("alice")) as alice:
        for i in range(300):
            with pytest.raises(holdfast.PermissionDenied):
                alice.describe(f"hr/{i}")
    must(ruled, "sql", "SELECT 1")
    wait_for(lambda: audited(ruled, "sql"), "the query is logged")
    wait_for(lambda: sum(int(line["left_out"]) + ("who" in line)
                         for line in audited(ruled, "refused")) == 300, "all are accounted for")
    assert len(audited(ruled, "refused")) <= 21 + time.monotonic() - began
