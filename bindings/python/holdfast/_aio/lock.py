"""Locks, grants and elections of holdfast.aio."""

from __future__ import annotations

import weakref
from typing import TYPE_CHECKING, Any, Literal, cast, overload

import holdfast
from holdfast._aio.steps import Done, Facade, awaited, drive
from holdfast._aio.watch import Observer
from holdfast._locks.attempt import Attempt
from holdfast._locks.grant import Leaving
from holdfast._locks.modes import Mode
from holdfast._locks.sites import this_site
from holdfast._locks.whose import Use, noting_asker
from holdfast._runtime.agent import Agent, awaiting_agent
from holdfast._runtime.durations import Duration
from holdfast._runtime.errors import Unavailable
from holdfast._runtime.events import Loss

if TYPE_CHECKING:
    import asyncio
    from collections.abc import Callable
    from types import TracebackType

    class WaitableLoss(Loss, asyncio.Task[Any]):  # type: ignore[misc]
        """A Loss, declared as an asyncio future because the stubs of asyncio.wait() require one.

        Type checkers then infer this type for ensure_future(grant.lost) too, which returns a task.
        It is therefore a Task, and these methods accept the arguments of both classes.
        """

        def add_done_callback(self, fn: Callable[[WaitableLoss], object], *,
                              context: Any = None) -> None: ...

        def cancel(self, msg: Any = None) -> bool: ...
else:
    WaitableLoss = Loss

# Caches the wrappers, because a reentrant lock must return the same Grant object again.
_facades: weakref.WeakValueDictionary[int, Grant] = weakref.WeakValueDictionary()


def facade_of(grant: holdfast.Grant) -> Grant:
    return _facades.setdefault(id(grant), Grant(grant))


class Grant(Facade[holdfast.Grant]):
    """One hold of a lock. See holdfast.Grant."""

    @property
    def lock(self) -> str:
        return self._inner.lock

    @property
    def token(self) -> int:
        """The fencing token. Raises Unavailable while a cancelled upgrade's outcome is unknown."""
        return self._known().token

    @property
    def mode(self) -> Mode | Any:
        return self._known().mode

    @property
    def permit_numbers(self) -> tuple[int, ...]:
        return self._inner.permit_numbers

    @property
    def held(self) -> bool:
        return self._inner.held

    @property
    def should_stop(self) -> bool:
        return self._inner.should_stop

    @property
    def deadline(self) -> float:
        return self._inner.deadline

    @property
    def remaining(self) -> float:
        return self._inner.remaining

    @property
    def lost(self) -> WaitableLoss:
        """Like holdfast.Grant.lost. `await` returns the reason, and asyncio.wait() accepts it."""
        return cast(WaitableLoss, self._inner._loss())

    def guard(self) -> tuple[Literal["holds"], str, Literal["=="], int]:
        return self._known().guard()

    wait_held = awaited(holdfast.Grant.wait_held)
    publish = awaited(holdfast.Grant.publish)
    release = awaited(holdfast.Grant.release)

    def hand_over(self) -> Grant:
        """Declares that another task will release this grant, and returns the grant."""
        self._inner.hand_over()
        return self

    async def convert(self, mode: Mode, timeout: Duration | None = None) -> bool:
        return await drive(self._inner._convert(mode, timeout, awaiting_agent()))

    async def upgrade(self, timeout: Duration | None = None) -> bool:
        return await self.convert("exclusive", timeout)

    async def downgrade(self) -> None:
        await self.convert("shared")

    async def __aenter__(self) -> Grant:
        try:
            await drive(self._inner._outlast_suspension())
            self._inner._enter_body(awaiting_agent())
        except BaseException as raised:
            await drive(Leaving(self._inner).steps(raised))
            raise
        return self

    async def __aexit__(self, exc_type: type[BaseException] | None, exc: BaseException | None,
                        traceback: TracebackType | None) -> None:
        await drive(Leaving(self._inner).steps(exc))

    def _known(self) -> holdfast.Grant:
        """Returns the inner grant. It raises instead of waiting, which would block the loop."""
        if self._inner._unknown_outcome() is not None:
            raise Unavailable(f"the token and mode of {self.lock!r} are not known yet: a "
                              "conversion was cancelled, and the cell hasn't reported whether the "
                              "lock's mode changed", lock=self.lock)
        return self._inner


