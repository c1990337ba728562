"""A node refuses a peer that runs a release before 0.9.0, and the rest of the cell keeps working.

The old daemon is that of 0.9.0 with another version string: their hellos are the same.
"""

import json
import socket

import pytest

from cell import Cell, wait_for
from load import Load
from released import PREVIOUS, build_of, start_at_previous_level
from upgrades import install

ADVICE = "upgrade through 0.9.0"


@pytest.fixture(name="supported")
def daemon_of_the_previous_release():
    return build_of(PREVIOUS) / "daemon/holdfastd"


@pytest.fixture(name="too_old")
def daemon_that_reports_an_earlier_version(supported, tmp_path):
    program = tmp_path / "holdfastd"
    program.write_bytes(supported.read_bytes().replace(b"0.9.0\0", b"0.8.0\0"))
    program.chmod(0o755)
    return program


def refusals(cell):
    findings = (cell.status() or {"findings": []})["findings"]
    return {each["node"]: each for each in findings if ADVICE in each["message"]}


def start(cell, *programs):
    for node, program in zip(cell.nodes.values(), programs):
        node.program = program
    cell.start()
    cell.wait_leader()


def test_a_working_cell_refuses_an_old_node_that_reappears(too_old, supported):
    with Cell(start=False) as cell:
        start_at_previous_level(cell)
        with Load(cell) as load:
            assert cell.stop(3) == 0
            cell.nodes[3].program = too_old
            cell.start(3)
            for i in 1, 2:
                cell.wait_logged(i, ADVICE)
            assert refusals(cell).keys() == {3}
            assert cell.lockctl("status", "--check").returncode != 0
            load.wait_grants(20)

            install(cell, 3, supported)
            wait_for(lambda: cell.lockctl("status", "--check").returncode == 0, "it is healthy")
            load.finish()
        assert all(node.running for node in cell.nodes.values())


def test_the_first_node_to_skip_a_release_stays_out_and_says_how_to_go_on(too_old, supported):
    with Cell(start=False) as cell:
        start(cell, too_old, too_old, too_old)
        cell.wait_caught_up()
        assert cell.stop(1) == 0
        cell.nodes[1].program = "daemon/holdfastd"
        cell.start(1)
        wait_for(lambda: refusals(cell).keys() == {2, 3}, lambda: cell.status())
        assert "on node 1 first" in refusals(cell)[2]["advice"]
        assert json.loads(cell.lockctl("-o", "json", "status").stdout)["mayFail"] == 0
        assert cell.lockctl("--timeout", "20s", "run", "job", "--", "true").returncode == 0

        for i in cell.nodes:
            install(cell, i, supported)
        install(cell, 1, "daemon/holdfastd")
        wait_for(lambda: cell.lockctl("status", "--check").returncode == 0, "it is healthy")


def test_all_nodes_skip_a_release_while_they_are_stopped(too_old):
    with Cell(start=False) as cell:
        start(cell, too_old, too_old, too_old)
        assert cell.lockctl("key", "put", "kept", "value").returncode == 0
        for i in cell.nodes:
            assert cell.stop(i) == 0
        start(cell, *3 * ["daemon/holdfastd"])
        assert cell.lockctl("key", "get", "kept").stdout.strip() == "value"


def test_a_peer_that_cannot_be_asked_is_admitted(too_old):
    """The old node has no room for the connection that would ask for its version."""
    with Cell(start=False) as cell:
        cell.nodes[3].env["HOLDFASTD_MAX_CONNECTIONS"] = "1"
        cell.nodes[3].program = too_old
        cell.start(3)
        cell.wait_logged(3, "listening")
        host, port = cell.nodes[3].address.split(":")
        with socket.create_connection((host, int(port))) as client:
            client.sendall(b"GET /v1/openapi.json HTTP/1.1\r\nHost: localhost\r\n\r\n")
            assert client.recv(12) == b"HTTP/1.1 200"
            cell.start()
            cell.wait_leader()  # a bootstrap needs every node
            assert not any(cell.nodes[i].logged(ADVICE) for i in (1, 2))
