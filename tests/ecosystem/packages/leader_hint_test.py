"""A client sends first attempts to the leader that a follower names, if it is one of its endpoints.

On a busy machine any attempt may be overdue, which rightly drops the hint. So these tests only ask
whether a first attempt ever arrives at an address. The other rules are tested in tests/traces.
"""

import functools
import time

import pytest

from cell import wait_for
from cell_fixtures import cell_fixture
from gateway import Gateway, in_front_of
from http_api import Api

stray = cell_fixture(nodes=1, scope="module")
fragile_cell = cell_fixture(nodes=3, args=["--election", "1s"])
TTL_MS = 600_000


class Routes:
    """A gateway for each node. The first endpoint is a follower, and the others never respond to
    openings, renewals or retries. So the client prefers the follower after each call, however slow
    the call was, and only the hint can send a first attempt elsewhere."""

    def __init__(self, cell, stack, start, name):
        self.cell, self.name, self._start = cell, name, start
        self.gateways = in_front_of(cell, stack)
        self.leader = self.gateways[cell.wait_leader(timeout=60)]
        self.follower, self.other = (each for each in self.gateways.values()
                                     if each is not self.leader)
        self.client = None
        self.on_check = lambda forward: forward()
        self.checked = []  # the gateways whose on_check has returned
        self.first_attempts = []  # of each change, with its gateway
        for gateway in self.gateways.values():
            gateway.rule = functools.partial(self._rule, gateway)
            gateway.change_rule = functools.partial(self._change_rule, gateway)

    def _rule(self, gateway, step, forward):
        if step.startswith("status"):
            answer = self.on_check(forward)
            self.checked.append(gateway)
            return answer
        return forward() if gateway is self.follower else gateway.hang()

    def _change_rule(self, gateway, changes, forward):
        if all(changes != seen for seen, _ in self.first_attempts):
            self.first_attempts.append((changes, gateway))
        elif gateway is not self.follower:
            return gateway.hang()
        return forward()

    def start(self, form="{}", env=None):
        """Returns the client, after its survey of the endpoints, and without a hint."""
        self.name_as_leader(None)
        order = self.follower, self.other, self.leader
        self.client = self._start(",".join(form.format(each.address) for each in order), env)
        self.pairs(1)
        wait_for(lambda: set(order) <= set(self.checked), "the survey reaches each address", 60)
        self.checked.clear()
        return self.client

    def name_as_leader(self, address):
        """The followers give this address for the leader's. None: they give none."""
        for gateway in self.gateways.values():
            gateway.leaders = {self.leader.node: address}

    def pairs(self, count=5):
        for _ in range(count):
            self.client.hold(self.name, ttl=TTL_MS).release().ok()

    def offer(self, gateway):
        """Names it as the leader, waits for its check, and returns whether it then gets changes."""
        self.name_as_leader(gateway.address)
        self.pairs(1)
        wait_for(lambda: gateway in self.checked, "the client checks the address", 60)
        self.pairs()
        return self.has_had_a_first_attempt(gateway)

    def has_had_a_first_attempt(self, gateway):
        return any(at is gateway for _, at in self.first_attempts)


@pytest.fixture(name="routes")
def fixture_routes(cell, stack, start, name):
    return Routes(cell, stack, start, name)


@pytest.mark.parametrize("form", ["{}", "http://{}/"], ids=["address", "url"])
def test_changes_go_to_the_endpoint_that_a_node_names(routes, form):
    """The gateway passes on the node's header only if that is exactly the leader's address."""
    routes.start(form)
    assert routes.offer(routes.leader)


def test_an_address_that_is_not_among_the_endpoints_is_never_dialled(routes, stack):
    unlisted = stack.enter_context(Gateway(routes.leader.node, names_cell=True))
    routes.start()
    for named in unlisted.address, f"http://{unlisted.address}", "no address at all", ":", "[":
        routes.name_as_leader(named)
        routes.pairs(3)
    assert routes.offer(routes.leader) and not unlisted.connections


@pytest.mark.parametrize("names_cell", [True, False])
def test_another_cell_at_the_named_address_gets_no_change(routes, stray, names_cell):
    routes.start()
    routes.leader.names_cell = names_cell
    routes.on_check = lambda forward: forward(stray.endpoints)
    assert not routes.offer(routes.leader)


def test_a_node_that_names_a_leader_in_its_check_gets_no_change(routes):
    """The follower's information is out of date: it names the other follower."""
    routes.start()
    assert not routes.offer(routes.other)


def test_an_unreachable_leader_gets_no_change_and_causes_no_warning(routes):
    client = routes.start(env={"DRIVER_LOGGER": "prints"})
    routes.on_check = lambda _: None
    assert not routes.offer(routes.leader) and not client.logged


def test_a_check_without_a_response_delays_no_change_and_is_the_only_one(routes):
    routes.start()
    checks, began = [], time.monotonic()
    routes.on_check = lambda forward: checks.append(forward) or routes.leader.hang()
    routes.name_as_leader(routes.leader.address)
    routes.pairs(1)
    wait_for(lambda: checks, "the client checks the leader", 60)
    routes.pairs(10)
    assert len(checks) <= 1 + (time.monotonic() - began)
    assert not routes.has_had_a_first_attempt(routes.leader)


@pytest.mark.parametrize("fault", ["kill", "pause"])
def test_locks_are_kept_and_changes_go_on_when_the_leader_fails(
        fragile_cell, stack, start, name, fault):
    cell, routes = fragile_cell, Routes(fragile_cell, stack, start, name)
    grant = routes.start().hold(name + "/kept", ttl=8000)
    assert routes.offer(routes.leader)
    (failed,) = (i for i, each in routes.gateways.items() if each is routes.leader)
    routes.other.rule = lambda _, forward: forward()
    routes.other.change_rule = None
    getattr(cell, fault)(failed)
    routes.pairs(1)
    successor = cell.nodes[cell.wait_leader(other_than=failed, timeout=60)]

    statuses = []
    for gateway in routes.follower, routes.other:
        gateway.batch_rule = lambda _, forward: statuses.append((answer := forward())[0]) or answer
    wait_for(lambda: 200 in statuses, "a renewal reaches the new leader")
    assert grant.held() and not grant.lost.done()
    assert Api(successor.address).get("verify", name=name + "/kept", token=grant.token).ok()
    grant.release().ok()
