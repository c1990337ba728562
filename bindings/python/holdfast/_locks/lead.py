"""Cell.lead(), and the steps that it shares with the asyncio form."""

from __future__ import annotations

import contextlib
import inspect
import sys
import threading
import time
from collections.abc import Callable
from typing import Protocol

from holdfast._locks import lead_warnings
from holdfast._locks.grant import Grant
from holdfast._locks.session import Session
from holdfast._locks.terms import Term, Terms
from holdfast._runtime.agent import Agent, this_agent
from holdfast._runtime.connection import Connection
from holdfast._runtime.durations import Deadline, Duration, in_seconds, milliseconds, wait_ns
from holdfast._runtime.errors import (
    Error,
    LeaseLost,
    NotHeld,
    Timeout,
    Unavailable,
    closure,
    failures_about,
)
from holdfast._runtime.keys import Bytes, as_bytes, as_text
from holdfast._runtime.steps import Steps, T, Wait, has_interrupted_request, run, sleep

# The stop event is polled, because a signal handler's set() can deadlock with wait(). The grant is
# polled, because Grant.lost needs a thread.
_POLL_S = 0.05
_PAUSE_S = 1.0
_MUST_BLOCK = "holdfast.Cell.{0}() can't run an async def: use holdfast.aio.Cell.{0}()"


class StopEvent(Protocol):
    """A threading.Event or an asyncio.Event."""

    def is_set(self) -> bool: ...


class Ending:
    """Tells the work of Cell.lead() or register() when to return. Any thread may use it."""

    _grant: Grant

    def __init__(self) -> None:
        raise TypeError("holdfast.Ending has no public constructor: Cell.lead() passes one to its "
                        "work")

    @classmethod
    def _of(cls, grant: Grant) -> Ending:
        ending = object.__new__(cls)
        ending._grant = grant
        return ending

    def is_set(self) -> bool:
        """The same as the grant's should_stop."""
        return self._grant.should_stop

    def wait(self, timeout: Duration | None = None) -> bool:
        """Waits until is_set(), and returns True. Returns False if the timeout expires first."""
        deadline = Deadline(timeout)
        while not self.is_set():
            if (left := deadline.left) == 0:
                return False
            run(sleep(min(poll_interval(self._grant), left or _POLL_S)))
        return True


def poll_interval(grant: Grant) -> float:
    """The time until the next check of `held`, which must not come after the lease's deadline."""
    return min(_POLL_S, grant.remaining)


