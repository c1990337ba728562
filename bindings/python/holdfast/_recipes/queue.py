"""Queue: small values, first in, first out.

put() stores an entry under the key "entries/NUMBER". The key "head" stores the number of the first
of these entries, so that a consumer need not list a long queue.

take() moves the entry to "taken/NUMBER", and claims it with the key "taken/NUMBER.by", which is
attached to the consumer's lease. If the claim is deleted or expires, the entry is available again,
and is served before those under "entries/".

get() deletes the entry, and writes a leased receipt under "got/" in the same transaction. If get()
is interrupted, it puts the entry back only if the receipt exists, and deletes the receipt with it.
So the entry is restored exactly once, even if get() never learned whether its deletion succeeded.
"""

from __future__ import annotations

from collections.abc import Callable

from holdfast import _holdfast
from holdfast._recipes.base import Recipe, exists, insist, unchanged, undo, unique
from holdfast._recipes.put_back import PutBack
from holdfast._recipes.turn import Turn
from holdfast._runtime.durations import Deadline, Duration
from holdfast._runtime.entering import entering
from holdfast._runtime.errors import ResourceExhausted
from holdfast._runtime.keys import Bytes, Compare, KeyValue, Operation, as_bytes
from holdfast._runtime.steps import Steps, blocking, run

# Extra seconds that a consumer waits for the turn after its timeout, if the queue has entries.
_GRACE = 0.5


class Queue(Recipe):
    """Created by Session.queue(). A FIFO queue of small values. Entries outlive all sessions.

    Waiting consumers are served in order of arrival.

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

    _kind = "queue"

    @blocking
    def put(self, value: Bytes) -> Steps[None]:
        """Appends an entry: bytes, or a str as UTF-8."""
        yield from self._txn([], [("put-sequential", self._prefix + "entries/", as_bytes(value))])

    @blocking
    def get(self, timeout: Duration | None = None) -> Steps[bytes | None]:
        """Waits for the first entry, removes it and returns it. Returns None on timeout.

        A call that is cancelled or interrupted, or whose session is closed, leaves the entry in the
        queue, unless a quota is full. The entry is lost if the caller crashes before processing it.
        take() prevents that.
        """
        put_back: PutBack | None = None
        receipt = self._prefix + "got/" + unique()

        def remove(entry: KeyValue) -> Steps[bool]:
            nonlocal put_back
            put_back = PutBack(self._session._put_backs, self._name, self._cleanup(
                [exists(receipt)], [("delete", receipt), ("put", self._taken(entry), entry.value)]))
            removal: list[Operation] = [*self._advance(entry), ("delete", entry.key)]
            is_full = False
            try:
                # Pass the lease's ID, because a short-lived receipt must not anchor the session.
                if (yield from self._txn(self._free(entry), [
                        *removal, ("put", receipt, b"", self._session.lease)], put_back)):
                    return True
            except ResourceExhausted as full:
                if not (is_full := full.limit == "quotaBytes"):
                    raise
            put_back.cancel()
            put_back = None
            # get() must be able to empty a queue whose quota has no room for the receipt.
            return is_full and (yield from self._txn(self._free(entry), removal))

        try:
            entry = yield from self._consume(remove, Deadline(timeout))
            if put_back is not None:
                put_back.cancel()
        except BaseException as raised:
            yield from undo(None if put_back is None else put_back.cleanup, raised)
            raise
        if entry is None:
            return None
        # Don't wait for this deletion: a cancellation during the wait would lose the entry.
        self._cleanup([], [("delete", receipt)]).start()
        return entry.value

    def take(self, timeout: Duration | None = None) -> Take:
        """Waits for the first entry, and claims it for a `with` block. Yields None on timeout.

        The entry is removed when the block ends. It returns to the front of the queue if the block
        raises or the session ends, so it may be processed twice. LeaseLost is raised after the
        block if the session ended first. Inside the block, the `attempts` property of this call's
        result says how often the entry has been taken.
        """
        return Take(self, timeout)

    @blocking
    def size(self) -> Steps[int]:
        """Returns the number of waiting entries, as len() does. Claimed entries don't count."""
        keys = yield from self._keys(self._prefix)
        return (sum(each.key.startswith(self._prefix + "entries/") for each in keys)
                + len(self._come_back(keys)))

    def __len__(self) -> int:
        return self.size()

    def _consume(self, remove: Callable[[KeyValue], Steps[bool]],
                 deadline: Deadline) -> Steps[KeyValue | None]:
        """Returns the first entry for which `remove` succeeds, or None on timeout."""
        self._check()
        turn = Turn(self._session, self._prefix + "turn", self._first)

        def look() -> Steps[KeyValue | None]:
            while (entry := (yield from self._first())) and not (yield from remove(entry)):
                pass
            return entry

        def steps() -> Steps[KeyValue | None]:
            if not (yield from turn.take(deadline)):
                if (yield from self._first()) is None:
                    return None
                # The consumers ahead are being served, and may leave an entry for us. If the turn
                # still doesn't come, its holder is paused or dead, so continue without it.
                yield from turn.take(Deadline(_GRACE))
            return (yield from self._watch_until(look, self._prefix, deadline))

        return (yield from turn.around(steps()))

    def _first(self) -> Steps[KeyValue | None]:
        if come_back := self._come_back((yield from self._keys(self._prefix + "taken/"))):
            return come_back[0]
        head = yield from self._get(self._prefix + "head")
        if head and (first := (yield from self._get(
                f"{self._prefix}entries/{head.value.decode()}"))):
            return first
        # The queue is new or empty, or the sequence numbers have a gap.
        return next(iter((yield from self._keys(self._prefix + "entries/"))), None)

    def _come_back(self, keys: list[KeyValue]) -> list[KeyValue]:
        """Returns the taken entries that no longer have a claim, and so are available again."""
        names = {each.key for each in keys}
        return [each for each in keys if each.key.startswith(self._prefix + "taken/")
                and not each.key.endswith(".by") and each.key + ".by" not in names]

    def _taken(self, entry: KeyValue) -> str:
        return f"{self._prefix}taken/{entry.key.rpartition('/')[2]}"

    def _claim(self, entry: KeyValue) -> str:
        return self._taken(entry) + ".by"

    def _free(self, entry: KeyValue) -> list[Compare]:
        """Compares that hold if no consumer has removed or claimed the entry since it was read."""
        return [unchanged(entry.key, entry), unchanged(self._claim(entry), None)]

    def _advance(self, entry: KeyValue) -> list[Operation]:
        """Operations that move the head past the entry. A returned entry needs none."""
        if entry.key == self._taken(entry):
            return []
        return [("put", self._prefix + "head", f"{int(entry.key.rpartition('/')[2]) + 1:010}")]


