"""only_one: a function that runs in one place at a time."""

# Versions of mypy differ in the ignores that they need.
# mypy: warn-unused-ignores=False

from __future__ import annotations

import contextlib
import functools
import inspect
import os
from collections.abc import Callable, Coroutine, Iterator
from typing import TYPE_CHECKING, Any, ParamSpec, Protocol, TypeVar, overload

from holdfast._locks.cell import Cell, connect
from holdfast._locks.lock import Lock
from holdfast._runtime.agent import Agent, awaiting_agent, this_agent
from holdfast._runtime.durations import Duration, in_seconds, wait_ns
from holdfast._runtime.errors import Error, InvalidArgument, Timeout, Unavailable

if TYPE_CHECKING:
    from holdfast import aio

P = ParamSpec("P")
R = TypeVar("R")

# The connections of running calls that were given no `cell`, by process, agent and endpoints.
_running: dict[tuple[int, int, str | None], Cell] = {}


class _Decorator(Protocol):
    @overload
    def __call__(self, function: Callable[P, Coroutine[Any, Any, R]]  # type: ignore
                 ) -> Callable[P, Coroutine[Any, Any, R | None]]: ...

    @overload
    def __call__(self, function: Callable[P, R]) -> Callable[P, R | None]: ...


def only_one(name: str, wait: Duration | None = 0,
             cell: Cell | aio.Cell | None = None) -> _Decorator:
    """Decorates a function to run under the lock `name`, or return None if another holds it.

    >>> @holdfast.only_one("nightly")
    ... def report():
    ...     return "sent"
    >>> report()
    'sent'
    >>> with session.lock("nightly"):
    ...     print(report())
    None

    `wait` is how many seconds a call waits for the lock, or None for no limit. `cell` is the
    connection to use. Without one, each call opens its own as connect() does, so it also works in
    forked workers.

    An `async def` holds the lock while it is awaited. InvalidArgument is raised if the body would
    run after the call returns, as with a generator, a context manager or a wrapped `async def`.

    A call raises Unavailable, without running the function, if the cell can't be reached. It raises
    LockLost after the function if the lock was lost while it ran, and Deadlock if nested calls
    would wait forever.
    """
    if not isinstance(name, str):
        raise InvalidArgument(f"the lock name must be a str, not {name!r}: write "
                              '@holdfast.only_one("name")')
    connection: Any = getattr(cell, "_inner", cell)
    if cell is not None and not isinstance(connection, Cell):
        raise InvalidArgument("argument 'cell' must be the result of holdfast.connect(), not "
                              f"{cell!r}")
    seconds = None if wait is None else in_seconds("wait", wait)
    wait_ns(seconds)

    def decorate(function: Callable[..., Any]) -> Any:
        if _is_generator(function):
            raise _unguarded(function)
        is_async = any(map(inspect.iscoroutinefunction, (function, type(function).__call__)))
        guard = _guard_awaited if is_async else _guard
        return functools.wraps(function)(guard(function, name, seconds, connection))

    return decorate


def _guard(function: Callable[..., Any], name: str, wait: float | None,
           cell: Cell | None) -> Callable[..., Any]:
    title = _title(function)

    def locked(*args: Any, **kwargs: Any) -> Any:
        with contextlib.ExitStack() as stack:
            own = cell or _connection(stack, this_agent(), stack.push)
            lock = own.lock(name, reason=title)
            stack.callback(_release_quietly, lock)  # a signal may come before `with grant` begins
            grant = (_is_short(wait, own) and lock.try_acquire()) or lock.acquire(timeout=wait)
            if not grant:
                return None
            with _result() as result, grant:
                result.append(_finished(function, function(*args, **kwargs)))
        return result[0]

    return locked


def _guard_awaited(function: Callable[..., Any], name: str, wait: float | None,
                   cell: Cell | None) -> Callable[..., Any]:
    """The same as _guard(), for an `async def`."""
    from holdfast import aio  # here, so that other programs don't import asyncio

    title = _title(function)

    async def locked(*args: Any, **kwargs: Any) -> Any:
        async with contextlib.AsyncExitStack() as stack:
            own = cell or _connection(stack, awaiting_agent(),
                                      lambda new: stack.push_async_exit(aio.Cell(new)))
            lock = aio.Cell(own).lock(name, reason=title)
            grant = ((_is_short(wait, own) and await lock.try_acquire())
                     or await lock.acquire(timeout=wait))
            if not grant:
                return None
            with _result() as result:
                async with grant:
                    result.append(_finished(function, await function(*args, **kwargs)))
        return result[0]

    return locked


def _is_short(wait: float | None, cell: Cell) -> bool:
    """Whether `wait` is positive but shorter than the connection's timeout. A blocking acquire
    would then give up on a slow cell after only `wait`, even if the lock is free. So the call
    starts with a non-blocking acquire, which waits the whole timeout for a response."""
    _, timeout_ms, *_ = cell._settings
    return wait is not None and 0 < wait * 1e3 < timeout_ms


def _connection(stack: contextlib.ExitStack | contextlib.AsyncExitStack, agent: Agent,
                close_later: Callable[[Cell], object]) -> Cell:
    """Nested calls share a connection, so that the cell can detect their deadlocks."""
    caller = os.getpid(), agent.waiter, os.environ.get("HOLDFAST_ENDPOINTS")
    if caller not in _running:
        close_later(cell := connect())
        stack.callback(lambda: _running.pop(caller, None))
        _running[caller] = cell
    return _running[caller]


@contextlib.contextmanager
def _result() -> Iterator[list[Any]]:
    """Suppresses Unavailable and Timeout once the function's result has been stored in the list."""
    result: list[Any] = []
    try:
        yield result
    except (Unavailable, Timeout):
        if not result:
            raise


def _release_quietly(lock: Lock) -> None:
    with contextlib.suppress(Error):
        lock.release()


def _title(function: Callable[..., Any]) -> str:
    return getattr(function, "__qualname__", type(function).__name__)


def _finished(function: Callable[..., Any], result: R) -> R:
    """Returns the result, unless it shows that the function's body has yet to run.

    Only the result can show this: a wrapper may either return a coroutine or run it to completion.
    """
    inner = inspect.unwrap(function)
    body = getattr(result, "gen", result) if type(result).__module__ == "contextlib" else result
    # Another function's generator, such as that of path.glob(), is an ordinary result.
    if isinstance(body, Coroutine):
        is_pending = True
    elif _is_generator(inner):
        is_pending = isinstance(body, Iterator) or any(
            hasattr(body, method) for method in ("__enter__", "__aenter__", "__anext__"))
    else:
        is_pending = (inspect.isawaitable(body) and inspect.iscoroutinefunction(inner)
                      and not inspect.iscoroutinefunction(function))
    if not is_pending:
        return result
    if isinstance(body, Coroutine):
        body.close()
    elif hasattr(body, "cancel"):  # a task that a wrapper has made
        body.cancel()
    raise _unguarded(function)


def _is_generator(function: Callable[..., Any]) -> bool:
    return any(inspect.isgeneratorfunction(each) or inspect.isasyncgenfunction(each)
               for each in (function, type(function).__call__))


def _unguarded(function: Callable[..., Any]) -> InvalidArgument:
    return InvalidArgument(
        f"only_one can't protect {_title(function)}, whose body would run after the lock is "
        "released, as a generator's or coroutine's does: take the lock inside the function, or "
        "write @holdfast.only_one directly above an `async def`")
