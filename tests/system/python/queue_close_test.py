"""Closing a session or a cell during a queue's get() neither loses nor duplicates the entry."""

import asyncio
import itertools
import threading

import pytest

import holdfast
from cell import wait_for
from holdfast import aio
from holdfast._runtime.steps import run, steps_of

PATIENCE_S = 60


@pytest.fixture(name="connect")
def fixture_connect(local):
    return lambda: holdfast.connect(local.endpoints, timeout=PATIENCE_S)


@pytest.fixture(name="jobs")
def fixture_jobs(connect, name):
    with connect() as cell, cell.session(ttl=600) as session:
        yield session.queue(name)


def advance(steps, waits):
    """Runs the call until it begins that many waits. Returns the last, or None if it finishes."""
    wait = None
    for _ in range(waits):
        if wait is not None:
            wait.pending.wait(None)
        if (wait := next(steps, None)) is None:
            break
    return wait


@pytest.mark.parametrize("is_cancelled", [False, True], ids=["running", "cancelled"])
@pytest.mark.parametrize("what", ["session", "cell", "asyncio session", "asyncio cell"])
def test_a_close_at_any_wait_leaves_the_entry(connect, jobs, name, what, is_cancelled, caplog):
    """The call makes no progress during the close, as when a signal handler closes."""
    jobs.put(b"entry")
    for moment in itertools.count(1):
        with connect() as cell:
            session = cell.session(ttl=600)
            getting = steps_of(holdfast.Queue.get)(session.queue(name))
            if (wait := advance(getting, moment)) is None:
                break
            {"session": session.close, "cell": cell.close,
             "asyncio session": lambda: asyncio.run(aio.Session(session).close()),
             "asyncio cell": lambda: asyncio.run(aio.Cell(cell).close())}[what]()
            wait.pending.wait(None)
            with pytest.raises(asyncio.CancelledError if is_cancelled else holdfast.Error):
                if is_cancelled:
                    getting.throw(asyncio.CancelledError()).pending.wait(None)
                run(getting)
        assert len(jobs) == 1, moment
        assert jobs.get(PATIENCE_S) == b"entry"
        jobs.put(b"entry")
    assert moment > 4 and len(jobs) == 0 and "may have lost" not in caplog.text


def test_closing_interrupts_a_get_that_waits_for_an_entry(connect, name, threads):
    with connect() as cell:
        session, turn = cell.session(), cell.lock(name + "/.queue/turn")
        consumers = [threads(session.queue(name).get) for _ in range(2)]
        wait_for(lambda: turn.info().waiters, "one consumer has the turn")
        session.close()
        for each in consumers:
            with pytest.raises(holdfast.LeaseLost):
                each.result(PATIENCE_S)


def interrupted_after_removal(queue):
    txn = queue._txn

    def interrupted(*args):
        yield from txn(*args)
        raise KeyboardInterrupt
    queue._txn = interrupted
    return steps_of(holdfast.Queue.get)(queue)


def test_closing_waits_for_a_put_back_that_outlived_its_get(connect, jobs, name):
    jobs.put(b"entry")
    with connect() as cell:
        session = cell.session(ttl=600)
        queue, prefix = session.queue(name), name + "/.queue/taken/"
        cell.set_quota(prefix=prefix, bytes=1, reason="refuses the entry")
        with pytest.raises(KeyboardInterrupt):
            run(interrupted_after_removal(queue))
        threading.Timer(0.2, jobs._cell.end_quota, kwargs={"prefix": prefix}).start()
        session.close()
    assert jobs.get(0) == b"entry"


def test_a_put_back_that_stays_unconfirmed_is_logged(connect, jobs, name, caplog):
    jobs.put(b"entry")
    with connect() as cell:
        cell.set_quota(prefix=name + "/.queue/taken/", bytes=1, reason="refuses the entry")
        with pytest.raises(KeyboardInterrupt), cell.session(ttl=600) as session:
            run(interrupted_after_removal(session.queue(name)))
    assert caplog.text.count(f"queue {name!r} may have lost an entry") == 1
