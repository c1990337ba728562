"""only_one: a function that runs in one place at a time."""

from __future__ import annotations

import contextlib
import functools
import inspect
import os
from collections.abc import Callable
from typing import ParamSpec, TypeVar

from holdfast._agent import this_agent
from holdfast._cell import Cell, connect
from holdfast._durations import wait_ns
from holdfast._errors import Error, InvalidArgument, Timeout, Unavailable
from holdfast._session import Session

P = ParamSpec("P")
R = TypeVar("R")

# The session of each call that runs now, by its process, agent and cell.
_running: dict[tuple[int, int, Cell | str | None], Session] = {}


def _quietly(end: Callable[[], object]) -> None:
    with contextlib.suppress(Error):  # it has ended already, or will end by itself
        end()


def _session_of_call(stack: contextlib.ExitStack, cell: Cell | None, title: str) -> Session:
    """An inner call uses its caller's session. Else the cell couldn't see a cycle of waits."""
    caller = (os.getpid(), this_agent().waiter, cell or os.environ.get("HOLDFAST_ENDPOINTS"))
    if caller not in _running:
        if cell is None:
            cell = connect()
            stack.callback(_quietly, cell.close)
        session = cell.session(reason=title)
        stack.callback(_quietly, session.close)
        stack.callback(lambda: _running.pop(caller, None))
        _running[caller] = session
    return _running[caller]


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
    function: the lock was lost while it ran. Deadlock: calls inside calls would wait for ever.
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
            with contextlib.ExitStack() as stack:
                lock = _session_of_call(stack, cell, title).lock(name, reason=title)
                grant = lock.acquire(timeout=wait)
                if not grant:
                    return None
                try:
                    result = function(*args, **kwargs)
                except BaseException:
                    _quietly(grant.release)  # the session may be a caller's, and go on
                    raise
                # The function has run, so its caller must not hear that the cell is unavailable.
                with contextlib.suppress(Unavailable, Timeout):
                    grant.release()
            return result

        return locked

    return decorate
