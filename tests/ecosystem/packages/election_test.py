"""Campaign, Leader and Observe, in what the three packages have in common.

The other candidates are Python's, which can also change its value during a term.
"""

import collections
import os
import re
import socket
import threading
import time

import pytest

from cell import Cell, wait_for
from cell_fixtures import cell_fixture
from driver import LANGUAGES, Driver
from gateway import Gateway, LateResponse
from http_api import Api, apis
from locks_test import holders, leases_of
from secured import Ca, SecuredCell, holdfast, variables

cell = cell_fixture(nodes=1, scope="module")
stray = cell_fixture(nodes=1, scope="module")
UNAVAILABLE = 503, b'{"error":{"code":"unavailable","message":"no leader is known"}}'
IS_LONG = bool(os.environ.get("HOLDFAST_LONG"))
# A call that needs a session gives up after 30 s. An observer must not.
OUTAGE_S = 35 if IS_LONG else 2
only_long = pytest.mark.skipif(not IS_LONG, reason="only with ./dev test --long")


def route_of(step):
    return step.partition("?")[0]


def asked(gateway, route):
    return [*map(route_of, gateway.steps)].count(route)


def open_polls(gateway):
    return len(gateway.pending("events"))


def await_value(observation, value, timeout=60):
    """Skips the states before it."""
    while (state := observation.next(timeout)) is None or state.value != value:
        pass
    return state


@pytest.fixture(name="rival")
def fixture_rival(name, stack):
    """rival(cell): a candidate for the test's name."""
    sessions = []  # one that is freed loses its locks

    def rival(of):
        sessions.append(stack.enter_context(holdfast.connect(of.endpoints)).session(ttl=600))
        return sessions[-1].election(name)
    yield rival


@pytest.fixture(name="gateway")
def fixture_gateway(cell, stack):
    return stack.enter_context(Gateway(cell.endpoints))


@pytest.fixture(name="start_all")
def fixture_start_all(commands, stack):
    """start_all(*endpoints): a driver of each language, for cases that take long."""
    def start_all(*endpoints, env=None):
        return [stack.enter_context(Driver(commands(language)[0], each, env))
                for language, each in zip(LANGUAGES, endpoints, strict=True)]
    return start_all


# -- Campaign and Leader ---------------------------------------------------------------------------

def test_candidates_lead_in_turn_and_releasing_resigns(start, cell, api, name, rival):
    client, python = start(cell.endpoints), rival(cell)
    assert client.leader(name) is None
    assert not leases_of(api, client)  # reading needs no session
    first = client.campaign(name, 'hôte:80"\\')
    value = 'hôte:80"\\'.encode()
    assert first.token and client.leader(name) == (
        first.token, value, value.decode(), socket.gethostname(), client.process.pid)
    assert api.get("lock", name=name).ok()["kind"] == "election"
    assert python.leader().value == value and not python.campaign(timeout=0)

    withdrawn = client.campaign(name, "withdrawn")
    api.wait_waiters(name)
    second = client.campaign(name, "")
    api.wait_waiters(name, 2)
    withdrawn.cancel()
    assert withdrawn.reply().kind == "cancelled"
    api.wait_waiters(name, 1)
    assert first.held()
    first.release().ok()
    assert int(second.token) > int(first.token) and not first.lost.done()
    assert client.leader(name)[:3] == (second.token, b"", "")
    second.release().ok()
    assert client.leader(name) is None

    term = python.campaign(b"python")
    third = client.campaign(name, "third")
    api.wait_waiters(name)
    assert client.leader(name)[:2] == (str(term.token), b"python")
    python.resign()
    assert int(third.token) > term.token


def test_the_loss_signal_ends_a_term(start, cell, name):
    client = start(cell.endpoints)
    term = client.campaign(name, "a", ttl=3000)
    cell.change("release-force", name, "--token", term.token, "--reason", "a test")
    term.lost.result(60)
    assert not term.held()
    assert int(client.campaign(name, "a").token) > int(term.token)


