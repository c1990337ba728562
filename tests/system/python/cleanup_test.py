"""A cleanup doesn't free another caller's lock, and `owned` says whether there is one to free."""

import asyncio
import contextlib
import contextvars
import threading

import pytest

import holdfast
from cell import Cell, wait_for
from holdfast import aio
from whose_test import (
    LONG,
    fixture_cell,
    fixture_daemons,
    fixture_pool,
    fixture_session,
    fixture_take_away,
)

__all__ = ["fixture_cell", "fixture_daemons", "fixture_pool", "fixture_session",
           "fixture_take_away"]

pytestmark = pytest.mark.filterwarnings("error::RuntimeWarning")
BAD = [{"timeout": -0.001}, {"timeout": "1"}, {"blocking": False, "timeout": 1}]


@pytest.fixture(name="lock")
def fixture_lock(session, name):
    return session.lock(name, reentrant=True)


def is_turned_away(lock):
    with pytest.raises(holdfast.NotHeld):
        lock.release()
    lock.release(missing_ok=True)
    return not lock.owned


@pytest.mark.parametrize("of_grant", [False, True])
def test_a_stranger_does_not_end_a_running_with(lock, threads, of_grant):
    with lock.acquire() if of_grant else lock as grant:
        assert threads(is_turned_away, lock).result(LONG)
        assert grant.held and lock.owned
    assert not lock.owned


def test_another_request_on_the_same_thread_is_a_stranger(lock, threads):
    def worker():
        with contextlib.ExitStack() as stack:
            grant = contextvars.copy_context().run(stack.enter_context, lock)
            return contextvars.copy_context().run(is_turned_away, lock) and grant.held

    assert threads(worker).result(LONG)


def test_another_task_is_a_stranger(lock):
    async def stranger():
        assert not aio.Lock(lock).owned
        await aio.Lock(lock).release()

    async def main():
        async with aio.Lock(lock) as grant:
            with pytest.raises(holdfast.NotHeld, match="lock.owned"):
                await asyncio.create_task(stranger())
            return grant.held and aio.Lock(lock).owned

    assert asyncio.run(main())


def test_a_timer_that_was_given_release_is_no_stranger(lock):
    with lock as grant:
        (timer := threading.Timer(0, lock.release)).start()
        timer.join()
        assert not grant.held and not lock.owned


@pytest.mark.parametrize("arguments", BAD, ids=str)
def test_an_acquire_that_raises_has_failed(lock, threads, arguments):
    def request():
        with pytest.raises((holdfast.InvalidArgument, TypeError)):
            lock.acquire(**arguments)
        return not lock.held and is_turned_away(lock)

    grant = lock.acquire()
    assert threads(request).result(LONG) and grant.held


def test_an_acquire_that_is_cancelled_before_it_begins_has_failed(lock, threads):
    async def request():
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(aio.Lock(lock).acquire(), 0)
        return not lock.held and is_turned_away(lock)

    grant = lock.acquire()
    assert threads(asyncio.run, request()).result(LONG) and grant.held


@pytest.mark.parametrize("by_helper", [False, True])
def test_an_earlier_grant_stays_the_callers_also_when_it_is_lost(lock, pool, take_away, by_helper):
    grant = pool.apply(lock.acquire) if by_helper else lock.acquire()
    with pytest.raises(holdfast.InvalidArgument):
        lock.acquire(**BAD[0])
    assert lock.owned and lock.token == grant.token
    take_away(grant)
    assert lock.owned and not lock.held
    with pytest.raises(holdfast.LockLost):
        lock.release()
    assert not lock.owned


def test_a_generator_owns_its_grant_on_any_thread(lock, threads):
    def dependency():
        yield lock.acquire()
        yield lock.owned and lock.release() is None

    steps = dependency()
    grant = threads(next, steps).result(LONG)
    assert not lock.owned and next(steps) and not grant.held


def test_a_generator_keeps_its_grant_if_its_first_thread_waits(session, threads, waits_for, name):
    lock = session.lock(name)

    def rows():
        grant = lock.acquire()
        yield
        waits_for(name)
        yield lock.owned, grant.release()

    def begun():
        next(steps := rows())
        return steps

    moved = threads(next, begun())
    assert lock.acquire(timeout=LONG) and moved.result(LONG)[0]


def test_a_generator_owns_what_its_helper_acquired_also_in_another_task(lock):
    async def stream():
        yield await asyncio.create_task(aio.Lock(lock).acquire())
        yield lock.owned and await aio.Lock(lock).release() is None

    async def main():
        grant = await anext(steps := stream())
        return await asyncio.ensure_future(anext(steps)) and not grant.held

    assert asyncio.run(main())


def test_a_suspended_grant_is_owned_until_its_with_is_cancelled(name):
    with Cell(nodes=1) as local, holdfast.connect(local.endpoints, timeout=LONG) as cell:
        lock = cell.session(ttl=2, ride_out=600).lock(name)
        grant = lock.acquire()
        local.pause(1)
        try:
            wait_for(lambda: repr(grant).endswith("suspended>"), "the session is suspended")
            assert lock.owned and not lock.held
            with pytest.raises(TimeoutError):
                asyncio.run(asyncio.wait_for(aio.Grant(grant).__aenter__(), 0.01))
            assert not lock.owned
        finally:
            local.resume(1)


def test_a_release_behind_a_living_holders_back_works_with_a_warning(lock, threads):
    grant = lock.acquire()
    with lock:  # no longer running afterwards
        pass
    with pytest.warns(RuntimeWarning, match="lock.owned.*hand_over") as warned:
        threads(lambda: lock.release()).result(LONG)
    assert not grant.held and __file__ in [each.filename for each in warned]


def test_no_warning_if_the_grant_was_handed_over_or_its_agent_has_ended(lock, pool, threads):
    for acquire in lambda: lock.acquire().hand_over(), lambda: pool.apply(lambda: lock.acquire()):
        grant = acquire()
        assert not lock.owned
        threads(lambda: lock.release()).result(LONG)
        assert not grant.held
