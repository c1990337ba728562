"""Each way to hold, times each way to lose, times both packages: every holder hears of its loss.

A way to hold is written once, as a coroutine. With the blocking package it never suspends.
"""

import asyncio
import concurrent.futures
import contextlib
import inspect
import types

import pytest

import holdfast
from cell import wait_for
from holdfast import aio
from holdfast.testing import LocalCell

LONG = 60  # seconds that no test waits out
TTL = 4  # of sessions that a way to hold can choose


async def done(result):
    return await result if inspect.isawaitable(result) else result


@contextlib.asynccontextmanager
async def inside(manager):
    if hasattr(manager, "__aenter__"):
        async with manager as value:
            yield value
    else:
        with manager as value:
            yield value


# -- ways to hold. Each calls it.lose(grant, signs...) while it holds, and then ends its hold ------


async def with_lock(it):
    lock = it.source.lock(it.name, **it.options)
    async with inside(lock) as grant:
        it.lose(grant, lambda: lock.held)


async def inner_with(it):
    lock = it.source.lock(it.name, reentrant=True, **it.options)
    async with inside(lock):
        with pytest.raises(holdfast.LockLost):
            async with inside(lock) as grant:
                it.lose(grant, lambda: lock.held)


async def bare_permit(it):
    lock = it.source.semaphore(it.name, 2, **it.options)
    it.lose(await done(lock.acquire()), lambda: lock.held)
    await done(lock.release())


async def with_grant(it):
    async with inside(await done(it.source.shared_lock(it.name, **it.options).acquire())) as grant:
        it.lose(grant)


async def with_grant_too_late(it):
    grant = await done(it.source.lock(it.name, **it.options).acquire())
    it.lose(grant.hand_over())
    async with inside(grant):
        raise AssertionError("the body ran")


async def one_of_several(it):
    grant, _ = await done(it.source.acquire_all([it.name, it.name + "/too"]))
    it.lose(grant)
    await done(grant.release())


async def leader(it):
    election = it.source.election(it.name)
    it.lose(await done(election.campaign()), lambda: election.leading)
    await done(election.resign())


async def only_one(it):
    def job():
        it.lose(None)

    async def awaited_job():
        job()

    is_aio = isinstance(it.source, aio.Cell)
    await done(holdfast.only_one(it.name, cell=it.source)(awaited_job if is_aio else job)())


OF_LOCKS = [with_lock, inner_with, bare_permit, with_grant, with_grant_too_late]
WAYS = ([("session", way) for way in (*OF_LOCKS, one_of_several, leader)]
        + [("cell", way) for way in (*OF_LOCKS, only_one)])
LOSSES = ["force", "revocation", "max_hold", "outage"]
TABLE = [(loss, package, source, way) for loss in LOSSES for package in (holdfast, aio)
         for source, way in WAYS if loss != "max_hold" or way in OF_LOCKS]


def name_of(row):
    return "-".join(getattr(each, "__name__", each) for each in row)


async def hold_and_lose(local, row, has_begun, is_lost):
    loss, package, source, way = row

    def lose(grant, *signs):
        assert loss == "max_hold" or all(sign() for sign in signs)
        early = grant.lost if way in (with_lock, leader) else None
        has_begun.set_result(None)
        is_lost.result(LONG)
        if grant is not None:
            wait_for(lambda: not grant.held, "the grant is over", LONG)
            assert isinstance(grant.lost.result(LONG), (holdfast.LockLost, holdfast.LeaseLost))
            assert early in (None, grant.lost) and grant.remaining == 0
        assert not any(sign() for sign in signs)

    async with inside(package.connect(local.endpoints, timeout=LONG)) as cell:
        it = types.SimpleNamespace(name=name_of(row), lose=lose, source=cell, options={"ttl": TTL})
        if source == "session":
            it.source, it.options = await done(cell.session(TTL)), {}
        if loss == "max_hold":
            it.options["max_hold"] = TTL
        with pytest.raises(holdfast.LockLost):
            await way(it)


def run_rows(loss):
    """All rows of one loss hold at once, so they share the wait for it."""
    rows = {row: concurrent.futures.Future() for row in TABLE if row[0] == loss}
    is_lost = concurrent.futures.Future()
    with (LocalCell(1) as local, holdfast.connect(local.endpoints, timeout=LONG) as admin,
          concurrent.futures.ThreadPoolExecutor(len(rows)) as pool):
        ends = {row: pool.submit(asyncio.run, hold_and_lose(local, row, has_begun, is_lost))
                for row, has_begun in rows.items()}
        for row, has_begun in rows.items():
            concurrent.futures.wait([has_begun, ends[row]], LONG, "FIRST_COMPLETED")
            for holder in admin.describe(name_of(row)).holders:
                if loss == "force":
                    admin.force_release(name_of(row), holder.token, "a test")
                elif loss == "revocation":
                    local.expire(holder.lease)
        if loss == "outage":
            local.kill(1)
        is_lost.set_result(None)
    return ends


@pytest.fixture(name="outcomes", scope="module")
def fixture_outcomes():
    return {}


@pytest.mark.parametrize("row", TABLE, ids=name_of)
def test_a_holder_hears_of_its_loss(outcomes, row):
    if row not in outcomes:
        outcomes.update(run_rows(row[0]))
    outcomes[row].result()
