"""Programs that re-enter a threading.RLock give the same result with a reentrant lock."""

import asyncio
import contextlib
import contextvars
import functools
import queue
import sys
import threading
import unittest
from concurrent.futures import ThreadPoolExecutor

import pytest

PATTERNS = []


def pattern(program):
    PATTERNS.append(program)
    return program


def enters(lock):
    return bool(lock.acquire(blocking=False)) and lock.release() is None


def enters_elsewhere(lock):
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(enters, lock).result()


def holding(lock):
    with lock:
        yield


def holding_bare(lock):
    lock.acquire()
    try:
        yield
    finally:
        lock.release()


managed = contextlib.contextmanager(holding)


@pattern
def recursion(lock, depth=3):
    with lock:
        return recursion(lock, depth - 1) if depth else enters_elsewhere(lock)


@pattern
def loop_over_a_guarded_container(lock):
    class Store:
        def __iter__(self):
            with lock:
                yield from "ab"

        def __getitem__(self, key):
            return enters(lock), enters_elsewhere(lock)

    store = Store()
    return [store[key] for key in store]


@pattern
def loop_over_a_generator_without_with(lock):
    return [enters(lock) for _ in holding_bare(lock)]


@pattern
def two_generators_in_step(lock):
    return [enters(lock) for _ in zip(holding(lock), holding(lock))]


@pattern
def generator_that_is_dropped_inside_another(lock):
    def outer():
        inner = holding(lock)
        yield next(inner)

    next(outer())
    return enters_elsewhere(lock)


@pattern
def generator_that_outlasts_the_outer_body(lock):
    with lock:
        next(cursor := holding(lock))
    with contextlib.closing(cursor):
        return enters(lock), enters_elsewhere(lock)


@pattern
def fixture_of_pytest(lock):
    next(fixture := holding(lock))
    return enters(lock), next(fixture, None)


@pattern
def set_up_of_unittest(lock):
    case = unittest.TestCase()
    case.enterContext(managed(lock))
    return enters(lock), case.doCleanups()


@pattern
def context_manager_as_a_decorator(lock):
    return managed(lock)(enters)(lock)


@pattern
def context_manager_entered_by_hand(lock):
    (manager := managed(lock)).__enter__()
    return enters(lock), manager.__exit__(None, None, None)


@pattern
def decorated_function_in_a_loop(lock):
    def logged(function):
        return lambda *arguments: function(*arguments)

    with contextlib.ExitStack() as stack:
        return [bool(logged(stack.enter_context)(lock)) for _ in range(2)]


@pattern
def calls_from_a_queue(lock):
    calls = queue.Queue()
    for call in lock.acquire, lock.acquire, lock.release, lock.release, None:
        calls.put(call)
    return [(bool(call()), enters_elsewhere(lock)) for call in iter(calls.get, None)]


@pattern
def coroutine_stepped_by_hand(lock):
    async def work():
        with lock:
            await asyncio.sleep(0)

    with contextlib.closing(work()) as steps:
        steps.send(None)
        return enters(lock)


@pattern
def event_loop_inside_the_body(lock):
    async def helper():
        return enters(lock), await asyncio.to_thread(enters, lock)

    with lock:
        return asyncio.run(helper())


@pattern
def loop_over_an_async_generator(lock):
    async def rows():
        with lock:
            yield

    async def main():
        return [enters(lock) async for _ in rows()]

    return asyncio.run(main())


@pattern
def copied_contexts_inside_the_body(lock):
    with managed(lock):
        return [contextvars.copy_context().run(enters, lock) for _ in range(2)], enters(lock)


@pattern
def under_a_debugger(lock):
    def trace(*_):
        return functools.partial(trace)

    before = sys.gettrace()
    sys.settrace(trace)
    try:
        return [enters(lock) for _ in holding(lock)]
    finally:
        sys.settrace(before)


@pytest.mark.parametrize("thread", ["main", "other"])
@pytest.mark.parametrize("program", PATTERNS)
@pytest.mark.filterwarnings("error::RuntimeWarning")
def test_the_result_is_that_of_an_rlock(session, threads, name, program, thread):
    def outcome(lock):
        return program(lock), enters_elsewhere(lock)

    locks = threading.RLock(), session.lock(name, reentrant=True, timeout=0)
    expected, found = [outcome(lock) if thread == "main" else threads(outcome, lock).result(60)
                       for lock in locks]
    assert found == expected and expected[1]