def test_what_does_not_fit_an_election_fails(start, cell, api, name):
    client = start(cell.endpoints)
    for options in {"shared": 1}, {"capacity": 2}, {"also": name + "2"}:
        assert client.campaign(name, "a", **options).reply(20).kind == "failed", options
    assert not holders(api, name)
    for call in client.call("leader", name=""), client.observe(""), client.campaign("", "a"):
        assert call.reply(20).kind == "failed"
    client.hold(name)
    assert client.campaign(name, "a").reply(20).kind == "failed"


@pytest.mark.parametrize("options", [{}, {"shared": 1}, {"capacity": 2}], ids=str)
def test_only_an_election_has_a_leader(start, cell, name, options):
    client = start(cell.endpoints)
    grant = client.hold(name, **options)
    observation = client.observe(name)
    assert client.leader(name) is None and observation.next() is None
    grant.release().ok()
    term = client.campaign(name, "a")
    assert observation.next()[:2] == (term.token, b"a")


# -- Observe ---------------------------------------------------------------------------------------

def test_an_observer_yields_each_state_once(start, cell, api, name, rival):
    client, python = start(cell.endpoints), rival(cell)
    observation = client.observe(name)
    assert observation.next() is None
    token = str(python.campaign(b"first").token)
    assert observation.next() == (token, b"first", "first", socket.gethostname(), os.getpid())
    assert client.observe(name).next() == client.leader(name) == observation.states()[-1]
    assert not leases_of(api, client)

    # Two of them decode to the same string, and some decoders drop a byte order mark.
    for value in b"", b"\xff", b"\xfe", "\ufeff\0é😀".encode(), b"a" * 65536, b"\x80" * 65536:
        python.proclaim(value)
        assert observation.next()[:3] == (token, value, value.decode(errors="replace"))
        assert client.leader(name).value == value

    python.proclaim(value)  # these are events of the name, but not changes of the leader
    api.open().post("txn", then=[["put", name, "a key"]]).ok()
    successor = client.campaign(name, "next")
    api.wait_waiters(name)
    python.resign()
    assert observation.next()[:2] == (successor.token, b"next")
    successor.release().ok()
    assert observation.next() is None


def test_an_observer_waits_in_a_long_poll_whatever_happens_to_other_names(
        start, cell, api, gateway, name, rival):
    python, observation = rival(cell), start(gateway.address).observe(name)
    assert observation.next() is None
    busy = api.open()
    for _ in range(30):
        busy.post("txn", then=[["put", f"{name}{n}", ""] for n in range(20)]).ok()
    python.campaign(b"a")
    assert observation.next().value == b"a"
    assert asked(gateway, "events") + asked(gateway, "lock") < 15, gateway.steps


def test_an_observer_pauses_after_polls_that_return_at_once(start, gateway):
    """A proxy may drop waitMs. Meanwhile, changes to other names advance the cursor."""
    polls = collections.defaultdict(list)  # their times, by name

    def rule(step, forward):
        if route_of(step) != "events":
            return forward()
        name = re.search(r"name=(\w+)", step)[1]
        polls[name].append(time.monotonic())
        if name == "compacted":
            return 410, b'{"error":{"code":"compacted","message":"gone"}}'
        upto = 1 if name == "idle" else len(polls[name])
        return 200, b'{"upto":"%d","items":[],"more":false}' % upto
    gateway.rule = rule
    client = start(gateway.address)
    observations = [client.observe(name) for name in ("idle", "busy", "compacted")]
    wait_for(lambda: len(polls) == 3 and all(times and times[-1] > times[0] + 3
                                             for times in polls.values()), "they keep polling", 60)
    assert len(polls["compacted"]) < 9 + 2 * (time.monotonic() - polls["compacted"][0])
    for name, times in list(polls.items()):
        # Node's first pauses are shorter. A delayed poll may arrive just before the next one.
        assert all(third - first > 0.09 for first, third in zip(times[4:], times[6:])), name
    assert [each.states() for each in observations] == [[None]] * 3


