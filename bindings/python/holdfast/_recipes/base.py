"""The common base of the recipes: key names, calls to the cell, waiting and cleanup.

A recipe of kind KIND named NAME keeps its keys and locks under "NAME/.KIND/". So two kinds never
collide, and an access rule or quota for a prefix of NAME covers the recipe too.

Waiters queue on a lock, called the turn, and only its holder watches the keys. A change that may
have to be undone has a Cleanup, a transaction that the library runs in the background.
"""

from __future__ import annotations

import contextlib
import secrets
from collections.abc import Callable, Sequence
from typing import ClassVar

from holdfast import _holdfast
from holdfast._recipes.host import Session
from holdfast._recipes.put_back import PutBack
from holdfast._recipes.turn import Turn
from holdfast._runtime.durations import Deadline
from holdfast._runtime.errors import Compacted, InvalidArgument, failures_about
from holdfast._runtime.keys import (
    Compare,
    KeyCalls,
    KeyValue,
    Operation,
    compare_rows,
    operation_rows,
)
from holdfast._runtime.steps import Steps, T, answer, cleanup, confirmed, steps_of
from holdfast._runtime.watch import Watch

_KINDS = (".barrier", ".counter", ".double-barrier", ".latch", ".party", ".queue")
_MOST_NAME_BYTES = 400  # leaves room for the longest key of a recipe
_CHECK_EVERY = 0.25  # seconds between local checks that a watcher's session is alive


def unique() -> str:
    return secrets.token_hex(7)


def unchanged(key: str, seen: KeyValue | None) -> Compare:
    return "revision", key, "==", seen.revision if seen else 0


def exists(key: str) -> Compare:
    return "create", key, ">", 0


def whole_number(what: str, number: int, least: int | None = None) -> int:
    if isinstance(number, bool) or not isinstance(number, int):
        raise InvalidArgument(f"{what} must be a whole number, not {number!r}")
    if least is not None and not least <= number < 2 ** 63:
        raise InvalidArgument(f"{what} must be from {least} to 2^63 - 1, not {number}")
    return number


def insist(task: _holdfast.Cleanup) -> Steps[bool]:
    """Runs the cleanup, and returns whether its compares held. LeaseLost if the session is over."""
    with failures_about():
        task.start()
        return (yield from confirmed(task.outcome))


def undo(task: _holdfast.Cleanup | None, raised: BaseException) -> Steps[None]:
    """Starts the cleanup after the exception `raised`, and waits a limited time for it."""
    if task is not None:
        task.start()
        with contextlib.suppress(_holdfast.Failure):  # in a forked child
            yield from cleanup(task.outcome, raised)


class Recipe:
    """The base class of all recipes."""

    _kind: ClassVar[str]

    def __init__(self, session: Session, name: str) -> None:
        kind = self._kind
        if not isinstance(name, str):
            raise InvalidArgument(f"invalid {kind} name: the expected value is a str, not {name!r}")
        session.lock(name)  # checks the name
        if len(name.encode()) > _MOST_NAME_BYTES:
            raise InvalidArgument(f"the name of a {kind} must be at most {_MOST_NAME_BYTES} bytes "
                                  "long")
        if reserved := [part for part in name.split("/") if part in _KINDS]:
            raise InvalidArgument(f"invalid {kind} name {name!r}: queues, counters and the other "
                                  f"recipes reserve the component {reserved[0]!r} for their own "
                                  "keys")
        self._name = name
        self._session = session
        self._cell = session._cell
        self._prefix = f"{name}/.{kind}/"

    @property
    def name(self) -> str:
        """The name with which the recipe was created."""
        return self._name

    def __bool__(self) -> bool:
        """Always true, even if len() is 0."""
        return True

    def __repr__(self) -> str:
        return f"<holdfast.{type(self).__name__} {self._name!r}>"

    # -- calls -------------------------------------------------------------------------------------

    def _check(self) -> None:
        """Raises LeaseLost if the session is over. This is a local check."""
        lease = self._session.lease  # raises Forked in a child
        if self._session._is_over:
            raise self._session._over(f"the session with lease {lease} is closed or has expired, "
                                      f"so this {self._kind} can't be used")

    def _renew(self) -> Steps[None]:
        """Renews the lease, and raises LeaseLost if the cell no longer has it."""
        return steps_of(type(self._session).renew)(self._session)

    def _get(self, key: str) -> Steps[KeyValue | None]:
        self._check()
        return (yield from self._cell._get(key))[0]

    def _keys(self, prefix: str) -> Steps[list[KeyValue]]:
        self._check()
        return (yield from steps_of(KeyCalls.keys)(self._cell, prefix))

    def _txn(self, compare: Sequence[Compare], then: Sequence[Operation],
             undone_by: _holdfast.Cleanup | PutBack | None = None) -> Steps[bool]:
        """Returns whether the compares held. The cleanup `undone_by` can't overtake the txn."""
        self._check()
        rows = compare_rows(compare), operation_rows(then)
        with failures_about():
            row = yield from answer(self._cell._native.txn(*rows, []) if undone_by is None
                                    else undone_by.send_change(*rows))
        return bool(row["succeeded"])

    def _cleanup(self, compare: Sequence[Compare], then: Sequence[Operation],
                 orelse: Sequence[Operation] = ()) -> _holdfast.Cleanup:
        """Prepares a transaction, which is sent only when its start() is called."""
        return _holdfast.new_cleanup(
            self._cell._native, self._session._native, compare_rows(compare),
            operation_rows(then), operation_rows(orelse))

    # -- waiting -----------------------------------------------------------------------------------

    def _wait(self, lock: str, look: Callable[[], Steps[bool]], watched: str,
              deadline: Deadline) -> Steps[bool]:
        """Waits until `look` returns true. The condition must release all waiters at once."""
        if (yield from look()):
            return True
        if deadline.left == 0:
            return False
        turn = Turn(self._session, self._prefix + lock, look)

        def steps() -> Steps[bool]:
            # Even after a timeout, check the condition once more: the turn's holder may be slow.
            yield from turn.take(deadline)
            return (yield from self._watch_until(look, watched, deadline))

        return (yield from turn.around(steps()))

    def _watch_until(self, look: Callable[[], Steps[T]], watched: str,
                     deadline: Deadline) -> Steps[T]:
        """Calls `look` after each change under `watched`, until it returns a true value."""
        found = yield from look()
        while not found and deadline.left != 0:
            watch = yield from steps_of(type(self._cell).watch)(self._cell, watched)
            # Only the current keys matter, so a gap in the events just causes another check.
            with watch, contextlib.suppress(Compacted):
                # The first check catches any change from before the watch started.
                while not (found := (yield from look())):
                    if not (yield from self._changed(watch, deadline)):
                        break
        return found

    def _changed(self, watch: Watch, deadline: Deadline) -> Steps[bool]:
        """Waits for a key to change. Returns False on timeout."""
        next_event = steps_of(Watch.next)
        while (left := deadline.left) != 0:
            self._check()
            event = yield from next_event(watch, min(left or _CHECK_EVERY, _CHECK_EVERY))
            if event is not None and event.type in ("put", "delete"):
                while (yield from next_event(watch, 0)):
                    pass  # drain the events, since one check covers them all
                return True
        return False
