"""Builds an __enter__ that is undone if a signal handler raises before the `with` block starts."""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import Any, TypeVar

from holdfast import _holdfast

S = TypeVar("S")
R = TypeVar("R")


def entering(enter: Callable[[S, list[Any]], R],
             undo: Callable[[S, list[Any]], None]) -> Callable[[S], R]:
    """Returns an __enter__ that calls `enter`, and `undo` if that raises. Before Python 3.14 it is
    guarded(), which is written in C. From 3.14 on it is written in Python, because after a C
    __enter__ those versions may run a signal handler before __exit__ is guaranteed to run."""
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
