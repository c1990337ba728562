"""holdfast.aio: what only asyncio has. aio_same_test.py runs the other tests over it."""

import asyncio
import functools
import inspect
import itertools
import os
import pickle
import threading
import types
import weakref
from unittest import mock

import pytest

import holdfast
from cell import wait_for
from holdfast import aio
from holdfast._aio import callbacks
from holdfast._aio.steps import _until, _waiters

STRIDE = 1 if os.environ.get("HOLDFAST_LONG") else 3  # a quick run samples the recipes' awaits


def in_loop(test):
    @functools.wraps(test)
    def run(*args, **kwargs):
        asyncio.run(asyncio.wait_for(test(*args, **kwargs), 100))
    return run


async def until_waiters(lock, count):
    while len((await lock.info()).waiters) != count:
        await asyncio.sleep(0.005)


@pytest.mark.parametrize("kind", [name for name in aio.__all__ if name != "connect"])
def test_it_has_the_names_and_the_arguments_of_the_blocking_package(kind):
    def public(cls):
        return {name: list(inspect.signature(member).parameters) if callable(member) else None
                for name, member in inspect.getmembers(cls) if not name.startswith("_")}

    assert public(getattr(aio, kind)) == public(getattr(holdfast, kind))


@in_loop
async def test_with_says_to_use_async_with(daemons, name):
    async with aio.connect(daemons.endpoints) as cell, cell.session() as session:
        grant = await session.lock(name + "/held").acquire()
        for each in cell, cell.session(), session, session.lock(name), grant, cell.watch(name):
            with pytest.raises(TypeError, match="use async with"), each:
                pass
        with pytest.raises(TypeError, match="can't be pickled"):
            pickle.dumps(grant)
        assert not await session.lock(name).locked()


@in_loop
async def test_a_recipe_shows_its_package_kind_and_name(daemons, session):
    assert repr(session.double_barrier("step", 2)) == "<holdfast.DoubleBarrier 'step'>"
    async with aio.connect(daemons.endpoints) as cell, cell.session() as awaited:
        queue = awaited.queue("jobs")
        assert queue.name == "jobs"
        assert repr(queue) == repr(queue.take()) == "<holdfast.aio.Queue 'jobs'>"


@in_loop
async def test_many_tasks_wait_without_a_thread_and_are_served_in_order(daemons, name):
    cell = await aio.connect(daemons.endpoints)
    session = await asyncio.create_task(cell.session())
    lock, order = session.lock(name), []

    async def work(who):
        async with lock:
            order.append(who)

    async with cell, lock:
        threads, files = os.listdir("/proc/self/task"), os.listdir("/proc/self/fd")
        tasks = asyncio.gather(*(work(who) for who in range(100)))
        await until_waiters(lock, 100)
        assert len(os.listdir("/proc/self/task")) <= len(threads)
        assert len(os.listdir("/proc/self/fd")) < len(files) + 10
        await lock.release()
        await tasks
    assert order == list(range(100))


def test_a_loop_keeps_one_bell_until_it_is_closed(daemons, name):
    bells = set()

    async def work():
        async with aio.connect(daemons.endpoints) as cell, cell.session() as session:
            await session.lock(name).acquire()
            async with cell.session() as rival:
                for _ in range(3):
                    assert not await rival.lock(name).acquire(timeout=0.05)  # no early answer
                    bells.add(weakref.ref(_waiters[id(asyncio.get_running_loop())]))

    asyncio.run(work())
    assert [bell() for bell in bells] == [None]


@in_loop
async def test_more_tasks_than_the_cell_keeps_waits_for_are_served_in_order(daemons, name):
    async with aio.connect(daemons.endpoints) as cell, cell.session(ttl=60) as session:
        async with session.lock(name):
            tasks = asyncio.gather(*(session.shared_lock(name).acquire() for _ in range(1100)))
            await until_waiters(session.lock(name), 1000)
        tokens = [grant.token for grant in await tasks]
    assert tokens == sorted(tokens)