def test_a_final_error_is_not_retried(start, gateway, name):
    client = start(gateway.address)
    for status, code in (500, b"internal"), (429, b"resourceExhausted"):
        error = status, b'{"error":{"code":"%s","message":"it is final"}}' % code
        for route in "events", "keys", "lock":
            gateway.rule = lambda step, forward, route=route, error=error: (
                error if route_of(step) == route else forward())
            assert "it is final" in client.observe(name).reply(20).text
        assert "it is final" in client.call("leader", name=name).reply(20).text


def test_an_observer_retries_after_a_temporary_limit(start, gateway, name):
    limits = [(429, b"a proxy's rate limit"),
              (503, b'{"error":{"code":"resourceExhausted","message":"busy"}}')]
    gateway.rule = lambda step, forward: limits.pop() if limits else forward()
    assert start(gateway.address).observe(name).next() is None and not limits


def test_a_change_right_after_a_read_is_not_missed(start, cell, gateway, name, rival):
    """It would be, by an observer that takes its cursor after it has read the lock."""
    python = rival(cell)
    changes = collections.deque([lambda: python.campaign(b"a"), lambda: python.proclaim(b"b")])

    def rule(step, forward):
        response = forward()
        if route_of(step) == "lock" and changes:
            changes.popleft()()
        return response
    gateway.rule = rule
    await_value(start(gateway.address).observe(name), b"b")


def test_a_late_response_brings_back_no_older_term(start, cell, name, rival, stack):
    python = rival(cell)
    python.campaign(b"old")
    late = LateResponse([stack.enter_context(Gateway(cell.endpoints)) for _ in range(2)], "lock")
    observation = start(late.endpoints).observe(name)
    late.wait()
    python.resign()
    python.campaign(b"new")
    await_value(observation, b"new")
    late.end()
    python.proclaim(b"last")
    assert observation.next().value == b"last"


def test_a_slow_reader_skips_states_and_delays_no_renewal(start, cell, gateway, name, rival):
    client, python = start(gateway.address), rival(cell)
    observation = client.observe(name, step=1)
    assert observation.next() is None
    grant = client.hold(name + "/other", ttl=6000)
    for _ in range(40):
        python.campaign(b"brief")
        python.resign()
    python.campaign(b"last")
    renewals = asked(gateway, "renew")
    wait_for(lambda: asked(gateway, "renew") > renewals, "the client renews")
    assert grant.held() and observation.states() == [None]
    for _ in range(5):
        client.call("next", of=observation.id).ok()
    await_value(observation, b"last")
    tokens = [int(state.token) for state in observation.states() if state]
    assert tokens == sorted(set(tokens))


def test_observers_block_no_other_call_and_cancel_their_polls(start, gateway, name):
    gateway.rule = lambda step, forward: (gateway.hang if route_of(step) == "events" else forward)()
    client = start(gateway.address)
    observations = [client.observe(name) for _ in range(140)]
    wait_for(lambda: open_polls(gateway) >= 140, lambda: f"{open_polls(gateway)} poll", 60)
    client.hold(name + "/other", ttl=600_000).release().ok()
    for observation in observations:
        observation.cancel()
    assert {observation.reply().kind for observation in observations} == {"cancelled"}
    wait_for(lambda: not open_polls(gateway), lambda: f"{open_polls(gateway)} are open", 4)

    last = client.observe(name)
    wait_for(lambda: open_polls(gateway), "it polls")
    client.call("close").ok()
    assert last.reply(20).kind in ("ok", "failed")
    wait_for(lambda: not open_polls(gateway), "closing the client cancels the poll", 4)


