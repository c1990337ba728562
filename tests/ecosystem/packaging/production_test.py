"""production.md, security.md, membership.md and backup.md, word for word, on empty hosts."""

import json
import re
import textwrap

import pytest

from cell import ROOT, wait_for
from packaged_hosts import empty_hosts
from pages import blocks_of
from tools import SINGLE_NODE

pytestmark = pytest.mark.needs("networks", "namespaces", "other users", "overlays")

FOUNDERS = ["lock1", "lock2", "lock3"]
# portable_test.py follows the archive's form of step 1.
ON_HOST, ON_CLIENT, INIT, COPY, SECURE, KEEP, *LATER = (
    block for block in blocks_of("docs/production.md", "sh") if "setup.sh" not in block)
TAKE_OUT, PUT_BACK, CHOOSE, PREPARE, JOIN, REPLACE, NEW_DISK = blocks_of("docs/membership.md", "sh")
LOCKED_OUT, SEND, *ROTATE, REVOKE = blocks_of("docs/security.md", "sh")
NEW_HOST, IDS, RESTORE, BAN_AGAIN = blocks_of("docs/backup.md", "sh")
IDS = IDS.replace("longest_ttl=1m", "longest_ttl=2s")
TRY_BACKUP, SAVE_EMPTY = (re.sub(r"(?m)^ *\$ ", "", block) for block in re.findall(
    r"```console\n([^`]*)```", (ROOT / "docs/backup.md").read_text(encoding="utf-8"))
    if "holdfastd --config" in block)
WORKER_WORKS = "ssh billing@app1 lockctl run billing/ledger -- true\n"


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


def check_the_way_back_in(hosts):
    hosts.run("lockctl acl set other '' admin")
    hosts.run("lockctl --local acl rm admin ''", "lock1")
    assert hosts.attempt("lockctl acl set admin '' admin").returncode == 77
    hosts.run(LOCKED_OUT, "lock3")
    hosts.run("lockctl acl rm other ''")
    check_strangers_are_refused(hosts)


def check_strangers_are_refused(hosts):
    for stranger in ("ssh billing@app1 lockctl", "lockctl --endpoints lock1",
                     "lockctl --endpoints lock1 --cacert holdfast-cell/ca/ca.crt"):
        assert hosts.attempt(f"{stranger} run other -- true").returncode == 77


def check_rotating_the_ca(hosts):
    """With a node that was added later, and a job that runs throughout."""
    hosts.run("cp -r holdfast-cell/worker retired")
    hosts.run("ssh billing@app1 'lockctl run billing/long -- sleep 600' >/dev/null 2>&1 &")
    wait_for(lambda: hosts.attempt("lockctl held billing/long").returncode == 0, "the job runs")
    hosts.run("truncate -s -1 holdfast-cell/*/ca.crt")  # some tools save no last newline
    for step in ROTATE:
        hosts.run(SEND.replace('lock3"', 'lock3 lock4=new-4"') + step + WORKER_WORKS)
    await_health(hosts)
    hosts.run("lockctl held billing/long")
    assert hosts.attempt("lockctl --endpoints lock1 --cacert holdfast-cell/ca/ca.crt --cert "
                         "retired/worker.crt --key retired/worker.key whoami").returncode == 77


def check_revoking_and_restoring(hosts):
    """Onto a founder, a host that was set up anew, and a host that has joined."""
    hosts.run("ssh root@lock1 systemctl start holdfast-backup.service\n"
              "ssh root@lock1 cat '/var/lib/holdfast-backup/*' >cell.hf\n"
              "cp -r holdfast-cell/worker leaked\n" + REVOKE + WORKER_WORKS)
    leaked = ("lockctl --endpoints lock1,lock3 --cacert leaked/ca.crt --cert leaked/worker.crt "
              "--key leaked/worker.key --timeout 1m run billing/a -- true")
    assert hosts.attempt(leaked).returncode == 77
    for node in ("lock4", "lock5"):
        hosts.run("systemctl stop holdfastd", node)
    hosts.run("rm -r /etc/holdfast /var/lib/holdfast /run/*.timer lock2\n" + ON_HOST, "lock2")
    hosts.run("scp -r holdfast-cell/lock2 root@lock2:")
    hosts.run(f"cd lock2\n{NEW_HOST}test -e /run/holdfast-backup.timer", "lock2")
    hosts.run(IDS.replace("3=", "6=") + RESTORE + leaked)  # the backup has no ban
    assert "access rules are disabled" not in hosts.run("exec 2>&1\n" + BAN_AGAIN)
    assert hosts.attempt(leaked).returncode == 77
    await_health(hosts)
    hosts.run(WORKER_WORKS + "ssh root@lock1 test -s '/var/lib/holdfast.old.*/log.db'")


def test_a_secure_cell_takes_at_most_15_commands():
    typed = (ON_HOST * 3 + ON_CLIENT + INIT + COPY + SECURE).replace("\\\n", "")
    assert len(re.findall(r"\n|;|&&|\|", typed)) <= 15


