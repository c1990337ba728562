"""Behind a load balancer, clients leave a node that responds but knows no leader."""

import concurrent.futures
import time

import pytest

import network
from balancers import balancer
from cell import Loopback, wait_for
from driver import Driver
from gateway import UNAVAILABLE, Gateway
from outages_test import wait_ready
from secured import Ca, SecuredCell, variables

TTL_S = 10
REJECTS_AFTER_S = 3  # how long a node waits for a leader
# A load balancer can't pass TLS through in HTTP mode.
SETUPS = [(kind, *rest) for kind in ("nginx", "haproxy")
          for rest in [("tcp", "required"), ("tcp", "off"), ("http", "off")]]


@pytest.fixture(name="programs")
def fixture_programs(commands):
    return {language: commands(language)[0] for language in ("go", "node", "java")}


def start_cell(stack, directory, tls, net):
    ca = Ca(directory / "ca")
    files = ca.node(*{net.address(host) for host in (1, 2, 3, "balancer")})
    cell = stack.enter_context(SecuredCell(ca, tls, files=files, network=net))
    wait_ready(cell)
    return cell


def start_clients(stack, programs, cell, endpoint):
    env = variables(cell.admin) if cell.admin else {}
    return {language: stack.enter_context(Driver(program, endpoint, env))
            for language, program in programs.items()}


@pytest.mark.needs("networks")
@pytest.mark.parametrize("kind, mode, tls", SETUPS)
def test_holders_survive_when_their_node_is_cut_off(programs, stack, tmp_path, kind, mode, tls):
    net = stack.enter_context(network.Network(1, 2, 3, "client", "balancer"))
    stack.enter_context(net.inside("client"))
    cell = start_cell(stack, tmp_path, tls, net)
    leader = cell.wait_leader()
    followers = cell.nodes.keys() - {leader}
    for follower in followers:  # so that all connections go to the leader
        net.refuse("balancer", follower)
    endpoint = stack.enter_context(balancer(kind, cell, tmp_path, mode))
    grants = {language: client.hold(language, ttl=TTL_S * 1000)
              for language, client in start_clients(stack, programs, cell, endpoint).items()}
    net.heal()
    net.isolate(leader, *followers)
    concurrent.futures.wait([grant.lost for grant in grants.values()], 1.2 * TTL_S)
    assert [language for language, grant in grants.items() if not grant.held()] == []


@pytest.mark.parametrize("kind, mode, tls", SETUPS)
def test_calls_succeed_while_a_new_host_waits_to_join(programs, stack, tmp_path, kind, mode, tls):
    cell = start_cell(stack, tmp_path, tls, Loopback())
    cell.kill(3)
    cell.join(4, address=cell.nodes[3].address)
    cell.wait_logged(4, "serving HTTP")
    cell.wait_leader()
    endpoint = stack.enter_context(balancer(kind, cell, tmp_path, mode))
    for language, client in start_clients(stack, programs, cell, endpoint).items():
        for _ in range(3):
            client.hold(language, timeout=20_000).release().ok()


class StickyBalancer:
    """Makes a gateway reject requests slowly: on the connections in `cut_off`, or on all."""

    def __init__(self, gateway):
        self.cut_off, self.is_outage = set(), False
        self.rejected = []  # the connection of each rejected request
        self.gateway, gateway.rule = gateway, self.rule

    def rule(self, _, forward):
        connection = self.gateway.serving.connection
        if not self.is_outage and connection not in self.cut_off:
            return forward()
        time.sleep(REJECTS_AFTER_S)
        self.rejected.append(connection)
        return UNAVAILABLE


@pytest.fixture(name="sticky")
def fixture_sticky(api, stack):
    return StickyBalancer(stack.enter_context(Gateway(api.address, names_cell=True)))


def test_a_connection_to_a_cut_off_node_is_not_reused(start, sticky, name):
    client = start(sticky.gateway.address)
    client.call("describe", name=name).ok()
    sticky.cut_off = set(sticky.gateway.connections)
    # With these other responses, an overdue attempt doesn't make the client close its pool.
    until = time.monotonic() + 3 * REJECTS_AFTER_S
    while time.monotonic() < until:
        client.call("describe", name=name)
        time.sleep(0.1)
    assert sticky.rejected and len(sticky.rejected) == len(set(sticky.rejected))


def test_connections_are_reused_in_a_real_outage(start, sticky, name):
    gateway, sticky.is_outage = sticky.gateway, True
    client = start(gateway.address)
    call = client.lock(name, ttl=600_000)
    wait_for(lambda: gateway.steps, "an attempt arrives")
    call.cancel()
    wait_for(lambda: len(sticky.rejected) == len(gateway.steps), "all attempts are rejected")
    time.sleep(1)  # for the client to close the connection, if it is going to
    sticky.is_outage = False
    client.call("describe", name=name).ok()
    assert any("/v1/lock" in gateway.last_paths[connection] for connection in sticky.rejected)


@pytest.mark.parametrize("pause_s", [0.3, 60], ids=["many calls", "one call"])
def test_a_client_leaves_a_node_that_stays_cut_off_after_an_outage(programs, api, stack, pause_s):
    """All its pooled connections lead there. By the outage's end, a 503 arrives before the retry
    delay is over."""
    balancers, clients, calls = {}, {}, {language: [] for language in programs}
    for language, program in programs.items():
        gateway = stack.enter_context(Gateway(api.address, names_cell=True))
        balancers[language] = StickyBalancer(gateway)
        balancers[language].is_outage = True
        clients[language] = stack.enter_context(Driver(program, gateway.address))
    until = time.monotonic() + 4 * REJECTS_AFTER_S
    while (left_s := until - time.monotonic()) > 0:
        for language, client in clients.items():
            calls[language].append(client.call("describe", name="any"))
        time.sleep(min(pause_s, left_s))
    for sticky in balancers.values():
        sticky.cut_off, sticky.is_outage = set(sticky.gateway.connections), False
    assert {language: each[0].reply().kind for language, each in calls.items()} == dict.fromkeys(
        programs, "ok")
