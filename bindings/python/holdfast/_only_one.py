"""only_one: a function that runs in one place at a time."""

from __future__ import annotations

import contextlib
import functools
import inspect
import os
import threading
from collections.abc import Callable
from typing import ParamSpec, TypeVar

from holdfast._cell import Cell, connect
from holdfast._durations import wait_ns
from holdfast._errors import Deadlock, Error, InvalidArgument, Timeout, Unavailable
from holdfast._session import Session

P = ParamSpec("P")
R = TypeVar("R")


class _Running(threading.local):
    """The locks under which this thread runs now, each with its process and its cell."""

    locks: frozenset[tuple[int, Cell | None, str]] = frozenset()


_running = _Running()


def _close(opened: Cell | Session) -> None:
    with contextlib.suppress(Error):  # the lease then ends by itself
        opened.close()


def only_one(name: str, wait: float | None = 0, cell: Cell | None = None
             ) -> Callable[[Callable[P, R]], Callable[P, R | None]]:
    """Decorates a function: a call runs under the lock `name`, or returns None if that is taken.

    >>> @holdfast.only_one("nightly")
    ... def report():
    ...     return "sent"
    >>> report()
    'sent'
    >>> with session.lock("nightly"):
    ...     print(report())
    None

    `wait`: how many seconds a call waits for the lock; None: for ever. `cell`: a connection to use.
    Without one, each call connects to $HOLDFAST_ENDPOINTS anew, so it also works in forked workers.

    Unavailable: the cell can't be reached, and the function has not run. LockLost, after the
    function: the lock was lost while it ran.
    """
    if not isinstance(name, str):
        raise InvalidArgument(f"{name!r} is no lock's name: write @holdfast.only_one(\"name\")")
    if cell is not None and not isinstance(cell, Cell):
        raise InvalidArgument(f"{cell!r} is no cell: give the result of holdfast.connect()")
    wait_ns(wait)

    def decorate(function: Callable[P, R]) -> Callable[P, R | None]:
        title = getattr(function, "__qualname__", type(function).__name__)
        if (inspect.iscoroutinefunction(function) or inspect.isgeneratorfunction(function)
                or inspect.isasyncgenfunction(function)):
            raise InvalidArgument(f"the body of {title} runs after the call has returned, when the "
                                  "lock is gone: take the lock inside it")

        @functools.wraps(function)
        def locked(*args: P.args, **kwargs: P.kwargs) -> R | None:
            mine, before = (os.getpid(), cell, name), _running.locks
            if mine in before and wait != 0:
                # Each call has a lease of its own, so the cell can't see this cycle.
                raise Deadlock(f"{title} would wait for {name!r}, which its caller holds",
                               lock=name)
            with contextlib.ExitStack() as stack:
                connection = cell
                if connection is None:
                    connection = connect()
                    stack.callback(_close, connection)
                session = connection.session(reason=title)
                stack.callback(_close, session)
                grant = session.lock(name).acquire(timeout=wait)
                if not grant:
                    return None
                stack.callback(setattr, _running, "locks", before)
                _running.locks = before | {mine}
                result = function(*args, **kwargs)
                # The function has run, so its caller must not hear that the cell is unavailable.
                with contextlib.suppress(Unavailable, Timeout):
                    grant.release()
            return result

        return locked

    return decorate
