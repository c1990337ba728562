"""Whose grant it is: a shared lock object never shows, nor ends, another's hold."""

import asyncio
import contextlib
import inspect
import os
import queue
import random
import threading
from concurrent.futures import ThreadPoolExecutor
from multiprocessing.pool import ThreadPool

import pytest

import holdfast
from cell import wait_for
from holdfast import aio
from holdfast.testing import LocalCell

LONG = 60  # seconds that no test waits out
SEEDS = 200 if os.environ.get("HOLDFAST_LONG") else 8
UNCLEAR = "more than one grant"


@pytest.fixture(name="daemons", scope="module")
def fixture_daemons():
    with LocalCell(nodes=1) as local:
        yield local


@pytest.fixture(name="cell")
def fixture_cell(daemons):
    with holdfast.connect(daemons.endpoints, timeout=LONG) as cell:
        yield cell


@pytest.fixture(name="session")
def fixture_session(cell):
    with cell.session(ttl=600) as session:
        yield session


@pytest.fixture(name="take_away")
def fixture_take_away(cell, session):
    def take_away(grant):
        cell.force_release(grant.lock, grant.token, "it hangs", now=True)
        session.renew()
        grant.lost.result(LONG)

    return take_away


# -- examples --------------------------------------------------------------------------------------


def test_the_only_grant_is_meant_by_every_thread(session, threads, name):
    lock = session.lock(name)
    with lock as grant:
        assert threads(lambda: (lock.held, lock.token)).result(LONG) == (True, grant.token)
    grant = threads(lock.acquire).result(LONG)
    assert lock.token == grant.token
    lock.release()
    assert not grant.held


def test_a_thread_without_a_grant_is_told_that_several_can_be_meant(session, threads, name):
    lock = session.semaphore(name, 2)
    grants = [threads(lock.acquire).result(LONG) for _ in range(2)]
    assert lock.held and {grant.permit_numbers for grant in grants} == {(0,), (1,)}
    for use in (lambda: lock.token, lambda: lock.deadline, lock.upgrade, lock.release,
                lambda: lock.release(missing_ok=True), lambda: lock.__exit__(None, None, None)):
        with pytest.raises(holdfast.LockError, match=UNCLEAR):
            use()
    assert all(grant.held for grant in grants) and repr(lock).endswith(" held>")


def test_of_several_grants_that_its_helpers_got_a_caller_means_the_newest(session, threads, name):
    lock = session.semaphore(name, 2)
    for grant in reversed([threads(lock.acquire).result(LONG) for _ in range(2)]):
        assert lock.token == grant.token
        lock.release()
        assert not grant.held


def test_a_bystander_sees_two_readers_and_ends_neither_body(session, threads, name):
    lock = session.shared_lock(name)
    grants = [threads(lock.__enter__).result(LONG) for _ in range(2)]
    assert lock.held
    for end in lock.release, lambda: lock.__exit__(None, None, None):
        with pytest.raises(holdfast.LockError, match=UNCLEAR):
            end()
    assert all(grant.held for grant in grants)


def test_a_task_whose_helper_still_waits_has_no_grant(session, threads, waits_for, name):
    lock = session.lock(name)
    grant = threads(lambda: lock.acquire()).result(LONG)

    async def impatient():
        threads(lock.acquire)
        waits_for(name)
        lock.release(missing_ok=True)
        return lock.held

    assert not asyncio.run(impatient()) and grant.held


def test_jobs_release_the_permits_that_were_handed_over(session, name):
    seats, full = session.semaphore(name, 4), threading.Barrier(3, timeout=LONG)

    def job():
        full.wait()
        seats.release()

    with ThreadPoolExecutor(4) as pool:
        bystander = pool.submit(seats.__enter__).result(LONG)
        for each in [seats.acquire(timeout=LONG).hand_over() and pool.submit(job)
                     for _ in range(30)]:
            each.result(LONG)
    assert [each.token for each in seats.info().holders] == [bystander.token]


