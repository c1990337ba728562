"""Behind a load balancer, clients leave a node that responds but knows no leader."""

import concurrent.futures
import itertools
import time

import pytest

import network
from balancers import balancer
from cell import Loopback
from driver import LANGUAGES, Driver
from gateway import UNAVAILABLE, Gateway
from http_api import apis
from outages_test import wait_ready
from secured import Ca, SecuredCell, variables

TTL_S = 10
REJECTS_AFTER_S = 3  # how long a node waits for a leader
# A load balancer can't pass TLS through in HTTP mode.
SETUPS = [(kind, *rest) for kind in ("nginx", "haproxy")
          for rest in [("tcp", "required"), ("tcp", "off"), ("http", "off")]]


@pytest.fixture(name="programs")
def fixture_programs(commands):
    return {language: commands(language)[0] for language in LANGUAGES}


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
    """A gateway whose streams lead to a follower, until cut_off() leaves that one behind."""

    def __init__(self, cell, stack):
        self._leader, *_, follower = (api.address for api in apis(cell))
        self.gateway = stack.enter_context(Gateway(follower))
        self.gateway.rule = self._rule
        self._cut_off, self._is_outage = set(), False

    def set_outage(self, is_outage):
        self._is_outage = is_outage
        self.gateway.set_state(**{"leader": 0} if is_outage else {})

    def cut_off(self, is_noticed=True):
        """The follower rejects requests from now on, and new streams lead to the leader."""
        self.gateway.node = self._leader
        self._cut_off = set(self.gateway.connections)
        for stream in self._cut_off if is_noticed else ():
            stream.set_state(leader=0)

    def _rule(self, _, forward):
        if not self._is_outage and self.gateway.serving.connection not in self._cut_off:
            return forward()
        time.sleep(REJECTS_AFTER_S)
        return UNAVAILABLE


@pytest.mark.parametrize("is_noticed", [True, False], ids=["knows no leader", "names a leader"])
def test_a_client_leaves_a_stream_to_a_cut_off_node(start, cell, stack, name, is_noticed):
    sticky = StickyBalancer(cell, stack)
    client = start(sticky.gateway.address)
    client.call("describe", name=name).ok()
    sticky.cut_off(is_noticed)
    client.call("describe", name=name).ok()
    client.hold(name, timeout=20_000).release().ok()


def test_a_client_leaves_a_node_that_stays_cut_off_after_an_outage(programs, cell, stack):
    """By the outage's end, all its streams lead there, and it has stopped dialling quickly."""
    balancers, clients = [], {}
    for language, load in itertools.product(programs, ("one call", "many calls")):
        balancers.append(sticky := StickyBalancer(cell, stack))
        sticky.set_outage(True)
        clients[language, load] = stack.enter_context(
            Driver(programs[language], sticky.gateway.address))
    calls = {who: client.call("describe", name="any") for who, client in clients.items()}
    until = time.monotonic() + 4 * REJECTS_AFTER_S
    while time.monotonic() < until:
        time.sleep(0.3)
        for language in programs:
            clients[language, "many calls"].call("describe", name="any")
    for sticky in balancers:
        sticky.cut_off()
        sticky.set_outage(False)
    assert {who: call.reply().kind for who, call in calls.items()} == dict.fromkeys(calls, "ok")