def test_an_observer_survives_an_outage_without_spinning(start_all, cell, name, rival, stack):
    gateways = [stack.enter_context(Gateway(cell.endpoints)) for _ in LANGUAGES]
    python, clients = rival(cell), start_all(*(each.address for each in gateways))
    running = [client.observe(name) for client in clients]
    assert [each.next() for each in running] == [None] * len(LANGUAGES)
    for gateway in gateways:
        gateway.rule = lambda *_: UNAVAILABLE
    python.campaign(b"a")
    late = [client.observe(name) for client in clients]
    time.sleep(OUTAGE_S)
    for gateway in gateways:
        assert len(gateway.steps) < 50 * OUTAGE_S
        gateway.rule = lambda step, forward: forward()
    assert [each.next().value for each in running + late] == [b"a"] * 2 * len(LANGUAGES)


@only_long
def test_an_observer_warns_once_if_its_cell_does_not_respond(start_all, cell, stray, name):
    """The clients that reach their cell stay silent, with an idle election and a slow reader."""
    pin, env = f"cell:{cell.status()['cell']}", {"DRIVER_LOGGER": "prints"}
    healthy, misled = (start_all(*[f"{each.endpoints},{pin}"] * len(LANGUAGES), env=env)
                       for each in (cell, stray))
    for client in healthy:
        assert client.observe(name).next() is client.observe(name, step=1).next() is None
    for client in misled:
        client.observe(name + "/cancelled").cancel()
    observations = [client.observe("misled") for client in misled]
    wait_for(lambda: all(client.logged for client in misled), "each has warned", 45)
    time.sleep(3)  # for further warnings
    for client in misled:
        (line,) = client.logged
        assert line.startswith('holdfast: the observer of "misled" has had no response for 30 s: ')
        assert f"belongs to cell {stray.status()['cell']}" in line
    assert not any(client.logged for client in healthy)
    assert not any(each.is_over for each in observations)


@only_long  # the contest also pauses and kills nodes
def test_an_observer_leaves_a_node_that_is_paused_or_killed(start_all, name, rival, stack):
    three = stack.enter_context(Cell(nodes=3))
    nodes, python = apis(three), rival(three)
    ids = {node.address: node.id for node in three.nodes.values()}
    python.campaign(b"before")
    endpoints = ",".join(node.address for node in nodes)
    observations = [client.observe(name) for client in start_all(*[endpoints] * len(LANGUAGES))]
    assert [each.next().value for each in observations] == [b"before"] * len(LANGUAGES)
    three.pause(ids[nodes[0].address])
    python.proclaim(b"paused")
    assert [each.next(30).value for each in observations] == [b"paused"] * len(LANGUAGES)
    three.resume(ids[nodes[0].address])
    three.kill(ids[nodes[1].address])
    python.proclaim(b"killed")
    assert [each.next(30).value for each in observations] == [b"killed"] * len(LANGUAGES)


def compact(lone):
    """Drops the history of a cell of one node, by making it more than a week old."""
    api, noted = Api(lone.endpoints), lone.nodes[1].data_dir / "cell-time"
    lone.wait_recorded()
    lone.stop(1)
    clock, cell_id, slot, ms, at_ns = noted.read_text().split()
    noted.write_text(f"{clock} {cell_id} {slot} {int(ms) + 8 * 86_400_000:020} {at_ns}\n")
    lone.start()
    lone.wait_leader()
    api.open()  # a node prunes its history when it writes
    lone.wait_recorded()
    lone.stop(1)  # it has the latest events in memory too
    lone.start()
    lone.wait_leader()
    assert api.get("events", after=1).code == (410, "compacted")


