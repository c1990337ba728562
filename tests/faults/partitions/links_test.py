"""Links between nodes that are bad for a long time: one node can't dial another, or the link is
thin or long. The cell serves, and a holder keeps its lock."""

import contextlib
import json
import subprocess
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

import network
from cell import ROOT, Cell, binary, wait_for
from secured import Ca, SecuredCell, fingerprint, lockctl, variables

pytestmark = pytest.mark.needs("networks")


@pytest.fixture(name="net")
def namespaces():
    with network.Network(1, 2, 3, "client") as made:
        yield made


def secured(net, ca, mode):
    """Each node has a certificate of its own."""
    files = {i: ca.node(net.address(i)) for i in (1, 2, 3)}
    cell = SecuredCell(ca, mode, files=files[1], network=net)
    for i, node in cell.nodes.items():
        node.env = variables(files[i], "HOLDFASTD_")
    return cell, files


def succeed(cell, *args, **how):
    done = cell.lockctl(*args, **how)
    assert done.returncode == 0, done.stderr


@contextlib.contextmanager
def kept_lock(cell, host, ttl):
    """A job on that host holds a lock from the beginning of the block to its end."""
    with subprocess.Popen(
            [*cell.network.enter(host), binary("bindings/cli/lockctl"), "--endpoints",
             cell.endpoints, "run", "--ttl", ttl, "job", "--", "sh", "-c", "echo held; cat"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as job:
        assert job.stdout.readline() == "held\n"
        yield
        job.communicate(timeout=60)
        assert job.returncode == 0


@pytest.mark.parametrize("mode", ["off", "required"])
def test_one_connection_between_two_nodes_is_enough_as_root(net, tmp_path, mode):
    cell, _ = secured(net, Ca(tmp_path), mode)
    for source, target in ((1, 2), (2, 3), (3, 1)):
        net.block_dials(source, cell.nodes[target].address)
    with cell:
        cell.change("leader", "transfer", 1)
        cell.kill(1)
        cell.wait_leader()
        succeed(cell, "run", "a", "--", "true")
        # Node 2 passes its clients' calls on to a leader that it can't dial.
        cell.change("leader", "transfer", 3)
        passed_on = lockctl("--endpoints", cell.socket(2), "run", "a", "--", "true",
                            under=net.enter(2))
        assert passed_on.returncode == 0, passed_on.stderr
        # P10: the peer lets a new process in, though only one connection ended with the old one.
        for i in (2, 3):
            cell.kill(i)
            cell.start(i)
            succeed(cell, "run", "a", "--", "true")


def test_a_ban_ends_the_only_connection_whoever_dialled_it_as_root(net, tmp_path):
    cell, files = secured(net, Ca(tmp_path), "required")
    net.block_dials(1, cell.nodes[3].address)
    net.block_dials(3, cell.nodes[2].address)
    with cell:
        cell.change("leader", "transfer", 1)
        succeed(cell, "acl", "set", "admin", "", "admin")
        succeed(cell, "acl", "enable")
        succeed(cell, "acl", "set", fingerprint(files[3]), "", "none")
        cell.wait_logged(2, "is banned")
        cell.wait_logged(3, "node 1 refuses this node")
        cell.kill(1)
        cell.check_nobody_leads(2, 3)


def test_a_silent_connection_is_left_before_tcp_ends_it_as_root(net):
    with Cell(network=net, args=["--election", "3s"]) as cell:
        cell.wait_leader()
        cell.change("leader", "transfer", 1)
        cell.kill(3)
        cell.nodes[1].clear_log()
        net.block_dials(1, cell.nodes[2].address)
        succeed(cell, "key", "put", "a", "b")
        assert not cell.nodes[1].logged("no longer leading")


def test_a_restarted_node_is_ready_when_the_leader_has_dialled_it_as_root(net):
    """Else an update gives the next node a new address while name caches have the old ones."""
    def readiness():
        return subprocess.run([*net.enter(3), "curl", "-s", "--noproxy", "*", f"{http}/readyz"],
                              capture_output=True, text=True, timeout=20, check=False).stdout
    http = f"{net.address(3)}:7430"
    with Cell(network=net) as cell:
        cell.wait_leader()
        cell.change("leader", "transfer", 1)
        cell.stop(3)
        net.block_dials(1, cell.nodes[3].address)
        cell.start(3, args=["--http", http])
        wait_for(lambda: "node 1 has not dialled" in readiness(), "node 3 follows, and waits")
        net.heal()
        wait_for(lambda: readiness() == "ok\n", "node 3 is ready")


def test_tls_links_come_up_with_round_trips_of_a_second_as_root(net, tmp_path):
    cell, _ = secured(net, Ca(tmp_path), "required")
    delay = [*net.enter("router"), sys.executable, ROOT / "tests/bench/delay_line.py",
             net.address(3), f"{net.address(1)}=0.5", f"{net.address(2)}=0.5"]
    with subprocess.Popen(delay, stdout=subprocess.PIPE) as line:
        try:
            assert line.stdout.readline()
            with cell:  # founding needs every node
                succeed(cell, "--timeout", "25s", "key", "put", "a", "b")
        finally:
            line.kill()


@pytest.mark.parametrize("bulk", ["accepts", "fetches"])
def test_renewals_pass_the_bulk_on_a_thin_link_as_root(net, bulk):
    """The values take 7 s, and the only follower must confirm renewals meanwhile."""
    def put(name):
        puts = [["put", f"{name}/{k}", "x" * 65_536] for k in range(7)]
        succeed(cell, "--timeout", "60s", "txn", input=json.dumps({"then": puts}), timeout=70,
                endpoints=cell.nodes[1].address)
    with Cell(network=net) as cell, ThreadPoolExecutor() as writers:
        cell.wait_leader()
        cell.change("leader", "transfer", 1)
        cell.kill(3)
        net.narrow(3 if bulk == "fetches" else 2, "1mbit")
        cell.nodes[1].clear_log()
        with kept_lock(cell, "client", "4s"):
            begun = time.monotonic()
            list(writers.map(put, "ab"))
            if bulk == "fetches":
                cell.start(3)
                cell.wait_logged(3, "link to a node is up")
                cell.kill(2)
                succeed(cell, "--timeout", "60s", "key", "put", "before", "the fetch")
                wait_for(lambda: cell.node_status(3).get("applied", 0) ==
                         cell.node_status(1).get("applied"), "node 3 catches up", 60, 1)
            assert time.monotonic() - begun > 4
        assert not cell.nodes[1].logged("no longer leading")
