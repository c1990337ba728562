"""The changelog's steps for an upgrade from the previous release, and what ignoring them does."""

import json
import re
import shlex
import subprocess

import pytest

from cell import ROOT, Cell, wait_for
from load import Load
from network import Network
from released import PREVIOUS, build_of, start_at_previous_level
from secured import Ca, SecuredCell, flags
from upgrades import install

DAEMON = "daemon/holdfastd"


@pytest.fixture(name="release")
def released_build():
    return build_of(PREVIOUS)


def run_old_lockctl(release, *args):
    return subprocess.run([release / "bindings/cli/lockctl", "--timeout", "20s", *args], env={},
                          capture_output=True, text=True, timeout=60, check=True).stdout


def test_the_first_step_finds_exactly_the_holders_that_would_be_rejected(release, tmp_path):
    ca = Ca(tmp_path)
    step = re.search(r"lockctl (sql .*)", (ROOT / "CHANGELOG.md").read_text(encoding="utf-8"))[1]
    secured = SecuredCell(ca, nodes=1)
    secured.nodes[1].program = release / DAEMON
    with secured as cell:
        by_tcp = ["--endpoints", cell.endpoints]
        clients = {"none": [*by_tcp, "--cacert", ca.file],
                   "certificate": [*by_tcp, *flags(ca.client("worker"))],
                   "socket": ["--endpoints", cell.socket(1)]}
        leases = {name: json.loads(run_old_lockctl(release, *client, "-o", "json", "acquire", name,
                                                   "--ttl", "1h"))["lease"]
                  for name, client in clients.items()}
        listed = run_old_lockctl(release, *clients["certificate"], *shlex.split(step))
        assert [row.split()[0] for row in listed.splitlines()[1:]] == [leases["none"]]

        install(cell, 1, DAEMON)
        for name in "certificate", "socket":
            run_old_lockctl(release, *clients[name], "lease", "renew", leases[name])
        with pytest.raises(subprocess.CalledProcessError) as rejected:
            run_old_lockctl(release, *clients["none"], "lease", "renew", leases["none"])
        assert "client certificate" in rejected.value.stderr


@pytest.mark.needs("networks")
@pytest.mark.parametrize("follows_steps", [True, False], ids=["by the steps", "ignoring them"])
def test_a_plaintext_cell_keeps_its_locks(release, follows_steps):
    with Network(1, 2, 3, "client") as network, Cell(start=False, network=network) as cell:
        del cell.env["HOLDFASTD_TLS"]
        for node in cell.nodes.values():
            node.program = release / DAEMON
        cell.start()
        cell.wait_leader()
        holding = [*network.enter("client"), release / "bindings/cli/lockctl", "--endpoints",
                   cell.endpoints, "run", "kept", "--", "sh", "-c", "echo held; cat"]
        with Load(cell) as load, subprocess.Popen(holding, env={}, stdin=subprocess.PIPE,
                                                  stdout=subprocess.PIPE) as holder:
            assert holder.stdout.readline() == b"held\n"
            if follows_steps:
                cell.env["HOLDFASTD_TLS"] = "off"
            for i in 2 * list(cell.nodes):
                install(cell, i, DAEMON)
                load.wait_grants(20)
            load.finish()
            holder.stdin.close()
            assert holder.wait(60) == 0
        wait_for(lambda: (cell.status() or {}).get("mayFail") == 1, "a node may fail")
        codes = {each["code"] for each in cell.status()["findings"]}
        assert ("tls_unset" in codes) != follows_steps


def test_after_a_rollback_a_forced_cell_waits_until_the_operator_ends_the_wait(release):
    with Cell(start=False) as cell:
        start_at_previous_level(cell)
        for i in cell.nodes:
            assert cell.stop(i) == 0
        cell.start(1, args=["--force-new-cell", "--longest-ttl", "1h"])
        cell.wait_leader()
        install(cell, 1, release / DAEMON)
        cell.wait_leader()
        assert cell.lockctl("run", "-w", "2s", "job", "--", "true").returncode != 0
        for prefix in "/restore", "":
            cell.change("drain", "--end", prefix)
        assert cell.lockctl("run", "-n", "job", "--", "true").returncode == 0
