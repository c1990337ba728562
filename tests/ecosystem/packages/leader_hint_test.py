"""A client sends first attempts to the leader that a follower names, if it is one of its endpoints.

On a busy machine any attempt may be overdue, which rightly changes the route. Rules that depend on
timing are therefore tested in tests/traces. Here, a test that delays could disturb uses
SteadyRoutes.
"""

import functools
import itertools
import time

import pytest

from cell import wait_for
from cell_fixtures import cell_fixture
from gateway import UNAVAILABLE, VERBS, Gateway, in_front_of
from http_api import Api

stray = cell_fixture(nodes=1, scope="module")
fragile_cell = cell_fixture(nodes=3, args=["--election", "1s"])
TTL_MS = 600_000


class Routes:
    """A gateway for each node, and a log of what arrives where. Only the first endpoint serves
    openings, renewals and reads of locks, so the client's preference always returns to it."""

    def __init__(self, cell, stack, start, name):
        self.cell, self.name, self._start = cell, name, start
        self.gateways = in_front_of(cell, stack)
        self.leader = self.gateways[cell.wait_leader(timeout=60)]
        self.follower, self.other = (each for each in self.gateways.values()
                                     if each is not self.leader)
        self.first = self.client = None
        self.faults = {}  # rules, by gateway and kind of request
        self.log = []  # of the kind, the gateway and the time
        for gateway in self.gateways.values():
            gateway.rule = lambda step, forward, at=gateway: self._rule(at, step, forward)

    def _rule(self, gateway, step, forward):
        kind = ("change" if step in VERBS else "read" if step.startswith("lock?")
                else step if step in ("open", "renew", "cancel", "DELETE") else "check")
        self.log.append((kind, gateway, time.monotonic()))
        if fault := self.faults.get((gateway, kind)):
            return fault(forward)
        if kind in ("open", "renew", "read") and self.first not in (gateway, None):
            return UNAVAILABLE
        return forward()

    def start(self, *order, env=None):
        order = order or (self.follower, self.other, self.leader)
        self.first = order[0]
        self.client = self._start(",".join(each.address for each in order), env)
        return self.client

    def name_as_leader(self, address):
        """The followers give this address for any leader. None: they give none."""
        for gateway in self.gateways.values():
            gateway.leaders = {node.address: address for node in self.cell.nodes.values()}

    def arrivals(self, kind, since=0):
        return [gateway for each, gateway, _ in self.log[since:] if each == kind]

    def pair(self):
        """Returns where its changes arrived."""
        since = len(self.log)
        self.client.hold(self.name, ttl=TTL_MS).release().ok()
        return self.arrivals("change", since)

    def read(self):
        since = len(self.log)
        self.client.call("describe", name=self.name).ok()
        return self.arrivals("read", since)

    def await_hint(self):
        """Until changes go to the leader, while the client still prefers its first endpoint."""
        wait_for(lambda: self.pair() == [self.leader] * 2 and self.read() == [self.first],
                 lambda: f"changes go to {self.leader.address}: {self}", 60)

    def checks(self, since):
        return [at for kind, gateway, at in self.log[since:]
                if kind == "check" and gateway is self.leader]

    def __repr__(self):
        return str([(kind, gateway.address) for kind, gateway, _ in self.log[-20:]])


class SteadyRoutes(Routes):
    """Delays don't change which requests reach the leader. It is the last of six endpoints, so a
    request without the hint gets there only after five overdue attempts."""

    CHECK_S = 0.8  # the duration of the check is added to the time that a hinted attempt has
    PATIENCE_S = 1.0  # which then reaches this maximum, for TTL_MS

    def __init__(self, cell, stack, start, name):
        super().__init__(cell, stack, start, name)
        self.followers = [self.follower, self.other]
        for _ in range(3):
            alias = stack.enter_context(Gateway(self.follower.node, names_cell=True))
            alias.leaders = self.follower.leaders
            alias.rule = functools.partial(self._rule, alias)
            self.followers.append(alias)
        self.faults = {(self.leader, "check"): self._check_slowly,
                       (self.leader, "read"): lambda _: UNAVAILABLE}
        self.start(*self.followers, self.leader)
        self.first = None

    def _check_slowly(self, forward):
        time.sleep(self.CHECK_S)
        return forward()

    def await_hint(self):
        """Also until the changes are so quick that they can't have dropped the hint again."""
        def has_hint():
            began = time.monotonic()
            return (self.pair() == [self.leader] * 2
                    and time.monotonic() - began < 0.95 * self.PATIENCE_S
                    and self.leader not in self.read())
        wait_for(has_hint, self.__repr__, 60)


