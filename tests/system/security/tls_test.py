"""TLS with real daemons: names, refusals, closing a cell under load, and exchanging its files."""

import asyncio
import contextlib
import json
import os
import resource
import shutil
import signal
import select
import socket
import ssl
import time

import pytest

from cell import FORCE_NOW, Cell, own_address, preloading, wait_for
from load import Load
from secured import (DAY, Ca, SecuredCell, clock_ahead, flags, holdfast, lockctl, put_in_place,
                     variables)

DENIED, CONFIG = 77, 78
PATIENT = ("--timeout", "50s")  # a refusal doesn't wait for it


@pytest.fixture(name="closed", scope="module")
def fixture_closed(tmp_path_factory):
    """A node that requires TLS, and its CA."""
    ca = Ca(tmp_path_factory.mktemp("ca"))
    with SecuredCell(ca, nodes=1) as cell:
        yield cell, ca


def whoami(endpoints, tls=None):
    done = lockctl("-o", "json", "--endpoints", endpoints, *(flags(tls) if tls else []), "whoami")
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def refusal(endpoints, *args):
    """The words with which every kind of call is refused."""
    for verb in ["whoami"], ["status"], ["run", "a", "--", "true"]:
        done = lockctl("-o", "json", "--endpoints", endpoints, *PATIENT, *args, *verb)
        assert done.returncode == DENIED, done.stderr
        error = json.loads(done.stderr)["error"]
        assert error["code"] == "unauthenticated"
    return error["message"]


# -- names -----------------------------------------------------------------------------------------

def test_a_certificate_proves_a_name_and_groups(closed):
    cell, ca = closed
    alice = ca.client("alice", "--group", "billing", "--group", "staff")
    told = whoami(cell.endpoints, alice)
    assert (told["name"], told["groups"], told["via"]) == ("alice", ["@billing", "@staff"], "tls")
    shown = json.loads(lockctl("-o", "json", "cert", "show", alice.cert).stdout)
    assert told["certificate"] == shown["fingerprint"]
    by_variables = lockctl("--endpoints", cell.endpoints, "whoami", env=variables(alice))
    assert by_variables.stdout.splitlines()[0] == "alice"
    with holdfast.connect(cell.endpoints, tls=alice) as connection:
        assert connection.whoami().groups == ("@billing", "@staff")
        for i in range(20):  # each takes several records
            connection.put(f"large/{i}", bytes([i]) * 60_000)
        assert [len(set(key.value)) for key in connection.keys("large/")] == [1] * 20

    async def in_a_loop():
        from holdfast import aio
        async with aio.connect(cell.endpoints, tls=alice) as awaited:
            return await awaited.whoami()
    assert asyncio.run(in_a_loop()).name == "alice"


def test_files_go_where_they_are_asked_for_and_last_as_long(tmp_path):
    ca, out = tmp_path / "ca", tmp_path / "out"
    for words in (["cert", "ca", "--days", "30", "--out", ca],
                  ["cert", "node", own_address(), "--days", "20", "--ca", ca, "--out", out],
                  ["cert", "client", "bob", "--group", "ops", "--days", "10", "--ca", ca,
                   "--out", out]):
        done = lockctl(*words)
        assert done.returncode == 0, done.stderr
    node = out / f"node-{own_address()}"
    files = holdfast.TLS(ca / "ca.crt", f"{node}.crt", f"{node}.key")
    bob = holdfast.TLS(ca / "ca.crt", out / "bob.crt", out / "bob.key")

    def days_until(moment):
        return round((moment - time.time()) / DAY)

    with SecuredCell(None, "optional", nodes=1, files=files) as cell:
        done = lockctl("--endpoints", cell.endpoints, "--cacert", bob.cacert, "--cert", bob.cert,
                       "--key", bob.key, "whoami")
        assert done.stdout.splitlines()[0] == "bob"
        with holdfast.connect(cell.endpoints, tls=bob) as connection:
            me = connection.whoami()
        assert me.certificate.startswith("cert:") and not me.expired
        assert days_until(me.expires_at) == 10
        assert days_until(cell.value(1, "certificate_expiry_timestamp_seconds")) == 20
        assert cell.value(1, "tls_info", mode="optional") == 1
        assert cell.value(1, "tls_handshakes_total", result="done") >= 2
        with holdfast.connect(cell.endpoints) as plain:
            plain.whoami()
            assert cell.value(1, "plain_connections") >= 1


