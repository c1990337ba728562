"""Matches a lock object's __exit__ call to the __enter__ call of the same `with` statement.

Python doesn't pass the result of __enter__ to __exit__. The agent doesn't identify the statement
either: any thread may resume a generator, and asyncio closes an abandoned one in a new task. But
both calls come from the same frame or the same ExitStack, which is called the statement's site.
"""

from __future__ import annotations

import contextlib
import sys
from types import FrameType

# Frames of these methods only forward the call, so the site is the `with` statement above them.
_PASSING_ON = ("__enter__", "__exit__", "__aenter__", "__aexit__")


def this_site() -> object:
    """The site of the statement that calls the lock's __enter__ or __exit__ now."""
    frame: FrameType | None = sys._getframe(1)
    while frame is not None:
        module = frame.f_globals.get("__name__", "")
        if module == "contextlib":
            stack = frame.f_locals.get("self")
            if isinstance(stack, (contextlib.ExitStack, contextlib.AsyncExitStack)):
                return getattr(stack, "_exit_callbacks", stack)  # survives a pop_all()
        elif not module.startswith("holdfast.") and frame.f_code.co_name not in _PASSING_ON:
            return frame
        frame = frame.f_back
    return object()
