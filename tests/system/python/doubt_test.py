"""Re-entry, AlreadyHeld and Deadlock are for the same agent in the same context."""

import asyncio
import contextlib
import contextvars
import functools
import queue
import random

import pytest

import holdfast
from holdfast import aio
from whose_test import LONG, fixture_cell, fixture_daemons, fixture_pool, fixture_session

__all__ = ["fixture_cell", "fixture_daemons", "fixture_pool", "fixture_session"]

CERTAIN = {"one object": "AlreadyHeld", "two objects": "Deadlock", "reentrant": "enters"}


@pytest.fixture(name="kind", params=CERTAIN)
def fixture_kind(request):
    return request.param


@pytest.fixture(name="get")
def fixture_get(session, name, kind):
    make = functools.partial(session.lock, name, reentrant=kind == "reentrant")
    return make if kind == "two objects" else functools.cache(make)


def again(get):
    """A slow cell can outlast the timeout. Only a try says whether the lock is taken."""
    lock = get()
    try:
        return "enters" if lock.acquire(timeout=0.05) or lock.try_acquire() else "waits"
    except holdfast.LockError as error:
        return type(error).__name__


def holding(get):
    with get():
        yield


managed = contextlib.contextmanager(holding)


@contextlib.contextmanager
def managed_twice(get):
    with managed(get):
        yield


def in_a_body(get):
    with get():
        return again(get)


def in_a_context_manager(get):
    with managed_twice(get):
        return again(get)


def in_a_stack(get):
    with contextlib.ExitStack() as stack:
        stack.enter_context(managed(get))
        return again(get)


def in_the_generator(get):
    def rows():
        with get():
            yield
            yield again(get)

    return list(rows())[1]


def after_a_helper(get):
    grant = functools.partial(lambda: get().acquire())()
    return grant and again(get)


def in_a_loop(get):
    return [again(get) for _ in range(2)][1]


@pytest.mark.parametrize("in_pool", [False, True], ids=["main", "pool"])
@pytest.mark.parametrize("way", [in_a_body, in_a_context_manager, in_a_stack, in_the_generator,
                                 after_a_helper, in_a_loop])
def test_a_caller_that_surely_holds_the_lock_does_not_wait(get, kind, pool, way, in_pool):
    assert (pool.apply(way, [get]) if in_pool else way(get)) == CERTAIN[kind]


@pytest.mark.parametrize("way", ["generator", "context manager", "stack", "method", "same job"])
def test_the_next_job_of_a_thread_pool_waits(get, pool, way):
    kept = []

    def job():
        kept.append(get())
        return again(lambda: kept[-1])

    first = {"generator": holding(get).__next__, "context manager": managed(get).__enter__,
             "stack": functools.partial(contextlib.ExitStack().enter_context, get()),
             "method": get().acquire, "same job": job}[way]
    kept.append(pool.apply(first))
    assert pool.apply(job) == "waits"


def test_a_thread_holds_by_its_suspended_generator_which_ends_with_its_last_reference(get, kind):
    def leave_it():
        cursor = holding(get)
        next(cursor)
        return again(get)

    assert (leave_it(), again(get)) == (CERTAIN[kind], "enters")


def test_a_task_enters_again_under_a_context_manager_and_beside_a_generator(session, name):
    lock = aio.Session(session).lock(name, reentrant=True, timeout=LONG)

    async def rows():
        async with lock as grant:
            yield grant

    async def main():
        async with contextlib.asynccontextmanager(rows)() as outer, lock as inner:
            assert inner is outer
        async for grant in rows():
            assert await lock.try_acquire() is grant

    asyncio.run(main())


def test_two_jobs_of_one_thread_close_no_cycle_for_a_third_party(session, pool, waits_for, name):
    one, two = session.lock(name + "/1"), session.lock(name + "/2")
    request = holding(lambda: one)
    pool.apply(next, [request])
    with two:
        second = pool.apply_async(two.acquire)
        waits_for(two.name)
        assert again(lambda: one) == "waits"
    assert second.get(LONG)


@pytest.mark.parametrize("thread", ["main", "other"])
def test_generators_in_contexts_of_their_own_stay_apart(get, kind, threads, thread):
    def serve():
        first, second = contextvars.copy_context(), contextvars.copy_context()
        first.run(next, request := holding(get))
        with contextlib.closing(request):
            return second.run(again, get), first.copy().run(again, get)

    found = serve() if thread == "main" else threads(serve).result(LONG)
    assert found == ("waits", CERTAIN[kind])


def test_the_main_thread_holds_what_it_acquired_in_any_context(get, kind):
    grant = contextvars.copy_context().run(get().acquire)
    assert again(get) == CERTAIN[kind] and grant.held


def test_a_context_has_its_own_grants_and_those_from_before_it_was_copied(session, threads, name):
    def serve():
        dice, contexts, locks = random.Random(1), [(contextvars.Context(), set())], []
        for step in range(120):
            context, own = dice.choice(contexts)
            if dice.random() < 0.15:
                contexts.append((context.copy(), set(own)))
            elif dice.random() < 0.3 and locks:
                locks.pop(dice.randrange(len(locks)))[1].release()
            else:
                lock = session.lock(f"{name}/{step}")
                locks.append((lock, context.run(lock.acquire)))
                own.add(lock.name)
            for lock, _ in locks:
                assert context.run(getattr, lock, "owned") == (lock.name in own)

    threads(serve).result(LONG)


def test_threads_that_take_their_calls_from_a_queue_are_told_of_a_deadlock(session, threads,
                                                                           waits_for, name):
    one, two, calls = session.lock(name + "/1"), session.lock(name + "/2"), queue.Queue()
    for call in lambda: one.acquire(), lambda: two.acquire(), None:
        calls.put(call)
    with two:
        worker = threads(lambda: [call() for call in iter(calls.get, None)])
        waits_for(two.name)
        with pytest.raises(holdfast.Deadlock):
            one.acquire(timeout=20)
    assert all(worker.result(LONG))


def test_requests_of_fastapi_take_turns(get):
    fastapi = pytest.importorskip("fastapi", reason="needs Debian's python3-fastapi")
    app, inside, seen = fastapi.FastAPI(), [], []

    def locked():
        with get() as grant:
            yield grant

    @app.get("/")
    async def view(grant=fastapi.Depends(locked)):
        inside.append(grant)
        await asyncio.sleep(0.005)
        seen.append((len(inside), grant.held))
        inside.pop()

    async def client():
        for _ in range(5):
            await app(dict(type="http", method="GET", path="/", query_string=b"", headers=[]),
                      asyncio.Queue().get, asyncio.Queue().put)

    async def main():
        await asyncio.gather(*(client() for _ in range(8)))

    asyncio.run(main())
    assert seen == [(1, True)] * 40
