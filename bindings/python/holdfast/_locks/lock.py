"""Lock: a name to be acquired, and the grants that have come through this object."""

from __future__ import annotations

import contextlib
import numbers
from collections.abc import Callable
from datetime import timedelta
from typing import TYPE_CHECKING, Literal, cast

from holdfast import _holdfast
from holdfast._locks.attempt import Attempt
from holdfast._locks.grant import Grant, Leaving
from holdfast._locks.holdings import Holdings
from holdfast._locks.modes import Mode, check_mode
from holdfast._locks.origin import Caller, GeneratorId, Origin
from holdfast._locks.sites import this_site
from holdfast._locks.whose import Claims, Use, noting_asker, unclear
from holdfast._runtime.agent import Agent, this_agent
from holdfast._runtime.durations import Duration, in_seconds, wait_ns
from holdfast._runtime.entering import entering
from holdfast._runtime.errors import (
    AlreadyHeld,
    InvalidArgument,
    LockError,
    LockLost,
    LockTimeout,
    NotHeld,
    failures_about,
)
from holdfast._runtime.process import ProcessBound
from holdfast._runtime.steps import Steps, answer, blocking, run
from holdfast._runtime.values import LockInfo, lock_info

if TYPE_CHECKING:
    from types import TracebackType

__all__ = ["Grant", "Lock", "Mode", "check_mode"]

# Begins an acquire. The numbers are the timeout in ns, and the agent.
Start = Callable[[_holdfast.Request, "_holdfast.Wish", int | None, int], None]


