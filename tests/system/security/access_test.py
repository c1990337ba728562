"""Rules of access with real daemons, as an operator sets them and as users meet them."""

import contextlib
import json
import subprocess

import pytest

import network
from cell import RESTORE_NOW, binary, wait_for
from secured import DAY, SecuredCell, clock_ahead, flags, holdfast, lockctl

DENIED = 77


class Office:
    """A closed cell, and who has a certificate for it."""

    def __init__(self, cell, ca):
        self.cell, self.ca = cell, ca
        self.alice = ca.client("alice", "--group", "billing")
        self.bob = ca.client("bob", "--group", "staff")
        self.nobody = holdfast.TLS(ca.file)

    def by(self, who, *args, **how):
        return lockctl("--endpoints", self.cell.endpoints, *flags(who), *args, **how)

    def admin(self, *args):
        done = self.cell.lockctl(*args)
        assert done.returncode == 0, done.stderr
        return done

    def connect(self, who):
        return holdfast.connect(self.cell.endpoints, tls=who)

    def set_rules(self):
        self.admin("acl", "set", "admin", "", "admin")
        self.admin("acl", "set", "@billing", "billing/", "use")
        self.admin("acl", "set", "@staff", "billing/", "read")
        self.admin("acl", "set", "@staff", "staff/", "use")


@pytest.fixture(name="office")
def fixture_office(ca):
    with SecuredCell(ca, nodes=1) as cell:
        office = Office(cell, ca)
        office.set_rules()
        office.admin("acl", "enable")
        yield office


def lines(done):
    assert done.returncode == 0, done.stderr
    return [json.loads(line) for line in done.stdout.splitlines()]


def test_a_refusal_names_the_right_and_the_rule(office):
    assert office.by(office.alice, "run", "billing/ledger", "--", "true").returncode == 0
    refused = office.by(office.bob, "run", "billing/ledger", "--", "true")
    assert refused.returncode == DENIED
    assert "may read billing/ledger but not use it (rule: @staff billing/ read)" in refused.stderr
    for verb in (["run", "a", "--", "true"], ["show", "a"], ["key", "put", "a", "b"], ["sql", "1"],
                 ["check"], ["leader", "transfer"], ["acl", "disable"], ["member", "remove", "1"]):
        assert office.by(office.nobody, "--timeout", "50s", *verb).returncode == DENIED, verb
    for verb in ["status"], ["whoami"], ["ls"]:
        assert office.by(office.nobody, *verb).returncode == 0, verb
    with office.connect(office.bob) as bob, pytest.raises(holdfast.PermissionDenied, match="staff"):
        bob.put("billing/key", b"")


def test_acl_lists_tests_and_removes(office):
    rules = lines(office.admin("-o", "json", "acl", "ls"))
    assert ("@billing", "billing/", "use") in [(r["who"], r["prefix"], r["right"]) for r in rules]
    hers = lines(office.by(office.alice, "-o", "json", "acl", "ls"))
    assert [rule["who"] for rule in hers] == ["@billing"]
    tested = office.cell.lockctl("acl", "test", "bob", "billing/x", "--group", "staff")
    assert (tested.returncode, tested.stdout) == (1, "read (rule: @staff billing/ read)\n")
    assert office.cell.lockctl("acl", "test", "@billing", "billing/x").returncode == 0
    office.admin("acl", "rm", "@billing", "billing/")
    assert office.cell.lockctl("acl", "rm", "@billing", "billing/").returncode == 1
    assert office.by(office.alice, "run", "billing/x", "--", "true").returncode == DENIED


def test_lists_and_watches_leave_out_what_one_may_not_read(office):
    with (office.connect(office.alice) as alice, office.connect(office.bob) as bob,
          alice.session() as hers, bob.session() as his, alice.watch("") as watch):
        with his.lock("staff/plan"), hers.lock("billing/ledger"):
            assert [lock.name for lock in alice.locks()] == ["billing/ledger"]
            assert [lock.name for lock in bob.locks()] == ["billing/ledger", "staff/plan"]
            assert [lease.lease for lease in alice.leases()] == [hers.lease]
            assert bob.describe("billing/ledger").holders[0].owner.name == "alice"
        assert next(iter(watch)).name == "billing/ledger"
        assert {event.name for event in alice.history()} == {"", "billing/ledger"}
        assert office.by(office.bob, "lease", "close", hers.lease).returncode == DENIED
        with pytest.raises(holdfast.PermissionDenied):
            bob.session(lease=hers.lease, secret=hers.secret)


