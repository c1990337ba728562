"""Under rules, an HTTP request whose renewal is refused has no effect, but for a holder's release.

The node that takes the request and the leader each do a part of that. So every case goes through
every node, in a cell where the previous release leads, and in one where it follows.
"""

import itertools

import pytest

from cell import wait_for
from http_api import Api, acquiring
from released import PREVIOUS, build_of
from secured import Ca, SecuredCell

OLDER = 1
DENIED = 403, "permissionDenied"
NUMBERS = itertools.count()


@pytest.fixture(scope="module", name="ca")
def fixture_ca(tmp_path_factory):
    return Ca(tmp_path_factory.mktemp("ca"))


@pytest.fixture(scope="module", name="cell", params=[OLDER, 2], ids=["older", "newer"])
def fixture_cell(request, ca):
    older = build_of(PREVIOUS) / "daemon/holdfastd"
    cell = SecuredCell(ca, args=["--election", "3s"])
    cell.nodes[OLDER].program = older
    with cell:
        cell.change("acl", "set", "admin", "", "admin")
        wait_for(lambda: cell.lockctl("acl", "enable").returncode == 0, "the rules are enabled")
        if cell.wait_leader() != request.param:
            cell.change("leader", "transfer", request.param)
        yield cell


class Holder:
    """A new name, whose session holds a lock under each of two prefixes."""

    def __init__(self, cell, ca, node):
        self.cell, self.name = cell, f"holder{next(NUMBERS)}"
        self.lost, self.kept = f"{self.name}/lost/", f"{self.name}/kept/"
        self.set_right(self.name + "/", "use")
        self.admin = Api(cell.nodes[node].address, cell.admin)
        self.session = Api(self.admin.address, ca.client(self.name)).open()
        self.tokens = {prefix: self.session.hold(prefix + "x") for prefix in (self.lost, self.kept)}

    def set_right(self, prefix, right):
        self.cell.change("acl", "set", self.name, prefix, right)

    def history(self):
        return self.admin.get("events", prefix=self.name + "/").ok()["items"]

    def release(self, prefix, via=None):
        return self.session.post("release", via, lock=prefix + "x", token=self.tokens[prefix])


@pytest.fixture(name="holder", params=[1, 2, 3])
def fixture_holder(request, cell, ca):
    return Holder(cell, ca, request.param)


def test_a_session_with_a_forbidden_hold_can_only_release(holder):
    session = holder.session
    holder.admin.open().hold(holder.kept + "taken")
    session.queue(holder.kept + "taken")
    holder.set_right(holder.lost, "read")
    before = holder.history()
    assert session.acquire(holder.kept + "free").code == DENIED
    assert session.post("cancel").code == DENIED
    assert session.post("txn", then=[["put", holder.kept + "key", ""]]).code == DENIED
    holder.admin.open().close()  # its commit comes after any command of those requests
    assert holder.history() == before
    assert holder.release(holder.kept).code == DENIED  # it is released, and the other is still held
    assert holder.release(holder.lost).ok()["holds"] == []


def test_neither_a_stranger_nor_a_banned_holder_releases(holder, ca):
    stranger = f"not-{holder.name}"
    holder.cell.change("acl", "set", stranger, holder.kept, "use")
    before = holder.history()
    via = Api(holder.admin.address, ca.client(stranger))
    assert holder.release(holder.kept, via).code == DENIED
    holder.set_right("", "none")
    assert holder.release(holder.kept).code == DENIED
    assert holder.history() == before


def test_a_batch_is_refused_and_queued_as_single_requests_are(holder):
    api = holder.session.api
    holder.set_right(holder.lost, "read")
    results = api.batch(acquiring(holder.session, holder.kept + "free"),
                        acquiring(api.open(), holder.kept + "x"),
                        acquiring(api.open(), holder.kept + "y"))
    assert [each.code for each in results] == [DENIED, (423, "queued"), (200, None)]
    assert api.get("lock", name=holder.kept + "free").ok()["holders"] == []
