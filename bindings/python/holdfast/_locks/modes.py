"""The names of the lock modes."""

from __future__ import annotations

from typing import Literal, get_args

from holdfast._runtime.errors import InvalidArgument

Mode = Literal["exclusive", "shared", "null", "concurrent-read", "concurrent-write",
               "protected-read", "protected-write"]
_MODES = get_args(Mode)


def check_mode(mode: str) -> None:
    if mode not in _MODES:
        known = ", ".join(_MODES)
        raise InvalidArgument(f"there is no mode {mode!r}: the modes are {known}")
