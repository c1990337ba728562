"""Recipes after cancellations, refusals and outages, and behind a turn that stalls."""

import asyncio
import itertools

import pytest

import holdfast
from aio_test import cancelled_at, in_loop
from cell import wait_for
from holdfast import aio
from holdfast._runtime.steps import steps_of
from recipes_test import (
    LONG,
    fixture_cell,
    fixture_new,
    fixture_session,
    fixture_waiting,
    results,
)

__all__ = ["fixture_cell", "fixture_new", "fixture_session", "fixture_waiting"]


@pytest.fixture(name="nothing_leased")
def fixture_nothing_leased(cell, name):
    def left():
        return cell.locks(name + "/") or [key for key in cell.keys(name + "/") if key.lease]

    return lambda: wait_for(lambda: not left(), lambda: f"{left()} is gone", LONG)


@pytest.mark.parametrize("how", ["waiting", "answered", "again"])
@in_loop
async def test_a_get_that_is_cancelled_at_any_await_leaves_the_entry(session, nothing_leased, name,
                                                                     how):
    queue = aio.Session(session).queue(name)
    for moment in itertools.count(1):
        await queue.put(b"first")
        await queue.put(b"second")
        if not await asyncio.create_task(cancelled_at(queue.get(), moment, how)):
            break
        nothing_leased()
        assert [await queue.get(0) for _ in range(3)] == [b"first", b"second", None]
    assert moment > 2 and await queue.size() == 1


def test_a_get_puts_the_entry_back_if_it_never_hears_the_answer(local, cell, nothing_leased, name):
    with holdfast.connect(local.endpoints, timeout=1) as hasty:
        session = wait_for(lambda: attempt(hasty.session, 600), "a session", LONG)
        queue = session.queue(name)
        cell.put(name + "/.queue/entries/0000000001", b"entry")
        txn = queue._txn
        queue._txn = lambda *args: local.pause(1) or txn(*args)
        try:
            with pytest.raises((holdfast.Unavailable, holdfast.Timeout)):
                queue.get()
        finally:
            local.resume(1)
        nothing_leased()
        assert cell.session().queue(name).get(LONG) == b"entry"


def test_a_cleanup_begins_only_when_its_change_is_answered(local, cell, name):
    session = cell.session()
    joining = steps_of(holdfast.Party.join)(session.party(name))
    local.pause(1)
    try:
        next(joining)
        session._detach()  # from now on, a cleanup ends as soon as it begins
        cleanup = joining.throw(KeyboardInterrupt).pending
        assert not cleanup.done
    finally:
        local.resume(1)
    wait_for(lambda: cleanup.done, "the cleanup has ended", LONG)


def attempt(call, *args):
    try:
        return call(*args)
    except (holdfast.Unavailable, holdfast.Timeout):
        return None


@pytest.mark.parametrize("recipe", ["queue", "party"])
@in_loop
async def test_a_cancellation_does_not_wait_for_a_silent_cell(local, session, nothing_leased, name,
                                                              recipe):
    awaited, inside = aio.Session(session), asyncio.Event()
    await awaited.queue(name).put(b"entry")

    async def work():
        async with awaited.queue(name).take() if recipe == "queue" else awaited.party(name):
            inside.set()
            await asyncio.sleep(LONG)

    task = asyncio.create_task(work())
    await inside.wait()
    local.pause(1)
    try:
        task.cancel()
        await asyncio.wait([task], timeout=LONG)
        assert task.cancelled()
    finally:
        local.resume(1)
    nothing_leased()
    assert await awaited.queue(name).get(0) == b"entry"


def test_a_cleanup_that_the_cell_refuses_is_tried_again(session, cell, nothing_leased, name):
    queue = session.queue(name)
    queue.put(bytes(100))
    cell.set_quota(prefix=name + "/.queue/taken/", bytes=1, reason="refuses the entry")
    txn = queue._txn

    def interrupted(*args):
        yield from txn(*args)
        raise KeyboardInterrupt

    queue._txn = interrupted
    with pytest.raises(KeyboardInterrupt):
        queue.get()
    assert len(queue) == 0
    cell.end_quota(prefix=name + "/.queue/taken/")
    assert session.queue(name).get(LONG) == bytes(100)
    nothing_leased()


