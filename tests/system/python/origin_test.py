"""What the library learns from frames: it keeps no variable alive, and disturbs no debugger."""

import asyncio
import contextlib
import contextvars
import inspect
import logging
import multiprocessing.pool
import sys
import threading
import weakref
from concurrent.futures import ThreadPoolExecutor

import pytest

from holdfast import aio
from holdfast._locks import origin
from whose_test import LONG, fixture_cell, fixture_daemons, fixture_pool, fixture_session

__all__ = ["fixture_cell", "fixture_daemons", "fixture_pool", "fixture_session"]

pytestmark = pytest.mark.filterwarnings("error::RuntimeWarning")


@pytest.fixture(name="lock")
def fixture_lock(session, name):
    return session.lock(name, reentrant=True, timeout=0)


@contextlib.contextmanager
def traced():
    def trace(*_):
        return trace

    before = sys.gettrace()
    sys.settrace(trace)
    try:
        yield
    finally:
        sys.settrace(before)


TRACERS = pytest.mark.parametrize("tracer", [contextlib.nullcontext, traced])


class Guard:
    def __init__(self, grant):
        self.grant = grant

    def __del__(self):
        self.grant.release()


def step(generator):
    """As another request."""
    return contextvars.Context().run(next, generator)


# -- generators ------------------------------------------------------------------------------------

def test_a_compiled_generator_owns_its_grant_and_no_other_one(lock, monkeypatch):
    monkeypatch.setattr(origin._holdfast, "generator_of", lambda frame: None)  # as under Nuitka

    def stream(acquires):
        if acquires:
            assert lock.acquire()
        yield lock.owned
        yield lock.owned
        lock.release()
        yield lock.owned

    holder = stream(acquires=True)
    assert step(holder)
    assert not step(stream(acquires=False))
    assert [step(holder), step(holder)] == [True, False]


@TRACERS
@pytest.mark.parametrize("end", [list, next])
def test_a_guard_in_a_generator_goes_with_it(lock, tracer, end):
    def rows():
        guard = Guard(lock.acquire())
        yield guard.grant.token

    with tracer():
        assert end(rows())
    assert not lock.locked()


def test_a_guard_in_a_stream_goes_with_it_also_after_a_helpers_acquire(lock):
    async def rows():
        guard = Guard((await asyncio.create_task(aio.Lock(lock).acquire()))._inner)
        yield guard.grant.token

    async def main():
        return [row async for row in rows()]

    assert asyncio.run(main()) and not lock.locked()


@TRACERS
def test_a_later_generator_at_the_same_address_is_another_one(lock, tracer):
    def rows():
        yield lock.acquire()

    with tracer():
        first = rows()
        grant, name = step(first), first.__qualname__
        assert name == rows.__qualname__
        second = rows()
        second.__qualname__ = name
        assert not step(second)
        del first, second
        assert not any([step(rows()) for _ in range(50)]) and grant.held


def test_a_generator_stays_the_holder_when_a_debugger_comes_and_when_it_is_dropped(lock):
    def rows():
        try:
            yield lock.acquire()
            yield lock.owned
        finally:
            if lock.owned:
                lock.release()

    grant = step(steps := rows())
    with traced():
        assert step(steps)
    del steps
    assert not grant.held


def test_a_generator_that_runs_the_event_loop_is_not_the_origin_of_its_callbacks():
    def runs(loop):
        found = loop.create_future()
        loop.call_soon(lambda: found.set_result(origin.Origin()))
        yield loop.run_until_complete(found), origin.Origin()

    with contextlib.closing(asyncio.new_event_loop()) as loop:
        of_callback, of_generator = next(runs(loop))
    assert of_generator.generators and not of_callback.generators


def test_an_acquire_walks_the_stack_as_often_beside_many_holders(session, name, monkeypatch):
    lock = session.shared_lock(name)
    walk, walks, holders = origin._suspendable_frames, [], []
    monkeypatch.setattr(origin, "_suspendable_frames", lambda: walks.append(1) or walk())

    def rows():
        with lock:
            yield

    def count_one_more():
        walks.clear()
        holders.append(rows())
        step(holders[-1])
        return len(walks)

    counts = [count_one_more() for _ in range(40)]
    assert counts[-1] == counts[1]