class Candidate:
    """The state of one call of lead(). Each campaign has a new session."""

    function = "lead"  # for messages

    def __init__(self, cell: Connection, terms: Terms,
                 open_session: Callable[[Duration], Steps[Session]], name: str, value: Bytes,
                 ttl: Duration, stop: StopEvent | None) -> None:
        self._cell = cell
        self._terms = terms
        self._open_session = open_session
        self._name = name
        self._given_value = value
        self._value = b""  # set by check()
        self._ttl = ttl
        self._stop = stop
        self._was_stopped = False
        self._session: Session | None = None
        self._term: Term | None = None
        self.failure: BaseException | None = None  # of the work, once resign() has raised it

    def check(self, work: object) -> None:
        """Validates the arguments now, so that neither an outage nor a wait hides a mistake."""
        self._name, self._value = as_text("name", self._name), as_bytes(self._given_value)
        self._cell._check_process()
        with failures_about(self._name):
            self._cell._native.check((self._name, "exclusive", "", 0, 1, self._election_value(), 0),
                                     milliseconds("a ttl", self._ttl, "ttl"))
        if not callable(work):
            raise TypeError(f"argument 'work' must be a function, not {type(work).__name__}")

    def shut_down(self) -> None:
        self._was_stopped = True
        if self._term is not None:
            self._term.wake()

    def is_closed(self) -> bool:
        return self._cell._is_closing

    def is_stopped(self) -> bool:
        """Stays true if the program clears the event, since the work may be stopping by then."""
        if self._stop is not None and self._stop.is_set():
            self._was_stopped = True
        return self._was_stopped

    def is_shutting_down(self) -> bool:
        return self.is_stopped() or self.is_closed()

    def campaign(self, agent: Agent) -> Steps[Grant | None]:
        """Returns None after a shutdown or a failed attempt. close_session() must follow."""
        try:
            return (yield from self._unless_stopped(self._campaign(agent)))
        except Error as error:
            if self.is_shutting_down():
                return None  # pause() reports a closure
            if not self._is_temporary(error):
                raise
            self.warn(f"the campaign failed, and will be retried: {error}")
            return None

    def begin_term(self) -> Term:
        """Makes Cell.close() wait for close_session(). Check is_shutting_down() after this call."""
        assert self._session is not None
        self._term = Term(self._name, self._session)
        if not self.is_closed():  # otherwise the work won't start, and close() may resign
            self._terms.add(self._term)
        return self._term

    def resign(self, grant: Grant, failure: BaseException | None) -> Steps[bool]:
        """Returns whether lead() is to return, or raises the work's failure. pause() follows False.

        `held` can't classify a failure: after a forced release, a fenced write fails before the
        client notices the loss.
        """
        was_held, deadline = grant.held, grant.deadline
        try:
            grant._begin_release()  # unlike release(), this allows that the work has resigned
            yield from grant._confirm(stops=False)
        except Error as error:
            if failure is not None:
                self.warn("the work failed in a term that counts as lost", failure)
                return False
            # If the work returned in time, a lease that expires afterwards is not a loss.
            has_expired = (grant._holdings._is_over
                           and time.clock_gettime(time.CLOCK_BOOTTIME) >= deadline)
            if not was_held or (isinstance(error, NotHeld) and not has_expired):
                return False
            self.warn(f"the resignation is unconfirmed: {error}")
        if failure is None:
            return not self.is_closed()
        if _is_outage(failure) and not self.is_shutting_down():
            self.warn("the work failed in an outage, and will run again", failure)
            return False
        self.failure = failure
        raise failure

    def close_session(self) -> Steps[None]:
        """Also leaves the queue, or resigns after an exception such as SystemExit."""
        session, self._session = self._session, None
        term, self._term = self._term, None
        try:
            if session is not None:
                with contextlib.suppress(Error):  # the lease then expires
                    yield from self._close(session)
        finally:
            if term is not None:
                self._terms.discard(term)

    def pause(self) -> Steps[None]:
        """Waits until the next campaign is due. Raises Unavailable if the Cell is closed."""
        deadline = Deadline(_PAUSE_S)
        while not self.is_stopped() and (left := deadline.left):
            if self.is_closed():
                raise closure("the connection to the cell was closed", self._name)
            yield from sleep(min(left, _POLL_S))

    def warn(self, text: str, failure: BaseException | None = None) -> None:
        lead_warnings.warn(self._name, text, failure)

    def warning_if_overdue(self, grant: Grant) -> contextlib.AbstractContextManager[None]:
        return lead_warnings.warning_if_overdue(grant, in_seconds("ttl", self._ttl))

    def report_end(self, error: BaseException | None) -> None:
        """Warns unless a shutdown or a closed Cell has ended lead(). `error` is what it raises."""
        ended = f"{self.function}() has ended, and won't campaign again"
        if error is None:
            if not self.is_stopped():
                self.warn(f"{ended}: the work returned")
        elif error is self.failure:
            self.warn(f"{ended}: the work failed", error)
        elif isinstance(error, Error):
            if not self.is_closed():
                self.warn(f"{ended}: {error}")
        elif not _is_shutdown(error):
            self.warn(ended, error)

    def _campaign(self, agent: Agent) -> Steps[Grant | None]:
        self._session = session = yield from self._open_session(self._ttl)
        election = session.election(self._name)
        return (yield from election._campaign(self._election_value(), None, agent))

    def _election_value(self) -> bytes:
        return self._value

    def _is_temporary(self, error: Error) -> bool:
        """Whether a campaign that has failed with this error is retried."""
        return isinstance(error, Unavailable | Timeout | LeaseLost)

    def _close(self, session: Session) -> Steps[None]:
        return session._close(stops=True)

    def _unless_stopped(self, steps: Steps[T]) -> Steps[T | None]:
        """Slices the waits of one request, because a new one would lose its place in the queue."""
        with contextlib.closing(steps):
            while True:
                try:
                    wait = next(steps)
                except StopIteration as end:
                    result: T = end.value
                    return result
                deadline = Deadline(None if wait.timeout_ns is None else wait.timeout_ns / 1e9)
                while not wait.pending.done and deadline.left != 0:
                    if self.is_shutting_down():
                        return None
                    yield Wait(wait.pending, wait_ns(_POLL_S))


