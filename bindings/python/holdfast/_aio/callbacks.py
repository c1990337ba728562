"""Runs a session's callbacks in an event loop, even if the loop that opened it has stopped."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import inspect
import os
import sys
import threading
from collections.abc import Callable
from types import FrameType
from typing import Any

from holdfast._runtime.steps import P

# Strong references to the callbacks' tasks, because a loop keeps only weak ones.
_tasks: set[asyncio.Future[Any]] = set()
# Callbacks that have not run yet, each with the loop on which it was scheduled.
_untold: dict[Callable[[], None], asyncio.AbstractEventLoop] = {}
os.register_at_fork(after_in_child=_untold.clear)


def in_loop(callback: Callable[P, object] | None, *, keep: bool) -> Callable[P, None] | None:
    """Wraps a callback so that the cell's event thread schedules it in this loop, or a later one.

    With `keep`, a call that finds no running loop waits for the next loop that uses the library.
    """
    if callback is None:
        return None
    loop, thread, function = asyncio.get_running_loop(), threading.get_ident(), callback

    def call(bound: Callable[[], object]) -> None:
        if inspect.isawaitable(result := bound()):
            task = asyncio.ensure_future(result)
            _tasks.add(task)
            task.add_done_callback(_tasks.discard)

    def post(*args: P.args, **kwargs: P.kwargs) -> None:
        bound = functools.partial(function, *args, **kwargs)
        chosen = loop if loop.is_running() else _loop_of(thread) or loop
        with contextlib.suppress(RuntimeError):  # the loop is closed
            if keep:
                _untold[functools.partial(call, bound)] = chosen
                chosen.call_soon_threadsafe(tell_untold)
            else:
                chosen.call_soon_threadsafe(call, bound)

    return post


def tell_untold() -> None:
    """Schedules the pending callbacks of the running loop, and of loops that have stopped."""
    for call, chosen in _untold.copy().items():
        loop = asyncio.get_running_loop()
        if (chosen is loop or not chosen.is_running()) and _untold.pop(call, None) is not None:
            loop.call_soon(call)


def _loop_of(thread: int) -> asyncio.AbstractEventLoop | None:
    """Finds a thread's running loop in its stack, since asyncio reveals it only to that thread."""
    frame: FrameType | None = sys._current_frames().get(thread)
    while frame is not None:
        if frame.f_code is asyncio.BaseEventLoop.run_forever.__code__:
            loop: asyncio.AbstractEventLoop = frame.f_locals["self"]
            return loop
        frame = frame.f_back
    return None