# -- the jobs of a ThreadPool ----------------------------------------------------------------------


@pytest.mark.parametrize("line", ["func(", "put((job"])
def test_a_worker_that_a_debugger_has_stopped_keeps_its_variables(lock, line):
    source, first = inspect.getsourcelines(multiprocessing.pool.worker)
    armed, stopped, go_on = threading.Event(), threading.Event(), threading.Event()

    def trace(frame, event, _):
        if frame.f_code is not multiprocessing.pool.worker.__code__:
            return None
        if event == "line" and armed.is_set() and line in source[frame.f_lineno - first]:
            stopped.set()
            go_on.wait(LONG)
        return trace

    threading.settrace(trace)
    try:
        pool = multiprocessing.pool.ThreadPool(1)
    finally:
        threading.settrace(None)
    with pool:
        grant = pool.apply(lambda: lock.acquire())
        armed.set()
        answer = pool.apply_async(lambda: 42)
        assert stopped.wait(LONG)
        lock.release()
        go_on.set()
        assert answer.get(10) == 42 and not grant.held


@pytest.mark.parametrize("way", ["returns", "raises", "is traced"])
def test_a_job_has_ended_while_the_next_one_runs(lock, pool, way):
    def job():
        if way == "is traced":
            sys._getframe().f_trace = print
        grants.append(lock.acquire())
        if way == "raises":
            raise KeyError

    began, go_on, grants = threading.Event(), threading.Event(), []
    (result := pool.apply_async(job)).wait(LONG)  # it keeps the traceback
    pool.apply_async(lambda: began.set() or go_on.wait(LONG))
    assert began.wait(LONG)
    lock.release()  # without a warning
    go_on.set()
    assert result.ready() and not grants[0].held


def test_a_job_that_has_ended_keeps_no_argument(lock, pool):
    find = weakref.ref(argument := threading.Event())
    pool.apply(lambda _: lock.acquire().release(), [argument])
    del argument
    pool.apply(int)
    assert find() is None


def test_a_job_that_runs_has_not_ended_also_when_a_debugger_comes(lock, pool):
    def job():
        lock.acquire()
        sys._getframe().f_trace = print  # as pdb.set_trace() replaces it
        has_it.set()
        go_on.wait(LONG)

    has_it, go_on = threading.Event(), threading.Event()
    pool.apply_async(job)
    assert has_it.wait(LONG)
    with pytest.warns(RuntimeWarning, match="may still use") as warned:
        lock.release()
    go_on.set()
    assert warned[0].filename == __file__


# -- a grant that `owned` leaves behind ------------------------------------------------------------


def in_a_job(work):
    with ThreadPoolExecutor(1) as pool:
        return pool.submit(work).result(LONG)


def in_a_task(work):
    async def main():
        return work()

    return asyncio.run(main())


@pytest.mark.parametrize("elsewhere", [in_a_job, in_a_task])
def test_owned_warns_once_of_a_grant_whose_acquirer_has_ended(lock, caplog, elsewhere):
    grant = elsewhere(lambda: lock.acquire())
    assert not lock.owned and not aio.Lock(lock).owned and grant.held
    (record,) = caplog.records
    assert (record.name, record.levelno) == ("holdfast", logging.WARNING)
    assert lock.name in record.getMessage() and "grant.release()" in record.getMessage()


@pytest.mark.parametrize("case", ["handed over", "generator", "alive", "helper", "lost"])
def test_owned_is_silent_about_other_grants(lock, session, caplog, case):
    def rows():
        yield lock.acquire()

    if case == "lost":
        in_a_job(lambda: lock.acquire())
        session.close()
    else:
        assert {"handed over": lambda: in_a_job(lambda: lock.acquire().hand_over()),
                "generator": lambda: in_a_job(rows().__next__),
                "alive": lock.acquire,
                "helper": lambda: in_a_job(lock.acquire)}[case]()
    assert not in_a_job(lambda: lock.owned) and not caplog.records
