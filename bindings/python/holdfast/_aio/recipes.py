"""The recipes of holdfast.aio. They share the logic and the guarantees of the blocking ones."""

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
        """The name with which the recipe was created."""
        return self._inner.name


class Barrier(_Recipe[holdfast.Barrier]):
    """Created by Session.barrier(). See holdfast.Barrier."""

    create = awaited(holdfast.Barrier.create)
    remove = awaited(holdfast.Barrier.remove)
    wait = awaited(holdfast.Barrier.wait)


class DoubleBarrier(_Recipe[holdfast.DoubleBarrier]):
    """Created by Session.double_barrier(). See holdfast.DoubleBarrier."""

    enter = awaited(holdfast.DoubleBarrier.enter)
    leave = awaited(holdfast.DoubleBarrier.leave)


class Latch(_Recipe[holdfast.Latch]):
    """Created by Session.latch(). See holdfast.Latch."""

    count_down = awaited(holdfast.Latch.count_down)
    remaining = awaited(holdfast.Latch.remaining)
    wait = awaited(holdfast.Latch.wait)


class Party(_Recipe[holdfast.Party]):
    """Created by Session.party(). See holdfast.Party. It supports `async with`."""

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
    """Created by Session.counter(). See holdfast.Counter."""

    get = awaited(holdfast.Counter.get)
    add = awaited(holdfast.Counter.add)
    set = awaited(holdfast.Counter.set)


class Queue(_Recipe[holdfast.Queue]):
    """Created by Session.queue(). See holdfast.Queue."""

    put = awaited(holdfast.Queue.put)
    get = awaited(holdfast.Queue.get)
    size = awaited(holdfast.Queue.size)

    def take(self, timeout: Duration | None = None) -> Take:
        """Like holdfast.Queue.take(), but for `async with`."""
        return Take(self._inner.take(timeout))


class Take(Facade[queue.Take]):
    """Claims the first entry of a queue for the duration of an `async with` block."""

    @property
    def attempts(self) -> int:
        """How often the entry has been taken, including this time, or 0 if there is no entry."""
        return self._inner.attempts

    async def __aenter__(self) -> bytes | None:
        return await drive(self._inner._enter_body())

    async def __aexit__(self, kind: object, raised: BaseException | None,
                        traceback: object) -> None:
        await drive(self._inner._leave_body(raised))
