"""Reads and writes a cell's keys without any of the clients, to judge what those report."""

import base64
import threading

from http_api import Api
from keys_driver import Key

MAX_OPERATIONS = 128


def key_in(item):
    value = item["value"]
    return Key(item["key"],
               value.encode() if isinstance(value, str) else base64.b64decode(value["base64"]),
               int(item["revision"]))


class KeyStore:
    """The keys under one prefix. `history` has their state after each of its own commits."""

    def __init__(self, cell, prefix):
        self.cell, self.prefix, self.history = cell, prefix, [[]]
        self._keys, self._session, self._mutex = {}, None, threading.Lock()

    @property
    def api(self):
        node = next(node for node in self.cell.nodes.values() if node.running)
        return Api(node.address, getattr(self.cell, "admin", None), is_checked=False)

    def _item(self, name):
        answer = self.api.get("key", name=name)
        return None if answer.status == 404 else answer.ok()

    def get(self, name):
        return (item := self._item(name)) and key_in(item)

    def value(self, name):
        return (key := self.get(name)) and key.value

    def writes(self, name):
        """How often the key has been written since it was created."""
        return int((self._item(name) or {"version": 0})["version"])

    def list(self):
        """Reads one page."""
        page = self.api.get("keys", prefix=self.prefix).ok()
        assert not page["more"]
        return [key_in(item) for item in page["items"]]

    def lock(self, name):
        return self.api.get("lock", name=name).ok()

    def force_release(self, name):
        (holder,) = self.lock(name)["holders"]
        self.cell.change("release-force", name, "--now", "--token", holder["token"],
                         "--reason", "a test")

    def commit(self, put=None, delete=()):
        """Returns the new state. A gateway's threads may call it concurrently."""
        put = put or {}
        then = [["put", name, {"base64": base64.b64encode(value).decode()}]
                for name, value in put.items()] + [["delete", name] for name in delete]
        with self._mutex:
            self._session = self._session or self.api.open(ttlMs=3_600_000)
            results = self._session.post("txn", via=self.api, then=then).ok()["results"]
            for (name, value), result in zip(put.items(), results):
                self._keys[name] = Key(name, value, int(result["revision"]))
            for name in delete:
                self._keys.pop(name, None)
            self.history.append(sorted(self._keys.values()))  # by code point, as in the cell
            return self.history[-1]

    def fill(self, names, value=b"", at_once=MAX_OPERATIONS):
        for first in range(0, len(names), at_once):
            self.commit(dict.fromkeys(names[first:first + at_once], value))
        return self.history[-1]

    def moment_of(self, state, earliest=0):
        """The state's index in the history. Fails if it never existed, or only earlier."""
        with self._mutex:
            history = self.history[earliest:]
        if state not in history:
            closest = min((set(state) ^ set(each) for each in history), key=len)
            raise AssertionError(f"no state since number {earliest} has these {len(state)} keys in "
                                 f"this order; the closest differs in {sorted(closest)[:6]!r:.900}")
        return earliest + history.index(state)

    def expect_latest(self, observation):
        """Waits until the observer reports the latest state. All its states must have existed, in
        the order of its reports."""
        while True:
            moment = 0
            for state in (states := observation.states()):
                moment = self.moment_of(state, moment)
            if states and states[-1] == self.history[-1]:
                return
            observation.wait_for_state(len(states) + 1)
