"""Recipes of holdfast.aio. They take the steps of the blocking ones, and promise the same."""

from __future__ import annotations

from typing import TypeVar

import holdfast
from holdfast._aio.steps import Facade, awaited, drive
from holdfast._recipes import base, queue
from holdfast._runtime.durations import Duration

Inner = TypeVar("Inner", bound=base.Recipe)


class _Recipe(Facade[Inner]):
    @property
    def name(self) -> str:
        """As it was given to the session."""
        return self._inner.name


class Barrier(_Recipe[holdfast.Barrier]):
    """Made by Session.barrier(), as holdfast.Barrier."""

    create = awaited(holdfast.Barrier.create)
    remove = awaited(holdfast.Barrier.remove)
    wait = awaited(holdfast.Barrier.wait)


class DoubleBarrier(_Recipe[holdfast.DoubleBarrier]):
    """Made by Session.double_barrier(), as holdfast.DoubleBarrier."""

    enter = awaited(holdfast.DoubleBarrier.enter)
    leave = awaited(holdfast.DoubleBarrier.leave)


class Latch(_Recipe[holdfast.Latch]):
    """Made by Session.latch(), as holdfast.Latch."""

    count_down = awaited(holdfast.Latch.count_down)
    remaining = awaited(holdfast.Latch.remaining)
    wait = awaited(holdfast.Latch.wait)


class Party(_Recipe[holdfast.Party]):
    """Made by Session.party(), as holdfast.Party. It works in `async with`."""

    join = awaited(holdfast.Party.join)
    leave = awaited(holdfast.Party.leave)
    members = awaited(holdfast.Party.members)
    size = awaited(holdfast.Party.size)

    async def __aenter__(self) -> Party:
        await self.join()
        return self

    async def __aexit__(self, kind: object, raised: BaseException | None,
                        traceback: object) -> None:
        await drive(self._inner._leave_body(raised))


class Counter(_Recipe[holdfast.Counter]):
    """Made by Session.counter(), as holdfast.Counter."""

    get = awaited(holdfast.Counter.get)
    add = awaited(holdfast.Counter.add)
    set = awaited(holdfast.Counter.set)


class Queue(_Recipe[holdfast.Queue]):
    """Made by Session.queue(), as holdfast.Queue."""

    put = awaited(holdfast.Queue.put)
    get = awaited(holdfast.Queue.get)
    size = awaited(holdfast.Queue.size)

    def take(self, timeout: Duration | None = None) -> Take:
        """For `async with`."""
        return Take(self._inner.take(timeout))


class Take(Facade[queue.Take]):
    """Lends the first entry of a queue to the body of `async with`."""

    @property
    def attempts(self) -> int:
        """How often the entry has been taken, this time included. 0: there is no entry."""
        return self._inner.attempts

    async def __aenter__(self) -> bytes | None:
        return await drive(self._inner._enter_body())

    async def __aexit__(self, kind: object, raised: BaseException | None,
                        traceback: object) -> None:
        await drive(self._inner._leave_body(raised))
