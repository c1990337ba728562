"""Grant represents one hold of a lock. Leaving releases it at the end of a `with` block.

No mutex guards a grant's state, because a signal handler may release the grant. Each change is a
single dict operation, and can safely be repeated after an interruption.
"""

from __future__ import annotations

import contextlib
from typing import TYPE_CHECKING, Any, Literal

from holdfast import _holdfast
from holdfast._locks.attempt import Attempt
from holdfast._locks.modes import Mode, check_mode
from holdfast._locks.origin import Origin
from holdfast._locks.whose import Claim, Claims
from holdfast._runtime.agent import Agent, this_agent
from holdfast._runtime.durations import Duration, wait_ns
from holdfast._runtime.entering import entering
from holdfast._runtime.errors import (
    Error,
    InvalidArgument,
    LockLost,
    NotHeld,
    failures_about,
    with_cause,
)
from holdfast._runtime.events import Loss
from holdfast._runtime.keys import Bytes
from holdfast._runtime.steps import (
    Steps,
    Wait,
    answer,
    blocking,
    confirmed,
    confirmed_soon,
    is_stop,
    is_stopping,
    run,
)

if TYPE_CHECKING:
    from collections.abc import Callable
    from concurrent.futures import Future
    from types import TracebackType


class Grant(Claim):
    """One hold of a lock, until it is released or lost, or its session ends. Always truthy."""

    _is_shutting_down: Callable[[], bool] | None = None  # set by lead()
    _publish: Callable[[Grant, str, Bytes], Steps[None]] | None = None  # set by register()
    _was_told_to_stop = False

    def __init__(self, attempt: Attempt[Grant], native: _holdfast.Grant, lock: str,
                 through: Claims[Grant] | None = None) -> None:
        super().__init__(native, lock, attempt.agent, attempt.asker, through)
        self._holdings = attempt.holdings
        self._released: _holdfast.Pending[None] = _holdfast.new_pending()
        self._conversion: Attempt[Grant] | None = None  # the most recent conversion
        self._losses: dict[None, Loss] = {}  # at most one
        self._earlier_suspensions = self._holdings._count_suspensions()
        attempt.grants.append(self)
        origin = Origin(attempt.for_body, attempt.asked_in)
        self._add_turn(attempt.turn, origin, attempt.agent)
        self._holdings._keep(self)
        if through is not None:
            through.on_granted(self, attempt.agent, attempt.asker, origin)

    @property
    def lock(self) -> str:
        """The lock's name."""
        self._check_process()
        return self._lock

    @property
    def token(self) -> int:
        """The fencing token, which is greater than that of any earlier conflicting grant.

        After an interrupted upgrade, this waits until the cell reports the outcome.
        """
        self._know_outcome()
        return self._native.token

    # Mode lets a fence accept the result. Any keeps code valid that treats it as any str.
    @property
    def mode(self) -> Mode | Any:
        self._know_outcome()
        return self._native.mode

    @property
    def permit_numbers(self) -> tuple[int, ...]:
        """The numbers of this hold's semaphore permits, counted from 0. No other hold shares them.

        Empty for a lock, and in a cell below feature level 5.
        """
        self._check_process()
        self._is_numbered = True
        return tuple(self._native.permit_numbers)

    @property
    def held(self) -> bool:
        """Whether the lock is guaranteed to be held now, according to the local deadline."""
        return self._native.held

    @property
    def should_stop(self) -> bool:
        """True once the lock isn't held, or the Cell.lead() that passed this grant shuts down.

        Unlike `not held`, it stays true if a suspended session resumes.
        """
        if (not self.held or self._holdings._count_suspensions() != self._earlier_suspensions
                or (self._is_shutting_down is not None and self._is_shutting_down())):
            self._was_told_to_stop = True
        return self._was_told_to_stop

    @property
    def deadline(self) -> float:
        """The CLOCK_BOOTTIME time until which it is guaranteed to be held. Renewals extend it."""
        self._check_process()
        return self._native.deadline

    @property
    def remaining(self) -> float:
        """The seconds left until the deadline, or 0 if the lock is not held."""
        self._check_process()
        return self._native.remaining

    @property
    def lost(self) -> Future[Error]:
        """A future whose result is the reason for the loss, as an exception object.

        A release cancels the future. Future.cancel() has no effect on it.
        """
        return self._loss()

    @blocking
    def wait_held(self, timeout: Duration | None = None) -> Steps[bool]:
        """Returns True once the grant is held: immediately, or when its suspended session resumes.

        Returns False on timeout. Raises LockLost if it is lost, and NotHeld if it was released.
        """
        self._check_process()
        return (yield from self._wait_held(wait_ns(timeout)))

    def guard(self) -> tuple[Literal["holds"], str, Literal["=="], int]:
        """A condition for Cell.txn() and Cell.put(): the cell still considers this grant held."""
        return "holds", self._lock, "==", self.token

    @blocking
    def publish(self, key: str, value: Bytes) -> Steps[None]:
        """Sets a key that the cell deletes when this term of Cell.register() is over.

        Publishes take effect in order, at most once, and only while the lock is held. Each is
        retried until the grant is released or lost, even if its caller is interrupted. After
        LockLost or NotHeld, it may have been applied.
        """
        self._check_process()
        if self._publish is None:
            raise InvalidArgument("only the grant of Cell.register() can publish: use that, or "
                                  "cell.put(key, value, lease=session, guard=grant)",
                                  lock=self._lock)
        yield from self._publish(self, key, value)

    @blocking
    def release(self) -> Steps[None]:
        """Releases the lock. Raises NotHeld if it was already released, or LockLost if lost."""
        yield from self._release()

    def hand_over(self) -> Grant:
        """Declares that another thread or task will release this grant, and returns the grant.

        The caller may then wait for the lock again. The receiver owns the grant once it enters
        `with grant:`.
        """
        self._check_process()
        self._give_to(None)
        return self

    def convert(self, mode: Mode, timeout: Duration | None = None) -> bool:
        """Changes the hold's mode without releasing it.

        A conversion to a weaker mode is immediate, and keeps the token. Any other waits until no
        other hold conflicts, goes ahead of all waiters, and gets a new token. Returns False on
        timeout, with the hold unchanged. Raises Deadlock at once if another holder is also waiting
        for an upgrade.
        """
        return run(self._convert(mode, timeout, this_agent()))

    def upgrade(self, timeout: Duration | None = None) -> bool:
        """Converts the hold to exclusive mode. See convert()."""
        return self.convert("exclusive", timeout)

    def downgrade(self) -> None:
        """Converts the hold to shared mode. See convert()."""
        self.convert("shared")

    def _enter(self, note: list[Leaving]) -> Grant:
        run(self._outlast_suspension())
        self._enter_body(this_agent())
        return self

    def _exit(self, note: list[Leaving], exc_type: type[BaseException] | None,
              exc: BaseException | None, traceback: TracebackType | None) -> None:
        run(self._leaving(note).steps(exc))

    def _exit_anyway(self, note: list[Leaving]) -> None:
        self._leaving(note).finish_quietly()

    def _leaving(self, note: list[Leaving]) -> Leaving:
        if not note:
            note.append(Leaving(self))
        return note[0]

    __enter__ = entering(_enter, _exit_anyway)
    __exit__ = _holdfast.guarded(_exit, _exit_anyway)

    def __repr__(self) -> str:
        state = "held" if self.held else "over" if self._native.over else "suspended"
        return f"<holdfast.Grant of {self._lock!r} with token {self._native.token}, {state}>"

    def _wait_held(self, limit_ns: int | None) -> Steps[bool]:
        if self.held:
            return True
        with failures_about(self._lock, self._native.token):
            return (yield from answer(self._native.wait_held(limit_ns), Wait))

    def _outlast_suspension(self) -> Steps[None]:
        """Waits while the session is suspended. Afterwards the grant is held, released or lost."""
        if not self._native.over:
            with contextlib.suppress(NotHeld):
                yield from self._wait_held(None)

    def _enter_body(self, agent: Agent) -> None:
        """Starts a `with grant:` block. Raises if the block would run without the lock."""
        self._check_process()
        turn = self._newest_turn()
        if turn is None or self._holdings._ends[:1] == [None]:
            raise self._why_over()
        if not self.held:
            raise self._lost_error()
        if not self._is_callers(agent):
            self._give_to(agent)
        self._add_turn(turn, Origin(in_body=True), agent)

    # -- converting --------------------------------------------------------------------------------

    def _convert(self, mode: Mode, timeout: Duration | None, agent: Agent) -> Steps[bool]:
        self._check_process()
        check_mode(mode)
        limit = wait_ns(timeout)
        attempt: Attempt[Grant] = Attempt(self._holdings, agent)

        def steps() -> Steps[bool]:
            if (outcome := self._unknown_outcome()) is not None:
                yield from answer(outcome, Wait)
            self._conversion = attempt
            return bool((yield from attempt.ask(
                lambda request: self._native.convert(request, mode, limit, agent.waiter),
                lock=self._lock, token=self._native.token)))

        return attempt.or_nothing(steps())

    def _unknown_outcome(self) -> _holdfast.Pending[None] | None:
        """If an interrupted conversion may still succeed, returns what to wait on to find out."""
        self._check_process()
        last = self._conversion
        if last is None or not last.is_undone or last.request.settled.done:
            return None
        return last.request.settled

    def _know_outcome(self) -> None:
        if (outcome := self._unknown_outcome()) is not None:
            run(answer(outcome))

    # -- releasing ---------------------------------------------------------------------------------

    def _newest_turn(self) -> object | None:
        turns = list(self._turns)
        return turns[-1] if turns else None

    def _leave(self, turn: object) -> bool:
        """Removes one acquire, and releases after the last. Returns False if `turn` wasn't held."""
        if self._foreign:
            return False
        try:
            return self._turns.pop(turn, None) is not None
        finally:
            if not self._turns:
                self._native.release(self._released)
                self._holdings._forget(self._native)
                if (claims := self._claims()) is not None:
                    claims.on_released(self)

    def _release(self) -> Steps[None]:
        self._check_process()
        if not self._begin_release():
            raise self._why_over()
        yield from self._confirm()

    def _begin_release(self) -> bool:
        self._note_releaser()
        return self._leave(self._newest_turn())

    def _note_releaser(self) -> None:
        if self._turns and (claims := self._claims()) is not None:
            claims.on_releasing(self)

    def _lost_error(self) -> LockLost:
        cause = self._native.loss_cause()
        if cause or self._lost_reason is None:
            message = with_cause(f"{self._lock!r} was lost", cause)
        else:
            message = f"this grant was lost earlier: {self._lost_reason}"  # that names the lock
        return LockLost(message, lock=self._lock, token=self._native.token)

    def _why_over(self) -> NotHeld:
        """Returns the error for a grant that was already released."""
        if self._lost_reason is not None:
            return self._lost_error()
        return NotHeld(f"{self._lock!r} was released already", lock=self._lock,
                       token=self._native.token)

    def _confirm(self, stops: bool | None = None) -> Steps[None]:
        """After _leave(), waits for the release and raises its error. `stops` limits the wait."""
        stops = is_stopping() if stops is None else stops
        if self._turns:
            if not stops:
                yield from self._outlast_suspension()
            if self._native.over:
                raise self._lost_error()
            return
        try:
            with failures_about(self._lock, self._native.token):
                yield from confirmed_soon(self._released) if stops else confirmed(self._released)
        except LockLost as lost:
            # If the hold was lost but its session wasn't, the library may learn of that only now.
            self._lost_reason = lost
            raise
        finally:
            for loss in list(self._losses.values()):
                loss.settle(self._lost_reason)

    def _loss(self) -> Loss:
        self._check_process()
        if self._turns:
            self._holdings._cell._events.start()
        fresh = Loss(self._lock)
        loss = self._losses.setdefault(None, fresh)
        if loss is fresh and self._turns:
            self._holdings._tell_loss(self._native, loss)
        if not self._turns and loss is fresh:
            loss.settle(self._lost_reason)
        return loss


