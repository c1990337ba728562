"""The asyncio form of Cell.lead(). The calling task campaigns and resigns."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Iterator

import holdfast
from holdfast._aio.lock import Grant, facade_of
from holdfast._aio.steps import drive
from holdfast._locks.lead import Candidate, poll_interval
from holdfast._runtime.agent import awaiting_agent

Work = Callable[[Grant], Awaitable[object]]


async def lead(candidate: Candidate, work: Work, stop: asyncio.Event | None) -> None:
    try:
        candidate.check(work)
        if stop is not None and not isinstance(stop, asyncio.Event):
            raise TypeError("argument 'stop' must be an asyncio.Event, not "
                            f"{type(stop).__module__}.{type(stop).__name__}")
        await _serve_terms(candidate, work, stop)
    except BaseException as error:
        if error is candidate.failure or not isinstance(error, asyncio.CancelledError):
            candidate.report_end(error)
        raise
    candidate.report_end(None)


async def _serve_terms(candidate: Candidate, work: Work, stop: asyncio.Event | None) -> None:
    while not candidate.is_stopped():
        try:
            grant = await drive(candidate.campaign(awaiting_agent()))
            if grant is not None and await _serve_term(candidate, grant, work, stop):
                return
        finally:
            await drive(candidate.close_session())
        await drive(candidate.pause())


async def _serve_term(candidate: Candidate, grant: holdfast.Grant, work: Work,
                      stop: asyncio.Event | None) -> bool:
    """Runs the work, and resigns. Returns False if the term counts as lost."""
    caller = asyncio.current_task()
    assert caller is not None
    count_cancellations = caller.cancelling
    earlier_cancellations = count_cancellations()

    def is_cancelled() -> bool:
        """Stays true if the work swallows the CancelledError."""
        return count_cancellations() > earlier_cancellations

    with candidate.warning_if_overdue(grant):
        if stop is None:
            # should_stop ignores is_cancelled(), which the work's libraries can make true here.
            failure = await _run_in_caller(grant, work) if grant.held else None
        else:
            grant._is_shutting_down = lambda: candidate.is_stopped() or is_cancelled()
            failure = await _run_in_own_task(candidate, grant, work, stop, is_cancelled)
    was_cancelled = is_cancelled()
    if isinstance(failure, asyncio.CancelledError) and (was_cancelled or grant.should_stop):
        failure = None
    is_finished = await drive(candidate.resign(grant, failure))
    if not was_cancelled:
        return is_finished
    if stop is None and not is_finished and not candidate.is_closed():
        candidate.warn("lead() has ended after a loss, and won't campaign again, because its task "
                       "appears to be cancelled. Some libraries leave that state behind: pass "
                       "stop=asyncio.Event() to run the work in its own task")
    raise asyncio.CancelledError


async def _run_in_caller(grant: holdfast.Grant, work: Work) -> BaseException | None:
    """Returns what the work raised. A timeout cancels it, and then withdraws that cancellation."""
    loop = asyncio.get_running_loop()
    async with asyncio.timeout(None) as timeout:
        with _on_loss(grant, lambda: timeout.reschedule(loop.time())):
            try:
                await work(facade_of(grant))
            except (Exception, asyncio.CancelledError) as failure:
                return failure
    return None


async def _run_in_own_task(candidate: Candidate, grant: holdfast.Grant, work: Work,
                           stop: asyncio.Event,
                           is_cancelled: Callable[[], bool]) -> BaseException | None:
    """Returns what the work raised. A loss cancels its task once, and so does `stop`."""
    failure: BaseException | None = None

    async def call_work() -> None:
        nonlocal failure
        try:
            if not grant.should_stop:
                await work(facade_of(grant))
        except BaseException as raised:  # SystemExit would stop the loop before the resignation
            failure = raised

    async def cancel_when_stopped() -> None:
        # Polling would often cancel the cleanup of work that has already seen should_stop.
        await stop.wait()
        candidate.shut_down()
        if not is_cancelled():  # that cancellation was passed on, and the work may be cleaning up
            worker.cancel()

    worker = asyncio.create_task(call_work(), name="holdfast-leader")
    stopper = asyncio.create_task(cancel_when_stopped(), name="holdfast-stop")
    try:
        with _on_loss(grant, worker.cancel):
            await worker  # passes the caller's cancellations on, and returns only once it is done
    except asyncio.CancelledError as cancelled:  # the work hadn't started, or had already ended
        if failure is None:
            failure = cancelled
    finally:
        stopper.cancel()
    if failure is None or isinstance(failure, Exception | asyncio.CancelledError):
        return failure
    raise failure


@contextlib.contextmanager
def _on_loss(grant: holdfast.Grant, callback: Callable[[], object]) -> Iterator[None]:
    """Calls back once if the grant stops being held during the block."""
    loop = asyncio.get_running_loop()
    timer: asyncio.TimerHandle

    def check_held() -> None:
        nonlocal timer
        if grant.held:
            timer = loop.call_later(poll_interval(grant), check_held)
        else:
            callback()

    timer = loop.call_later(poll_interval(grant), check_held)
    try:
        yield
    finally:
        timer.cancel()