def test_a_revoked_right_ends_waits_at_once_and_holds_with_their_lease(office):
    with office.connect(office.alice) as alice, alice.session(ttl=3) as session:
        grant = session.lock("billing/x").acquire()
        command = [binary("bindings/cli/lockctl"), "--endpoints", office.cell.endpoints,
                   *flags(office.alice), "run", "billing/x", "--", "true"]
        with subprocess.Popen(command, stderr=subprocess.DEVNULL) as waiter:
            wait_for(lambda: alice.describe("billing/x").waiters, "it waits")
            warned = office.admin("acl", "set", "alice", "billing/", "read").stderr
            assert "alice holds billing/x" in warned and "alice waits for billing/x" in warned
            assert waiter.wait(20) == DENIED
        wait_for(lambda: not grant.held, "the holder has heard of it")
        wait_for(lambda: not alice.describe("billing/x").holders, "the lease has ended")


def test_a_revoked_right_ends_the_lease_of_a_key(office):
    with office.connect(office.alice) as alice, alice.session(ttl=3) as session:
        alice.put("billing/primary", b"db1", lease=session)
        warned = office.admin("acl", "set", "alice", "billing/", "read").stderr
        assert "alice keeps the key billing/primary" in warned
        wait_for(lambda: alice.get("billing/primary") is None, "the lease has ended")


def test_the_administrator_of_a_prefix_is_told_of_the_rules_above_it(office):
    office.admin("acl", "set", "bob", "billing/eu/", "admin")
    tested = office.by(office.bob, "acl", "test", "@billing", "billing/eu/x")
    assert (tested.returncode, tested.stdout) == (0, "use (rule: @billing billing/ use)\n")
    office.admin("acl", "set", "carol", "hr/", "use")
    assert "carol" not in office.by(office.bob, "acl", "ls").stdout


def test_a_banned_certificate_is_out_and_its_successor_is_not(office):
    shown, = lines(lockctl("-o", "json", "cert", "show", office.alice.cert))
    office.admin("acl", "set", shown["fingerprint"], "", "none")
    refused = office.by(office.alice, "show", "billing/x")
    assert refused.returncode == DENIED and "banned" in refused.stderr
    successor = office.ca.signed_by_openssl("/O=billing/CN=alice")
    assert office.by(successor, "run", "billing/x", "--", "true").returncode == 0


def test_a_program_that_is_idle_at_a_ban_goes_on_with_its_new_certificate(office):
    """cell.lock() keeps its lease between holds, and a lease keeps its first certificate."""
    def gets(lock):
        with contextlib.suppress(holdfast.PermissionDenied, holdfast.LeaseLost), lock:
            return True

    with office.connect(office.alice) as cell:
        lock = cell.lock("billing/x", ttl=5)
        assert gets(lock)
        old = cell.whoami().certificate
        office.ca.client("alice", "--group", "billing")
        wait_for(lambda: cell.whoami().certificate != old, "the new certificate is in use")
        office.admin("acl", "set", old, "", "none")
        wait_for(lambda: gets(lock), "a new lease replaces the banned one", interval=0.2)


def test_root_on_the_socket_is_the_way_back_in(office):
    office.admin("acl", "set", "admin", "", "none")
    assert office.cell.lockctl("acl", "disable").returncode == DENIED
    assert lockctl("--endpoints", office.cell.socket(1), "acl", "rm", "admin", "").returncode == 0
    assert lockctl("--endpoints", office.cell.socket(1), "acl", "disable").returncode == 0
    assert office.by(office.bob, "run", "billing/a", "--", "true").returncode == 0


def test_changes_and_refusals_are_noted_and_a_burst_fills_nothing(office):
    with office.connect(office.bob) as bob:
        for i in range(400):
            with pytest.raises(holdfast.PermissionDenied):
                bob.put(f"billing/{i}", b"")
    events = [e for e in lines(office.admin("-o", "json", "history")) if e["type"] == "policy"]
    assert {(e["cause"], e["owner"]["name"]) for e in events} == {
        ("rule", "admin"), ("rules-on", "admin"), ("refused", "bob")}
    assert sum(e["cause"] == "refused" for e in events) < 20
    cell = office.cell
    assert cell.value(1, "rules") == 4 and cell.value(1, "rules_enabled") == 1
    assert cell.value(1, "rule_changes_total") == 5
    assert cell.value(1, "rpc_errors_total", code="permissionDenied") == 400
    assert "bob" not in cell.ask(1, "/metrics")[1]


def test_rules_survive_a_restart_and_a_restore_lists_them(office, tmp_path):
    office.admin("snapshot", "save", tmp_path / "cell.hf")
    restored = lockctl(*RESTORE_NOW, tmp_path / "cell.hf", "--data-dir", tmp_path / "new",
                       "--cluster", "1=127.0.0.1:1")
    assert restored.returncode == 0 and "@staff billing/ read" in restored.stderr
    office.cell.kill(1)
    office.cell.start(1)
    office.cell.wait_leader()
    assert office.by(office.bob, "run", "billing/x", "--", "true").returncode == DENIED


