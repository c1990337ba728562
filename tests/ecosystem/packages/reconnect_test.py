"""Many clients must not keep a cell down, so each opens few connections during an outage."""

import itertools
import os
import time

from cell import wait_for
from cell_fixtures import cell_fixture
from driver import LANGUAGES, Driver
from gateway import UNAVAILABLE, Gateway

cell = cell_fixture(nodes=1, scope="module")
TTL_MS = 4000
OUTAGE_S = 10


def lose_the_leader(gateway):
    gateway.rule = lambda *_: time.sleep(3) or UNAVAILABLE
    gateway.set_state(leader=0, members=3)


def lose_all_nodes(gateway):
    """As haproxy does without a server."""
    gateway.rejection = 503, b"no server is available"
    gateway.route(gateway.node)


def recover(gateway):
    gateway.rejection = None
    gateway.pass_all()
    gateway.set_state(members=3)
    gateway.thaw()


# Each of a client's two sets dials 8 times quickly, and then every 4 to 8 s. After a rejection, a
# renewal also dials every 0.1 to 0.2 s until its lease expires.
MOST_CONNECTIONS = {Gateway.freeze: 26, lose_the_leader: 26, lose_all_nodes: 26 + 40}


class Program:
    """A holder, a waiter and an observer, whose gateway stands for a cell's load balancer."""

    def __init__(self, command, api, stack):
        self.gateway = stack.enter_context(Gateway(api.address))
        self.gateway.set_state(members=3)
        self.gateway.rule = self._forward
        self.client = stack.enter_context(Driver(command, self.gateway.address))

    def start(self, api, rival):
        election = f"outage/{self.client.process.pid}"
        rival.hold({"name": election, "kind": "election"}, value="rival")
        self.observation = self.client.observe(election)
        assert self.observation.next().value == b"rival"
        self.client.hold(election + "/held", ttl=TTL_MS)
        self.waiter = self.client.campaign(election, "next", ttl=TTL_MS)
        api.wait_waiters(election)
        self.first_descriptors = self.descriptors()

    def _forward(self, _, forward):
        """A long poll that began earlier must fail too, or the client would see a recovery."""
        response = forward()
        return UNAVAILABLE if "leader" in self.gateway.state_changes else response

    def descriptors(self):
        return len(os.listdir(f"/proc/{self.client.process.pid}/fd"))


def test_a_client_opens_few_connections_in_an_outage_and_leaks_none(commands, api, stack, measured):
    programs = {(language, outage): Program(commands(language)[0], api, stack)
                for language, outage in itertools.product(LANGUAGES, MOST_CONNECTIONS)}
    rival = api.open(ttlMs=600_000)
    for program in programs.values():
        program.start(api, rival)

    before = {who: len(program.gateway.connections) for who, program in programs.items()}
    for (_, outage), program in programs.items():
        outage(program.gateway)
    time.sleep(OUTAGE_S)
    opened = {who: len(each.gateway.connections) - before[who] for who, each in programs.items()}
    measured(", ".join(f"{language} {outage.__name__}: {count}"
                       for (language, outage), count in opened.items()))
    assert not {who: count for who, count in opened.items() if count > MOST_CONNECTIONS[who[1]]}

    for program in programs.values():
        recover(program.gateway)
    rival.close()
    for who, program in programs.items():
        program.waiter.ok()
        program.observation.next()
        wait_for(lambda each=program: each.descriptors() <= each.first_descriptors + 2,
                 f"{who} closes the other connections", 20)
