"""Holdings: tracks the holds of a session, or of Cell.lock(), and their `lost` futures.

A hold outlives the last reference to its grant, because a bare lock.acquire() must not unlock.
"""

from __future__ import annotations

import contextlib
import warnings
import weakref
from collections.abc import Callable, Sequence
from typing import Any, TypeVar

from holdfast import _holdfast
from holdfast._locks.whose import Claim
from holdfast._runtime.agent import Agent
from holdfast._runtime.connection import Connection
from holdfast._runtime.errors import CycleStep, Error
from holdfast._runtime.events import Loss
from holdfast._runtime.process import ProcessBound

K = TypeVar("K", bound="_holdfast.Grant | _holdfast.Session")
V = TypeVar("V")

_FIRST_SWEEP = 8


class _WhileHeld(dict[K, V]):
    """A dict that drops finished holds and sessions when it doubles in size.

    The program may never release or close them.
    """

    _sweep_at = _FIRST_SWEEP

    def add(self, native: K, value: V) -> None:
        if len(self) >= self._sweep_at:
            for each in list(self):
                if each.over:
                    with contextlib.suppress(KeyError):
                        del self[each]
            self._sweep_at = max(2 * len(self), _FIRST_SWEEP)
        self[native] = value


# A hold or an ephemeral key keeps its session and its cell open, even if the program drops all
# references to them. For an ephemeral key, the entry is the session's own.
_anchors: _WhileHeld[_holdfast.Grant | _holdfast.Session, Holdings] = _WhileHeld()


class Holdings(ProcessBound):
    """The base of Session. Locks, grants and holds keep it alive, and it keeps its cell open."""

    _suspensions: _holdfast.Suspensions | None = None  # only a session with ride_out has them

    def __init__(self, cell: Connection) -> None:
        super().__init__()
        self._cell = cell
        self._holds: _WhileHeld[_holdfast.Grant, weakref.ref[Claim]] = _WhileHeld()
        self._losses: set[Loss] = set()  # the unresolved `lost` futures
        # Empty until the holdings end. Then the first entry is the error, or None after a close.
        self._ends: list[Error | None] = []

    @property
    def _is_over(self) -> bool:
        return bool(self._ends)

    def _count_suspensions(self) -> int:
        return 0 if self._suspensions is None else self._suspensions.count

    def _keep(self, claim: Claim) -> None:
        self._holds.add(claim._native, self._refer_to(claim))
        _anchors.add(claim._native, self)

    def _refer_to(self, claim: Claim) -> weakref.ref[Claim]:
        return weakref.ref(claim, _reminder(claim._native, claim._lock))

    def _forget(self, native: _holdfast.Grant) -> None:
        self._holds.pop(native, None)
        _anchors.pop(native, None)

    def _drop_anchors(self) -> None:
        for native in list(self._holds):
            _anchors.pop(native, None)

    def _has_passed_on(self, cycle: Sequence[CycleStep], agent: Agent) -> bool:
        """Whether the cycle may be a false deadlock: its last grant is no longer the caller's."""
        if not cycle or cycle[-1].token == 0:
            return False
        for native, find_claim in self._holds.copy().items():
            if native.token == cycle[-1].token:
                claim = find_claim()
                return claim is not None and not claim._is_in_way_of(agent)
        return True  # the receiver has released it meanwhile

    def _tell_loss(self, native: _holdfast.Grant, loss: Loss) -> None:
        """Arranges for `loss` to be resolved when the hold is lost, or when the holdings end."""
        losses: set[Any] = self._losses
        losses.add(loss)
        loss.add_done_callback(losses.discard)
        if self._ends:
            loss.settle(self._ends[0])
            return
        events = self._cell._events
        native.tell_loss(events.queue, events.register(loss))

    def _settle_all(self, lost_reason: Error | None) -> None:
        """Ends the holdings, and resolves all `lost` futures. The reason is None after a close."""
        self._ends.append(lost_reason)
        self._drop_anchors()
        for loss in list(self._losses):
            loss.settle(lost_reason)


class CellHoldings(Holdings):
    """The holds of Cell.lock(). They span many sessions, so they end only when the cell closes."""

    def _check_process(self) -> None:
        self._cell._check_process()  # reconnects in a forked child

    def _refer_to(self, claim: Claim) -> weakref.ref[Claim]:
        return weakref.ref(claim)


def _reminder(native: _holdfast.Grant, lock: str) -> Callable[[object], None]:
    """Returns a weakref callback that warns if a grant is garbage-collected while it is held."""
    def remind(gone: object) -> None:
        if not native.over:
            warnings.warn(f"the grant of {lock!r} was dropped without a release; the lock "
                          "stays held until its session ends. Use `with`, or call "
                          "grant.release()", ResourceWarning)

    return remind