@pytest.fixture(name="routes")
def fixture_routes(cell, stack, start, name):
    return Routes(cell, stack, start, name)


@pytest.fixture(name="steady")
def fixture_steady(cell, stack, start, name):
    return SteadyRoutes(cell, stack, start, name)


@pytest.mark.parametrize("fault", ["forbidden", "foreign", "overdue"])
def test_a_bad_opening_at_the_leader_drops_the_hint_and_fails_no_call(steady, stray, name, fault):
    leader = steady.leader
    rule = {"forbidden": lambda _: (403, b'{"error":{"code":"permissionDenied","message":"no"}}'),
            "foreign": lambda forward: forward(stray.endpoints)}.get(fault, leader.hang)
    steady.await_hint()
    steady.faults.update({(leader, "open"): rule, (leader, "check"): leader.hang})
    since = len(steady.log)
    steady.client.hold(name, ttl=TTL_MS + 1).release().ok()
    assert leader in steady.arrivals("open", since), steady
    assert leader not in steady.arrivals("change", since), steady


def test_an_overdue_renewal_at_the_leader_keeps_the_hint(steady, name):
    leader = steady.leader
    steady.client.hold(name + "/renewed", ttl=12_000)
    steady.await_hint()
    since = len(steady.log)

    def refuse_until_the_leader_was_tried(forward):
        return forward() if leader in steady.arrivals("renew", since) else UNAVAILABLE
    steady.faults.update({(leader, "check"): lambda _: UNAVAILABLE,  # a drop is final
                          (leader, "renew"): leader.hang})
    for follower in steady.followers:
        steady.faults[follower, "renew"] = refuse_until_the_leader_was_tried
    wait_for(lambda: leader in steady.arrivals("renew", since)[:-1], "a retry", 60)
    assert leader not in steady.read(), steady
    assert leader in steady.pair(), steady


@pytest.mark.parametrize("form", ["{}", "http://{}/"], ids=["address", "url"])
def test_the_address_that_a_node_names_matches_the_endpoint_of_the_leader(start, steady, form):
    """Here the header is the node's own, and the client reaches the leader directly."""
    leader = steady.leader.node
    for follower in steady.followers:
        follower.leaders = {leader: leader}
    steady.client = start(",".join([*(each.address for each in steady.followers),
                                    form.format(leader)]))
    wait_for(lambda: not steady.pair(), "the check finishes, and changes bypass the followers", 60)
    assert steady.read(), "the leader has become the preferred address, not the hint"


def test_an_address_that_is_not_among_the_endpoints_is_never_dialled(routes, stack):
    unlisted = stack.enter_context(Gateway(routes.leader.node, names_cell=True))
    routes.name_as_leader(None)
    routes.start()
    for named in unlisted.address, f"http://{unlisted.address}", "no address at all", ":", "[":
        routes.name_as_leader(named)
        for _ in range(3):
            routes.pair()
    routes.name_as_leader(routes.leader.address)
    routes.await_hint()
    assert not unlisted.connections


def first_attempts_at(gateway, routes, since):
    """The changes that arrived there after that time, and nowhere else before."""
    everywhere = sorted((each for at in routes.gateways.values() for each in at.changes),
                        key=lambda each: each.arrived)
    return [each for each in gateway.changes
            if each.arrived > since and everywhere[everywhere.index(each)] is each]


def begin_without_a_hint(routes, **how):
    """The first lock makes the client ask all its endpoints for their cells."""
    routes.name_as_leader(None)
    routes.start(**how)
    routes.pair()
    wait_for(lambda: routes.checks(0), "the survey reaches the leader")
    return len(routes.log), time.monotonic()