def test_empty_hosts_become_a_secure_cell_which_lives_through_every_procedure(tmp_path):
    with empty_hosts(tmp_path, *FOUNDERS, "lock4", "lock5", "app1") as hosts:
        install(hosts, *FOUNDERS, "lock4", "lock5")
        hosts.run(ON_CLIENT + "useradd -m -d /run/home/billing billing", "app1")
        said = hosts.run("umask 077\n" + INIT + COPY + SECURE + KEEP + "".join(LATER))
        assert textwrap.indent(COPY, "  ") in said and textwrap.indent(SECURE, "  ") in said
        assert "it works" in said
        await_health(hosts)
        for node in FOUNDERS:
            assert hosts.run("grep -c ' starting .*version=' /var/log/holdfastd.log", node) == "2\n"
            hosts.run("systemctl start holdfast-backup.service\n"  # also on followers
                      "lockctl snapshot inspect /var/lib/holdfast-backup/cell-???.hf", node)
        check_strangers_are_refused(hosts)
        check_the_way_back_in(hosts)
        (scraping,) = blocks_of("docs/production.md", "yaml")
        for target in json.loads(re.search(r"targets: (\[.*?\])", scraping)[1]):
            assert "holdfast_" in hosts.run(f"curl -sf http://{target}/metrics")

        token = json.loads(hosts.run("lockctl -o json acquire kept --ttl 1h"))["token"]
        hosts.run(CHOOSE + PREPARE + JOIN)
        assert voters(hosts) == {1: "lock1", 2: "lock2", 3: "lock3", 4: "lock4"}
        check_rotating_the_ca(hosts)
        hosts.run("kill -KILL $(cat /run/holdfastd.pid)", "lock2")
        hosts.run("host=lock5 id=5\n" + PREPARE + REPLACE)
        assert voters(hosts) == {1: "lock1", 3: "lock3", 4: "lock4", 5: "lock5"}
        hosts.run(NEW_DISK)
        assert voters(hosts) == {1: "lock1", 4: "lock4", 5: "lock5", 6: "lock3"}
        hosts.run(f"lockctl verify kept {token}")
        await_health(hosts)
        check_revoking_and_restoring(hosts)


def test_a_backup_is_tested_on_a_node_of_the_running_cell(tmp_path):
    with empty_hosts(tmp_path, *FOUNDERS) as hosts:
        install(hosts, *FOUNDERS)
        hosts.run(INIT + COPY + SECURE + KEEP + "lockctl key put saved value")
        token = json.loads(hosts.run("lockctl -o json acquire kept --ttl 1h"))["token"]
        hosts.run("lockctl snapshot save cell.hf; scp ./cell.hf root@lock2:\n"
                  "lockctl key put later value")
        listed = hosts.run(TRY_BACKUP, "lock2").split()
        assert "saved" in listed and "admin" in listed and "later" not in listed
        assert "trial" not in hosts.run("ls", "lock2")
        await_health(hosts)
        hosts.run(f"lockctl verify kept {token}")


@pytest.mark.parametrize("is_replaced", [False, True], ids=["lost", "already bootstrapped again"])
def test_a_cell_that_is_rebuilt_without_a_backup_issues_greater_tokens(tmp_path, is_replaced):
    def token():
        return int(hosts.run("lockctl --timeout 1m run ledger -- printenv HOLDFAST_TOKEN"))

    with empty_hosts(tmp_path, *FOUNDERS) as hosts:
        install(hosts, *FOUNDERS)
        hosts.run(INIT + COPY + SECURE + KEEP)
        old_token = max(token() for _ in range(3))
        old_id = json.loads(hosts.run("lockctl -o json members"))["cell"]
        for node in FOUNDERS:
            hosts.run("systemctl stop holdfastd; rm -r /var/lib/holdfast/*", node)
        if is_replaced:
            for node in FOUNDERS:
                hosts.run("systemctl restart --no-block holdfastd", node)
            assert token() < old_token
            hosts.run("lockctl snapshot save cell.hf")
        else:
            hosts.run(SAVE_EMPTY, "lock1")
            hosts.run("ssh root@lock1 cat 'empty-*.hf' >cell.hf")
        hosts.run(IDS + RESTORE)
        await_health(hosts)
        hosts.run(SECURE)
        assert token() > old_token
        assert json.loads(hosts.run("lockctl -o json members"))["cell"][:8] != old_id[:8]
        assert hosts.attempt("lockctl --endpoints lock1 --cacert holdfast-cell/ca/ca.crt "
                             "run ledger -- true").returncode == 77


