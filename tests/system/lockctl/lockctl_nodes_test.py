"""What status, members and member tell an operator about certificates, timers and hidden sizes."""

import re

import pytest

from cell import Cell, own_address, wait_for
from shell import Shell


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    return tmp_path_factory.mktemp("certificates")


@pytest.fixture(scope="module")
def cell(folder):
    """Nodes 1 and 2 share a certificate. Node 3 has its own, and timers that don't fit."""
    with Shell("") as shell:
        for made in (["ca"], ["node", "shared", own_address()], ["node", "own", own_address()],
                     ["client", "alice"], ["client", "guest"]):
            assert shell.code("cert", *made, "--out", folder) == 0
    with Cell(nodes=3, start=False,
              args=["--tls", "required", "--cacert", f"{folder}/ca.crt"]) as started:
        for i, name, heartbeat, election in ((1, "shared", "200ms", "2s"),
                                             (2, "shared", "200ms", "2s"), (3, "own", "3s", "30s")):
            started.start(i, args=["--cert", f"{folder}/node-{name}.crt",
                                   "--key", f"{folder}/node-{name}.key",
                                   "--heartbeat", heartbeat, "--election", election])
        started.wait_leader(timeout=60)
        yield started


def shell_of(cell, folder, name):
    return Shell(cell.endpoints, HOLDFAST_CACERT=f"{folder}/ca.crt",
                 HOLDFAST_CERT=f"{folder}/{name}.crt", HOLDFAST_KEY=f"{folder}/{name}.key")


@pytest.fixture
def alice(cell, folder):
    with shell_of(cell, folder, "alice") as shell:
        yield shell


def fingerprint(shell, file):
    return re.search("cert:[0-9a-f]+", shell.run("cert", "show", file).stdout)[0]


def test_status_warns_once_of_timers_that_do_not_fit(alice):
    wait_for(lambda: alice.run("status").stdout.count("warning: timers don't fit: ") == 1,
             lambda: alice.run("status").stdout, 60)


def test_status_shows_the_code_of_each_finding(alice):
    wait_for(lambda: re.search(r"^warning: timers don't fit: .* \[timers_differ]$",
                               alice.run("status").stdout, re.M),
             lambda: alice.run("status").stdout, 60)


def test_sizes_that_the_caller_may_not_see_are_dashes(cell, folder, alice):
    def sizes(shell):
        header, row = shell.run("status", "-v").stdout.splitlines()[1:3]
        return [row[header.index(column):].split()[0] for column in ("LOG ", "STATE ", "FREE")]

    assert alice.code("acl", "set", "alice", "", "admin") == 0
    assert alice.code("acl", "set", "guest", "sandbox/", "use") == 0
    assert "access rules are disabled" in alice.run("acl", "ls").stderr
    wait_for(lambda: "access rules are enabled" in alice.run("acl", "enable").stderr,
             "the rules are enabled", 60)
    assert "disabled" not in alice.run("acl", "ls").stderr
    assert alice.run("acl", "enable").stderr == ""
    with shell_of(cell, folder, "guest") as guest:
        wait_for(lambda: sizes(guest) == ["-"] * 3, lambda: sizes(guest))
    assert "-" not in sizes(alice)


def test_the_removal_of_a_node_reminds_of_the_ban(cell, folder, alice):
    def remove(node):
        tries = []
        wait_for(lambda: tries.append(alice.run("member", "remove", node)) or
                 tries[-1].returncode == 0, lambda: tries[-1].stderr, 60)
        return tries[-1].stderr

    own, shared = (fingerprint(alice, folder / f"node-{name}.crt") for name in ("own", "shared"))
    wait_for(lambda: f"node 2: {shared}\nnode 3: {own}\n" in alice.run("members").stdout,
             lambda: alice.run("members").stdout)
    cell.kill(3)
    assert f"ban it: lockctl acl set {own} '' none" in remove(3)
    assert "other nodes use it too" in remove(2)


def test_a_requested_transfer_is_logged_without_a_warning():
    with Cell(nodes=3, args=["--election", "3s"]) as cell:
        old = cell.nodes[cell.wait_leader()]
        cell.change("leader", "transfer")
        wait_for(lambda: old.logged("no longer leading"), "the old leader steps down")
        lines = [old.logged(words)[-1] for words in ("taking over as leader", "no longer leading")]
        assert [line["level"] for line in lines] == ["info", "info"]