@pytest.mark.parametrize("names_cell", [True, False])
def test_another_cell_at_the_named_address_gets_no_change(routes, stray, names_cell):
    since, began = begin_without_a_hint(routes)
    routes.leader.names_cell = names_cell
    for kind in "check", "change":
        routes.faults[routes.leader, kind] = lambda forward: forward(stray.endpoints)
    routes.name_as_leader(routes.leader.address)
    wait_for(lambda: routes.pair() and len(routes.checks(since)) >= 2, "it checks again", 60)
    assert not first_attempts_at(routes.leader, routes, began)


def test_a_node_that_names_another_leader_in_its_check_gets_no_change(routes) -> None:
    """The follower's information is out of date: it names the other follower."""
    since, began = begin_without_a_hint(routes)
    routes.name_as_leader(routes.other.address)
    routes.other.leaders[routes.leader.node] = "unlisted:7420"
    wait_for(lambda: routes.pair() and routes.arrivals("check", since).count(routes.other) >= 3,
             "it checks again", 60)
    assert not first_attempts_at(routes.other, routes, began)


def test_an_unreachable_leader_is_checked_ever_more_rarely_and_without_a_warning(routes):
    since, began = begin_without_a_hint(routes, env={"DRIVER_LOGGER": "prints"})
    for kind in "check", "change":
        routes.faults[routes.leader, kind] = lambda forward: None
    routes.name_as_leader(routes.leader.address)

    def pauses():
        """An HTTP library may repeat a GET at once when its connection is closed."""
        gaps = [later - earlier for earlier, later in itertools.pairwise(routes.checks(since))]
        assert len(gaps) < 6, gaps
        return [gap for gap in gaps if gap > 0.9]
    wait_for(lambda: routes.pair() and len(pauses()) >= 2, "it checks three times", 60)
    assert pauses()[1] > 1.9
    assert not first_attempts_at(routes.leader, routes, began) and not routes.client.logged


def test_a_check_without_a_response_delays_no_change_and_is_the_only_one(routes):
    since, began = begin_without_a_hint(routes)
    routes.faults[routes.leader, "check"] = routes.leader.hang
    routes.name_as_leader(routes.leader.address)
    wait_for(lambda: routes.pair() and routes.checks(since), "it checks the leader", 60)
    for _ in range(10):
        routes.pair()
    assert len(routes.checks(since)) <= 1 + (time.monotonic() - began)
    assert not first_attempts_at(routes.leader, routes, began)


def test_a_waiter_that_the_leader_queued_starts_no_long_poll_at_a_frozen_follower(
        routes, name: str) -> None:
    """It would learn of its grant only when that poll is overdue, after 6 s."""
    client, frozen = routes.start(), routes.follower
    holder = routes.client.hold(name + "/taken", ttl=TTL_MS)
    routes.await_hint()
    routes.faults[frozen, "change"] = frozen.hang
    since = len(frozen.changes)
    waiter = client.lock(name + "/taken", ttl=TTL_MS)
    wait_for(lambda: frozen.changes[since:], "the waiter polls the follower", 60)
    assert frozen.changes[since].wait_ms <= 100
    holder.release().ok()
    assert waiter.token


def test_the_hint_follows_a_new_leader(routes, cell):
    routes.start()
    routes.await_hint()
    (successor,) = (i for i, each in routes.gateways.items() if each is routes.other)
    cell.change("leader", "transfer", successor)
    routes.leader = routes.other
    routes.await_hint()


@pytest.mark.parametrize("fault", ["kill", "pause"])
def test_locks_are_kept_and_changes_go_on_when_the_leader_fails(
        fragile_cell, stack, start, name, fault):
    cell, routes = fragile_cell, Routes(fragile_cell, stack, start, name)
    grant = routes.start().hold(name + "/kept", ttl=8000)
    routes.await_hint()
    (failed,) = (i for i, each in routes.gateways.items() if each is routes.leader)
    getattr(cell, fault)(failed)
    routes.pair()
    routes.leader = routes.gateways[cell.wait_leader(other_than=failed, timeout=60)]
    routes.await_hint()

    statuses = []
    routes.faults[routes.first, "renew"] = lambda forward: (
        statuses.append((answer := forward())[0]) or answer)
    wait_for(lambda: 200 in statuses, "a renewal reaches the new leader")
    assert grant.held() and not grant.lost.done()
    assert Api(routes.leader.node).get("verify", name=name + "/kept", token=grant.token).ok()
    grant.release().ok()
