"""Recipes for blocking programs: barriers, latches, parties, counters and queues.

Each method runs the coroutine of the same name in _recipe_logic.py.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, Generic, TypeVar, cast

from holdfast._errors import Error
from holdfast._recipe_base import Logic
from holdfast._recipe_calls import BlockingCalls, run
from holdfast._recipe_logic import (
    BarrierLogic,
    CounterLogic,
    DoubleBarrierLogic,
    LatchLogic,
    PartyLogic,
    QueueLogic,
)

if TYPE_CHECKING:
    from holdfast._keys import Bytes
    from holdfast._session import Session

L = TypeVar("L", bound=Logic)


class Named:
    """What the recipes here and in holdfast.aio have in common."""

    _inner: Any

    @property
    def name(self) -> str:
        """As it was given to the session."""
        return str(self._inner.name)


class _Recipe(Named, Generic[L]):
    def __init__(self, logic: L) -> None:
        self._inner: L = logic

    def __repr__(self) -> str:
        return repr(self._inner)


class Barrier(_Recipe[BarrierLogic]):
    """Made by Session.barrier(). Waiters wait while it stands. It outlives its creator's session.

    >>> barrier = session.barrier("migration")
    >>> barrier.create()
    True
    >>> barrier.wait(timeout=0.1)
    False
    >>> barrier.remove()
    True
    >>> barrier.wait()
    True
    """

    def create(self) -> bool:
        """Puts it up. False: it stood already."""
        return run(self._inner.create())

    def remove(self) -> bool:
        """Lets all waiters go, also if it is created again at once. False: it didn't stand."""
        return run(self._inner.remove())

    def wait(self, timeout: float | None = None) -> bool:
        """Waits until it doesn't stand. False: the time is up."""
        return run(self._inner.wait(timeout))


class DoubleBarrier(_Recipe[DoubleBarrierLogic]):
    """Made by Session.double_barrier(): one of `n` members that begin together and end together.

    Each member has an object of its own. When all have left, they may enter again.

    >>> member = session.double_barrier("step", 1)
    >>> if member.enter(timeout=60):
    ...     print("all are here")
    ...     member.leave(timeout=60)
    all are here
    True
    """

    def enter(self, timeout: float | None = None) -> bool:
        """Waits until `n` members have entered. A later one passes while any of them is inside.

        False: the time is up, and this member doesn't count any more. Nor does a member whose
        session has ended. InvalidArgument: the others wait for another `n`.
        """
        return run(self._inner.enter(timeout))

    def leave(self, timeout: float | None = None) -> bool:
        """Leaves, and waits until all members have left or lost their sessions.

        False: the time is up. This member has left; call it again to wait on.
        """
        return run(self._inner.leave(timeout))


class Latch(_Recipe[LatchLogic]):
    """Made by Session.latch(). It opens after `n` count-downs, by any sessions, and stays open.

    All users of a name give the same `n`, else they get InvalidArgument.

    >>> latch = session.latch("shards-loaded", 2)
    >>> latch.count_down()
    >>> latch.remaining(), latch.wait(timeout=0)
    (1, False)
    >>> latch.count_down()
    >>> latch.wait()
    True
    """

    def count_down(self) -> None:
        """Counts one, for good: also if the session ends. An open latch stays as it is."""
        run(self._inner.count_down())

    def remaining(self) -> int:
        """How many count-downs are missing."""
        return run(self._inner.remaining())

    def wait(self, timeout: float | None = None) -> bool:
        """Waits until it is open. False: the time is up."""
        return run(self._inner.wait(timeout))