def test_the_job_of_a_lost_grant_does_not_release_the_next_jobs(session, threads, take_away, name):
    lock = session.lock(name)
    take_away(lock.acquire().hand_over())
    successor = lock.acquire().hand_over()
    with pytest.raises(holdfast.LockLost):
        threads(lambda: lock.release()).result(LONG)
    assert successor.held
    threads(lambda: lock.release()).result(LONG)
    assert not successor.held


@pytest.mark.parametrize("lent", [True, False], ids=["by a helper", "by a thread that ended"])
def test_a_lost_grant_that_nobody_releases_does_not_spoil_the_object(session, threads, take_away,
                                                                     name, lent):
    lock = session.lock(name)
    with ThreadPool(1) as pool:
        take_away(pool.apply(lock.acquire if lent else lambda: lock.acquire()))
    pool.join()
    grant = lock.acquire()
    assert threads(look, lock).result(LONG) == (True, grant.token)
    threads(lambda: lock.release()).result(LONG)
    assert not lock.locked()


def test_a_helper_of_a_former_holder_gets_no_other_token(session, threads, take_away, name):
    lock = session.lock(name)
    take_away(lock.acquire())
    successor = threads(lambda: lock.acquire()).result(LONG)
    assert UNCLEAR in threads(look, lock).result(LONG)
    with pytest.raises(holdfast.LockLost):
        threads(lock.release).result(LONG)
    assert successor.held


@pytest.mark.parametrize("ending", ["released", "lost"])
def test_a_second_release_leaves_the_next_body_alone(session, threads, take_away, name, ending):
    lock, stack = session.lock(name), contextlib.ExitStack()
    first = lock.acquire()
    if ending == "lost":
        take_away(first)
    lock.release(missing_ok=True)
    successor = threads(stack.enter_context, lock).result(LONG)
    for release in lock.release, first.release:
        with pytest.raises(holdfast.NotHeld, match=f"was {ending}"):
            release()
    assert successor.held
    stack.close()
    assert not successor.held


def test_a_former_holder_that_was_told_of_its_loss_reads_no_other_token(session, threads,
                                                                        take_away, name):
    lock = session.lock(name)
    with pytest.raises(holdfast.LockLost), lock as grant:
        take_away(grant)
    successor = threads(lock.acquire).result(LONG)
    with pytest.raises(holdfast.LockError, match=UNCLEAR):
        lock.token
    threads(successor.__enter__).result(LONG)
    assert not lock.held
    with pytest.raises(holdfast.LockLost):
        lock.token


def test_a_former_holder_that_had_a_helper_acquire_reads_no_other_token(session, take_away, name):
    lock = aio.Lock(session.lock(name))

    async def former():
        grant = await asyncio.create_task(lock.acquire())
        take_away(grant._inner)
        with pytest.raises(holdfast.LockLost):
            await grant.release()
        granted, over = asyncio.Event(), asyncio.Event()

        async def successor():
            await lock.acquire()
            granted.set()
            await over.wait()
            await lock.release()

        other = asyncio.create_task(successor())
        await granted.wait()
        with pytest.raises(holdfast.LockError, match=UNCLEAR):
            await lock.release()
        over.set()
        await other
        again = await asyncio.create_task(lock.acquire())
        assert lock.token == again.token

    asyncio.run(former())


def test_a_generator_that_another_holder_closes_ends_its_own_hold(session, threads, name):
    lock = session.semaphore(name, 2)

    class Wrapper:
        def __enter__(self):
            return lock.__enter__()

        def __exit__(self, *raised):
            return lock.__exit__(*raised)

    def rows():
        with Wrapper() as grant:
            yield grant
            yield lock.token

    cursor = rows()
    theirs = threads(next, cursor).result(LONG)
    with Wrapper() as own:
        assert (next(cursor), lock.token) == (theirs.token, own.token)
        cursor.close()
        assert own.held and not theirs.held


