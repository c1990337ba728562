"""Sessions that ride out an outage: suspended, resumed or lost."""

import asyncio
import contextlib
import queue
import signal
import threading
import time

import pytest

import holdfast
from cell import wait_for
from cell_fixtures import cell_fixture
from holdfast import aio

TTL, LONG = 2.0, 60.0
OUTAGE = 15.0  # seconds that a program which stops must not wait

node = cell_fixture(nodes=1)


@pytest.fixture(name="connection")
def fixture_connection(node):
    with holdfast.connect(node.endpoints) as one:
        yield one


def suspend(node, session):
    node.pause(1)
    wait_for(lambda: session.suspended, "it is suspended")


def test_a_session_is_suspended_and_resumes_with_its_tokens(node, connection):
    told = queue.Queue()
    session = connection.session(TTL, ride_out=LONG, on_lost=told.put,
                                 on_suspended=lambda: told.put("suspended"),
                                 on_resumed=lambda: told.put("resumed"))
    lock = session.lock("x")
    grant = lock.acquire()
    lost = grant.lost
    assert grant.wait_held(0) and not session.suspended
    suspend(node, session)
    assert told.get(timeout=LONG) == "suspended"
    assert not (grant.held or lock.held or session.alive or lost.done())
    assert "suspended" in repr(grant)
    assert grant.wait_held(TTL) is False
    with pytest.raises(holdfast.AlreadyHeld):
        lock.acquire()
    node.resume(1)
    assert grant.wait_held(LONG)
    assert told.get(timeout=LONG) == "resumed"
    assert connection.verify("x", lock.token) and not session.suspended
    lock.release()
    with pytest.raises(holdfast.NotHeld):
        grant.wait_held()


def test_it_is_lost_when_its_time_is_over(node, connection):
    session = connection.session(TTL, ride_out=1.0)
    grant = session.lock("x").acquire()
    suspend(node, session)
    with pytest.raises(holdfast.LockLost):
        grant.wait_held()
    assert not session.suspended and grant.lost.result(LONG)
    node.resume(1)


def test_without_the_option_it_is_lost_at_its_deadline(node, connection):
    session = connection.session(TTL)
    grant = session.lock("x").acquire()
    node.pause(1)
    wait_for(lambda: not grant.held, "its deadline passes")
    assert not session.suspended
    with pytest.raises(holdfast.LockLost):
        grant.wait_held(0)
    node.resume(1)


@pytest.mark.parametrize("comes_back", [True, False])
@pytest.mark.parametrize("reentered", [False, True])
def test_a_with_that_ends_while_suspended_waits_for_the_outcome(node, threads, comes_back,
                                                                reentered):
    with holdfast.connect(node.endpoints, timeout=1.0) as connection:
        session = connection.session(TTL, ride_out=LONG if comes_back else 3.0)
        lock = session.lock("x", reentrant=True)

        def work():
            if reentered:
                lock.acquire()
            with lock:
                suspend(node, session)

        done = threads(work)
        wait_for(lambda: session.suspended, "it is suspended")
        with pytest.raises(TimeoutError):
            done.result(1.5)  # longer than a call's timeout
        if comes_back:
            node.resume(1)
            done.result(LONG)
        else:
            assert isinstance(done.exception(LONG), holdfast.LockLost)
            node.resume(1)


def test_ctrl_c_does_not_wait_for_the_outcome(node, connection):
    session = connection.session(TTL, ride_out=3600.0)
    with pytest.raises(KeyboardInterrupt), session.lock("x"):
        suspend(node, session)
        raise KeyboardInterrupt
    node.resume(1)
    wait_for(lambda: not connection.describe("x").holders, "the release goes on")


@contextlib.contextmanager
def released_in_finally(lock):
    lock.acquire()
    try:
        yield
    finally:
        lock.release()


@contextlib.contextmanager
def sooner_than(seconds):
    began = time.monotonic()
    yield
    assert time.monotonic() - began < seconds


@pytest.mark.parametrize("form", ["with", "finally", "session"])
def test_an_exit_does_not_wait_for_an_outage_that_has_just_begun(node, form):
    with holdfast.connect(node.endpoints, timeout=OUTAGE) as connection:
        session = connection.session(LONG / 2, ride_out=1.0)
        lock = session.lock("x")
        block = {"with": lock, "finally": released_in_finally(lock), "session": session}[form]
        with sooner_than(OUTAGE), pytest.raises(SystemExit), block:
            node.pause(1)
            raise SystemExit
        node.resume(1)
        wait_for(lambda: not connection.describe("x").holders, "the release goes on")


