"""A firewall silently drops the connection on which a follower forwards HTTP requests.

The follower keeps using it (docs/known-limitations.md), so clients need a second endpoint.
"""

import concurrent.futures
import subprocess

import pytest

import network
from cell import Cell
from driver import Driver
from http_api import Api

pytestmark = pytest.mark.needs("networks", "ss")

TTL_S = 10


def ports_to(net, host, address):
    sockets = subprocess.check_output(
        [*net.enter(host), "ss", "-Htn", "state", "established", "dst", address], text=True)
    return {line.split()[2].rpartition(":")[2] for line in sockets.splitlines()}


def test_holders_with_a_second_endpoint_keep_their_locks(commands, stack):
    programs = {language: commands(language)[0] for language in ("go", "node", "java")}
    net = stack.enter_context(network.Network(1, 2, 3, "client"))
    cell = stack.enter_context(Cell(network=net, args=["--election", "3s"]))
    cell.wait_caught_up()
    leader = cell.nodes[cell.wait_leader()]
    first, second = (node for node in cell.nodes.values() if node is not leader)
    peer_links = ports_to(net, first.id, leader.address)

    stack.enter_context(net.inside("client"))
    net.refuse("client", second.id)  # so that all clients begin at the first follower
    drivers = {language: stack.enter_context(Driver(program, f"{first.address},{second.address}"))
               for language, program in programs.items()}
    grants = {language: driver.hold(language, ttl=TTL_S * 1000)
              for language, driver in drivers.items()}
    net.heal()

    for port in ports_to(net, first.id, leader.address) - peer_links:
        net.nft(f"add rule ip faults loss ip saddr {net.address(first.id)} tcp sport {port} drop")
    assert Api(first.address).once("POST", "/v1/sessions", {}).code == (503, "unavailable")
    concurrent.futures.wait([grant.lost for grant in grants.values()], TTL_S)
    assert [language for language, grant in grants.items() if not grant.held()] == []