def test_a_stack_that_another_holder_closes_ends_its_own_hold(session, threads, name):
    lock, first = session.semaphore(name, 2), contextlib.ExitStack()
    theirs = threads(first.enter_context, lock).result(LONG)
    with contextlib.ExitStack() as second:
        own = second.enter_context(lock)
        first.pop_all().close()
        assert own.held and not theirs.held


# -- any mix, by seed ------------------------------------------------------------------------------


class Abort(Exception):
    pass


def look(lock):
    try:
        return lock.held, lock.token
    except holdfast.LockError as error:
        return str(error)


class Holder:
    """Acquires in one way, and then obeys "look", "end" and "abort". It answers each in `told`."""

    def __init__(self, lock, loop, pool, way):
        self.lock, self.loop, self.pool, self.way = lock, loop, pool, way
        self.told, self.orders, self.aio_orders = queue.Queue(), queue.Queue(), asyncio.Queue()
        self.is_lost = False
        if inspect.iscoroutinefunction(way):
            self.ended = asyncio.run_coroutine_threadsafe(way(self, aio.Lock(lock)), loop)
        else:
            self.ended = None
            threading.Thread(target=self.run_in_thread, daemon=True).start()
        self.grant = self.told.get(timeout=LONG)

    def run_in_thread(self):
        with self.ending():
            self.way(self, self.lock)

    @contextlib.contextmanager
    def ending(self):
        try:
            yield
        except (Abort, asyncio.CancelledError, holdfast.LockLost):
            pass
        finally:
            self.told.put("ended")

    def tell(self, order):
        if self.ended is None:
            self.orders.put(order)
        elif order == "abort":
            self.ended.cancel()
        else:
            self.loop.call_soon_threadsafe(self.aio_orders.put_nowait, order)
        return self.told.get(timeout=LONG)

    def obey(self, grant, read):
        self.told.put(grant)
        while (order := self.orders.get()) == "look":
            self.told.put(read())
        if order == "abort":
            raise Abort

    async def obey_in_task(self, grant, read):
        self.told.put(grant)
        while await self.aio_orders.get() == "look":
            self.told.put(await read())

    def thread_with(self, lock):
        with lock as grant:
            self.obey(grant, lambda: look(lock))

    def thread_bare(self, lock):
        try:
            self.obey(lock.acquire(), lambda: look(lock))
        finally:
            lock.release()

    def generator(self, lock):
        """Each of its steps runs in a new thread."""
        def rows():
            with lock as grant:
                yield grant
                while True:
                    yield look(lock)

        def elsewhere(call):
            results = []
            thread = threading.Thread(target=lambda: results.append(call()))
            thread.start()
            thread.join()
            return results[0]

        cursor = rows()
        try:
            self.obey(elsewhere(cursor.__next__), lambda: elsewhere(cursor.__next__))
        finally:
            elsewhere(cursor.close)

    def foreign_pool(self, lock):
        """One thread runs the steps of all such holders, as under a web framework."""
        def request():
            try:
                yield lock.acquire()
                while True:
                    yield look(lock)
            finally:
                lock.release()

        steps = request()
        try:
            self.obey(self.pool.apply(next, [steps]), lambda: self.pool.apply(next, [steps]))
        finally:
            self.pool.apply(steps.close)

    def thread_through_pool(self, lock):
        try:
            self.obey(self.pool.apply(lock.acquire), lambda: look(lock))
        finally:
            self.pool.apply(lock.release)

    async def task_with(self, lock):
        with self.ending():
            async with lock as grant:
                await self.obey_in_task(grant, lambda: asyncio.sleep(0, look(lock)))

    async def task_through_another(self, lock):
        """As asyncio.wait_for() does in Python 3.11."""
        with self.ending():
            grant = await asyncio.create_task(lock.acquire())
            try:
                await self.obey_in_task(grant, lambda: asyncio.sleep(0, look(lock)))
            finally:
                await lock.release()

    async def async_generator(self, lock):
        """Each of its steps runs in a new task."""
        async def rows():
            async with lock as grant:
                yield grant
                while True:
                    yield look(lock)

        def step():
            return asyncio.ensure_future(anext(cursor))

        cursor = rows()
        with self.ending():
            try:
                await self.obey_in_task(await step(), step)
            finally:
                await asyncio.ensure_future(cursor.aclose())