def test_ctrl_c_does_not_wait_in_the_release_of_a_reentry(node, connection):
    session = connection.session(TTL, ride_out=OUTAGE)
    lock = session.lock("x", reentrant=True)
    with pytest.raises((KeyboardInterrupt, holdfast.LockLost)), lock, released_in_finally(lock):
        suspend(node, session)
        raise KeyboardInterrupt
    assert session.suspended
    node.resume(1)


def test_ctrl_c_ends_the_wait_at_the_start_of_with_grant(node, connection):
    session = connection.session(TTL, ride_out=OUTAGE)
    grant = session.lock("x").acquire()
    suspend(node, session)
    before = signal.signal(signal.SIGUSR1, signal.default_int_handler)
    with pytest.raises(KeyboardInterrupt):
        threading.Timer(0.5, signal.pthread_kill, (threading.get_ident(), signal.SIGUSR1)).start()
        with grant:
            pytest.fail("it ran")
    signal.signal(signal.SIGUSR1, before)
    assert session.suspended
    node.resume(1)


def test_a_cancellation_does_not_wait_for_an_outage_that_has_just_begun(node, connection):
    async def main():
        session = await aio.Cell(connection).session(LONG / 2, ride_out=1.0)
        async with session.lock("x"):
            grant = await session.lock("y").acquire()
            try:
                node.pause(1)
                asyncio.current_task().cancel()
                await asyncio.sleep(LONG)
            finally:
                await grant.release()

    with sooner_than(OUTAGE), pytest.raises(asyncio.CancelledError):
        asyncio.run(main())
    node.resume(1)


def test_a_reentry_waits_until_the_grant_is_held(node, connection):
    session = connection.session(TTL, ride_out=OUTAGE)
    lock = session.lock("x", timeout=LONG, reentrant=True)
    with lock as grant:
        suspend(node, session)
        assert not lock.acquire(timeout=0.1)
        threading.Timer(0.3, node.resume, (1,)).start()
        with lock:
            assert grant.held
    assert not lock.locked()


def test_waits_keep_their_places(node, connection, threads):
    holder = connection.session(LONG).lock("x").acquire()
    sessions = [connection.session(TTL, ride_out=LONG) for _ in range(2)]
    waits = []
    for session in sessions:
        waits.append(threads(session.lock("x").acquire))
        wait_for(lambda: len(connection.describe("x").waiters) == len(waits), "it waits")
    node.kill(1)
    wait_for(lambda: all(session.suspended for session in sessions), "they are suspended")
    node.start()
    node.wait_leader()
    holder.release()
    first = waits[0].result(LONG)
    assert first.held and not waits[1].done()
    first.release()
    waits[1].result(LONG).release()


def test_a_forced_hold_stays_lost_and_the_others_go_on(node, connection):
    session = connection.session(TTL, ride_out=LONG, renew=False)
    taken, kept = session.acquire_all(["taken", "kept"])
    connection.force_release("taken", taken.token, "it hangs")
    suspend(node, session)
    node.resume(1)

    def resumes():
        session.renew()
        assert not taken.held
        return kept.held

    wait_for(resumes, "the session resumes")
    with pytest.raises(holdfast.LockLost):
        taken.wait_held()
    kept.release()


def test_an_adopted_lease_does_not_come_back_to_its_former_owner(node, connection):
    former = connection.session(TTL, ride_out=LONG, renew=False)
    grant = former.lock("x").acquire()
    with holdfast.connect(node.endpoints) as other:
        heir = other.session(lease=former.lease, secret=former.secret, ride_out=LONG)
        assert former.suspended
        with pytest.raises(holdfast.LeaseLost):
            former.renew()
        assert not grant.held and not former.suspended
        suspend(node, heir)
        node.resume(1)
        wait_for(lambda: heir.alive, "the heir rides out")


def test_in_asyncio(node):
    async def main():
        told = asyncio.Queue()
        async with aio.connect(node.endpoints) as cell, cell.session(
                TTL, ride_out=LONG, on_suspended=lambda: told.put("suspended"),
                on_resumed=lambda: told.put("resumed")) as session:
            async with session.lock("x") as grant:
                node.pause(1)
                assert await told.get() == "suspended"
                assert session.suspended and not await grant.wait_held(0.1)
                node.resume(1)
                assert await grant.wait_held()
                assert await told.get() == "resumed"

    asyncio.run(asyncio.wait_for(main(), LONG))


@pytest.mark.parametrize("seconds", [-1, float("nan"), 8 * 24 * 3600])
def test_a_time_that_makes_no_sense_is_refused(cell, seconds):
    with pytest.raises(holdfast.InvalidArgument, match="ride_out"):
        cell.session(ride_out=seconds)
