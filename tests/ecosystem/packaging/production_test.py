"""production.md and grow.md, word for word, on hosts that begin empty."""

import json
import re
import textwrap

import pytest

from cell import wait_for
from packaged_hosts import empty_hosts
from pages import blocks_of

pytestmark = pytest.mark.needs("networks", "namespaces", "other users", "overlays")

FOUNDERS = ["lock1", "lock2", "lock3"]
# portable_test.py follows the archive's form of step 1.
ON_HOST, ON_CLIENT, INIT, COPY, SECURE, KEEP, *LATER = (
    block for block in blocks_of("docs/production.md", "sh") if "setup.sh" not in block)
CHOOSE, PREPARE, JOIN, REPLACE, NEW_DISK = blocks_of("docs/grow.md", "sh")


def install(hosts, *nodes):
    hosts.run(ON_CLIENT)
    for node in nodes:
        hosts.run(ON_HOST, node)


def voters(hosts):
    members = json.loads(hosts.run("lockctl -o json members"))["members"]
    return {member["id"]: member["address"].removesuffix(":7420")
            for member in members if member["voter"]}


def await_health(hosts):
    wait_for(lambda: hosts.attempt("lockctl status --check").returncode == 0,
             lambda: hosts.attempt("lockctl status").stdout, timeout=60, interval=0.2)


def check_restoring(hosts):
    """Onto a founder, a host that was set up anew, and a host that has joined."""
    for node in ("lock1", "lock3", "lock4", "lock5"):
        hosts.run("systemctl stop holdfastd; mv /var/lib/holdfast old", node)
    (on_new_host,) = blocks_of("docs/backup.md", "sh")
    hosts.run(f"rm -r /etc/holdfast /var/lib/holdfast\n{ON_HOST}cd lock2\n{on_new_host}", "lock2")
    hosts.run("ssh root@lock3 cat '/var/lib/holdfast-backup/*' | lockctl snapshot restore - "
              "--data-dir new --cluster 1=lock1:7420,2=lock2:7420,6=lock3:7420")
    for node_id, node in zip((1, 2, 6), FOUNDERS):
        hosts.run(f"scp -r new/{node_id} root@{node}:")
        hosts.run(f"mv -T {node_id} /var/lib/holdfast; chown -R holdfast: /var/lib/holdfast\n"
                  "service holdfastd start", node)
    await_health(hosts)
    hosts.run("ssh billing@app1 lockctl run billing/ledger -- true")


def test_a_secure_cell_takes_at_most_15_commands():
    typed = (ON_HOST * 3 + ON_CLIENT + INIT + COPY + SECURE).replace("\\\n", "")
    assert len(re.findall(r"\n|;|&&|\|", typed)) <= 15