def test_without_a_certificate_the_name_is_anybody_or_the_unix_user(closed):
    cell, ca = closed
    with SecuredCell(ca, "optional", nodes=1, files=cell.files) as optional:
        told = whoami(optional.endpoints, holdfast.TLS(ca.file))
    assert (told["name"], told["groups"], told["via"]) == ("*", [], "none")
    # The socket is the way back in, whatever became of the files.
    told = whoami(cell.socket(1), holdfast.TLS("/nowhere/ca.crt"))
    assert told["name"].startswith("unix:") and told["via"] == "unix" and told["localAdmin"]
    assert told["groups"][0].startswith("@unix:")


def test_another_tool_may_make_the_certificates(closed):
    cell, ca = closed
    told = whoami(cell.endpoints, ca.signed_by_openssl("/O=köln/OU=ignored/CN=bob"))
    assert (told["name"], told["groups"]) == ("bob", ["@köln"])


@pytest.mark.parametrize("subject, words", [
    ("/CN=a/CN=b", "2 CN fields"), ("/O=staff", "0 CN fields"), ("/CN=*", "everybody"),
    ("/CN=unix:root", "colon"), ("/CN=@staff", "begins with @"), ("/CN=a\tb", "control"),
    ("/O=unix:root/CN=a", "O fields contains a colon"), ("/CN=" + "é" * 33, "64 bytes")])
def test_a_name_that_could_be_taken_for_another_is_refused(closed, subject, words):
    cell, ca = closed
    done = lockctl("--endpoints", cell.endpoints, *flags(ca.signed_by_openssl(subject)), "whoami")
    assert done.returncode == DENIED and words in done.stderr


# -- refusals --------------------------------------------------------------------------------------

def test_refusals_come_at_once_and_say_why(closed, ca):
    cell, own = closed
    in_plaintext = refusal(cell.endpoints)
    assert "requires TLS" in in_plaintext and "HOLDFAST_CACERT" in in_plaintext
    foreign = ca.client("mallory")
    assert "node's cacert" in refusal(
        cell.endpoints, *flags(holdfast.TLS(own.file, foreign.cert, foreign.key)))
    assert "node's certificate is refused" in refusal(cell.endpoints, *flags(foreign))
    with holdfast.connect(cell.endpoints, timeout=50) as plain:
        with pytest.raises(holdfast.PermissionDenied, match="requires TLS") as raised:
            plain.session()
    assert raised.value.code == "unauthenticated"


def test_a_client_with_a_ca_never_does_without_tls(ca):
    with Cell(nodes=1) as cell:
        cell.wait_leader()
        assert "doesn't speak TLS" in refusal(cell.endpoints, *flags(ca.client("alice")))


def test_a_client_checks_the_host_and_a_node_its_own(ca):
    alice = ca.client("alice")
    with SecuredCell(ca, nodes=1) as cell:
        # own_address() begins with 127.64 or more.
        other = f"127.63.{own_address().split('.', 2)[2]}:{cell.first_port}"
        cell.stop(1)
        cell.start(1, args=["--listen", other])
        wait_for(cell.status, "the node is back")
        assert f"it is for [{own_address()}], not for" in refusal(other, *flags(alice))
        cell.stop(1)
        cell.nodes[1].env = variables(ca.node("elsewhere.example", "::1"), "HOLDFASTD_")
        cell.start(1)
        assert cell.wait_exit(1) == CONFIG
        assert cell.nodes[1].logged(f"is for [elsewhere.example, ::1], not for {own_address()}")