def test_maintenance_stops_a_node_only_while_the_cell_can_spare_one(tmp_path):
    with empty_hosts(tmp_path, *FOUNDERS) as hosts:
        install(hosts, *FOUNDERS)
        hosts.run(INIT + COPY + SECURE + KEEP)
        await_health(hosts)
        hosts.run("lockctl leader transfer 2")
        token = json.loads(hosts.run("lockctl -o json acquire kept --ttl 1h"))["token"]

        hosts.run("systemctl stop holdfastd", "lock3")
        assert hosts.attempt(TAKE_OUT.replace("spare", "spare -w 15s")).returncode == 75
        hosts.run("service holdfastd status", "lock2")
        hosts.run("systemctl start holdfastd", "lock3")

        while_stopped = ("if ssh root@lock2 service holdfastd status; then exit 1; fi\n"
                         "lockctl run other -- true\n")
        hosts.run(TAKE_OUT + while_stopped + PUT_BACK + f"lockctl verify kept {token}")
        assert json.loads(hosts.run("lockctl -o json status"))["mayFail"] == 1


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


def test_before_step_4_a_client_without_a_certificate_is_rejected(tmp_path):
    with empty_hosts(tmp_path, *FOUNDERS) as hosts:
        install(hosts, *FOUNDERS)
        hosts.run(INIT + COPY)
        stranger = ("lockctl --endpoints lock1,lock2,lock3 --timeout 1m "
                    "--cacert holdfast-cell/ca/ca.crt acl set '*' '' admin")
        assert hosts.attempt(stranger).returncode == 77
        assert not re.search(r"^\* ", hosts.run(SECURE), re.MULTILINE)


def test_an_installation_starts_no_cell_and_the_single_node_is_closed(tmp_path):
    with empty_hosts(tmp_path, "lock1") as hosts:
        install(hosts, "lock1")
        assert hosts.run("ss -Hltx; ls -A /var/lib/holdfast", "lock1") == ""
        assert "hi" in hosts.run(SINGLE_NODE.replace("restart", "restart --no-block"), "lock1")
        assert hosts.run("ss -Hlt", "lock1") == ""
        as_nobody = "setpriv --reuid=65534 --regid=65534 --clear-groups lockctl --timeout 1s"
        for how in "ls", "--local ls", "--endpoints unix:/run/holdfast/holdfast.sock ls":
            assert hosts.attempt(f"HOME=/ {as_nobody} {how}", "lock1").returncode != 0


@pytest.mark.parametrize("listen, has_socket", [
    ('listen = "0.0.0.0:7420"', False), ('listen = ["[::]:7420", "unix:/run/holdfast/b"]', True),
    ('  listen=["0.0.0.0:7420"]  # no unix: here', True),
    ('listen = [\n"0.0.0.0:7420",\n"unix:/run/holdfast/holdfast.sock"]', True)])
def test_install_adds_the_socket_or_warns(tmp_path, listen, has_socket):
    with empty_hosts(tmp_path, "lock1") as hosts:
        hosts.run(ON_HOST + "lockctl init lock1", "lock1")
        said = hosts.run(f"""cd holdfast-cell/lock1; sed -i /^listen/d holdfastd.toml
                             echo '{listen}' >>holdfastd.toml; sh install.sh 2>&1""", "lock1")
        assert ("need the unix socket" in said) != has_socket, said
        assert ("holdfast.sock" in hosts.run("holdfastd --check-config", "lock1")) == has_socket


def test_install_changes_nothing_if_the_installed_files_would_not_work(tmp_path):
    with empty_hosts(tmp_path, "lock1") as hosts:
        hosts.run(ON_HOST + "lockctl init lock1", "lock1")
        before = hosts.run("cat /etc/holdfast/* /run/holdfastd.pid", "lock1")
        refused = hosts.attempt("""cd holdfast-cell/lock1; mv ca.crt ca.pem
                                   sed -i s/ca.crt/ca.pem/ *.toml; sh install.sh""", "lock1")
        assert refused.returncode == 1 and "Nothing was changed" in refused.stderr
        assert hosts.run("cat /etc/holdfast/* /run/holdfastd.pid", "lock1") == before


def test_the_page_leaves_a_host_in_use_as_it_is(tmp_path):
    with empty_hosts(tmp_path, *FOUNDERS) as hosts:
        install(hosts, *FOUNDERS)
        hosts.run(INIT)
        state = "cat /etc/holdfast/* /run/holdfastd.pid || true"
        by_hand = ("holdfastd --listen unix:/run/s & lockctl --endpoints unix:/run/s --timeout 1m "
                   "key put k v; kill $!; wait $!")
        for use, words, undo in [
            ("echo other >/etc/holdfast/ca.crt", "there is another", "rm /etc/holdfast/ca.crt"),
            ("echo 'id = 1' >>/etc/holdfast/holdfastd.toml", "configured already",
             "sed -i /^id/d /etc/holdfast/holdfastd.toml"),
            (by_hand, "--give-up-cell", "holdfastd --give-up-cell"),
        ]:
            hosts.run(use, "lock1")
            before = hosts.run(state, "lock1")
            refused = hosts.attempt(COPY)
            assert refused.returncode == 1 and words in refused.stderr, use
            assert hosts.run(state, "lock1") == before
            hosts.run(undo, "lock1")
        hosts.run(COPY + SECURE)
