"""Runs the steps of a call (see holdfast._runtime.steps) in an asyncio task."""

from __future__ import annotations

import asyncio
import contextvars
import functools
import inspect
import os
import weakref
from collections.abc import Callable, Coroutine, Generator
from typing import Any, Concatenate, Generic, NoReturn, TypeVar

from holdfast._aio.callbacks import tell_untold
from holdfast._runtime.bell import Waiters, keys
from holdfast._runtime.steps import P, RequestWait, Steps, T, Wait, mark_interrupted_request

Inner = TypeVar("Inner")

# Keyed by the loop's id(). A loop keeps its Waiters until it is closed, because registering a
# reader for each wait would cost more than the wait.
_waiters: weakref.WeakValueDictionary[int, Waiters] = weakref.WeakValueDictionary()
os.register_at_fork(after_in_child=_waiters.clear)


async def drive(steps: Steps[T]) -> T:
    """Runs the steps. A cancellation is thrown into them, and they may clean up before raising."""
    tell_untold()
    raised: BaseException | None = None
    while True:
        try:
            wait = next(steps) if raised is None else steps.throw(raised)
        except StopIteration as end:
            result: T = end.value
            return result
        finally:
            raised = None
        try:
            await _until(wait)
        except BaseException as error:
            if isinstance(error, asyncio.CancelledError) and isinstance(wait, RequestWait):
                mark_interrupted_request(error)  # for lead(), in case a timeout is the cause
            raised = error


async def _until(wait: Wait) -> None:
    if wait.pending.done:
        return
    loop = asyncio.get_running_loop()
    woken: asyncio.Future[None] = loop.create_future()

    def wake() -> None:
        if not woken.done():
            woken.set_result(None)

    waiters, key = _waiters.get(id(loop)) or _new_waiters(loop), next(keys)
    timer = None if wait.timeout_ns is None else loop.call_later(wait.timeout_ns / 1e9, wake)
    try:
        waiters.add(wait.pending, key, wake)
        await woken
    finally:
        waiters.remove(wait.pending, key)
        if timer is not None:
            timer.cancel()


def _new_waiters(loop: asyncio.AbstractEventLoop) -> Waiters:
    def listen(fd: int, callback: Callable[[], None]) -> Callable[[], object]:
        # Use an empty context, or the loop would keep the first waiter's context variables alive.
        contextvars.Context().run(loop.add_reader, fd, callback)
        return functools.partial(loop.remove_reader, fd)

    waiters = _waiters[id(loop)] = Waiters(listen, wake_in_child=False)
    return waiters


def awaited(method: Callable[Concatenate[Any, P], T]
            ) -> Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]:
    """Turns a @blocking method of the inner object into a coroutine method for its Facade."""
    steps: Callable[..., Steps[T]] = inspect.unwrap(method)

    @functools.wraps(method)
    async def coroutine(facade: Any, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return await drive(steps(facade._inner, *args, **kwargs))

    return coroutine


class Facade(Generic[Inner]):
    """The base of the holdfast.aio classes, which wrap an object of the blocking API."""

    def __init__(self, inner: Inner) -> None:
        self._inner = inner

    def __enter__(self) -> NoReturn:
        raise TypeError(f"holdfast.aio.{type(self).__name__} doesn't support a plain `with`: use "
                        "async with")

    def __exit__(self, *raised: object) -> None:
        """Never called, but `with` checks that it exists before it calls __enter__."""

    def __reduce__(self) -> NoReturn:
        raise TypeError(f"a holdfast.aio.{type(self).__name__} can't be pickled or copied, because "
                        "it belongs to one process: pass the fencing token instead, or connect in "
                        "the other process")

    def __repr__(self) -> str:
        return repr(self._inner).replace("<holdfast.", "<holdfast.aio.", 1)


class Done:
    """The result of a call that doesn't wait. Awaiting it is optional."""

    def __await__(self) -> Generator[Any, None, None]:
        yield from ()
