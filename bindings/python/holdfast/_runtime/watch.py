"""Watch: events as they happen. Observer: leaders as they come and go."""

from __future__ import annotations

import time
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Generic, TypeVar

from holdfast import _holdfast
from holdfast._runtime.durations import Duration, wait_ns
from holdfast._runtime.errors import failures_about
from holdfast._runtime.process import ProcessBound
from holdfast._runtime.steps import Steps, T, Wait, blocking, run
from holdfast._runtime.values import Event, Leader, event, leader

if TYPE_CHECKING:
    from types import TracebackType

Native = TypeVar("Native", _holdfast.Watch, _holdfast.Observer, _holdfast.KeyObserver)
Self = TypeVar("Self", bound="Stream[Any]")


class Stream(ProcessBound, Generic[Native]):
    """The base of the iterators that follow a cell until they are closed."""

    def __init__(self, cell: object, native: Native) -> None:
        super().__init__()
        self._cell = cell  # kept open as long as somebody watches
        self._native: Native = native

    def close(self) -> None:
        """Ends the iteration, also of another thread. It is idempotent."""
        self._check_process()
        self._native.close()

    def __iter__(self: Self) -> Self:
        return self

    def __enter__(self: Self) -> Self:
        return self

    def __exit__(self, exc_type: type[BaseException] | None, exc: BaseException | None,
                 traceback: TracebackType | None) -> None:
        if not self._foreign:
            self.close()


class Watch(Stream[_holdfast.Watch]):
    """Made by Cell.watch(). An iterator over events: each once and in order, over reconnections and
    changes of leaders, until it is closed, which another thread may do.
    """

    @property
    def revision(self) -> int:
        """Everything through this revision has been told: go on after it with another watch."""
        self._check_process()
        return self._native.revision

    @blocking
    def next(self, timeout: Duration | None = None) -> Steps[Event | None]:
        """The next event; None: none came in time, or the watch is closed.

        Compacted: this reader fell so far behind that the history doesn't reach back to it, or the
        cell was restored or replaced. Open a new watch, and then read the current state.
        """
        self._check_process()
        row = yield from _take(self._native, self._native.take, wait_ns(timeout))
        return None if row is None else event(row)

    def __next__(self) -> Event:
        found = self.next()
        if found is None:
            raise StopIteration
        return found


class Observer(Stream[_holdfast.Observer]):
    """Made by Election.observe(). An iterator over leaders, the present one first; None is a
    vacancy. The same leader comes again when it proclaims another value.
    """

    def __next__(self) -> Leader | None:
        term = run(self._next_term())
        if term is None:
            raise StopIteration
        return leader(term[0])

    def _next_term(self) -> Steps[tuple[_holdfast.ResultRow | None] | None]:
        self._check_process()
        return _take(self._native, self._native.take, None)


def _take(source: _holdfast.Watch | _holdfast.Observer, take: Callable[[], T | None],
          limit_ns: int | None) -> Steps[T | None]:
    """None: nothing came in time, or the source is closed."""
    began = time.monotonic_ns()
    with failures_about():
        while True:
            was_closed = source.closed  # first: take() then raises the error that closed it
            left = None if limit_ns is None else limit_ns - (time.monotonic_ns() - began)
            row = take()
            if row is not None or was_closed or (left is not None and left <= 0):
                return row
            yield Wait(source.ready(), left)
