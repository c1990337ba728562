"""Durations as users give them, in the library's units, or InvalidArgument or TypeError."""

from __future__ import annotations

import math
import time
from datetime import timedelta

from holdfast._runtime.errors import InvalidArgument

Duration = float | timedelta  # a number is in seconds

_MAX_NS = 2**62  # some 146 years: for ever
_MAX_SECONDS = 1e9


def in_seconds(argument: str, duration: Duration) -> float:
    """The duration as a number. `argument` is its name in the public function, for the error."""
    if isinstance(duration, (int, float)):
        return duration
    if isinstance(duration, timedelta):
        return duration.total_seconds()
    if hasattr(duration, "__float__"):  # Fraction, Decimal and NumPy's numbers, but not str
        return float(duration)
    raise TypeError(f"argument {argument!r} must be a number of seconds or a timedelta, not "
                    f"{type(duration).__name__}")


def wait_ns(timeout: Duration | None) -> int | None:
    """A timeout of waiting: None is for ever, 0 tries."""
    if timeout is None:
        return None
    timeout = in_seconds("timeout", timeout)
    if math.isnan(timeout) or timeout < 0:
        raise InvalidArgument(f"a timeout can't be {timeout}; pass 0 or more seconds, or None to "
                              "wait indefinitely")
    if timeout * 1e9 >= _MAX_NS:
        return None
    # Rounded up: whoever waits for the least moment waits, and doesn't try.
    return math.ceil(timeout * 1e9)


def milliseconds(what: str, duration: Duration, argument: str) -> int:
    """Some other duration; up to where it may go, the cell knows."""
    seconds = in_seconds(argument, duration)
    if not 0 <= seconds < _MAX_SECONDS:
        raise InvalidArgument(f"{what} can't be {seconds} seconds: argument {argument!r} is out of "
                              "range")
    return round(seconds * 1e3)


class Deadline:
    """A timeout that counts from the call, over all its steps."""

    def __init__(self, timeout: Duration | None) -> None:
        limit_ns = wait_ns(timeout)
        self._at = None if limit_ns is None else time.monotonic() + limit_ns / 1e9

    @property
    def left(self) -> float | None:
        return None if self._at is None else max(self._at - time.monotonic(), 0.0)
