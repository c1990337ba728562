"""What the logic of all recipes shares: their names in the cell, and how they wait.

The recipe KIND with the name NAME has its keys and locks under "NAME/.KIND/". So two kinds never
meet, and a rule or quota for a prefix of NAME covers the recipe too.

Waiters queue on a lock, the turn, and only its holder watches the keys. The turn gives order and
spares the cell a herd. No recipe is safe because of it: every change is a guarded transaction.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Awaitable, Callable, Sequence
from typing import TYPE_CHECKING, Any, ClassVar, TypeVar

from holdfast._durations import wait_ns
from holdfast._errors import Error, InvalidArgument, Timeout, Unavailable

if TYPE_CHECKING:
    from holdfast._keys import Compare, Operation
    from holdfast._recipe_calls import Calls

T = TypeVar("T")

_KINDS = (".barrier", ".counter", ".double-barrier", ".latch", ".party", ".queue")
_MOST_NAME_BYTES = 400  # leaves room for the longest key of a recipe
_CHECK_EVERY = 0.25  # seconds between two local checks that the session of a watcher lives


class Deadline:
    """A timeout that counts from the call, over all its steps."""

    def __init__(self, timeout: float | None) -> None:
        self._at = None if wait_ns(timeout) is None else time.monotonic() + (timeout or 0)

    @property
    def left(self) -> float | None:
        return None if self._at is None else max(self._at - time.monotonic(), 0.0)


def whole_number(what: str, number: int, least: int | None = None) -> int:
    if isinstance(number, bool) or not isinstance(number, int):
        raise InvalidArgument(f"{what} is a whole number, not {number!r}")
    if least is not None and not least <= number < 2 ** 63:
        raise InvalidArgument(f"{what} is from {least} to 2^63 - 1, not {number}")
    return number


class Logic:
    """The base of each recipe's logic."""

    kind: ClassVar[str]

    def __init__(self, calls: Calls, name: str) -> None:
        if not isinstance(name, str):
            raise InvalidArgument(f"the name of a {self.kind} is a str, not {name!r}")
        calls.check_name(name)
        if len(name.encode()) > _MOST_NAME_BYTES:
            raise InvalidArgument(f"the name of a {self.kind} has at most {_MOST_NAME_BYTES} bytes")
        if reserved := [part for part in name.split("/") if part in _KINDS]:
            raise InvalidArgument(f"{name!r} can't name a {self.kind}: recipes use the part "
                                  f"{reserved[0]!r} for their own keys")
        self.name = name
        self._calls = calls
        self._prefix = f"{name}/.{self.kind}/"

    def __repr__(self) -> str:
        return f"<holdfast.{type(self).__name__.removesuffix('Logic')} {self.name!r}>"

    async def _wait(self, turn: str, look: Callable[[], Awaitable[bool]], watched: str,
                    deadline: Deadline) -> bool:
        """Waits for something that lets all waiters go. `look` says whether it has happened."""
        if await look():
            return True
        if deadline.left == 0:
            return False
        grant = await self._calls.acquire(self._prefix + turn, deadline.left)
        if not grant:
            return await look()  # the holder of the turn may be slow, or dead
        try:
            return await self._watch_until(look, watched, deadline)
        finally:
            await self._pass_on(grant)

    async def _watch_until(self, look: Callable[[], Awaitable[T]], watched: str,
                           deadline: Deadline) -> T:
        """Looks again after each change of a key under `watched`, until the result is true."""
        found = await look()
        if found or deadline.left == 0:
            return found
        watch = await self._calls.watch(watched)
        try:
            # The first of these looks finds what happened before the watch began.
            while not (found := await look()) and await self._changed(watch, deadline):
                pass
            return found
        finally:
            await self._calls.close_watch(watch)

    async def _changed(self, watch: Any, deadline: Deadline) -> bool:
        """False: no key changed in time."""
        while (left := deadline.left) != 0:
            self._calls.check()
            event = await self._calls.next_event(watch, min(left or _CHECK_EVERY, _CHECK_EVERY))
            if event is not None and event.type in ("put", "delete"):
                while await self._calls.next_event(watch, 0):
                    pass  # one look covers them all
                return True
        return False

    async def _pass_on(self, turn: Any) -> None:
        # The caller must get the result of its work, also if the turn was lost meanwhile.
        with contextlib.suppress(Error):
            await self._calls.release(turn)

    async def _insist(self, compare: Sequence[Compare], then: Sequence[Operation]) -> bool:
        """A transaction that removes a leased key, tried until the cell or the lease's end does it.

        Giving up earlier would leave the key there for as long as the session lives. LeaseLost: the
        session is over.
        """
        while True:
            with contextlib.suppress(Unavailable, Timeout):
                return (await self._calls.txn(compare, then)).succeeded
            self._calls.check()

    async def _undo(self, compare: Sequence[Compare], then: Sequence[Operation]) -> None:
        """The same while another exception is under way, which matters more."""
        with contextlib.suppress(Error):
            await self._insist(compare, then)
