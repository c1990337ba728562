"""The thread that tells Python of jeopardy, suspension and loss.

The cell's own thread never touches Python: a program that keeps the GIL for long must not hold up
renewals, nor may a callback. It leaves its news in a queue of C++, and this thread fetches it.
"""

from __future__ import annotations

import contextlib
import functools
import itertools
import logging
import sys
import weakref
from collections.abc import Callable, Generator, MutableMapping
from concurrent.futures import Future, InvalidStateError
from typing import TYPE_CHECKING, Any, Protocol, cast

from holdfast import _holdfast
from holdfast._runtime import green
from holdfast._runtime.errors import (
    Error,
    Forked,
    LeaseLost,
    ResourceExhausted,
    failures_about,
    from_native,
)
from holdfast._runtime.steps import answer, run

if TYPE_CHECKING:
    from asyncio import AbstractEventLoop

_log = logging.getLogger("holdfast")


class Loss(Future[Error]):
    """Tells of the loss of one hold: with its reason, or is cancelled where there was none.

    By that alone. Whoever only gives up waiting for it, as asyncio.wait_for() does, and cancels it,
    takes it from nobody else.
    """

    def __init__(self, lock: str) -> None:
        super().__init__()
        self._lock_name = lock
        self._in_loops: dict[Callable[[Loss], object], AbstractEventLoop] = {}
        self._notifier: dict[None, object] = {}
        super().add_done_callback(lambda loss: cast(Loss, loss)._call_in_loops())

    def cancel(self) -> bool:
        return False

    def add_done_callback(self, fn: Callable[[Future[Error]], object]) -> None:
        """The thread that settles the future calls `fn`, as with every concurrent future."""
        # The callback of asyncio.wait() works only in its loop.
        if getattr(fn, "__module__", None) == "asyncio.tasks":
            self._add_in_loop(fn)
        else:
            super().add_done_callback(fn)

    def remove_done_callback(self, fn: Callable[[Future[Error]], object]) -> int:
        """For asyncio.wait(). Other callbacks can't be removed from a concurrent future."""
        return 0 if self._in_loops.pop(fn, None) is None else 1

    def __await__(self) -> Generator[Any, None, Error]:
        woken = sys.modules["asyncio"].get_running_loop().create_future()

        def wake(loss: Future[Error]) -> None:
            if not woken.done():
                woken.set_result(None)

        try:
            self._add_in_loop(wake)
            yield from woken
        finally:
            self.remove_done_callback(wake)
        if self.cancelled():
            raise sys.modules["asyncio"].CancelledError
        return self.result()

    def _add_in_loop(self, fn: Callable[[Loss], object]) -> None:
        self._in_loops[fn] = sys.modules["asyncio"].get_running_loop()
        if self.done():
            self._call_in_loops()

    def _call_in_loops(self) -> None:
        for fn in list(self._in_loops):
            if (loop := self._in_loops.pop(fn, None)) is not None:
                with contextlib.suppress(RuntimeError):  # the loop is closed, with its waiter
                    loop.call_soon_threadsafe(fn, self)

    def settle(self, reason: Error | None) -> None:
        """Of several words the first one counts."""
        if reason is None:
            # concurrent.futures.wait() wakes only at the second step, which must be taken once.
            word = object()
            if super().cancel() and self._notifier.setdefault(None, word) is word:
                self.set_running_or_notify_cancel()
            return
        if isinstance(reason, LeaseLost) and reason.lock is None:
            # All grants of a session share its error, so each needs a copy with its own name.
            reason = LeaseLost(f"lost lock {self._lock_name!r}: {reason}", code=reason.code,
                               lock=self._lock_name)
        with contextlib.suppress(InvalidStateError):
            self.set_result(reason)

    # -- as a listener: an administrator took this hold away, and the session lives on

    def _on_lost(self, reason: Error) -> None:
        self.settle(reason)

    def _on_news(self, kind: str, seconds_left: float) -> None:
        pass


class Listener(Protocol):
    """A session, or the loss of one hold. Both are called on this thread."""

    def _on_news(self, kind: str, seconds_left: float) -> None:
        """The kinds: jeopardy, suspended and resumed."""

    def _on_lost(self, reason: Error) -> None: ...


class Events:
    """Of one cell: one slow callback holds up the others of its cell only."""

    def __init__(self) -> None:
        self.queue = _holdfast.new_events()
        # Weak: callbacks alone keep no session alive.
        self._listeners: MutableMapping[int, Listener] = weakref.WeakValueDictionary()
        self._keys = itertools.count(1)
        self._teller: dict[None, object] = {}  # at most one

    def register(self, listener: Listener) -> int:
        """The key under which the queue's events are this listener's."""
        key = next(self._keys)
        self._listeners[key] = listener
        return key

    def start(self) -> None:
        """From now on listeners are told, also of what has happened already."""
        if self._teller:
            return
        # A daemon: whoever forgets to close a session can still exit.
        thread = green.thread_or_greenlet(functools.partial(_tell, self.queue, self._listeners),
                                          "holdfast-events")
        if self._teller.setdefault(None, thread) is not thread:
            return
        try:
            thread.start()
        except RuntimeError as error:
            self._teller.clear()
            raise ResourceExhausted("can't start Holdfast's event thread: this process may start "
                                    "no more threads (ulimit -u)") from error

    def close(self) -> None:
        self.queue.close()


def _next(queue: _holdfast.Events) -> _holdfast.NewsRow | None:
    try:
        with failures_about():
            return run(answer(queue.next()))
    except Forked:  # under gevent this thread is a greenlet, and so a child has it too
        return None


def _tell(queue: _holdfast.Events, listeners: MutableMapping[int, Listener]) -> None:
    while (event := _next(queue)) is not None:
        key, kind, seconds_left, reason = event
        listener = listeners.get(key)
        if listener is None:
            continue
        try:
            if reason is not None:
                listener._on_lost(from_native(reason))
            else:
                listener._on_news(kind, seconds_left)
        except Exception:
            _log.exception("a session callback raised an exception")
        del listener  # or it would live until the next event