def test_files_that_cannot_be_used_are_named(ca):
    alice, bob = ca.client("alice"), ca.client("bob")
    os.chmod(bob.key, 0o644)
    for tls, words in [(holdfast.TLS(ca.file, alice.cert), "give both"),
                       (holdfast.TLS(ca.file, bob.cert, alice.key), "is not the key of"),
                       (holdfast.TLS(alice.key), "no certificate"), (bob, "chmod o-r")]:
        done = lockctl("--endpoints", f"{own_address()}:1", *flags(tls), "whoami")
        assert done.returncode == CONFIG and words in done.stderr
    with Cell(nodes=1, args=["--tls", "required", *flags(alice)]) as cell:
        assert cell.wait_exit(1) == CONFIG and cell.nodes[1].logged("not a node's certificate")
    assert lockctl("cert", "ca", "--out", ca.directory).returncode == 1
    assert lockctl("cert", "client", "holdfast-node", "--out", ca.directory).returncode == 2


def test_a_node_of_another_ca_is_not_taken_in(ca, tmp_path):
    with SecuredCell(ca, nodes=1) as cell:
        stranger = Ca(tmp_path / "other").node()
        both = tmp_path / "both.crt"
        put_in_place(both, ca.file, stranger.cacert)
        own = dict(cell.env)
        cell.env.update(variables(holdfast.TLS(both, stranger.cert, stranger.key), "HOLDFASTD_"))
        cell.join(2)
        cell.wait_logged(2, "node's cacert")
        assert list(cell.members()) == [1]
        cell.stop(2)
        cell.env = own
        cell.start(2)
        wait_for(lambda: cell.node_status(2).get("tls") == "required", "node 2 joins")
        wait_for(lambda: cell.lockctl("member", "promote", 2).returncode == 0, "node 2 votes")
        cell.kill(2)
        cell.stop(1)
        cell.start(1, args=FORCE_NOW)
        wait_for(lambda: list(cell.members() or []) == [1], "node 1 goes on alone")


# -- closing a cell, and keeping it closed ---------------------------------------------------------

def nothing_was_lost(load):
    load.finish()
    return not [o for each in load.contenders for o in each.read() if o["op"] == "lost"]


def test_a_running_cell_is_closed_step_by_step_and_no_lock_is_lost(ca, monkeypatch):
    alice = ca.client("alice")
    with (SecuredCell(ca, "off") as cell, holdfast.connect(cell.socket(1)) as local,
          local.session(ttl=30) as session, session.lock("kept") as kept):
        with Load(cell, processes=1, ttl_ms=30_000) as load:
            assert cell.stop(3) == 0
            cell.start(3, args=["--tls", "required"])
            assert cell.wait_exit(3) == CONFIG and cell.nodes[3].logged('"optional" first')
            cell.nodes[3].log_path.unlink()
            cell.start(3)
            cell.wait_logged(3, "listening")
            for i in (3, 2, 1):
                cell.restart(i, "optional")
                load.wait_grants(5)
            cell.admin = alice
            assert "without TLS from 127." in cell.lockctl("status").stdout
            assert nothing_was_lost(load)
        for name, value in variables(alice).items():
            monkeypatch.setenv(name, value)
        with Load(cell, processes=1, ttl_ms=30_000, prefix="closed") as load:
            for i in (1, 2, 3):
                cell.restart(i, "required")
                load.wait_grants(5)
            assert nothing_was_lost(load)
        wait_for(lambda: all(cell.node_status(i).get("tls") == "required" for i in cell.nodes),
                 "all say that they require it")
        session.renew()
        assert local.verify("kept", kept.token)