class Lock(Facade[holdfast.Lock]):
    """Created by Cell.lock() or Session.lock(). See holdfast.Lock. Tasks may share it."""

    @property
    def name(self) -> str:
        return self._inner.name

    @property
    def mode(self) -> Mode:
        return self._inner.mode

    def _asked_by(self, asker: Agent, is_acquire: bool) -> Lock:
        return Lock(self._inner._asked_by(asker, is_acquire))

    @noting_asker
    async def acquire(self, blocking: bool = True,
                      timeout: Duration | None = None) -> Grant | Literal[False]:
        """Returns a grant, or False. After False or a cancellation, no late grant is kept."""
        grant = await drive(self._inner._acquire(blocking, timeout, awaiting_agent()))
        return False if grant is None else facade_of(grant)

    @noting_asker
    async def try_acquire(self) -> Grant | Literal[False]:
        return await self.acquire(blocking=False)

    def cancel(self) -> Done:
        """Cancels other tasks' waits on this lock object. They raise holdfast.Cancelled."""
        self._inner.cancel()
        return Done()

    async def __aenter__(self) -> Grant:
        attempt: Attempt[holdfast.Grant] = Attempt(self._inner._holdings, awaiting_agent(),
                                                   for_body=True)
        entering = self._inner._enter_body(attempt, this_site())
        return facade_of(await drive(attempt.or_nothing(entering)))

    async def __aexit__(self, exc_type: type[BaseException] | None, exc: BaseException | None,
                        traceback: TracebackType | None) -> None:
        await drive(self._inner._leaving([]).steps(exc))

    release = noting_asker(awaited(holdfast.Lock.release))
    locked = awaited(holdfast.Lock.locked)
    info = awaited(holdfast.Lock.info)

    async def upgrade(self, timeout: Duration | None = None) -> bool:
        return await self._current(Use.CHANGE).upgrade(timeout)

    async def downgrade(self) -> None:
        await self._current(Use.CHANGE).downgrade()

    @property
    def held(self) -> bool:
        return self._inner.held

    @property
    def owned(self) -> bool:
        return self._inner.owned

    @property
    def token(self) -> int:
        return self._current().token

    @property
    def deadline(self) -> float:
        return self._inner.deadline

    def _current(self, use: Use = Use.READ) -> Grant:
        return facade_of(self._inner._current(use))


class Election(Facade[holdfast.Election]):
    """Created by Session.election(). See holdfast.Election."""

    @property
    def name(self) -> str:
        return self._inner.name

    @property
    def leading(self) -> bool:
        return self._inner.leading

    # The overloads are those of holdfast.Election.campaign().
    @overload
    async def campaign(self, value: bytes = b"", timeout: None = None) -> Grant | Any: ...

    @overload
    async def campaign(self, value: bytes = b"",
                       timeout: Duration | None = None) -> Grant | Literal[False]: ...

    async def campaign(self, value: bytes = b"",
                       timeout: Duration | None = None) -> Grant | Literal[False]:
        """Waits to become the leader. After a result of False, this call can't still be elected."""
        grant = await drive(self._inner._campaign(value, timeout, awaiting_agent()))
        return False if grant is None else facade_of(grant)

    def cancel(self) -> Done:
        """Cancels other tasks' campaigns. They raise holdfast.Cancelled."""
        self._inner.cancel()
        return Done()

    proclaim = awaited(holdfast.Election.proclaim)
    resign = awaited(holdfast.Election.resign)
    leader = awaited(holdfast.Election.leader)

    def observe(self) -> Observer:
        """Yields the current leader, and then each change of leader."""
        cell = self._inner._session._cell
        return Observer(self._inner._begin_observing(),
                        lambda native: holdfast.Observer(cell, native))
