"""The put-backs of Queue.get(). They need their session's lease, so its close() waits for them."""

from __future__ import annotations

import logging
import threading
from collections.abc import Iterable
from typing import Any

from holdfast import _holdfast
from holdfast._runtime.durations import Deadline, wait_ns
from holdfast._runtime.errors import LeaseLost
from holdfast._runtime.steps import CLEANUP_S, CLOSE_WAIT_S, Steps, Wait


class PutBack:
    """Undoes one removal of an entry, unless get() cancels it first."""

    def __init__(self, put_backs: PutBacks, queue: str, cleanup: _holdfast.Cleanup) -> None:
        self.queue = queue
        self.cleanup = cleanup
        self._put_backs = put_backs
        self._is_cancelled: dict[None, bool] = {}  # setdefault() makes the first decision final

    def send_change(self, compare: list[_holdfast.CompareRow],
                    then: list[_holdfast.OperationRow]) -> _holdfast.Pending[Any]:
        """Sends the removal. Raises LeaseLost if the session is closing."""
        with self._put_backs.mutex:  # or another thread's close() could miss the removal
            self._put_backs.add(self)
            return self.cleanup.send_change(compare, then)

    def cancel(self) -> None:
        """Raises LeaseLost if close() has already started the put-back."""
        if not self._is_cancelled.setdefault(None, True):
            raise _closed(self.queue)
        self._put_backs.discard(self)

    def start(self) -> bool:
        """Returns False if get() has cancelled it."""
        if self._is_cancelled.setdefault(None, False):
            return False
        self.cleanup.start()
        return True

    def has_failed(self) -> bool:
        try:
            self.cleanup.outcome.result()
        except _holdfast.Failure:
            return True
        return False


class PutBacks:
    """The put-backs of one session that may still be needed."""

    def __init__(self) -> None:
        self.mutex = threading.RLock()  # reentrant, because a signal handler may close the session
        self._open: set[PutBack] = set()
        self._is_closing = False

    def add(self, put_back: PutBack) -> None:
        self._open.difference_update(self._finished())
        self._open.add(put_back)
        if self._is_closing:
            self.discard(put_back)
            raise _closed(put_back.queue)

    def discard(self, put_back: PutBack) -> None:
        self._open.discard(put_back)

    def start_all(self) -> list[PutBack]:
        """Rejects further removals, and returns the put-backs that are now running."""
        with self.mutex:
            self._is_closing = True
            self._open.difference_update(self._finished())
            return [each for each in list(self._open) if each.start()]

    def _finished(self) -> list[PutBack]:
        return [each for each in list(self._open) if each.cleanup.outcome.done]


def finish_put_backs(sessions: Iterable[PutBacks], stops: bool) -> Steps[None]:
    """Puts back the entries that get() has removed but not returned. `stops` shortens the wait.

    This doesn't wait for the calls themselves, because the caller may have interrupted one.
    """
    running = [each for put_backs in sessions for each in put_backs.start_all()]
    try:
        yield from _wait(running, CLEANUP_S if stops else CLOSE_WAIT_S)
    except BaseException as raised:
        if not stops and not isinstance(raised, GeneratorExit):
            yield from _wait(running, CLEANUP_S)
        raise
    finally:
        for each in running:
            if not each.cleanup.outcome.done or each.has_failed():
                logging.getLogger("holdfast").warning(
                    "queue %r may have lost an entry: the session was closed during a get(), and "
                    "the cell didn't confirm that the entry was put back", each.queue)


def _wait(running: list[PutBack], seconds: float) -> Steps[None]:
    deadline = Deadline(seconds)
    for each in running:
        yield Wait(each.cleanup.outcome, wait_ns(deadline.left))


def _closed(queue: str) -> LeaseLost:
    return LeaseLost(f"the session was closed during a get() from the queue {queue!r}")
