"""Watches and observers of holdfast.aio."""

from __future__ import annotations

from collections.abc import Callable, Generator
from typing import TYPE_CHECKING, Any, TypeVar

import holdfast
from holdfast._aio.steps import Done, Facade, awaited, drive
from holdfast._runtime.durations import Duration
from holdfast._runtime.errors import InvalidArgument, failures_about
from holdfast._runtime.steps import RequestWait, Steps, steps_of
from holdfast._runtime.values import Event, Leader, leader

if TYPE_CHECKING:
    from types import TracebackType

    from holdfast._holdfast import Pending

Inner = TypeVar("Inner")
Source = TypeVar("Source", holdfast.Watch, holdfast.Observer)
Self = TypeVar("Self", bound="_Stream[Any]")
Starting = TypeVar("Starting", bound="_StartingStream[Any]")


class _Stream(Facade[Inner]):
    """The base of the async iterators that follow a cell until they are closed."""

    def close(self) -> Done:
        """Closes the stream, which also ends a waiting task's iteration. It is idempotent."""
        inner: Any = self._inner
        if inner is not None:
            inner.close()
        return Done()

    def __await__(self: Self) -> Generator[Any, None, Self]:
        return self.__aenter__().__await__()

    async def __aenter__(self: Self) -> Self:
        return self

    async def __aexit__(self, exc_type: type[BaseException] | None, exc: BaseException | None,
                        traceback: TracebackType | None) -> None:
        self.close()

    def __aiter__(self: Self) -> Self:
        return self

    def __repr__(self) -> str:
        return object.__repr__(self)


class _StartingStream(_Stream[Source | None]):
    """A stream that has no inner object until the cell's first response."""

    def __init__(self, beginning: Pending[Any], make: Callable[[Any], Source]) -> None:
        super().__init__(None)
        self._beginning = beginning
        self._make: Callable[[Any], Source] = make

    def close(self) -> Done:
        """Closes the stream, which also ends a waiting task's iteration. It is idempotent."""
        self._beginning.drop()
        return super().close()

    async def __aenter__(self: Starting) -> Starting:
        await drive(self._begun())
        return self

    def _begun(self) -> Steps[Source | None]:
        """Waits for the stream to start. Returns None if it was closed before that."""
        with failures_about():
            yield RequestWait(self._beginning)
            if self._inner is None and (native := self._beginning.result()) is not None:
                self._inner = self._make(native)
        return self._inner


class Watch(_StartingStream[holdfast.Watch]):
    """Created by Cell.watch(). An async iterator that yields each event once, in order.

    `await` it, or enter it with `async with`, before you cause the events that it should report.
    Only then is it guaranteed to have started.
    """

    @property
    def revision(self) -> int:
        """All events through this revision have been delivered. A new watch can resume after it."""
        if self._inner is None:
            raise InvalidArgument("this watch has not started yet: await it first")
        return self._inner.revision

    async def next(self, timeout: Duration | None = None) -> Event | None:
        """Returns the next event, or None on timeout or if the watch is closed."""
        inner = await drive(self._begun())
        return None if inner is None else await drive(steps_of(holdfast.Watch.next)(inner, timeout))

    async def __anext__(self) -> Event:
        found = await self.next()
        if found is None:
            raise StopAsyncIteration
        return found


class Observer(_StartingStream[holdfast.Observer]):
    """Created by Election.observe(). An async iterator over leaders; None means no leader."""

    async def __anext__(self) -> Leader | None:
        inner = await drive(self._begun())
        term = None if inner is None else await drive(inner._next_term())
        if term is None:
            raise StopAsyncIteration
        return leader(term[0])


class KeyObserver(_Stream[holdfast.KeyObserver]):
    """Created by Cell.observe_keys(). An async iterator over sorted lists of KeyValue."""

    next = awaited(holdfast.KeyObserver.next)

    async def __anext__(self) -> list[holdfast.KeyValue]:
        keys = await self.next()
        if keys is None:
            raise StopAsyncIteration
        return keys
