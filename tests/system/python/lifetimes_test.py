"""max_hold, a TTL that changes, and sessions that their program renews."""

import asyncio
import threading
import time

import pytest

import holdfast
from cell import wait_for
from holdfast import aio
from holdfast.testing import LocalCell


def test_the_lock_of_a_thread_that_died_comes_back(cell, session, other, name):
    lock, grants = session.lock(name, max_hold=1.0), []
    thread = threading.Thread(target=lambda: grants.append(lock.acquire()))
    thread.start()
    thread.join()
    assert grants[0].remaining <= 1.0
    with other.lock(name, timeout=20) as heir:
        assert heir.token > grants[0].token and not grants[0].held and not lock.held
    assert session.alive
    with pytest.raises(holdfast.LockLost, match="max_hold"):
        grants[0].release()
    assert ("expire", "max-hold") in [(event.type, event.cause) for event in cell.history(name)]


def test_a_hold_that_ends_in_time_is_as_any_other(cell, session, name):
    with session.semaphore(name, capacity=2, max_hold=3600) as grant:
        assert 3500 < cell.describe(name).holders[0].ends_in <= 3600 and grant.held
    with session.lock(name):
        assert cell.describe(name).holders[0].ends_in is None


@pytest.mark.parametrize("seconds", [0, -1, float("nan"), 1e8])
def test_a_max_hold_that_makes_no_sense_is_refused(session, name, seconds):
    with pytest.raises(holdfast.InvalidArgument, match="max_hold"):
        session.lock(name, max_hold=seconds)


def test_a_ttl_grows_and_shrinks_while_a_lock_is_held(cell, name):
    with cell.session(ttl=10) as session, session.lock(name) as grant:
        session.set_ttl(600)
        assert session.ttl == 600 and grant.remaining > 500
        session.set_ttl(20)
        assert session.ttl == 20 and 0 < grant.remaining <= 20
        assert session.deadline <= time.clock_gettime(time.CLOCK_BOOTTIME) + 20
        lease, = [each for each in cell.leases() if each.lease == session.lease]
        assert lease.ttl == 20 and lease.remaining <= 20
        with pytest.raises(holdfast.InvalidArgument):
            session.set_ttl(0.1)
        assert grant.held


def test_a_shorter_ttl_counts_also_if_the_cell_does_not_answer():
    with LocalCell(1) as local, holdfast.connect(local.endpoints, timeout=2) as cell:
        session = cell.session(ttl=600)
        local.kill(1)
        for asked, counted in [(900, 600), (300, 300)]:
            with pytest.raises(holdfast.Unavailable):
                session.set_ttl(asked)
            assert session.ttl == counted


def test_a_program_that_stops_renewing_loses_its_lease(cell, other, name):
    lost = []
    session = cell.session(ttl=60, renew=False, on_lost=lost.append)
    grant, before = session.lock(name).acquire(), session.deadline
    session.renew()
    assert session.deadline > before
    session.set_ttl(2)
    with other.lock(name, timeout=20):
        assert not grant.held
    wait_for(lambda: lost, "the loss is told")


def test_a_capacity_that_is_set_wins_over_the_clients(cell, session, name):
    cell.set_capacity(name, 1, "test")
    with session.semaphore(name, capacity=5), cell.session() as second:
        assert not second.semaphore(name, capacity=9).try_acquire()
    assert [cell.reset_capacity(name), cell.reset_capacity(name)] == [True, False]


def test_asyncio_has_the_same(daemons, name):
    async def main():
        async with aio.connect(daemons.endpoints) as cell, cell.session(renew=False) as session:
            await session.set_ttl(60)
            await session.lock(name, max_hold=0.2).acquire()
            async with cell.session() as second, second.lock(name, timeout=20):
                return session.ttl
    assert asyncio.run(main()) == 60


def test_a_reentrant_lock_that_was_lost_is_not_acquired_anew_inside(session, name):
    # Else the outer code would go on, and later release the grant of another thread.
    lock = session.lock(name, reentrant=True, max_hold=0.2)
    outer = lock.acquire()
    wait_for(lambda: not outer.held, "its time is over")
    with pytest.raises(holdfast.LockLost):
        lock.acquire()
    with pytest.raises(holdfast.LockLost):
        lock.release()
    assert lock.acquire(timeout=20).token > outer.token


def test_a_session_that_drops_with_its_connection_renews_itself(cell):
    with pytest.raises(holdfast.InvalidArgument, match="drop_on_disconnect"):
        cell.session(renew=False, drop_on_disconnect=True)
