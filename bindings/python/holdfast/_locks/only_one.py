"""only_one: a function that runs in one place at a time."""

# Versions of mypy differ in the ignores that they need.
# mypy: warn-unused-ignores=False

from __future__ import annotations

import contextlib
import functools
import inspect
import os
from collections.abc import AsyncGenerator, Callable, Coroutine, Generator, Iterator
from typing import TYPE_CHECKING, Any, ParamSpec, Protocol, TypeVar, overload

from holdfast._locks.cell import Cell, connect
from holdfast._locks.session import Session
from holdfast._runtime.agent import Agent, awaiting_agent, this_agent
from holdfast._runtime.durations import wait_ns
from holdfast._runtime.errors import Error, InvalidArgument, Timeout, Unavailable

if TYPE_CHECKING:
    from holdfast import aio

P = ParamSpec("P")
R = TypeVar("R")

# The session of each call that runs now, by its process, agent and cell.
_running: dict[tuple[int, int, Cell | str | None], Session] = {}


class _Decorator(Protocol):
    @overload
    def __call__(self, function: Callable[P, Coroutine[Any, Any, R]]  # type: ignore
                 ) -> Callable[P, Coroutine[Any, Any, R | None]]: ...

    @overload
    def __call__(self, function: Callable[P, R]) -> Callable[P, R | None]: ...


def only_one(name: str, wait: float | None = 0, cell: Cell | aio.Cell | None = None) -> _Decorator:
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

    The call of an `async def` holds the lock while it is awaited. InvalidArgument: the body would
    run after the call, as that of a generator, a context manager or a wrapped `async def` does.

    Unavailable: the cell can't be reached, and the function has not run. LockLost, after the
    function: the lock was lost while it ran. Deadlock: calls inside calls would wait for ever.
    """
    if not isinstance(name, str):
        raise InvalidArgument(f"{name!r} is no lock's name: write @holdfast.only_one(\"name\")")
    connection: Any = getattr(cell, "_inner", cell)
    if cell is not None and not isinstance(connection, Cell):
        raise InvalidArgument(f"{cell!r} is no cell: give the result of holdfast.connect()")
    wait_ns(wait)

    def decorate(function: Callable[..., Any]) -> Any:
        if _is_generator(function):
            raise _unguarded(function)
        is_async = any(map(inspect.iscoroutinefunction, (function, type(function).__call__)))
        guard = _guard_awaited if is_async else _guard
        return functools.wraps(function)(guard(function, name, wait, connection))

    return decorate


def _guard(function: Callable[..., Any], name: str, wait: float | None,
           cell: Cell | None) -> Callable[..., Any]:
    title = _title(function)

    def session_of_call(stack: contextlib.ExitStack) -> Session:
        caller = _caller(this_agent(), cell)
        if caller not in _running:
            own = cell or connect()
            if cell is None:
                stack.callback(_quietly, own.close)
            session = own.session(reason=title)
            stack.callback(_quietly, session.close)
            stack.callback(lambda: _running.pop(caller, None))
            _running[caller] = session
        return _running[caller]

    def locked(*args: Any, **kwargs: Any) -> Any:
        with contextlib.ExitStack() as stack:
            grant = session_of_call(stack).lock(name, reason=title).acquire(timeout=wait)
            if not grant:
                return None
            try:
                result = _finished(function, function(*args, **kwargs))
            except BaseException:
                _quietly(grant.release)  # the session may be a caller's, and go on
                raise
            # The function has run, so its caller must not hear that the cell is unavailable.
            with contextlib.suppress(Unavailable, Timeout):
                grant.release()
        return result

    return locked


def _guard_awaited(function: Callable[..., Any], name: str, wait: float | None,
                   cell: Cell | None) -> Callable[..., Any]:
    """The same as _guard(), for an `async def`."""
    from holdfast import aio  # here, so that other programs don't import asyncio

    title = _title(function)

    async def quietly(end: Callable[[], Coroutine[Any, Any, None]]) -> None:
        with contextlib.suppress(Error):
            await end()

    async def session_of_call(stack: contextlib.AsyncExitStack) -> aio.Session:
        caller = _caller(awaiting_agent(), cell)
        if caller not in _running:
            own = aio.Cell(cell or connect())
            if cell is None:
                stack.push_async_callback(quietly, own.close)
            session = await own.session(reason=title)
            stack.push_async_callback(quietly, session.close)
            stack.callback(lambda: _running.pop(caller, None))
            _running[caller] = session._inner
        return aio.Session(_running[caller])

    async def locked(*args: Any, **kwargs: Any) -> Any:
        async with contextlib.AsyncExitStack() as stack:
            session = await session_of_call(stack)
            grant = await session.lock(name, reason=title).acquire(timeout=wait)
            if not grant:
                return None
            try:
                result = _finished(function, await function(*args, **kwargs))
            except BaseException:
                await quietly(grant.release)
                raise
            with contextlib.suppress(Unavailable, Timeout):
                await grant.release()
        return result

    return locked


def _caller(agent: Agent, cell: Cell | None) -> tuple[int, int, Cell | str | None]:
    """An inner call uses its caller's session. Else the cell couldn't see a cycle of waits."""
    return os.getpid(), agent.waiter, cell or os.environ.get("HOLDFAST_ENDPOINTS")


def _quietly(end: Callable[[], object]) -> None:
    with contextlib.suppress(Error):  # it has ended already, or will end by itself
        end()


def _title(function: Callable[..., Any]) -> str:
    return getattr(function, "__qualname__", type(function).__name__)


def _finished(function: Callable[..., Any], result: R) -> R:
    """Refuses a result that still has the function's body to run.

    Only the result tells: a wrapper may hand a coroutine on, or run it to its end.
    """
    inner = inspect.unwrap(function)
    body = getattr(result, "gen", result) if type(result).__module__ == "contextlib" else result
    if isinstance(body, (Coroutine, Generator, AsyncGenerator)):
        # An expression that a finished function returns, such as (row for row in rows), is a value.
        is_pending = getattr(body, "__name__", "") != "<genexpr>" or _is_generator(inner)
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
    return inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function)


def _unguarded(function: Callable[..., Any]) -> InvalidArgument:
    return InvalidArgument(
        f"the body of {_title(function)} runs after the call has returned, when the lock is gone: "
        "take the lock inside it, or write @holdfast.only_one directly above an `async def`")
