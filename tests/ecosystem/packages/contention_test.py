"""Many callers of one client compete for few locks, while streams break and the leader is killed.
"""

import random
import time

import pytest

from cell import Cell, wait_for
from http_api import Api
from late_proxy import LateProxy
from secured import SecuredCell, variables

WORKERS, LOCKS = 64, 8
ARGS = ["--election", "1s"]


class Workers:
    """Each acquires a lock, holds it for one step, and releases it. A hold is recorded from when
    the test learns of it until just before the release, so it lies within the true one."""

    def __init__(self, client):
        self.client, self.grants = client, 0
        self._draw = random.Random(1)
        self._acquiring, self._releasing = [], []
        self._holding, self._tokens = {}, {}  # by lock

    def step(self, workers=WORKERS):
        """Returns the number of workers that aren't idle."""
        granted = [each for each in self._acquiring if each[1].is_over]
        for lock, call in granted:
            self._acquiring.remove((lock, call))
            assert lock not in self._holding, f"{lock} has two holders"
            assert int(call.token) > self._tokens.get(lock, 0), f"an older token of {lock}"
            self._holding[lock], self._tokens[lock] = call, int(call.token)
            self.grants += 1
        for call in [each for each in self._releasing if each.is_over]:
            self._releasing.remove(call)
            call.ok()
        with self.client.together():
            for lock in self._holding.keys() - dict(granted).keys():
                self._releasing.append(self._holding.pop(lock).release())
            # Idle workers begin in groups, so that a broken stream takes many changes with it.
            if (idle := workers - self._count()) >= 12:
                for lock in self._draw.choices([f"hot/{n}" for n in range(LOCKS)], k=idle):
                    self._acquiring.append((lock, self.client.lock(lock, ttl=60_000)))
        return self._count()

    def _count(self):
        return len(self._acquiring) + len(self._holding) + len(self._releasing)


class Breaks:
    """Closes all streams once a second. Responses are late, so applied changes lose theirs."""

    def __init__(self, cell, stack):
        self._proxies = [stack.enter_context(LateProxy(node.address))
                         for node in cell.nodes.values()]
        for proxy in self._proxies:
            proxy.delay_s = 0.02
        self.endpoints = ",".join(proxy.address for proxy in self._proxies)
        self.count, self._grants, self._next_at = 0, 0, 0

    def step(self, grants):
        """It waits for progress in between, which a busy machine may not make in a second."""
        if grants > self._grants + LOCKS and time.monotonic() > self._next_at:
            self.count, self._grants, self._next_at = self.count + 1, grants, time.monotonic() + 1
            for proxy in self._proxies:
                proxy.close_connections()


def secure(ca, stack):
    """A cell with ACLs, and the client's files."""
    cell = stack.enter_context(SecuredCell(ca, args=ARGS))
    cell.change("acl", "set", "admin", "", "admin")
    cell.change("acl", "set", "app", "hot/", "use")
    wait_for(lambda: cell.lockctl("acl", "enable").returncode == 0, "the rules are enabled")
    return cell, ca.client("app")


@pytest.mark.parametrize("security", ["plain", "mTLS and ACLs"])
def test_holders_exclude_each_other_and_tokens_increase(start, stack, request, security):
    if security == "plain":
        cell, files = stack.enter_context(Cell(nodes=3, args=ARGS)), None
    else:
        cell, files = secure(request.getfixturevalue("ca"), stack)
    cell.wait_leader(timeout=60)
    breaks = Breaks(cell, stack)
    workers = Workers(start(breaks.endpoints, files and variables(files)))

    def work():
        grants, count = workers.grants + WORKERS, breaks.count + 3

        def step():
            workers.step()
            breaks.step(workers.grants)
            return workers.grants >= grants and breaks.count >= count
        wait_for(step, lambda: f"{workers.grants} grants, {breaks.count} breaks", 120, 0.02)
    work()
    cell.kill(killed := cell.wait_leader(timeout=60))
    work()
    wait_for(lambda: not workers.step(0), "all workers finish", 120, 0.02)
    api = Api(cell.nodes[cell.wait_leader(other_than=killed, timeout=60)].address, files)
    assert not api.get("locks", prefix="hot/").ok()["items"]