def test_an_expired_certificate_gets_nothing_new(ca):
    alice = ca.client("alice", "--days", "1")
    with SecuredCell(ca, nodes=1, env=clock_ahead(2 * DAY)) as cell:
        refused = lockctl("--endpoints", cell.endpoints, *flags(alice), "run", "a", "--", "true")
        assert refused.returncode == DENIED and "expired" in refused.stderr


def test_enabling_checks_tls_the_administrator_and_the_users(ca):
    with SecuredCell(ca, "optional") as cell:
        office = Office(cell, ca)
        assert lockctl("--endpoints", cell.endpoints, "run", "plain", "--", "true").returncode == 0
        assert office.by(office.alice, "run", "legacy/job", "--", "true").returncode == 0
        office.set_rules()
        refused = cell.lockctl("acl", "enable", "--force")
        assert refused.returncode != 0 and 'tls = "required"' in refused.stderr
        for i in cell.nodes:
            cell.restart(i, "required")
        refused = cell.lockctl("acl", "enable")
        assert refused.returncode == 1 and "alice used legacy/job" in refused.stderr
        assert "plain" not in refused.stderr, "that program has come with a name since"
        assert "checked the lock users" in refused.stderr
        assert "writers of permanent keys, were not checked" in refused.stderr
        office.admin("acl", "set", "alice", "legacy/", "use")
        wait_for(lambda: "be an administrator" in office.by(office.bob, "acl", "enable").stderr,
                 "the leader has heard that all require TLS")
        with (holdfast.connect(cell.socket(cell.follower())) as local, local.session() as session,
              session.lock("kept") as kept):
            assert "permanent keys, were not checked" in office.admin("acl", "enable").stderr
            session.renew()
            assert local.verify("kept", kept.token)
        assert office.by(office.bob, "run", "legacy/job", "--", "true").returncode == DENIED

        cell.join(4)
        cell.wait_logged(4, f"lockctl member add 4={cell.nodes[4].address}")
        office.admin("member", "add", f"4={cell.nodes[4].address}")
        cell.wait_logged(4, "member of a founded cell")
        assert office.admin("check")


@pytest.mark.needs("networks")
def test_a_node_that_waits_for_member_add_says_so_and_is_not_called_open(ca):
    with network.Network(1, 2, "client") as net, net.inside("client"), SecuredCell(
            ca, nodes=1, network=net, files=ca.node(net.address(1), net.address(2))) as cell:
        cell.change("acl", "set", "admin", "", "admin")
        cell.change("acl", "enable", "--force")
        cell.join(2)
        node = cell.nodes[2]
        add = ["member", "add", f"2={node.address}"]
        cell.wait_logged(2, "not_founded")
        status = json.loads(cell.lockctl("-o", "json", "status", endpoints=node.address).stdout)
        found = {each["code"]: each for each in status["findings"]}
        assert "open_cell" not in found and not cell.value(2, "finding", code="open_cell")
        for advice in found["not_founded"]["advice"], node.logged("not_founded")[0]["advice"]:
            assert f"`lockctl {' '.join(add)}`" in advice and "new cell" not in advice

        cell.change(*add)
        wait_for(lambda: cell.value(2, "rules_enabled") == 1, "the node has caught up")
        assert not node.logged("open_cell")
        cell.change("acl", "disable")
        cell.wait_logged(2, "open_cell")


@pytest.mark.parametrize("has_moved", [False, True], ids=["same address", "new address"])
def test_an_empty_member_logs_each_refusal_once_and_is_advised_to_take_a_new_id(ca, has_moved):
    with SecuredCell(ca) as cell:
        cell.change("acl", "set", "admin", "", "admin")
        wait_for(lambda: cell.lockctl("acl", "enable", "--force").returncode == 0,
                 "the leader has heard that all require TLS")
        lost = cell.follower()
        node = cell.nodes[lost]
        cell.kill(lost)
        cell.wipe(lost)
        if has_moved:
            node.address = f"{cell.network.address(lost)}:{cell.first_port + 4}"
        # As on Kubernetes, the list includes the node itself, which refuses for another reason.
        node.joins = ",".join(each.address for each in cell.nodes.values())
        cell.start(lost)
        cell.wait_logged(lost, "serving HTTP")
        wait_for(lambda: cell.value(lost, "tls_handshakes_total", result="done") >= 3,
                 "the node has asked itself three times", 60)
        cell.wait_logged(lost, "not bootstrapped yet")
        cell.wait_logged(lost, "is already a member")

        status = json.loads(cell.lockctl("-o", "json", "status", endpoints=node.address).stdout)
        (advice,) = (each["advice"] for each in status["findings"] if each["code"] == "not_founded")
        assert "new ID" in advice and "member add" not in advice
        reasons = [line["reason"] for line in node.logged("can't join the cell", since_start=True)]
        assert len(reasons) == len(set(reasons)) and "member add" not in str(reasons)