def test_an_observer_survives_compaction(start_all, stack):
    """One observer of each client began in the new cell, whose cursor 0 never causes `compacted`.
    The leader that it must find has a compacted revision. For another, a leader is elected right
    after the lock is read again, so the new cursor must have been taken before that read."""
    lone, is_compacted = stack.enter_context(Cell(nodes=1)), threading.Event()
    (api,) = apis(lone)
    gateways = {language: stack.enter_context(Gateway(lone.endpoints))
                for language in LANGUAGES}
    clients = start_all(*(each.address for each in gateways.values()))
    refused, successors = set(), {}

    def lead(election, value):
        session = api.open(ttlMs=3_600_000)
        session.hold({"name": election, "kind": "election"}, value=value)
        return session

    def rule(step, forward):
        if route_of(step) == "events":
            is_compacted.wait()
        status, body = forward()
        for language in LANGUAGES:
            if f"name={language}" in step and status == 410:
                refused.add(language)
            elif step == f"lock?name={language}" and language in refused - {*successors}:
                successors[language] = lead(language, "after")
        return status, body
    for gateway in gateways.values():
        gateway.rule = rule

    early = [client.observe("early") for client in clients]
    assert [each.next() for each in early] == [None] * len(LANGUAGES)
    lead("early", "old")
    sessions = [lead(language, "before") for language in LANGUAGES]
    late = [client.observe(language) for client, language in zip(clients, LANGUAGES)]
    assert [each.next().value for each in late] == [b"before"] * len(LANGUAGES)
    for session in sessions:
        session.close().ok()
    compact(lone)
    is_compacted.set()
    for observation in late:
        await_value(observation, b"after")
    assert [each.next(30).value for each in early] == [b"old"] * len(LANGUAGES)

    # With the lock's revision as its cursor, an observer would now get `compacted` every time.
    for gateway in gateways.values():
        gateway.steps.clear()
    assert {client.observe("early").next().value for client in clients} == {b"old"}
    time.sleep(1.5)
    assert max(asked(gateway, "lock") for gateway in gateways.values()) < 5


# -- other cells -----------------------------------------------------------------------------------

@pytest.fixture(name="split")
def fixture_split(cell, stray, rival):
    """Both cells have a leader, and the stray's revisions are far ahead. Gives the true leader."""
    api = Api(stray.endpoints)
    session = api.open()
    while int(api.get("keys").ok()["revision"]) < int(cell.status()["revision"]) + 100:
        session.post("txn", then=[["put", f"k{n}", ""] for n in range(50)]).ok()
    rival(stray).campaign(b"stray")
    own = rival(cell)
    own.campaign(b"own")
    return own


@pytest.mark.usefixtures("split")
def test_reads_come_from_the_pinned_cell_and_from_neither_of_two(start, cell, stray, name):
    both = f"{stray.endpoints},{cell.endpoints}"
    client = start(f"{both},cell:{cell.status()['cell']}")
    assert client.observe(name).next().value == client.leader(name).value == b"own"
    client = start(both)
    for call in client.call("leader", name=name), client.observe(name):
        assert call.reply().kind == "failed" and "two cells" in call.reply().text


@pytest.mark.parametrize("route", ["keys", "lock", "events"])
def test_a_response_of_another_cell_behind_the_same_address_is_ignored(
        start, stray, gateway, split, name, route):
    """A stray's cursor would skip the events of the client's own cell. Its errors say nothing."""
    client = start(gateway.address)
    assert client.leader(name).value == b"own"
    denied = 403, b'{"error":{"code":"permissionDenied","message":"says the stray"}}'
    strays = collections.deque([lambda own: own, lambda _: denied])

    def rule(step, forward):
        if route_of(step) != route or not strays:
            return forward()
        return strays.popleft()(forward(stray.endpoints))
    gateway.rule = rule
    observation = client.observe(name)
    assert observation.next().value == b"own"
    wait_for(lambda: not strays, "the stray has responded", 60)
    split.proclaim(b"changed")
    assert observation.next(30).value == b"changed"


