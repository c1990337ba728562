"""Observers, campaigns and registrations whose endpoints lead to other cells for over 30 s."""

import itertools
import threading
import time

import pytest

from cell import Cell, wait_for
from cell_fixtures import cell_fixture
from driver import LANGUAGES, Driver
from gateway import UNAVAILABLE, Gateway
from http_api import apis
from keys_driver import SHORT_TTL_MS

cell = cell_fixture(nodes=1, scope="module")
stray = cell_fixture(nodes=1, scope="module")
GIVE_UP_S = 30
RESTORED = "the cell was restored"


@pytest.fixture(name="copy")
def fixture_copy(cell, stack):
    copy = stack.enter_context(Cell(nodes=1))
    copy.restore(cell.save_backup())
    return copy


class Programs:
    """In each language, behind one gateway: an observer of an election and one of keys, and two
    registrations of one key. The standby's lease outlasts the test."""

    def __init__(self, name, gateway, commands, connect_all, api, stack):
        self.gateway, self.clients = gateway, connect_all(gateway.address)
        drivers = [stack.enter_context(Driver(commands(language)[0], gateway.address))
                   for language in LANGUAGES]
        self.observers = [each.observe(name) for each in drivers + self.clients]
        for observer in self.observers:
            observer.next()
        self._name, self._api = name, api
        self.leaders = self.standbys = self.registrations = self.calls = []

    def register(self):
        """Call it once all processes run, because starting them can cost a leader its lease."""
        name, api = self._name, self._api
        keys = {client: f"workers/{name}/{client.language}" for client in self.clients}
        self.leaders = [client.register(key, "", SHORT_TTL_MS) for client, key in keys.items()]
        for leader in self.leaders:
            leader.expect_work()
        self.standbys = [client.register(key, "") for client, key in keys.items()]
        for key in keys.values():
            api.wait_waiters(key)
        self.registrations = self.leaders + self.standbys
        self.calls = self.observers + self.registrations


def alternate(gateway, other, is_over):
    """The other cell responds for 8 s, and then the programs' own for 20 s, with 503. That is long
    enough for every call to retry."""
    own = gateway.node
    gateway.rule = lambda _, forward: (
        UNAVAILABLE if gateway.serving.connection.node == own else forward())
    for node, seconds in itertools.cycle([(other.endpoints, 8), (own, 20)]):
        gateway.route(node)
        if is_over.wait(seconds):
            break
    gateway.pass_all()
    gateway.route(own)


def test_only_a_restore_ends_registrations_and_any_other_cell_ends_observers(
        commands, connect_all, cell, copy, stray, stack):
    def programs(name, own=cell):
        gateway = stack.enter_context(Gateway(own.endpoints))
        return Programs(name, gateway, commands, connect_all, apis(own)[0], stack)

    restored, unrelated, older, leaderless = scenes = [
        programs("restored"), programs("unrelated"), programs("older", own=copy),
        programs("leaderless")]
    for scene in scenes:
        scene.register()
    began = time.monotonic()
    restored.gateway.route(copy.endpoints)
    unrelated.gateway.route(stray.endpoints)
    older.gateway.route(cell.endpoints)
    is_over = threading.Event()
    alternating = threading.Thread(target=alternate, args=(leaderless.gateway, copy, is_over))
    alternating.start()
    stack.callback(alternating.join)
    stack.callback(is_over.set)
    for leader in (each for scene in scenes for each in scene.leaders):
        leader.expect_stop_signal()
        leader.finish()
    wait_for(lambda: any(call.is_over for scene in scenes for call in scene.calls), "one fails", 60)
    assert time.monotonic() - began > GIVE_UP_S - 1

    for call in restored.registrations:
        wait_for(lambda each=call: each.is_over, f"call {call.id} of {call.driver} fails", 90)
        kind, text = call.reply()
        assert kind in ("unavailable", "failed") and RESTORED in text, (call.driver, kind, text)
    for client in restored.clients:
        assert len(client.warnings("won't campaign again")) == 2
    for observer in (each for scene in scenes if scene != leaderless for each in scene.observers):
        assert "only another cell has responded" in observer.reply().text, observer.driver
    for observer in restored.observers + unrelated.observers + older.observers:
        # The election's observer has had no lease, so it knows no revision of its own cell.
        assert (RESTORED in observer.reply().text) == (observer.driver in restored.clients)

    for client in unrelated.clients + older.clients + leaderless.clients:
        wait_for(lambda each=client: each.warnings("will be retried"), "a campaign fails", 60)
    for client in restored.clients + older.clients:
        assert not client.warnings("unwanted"), client
    assert not any(client.warnings("restored") for client in older.clients)
    survivors = unrelated.registrations + older.registrations + leaderless.calls
    unrelated.gateway.route(cell.endpoints)
    older.gateway.route(copy.endpoints)
    is_over.set()
    for standby in unrelated.standbys + older.standbys + leaderless.standbys:
        standby.expect_work()
    assert not [(call.driver, call.reply()) for call in survivors if call.is_over]
