"""Recipes of holdfast.aio. They await the logic that _recipes.py runs, and promise the same."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from holdfast._aio_steps import Facade
from holdfast._errors import Error
from holdfast._recipe_calls import BlockingCalls
from holdfast._recipe_logic import (
    BarrierLogic,
    CounterLogic,
    DoubleBarrierLogic,
    LatchLogic,
    PartyLogic,
    QueueLogic,
    Taking,
)
from holdfast._recipes import Named

if TYPE_CHECKING:
    from holdfast._keys import Bytes, Compare, KeyValue, Operation, TxnResult
    from holdfast._values import Event
    from holdfast.aio import Cell, Session


class AwaitedCalls(BlockingCalls):
    """`Calls` that suspend the task. Those that ask no node are the blocking ones."""

    def __init__(self, cell: Cell, session: Session) -> None:
        super().__init__(cell._inner, session._inner)
        self._aio_cell = cell
        self._aio_session = session

    async def renew(self) -> None:
        await self._aio_session.renew()

    async def get(self, key: str) -> KeyValue | None:
        self.check()
        return await self._aio_cell.get(key)

    async def keys(self, prefix: str) -> list[KeyValue]:
        self.check()
        return await self._aio_cell.keys(prefix)

    async def txn(self, compare: Sequence[Compare], then: Sequence[Operation]) -> TxnResult:
        self.check()
        return await self._aio_cell.txn(compare, then)

    async def acquire(self, lock: str, timeout: float | None) -> Any:
        return await self._aio_session.lock(lock).acquire(timeout=timeout)

    async def release(self, grant: Any) -> None:
        await grant.release()

    async def watch(self, prefix: str) -> Any:
        return await self._aio_cell.watch(prefix)

    async def next_event(self, watch: Any, timeout: float) -> Event | None:
        event: Event | None = await watch.next(timeout)
        return event


class Barrier(Facade[BarrierLogic], Named):
    """Made by Session.barrier(), as holdfast.Barrier."""

    async def create(self) -> bool:
        return await self._inner.create()

    async def remove(self) -> bool:
        return await self._inner.remove()

    async def wait(self, timeout: float | None = None) -> bool:
        return await self._inner.wait(timeout)


class DoubleBarrier(Facade[DoubleBarrierLogic], Named):
    """Made by Session.double_barrier(), as holdfast.DoubleBarrier."""

    async def enter(self, timeout: float | None = None) -> bool:
        return await self._inner.enter(timeout)

    async def leave(self, timeout: float | None = None) -> bool:
        return await self._inner.leave(timeout)


class Latch(Facade[LatchLogic], Named):
    """Made by Session.latch(), as holdfast.Latch."""

    async def count_down(self) -> None:
        await self._inner.count_down()

    async def remaining(self) -> int:
        return await self._inner.remaining()

    async def wait(self, timeout: float | None = None) -> bool:
        return await self._inner.wait(timeout)


class Party(Facade[PartyLogic], Named):
    """Made by Session.party(), as holdfast.Party. It works in `async with`."""

    async def join(self) -> None:
        await self._inner.join()

    async def leave(self) -> bool:
        return await self._inner.leave()

    async def members(self) -> list[bytes]:
        return await self._inner.members()

    async def __aenter__(self) -> Party:
        await self.join()
        return self

    async def __aexit__(self, kind: object, raised: BaseException | None,
                        traceback: object) -> None:
        try:
            await self.leave()
        except Error:
            if raised is None:  # else what the body raised matters more
                raise


class Counter(Facade[CounterLogic], Named):
    """Made by Session.counter(), as holdfast.Counter."""

    async def get(self) -> int:
        return await self._inner.get()

    async def add(self, n: int = 1) -> int:
        return await self._inner.add(n)

    async def set(self, n: int) -> None:
        await self._inner.set(n)


class Queue(Facade[QueueLogic], Named):
    """Made by Session.queue(), as holdfast.Queue. A take() that is cancelled keeps the entry."""

    async def put(self, value: Bytes) -> None:
        await self._inner.put(value)

    async def get(self, timeout: float | None = None) -> bytes | None:
        return await self._inner.get(timeout)

    def take(self, timeout: float | None = None) -> Take:
        """For `async with`."""
        return Take(self._inner, timeout)


class Take(Facade[QueueLogic]):
    """Lends the first entry of a queue to the body of `async with`."""

    def __init__(self, queue: QueueLogic, timeout: float | None) -> None:
        super().__init__(queue)
        self._timeout = timeout
        self._taking: Taking | None = None

    async def __aenter__(self) -> bytes | None:
        self._taking = await self._inner.take(self._timeout)
        return None if self._taking is None else self._taking.value

    async def __aexit__(self, kind: object, raised: BaseException | None,
                        traceback: object) -> None:
        if self._taking is None:
            return
        if raised is not None:
            await self._inner.give_back(self._taking)
            return
        try:
            await self._inner.finish(self._taking)
        except BaseException:
            await self._inner.give_back(self._taking)
            raise