class Lock(ProcessBound):
    """Made by Cell.lock() or Session.lock(). Threads, tasks and greenlets may share it.

    Each of them has its own place in the cell's queue, and its own grant. Write `with lock as
    grant:`, or else `grant = lock.acquire()` and, in the cleanup, `if grant: grant.release()`.
    The object's own release(), owned, held and token are for code that comes from threading.Lock.
    They guess which grant the caller means; docs/python.md says where that fails.
    """

    def __init__(self, holdings: Holdings, start: Start, wish: _holdfast.Wish,
                 timeout: Duration | None, reentrant: bool) -> None:
        super().__init__()
        wait_ns(timeout)
        self._holdings = holdings
        self._start = start
        self._wish = wish
        self._name = wish[0]
        self._mode = cast(Mode, wish[1])
        self._timeout = None if timeout is None else in_seconds("timeout", timeout)
        self._reentrant = reentrant
        self._asker: Agent | None = None
        self._asked_in: GeneratorId | None = None
        # As in Grant, no mutex guards these. The dicts keep their order.
        self._waits: set[_holdfast.Request] = set()
        self._claims: Claims[Grant] = Claims(self._name)
        self._bodies: dict[Attempt[Grant], object] = {}  # each open `with`, and its site

    def _asked_by(self, asker: Agent, is_acquire: bool) -> Lock:
        """For noting_asker(): another handle of the same state."""
        handle = object.__new__(type(self))
        vars(handle).update(vars(self), _asker=self._asker or asker)
        if is_acquire and asker.is_task and self._asker is None:
            self._claims.on_waiting(asker)
            handle._asked_in = next(iter(Caller().generators()), None)
        return handle

    def _check_process(self) -> None:
        self._holdings._check_process()

    @property
    def name(self) -> str:
        return self._name

    @property
    def mode(self) -> Mode:
        return self._mode

    # -- acquiring ---------------------------------------------------------------------------------

    @noting_asker
    def acquire(self, blocking: bool = True,
                timeout: Duration | None = None) -> Grant | Literal[False]:
        """Waits for the lock: for ever, or `timeout` seconds, or as long as the object says.

        False: surely not acquired, now or later. A timeout of 0 tries, as blocking=False does:
        it never enters the queue. As with threading.Lock, the first argument is not the timeout:
        acquire(5) raises TypeError. Write acquire(timeout=5).
        """
        grant = run(self._acquire(blocking, timeout, this_agent()))
        return grant or False

    @noting_asker
    def try_acquire(self) -> Grant | Literal[False]:
        """Takes the lock if that needs no wait, and else returns False. It never queues."""
        return self.acquire(False)

    def cancel(self) -> None:
        """Ends the waits that are under way in other threads: they raise Cancelled."""
        self._check_process()
        for request in list(self._waits):
            request.cancel()

    def _acquire(self, blocking: bool, timeout: Duration | None,
                 agent: Agent) -> Steps[Grant | None]:
        self._check_process()
        attempt: Attempt[Grant] = Attempt(self._holdings, agent, self._asker,
                                          asked_in=self._asked_in)
        return attempt.or_nothing(self._obtain(attempt, blocking, timeout))

    def _obtain(self, attempt: Attempt[Grant], blocking: bool = True,
                timeout: Duration | None = None) -> Steps[Grant | None]:
        try:
            if blocking is not True:
                _reject_duration(blocking)
            if not blocking and timeout is not None:
                raise InvalidArgument("can't specify a timeout with blocking=False")
            limit_ns = wait_ns(self._timeout if timeout is None else timeout) if blocking else 0
            grant = self._reenter(attempt)
            if grant is None:
                grant = yield from self._ask(attempt, limit_ns)
            elif not (yield from grant._wait_held(limit_ns)):  # its session is suspended
                grant._leave(attempt.turn)
                grant = None
            if grant is None:
                self._claims.on_failed(attempt.agent, attempt.asker, was_refused=True)
            return grant
        except BaseException:
            attempt.undo()  # first, or its grant would count as an earlier one
            self._claims.on_failed(attempt.agent, attempt.asker, was_refused=False)
            raise

    def _reenter(self, attempt: Attempt[Grant]) -> Grant | None:
        own = self._claims.own(attempt.agent)
        if (own is not None and self._reentrant and own._native.over
                and not self._holdings._is_over):
            # With a new grant, the code around this call would go on as if nothing had happened.
            cause = own._native.loss_cause()
            raise LockLost(f"{self._name!r} was lost: release it before you acquire it again"
                           + (f" ({cause})" if cause else ""), lock=self._name)
        if own is not None and not own._native.over:
            if self._reentrant:
                attempt.grants.append(own)
                own._add_turn(attempt.turn, Origin(attempt.for_body), attempt.agent)
                if not own._native.over:  # else another thread has just released it
                    return own
                own._leave(attempt.turn)
            elif own._is_in_way_of(attempt.agent):
                raise AlreadyHeld(f"this thread or task already holds {self._name!r} through this "
                                  "Lock object, which is not reentrant", lock=self._name)
        return None

    def _ask(self, attempt: Attempt[Grant], limit_ns: int | None) -> Steps[Grant | None]:
        self._claims.on_waiting(attempt.asker)
        natives = yield from attempt.ask(
            lambda request: self._start(request, self._wish, limit_ns, attempt.agent.waiter),
            self._waits, self._name)
        return Grant(attempt, natives[0], self._name, self._claims) if natives else None

    # -- with --------------------------------------------------------------------------------------

    def _enter_body(self, attempt: Attempt[Grant], site: object) -> Steps[Grant]:
        self._check_process()
        try:
            grant = yield from self._obtain(attempt)
            if grant is None:
                raise LockTimeout(f"{self._name!r} was not acquired within {self._timeout} s",
                                  lock=self._name)
            self._bodies[attempt] = site
            return grant
        except BaseException:
            self._bodies.pop(attempt, None)
            raise

    def _enter(self, note: list[Attempt[Grant]]) -> Grant:
        attempt: Attempt[Grant] = Attempt(self._holdings, this_agent(), for_body=True)
        note.append(attempt)
        return run(attempt.or_nothing(self._enter_body(attempt, this_site())))

    def _undo_enter(self, note: list[Attempt[Grant]]) -> None:
        for attempt in note:
            attempt.undo()
            self._bodies.pop(attempt, None)

    def _exit(self, note: list[Leaving], exc_type: type[BaseException] | None,
              exc: BaseException | None, traceback: TracebackType | None) -> None:
        run(self._leaving(note).steps(exc))

    def _exit_anyway(self, note: list[Leaving]) -> None:
        with contextlib.suppress(LockError):  # _exit() has raised it already
            self._leaving(note).finish_quietly()

    def _leaving(self, note: list[Leaving]) -> Leaving:
        """The end of the caller's body."""
        if not note:
            body = self._body_that_ends()
            note.append(Leaving(self._claims.meant(Use.CHANGE)) if body is None
                        else Leaving(body.grants[-1], self._bodies, body))
        return note[0]

    def _body_that_ends(self) -> Attempt[Grant] | None:
        """None: the caller got its grant from acquire()."""
        site, bodies = this_site(), self._bodies.copy()
        if here := [body for body in bodies if bodies[body] is site]:
            return here[-1]
        # The program calls __exit__() itself, and not where it called __enter__().
        agent = this_agent()
        if own := [body for body in bodies if body.agent.owner == agent.owner
                   and (body.grants[-1]._is_callers(agent) or not body.grants[-1]._in_body)]:
            return own[-1]
        others = [body for body in bodies if not body.grants[-1]._foreign]
        if not others or self._claims.own(agent) is not None:
            return None
        if len({body.grants[-1] for body in others}.union(self._claims.unreleased())) > 1:
            raise unclear(self._name)
        return others[-1]

    __enter__ = entering(_enter, _undo_enter)
    __exit__ = _holdfast.guarded(_exit, _exit_anyway)

    # -- holding -----------------------------------------------------------------------------------

    @noting_asker
    @blocking
    def release(self, missing_ok: bool = False) -> Steps[None]:
        """Gives back this object's hold. Safer: grant.release(). LockLost: it was lost.

        NotHeld: there is none, or it is in another caller's `with`.
        """
        try:
            # Two callers may choose the same one of several equal grants.
            grant = self._meant(Use.RELEASE)
            while not grant._begin_release():
                grant, gone = self._meant(Use.RELEASE), grant
                if grant is gone:
                    raise grant._why_over()
            yield from grant._confirm()
        except NotHeld:
            if not missing_ok:
                raise

    def upgrade(self, timeout: Duration | None = None) -> bool:
        """Makes this object's shared hold exclusive, ahead of all who wait; its token changes.

        False: the time is up, and the shared hold is as it was. Deadlock, at once: another holder
        waits for an upgrade as well. NotHeld: there is no hold.
        """
        return self._current(Use.CHANGE).upgrade(timeout)

    def downgrade(self) -> None:
        """Makes this object's hold shared, at once; its token stays. NotHeld: there is no hold."""
        self._current(Use.CHANGE).downgrade()

    @property
    def held(self) -> bool:
        """This object has a grant that is certainly good now."""
        grant = self._claims.meant(Use.HELD)
        return grant is not None and grant.held

    @property
    def owned(self) -> bool:
        """This thread, job or task has a grant to release. Safer: `if grant: grant.release()`."""
        return self._claims.is_owned()

    @property
    def token(self) -> int:
        """Of this object's grant. NotHeld: it has none."""
        return self._current().token

    @property
    def deadline(self) -> float:
        """Of this object's grant: a reading of CLOCK_BOOTTIME. NotHeld: it has none."""
        return self._current().deadline

    @blocking
    def locked(self) -> Steps[bool]:
        """Somebody holds it, by the cell's word."""
        return bool((yield from self._info()).holders)

    @blocking
    def info(self) -> Steps[LockInfo]:
        """Holders and waiters, by the cell's word."""
        return (yield from self._info())

    def __repr__(self) -> str:
        state = "held" if any(grant.held for grant in self._claims.unreleased()) else "not held"
        return f"<holdfast.Lock {self._name!r}, {self._mode}, {state}>"

    def _info(self) -> Steps[LockInfo]:
        self._check_process()
        with failures_about(self._name):
            row = yield from answer(self._holdings._cell._native.describe(self._name))
        return lock_info(row)

    def _meant(self, use: Use) -> Grant:
        self._check_process()
        grant = self._claims.meant(use, self._asker)
        if grant is None:
            raise NotHeld(f"{self._name!r} is not held through this object", lock=self._name)
        return grant

    def _current(self, use: Use = Use.READ) -> Grant:
        grant = self._meant(use)
        if not grant._turns:
            raise grant._why_over()
        return grant


def _reject_duration(blocking: object) -> None:
    is_duration = isinstance(blocking, (numbers.Number, timedelta))
    if is_duration and blocking and blocking != 1:
        raise TypeError(f"argument 'blocking' must be True or False, not {blocking!r}: to limit "
                        f"the wait, write acquire(timeout={blocking!r})")
