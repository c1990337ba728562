"""Turn: the lock on which the callers of a recipe queue.

The turn gives order and spares the cell a herd. No recipe is safe because of it: every change is a
guarded transaction. So waiters may go around a holder that stalls, such as a task whose loop is
blocked while its lease is renewed. They then queue on the next lock: TURN.2, TURN.3 and so on.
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

# A holder has stalled if two looks, this many seconds apart, find it there and its work undone.
_PATIENCE = 1.0
_LONGEST_PAUSE = 4.0  # between two looks while there is no work
_SHORTEST_WAIT = 0.05  # a free turn comes within it, and needs no look
_MOST_LOOKOUTS = 1024  # of one session


@dataclass
class Lookout:
    """What one session knows of a turn's holder. One of the session's waiters looks for all.

    It outlasts a call, so that many short waits find a stalled holder as one long wait does.
    """

    due: float  # of the next look
    pause: float = _PATIENCE
    suspect: int = 0  # the holder's token, if the last look found work
    has_stalled: bool = False


class Turn:
    """One caller's place. `has_work` says whether the holder has something to do; None: always."""

    def __init__(self, session: Session, lock: str,
                 has_work: Callable[[], Steps[object]] | None) -> None:
        self._session = session
        self._first_lock = lock
        self._has_work = has_work
        self._request = _holdfast.new_request()

    def around(self, steps: Steps[T]) -> Steps[T]:
        """Takes the steps, and passes on the turn that they have taken or waited for."""
        try:
            result = yield from steps
            yield from self._pass_on(None)
            return result
        except BaseException as raised:
            yield from self._pass_on(raised)
            raise

    def take(self, deadline: Deadline) -> Steps[bool]:
        """Only inside around(). False: the time is up."""
        with contextlib.suppress(LockDelay), failures_about(self._first_lock):
            while True:
                self._request.abandon()
                lock = yield from self._lock_in_use()
                self._request = _holdfast.new_request()
                # As an agent of its own: a turn is part of no deadlock.
                self._session._native.acquire(self._request, (lock, "exclusive", "", 0, 1, None, 0),
                                              wait_ns(deadline.left), _holdfast.new_agent())
                if (yield from self._is_answered(lock)):
                    if not self._request.answer.result():
                        return False
                    self._session._lookouts.pop(lock, None)
                    return True
        return False

    def _pass_on(self, raised: BaseException | None) -> Steps[None]:
        # The caller must get the result of its work, also if the turn was lost meanwhile.
        self._request.abandon()
        with failures_about():
            yield from cleanup(self._request.settled, raised)

    def _lock_in_use(self) -> Steps[str]:
        """The first of the locks whose holder has not stalled."""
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
        """Waits for the cell's answer. False: the holder has stalled."""
        while not (lookout := self._lookout(lock)).has_stalled:
            pause = min(max(lookout.due - time.monotonic(), _SHORTEST_WAIT), _PATIENCE)
            yield Wait(self._request.answer, wait_ns(pause))
            if self._request.answer.done:
                return True
            lookout = self._lookout(lock)
            if not lookout.has_stalled and time.monotonic() >= lookout.due:
                # A waiter outlasts an outage, as it does at any lock.
                with contextlib.suppress(Unavailable, Timeout, ResourceExhausted), failures_about():
                    yield from self._look(lock, lookout)
        return False

    def _lookout(self, lock: str) -> Lookout:
        lookouts: dict[str, Lookout] = self._session._lookouts
        if len(lookouts) > _MOST_LOOKOUTS:
            lookouts.pop(list(lookouts)[0], None)
        return lookouts.setdefault(lock, Lookout(time.monotonic() + _PATIENCE))

    def _look(self, lock: str, lookout: Lookout) -> Steps[None]:
        lookout.due = time.monotonic() + _LONGEST_PAUSE  # keeps the other waiters from looking too
        token = 0
        if self._has_work is None or (yield from self._has_work()):
            row = yield from answer(self._session._cell._native.describe(lock))
            token = row["holders"][0]["token"] if row["holders"] else 0
        lookout.has_stalled = token != 0 and token == lookout.suspect
        lookout.suspect = token
        lookout.pause = _PATIENCE if token else min(2 * lookout.pause, _LONGEST_PAUSE)
        lookout.due = time.monotonic() + lookout.pause