@in_loop
async def test_a_task_that_has_passed_its_grant_on_waits_for_it(daemons, name):
    async with aio.connect(daemons.endpoints) as cell, cell.session() as session:
        lock, grants = session.lock(name), asyncio.Queue()

        async def finish():
            await until_waiters(lock, 1)
            await (await grants.get()).release()

        finishing = asyncio.create_task(finish())
        grants.put_nowait(await lock.acquire())
        assert await lock.acquire()
        await finishing
        with pytest.raises(holdfast.AlreadyHeld):
            await lock.acquire()


@in_loop
async def test_async_for_tells_of_leaders_until_the_observer_is_closed(daemons, name):
    async with aio.connect(daemons.endpoints) as cell, cell.session() as session:
        election, seen = session.election(name), []
        observer: aio.Observer = election.observe()
        async for leader in observer:
            seen.append(leader and leader.value)
            await (observer.close() if leader else election.campaign(b"me"))
    assert seen == [None, b"me"]


@in_loop
async def test_a_loss_is_awaited_and_told_in_the_loop(daemons, name):
    told = asyncio.get_running_loop().create_future()

    async def on_lost(reason):
        told.set_result(reason)

    async with aio.connect(daemons.endpoints) as cell, cell.session(on_lost=on_lost) as session:
        grant = await session.lock(name).acquire()
        with pytest.raises(asyncio.TimeoutError):
            await asyncio.wait_for(grant.lost, 0.01)
        daemons.lockctl("lease", "close", session.lease)
        with pytest.raises(holdfast.LeaseLost):
            await session.renew()
        assert isinstance(await grant.lost, holdfast.LeaseLost)
        assert isinstance(await told, holdfast.LeaseLost)


@in_loop
async def test_asyncio_wait_takes_a_loss_and_leaves_no_callback(daemons, name):
    async with aio.connect(daemons.endpoints) as cell, cell.session(ttl=600) as session:
        grant = await session.lock(name).acquire()
        before = len(grant.lost._done_callbacks)
        for _ in range(3):
            assert await asyncio.wait([grant.lost], timeout=0.001) == (set(), {grant.lost})
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(grant.lost, 0.001)
        assert (len(grant.lost._done_callbacks), grant.lost._in_loops) == (before, {})
        # Nothing but the loss may wake the loop.
        threading.Thread(target=lambda: (cell._inner.force_release(name, grant.token, "test"),
                                         session._inner.renew())).start()
        assert await asyncio.wait([grant.lost]) == ({grant.lost}, set())
        assert isinstance(grant.lost.result(), holdfast.LockLost)


@pytest.mark.parametrize("moment", ["between the loops", "in the later loop"])
def test_a_loss_is_told_in_a_later_loop(daemons, cell, moment):
    told = []

    async def first():
        return await aio.Cell(cell).session(
            ttl=600, on_lost=lambda _: told.append(asyncio.get_running_loop()))

    def lose():
        daemons.lockctl("lease", "close", session.lease)
        with pytest.raises(holdfast.LeaseLost):
            session._inner.renew()

    async def later():
        if moment == "in the later loop":
            lose()
        else:
            await aio.Cell(cell).locks()
        while not told:
            await asyncio.sleep(0.01)
        assert told == [asyncio.get_running_loop()]

    session = asyncio.run(first())
    if moment == "between the loops":
        lose()
        wait_for(lambda: callbacks._untold, "the loss waits for a loop")
    in_loop(later)()


@in_loop
async def test_a_session_gets_all_its_arguments(monkeypatch, cell):
    def session(cell, *args):
        yield from ()
        return [arg for arg in args if not callable(arg)]

    monkeypatch.setattr(holdfast.Cell.session, "__wrapped__", session)
    arguments = dict(ttl=1, lock_delay=2, reason=3, drop_on_disconnect=4, secret=5, lease=6,
                     renew=7, ride_out=8)
    opened = await aio.Cell(cell).session(on_jeopardy=print, on_lost=print, on_suspended=print,
                                          on_resumed=print, **arguments)
    assert opened._inner == list(arguments.values())


@pytest.mark.parametrize("method", ["lock", "shared_lock", "semaphore", "election", "barrier",
                                    "double_barrier", "latch", "party", "counter", "queue"])
