"""Many callers of one client compete for few locks, while streams break and the leader is killed.
"""

import itertools
import random
import ssl

import pytest

from cell import Cell, wait_for
from gateway import in_front_of
from http_api import Api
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


class Losses:
    """A rule that breaks the stream after the node has applied every 40th change."""

    def __init__(self):
        self.count, self._turns = 0, itertools.cycle(range(40))

    def __call__(self, step, forward):
        response = forward()
        if step not in ("acquire", "release") or next(self._turns) != 1:
            return response
        self.count += 1
        return None


def secure(ca, stack):
    """A cell with ACLs, the client's files, and the contexts of gateways that act as the client."""
    cell = stack.enter_context(SecuredCell(ca, args=ARGS))
    cell.change("acl", "set", "admin", "", "admin")
    cell.change("acl", "set", "app", "hot/", "use")
    wait_for(lambda: cell.lockctl("acl", "enable").returncode == 0, "the rules are enabled")
    app = ca.client("app")
    serving = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=ca.file)
    serving.verify_mode = ssl.CERT_REQUIRED
    serving.load_cert_chain(cell.files.cert, cell.files.key)
    return cell, app, (serving, Api(None, app).context)


@pytest.mark.parametrize("security", ["plain", "mTLS and ACLs"])
def test_holders_exclude_each_other_and_tokens_increase(start, stack, request, security):
    if security == "plain":
        cell, files, contexts = stack.enter_context(Cell(nodes=3, args=ARGS)), None, None
    else:
        cell, files, contexts = secure(request.getfixturevalue("ca"), stack)
    leader = cell.wait_leader(timeout=60)
    gateways, losses = in_front_of(cell, stack, contexts), Losses()
    for gateway in gateways.values():
        gateway.rule = losses
    order = sorted(gateways, key=lambda i: i == leader)
    workers = Workers(start(",".join(gateways[i].address for i in order),
                            files and variables(files)))

    def work():
        grants, lost = workers.grants + WORKERS, losses.count + 2
        wait_for(lambda: workers.step() and workers.grants >= grants and losses.count >= lost,
                 lambda: f"{workers.grants} grants, {losses.count} broken streams", 120, 0.02)
    work()
    cell.kill(killed := cell.wait_leader(timeout=60))
    work()
    wait_for(lambda: not workers.step(0), "all workers finish", 120, 0.02)
    api = Api(cell.nodes[cell.wait_leader(other_than=killed, timeout=60)].address, files)
    assert not api.get("locks", prefix="hot/").ok()["items"]
