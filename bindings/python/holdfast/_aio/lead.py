"""The asyncio form of Cell.lead(). The calling task campaigns and resigns."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable, Iterator

import holdfast
from holdfast._aio.lock import Grant, facade_of
from holdfast._aio.steps import drive
from holdfast._locks.lead import Candidate, poll_interval
from holdfast._locks.terms import Term
from holdfast._runtime.agent import awaiting_agent, this_task

Work = Callable[[Grant], Awaitable[object]]


async def lead(candidate: Candidate, work: Work, stop: asyncio.Event | None) -> None:
    try:
        candidate.check(work)
        if stop is not None and not isinstance(stop, asyncio.Event):
            raise TypeError("argument 'stop' must be an asyncio.Event, not "
                            f"{type(stop).__module__}.{type(stop).__name__}")
        with _shutting_down_at(stop, candidate):
            await _serve_terms(candidate, work)
    except BaseException as error:
        if error is candidate.failure or not isinstance(error, asyncio.CancelledError):
            candidate.report_end(error)
        raise
    candidate.report_end(None)


@contextlib.contextmanager
def _shutting_down_at(stop: asyncio.Event | None, candidate: Candidate) -> Iterator[None]:
    """If the wait for `stop` fails, that shuts down too, and the block then raises its error."""
    failure: Exception | None = None

    async def wait(event: asyncio.Event) -> None:
        # Polling would often cancel the cleanup of work that has already seen should_stop.
        nonlocal failure
        try:
            await event.wait()
        except Exception as raised:
            failure = raised
        candidate.shut_down()

    stopper = None if stop is None else asyncio.create_task(wait(stop), name="holdfast-stop")
    try:
        yield
    finally:
        if stopper is not None:
            stopper.cancel()
    if failure is not None:
        raise failure


async def _serve_terms(candidate: Candidate, work: Work) -> None:
    while not candidate.is_stopped():
        try:
            grant = await drive(candidate.campaign(awaiting_agent()))
            if grant is not None and await _serve_term(candidate, grant, work):
                return
        finally:
            await drive(candidate.close_session())
        await drive(candidate.pause())


async def _serve_term(candidate: Candidate, grant: holdfast.Grant, work: Work) -> bool:
    """Runs the work, and resigns. Returns whether lead() is to return."""
    caller = asyncio.current_task()
    assert caller is not None
    count_cancellations = caller.cancelling
    earlier_cancellations = count_cancellations()

    def is_cancelled() -> bool:
        """Stays true if the work swallows the CancelledError."""
        return count_cancellations() > earlier_cancellations

    term = candidate.begin_term()
    grant._is_shutting_down = lambda: candidate.is_shutting_down() or is_cancelled()
    with candidate.warning_if_overdue(grant):
        failure = await _run_work(term, grant, work, is_cancelled)
    was_cancelled = is_cancelled()
    if isinstance(failure, asyncio.CancelledError) and (was_cancelled or grant.should_stop):
        failure = None
    is_finished = await drive(candidate.resign(grant, failure))
    if was_cancelled:
        raise asyncio.CancelledError
    return is_finished


async def _run_work(term: Term, grant: holdfast.Grant, work: Work,
                    is_cancelled: Callable[[], bool]) -> BaseException | None:
    """Returns what the work raised. A loss cancels its task once, and so does a shutdown."""
    loop = asyncio.get_running_loop()
    failure: BaseException | None = None
    was_woken = False

    async def call_work() -> None:
        nonlocal failure
        term.worker = awaiting_agent().owner
        try:
            if not grant.should_stop:
                await work(facade_of(grant))
        except BaseException as raised:  # SystemExit would stop the loop before the resignation
            failure = raised

    def cancel_once() -> None:
        nonlocal was_woken
        # The work may be cleaning up if it got the caller's cancellation, or has closed the Cell.
        if not (was_woken or is_cancelled() or term.has_worker_closed_cell):
            worker.cancel()
        was_woken = True

    def wake() -> None:
        task = this_task()
        if task is not None and task.get_loop() is loop:
            cancel_once()  # before the work can see should_stop, and begin its cleanup
        else:
            with contextlib.suppress(RuntimeError):  # the loop is closed
                loop.call_soon_threadsafe(cancel_once)

    worker = asyncio.create_task(call_work(), name="holdfast-leader")
    term.wake = wake
    if grant.held and grant.should_stop:  # an eager task has started before `wake` was set
        cancel_once()
    try:
        with _on_loss(grant, worker.cancel):
            await worker  # passes the caller's cancellations on, and returns only once it is done
    except asyncio.CancelledError as cancelled:  # the work hadn't started, or had already ended
        if failure is None:
            failure = cancelled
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
