"""@holdfast.only_one: a function that runs in one place at a time."""

import asyncio
import contextlib
import functools
import inspect
import threading

import pytest

import holdfast
from cell import wait_for
from holdfast import aio
from holdfast.testing import LocalCell


def test_a_call_runs_under_the_lock_in_the_cells_own_session(cell, name):
    @holdfast.only_one(name, cell=cell)
    def job(a, *, b):
        """Its manual."""
        return a + b, cell.describe(name).holders[0]

    total, holder = job(1, b=2)
    assert total == 3 and holder.owner.reason.endswith(".job")
    assert job(1, b=2)[1].lease == holder.lease and not cell.describe(name).holders
    assert (job.__doc__, str(inspect.signature(job))) == ("Its manual.", "(a, *, b)")


@pytest.mark.parametrize("wait", [0, 0.1])
def test_a_call_returns_none_while_the_lock_is_taken(cell, other, name, wait):
    calls = []
    with other.lock(name):
        assert holdfast.only_one(name, wait, cell)(calls.append)("ran") is None
    assert calls == []


@pytest.mark.parametrize("wait", [60, None])
def test_a_call_may_wait_for_the_lock(cell, other, threads, waits_for, name, wait):
    with other.lock(name):
        call = threads(holdfast.only_one(name, wait, cell)(lambda: "ran"))
        waits_for(name)
    assert call.result(60) == "ran"


def test_an_exception_passes_and_frees_the_lock(cell, name):
    with pytest.raises(KeyError):
        holdfast.only_one(name, cell=cell)({}.__getitem__)("key")
    assert not cell.describe(name).holders


def test_a_lock_that_was_lost_meanwhile_is_reported(cell, name):
    @holdfast.only_one(name, cell=cell)
    def job():
        cell.force_release(name, cell.describe(name).holders[0].token, "test")

    with pytest.raises(holdfast.LockLost):
        job()


def test_a_function_that_calls_itself_does_not_wait_for_ever(cell, name):
    def nested(wait):
        decorate = holdfast.only_one(name, wait, cell)
        return decorate(lambda: ["outer", decorate(lambda: "inner")()])()

    with pytest.raises(holdfast.Deadlock, match="would wait for itself"):
        nested(None)
    assert nested(0) == ["outer", None]


def test_of_two_functions_that_call_crosswise_one_is_refused(cell, threads, name):
    both_hold = threading.Barrier(2)

    def call(outer, inner):
        @holdfast.only_one(name + outer, None, cell)
        def job():
            both_hold.wait(60)
            return holdfast.only_one(name + inner, None, cell)(lambda: "ran")()
        try:
            return job()
        except holdfast.Deadlock:
            return "refused"

    calls = [threads(call, "a", "b"), threads(call, "b", "a")]
    assert {each.result(20) for each in calls} == {"ran", "refused"}


def test_an_inner_call_frees_its_lock_and_leaves_the_outer_one(cell, name):
    @holdfast.only_one(name + "/inner", cell=cell)
    def inner():
        raise KeyError(cell.describe(name + "/inner").holders[0].owner.reason)

    @holdfast.only_one(name + "/outer", cell=cell)
    def outer():
        with pytest.raises(KeyError, match=r"\.inner"):
            inner()
        return [lock.name for lock in cell.locks(name + "/")]

    assert outer() == [name + "/outer"]


def test_greenlets_take_turns(python, name):
    process = python(f"""
import gevent, holdfast

@holdfast.only_one({name!r}, wait=None)
def job(number):
    gevent.sleep(0.1)
    return number

print([each.get() for each in [gevent.spawn_later(i / 30, job, i) for i in range(3)]])
""")
    assert process.communicate(timeout=100) == ("[0, 1, 2]\n", "")


def test_a_cell_that_is_down_is_an_error_and_not_a_taken_lock():
    with LocalCell(1) as local, holdfast.connect(local.endpoints, timeout=0.2) as cell:
        local.kill(1)
        with pytest.raises(holdfast.Unavailable):
            holdfast.only_one("job", cell=cell)(pytest.fail)("it ran")


