"""Keeps os.fork() from copying the process while one of our threads handles a log record.

The child would inherit the handler's locks, such as that of a file's buffer, and hang on them.

A fork and a handling thread each register themselves and then poll for the other, and a fork has
priority. A mutex would not work: a backlog of records could starve a fork, and both log handlers
and signal handlers may fork.
"""

from __future__ import annotations

import contextlib
import functools
import operator
import os
import threading
import time
from collections.abc import Iterator

from holdfast._runtime import green
from holdfast._runtime.errors import Forked, failures_about

# The wait needs a limit, because a handler may be waiting for the thread that forks.
_MAX_WAIT_S = 2.0

_forks: list[None] = []  # one item for each fork in progress
_handling: set[int] = set()  # native thread IDs, which monkey patching doesn't change


@functools.cache
def install() -> None:
    """Call this as late as possible, because the `before` hooks run in reverse order.

    A fork then waits before it takes the locks of other modules' hooks, which a handler may need.
    """
    os.register_at_fork(before=_wait_for_handlers, after_in_child=_handling.clear)
    # These hooks are built-in functions, so that a signal handler can't interrupt them and leave
    # _forks wrong. Unlike pop(), deleting a slice tolerates a fork that began before install().
    os.register_at_fork(before=functools.partial(_forks.append, None),
                        after_in_parent=functools.partial(operator.delitem, _forks, slice(1)),
                        after_in_child=_forks.clear)


@contextlib.contextmanager
def between_forks() -> Iterator[None]:
    """Waits for the forks in progress, and makes new ones wait until the block ends."""
    thread = threading.get_native_id()
    _handling.add(thread)
    while _forks:
        _handling.discard(thread)
        green.pause_thread()
        _handling.add(thread)
    try:
        yield
    finally:
        _handling.discard(thread)


def _wait_for_handlers() -> None:
    deadline = time.monotonic() + _MAX_WAIT_S
    while others := _handling - {threading.get_native_id()}:
        if time.monotonic() >= deadline:
            _handling.difference_update(others)  # or a blocked handler would delay every fork
            return
        # The pause raises Forked in the child if a signal handler forks during it.
        with contextlib.suppress(Forked), failures_about():
            green.pause_thread()
