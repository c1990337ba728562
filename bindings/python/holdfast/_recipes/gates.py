"""Barrier and Latch: recipes that block all waiters until they open."""

from __future__ import annotations

from holdfast._recipes.base import Recipe, exists, unchanged, whole_number
from holdfast._recipes.host import Session
from holdfast._runtime.durations import Deadline, Duration
from holdfast._runtime.errors import Compacted, InvalidArgument
from holdfast._runtime.keys import Compare, KeyValue, Operation
from holdfast._runtime.steps import Steps, blocking, steps_of


class Barrier(Recipe):
    """Created by Session.barrier(). Blocks waiters while it is up, even after that session ends.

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

    # The key "up" exists while the barrier is up.
    _kind = "barrier"

    @blocking
    def create(self) -> Steps[bool]:
        """Puts the barrier up. Returns False if it was already up."""
        key = self._prefix + "up"
        return (yield from self._txn([unchanged(key, None)], [("put", key, b"")]))

    @blocking
    def remove(self) -> Steps[bool]:
        """Releases all waiters, even if create() follows at once. False: the barrier wasn't up."""
        key = self._prefix + "up"
        return (yield from self._txn([exists(key)], [("delete", key)]))

    @blocking
    def wait(self, timeout: Duration | None = None) -> Steps[bool]:
        """Waits until the barrier is not up. Returns False on timeout."""
        deadline, key = Deadline(timeout), self._prefix + "up"
        first = yield from self._get(key)
        if first is None:
            return True
        created = first.create_revision

        # A barrier that is removed and recreated counts as a new one, with its own turn.
        def removed() -> Steps[bool]:
            now = yield from self._get(key)
            return now is None or now.create_revision != created

        return (yield from self._wait(f"turn/{created}", removed, key, deadline))


class Latch(Recipe):
    """Created by Session.latch(). It opens after `n` count-downs by any sessions, and stays open.

    All users of a name must pass the same `n`, or they get InvalidArgument.

    >>> latch = session.latch("shards-loaded", 2)
    >>> latch.count_down()
    >>> latch.remaining(), latch.wait(timeout=0)
    (1, False)
    >>> latch.count_down()
    >>> latch.wait()
    True
    """

    # Each count-down is a put of `n` to the key "count", whose version therefore counts them.
    _kind = "latch"

    def __init__(self, session: Session, name: str, n: int) -> None:
        super().__init__(session, name)
        self._n = whole_number("the count of a latch", n, 0)
        self._key = self._prefix + "count"

    @blocking
    def count_down(self) -> Steps[None]:
        """Counts down by one, which the session's end doesn't undo. An open latch is unchanged."""
        while self._missing((yield from self._get(self._key))):
            put: list[Operation] = [("put", self._key, str(self._n))]
            ours: list[Compare] = [("value", self._key, "==", str(self._n)),
                                   ("version", self._key, "<", self._n)]
            for compare in (ours, [unchanged(self._key, None)]):
                if (yield from self._txn(compare, put)):
                    return

    @blocking
    def remaining(self) -> Steps[int]:
        """Returns how many more count-downs are needed to open the latch."""
        return self._missing((yield from self._get(self._key)))

    @blocking
    def wait(self, timeout: Duration | None = None) -> Steps[bool]:
        """Waits until the latch has opened, even if it was deleted since. False on timeout."""
        last: tuple[KeyValue | None, int] | None = None  # the key and revision at the last check
        has_opened = False

        def opened() -> Steps[bool]:
            nonlocal last, has_opened
            self._check()
            count, revision = yield from self._cell._get(self._key)
            if last is not None and not has_opened:
                has_opened = yield from self._opened_unseen(*last, count)
            last = count, revision
            has_opened = has_opened or self._missing(count) == 0
            return has_opened

        return (yield from self._wait("turn", opened, self._key, Deadline(timeout)))

    def _missing(self, count: KeyValue | None) -> int:
        if count is None:
            return self._n
        if count.value != b"%d" % self._n:
            stored = count.value.decode() if count.value.isdigit() else repr(count.value[:40])
            raise InvalidArgument(f"all users of the latch {self.name!r} must pass the same n: the "
                                  f"latch counts from {stored}, not from {self._n}")
        return max(self._n - count.version, 0)

    def _opened_unseen(self, before: KeyValue | None, revision: int,
                       now: KeyValue | None) -> Steps[bool]:
        """Whether the latch opened after `revision`, even if its key has been deleted since."""
        if before and now and before.create_revision == now.create_revision:
            return False
        history = steps_of(type(self._cell).history)
        counted, since = before.version if before else 0, revision + 1
        while True:
            try:
                events = yield from history(self._cell, self._key, since)
                break
            except Compacted as gone:
                # The key may have been removed in the gap, so only later count-downs are certain.
                counted, since = 0, max(gone.oldest, since + 1)
        for event in events:
            counted = counted + 1 if event.type == "put" and event.value == b"%d" % self._n else 0
            if counted >= self._n:
                return True
        return False