WAYS = [Holder.thread_with, Holder.thread_bare, Holder.generator, Holder.task_with,
        Holder.task_through_another, Holder.async_generator, Holder.foreign_pool,
        Holder.thread_through_pool]


def fail_to_acquire(lock, loop, pool, dice):
    """The lock is full. A caller is refused in some way, and then cleans up as if it held."""
    def clean_up():
        assert not lock.held
        with pytest.raises(holdfast.NotHeld):
            lock.release()

    def plain():
        assert not lock.acquire(timeout=dice.choice([0, 0.001]))
        clean_up()

    def through_pool():
        assert not pool.apply(lock.try_acquire)
        clean_up()

    def request():
        yield lock.try_acquire()
        yield clean_up()

    def moving():
        assert not pool.apply(next, [steps := request()])
        next(steps)

    async def cancelled():
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(aio.Lock(lock).acquire(), 0.005)
        clean_up()

    way = dice.choice([plain, lambda: pool.apply(plain), through_pool, moving,
                       lambda: asyncio.run_coroutine_threadsafe(cancelled(), loop).result(LONG)])
    with ThreadPoolExecutor(1) as fresh:
        fresh.submit(way).result(LONG)


async def cancel_an_entry(lock, seconds):
    async def enter():
        async with lock:
            await asyncio.sleep(LONG)

    task = asyncio.create_task(enter())
    await asyncio.sleep(seconds)
    task.cancel()
    await asyncio.wait([task])


@pytest.fixture(name="loop", scope="module")
def fixture_loop():
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever, daemon=True)
    thread.start()
    yield loop
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()


@pytest.fixture(name="pool")
def fixture_pool():
    with ThreadPool(1) as pool:
        yield pool


@pytest.mark.parametrize("seed", range(SEEDS))
def test_each_holder_sees_and_ends_only_its_own_hold(cell, session, loop, pool, take_away, name,
                                                     seed):
    dice = random.Random(seed)
    room = dice.choice([1, 3])
    lock = session.lock(name) if room == 1 else session.semaphore(name, room)
    holders = []

    def agrees():
        return ({each.token for each in cell.describe(name).holders}
                == {each.grant.token for each in holders if not each.is_lost})

    for _ in range(50):
        holding = [each for each in holders if not each.is_lost]
        step = dice.choice(["begin", "begin", "lose", "end", "cancel"])
        if step == "begin" and len(holding) < room:
            holders.append(Holder(lock, loop, pool, dice.choice(WAYS)))
        elif step == "begin":
            fail_to_acquire(lock, loop, pool, dice)
        elif step == "lose" and holding:
            loser = dice.choice(holding)
            take_away(loser.grant)
            loser.is_lost = True
        elif step == "end" and holders:
            leaver = holders.pop(dice.randrange(len(holders)))
            assert leaver.tell(dice.choice(["end", "abort"])) == "ended"
        elif step == "cancel":
            entry = cancel_an_entry(aio.Lock(lock), dice.uniform(0, 0.005))
            asyncio.run_coroutine_threadsafe(entry, loop).result(LONG)
        wait_for(agrees, lambda: f"after {step}, the cell has {cell.describe(name).holders}", LONG)
        for each in holders:
            assert each.tell("look") == (not each.is_lost, each.grant.token), each.way
    for each in holders:
        each.tell("end")
