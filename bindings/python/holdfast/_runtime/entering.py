"""An __enter__ that a signal can't part from its __exit__."""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import Any, TypeVar

from holdfast import _holdfast

S = TypeVar("S")
R = TypeVar("R")


def entering(enter: Callable[[S, list[Any]], R],
             undo: Callable[[S, list[Any]], None]) -> Callable[[S], R]:
    """As guarded(). But Python 3.14 runs a signal's handler after an __enter__ that is written in
    C, before the `with` would call __exit__. After one that is written in Python, it doesn't."""
    def undo_call(call: tuple[S, list[Any]], note: list[Any]) -> None:
        undo(*call)

    surely_undo = _holdfast.guarded(undo_call, undo_call)

    def __enter__(self: S) -> R:
        note: list[Any] = []
        try:
            return enter(self, note)
        except BaseException:
            surely_undo((self, note))
            raise

    return __enter__ if sys.version_info >= (3, 14) else _holdfast.guarded(enter, undo)
