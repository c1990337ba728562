"""Lock: a name to be acquired, and the grants that have come through this object."""

from __future__ import annotations

import contextlib
import weakref
from typing import TYPE_CHECKING, Literal

from holdfast import _holdfast
from holdfast._locks.attempt import Attempt
from holdfast._locks.grant import Grant, Leaving
from holdfast._locks.modes import Mode, check_mode
from holdfast._locks.sites import enclosing_generator, this_site
from holdfast._runtime.agent import Agent, this_agent
from holdfast._runtime.durations import wait_ns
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

    from holdfast._locks.session import Session

__all__ = ["Grant", "Lock", "Mode", "check_mode"]


class Lock(ProcessBound):
    """Made by Session.lock(). Threads, tasks and greenlets may share it.

    Each of them has its own place in the cell's queue, and its own grant. A `with` ends the hold
    that it began. release(), held, token and the like mean the caller's grant, or else the only
    one. Where they could mean another's, they raise LockError: use the grant's own methods there.
    """

    def __init__(self, session: Session, wish: _holdfast.Wish, mode: Mode, timeout: float | None,
                 reentrant: bool) -> None:
        super().__init__()
        wait_ns(timeout)
        self._session = session
        self._wish = wish
        self._name = wish[0]
        self._mode: Mode = mode
        self._timeout = timeout
        self._reentrant = reentrant
        # As in Grant, no mutex guards these. The dicts keep their order.
        self._waits: set[_holdfast.Request] = set()
        self._grants: dict[Grant, None] = {}  # until they are released
        self._bodies: dict[Attempt, object] = {}  # the open `with` statements, and their sites
        # The grant that each thread, task or greenlet acquired or released last.
        self._last: weakref.WeakKeyDictionary[object, Grant] = weakref.WeakKeyDictionary()

    @property
    def name(self) -> str:
        return self._name

    @property
    def mode(self) -> Mode:
        return self._mode

    # -- acquiring ---------------------------------------------------------------------------------

    def acquire(self, blocking: bool = True,
                timeout: float | None = None) -> Grant | Literal[False]:
        """Waits for the lock: for ever, or `timeout` seconds, or as long as the object says.

        False: surely not acquired, now or later. A timeout of 0 tries, as blocking=False does:
        it never enters the queue.
        """
        grant = run(self._acquire(blocking, timeout, this_agent()))
        return grant or False

    def try_acquire(self) -> Grant | Literal[False]:
        return self.acquire(False)

    def cancel(self) -> None:
        """Ends the waits that are under way in other threads: they raise Cancelled."""
        self._check_process()
        for request in list(self._waits):
            request.cancel()

    def _acquire(self, blocking: bool, timeout: float | None, agent: Agent) -> Steps[Grant | None]:
        self._check_process()
        if blocking:
            limit = wait_ns(self._timeout if timeout is None else timeout)
        elif timeout is None:
            limit = 0
        else:
            raise InvalidArgument("a timeout means waiting, which blocking=False excludes")
        attempt = Attempt(self._session, agent)
        return attempt.or_nothing(self._obtain(attempt, limit))

    def _obtain(self, attempt: Attempt, limit_ns: int | None) -> Steps[Grant | None]:
        own = self._own(attempt.agent)
        if own is not None and self._reentrant and not own.held and self._session.alive:
            # With a new grant, the code around this call would go on as if nothing had happened.
            raise LockLost(f"{self._name!r} was lost: release it before you acquire it again",
                           lock=self._name)
        if own is not None and own.held:
            if self._reentrant:
                attempt.grants.append(own)
                own._turns[attempt.turn] = True
                if own.held:  # else another thread has just released it
                    return own
                own._leave(attempt.turn)
            elif not own._notice_handed(attempt.agent):
                raise AlreadyHeld(f"this thread or task holds {self._name!r} through this object "
                                  "already", lock=self._name)
        native, waiter = self._session._native, attempt.agent.waiter
        natives = yield from attempt.ask(
            lambda request: native.acquire(request, self._wish, limit_ns, waiter), self._waits,
            self._name)
        if not natives:
            return None
        if own is not None and not own.held:
            self._grants.pop(own, None)  # it was lost, and the new one takes its place
        grant = Grant(attempt, natives[0], self._name, self)
        self._remember(attempt.agent, grant)
        return grant

    # -- with --------------------------------------------------------------------------------------

    def _enter_body(self, attempt: Attempt, site: object) -> Steps[Grant]:
        self._check_process()
        try:
            grant = yield from self._obtain(attempt, wait_ns(self._timeout))
            if grant is None:
                raise LockTimeout(f"{self._name!r} was not acquired within {self._timeout} s",
                                  lock=self._name)
            grant._in_body = True
            self._bodies[attempt] = site
            return grant
        except BaseException:
            self._bodies.pop(attempt, None)
            raise

    def _enter(self, note: list[Attempt]) -> Grant:
        attempt = Attempt(self._session, this_agent())
        note.append(attempt)
        return run(attempt.or_nothing(self._enter_body(attempt, this_site())))

    def _undo_enter(self, note: list[Attempt]) -> None:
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
            note.append(Leaving(self._meant(to_change=True)) if body is None
                        else Leaving(body.grants[-1], self._bodies, body))
        return note[0]

    def _body_that_ends(self) -> Attempt | None:
        """None: the caller got its grant from acquire()."""
        site, bodies = this_site(), self._bodies.copy()
        if here := [body for body in bodies if bodies[body] is site]:
            return here[-1]
        # The program calls __exit__() itself, and not where it called __enter__().
        agent = this_agent()
        if own := [body for body in bodies if body.agent.owner == agent.owner]:
            return own[-1]
        if not bodies or self._foreign or self._own(agent) is not None:
            return None
        if len({body.grants[-1] for body in bodies}.union(self._unreleased())) > 1:
            raise self._unclear()
        return list(bodies)[-1]

    __enter__ = _holdfast.guarded(_enter, _undo_enter)
    __exit__ = _holdfast.guarded(_exit, _exit_anyway)

    # -- holding -----------------------------------------------------------------------------------

    @blocking
    def release(self, missing_ok: bool = False) -> Steps[None]:
        """Gives back this object's hold. NotHeld: there is none. LockLost: it was lost."""
        try:
            yield from self._current(to_change=True)._release()
        except NotHeld:
            if not missing_ok:
                raise

    def upgrade(self, timeout: float | None = None) -> bool:
        """Makes this object's shared hold exclusive, ahead of all who wait; its token changes.

        False: the time is up, and the shared hold is as it was. Deadlock, at once: another holder
        waits for an upgrade as well. NotHeld: there is no hold.
        """
        return self._current(to_change=True).upgrade(timeout)

    def downgrade(self) -> None:
        """Makes this object's hold shared, at once; its token stays. NotHeld: there is no hold."""
        self._current(to_change=True).downgrade()

    @property
    def held(self) -> bool:
        """This object has a grant that is certainly good now."""
        grant = self._meant()
        return grant is not None and grant.held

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
        state = "held" if any(grant.held for grant in self._unreleased()) else "not held"
        return f"<holdfast.Lock {self._name!r}, {self._mode}, {state}>"

    def _info(self) -> Steps[LockInfo]:
        self._check_process()
        with failures_about(self._name):
            return lock_info((yield from answer(self._session._cell._native.describe(self._name))))

    # -- whose grant is meant ----------------------------------------------------------------------

    def _unreleased(self) -> list[Grant]:
        """The newest first."""
        return [grant for grant in reversed(list(self._grants)) if grant._turns]

    def _own(self, agent: Agent) -> Grant | None:
        for grant in reversed(list(self._grants)):
            if grant._turns and grant._is_of(agent):
                return grant
        return None

    def _remember(self, agent: Agent, grant: Grant) -> None:
        if (runner := agent.runner()) is not None:
            self._last[runner] = grant

    def _meant(self, to_change: bool = False) -> Grant | None:
        """The grant that the caller means; it may be over. LockError: that could be another's."""
        if self._foreign:
            return None
        if self._bodies:
            # A generator's body keeps its grant, whichever agent resumes it.
            bodies = {body.grants[-1]: site for body, site in self._bodies.copy().items()}
            bodies = {grant: site for grant, site in bodies.items() if grant._turns}
            if bodies and (generator := enclosing_generator(list(bodies.values()))) is not None:
                return [grant for grant in bodies if bodies[grant] is generator][-1]
        agent = this_agent()
        if (own := self._own(agent)) is not None:
            return own
        # The caller may be a helper of the holder, or may have acquired through another task.
        grants, last = self._unreleased(), self._last.get(agent.runner())
        if len(grants) > 1:
            raise self._unclear()
        if last is None or last._turns:
            return grants[0] if grants else None
        # The caller has had a grant. It must not take its successor's for that one.
        was_lost = last._lost_reason is not None
        if not grants or (grants[0]._in_body and (was_lost or to_change)):
            return last
        # A helper that acquires for the caller, as in asyncio.wait_for(), has ended by now.
        had_helper = last._acquirer.has_ended() and not grants[0]._acquirer.has_ended()
        if was_lost and (last._is_of(agent) or had_helper):
            raise self._unclear()
        return grants[0]

    def _current(self, to_change: bool = False) -> Grant:
        self._check_process()
        grant = self._meant(to_change)
        if grant is None:
            raise NotHeld(f"{self._name!r} is not held through this object", lock=self._name)
        if not grant._turns:
            raise grant._why_over()
        return grant

    def _unclear(self) -> LockError:
        return LockError(
            f"more than one grant of {self._name!r} can be meant, and the caller might get "
            "another's: use release(), held and token of the grant that acquire() returned",
            code=InvalidArgument.code, lock=self._name)
