"""Counter: a shared integer."""

from __future__ import annotations

from holdfast._recipes.base import Recipe, unchanged, whole_number
from holdfast._recipes.turn import Turn
from holdfast._runtime.durations import Deadline
from holdfast._runtime.errors import InvalidArgument
from holdfast._runtime.keys import KeyValue
from holdfast._runtime.steps import Steps, blocking


class Counter(Recipe):
    """Created by Session.counter(). An integer that starts at 0 and outlives all sessions.

    >>> counter = session.counter("invoices")
    >>> counter.add(), counter.add(10), counter.add(-1), counter.get()
    (1, 11, 10, 10)
    """

    # The key "value" stores the number in decimal.
    _kind = "counter"

    @blocking
    def get(self) -> Steps[int]:
        """Returns the current value."""
        return _number((yield from self._get(self._prefix + "value")))

    @blocking
    def add(self, n: int = 1) -> Steps[int]:
        """Adds `n` and returns the new value. Concurrent callers are served in order."""
        whole_number("the step of a counter", n)
        self._check()
        key = self._prefix + "value"
        # Queue for the turn. Otherwise all but one of many clients would keep failing the compare.
        turn = Turn(self._session, self._prefix + "turn", None)

        def steps() -> Steps[int]:
            yield from turn.take(Deadline(None))
            while True:
                seen = yield from self._get(key)
                total = _number(seen) + n
                if (yield from self._txn([unchanged(key, seen)], [("put", key, str(total))])):
                    return total

        return (yield from turn.around(steps()))

    @blocking
    def set(self, n: int) -> Steps[None]:
        """Sets the value unconditionally."""
        digits = str(whole_number("the value of a counter", n))
        yield from self._txn([], [("put", self._prefix + "value", digits)])


def _number(seen: KeyValue | None) -> int:
    if seen is None:
        return 0
    try:
        return int(seen.value)
    except ValueError:
        raise InvalidArgument(f"the counter's key {seen.key!r} contains no number (its value is "
                              f"{seen.value[:40]!r}): call set() to reset it") from None