def test_get_empties_a_queue_whose_quota_is_full(session, cell, name):
    queue = session.queue(name)
    queue.put(b"")
    cell.set_quota(prefix=name + "/", bytes=1, reason="full")
    assert queue.get(0) == b""


def test_a_member_that_joins_again_outlasts_the_cleanup_of_its_last_body(session, name):
    party = session.party(name)
    with party:
        pass
    first = party._membership.key
    with party:
        assert party._membership.key != first and len(party) == 1


# -- a turn that stalls ----------------------------------------------------------------------------


def test_consumers_go_around_a_stalled_holder_and_come_back(new, cell, threads, name):
    queue = new().queue(name)
    with new().lock(name + "/.queue/turn"):
        consumers = [threads(each.get) for each in (queue, queue, new().queue(name))]
        for number in range(3):
            queue.put(str(number))
        assert sorted(results(consumers)) == [b"0", b"1", b"2"]
        consumer = threads(queue.get)
        wait_for(lambda: cell.describe(name + "/.queue/turn.2").holders, "the next turn", LONG)
        queue.put(b"3")
        assert consumer.result(LONG) == b"3"
    consumer = threads(queue.get)
    wait_for(lambda: cell.describe(name + "/.queue/turn").holders, "the first turn", LONG)
    queue.put(b"4")
    assert consumer.result(LONG) == b"4"


@in_loop
async def test_short_waits_together_get_around_a_stalled_holder(session, new, name):
    queue = aio.Session(session).queue(name)
    await queue.put(b"entry")
    with new().lock(name + "/.queue/turn"):
        for attempts in itertools.count():
            getting = asyncio.create_task(queue.get())
            await asyncio.wait([getting], timeout=0.3 + attempts / 100)
            if not getting.cancel():
                break
        assert getting.result() == b"entry"


def test_a_counter_and_a_latch_go_around_a_stalled_holder(session, new, threads, waiting, name):
    stalled, latch = new(), session.latch(name, 1)
    with stalled.lock(name + "/.counter/turn"), stalled.lock(name + "/.latch/turn"):
        waiter = threads(latch.wait)
        waiting(3)
        latch.count_down()
        assert results([threads(session.counter(name).add), waiter]) == [1, True]


# -- latches that are removed, and gaps in the history ---------------------------------------------


@pytest.mark.parametrize("n, before", [(1, 0), (3, 0), (3, 2)])
def test_all_waiters_go_on_although_the_open_latch_is_removed(session, new, cell, threads, waiting,
                                                              name, n, before):
    latch = session.latch(name, n)
    for _ in range(before):
        latch.count_down()
    with new().lock(name + "/.latch/turn"):
        waiters = [threads(latch.wait) for _ in range(5)]
        waiting(6)
        for _ in range(n - before):
            latch.count_down()
        cell.delete(name + "/.latch/count")
    assert results(waiters) == [True] * 5
    assert not latch.wait(0)


def test_a_closed_latch_that_is_removed_counts_anew(session, new, cell, threads, waiting, name):
    latch = session.latch(name, 2)
    with new().lock(name + "/.latch/turn"):
        waiter = threads(latch.wait, 2)
        waiting(2)
        for _ in range(2):
            latch.count_down()
            cell.delete(name + "/.latch/count")
    assert waiter.result(LONG) is False


def test_a_wait_goes_on_after_a_gap_in_the_history(session, threads, monkeypatch, name):
    gaps = []

    def with_a_gap(owner, method):
        steps = steps_of(getattr(owner, method))

        def call(*args):
            if method not in gaps:
                gaps.append(method)
                raise holdfast.Compacted("gone")
            return steps(*args)

        monkeypatch.setattr(getattr(owner, method), "__wrapped__", call)

    with_a_gap(holdfast.Watch, "next")
    with_a_gap(holdfast.Cell, "history")
    waiter = threads(session.latch(name, 1).wait)
    wait_for(lambda: len(gaps) == 2, "both gaps", LONG)
    session.latch(name, 1).count_down()
    assert waiter.result(LONG)