class Party(_Recipe[PartyLogic]):
    """Made by Session.party(): one member of a group, until it leaves or its session ends.

    >>> party = session.party("workers", b"host-a:8080")
    >>> with party:
    ...     party.members()
    [b'host-a:8080']
    >>> party.members()
    []
    """

    def join(self) -> None:
        """Twice is fine."""
        run(self._inner.join())

    def leave(self) -> bool:
        """False: it was no member."""
        return run(self._inner.leave())

    def members(self) -> list[bytes]:
        """The values of all members, in the order of joining. The caller needn't be one."""
        return run(self._inner.members())

    def __enter__(self) -> Party:
        self.join()
        return self

    def __exit__(self, kind: object, raised: BaseException | None, traceback: object) -> None:
        try:
            self.leave()
        except Error:
            if raised is None:  # else what the body raised matters more
                raise


class Counter(_Recipe[CounterLogic]):
    """Made by Session.counter(): a whole number that begins at 0 and outlives all sessions.

    >>> counter = session.counter("invoices")
    >>> counter.add(), counter.add(10), counter.add(-1), counter.get()
    (1, 11, 10, 10)
    """

    def get(self) -> int:
        """Its value now."""
        return run(self._inner.get())

    def add(self, n: int = 1) -> int:
        """Adds `n` and returns the sum. Callers are served one after the other, in order."""
        return run(self._inner.add(n))

    def set(self, n: int) -> None:
        """Gives it this value, whatever it had."""
        run(self._inner.set(n))


class Queue(_Recipe[QueueLogic]):
    """Made by Session.queue(): small values, first in, first out. Entries outlive all sessions.

    Waiting consumers are served in the order in which they came.

    >>> queue = session.queue("jobs")
    >>> queue.put(b"first")
    >>> queue.put(b"second")
    >>> queue.get()
    b'first'
    >>> with queue.take(timeout=5) as job:
    ...     print(job)
    b'second'
    >>> print(queue.get(timeout=0))
    None
    """

    def put(self, value: Bytes) -> None:
        """Appends an entry: bytes, or a str as UTF-8."""
        run(self._inner.put(value))

    def get(self, timeout: float | None = None) -> bytes | None:
        """Removes the first entry and returns it; waits for one. None: the time is up.

        The entry is lost if the caller dies with it. take() prevents that.
        """
        return run(self._inner.get(timeout))

    @contextlib.contextmanager
    def take(self, timeout: float | None = None) -> Iterator[bytes | None]:
        """Lends the first entry to the body of `with`; waits for one. None: the time is up.

        The entry is removed when the body ends. It returns to the front of the queue if the body
        raises or the session ends, so its work may be done twice. LeaseLost, after the body: the
        session ended first.
        """
        taking = run(self._inner.take(timeout))
        if taking is None:
            yield None
            return
        try:
            yield taking.value
            run(self._inner.finish(taking))
        except BaseException:
            run(self._inner.give_back(taking))
            raise


class RecipeCalls:
    """A Session's recipes. Each kind has names of its own, apart from locks and keys."""

    def barrier(self, name: str) -> Barrier:
        """A gate that holds waiters until it is removed; see Barrier."""
        return Barrier(BarrierLogic(self._recipe_calls(), name))

    def double_barrier(self, name: str, n: int) -> DoubleBarrier:
        """One of `n` members that begin and end together; see DoubleBarrier."""
        return DoubleBarrier(DoubleBarrierLogic(self._recipe_calls(), name, n))

    def latch(self, name: str, n: int) -> Latch:
        """A gate that opens after `n` count-downs; see Latch."""
        return Latch(LatchLogic(self._recipe_calls(), name, n))

    def party(self, name: str, value: Bytes = b"") -> Party:
        """A member of a group, which others see as `value` once it has joined; see Party."""
        return Party(PartyLogic(self._recipe_calls(), name, value))

    def counter(self, name: str) -> Counter:
        """A shared whole number; see Counter."""
        return Counter(CounterLogic(self._recipe_calls(), name))

    def queue(self, name: str) -> Queue:
        """A shared queue of small values; see Queue."""
        return Queue(QueueLogic(self._recipe_calls(), name))

    def _recipe_calls(self) -> BlockingCalls:
        session = cast("Session", self)
        return BlockingCalls(session._cell, session)
