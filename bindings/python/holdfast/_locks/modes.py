"""The names of the lock modes, and the checks of a lock's other arguments."""

from __future__ import annotations

from typing import Literal, get_args

from holdfast import _holdfast
from holdfast._runtime.durations import Duration, milliseconds
from holdfast._runtime.errors import InvalidArgument
from holdfast._runtime.keys import as_text

Mode = Literal["exclusive", "shared", "null", "concurrent-read", "concurrent-write",
               "protected-read", "protected-write"]
_MODES = get_args(Mode)


def check_mode(mode: str) -> None:
    if mode not in _MODES:
        known = ", ".join(_MODES)
        raise InvalidArgument(f"there is no mode {mode!r}: the modes are {known}")


def check_count(what: str, count: int) -> None:
    is_number = hasattr(count, "__int__")  # also another library's, such as NumPy's
    if is_number and not 0 < count < 2 ** 32:
        raise InvalidArgument(f"{what} must be from 1 to {2 ** 32 - 1}, not {count}")
    if not is_number or isinstance(count, float):
        raise TypeError(f"argument {what!r} must be an int, not {type(count).__name__}")


def lock_wish(name: str, mode: Mode, reason: str | None,
              max_hold: Duration | None) -> _holdfast.Wish:
    check_mode(mode)
    return (as_text("name", name), mode, as_text("reason", reason or ""), 0, 1, None,
            _max_hold_ms(max_hold))


def semaphore_wish(name: str, capacity: int, permits: int, reason: str | None,
                   max_hold: Duration | None) -> _holdfast.Wish:
    check_count("capacity", capacity)
    check_count("permits", permits)
    return (as_text("name", name), "shared", as_text("reason", reason or ""), capacity, permits,
            None, _max_hold_ms(max_hold))


def _max_hold_ms(max_hold: Duration | None) -> int:
    max_hold_ms = 0 if max_hold is None else milliseconds("max_hold", max_hold, "max_hold")
    if max_hold is not None and max_hold_ms == 0:
        raise InvalidArgument("max_hold is too short: a valid max_hold is at least 0.001 seconds, "
                              "or None for no limit")
    return max_hold_ms
