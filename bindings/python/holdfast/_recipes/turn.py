"""Turn: the lock on which the callers of a recipe queue.

The turn orders callers and prevents a thundering herd. Safety doesn't depend on it, because every
change is a guarded transaction. So waiters may bypass a stalled holder, such as a task whose loop
is blocked while its lease is still renewed. They then queue on the next lock: TURN.2, TURN.3, etc.
"""

from __future__ import annotations

import contextlib
import itertools
import time
from collections.abc import Callable
from dataclasses import dataclass

from holdfast import _holdfast
from holdfast._recipes.host import Session
from holdfast._runtime.durations import Deadline, wait_ns
from holdfast._runtime.errors import (
    LockDelay,
    ResourceExhausted,
    Timeout,
    Unavailable,
    failures_about,
)
from holdfast._runtime.steps import Steps, T, Wait, answer, cleanup

# A holder has stalled if it has the turn and pending work at two checks this many seconds apart.
_PATIENCE = 1.0
_LONGEST_PAUSE = 4.0  # seconds between checks while there is no work
_SHORTEST_WAIT = 0.05  # seconds; lets a free turn be granted before any check is made
_MOST_LOOKOUTS = 1024  # per session


@dataclass
class Lookout:
    """A session's view of whether a turn's holder has stalled. One waiter checks for all.

    It outlives a call, so that many short waits detect a stalled holder just as one long wait does.
    """

    due: float  # when the next check is due
    pause: float = _PATIENCE
    suspect: int = 0  # the holder's token, if the last check found pending work
    has_stalled: bool = False


class Turn:
    """One caller's place in line. `has_work` checks for pending work; None: there always is."""

    def __init__(self, session: Session, lock: str,
                 has_work: Callable[[], Steps[object]] | None) -> None:
        self._session = session
        self._first_lock = lock
        self._has_work = has_work
        self._request = _holdfast.new_request()

    def around(self, steps: Steps[T]) -> Steps[T]:
        """Runs the steps, and then releases the turn or cancels the wait for it."""
        try:
            result = yield from steps
            yield from self._pass_on(None)
            return result
        except BaseException as raised:
            yield from self._pass_on(raised)
            raise

    def take(self, deadline: Deadline) -> Steps[bool]:
        """Waits for the turn, and returns False on timeout. Call it only inside around()."""
        with contextlib.suppress(LockDelay), failures_about(self._first_lock):
            while True:
                self._request.abandon()
                lock = yield from self._lock_in_use()
                self._request = _holdfast.new_request()
                # Use a new agent number, so that a turn is never part of a deadlock cycle.
                self._session._native.acquire(self._request, (lock, "exclusive", "", 0, 1, None, 0),
                                              wait_ns(deadline.left), _holdfast.new_agent())
                if (yield from self._is_answered(lock)):
                    if not self._request.answer.result():
                        return False
                    self._session._lookouts.pop(lock, None)
                    return True
        return False

    def _pass_on(self, raised: BaseException | None) -> Steps[None]:
        # Ignore the release's errors: the caller must get its result even if the turn was lost.
        self._request.abandon()
        with failures_about():
            yield from cleanup(self._request.settled, raised)

    def _lock_in_use(self) -> Steps[str]:
        """Returns the name of the first lock whose holder has not stalled."""
        lock, lookouts = self._first_lock, self._session._lookouts
        for number in itertools.count(2):
            lookout = lookouts.get(lock)
            if lookout is None or not lookout.has_stalled:
                break
            if not (yield from answer(self._session._cell._native.verify(lock, lookout.suspect))):
                lookouts.pop(lock, None)
                break
            lock = f"{self._first_lock}.{number}"
        return lock

    def _is_answered(self, lock: str) -> Steps[bool]:
        """Waits for the response to the acquire. Returns False if the holder has stalled."""
        while not (lookout := self._lookout(lock)).has_stalled:
            pause = min(max(lookout.due - time.monotonic(), _SHORTEST_WAIT), _PATIENCE)
            yield Wait(self._request.answer, wait_ns(pause))
            if self._request.answer.done:
                return True
            lookout = self._lookout(lock)
            if not lookout.has_stalled and time.monotonic() >= lookout.due:
                # Ignore a failed check: a waiter must survive an outage, as with any lock.
                with contextlib.suppress(Unavailable, Timeout, ResourceExhausted), failures_about():
                    yield from self._look(lock, lookout)
        return False

    def _lookout(self, lock: str) -> Lookout:
        lookouts: dict[str, Lookout] = self._session._lookouts
        if len(lookouts) > _MOST_LOOKOUTS:
            lookouts.pop(list(lookouts)[0], None)
        return lookouts.setdefault(lock, Lookout(time.monotonic() + _PATIENCE))

    def _look(self, lock: str, lookout: Lookout) -> Steps[None]:
        lookout.due = time.monotonic() + _LONGEST_PAUSE  # keeps other waiters from checking too
        token = 0
        if self._has_work is None or (yield from self._has_work()):
            row = yield from answer(self._session._cell._native.describe(lock))
            token = row["holders"][0]["token"] if row["holders"] else 0
        lookout.has_stalled = token != 0 and token == lookout.suspect
        lookout.suspect = token
        lookout.pause = _PATIENCE if token else min(2 * lookout.pause, _LONGEST_PAUSE)
        lookout.due = time.monotonic() + lookout.pause
