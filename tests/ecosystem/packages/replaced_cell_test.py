"""Observers, campaigns and registrations whose endpoints lead to other cells for over 30 s."""

import itertools
import shutil
import time

import pytest

from cell import RESTORE_NOW, Cell, wait_for
from cell_fixtures import cell_fixture
from driver import LANGUAGES, Driver
from gateway import UNAVAILABLE, Gateway
from keys_driver import SHORT_TTL_MS

cell = cell_fixture(nodes=1, scope="module")
stray = cell_fixture(nodes=1, scope="module")
GIVE_UP_S = 30
RESTORED = "the cell was restored"


@pytest.fixture(name="copy")
def fixture_copy(cell, stack, tmp_path):
    copy = stack.enter_context(Cell(nodes=1, start=False))
    cell.change("snapshot", "save", tmp_path / "cell.hf")
    cell.change(*RESTORE_NOW, tmp_path / "cell.hf", "--data-dir", tmp_path / "new",
                "--cluster", copy.founders)
    shutil.copytree(tmp_path / "new", copy.nodes[1].data_dir, dirs_exist_ok=True)
    copy.start()
    copy.wait_leader()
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
        keys = {client: f"workers/{name}/{client.language}" for client in self.clients}
        self.leaders = [client.register(key, "", SHORT_TTL_MS) for client, key in keys.items()]
        for leader in self.leaders:
            leader.expect_work()
        self.standbys = [client.register(key, "") for client, key in keys.items()]
        for key in keys.values():
            api.wait_waiters(key)
        self.calls = self.observers + self.leaders + self.standbys

    def route(self, *choices):
        """A choice is a cell, or None for a 503 of the programs' own cell."""
        turns = itertools.cycle(choices)

        def rule(_, forward):
            if other := next(turns):
                return forward(other.endpoints)
            return UNAVAILABLE
        self.gateway.rule = rule


def test_only_a_restored_copy_ends_registrations_and_any_other_cell_ends_observers(
        commands, connect_all, api, copy, stray, stack):
    restored, headerless, unrelated, leaderless = scenes = [
        Programs(name, stack.enter_context(Gateway(api.address, names_cell=name != "headerless")),
                 commands, connect_all, api, stack)
        for name in ("restored", "headerless", "unrelated", "leaderless")]
    began = time.monotonic()
    for scene, choices in zip(scenes, ([copy], [copy], [stray], [copy, None])):
        scene.route(*choices)
    for leader in (each for scene in scenes for each in scene.leaders):
        leader.expect_stop_signal()
        leader.finish()
    wait_for(lambda: any(call.is_over for scene in scenes for call in scene.calls), "one fails", 60)
    assert time.monotonic() - began > GIVE_UP_S - 1

    for call in restored.calls + headerless.leaders:
        kind, text = call.reply()
        assert kind in ("unavailable", "failed") and RESTORED in text, (call.driver, kind, text)
    for client in restored.clients:
        assert len(client.warnings("won't campaign again")) == 2
        assert not client.warnings("unwanted"), client
    for observer in unrelated.observers + headerless.observers:
        assert "only another cell has responded" in observer.reply().text, observer.driver
    assert not any(RESTORED in each.reply().text for each in unrelated.observers)

    for client in unrelated.clients + leaderless.clients:
        wait_for(lambda each=client: each.warnings("will be retried"), "a campaign fails", 60)
    survivors = unrelated.leaders + unrelated.standbys + leaderless.calls
    for scene in unrelated, leaderless:
        scene.gateway.pass_all()
    for standby in unrelated.standbys + leaderless.standbys:
        standby.expect_work()
    assert not [(call.driver, call.reply()) for call in survivors if call.is_over]
