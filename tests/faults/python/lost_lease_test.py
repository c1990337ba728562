"""The lost lease of cell.lock() is closed once the program has released all of its grants."""

import contextlib
import time

import pytest

import holdfast
from cell import wait_for
from cell_fixtures import cell_fixture

TTL, TIMEOUT, LONG = 5.0, 1.0, 60.0

node = cell_fixture(nodes=1)


@pytest.fixture(name="own")
def fixture_own(node):
    with holdfast.connect(node.endpoints, timeout=TIMEOUT) as own:
        yield own


def end_of_hold(node):
    """Starts the node again, and says how the hold of `a` ends."""
    node.start(1)
    with holdfast.connect(node.endpoints, timeout=LONG) as cell:
        wait_for(lambda: not cell.leases(), "no lease is left", LONG)
        return cell.history("a")[-1].type


@pytest.mark.parametrize("kept, end", [(0, "release"), (1, "expire")])
def test_it_is_closed_unless_the_program_keeps_a_grant(node, own, kept, end):
    grants = [own.lock(name, ttl=TTL).acquire(timeout=LONG) for name in "ab"]
    node.kill(1)
    grants[0].lost.result(LONG)
    for grant in grants[kept:]:
        with pytest.raises(holdfast.LockLost):
            grant.release()
    time.sleep(1.5 * TIMEOUT)  # the first attempt fails
    assert end_of_hold(node) == end


def test_it_is_closed_if_the_release_came_before_the_loss(node, own):
    with contextlib.suppress(holdfast.Unavailable), own.lock("a", timeout=LONG, ttl=TTL):
        node.kill(1)
        time.sleep(0.2)  # so the release is never sent
    time.sleep(TTL)
    assert end_of_hold(node) == "release"


def test_another_cell_is_not_asked_to_close_it(node, own):
    grant = own.lock("a", ttl=2).acquire(timeout=LONG)
    (former,) = own.leases()
    node.kill(1)
    grant.lost.result(LONG)
    node.wipe(1)
    node.start(1)
    with holdfast.connect(node.endpoints, timeout=LONG) as cell, cell.lock("a", ttl=LONG):
        assert [each.lease for each in cell.leases()] == [former.lease]
        with pytest.raises(holdfast.LockLost):
            grant.release()
        assert not own.lock("a").acquire(timeout=3 * TIMEOUT)