def test_empty_hosts_become_a_secure_cell_which_grows_and_replaces_nodes(tmp_path):
    with empty_hosts(tmp_path, *FOUNDERS, "lock4", "lock5", "app1") as hosts:
        install(hosts, *FOUNDERS, "lock4", "lock5")
        hosts.run("lockctl run demo -- true", "lock2")  # as install.md invites
        hosts.run(ON_CLIENT + "useradd -m -d /run/home/billing billing", "app1")
        said = hosts.run("umask 077\n" + INIT + COPY + SECURE + KEEP + "".join(LATER))
        assert textwrap.indent(COPY, "  ") in said and textwrap.indent(SECURE, "  ") in said
        assert "it works" in said
        await_health(hosts)
        for node in FOUNDERS:
            assert hosts.run("grep -c ' starting ' /var/log/holdfastd.log", node) == "2\n"
            hosts.run("systemctl start holdfast-backup.service\n"  # also on followers
                      "lockctl snapshot inspect /var/lib/holdfast-backup/cell-???.hf", node)
        for stranger in ("ssh billing@app1 lockctl", "lockctl --endpoints lock1",
                         "lockctl --endpoints lock1 --cacert holdfast-cell/ca/ca.crt"):
            assert hosts.attempt(f"{stranger} run other -- true").returncode == 77
        (scraping,) = blocks_of("docs/production.md", "yaml")
        for target in json.loads(re.search(r"targets: (\[.*?\])", scraping)[1]):
            assert "holdfast_" in hosts.run(f"curl -sf http://{target}/metrics")

        token = json.loads(hosts.run("lockctl -o json acquire kept --ttl 1h"))["token"]
        hosts.run(CHOOSE + PREPARE + JOIN)
        assert voters(hosts) == {1: "lock1", 2: "lock2", 3: "lock3", 4: "lock4"}
        hosts.run("kill -KILL $(cat /run/holdfastd.pid)", "lock2")
        hosts.run("host=lock5 id=5\n" + PREPARE + REPLACE)
        assert voters(hosts) == {1: "lock1", 3: "lock3", 4: "lock4", 5: "lock5"}
        hosts.run(NEW_DISK)
        assert voters(hosts) == {1: "lock1", 4: "lock4", 5: "lock5", 6: "lock3"}
        hosts.run(f"lockctl verify kept {token}")
        await_health(hosts)
        check_restoring(hosts)


def test_a_single_host_follows_the_printed_commands_and_can_grow(tmp_path):
    with empty_hosts(tmp_path, "lock1", "lock4") as hosts:
        install(hosts, "lock1", "lock4")
        for node in ("lock1", "lock4"):
            hosts.run("sysctl --ignore net.ipv6.bindv6only=1", node)
        hosts.run("\n".join(json.loads(hosts.run("lockctl -o json init lock1"))["commands"]))
        hosts.run(KEEP + CHOOSE + PREPARE + JOIN)
        assert voters(hosts) == {1: "lock1", 4: "lock4"}
        assert "File exists" in hosts.attempt(CHOOSE + PREPARE).stderr


def test_the_folder_of_another_host_gets_a_warning(tmp_path):
    with empty_hosts(tmp_path, *FOUNDERS) as hosts:
        install(hosts, *FOUNDERS)
        address = hosts.run("hostname -I", "lock3").split()[0]
        hosts.run(f"lockctl init lock1 lock2 {address}")
        for node, folder in zip(FOUNDERS, ("lock1", "lock1", address)):
            said = hosts.run(f"scp -r holdfast-cell/{folder} root@{node}:\n"
                             f"ssh root@{node} sh {folder}/install.sh 2>&1")
            assert ("this folder is for" in said) == (node == "lock2")


def test_the_page_leaves_a_cell_in_use_as_it_is(tmp_path):
    with empty_hosts(tmp_path, "lock1") as hosts:
        install(hosts, "lock1")
        hosts.run(INIT)
        state = "cat /etc/holdfast/* /run/holdfastd.pid || true"
        for use, words, undo in [
            ("lockctl key put k v", "is in use", "lockctl key del k"),
            ("lockctl lease open --ttl 1h >id", "is in use", ". ./id; lockctl lease close $lease"),
            ("lockctl drain a/ --reason r", "is in use", "lockctl drain --end a/"),
            ("lockctl acl set bob a/ use", "is in use", "lockctl acl rm bob a/"),
            ("echo other >/etc/holdfast/ca.crt", "there is another", "rm /etc/holdfast/ca.crt"),
            ("service holdfastd stop", "no daemon says", "service holdfastd start"),
            ("lockctl member add 2=127.0.0.2:7420", "with other nodes", ""),
            ("echo 'id = 1' >>/etc/holdfast/holdfastd.toml", "configured already", ""),
        ]:
            hosts.run(use, "lock1")
            before = hosts.run(state, "lock1")
            refused = hosts.attempt(COPY)
            assert refused.returncode == 1 and words in refused.stderr, use
            assert hosts.run(state, "lock1") == before
            hosts.run(undo, "lock1")
