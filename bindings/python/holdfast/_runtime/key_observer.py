"""KeyObserver: the whole list of keys under a prefix, built from the changes of a mirror."""

from __future__ import annotations

import bisect
import operator
import threading

from holdfast import _holdfast
from holdfast._runtime.durations import Deadline, Duration, wait_ns
from holdfast._runtime.errors import failures_about
from holdfast._runtime.keys import KeyValue, key_value
from holdfast._runtime.steps import Steps, Wait, blocking
from holdfast._runtime.watch import Stream

_Changes = list["_holdfast.ChangeRow"]
_name_of = operator.attrgetter("key")


class KeyObserver(Stream[_holdfast.KeyObserver]):
    """Created by Cell.observe_keys(). An iterator over sorted lists of KeyValue, the current one
    first. It ends when it or its Cell is closed, which another thread may do.
    """

    def __init__(self, cell: object, native: _holdfast.KeyObserver) -> None:
        super().__init__(cell, native)
        self._keys: list[KeyValue] = []
        # It keeps its changes until they are merged, so an interruption can't lose any.
        self._changes: _holdfast.Pending[_Changes | None] = _holdfast.new_pending()
        self._mutex = threading.RLock()
        self._is_closed = False

    @blocking
    def next(self, timeout: Duration | None = None) -> Steps[list[KeyValue] | None]:
        """Returns the next list, or None on timeout or if the observer is closed."""
        self._check_process()
        deadline = Deadline(timeout)
        with failures_about():
            while not self._is_closed:
                with self._mutex:
                    changes = self._changes
                    self._native.read(changes)
                    if changes.done:
                        return self._apply(changes.result())
                if (left := deadline.left) == 0:
                    break
                yield Wait(changes, wait_ns(left))
        return None

    def close(self) -> None:
        """Ends the iteration, also of another thread. It is idempotent."""
        super().close()
        self._is_closed = True

    def __next__(self) -> list[KeyValue]:
        keys = self.next()
        if keys is None:
            raise StopIteration
        return keys

    def _apply(self, changes: _Changes | None) -> list[KeyValue] | None:
        if changes is None:
            return None
        self._keys = _merged(self._keys, changes)
        self._changes = _holdfast.new_pending()
        return self._keys.copy()


def _merged(keys: list[KeyValue], changes: _Changes) -> list[KeyValue]:
    """Both arguments are sorted. Code points sort as the cell's UTF-8 bytes do."""
    merged: list[KeyValue] = []
    start = 0
    for name, row in changes:
        end = bisect.bisect_left(keys, name, start, key=_name_of)
        merged += keys[start:end]
        start = end + 1 if end < len(keys) and keys[end].key == name else end
        if row is not None:
            merged.append(key_value(row))
    merged += keys[start:]
    return merged
