"""Lock: a name to be acquired, and the grants that have come through this object."""

from __future__ import annotations

from typing import TYPE_CHECKING, Literal

from holdfast import _holdfast
from holdfast._agent import Agent, this_agent
from holdfast._attempt import Attempt
from holdfast._durations import wait_ns
from holdfast._errors import (
    AlreadyHeld,
    InvalidArgument,
    LockLost,
    LockTimeout,
    NotHeld,
    failures_about,
)
from holdfast._grant import Grant, Leaving
from holdfast._modes import Mode, check_mode
from holdfast._process import ProcessBound
from holdfast._steps import Steps, answer, blocking, run
from holdfast._values import LockInfo, lock_info

if TYPE_CHECKING:
    from types import TracebackType

    from holdfast._session import Session

__all__ = ["Grant", "Lock", "Mode", "check_mode"]


class Lock(ProcessBound):
    """Made by Session.lock(). Threads, tasks and greenlets may share it.

    Each of them has its own place in the cell's queue, and its own grant. release(), held, token
    and the like mean the caller's grant, or else the newest.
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
        # As in Grant, no mutex guards these. The dicts are sets that keep their order.
        self._waits: set[_holdfast.Request] = set()
        self._grants: dict[Grant, None] = {}  # until they are released
        self._bodies: dict[Attempt, None] = {}  # of the `with` statements that have not ended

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
        return Grant(attempt, natives[0], self._name, self)

    # -- with --------------------------------------------------------------------------------------

    def _enter_body(self, attempt: Attempt) -> Steps[Grant]:
        self._check_process()
        try:
            grant = yield from self._obtain(attempt, wait_ns(self._timeout))
            if grant is None:
                raise LockTimeout(f"{self._name!r} was not acquired within {self._timeout} s",
                                  lock=self._name)
            grant._in_body = True
            self._bodies[attempt] = None
            return grant
        except BaseException:
            self._bodies.pop(attempt, None)
            raise

    def _enter(self, note: list[Attempt]) -> Grant:
        attempt = Attempt(self._session, this_agent())
        note.append(attempt)
        return run(attempt.or_nothing(self._enter_body(attempt)))

    def _undo_enter(self, note: list[Attempt]) -> None:
        for attempt in note:
            attempt.undo()
            self._bodies.pop(attempt, None)

    def _exit(self, note: list[Leaving], exc_type: type[BaseException] | None,
              exc: BaseException | None, traceback: TracebackType | None) -> None:
        run(self._leaving(note).steps(exc))

    def _exit_anyway(self, note: list[Leaving]) -> None:
        self._leaving(note).finish_quietly()

    def _leaving(self, note: list[Leaving]) -> Leaving:
        """Of the caller's body. Its grant need not be the newest: the body may have released its
        own, and another thread may hold one by now."""
        if not note:
            owner = this_agent().owner
            bodies = list(self._bodies)
            # A generator's `with` may be left by another thread than entered it.
            bodies = [body for body in bodies if body.agent.owner == owner] or bodies
            if bodies:
                note.append(Leaving(bodies[-1].grants[-1], self._bodies, bodies[-1]))
            else:
                note.append(Leaving(self._meant()))
        return note[0]

    __enter__ = _holdfast.guarded(_enter, _undo_enter)
    __exit__ = _holdfast.guarded(_exit, _exit_anyway)

    # -- holding -----------------------------------------------------------------------------------

    @blocking
    def release(self, missing_ok: bool = False) -> Steps[None]:
        """Gives back this object's hold. NotHeld: there is none. LockLost: it was lost."""
        try:
            yield from self._current()._release()
        except NotHeld:
            if not missing_ok:
                raise

    def upgrade(self, timeout: float | None = None) -> bool:
        """Makes this object's shared hold exclusive, ahead of all who wait; its token changes.

        False: the time is up, and the shared hold is as it was. Deadlock, at once: another holder
        waits for an upgrade as well. NotHeld: there is no hold.
        """
        return self._current().upgrade(timeout)

    def downgrade(self) -> None:
        """Makes this object's hold shared, at once; its token stays. NotHeld: there is no hold."""
        self._current().downgrade()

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
        state = "held" if self.held else "not held"
        return f"<holdfast.Lock {self._name!r}, {self._mode}, {state}>"

    def _info(self) -> Steps[LockInfo]:
        self._check_process()
        with failures_about(self._name):
            return lock_info((yield from answer(self._session._cell._native.describe(self._name))))

    def _unreleased(self) -> list[Grant]:
        """The newest first."""
        return [grant for grant in reversed(list(self._grants)) if grant._turns]

    def _own(self, agent: Agent) -> Grant | None:
        own = [grant for grant in self._unreleased() if grant._is_of(agent)]
        return own[0] if own else None

    def _meant(self) -> Grant | None:
        """The caller's grant, or else the newest."""
        grants = self._unreleased()
        if len(grants) > 1:
            return self._own(this_agent()) or grants[0]
        return grants[0] if grants else None

    def _current(self) -> Grant:
        self._check_process()
        grant = self._meant()
        if grant is None:
            raise NotHeld(f"{self._name!r} is not held through this object", lock=self._name)
        return grant