def test_a_lock_or_recipe_gets_all_its_arguments(method):
    names = list(inspect.signature(getattr(holdfast.Session, method)).parameters)[1:]
    blocking = types.SimpleNamespace(**{method: lambda *args: list(args)})
    assert getattr(aio.Session(blocking), method)(**dict(zip(names, names)))._inner == names


# -- cancellation ----------------------------------------------------------------------------------


async def cancelled_at(coroutine, moment, how):
    """Runs it in this task, which is cancelled at its n-th wait. False: it has fewer."""
    async def suspends(wait):
        """Also for an answer that is there already, or the count would depend on the scheduler."""
        await (asyncio.sleep(0) if wait.pending.done else _until(wait))

    with mock.patch("holdfast._aio.steps._until", suspends):
        return await step_through(coroutine, moment, how)


@types.coroutine
def step_through(coroutine, moment, how):
    task, steps = asyncio.current_task(), coroutine.__await__()
    raised = None
    for count in itertools.count(1):
        try:
            future = steps.send(None) if raised is None else steps.throw(raised)
        except StopIteration:
            assert count <= moment, "the cancellation was swallowed"
            return False
        except asyncio.CancelledError:
            return True
        if count == moment and how == "answered" and future is not None:
            future.add_done_callback(lambda _: task.cancel())
        elif count == moment or (count > moment and how == "again"):
            task.cancel()
        try:
            raised = yield future
        except asyncio.CancelledError as error:
            raised = error


async def use_everything(cell, session, name):
    async with session.shared_lock(name + "/shared") as grant:
        await grant.upgrade()
        await cell.put(name + "/key", b"", guard=grant)
    one, two = await session.acquire_all([name + "/1", name + "/2"])
    async with one, two:
        pass
    async with await session.election(name + "/leader").campaign(b"me"):
        pass
    async with cell.session(reason=name) as own, cell.watch(name) as watch:
        await own.lock(name + "/own").acquire()
        await watch.next()


@pytest.mark.parametrize("how", ["waiting", "answered", "again"])
@in_loop
async def test_a_task_that_is_cancelled_at_any_await_leaves_nothing(daemons, cell, name, how):
    def left():
        return cell.locks(name) or [each for each in cell.leases() if each.owner.reason == name]

    moments = 0
    async with aio.connect(daemons.endpoints) as own, own.session(ttl=600) as session:
        while await asyncio.create_task(
                cancelled_at(use_everything(own, session, name), moments := moments + 1, how)):
            wait_for(lambda: not left(), lambda: f"await {moments} has left {left()}")
    assert moments > 1


async def use_recipes(session, name):
    async with session.party(name), session.queue(name).take() as entry:
        assert entry == b"entry"
    await session.counter(name).add()
    assert not await session.latch(name, 1).wait(0.02)
    assert not await session.double_barrier(name, 2).enter(0.02)


@pytest.mark.parametrize("how", ["waiting", "answered", "again"])
@in_loop
async def test_a_recipe_that_is_cancelled_at_any_await_leaves_nothing(daemons, cell, name, how):
    def left():
        return cell.locks(name) or [key for key in cell.keys(name) if key.lease]

    moments = 0
    async with aio.connect(daemons.endpoints) as own, own.session(ttl=600) as session:
        cancelled = True
        while cancelled:
            await session.queue(name).put(b"entry")
            cancelled = await asyncio.create_task(
                cancelled_at(use_recipes(session, name), moments := moments + STRIDE, how))
            wait_for(lambda: not left(), lambda: f"await {moments} has left {left()}")
    assert moments > 10


@in_loop
async def test_a_cancelled_wait_or_upgrade_leaves_the_queue(daemons, other, name):
    async with aio.connect(daemons.endpoints) as cell, cell.session() as session:
        lock = session.shared_lock(name)
        with other.shared_lock(name):
            grant = await lock.acquire()
            token = grant.token
            for wait in session.lock(name).acquire, grant.upgrade:
                task = asyncio.create_task(wait())
                await until_waiters(lock, 1)
                task.cancel()
                with pytest.raises(asyncio.CancelledError):
                    await task
                await until_waiters(lock, 0)
        await grant.downgrade()  # it waits for the outcome of the upgrade
        assert (grant.token, grant.mode) == (token, "shared")