@pytest.mark.parametrize("is_async", [False, True])
def test_a_short_wait_leaves_the_cell_the_connections_timeout(local, name, is_async):
    async def awaited():
        return "ran"

    with holdfast.connect(local.endpoints, timeout=60) as cell:
        job = holdfast.only_one(name, 0.1, cell)(awaited if is_async else lambda: "ran")
        local.pause(1)
        (silence := threading.Timer(1.5, local.resume, (1,))).start()
        try:
            assert (asyncio.run(job()) if is_async else job()) == "ran"
        finally:
            silence.join()


def test_a_function_that_has_run_gives_its_result_also_if_the_release_fails():
    with LocalCell(1) as local, holdfast.connect(local.endpoints, timeout=0.5) as cell:
        assert holdfast.only_one("job", 60, cell)(lambda: local.kill(1) or "ran")() == "ran"


def test_a_function_may_return_anothers_generator(cell, tmp_path, name):
    (tmp_path / "report").touch()
    found = holdfast.only_one(name, cell=cell)(lambda: tmp_path.glob("*"))()
    assert [each.name for each in found] == ["report"]


def test_forked_workers_take_turns_without_a_connection_of_their_own(python, tmp_path, name):
    process = python(f"""
import multiprocessing, os, holdfast

@holdfast.only_one({name!r}, wait=None)
def job(number):
    os.mkdir("inside")
    os.sched_yield()
    os.rmdir("inside")
    return number

job(0)
with multiprocessing.get_context("fork").Pool(3) as pool:
    print(sum(pool.map(job, range(12), chunksize=1)))
""", cwd=tmp_path)
    assert process.communicate(timeout=100) == ("66\n", "")


def wrapped(function, finish=lambda result: result):
    return functools.wraps(function)(lambda: finish(function()))


def test_an_async_def_holds_the_lock_while_it_is_awaited(cell, name):
    @holdfast.only_one(name, cell=aio.Cell(cell))
    async def job(then):
        await asyncio.sleep(0)
        return len(cell.describe(name).holders), await then()

    async def main():
        assert await job(lambda: asyncio.create_task(job(pytest.fail))) == (1, None)
        with pytest.raises(asyncio.CancelledError):
            await job(lambda: asyncio.current_task().cancel() and asyncio.sleep(60))

    assert inspect.iscoroutinefunction(job)
    asyncio.run(main())
    wait_for(lambda: not cell.describe(name).holders, "the lock is free")


def test_an_async_def_inside_another_one_does_not_wait_for_ever(daemons, monkeypatch, name):
    monkeypatch.setenv("HOLDFAST_ENDPOINTS", daemons.endpoints)

    @holdfast.only_one(name, wait=None)
    async def job():
        await job()

    with pytest.raises(holdfast.Deadlock):
        asyncio.run(job())


async def coroutine():
    return "ran"


async def async_generator():
    yield


def generator():
    yield


@pytest.mark.parametrize("function", [
    wrapped(coroutine), wrapped(coroutine, asyncio.ensure_future), lambda: coroutine(),
    wrapped(generator), wrapped(generator, enumerate), wrapped(async_generator),
    contextlib.contextmanager(generator), contextlib.asynccontextmanager(async_generator),
])
def test_a_call_whose_body_would_run_later_is_refused(cell, name, function):
    async def main():
        with pytest.raises(holdfast.InvalidArgument, match="take the lock inside"):
            holdfast.only_one(name, cell=cell)(function)()

    asyncio.run(main())


def test_a_wrapper_that_runs_the_body_to_its_end_is_fine(cell, name):
    guard = holdfast.only_one(name, cell=cell)
    assert guard(wrapped(coroutine, asyncio.run))() == "ran"
    assert guard(wrapped(generator, list))() == [None]
    assert list(guard(lambda: (each for each in "ab"))()) == ["a", "b"]


@pytest.mark.parametrize("arguments, function, said", [
    ((print,), print, r'only_one\("name"\)'),
    (("job", -1), print, "timeout"),
    (("job", 0, "host:7421"), print, "holdfast.connect"),
    (("job",), async_generator, "take the lock inside"),
    (("job",), generator, "take the lock inside"),
])
def test_wrong_uses_are_refused_where_the_function_is_defined(arguments, function, said):
    with pytest.raises(holdfast.InvalidArgument, match=said):
        holdfast.only_one(*arguments)(function)
