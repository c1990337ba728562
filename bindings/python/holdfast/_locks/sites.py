"""Sites: how a lock object knows which `with` statement has ended.

Python gives __exit__ nothing of what __enter__ returned. The agent doesn't tell either: any thread
may resume a generator, and asyncio closes an abandoned one in a new task. But both calls come from
the same frame, or from the same ExitStack. That frame or stack is the statement's site.
"""

from __future__ import annotations

import contextlib
import sys
from types import FrameType

# A program's own context manager passes both calls on. The site is the statement that uses it.
_PASSING_ON = ("__enter__", "__exit__", "__aenter__", "__aexit__")


def this_site() -> object:
    """The site of the statement that calls the lock's __enter__ or __exit__ now."""
    frame: FrameType | None = sys._getframe(1)
    while frame is not None:
        module = frame.f_globals.get("__name__", "")
        if module == "contextlib":
            stack = frame.f_locals.get("self")
            if isinstance(stack, (contextlib.ExitStack, contextlib.AsyncExitStack)):
                return getattr(stack, "_exit_callbacks", stack)  # pop_all() moves them elsewhere
        elif not module.startswith("holdfast.") and frame.f_code.co_name not in _PASSING_ON:
            return frame
        frame = frame.f_back
    return object()
