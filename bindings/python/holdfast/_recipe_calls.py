"""What recipes ask of a session, and how a blocking program gives it to them.

The logic of a recipe (_recipe_logic.py) is written once, as coroutines that await only `Calls`.
BlockingCalls never suspends, so run() takes such a coroutine to its end in one step, without an
event loop. An asynchronous session can give the same logic `Calls` that do suspend.
"""

from __future__ import annotations

from collections.abc import Coroutine, Sequence
from typing import TYPE_CHECKING, Any, Protocol, TypeVar

from holdfast._errors import LeaseLost

if TYPE_CHECKING:
    from holdfast._cell import Cell
    from holdfast._keys import Compare, KeyValue, Operation, TxnResult
    from holdfast._grant import Grant
    from holdfast._session import Session
    from holdfast._values import Event
    from holdfast._watch import Watch

T = TypeVar("T")


class Calls(Protocol):
    """Of one session. Grants and watches are the implementation's own, and only handed back."""

    @property
    def lease(self) -> str: ...

    def check(self) -> None:
        """LeaseLost: the session is over. It asks no node."""

    def check_name(self, name: str) -> None:
        """InvalidArgument: no lock or key can have this name. It asks no node."""

    async def renew(self) -> None:
        """LeaseLost: the cell has ended the lease."""

    async def get(self, key: str) -> KeyValue | None: ...

    async def keys(self, prefix: str) -> list[KeyValue]: ...

    async def txn(self, compare: Sequence[Compare], then: Sequence[Operation]) -> TxnResult: ...

    async def acquire(self, lock: str, timeout: float | None) -> Any:
        """A grant, or something false when the time is up."""

    async def release(self, grant: Any) -> None: ...

    async def watch(self, prefix: str) -> Any: ...

    async def next_event(self, watch: Any, timeout: float) -> Event | None: ...

    async def close_watch(self, watch: Any) -> None: ...


class BlockingCalls:
    """`Calls` that wait in the calling thread."""

    def __init__(self, cell: Cell, session: Session) -> None:
        self._cell = cell
        self._session = session

    @property
    def lease(self) -> str:
        return self._session.lease

    def check(self) -> None:
        lease = self.lease  # raises Forked in a child
        if not self._session.alive:
            raise LeaseLost(f"the session with the lease {lease} is over")

    def check_name(self, name: str) -> None:
        self._session.lock(name)

    async def renew(self) -> None:
        self._session.renew()

    async def get(self, key: str) -> KeyValue | None:
        self.check()
        return self._cell.get(key)

    async def keys(self, prefix: str) -> list[KeyValue]:
        self.check()
        return self._cell.keys(prefix)

    async def txn(self, compare: Sequence[Compare], then: Sequence[Operation]) -> TxnResult:
        self.check()
        return self._cell.txn(compare, then)

    async def acquire(self, lock: str, timeout: float | None) -> Any:
        return self._session.lock(lock).acquire(timeout=timeout)

    async def release(self, grant: Grant) -> None:
        grant.release()

    async def watch(self, prefix: str) -> Watch:
        return self._cell.watch(prefix)

    async def next_event(self, watch: Watch, timeout: float) -> Event | None:
        return watch.next(timeout)

    async def close_watch(self, watch: Watch) -> None:
        watch.close()


def run(steps: Coroutine[Any, Any, T]) -> T:
    """The result of a coroutine that awaits only BlockingCalls."""
    try:
        steps.send(None)
    except StopIteration as done:
        result: T = done.value
        return result
    raise AssertionError("a blocking recipe was suspended")
