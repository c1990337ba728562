"""The asyncio form of Cell.lead(). The calling task campaigns, and also runs the work."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

import holdfast
from holdfast._aio.lock import Grant, facade_of
from holdfast._aio.steps import drive
from holdfast._locks.lead import Candidate, check_callable, poll_interval
from holdfast._runtime.agent import awaiting_agent

Work = Callable[[Grant], Awaitable[object]]


async def lead(candidate: Candidate, work: Work) -> None:
    check_callable(work)
    while True:
        try:
            grant = await drive(candidate.campaign(awaiting_agent()))
            if grant is not None and await _serve_term(candidate, grant, work):
                return
        finally:
            await drive(candidate.close_session())
        await drive(candidate.pause())


async def _serve_term(candidate: Candidate, grant: holdfast.Grant, work: Work) -> bool:
    """Runs the work, and resigns. Returns False if the term counts as lost."""
    task = asyncio.current_task()
    assert task is not None
    earlier_cancellations = task.cancelling()
    failure = await _run_while_held(grant, work) if grant.held else None
    # The work may have swallowed the shutdown's CancelledError.
    is_shutdown = task.cancelling() > earlier_cancellations
    if isinstance(failure, asyncio.CancelledError) and (is_shutdown or not grant.held):
        failure = None
    is_finished = await drive(candidate.resign(grant, failure))
    if is_shutdown:
        raise asyncio.CancelledError
    return is_finished


async def _run_while_held(grant: holdfast.Grant, work: Work) -> BaseException | None:
    """Returns what the work raised. A timeout cancels it, and then withdraws that cancellation."""
    loop = asyncio.get_running_loop()
    timeout = asyncio.timeout(None)
    timer: asyncio.TimerHandle

    def check_held() -> None:
        nonlocal timer
        if grant.held:
            timer = loop.call_later(poll_interval(grant), check_held)
        else:
            timeout.reschedule(loop.time())

    async with timeout:
        timer = loop.call_later(poll_interval(grant), check_held)
        try:
            await work(facade_of(grant))
        except (Exception, asyncio.CancelledError) as failure:
            return failure
        finally:
            timer.cancel()
    return None