class Take:
    """Created by Queue.take(). Claims the first entry of a queue for a `with` block."""

    def __init__(self, queue: Queue, timeout: Duration | None) -> None:
        self._queue = queue
        self._timeout = timeout
        self._attempts = 0
        self._finish: _holdfast.Cleanup | None = None  # removes the entry
        self._end: _holdfast.Cleanup | None = None  # returns the entry, until the block succeeds

    @property
    def attempts(self) -> int:
        """How often the entry has been taken, including this time, or 0 if there is no entry.

        A call that was interrupted just as it got the entry counts too.
        """
        return self._attempts

    def __repr__(self) -> str:
        return repr(self._queue)

    def _enter_body(self) -> Steps[bytes | None]:
        self._attempts, self._finish, self._end = 0, None, None
        try:
            entry = yield from self._queue._consume(self._claim, Deadline(self._timeout))
        except BaseException as raised:
            yield from undo(self._end, raised)
            raise
        return None if entry is None else entry.value

    def _claim(self, entry: KeyValue) -> Steps[bool]:
        queue, own = self._queue, unique()
        taken, claim = queue._taken(entry), queue._claim(entry)
        mine: list[Compare] = [("value", claim, "==", own)]
        self._end = queue._cleanup(mine, [("delete", claim)])
        # Each take writes the taken entry, so the entry's version counts the attempts.
        then: list[Operation] = [*queue._advance(entry), ("put", taken, entry.value),
                                 ("put", claim, own, queue._session)]
        if entry.key != taken:
            then.append(("delete", entry.key))
        if not (yield from queue._txn(queue._free(entry), then, self._end)):
            self._end = None
            return False
        self._finish = queue._cleanup(mine, [("delete", taken), ("delete", claim)])
        self._attempts = entry.version + 1 if entry.key == taken else 1
        return True

    def _leave_body(self, raised: BaseException | None) -> Steps[None]:
        if raised is not None:
            yield from undo(self._end, raised)
        elif self._finish is not None and not self._queue._session._foreign:
            self._end = self._finish
            if not (yield from insist(self._finish)):
                # The claim is gone: an earlier attempt of ours deleted it, or the lease expired.
                # Renew to find out, which raises LeaseLost in the second case.
                yield from self._queue._renew()

    def _enter(self, note: list[object]) -> bytes | None:
        return run(self._enter_body())

    def _exit(self, note: list[object], kind: object, raised: BaseException | None,
              traceback: object) -> None:
        run(self._leave_body(raised))

    def _end_anyway(self, note: list[object]) -> None:
        if self._end is not None:
            self._end.start()

    __enter__ = entering(_enter, _end_anyway)
    __exit__ = _holdfast.guarded(_exit, _end_anyway)
