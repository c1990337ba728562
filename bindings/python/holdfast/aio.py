"""Holdfast for asyncio: the same names, with `await`, `async with` and `async for`.

    from holdfast import aio

    ledger = aio.connect().lock("billing/ledger", timeout=5)

    async with ledger as grant:
        await storage.put(key, value, token=grant.token)

Every call that contacts the cell is awaited; `held`, `token`, `deadline` and `remaining` are not.
Waiting needs no thread. A task may be cancelled at any `await`: its wait leaves the queue, a grant
that arrived meanwhile is released, and a release that has started is completed. Grants and waits
belong to the task. Exceptions and value types are those of `holdfast`, and help(holdfast) documents
every method.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Generator, Iterable
from typing import TYPE_CHECKING, Any

import holdfast
from holdfast._aio.callbacks import in_loop
from holdfast._aio.lead import lead
from holdfast._aio.lock import Election, Grant, Lock, facade_of
from holdfast._aio.recipes import Barrier, Counter, DoubleBarrier, Latch, Party, Queue
from holdfast._aio.steps import Done, Facade, awaited, drive
from holdfast._aio.watch import KeyObserver, Observer, Watch
from holdfast._locks.lead import Candidate
from holdfast._locks.modes import Mode
from holdfast._locks.register import Registration
from holdfast._runtime.agent import awaiting_agent
from holdfast._runtime.durations import Duration
from holdfast._runtime.keys import Bytes, Compare
from holdfast._runtime.steps import steps_of

if TYPE_CHECKING:
    from types import TracebackType

__all__ = ["Barrier", "Cell", "Counter", "DoubleBarrier", "Election", "Grant", "KeyObserver",
           "Latch", "Lock", "Observer", "Party", "Queue", "Session", "Watch", "connect"]


def connect(endpoints: str | Iterable[str] | None = None, *, timeout: Duration = 5.0,
            tls: holdfast.TLS | None = None) -> Cell:
    """Like holdfast.connect(). Use the result in `async with`, or await its close()."""
    return Cell(holdfast.connect(endpoints, timeout=timeout, tls=tls))


class Cell(Facade[holdfast.Cell]):
    """Created by connect(). See holdfast.Cell."""

    def lock(self, name: str, mode: Mode = "exclusive", timeout: Duration | None = None,
             reentrant: bool = False, reason: str | None = None, max_hold: Duration | None = None,
             ttl: Duration = 10.0) -> Lock:
        """Returns a lock object that lasts for the life of the program. Needs no running loop."""
        return Lock(self._inner.lock(name, mode, timeout, reentrant, reason, max_hold, ttl))

    def shared_lock(self, name: str, timeout: Duration | None = None, reentrant: bool = False,
                    reason: str | None = None, max_hold: Duration | None = None,
                    ttl: Duration = 10.0) -> Lock:
        return Lock(self._inner.shared_lock(name, timeout, reentrant, reason, max_hold, ttl))

    def semaphore(self, name: str, capacity: int, permits: int = 1, timeout: Duration | None = None,
                  reentrant: bool = False, reason: str | None = None,
                  max_hold: Duration | None = None, ttl: Duration = 10.0) -> Lock:
        return Lock(self._inner.semaphore(name, capacity, permits, timeout, reentrant, reason,
                                          max_hold, ttl))

    def session(self, ttl: Duration = 10.0, lock_delay: Duration = 0.0, reason: str | None = None,
                on_jeopardy: Callable[[float], object] | None = None,
                on_lost: Callable[[holdfast.Error], object] | None = None,
                drop_on_disconnect: bool = False, secret: str | None = None,
                lease: str | None = None, renew: bool = True, ride_out: Duration = 0.0,
                on_suspended: Callable[[], object] | None = None,
                on_resumed: Callable[[], object] | None = None) -> _Opening:
        """Opens a session. Await the result, or use it in `async with`.

        The callbacks run in the event loop, and may be coroutine functions. If that loop has
        stopped, they run in a later one.
        """
        async def opening() -> Session:
            return Session(await drive(steps_of(holdfast.Cell.session)(
                self._inner, ttl, lock_delay, reason, in_loop(on_jeopardy, keep=False),
                in_loop(on_lost, keep=True), drop_on_disconnect, secret, lease, renew, ride_out,
                in_loop(on_suspended, keep=True), in_loop(on_resumed, keep=True))))

        return _Opening(opening())

    async def lead(self, name: str, value: bytes, work: Callable[[Grant], Awaitable[object]], *,
                   stop: asyncio.Event | None = None, ttl: Duration = 10.0) -> None:
        """Like holdfast.Cell.lead(), but awaits `work(grant)`, in a new task for each term.

        A loss cancels the work once, and so does a shutdown by `stop` or close(). A library can
        swallow that cancellation, so the work must loop on `grant.should_stop`. After a shutdown,
        lead() waits for the work, resigns and returns. Cancelling the calling task is a shutdown
        too, after which lead() raises CancelledError. If the wait for `stop` fails, as with an
        event of another loop, lead() shuts down and raises that error.

        Work that awaits close() itself is not cancelled. The TimeoutError of asyncio.timeout() or
        wait_for() counts as holdfast.Timeout if it interrupted a request, but not a wait for a
        lock.
        """
        await lead(self._inner._candidate(Candidate, name, value, ttl, stop), work, stop)

    async def register(self, key: str, value: Bytes, work: Callable[[Grant], Awaitable[object]], *,
                       stop: asyncio.Event | None = None, ttl: Duration = 10.0) -> None:
        """Like holdfast.Cell.register(), but runs and stops the work as lead() does here."""
        await lead(self._inner._candidate(Registration, key, value, ttl, stop), work, stop)

    def observe_keys(self, prefix: str) -> KeyObserver:
        """Like holdfast.Cell.observe_keys(). Use it in `async with` and `async for`."""
        return KeyObserver(self._inner.observe_keys(prefix))

    def watch(self, prefix: str = "", from_revision: int | None = None) -> Watch:
        """Watches the locks and keys whose names begin with `prefix`. Use it in `async for`."""
        cell = self._inner
        return Watch(cell._begin_watch(prefix, from_revision),
                     lambda native: holdfast.Watch(cell, native))

    async def put(self, key: str, value: Bytes, *, lease: Session | str | None = None,
                  guard: Compare | Grant | None = None,
                  sequential: bool = False) -> holdfast.KeyValue:
        """Sets the key, and returns its new state."""
        return await drive(steps_of(holdfast.Cell.put)(
            self._inner, key, value, lease=lease,
            guard=guard.guard() if isinstance(guard, Grant) else guard, sequential=sequential))

    locks = awaited(holdfast.Cell.locks)
    leases = awaited(holdfast.Cell.leases)
    describe = awaited(holdfast.Cell.describe)
    verify = awaited(holdfast.Cell.verify)
    force_release = awaited(holdfast.Cell.force_release)
    set_capacity = awaited(holdfast.Cell.set_capacity)
    reset_capacity = awaited(holdfast.Cell.reset_capacity)
    history = awaited(holdfast.Cell.history)
    why = awaited(holdfast.Cell.why)
    status = awaited(holdfast.Cell.status)
    whoami = awaited(holdfast.Cell.whoami)
    get = awaited(holdfast.Cell.get)
    keys = awaited(holdfast.Cell.keys)
    delete = awaited(holdfast.Cell.delete)
    txn = awaited(holdfast.Cell.txn)
    drain = awaited(holdfast.Cell.drain)
    undrain = awaited(holdfast.Cell.undrain)
    drains = awaited(holdfast.Cell.drains)
    set_quota = awaited(holdfast.Cell.set_quota)
    end_quota = awaited(holdfast.Cell.end_quota)
    quotas = awaited(holdfast.Cell.quotas)

    async def close(self) -> None:
        """Like holdfast.Cell.close(). Cancelling it ends its wait for the work of lead()."""
        await drive(self._inner._close_aside())

    def __await__(self) -> Generator[Any, None, Cell]:
        yield from Done().__await__()
        return self

    async def __aenter__(self) -> Cell:
        return self

    async def __aexit__(self, exc_type: type[BaseException] | None, exc: BaseException | None,
                        traceback: TracebackType | None) -> None:
        if not self._inner._foreign:
            await self.close()


class Session(Facade[holdfast.Session]):
    """Created by Cell.session(). See holdfast.Session. A busy loop doesn't stop renewals."""

    @property
    def lease(self) -> str:
        return self._inner.lease

    @property
    def secret(self) -> str:
        return self._inner.secret

    @property
    def ttl(self) -> float:
        return self._inner.ttl

    @property
    def alive(self) -> bool:
        return self._inner.alive

    @property
    def suspended(self) -> bool:
        return self._inner.suspended

    @property
    def deadline(self) -> float:
        return self._inner.deadline

    def lock(self, name: str, mode: Mode = "exclusive", timeout: Duration | None = None,
             reentrant: bool = False, reason: str | None = None,
             max_hold: Duration | None = None) -> Lock:
        return Lock(self._inner.lock(name, mode, timeout, reentrant, reason, max_hold))

    def shared_lock(self, name: str, timeout: Duration | None = None, reentrant: bool = False,
                    reason: str | None = None, max_hold: Duration | None = None) -> Lock:
        return Lock(self._inner.shared_lock(name, timeout, reentrant, reason, max_hold))

    def semaphore(self, name: str, capacity: int, permits: int = 1, timeout: Duration | None = None,
                  reentrant: bool = False, reason: str | None = None,
                  max_hold: Duration | None = None) -> Lock:
        return Lock(self._inner.semaphore(name, capacity, permits, timeout, reentrant, reason,
                                          max_hold))

    def election(self, name: str) -> Election:
        return Election(self._inner.election(name))

    def barrier(self, name: str) -> Barrier:
        return Barrier(self._inner.barrier(name))

    def double_barrier(self, name: str, n: int) -> DoubleBarrier:
        return DoubleBarrier(self._inner.double_barrier(name, n))

    def latch(self, name: str, n: int) -> Latch:
        return Latch(self._inner.latch(name, n))

    def party(self, name: str, value: Bytes = b"") -> Party:
        return Party(self._inner.party(name, value))

    def counter(self, name: str) -> Counter:
        return Counter(self._inner.counter(name))

    def queue(self, name: str) -> Queue:
        return Queue(self._inner.queue(name))

    async def acquire_all(self, locks: Iterable[tuple[str, Mode] | str],
                          timeout: Duration | None = None) -> tuple[Grant, ...] | None:
        """Acquires all of these locks, or none of them."""
        grants = await drive(self._inner._acquire_all(locks, timeout, awaiting_agent()))
        return None if grants is None else tuple(facade_of(grant) for grant in grants)

    def _anchor(self) -> None:
        self._inner._anchor()

    renew = awaited(holdfast.Session.renew)
    set_ttl = awaited(holdfast.Session.set_ttl)
    close = awaited(holdfast.Session.close)

    async def __aenter__(self) -> Session:
        self._inner.__enter__()
        return self

    async def __aexit__(self, exc_type: type[BaseException] | None, exc: BaseException | None,
                        traceback: TracebackType | None) -> None:
        await drive(self._inner._leave_body(exc))


class _Opening(Coroutine[Any, Any, Session]):
    """A coroutine that returns a session, and that also works in `async with`."""

    def __init__(self, opening: Coroutine[Any, Any, Session]) -> None:
        self._opening = opening

    def send(self, value: Any) -> Any:
        return self._opening.send(value)

    def throw(self, *raised: Any) -> Any:
        return self._opening.throw(*raised)

    def close(self) -> None:
        self._opening.close()

    def __await__(self) -> Generator[Any, None, Session]:
        return self._opening.__await__()

    async def __aenter__(self) -> Session:
        self._session = await self._opening
        return self._session

    async def __aexit__(self, exc_type: type[BaseException] | None, exc: BaseException | None,
                        traceback: TracebackType | None) -> None:
        await self._session.__aexit__(exc_type, exc, traceback)

    def __enter__(self) -> None:
        self.close()
        raise TypeError("holdfast.aio.Session doesn't support a plain `with`: use async with")

    def __exit__(self, *raised: object) -> None:
        """Never called, but `with` checks that it exists before it calls __enter__."""


for _name in __all__:
    globals()[_name].__module__ = __name__
del _name
