"""For each common way to lose a lock, the client's own output names the cause."""

import os
import re
import signal
import subprocess
import sys

import pytest

import network
from cell import Cell, binary, own_address
from python_fixtures import PACKAGE
from secured import DAY, Ca, SecuredCell, by_openssl, holdfast, put_in_place, shifted, variables

LONG = 60

PYTHON = """
import holdfast, time
with holdfast.connect(timeout=60).lock("ledger", ttl=4) as grant:
    print("held", flush=True)
    while grant.held:
        time.sleep(0.05)
"""
PROGRAMS = {
    "python": [sys.executable, "-B", "-c", PYTHON],
    "lockctl": [binary("bindings/cli/lockctl"), "--timeout", "60s", "run", "--ttl", "4s", "ledger",
                "--", "sh", "-c", "echo held; exec sleep 600"],
}


@pytest.fixture(name="hold", params=PROGRAMS)
def fixture_hold(request):
    """hold(cell) starts a client with no log configured, and returns once it holds the lock."""
    started = []

    def start(cell, under=(), **more):
        env = {**os.environ, "PYTHONPATH": str(PACKAGE), "HOLDFAST_ENDPOINTS": cell.endpoints}
        started.append(subprocess.Popen([*under, *PROGRAMS[request.param]], env=env | more,
                                        text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE))
        assert started[-1].stdout.readline() == "held\n"
        return started[-1]

    yield start
    for process in started:
        process.kill()
        process.communicate()


def last_words(process):
    err = process.communicate(timeout=LONG)[1]
    assert process.returncode != 0
    return err


def test_a_killed_cell(hold):
    with Cell(nodes=3) as cell:
        holder = hold(cell)
        for node in cell.nodes:
            cell.kill(node)
        said = last_words(holder)
    assert "no renewal succeeded for" in said
    for node in cell.nodes.values():
        assert re.search(f"{node.address}[^;]*refused", said)


def test_a_cell_without_a_majority(hold):
    with Cell(nodes=3) as cell:
        holder = hold(cell)
        leader = cell.wait_leader()
        for node in set(cell.nodes) - {leader}:
            cell.kill(node)
        assert f"{cell.nodes[leader].address}: knows no active leader" in last_words(holder)


def test_a_paused_process(hold):
    with Cell(nodes=1) as cell:
        holder = hold(cell)
        holder.send_signal(signal.SIGSTOP)
        assert cell.lockctl("run", "ledger", "--", "true", timeout=LONG).returncode == 0
        holder.send_signal(signal.SIGCONT)
        # The signal may arrive before the callback that delivered the grant has returned. The
        # client then can't tell a pause from a slow callback, and names both.
        assert re.search("this process was paused(, or a callback blocked the cell's thread,)? "
                         "for at least", last_words(holder))


@pytest.mark.needs("networks")
def test_a_firewall(hold):
    with network.Network(1, "client") as net, Cell(nodes=1, network=net) as cell:
        holder = hold(cell, under=net.enter("client"))
        net.isolate(1, "client")
        assert re.search(f"{cell.endpoints}: (no answer|does not answer|connecting timed out)",
                         last_words(holder))


def test_a_node_whose_certificate_has_expired(hold, tmp_path):
    ca = Ca(tmp_path)
    expired = by_openssl(tmp_path, "old", "/CN=web", f"subjectAltName=IP:{own_address()}",
                         "basicConstraints=CA:FALSE", signer=(ca.file, tmp_path / "ca.key"),
                         under=shifted(-100 * DAY))
    with SecuredCell(ca, nodes=1, args=["--node-names", "holdfast-node,web"]) as cell:
        holder = hold(cell, **variables(ca.client("alice")))
        cell.kill(1)
        cell.nodes[1].env.update(variables(holdfast.TLS(ca.file, *expired), "HOLDFASTD_"))
        cell.start(1)
        assert re.search(f"{cell.endpoints}: [^;]*expired on", last_words(holder))


def test_a_node_that_rejects_the_clients_certificate(hold, tmp_path):
    ca, other = Ca(tmp_path / "ca"), Ca(tmp_path / "other")
    both = tmp_path / "both.crt"
    put_in_place(both, ca.file, other.file)
    alice = other.client("alice")
    node = ca.node()
    with SecuredCell(ca, nodes=1, files=holdfast.TLS(both, node.cert, node.key)) as cell:
        holder = hold(cell, **variables(holdfast.TLS(ca.file, alice.cert, alice.key)))
        cell.kill(1)
        cell.nodes[1].env.update(variables(node, "HOLDFASTD_"))
        cell.start(1)
        assert re.search(f"{cell.endpoints}: [^;]*certificate", last_words(holder))


def test_a_forced_release(hold):
    with Cell(nodes=1) as cell, holdfast.connect(cell.endpoints, timeout=LONG) as operator:
        holder = hold(cell)
        operator.force_release("ledger", operator.describe("ledger").holders[0].token, "a test")
        assert "was taken away by force" in last_words(holder)