def test_an_observer_waits_while_its_address_leads_to_another_cell(start, cell, stray, gateway,
                                                                   split, name):
    client = start(gateway.address)
    observation = client.observe(name)
    assert observation.next().value == b"own"
    gateway.route(stray.endpoints)
    split.proclaim(b"changed")
    leader = client.call("leader", name=name)
    with pytest.raises(TimeoutError):
        leader.reply(2)
    gateway.route(cell.endpoints)
    assert observation.next().value == b"changed"
    assert b"changed".hex() in leader.ok()


def test_a_client_reads_nothing_from_another_cell_while_its_own_is_unavailable(
        start, cell, stray, gateway, split, name):
    client = start(f"{gateway.address},{stray.endpoints},cell:{cell.status()['cell']}")
    assert client.leader(name).value == b"own"
    gateway.rule = lambda *_: UNAVAILABLE
    gateway.set_state(leader=0)
    gateway.steps.clear()
    leader, observation = client.call("leader", name=name), client.observe(name)
    wait_for(lambda: observation.states() or min(asked(gateway, "lock"),
                                                 asked(gateway, "keys")) > 1, "both retry", 60)
    split.proclaim(b"changed")
    gateway.pass_all()
    gateway.set_state()
    assert observation.next().value == b"changed" and b"changed".hex() in leader.ok()


@pytest.mark.usefixtures("split")
def test_an_unpinned_client_leaves_streams_that_lead_to_another_cell(start, cell, stray, gateway,
                                                                     name):
    """As behind a load balancer, the next stream leads to the stray, and later ones don't."""
    client = start(gateway.address)
    grant = client.hold(name + "/held", ttl=5000)
    gateway.route(stray.endpoints, cell.endpoints)
    assert b"own".hex() in client.call("leader", name=name).reply(20).text
    gateway.route(stray.endpoints, cell.endpoints)
    assert client.lock(name + "/next", ttl=600_000, timeout=20_000).reply().kind == "ok"
    gateway.route(stray.endpoints, cell.endpoints)
    with pytest.raises(TimeoutError):
        grant.lost.result(5)


def test_a_leader_is_not_deposed_by_another_cell(start, stray, gateway, name):
    """That cell doesn't know the session."""
    term, refusals = start(gateway.address).campaign(name, "a", ttl=6000), []
    assert term.token

    def rule(_, forward):
        if refusals:
            return forward()
        status, body = forward(stray.endpoints)
        refusals.append(body)
        return status, body
    gateway.steps.clear()
    gateway.rule = rule
    wait_for(lambda: gateway.steps.count("renew") > 1 or term.lost.done(), "it renews again")
    assert b"belongs to cell" in refusals[0] and term.held() and not term.lost.done()


# -- access rules ----------------------------------------------------------------------------------

@pytest.fixture(scope="module", name="secured")
def fixture_secured(tmp_path_factory):
    """The cell, and its CA."""
    ca = Ca(tmp_path_factory.mktemp("ca"))
    with SecuredCell(ca, nodes=1) as secured:
        secured.change("acl", "set", "admin", "", "admin")
        wait_for(lambda: secured.lockctl("acl", "enable").returncode == 0, "the rules are enabled")
        yield secured, ca


def test_the_right_to_read_one_name_is_enough_to_observe_it(start, secured, language):
    (cell, ca), name = secured, f"jobs/{language}"
    cell.change("acl", "set", language, name, "read")
    client = start(cell.endpoints, variables(ca.client(language)))
    observation = client.observe(name)
    assert observation.next() is None
    for call in (client.campaign(name, "a"), client.call("leader", name="jobs/other"),
                 client.observe("jobs/other")):
        assert call.reply(20).kind == "failed"
    cell.change("acl", "set", language, name, "use")
    term = client.campaign(name, "a")
    assert observation.next()[:2] == client.leader(name)[:2] == (term.token, b"a")
    cell.change("acl", "set", language, name, "none")
    assert observation.reply().kind == "failed"