def test_the_ca_and_all_certificates_are_exchanged_under_load(ca, tmp_path, monkeypatch):
    new = Ca(tmp_path / "new")
    node, client = (holdfast.TLS(tmp_path / "ca.crt", tmp_path / f"{n}.crt", tmp_path / f"{n}.key")
                    for n in ("node", "client"))

    def hand_out(cas, signer):
        put_in_place(node.cacert, *(each.file for each in cas))
        for place, made in (node, signer.node()), (client, signer.client("alice")):
            put_in_place(place.cert, made.cert)
            put_in_place(place.key, made.key)

    def reload():
        for i, each in cell.nodes.items():
            each.clear_log()
            each.process.send_signal(signal.SIGHUP)
            cell.wait_logged(i, "reread the configuration")

    hand_out([ca], ca)
    for name, value in variables(client).items():
        monkeypatch.setenv(name, value)
    with SecuredCell(ca, files=node) as cell, Load(cell, processes=1, ttl_ms=30_000) as load:
        old, cell.admin = cell.admin, client
        load.wait_grants(1)  # a program that starts between a certificate and its key is refused
        for cas, signer in ([ca, new], ca), ([ca, new], new), ([new], new):
            hand_out(cas, signer)
            reload()
            load.wait_grants(5)
        assert "node's cacert" in refusal(
            cell.endpoints, *flags(holdfast.TLS(new.file, old.cert, old.key)))
        # Every connection is made anew, by processes that have read the new files by themselves.
        for i in cell.nodes:
            cell.restart(i, "required")
            load.wait_grants(5)
        load.finish(broken=cell.nodes)  # a node may have looked between a certificate and its key
        assert not [o for o in load.contenders[0].read() if o["op"] == "lost"]

        shutil.copy(old.key, node.key)
        cell.wait_logged(1, "the old ones stay")
        assert whoami(cell.nodes[1].address, client)["name"] == "alice"
        assert cell.value(1, "tls_files_faulty") == 1


def test_expiry_stops_no_cell(ca):
    alice = ca.client("alice", "--days", "1")
    files = holdfast.TLS(ca.file, *ca.make("node", own_address(), "--days", "1"))
    with SecuredCell(ca, files=files, env=clock_ahead(2 * DAY)) as cell:
        assert whoami(cell.endpoints, alice)["expired"]
        assert not whoami(cell.endpoints, cell.admin)["expired"]
        done = lockctl("--endpoints", cell.endpoints, *flags(cell.admin), "run", "a", "--", "true",
                       env=clock_ahead(2 * DAY))
        assert done.returncode == 0, done.stderr
        assert "its CA expired on" in cell.lockctl("status").stdout
        assert cell.nodes[1].logged("its CA expired on")
        assert cell.value(1, "certificate_expires_soon") == 1


def test_a_clock_may_be_a_day_behind(ca):
    with SecuredCell(ca, nodes=1, env=clock_ahead(-DAY)) as cell:
        assert whoami(cell.endpoints, ca.client("alice"))["name"] == "alice"
        assert cell.value(1, "certificate_expires_soon") == 0
        assert "it is valid from" in refusal(cell.endpoints, *flags(ca.signed_by_openssl("/CN=a")))


def test_a_cell_that_is_open_beyond_loopback_says_so():
    # An address for documentation: no machine has it, so the node only waits for it.
    with Cell(nodes=1, start=False) as cell:
        cell.start(args=["--listen", cell.endpoints, "--listen", "192.0.2.1:7441", "--tls=off"])
        cell.wait_leader()
        assert cell.nodes[1].logged("beyond loopback without TLS and rules")
        assert "beyond loopback without TLS and rules" in cell.lockctl("status").stdout


# -- handshakes that don't end well ----------------------------------------------------------------

def dial(cell):
    host, port = cell.endpoints.split(":")
    return socket.create_connection((host, int(port)), timeout=30)


def flights(tls, connection):
    """What a client sends in a handshake on this connection, flight by flight."""
    context = ssl.create_default_context(cafile=tls.cacert)
    context.load_cert_chain(tls.cert, tls.key)
    incoming, outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
    session = context.wrap_bio(incoming, outgoing, server_hostname=own_address())
    while True:
        with contextlib.suppress(ssl.SSLWantReadError):
            session.do_handshake()
            yield outgoing.read()
            return
        if outgoing.pending:
            yield outgoing.read()
        answer = connection.recv(65536)
        assert answer
        incoming.write(answer)