def _is_outage(failure: BaseException | None, wrappers: frozenset[int] = frozenset()) -> bool:
    """Whether the work failed only because the cell didn't respond.

    Holdfast's outermost error in the chain of causes decides. `wrappers` has the id() of each
    exception that led here, because the chain may be circular.
    """
    while failure is not None and id(failure) not in wrappers:
        wrappers |= {id(failure)}
        if isinstance(failure, BaseExceptionGroup):  # as a TaskGroup raises
            return all(_is_outage(each, wrappers) for each in failure.exceptions)
        if isinstance(failure, Unavailable):
            return not failure._is_closure
        if isinstance(failure, Error):
            return isinstance(failure, Timeout)
        # asyncio.timeout() and wait_for() raise this while they handle their cancellation. In
        # Python 3.11.2, timeout() sets no __cause__.
        if isinstance(failure, TimeoutError) and has_interrupted_request(failure.__context__):
            return True
        failure = failure.__cause__
    return False


def _is_shutdown(error: BaseException) -> bool:
    """Whether the program raises this exception to stop its thread, greenlet or coroutine."""
    if isinstance(error, SystemExit):
        # On any other thread, sys.exit() prints nothing, and the process keeps running.
        return not error.code and threading.current_thread() is threading.main_thread()
    killed = getattr(sys.modules.get("greenlet"), "GreenletExit", GeneratorExit)
    return isinstance(error, (KeyboardInterrupt, GeneratorExit, killed))


def lead(candidate: Candidate, work: Callable[[Grant, Ending], object]) -> None:
    try:
        candidate.check(work)
        if any(map(inspect.iscoroutinefunction, (work, type(work).__call__))):
            raise TypeError(_MUST_BLOCK.format(candidate.function))
        _serve_terms(candidate, work)
    except BaseException as error:
        candidate.report_end(error)
        raise
    candidate.report_end(None)


def _serve_terms(candidate: Candidate, work: Callable[[Grant, Ending], object]) -> None:
    while not candidate.is_stopped():
        try:
            grant = run(candidate.campaign(this_agent()))
            if grant is not None:
                candidate.begin_term()
                grant._is_shutting_down = candidate.is_shutting_down
                with candidate.warning_if_overdue(grant):
                    failure = _call(work, grant, candidate.function)
                if run(candidate.resign(grant, failure)):
                    return
        finally:
            run(candidate.close_session())
        run(candidate.pause())


def _call(work: Callable[[Grant, Ending], object], grant: Grant, function: str) -> Exception | None:
    """Returns the work's failure."""
    ending = Ending._of(grant)
    try:
        result = None if ending.is_set() else work(grant, ending)
    except Exception as failure:
        return failure
    if inspect.iscoroutine(result):  # a lambda or a decorator has hidden an async def
        result.close()
        return TypeError(_MUST_BLOCK.format(function))
    return None