class Leaving:
    """The exit from a `with` block. It undoes exactly one acquire, even if it is restarted."""

    def __init__(self, grant: Grant | None, bodies: dict[Attempt[Grant], object] | None = None,
                 body: Attempt[Grant] | None = None) -> None:
        self._grant = grant
        # None if the block has already released the grant.
        self._turn = None if grant is None or grant._foreign else grant._newest_turn()
        if grant is not None and self._turn and body is not None and body.turn in grant._turns:
            self._turn = body.turn  # a later acquire by a generator may outlive this one
        self._bodies: dict[Any, object] = {} if bodies is None else bodies
        self._body = body
        self._is_awaited = False

    def steps(self, raised: BaseException | None, is_interrupted: bool = False) -> Steps[None]:
        """`raised` is the block's exception, if any. It takes precedence over a failed release."""
        self._bodies.pop(self._body, None)
        if self._grant is None or self._turn is None:
            return
        is_suspended = not self._grant.held and not self._grant._native.over
        self._grant._note_releaser()
        self._grant._leave(self._turn)
        if self._is_awaited:
            return
        self._is_awaited = True
        stops = is_interrupted or is_stop(raised)
        if stops and is_suspended:
            return
        try:
            yield from self._grant._confirm(stops)
        except Error as error:
            # NotHeld only means that the block closed the session, so it is ignored.
            if raised is None and type(error) is not NotHeld:
                raise

    def finish_quietly(self) -> None:
        with contextlib.suppress(Error):
            run(self.steps(None, is_interrupted=True))