def test_a_handshake_may_be_cut_anywhere(closed):
    cell, _ = closed
    for whole in (0, 1):
        for length in (1, 2, 5, 6, 100, -1, None):
            with dial(cell) as connection:
                sent = flights(cell.admin, connection)
                if whole:
                    connection.sendall(next(sent))
                connection.sendall(next(sent)[:length])
    wait_for(lambda: cell.value(1, "connections") == 0, "all of them are gone")
    assert whoami(cell.endpoints, cell.admin)["name"] == "admin" and not cell.nodes[1].errors()


def test_only_tls_1_3_is_spoken(closed):
    cell, ca = closed
    context = ssl.create_default_context(cafile=ca.file)
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    with dial(cell) as connection, pytest.raises(ssl.SSLError, match="PROTOCOL_VERSION"):
        context.wrap_socket(connection, server_hostname=own_address())


def test_unfinished_handshakes_keep_no_client_out(closed):
    cell, _ = closed
    hello = next(flights(cell.admin, None))
    with (holdfast.connect(cell.endpoints, tls=cell.admin, timeout=30) as good,
          good.session(ttl=30) as session, contextlib.ExitStack() as others):
        for said in [b"", b"\x16\x03garbage" * 99, hello[:50]] * 50 + [hello] * 600:
            others.enter_context(dial(cell)).sendall(said)
        wait_for(lambda: cell.value(1, "tls_handshakes_dropped_total"), "the limit is reached")
        assert session.lock("beside").try_acquire()
        done = cell.lockctl(*PATIENT, "whoami", timeout=60)
        assert done.returncode == 0, done.stderr
    assert not cell.nodes[1].errors()


@contextlib.contextmanager
def stalled_handshakes(folder):
    """(a node whose handshakes wait for its thread, what begins one, the file of the delay)"""
    resource.setrlimit(resource.RLIMIT_NOFILE, resource.getrlimit(resource.RLIMIT_NOFILE)[1:] * 2)
    step_ms = folder / "step"
    cell = SecuredCell(Ca(folder), nodes=1)
    cell.nodes[1].env = {**preloading("tests/harness/libslow_disk.so"),
                         "SLOW_HANDSHAKE": str(step_ms)}
    with cell, contextlib.ExitStack() as stack:
        hello = next(flights(cell.admin, None))
        host, port = cell.endpoints.split(":")

        def greet(from_host=0):
            connection = stack.enter_context(socket.create_connection(
                (host, int(port)), timeout=30, source_address=(f"127.255.0.{from_host + 1}", 0)))
            connection.sendall(hello)
            return connection

        step_ms.write_text(str(10**9))
        yield cell, greet, step_ms


def test_a_few_hosts_cannot_fill_the_queue_of_handshakes_for_all(tmp_path):
    with stalled_handshakes(tmp_path) as (cell, greet, step_ms):
        for i in range(8 * 512 + 1):
            greet(i % 8)
        wait_for(lambda: cell.value(1, "tls_handshakes_dropped_total"), "the limit is reached")
        newcomer = greet(8)
        wait_for(lambda: cell.value(1, "tls_handshakes_dropped_total") == 2, "it is reached again")
        step_ms.write_text("0")
        assert newcomer.recv(1)


def test_handshakes_that_wait_for_the_node_keep_their_places(tmp_path):
    with stalled_handshakes(tmp_path) as (cell, greet, step_ms):
        crowd = [greet() for _ in range(513)]  # one more than a host may have
        wait_for(lambda: cell.value(1, "tls_handshakes_dropped_total"), "the limit is reached")
        time.sleep(1.2)  # so long a client may keep the node waiting
        # Finishing them all could outlast their time limit. So look at who is hung up on.
        hung_up = select.poll()
        for each in *crowd, (late := greet()):
            hung_up.register(each, select.POLLIN)
        wait_for(lambda: len(hung_up.poll(0)) >= 2, "it is reached again")
        gone = dict(hung_up.poll(0))
        assert late.fileno() in gone and len(gone) == 2
        step_ms.write_text("0")
