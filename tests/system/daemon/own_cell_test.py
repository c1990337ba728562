"""A client stays in the cell that it was given, whoever answers at the members' addresses."""

import json

import pytest

from cell import Cell, wait_for
from secured import holdfast

UNAVAILABLE = 69


def move(cell, addresses):
    """Starts nodes at other addresses, and doesn't tell the cell."""
    for i in addresses:
        cell.stop(i)
    for i, address in addresses.items():
        cell.nodes[i].listed, cell.nodes[i].address = cell.nodes[i].address, address
    cell.start(*addresses)


def let_lead(cell, i):
    def leads():
        cell.lockctl("leader", "transfer", i)
        return cell.leader() == i
    wait_for(leads, f"node {i} leads", 60, interval=0.2)


def roles(cell, endpoint):
    done = cell.lockctl("-o", "json", "status", endpoints=endpoint)
    assert "cells" not in done.stderr
    nodes = json.loads(done.stdout)["nodes"] if done.stdout else []
    return {int(node["id"]): node["role"] for node in nodes}


def test_a_moved_leader_is_reached_through_a_follower_and_a_stranger_gets_no_command(cell):
    cell.wait_leader()
    given, former = cell.nodes[1].address, cell.nodes[2].address
    move(cell, {2: f"{cell.network.address(2)}:{cell.first_port + 9}"})
    let_lead(cell, 2)
    assert cell.lockctl("acquire", "ledger", "--ttl", "1h", endpoints=given).returncode == 0

    with Cell(nodes=1, start=False) as other:
        other.nodes[1].address = former
        other.start()
        other.wait_leader()
        done = cell.lockctl("run", "-n", "ledger", "--", "echo", "ran", endpoints=given)
        assert (done.stdout, done.returncode) == ("", 1), done.stderr
        assert cell.lockctl("run", "free", "--", "true", endpoints=given).returncode == 0
        wait_for(lambda: roles(cell, given) == {1: "follower", 2: "leader", 3: "follower"},
                 lambda: f"status shows {roles(cell, given)}")
        assert other.lockctl("-o", "json", "history").stdout.count("lease") == 0


def test_two_nodes_may_swap_their_addresses(cell):
    cell.wait_leader()
    move(cell, {1: cell.nodes[2].address, 2: cell.nodes[1].address})
    let_lead(cell, 2)
    given = cell.nodes[3].address
    assert cell.lockctl("run", "ledger", "--", "true", endpoints=given).returncode == 0
    wait_for(lambda: roles(cell, given) == {1: "follower", 2: "leader", 3: "follower"},
             lambda: f"status shows {roles(cell, given)}")


def test_a_machine_that_was_set_up_anew_gets_neither_holders_nor_new_clients(cell):
    cell.wait_leader()
    cell.wait_caught_up()
    with (holdfast.connect(cell.endpoints, timeout=30) as client, client.session(ttl=30) as session,
          session.lock("ledger") as grant, Cell(nodes=1, start=False) as stray):
        ids = [cell.status()["cell"]]
        cell.kill(1)
        leader = cell.wait_leader()
        stray.nodes[1].address = cell.nodes[1].address
        stray.start()
        stray.wait_leader()
        ids.append(stray.status()["cell"])

        cell.kill(leader)  # now only the stray cell has a leader
        done = cell.lockctl("run", "-n", "ledger", "--", "echo", "ran")
        assert (done.stdout, done.returncode) == ("", UNAVAILABLE), done.stderr
        assert all(each in done.stderr for each in ids), done.stderr

        cell.start(leader)
        client.put("balance", b"1", guard=grant)
        assert grant.held
        assert stray.lockctl("-o", "json", "history").stdout.count("lease") == 0


@pytest.mark.parametrize("given", [(1, 2, 3), (1,)], ids=["all endpoints", "one endpoint"])
def test_a_client_without_sessions_waits_for_its_restarting_cell(cell, given):
    cell.wait_leader()
    endpoints = ",".join(cell.nodes[i].address for i in given)
    with holdfast.connect(endpoints, timeout=3) as client, Cell(nodes=1, start=False) as stray:
        client.put("balance", b"1")
        for i in cell.nodes:
            cell.kill(i)
        stray.nodes[1].address = cell.nodes[1].address
        stray.start()
        stray.wait_leader()
        with pytest.raises(holdfast.Unavailable, match="stays in cell"):
            client.get("balance")
        cell.start(2, 3)
        assert cell.lockctl("--endpoints", cell.nodes[2].address, "--timeout", "30s",
                            "key", "get", "balance").returncode == 0
        assert client.get("balance").value == b"1"
