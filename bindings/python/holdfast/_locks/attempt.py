"""Attempt: one acquire or conversion, which is undone if an exception interrupts it anywhere."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Generic, Protocol, TypeVar

from holdfast import _holdfast
from holdfast._locks.holdings import Holdings
from holdfast._locks.origin import GeneratorId
from holdfast._locks.whose import settle_doubts
from holdfast._runtime.agent import Agent
from holdfast._runtime.errors import Deadlock, failures_about
from holdfast._runtime.steps import Steps, T, Wait, cleanup

# How often to retry after a false Deadlock: one caused by a grant that the caller has handed off.
_MAX_RETRIES = 2


class _Leavable(Protocol):
    def _leave(self, turn: object) -> bool: ...


G = TypeVar("G", bound=_Leavable)


class Attempt(Generic[G]):
    def __init__(self, holdings: Holdings, agent: Agent, asker: Agent | None = None,
                 for_body: bool = False, asked_in: GeneratorId | None = None) -> None:
        self.holdings = holdings
        self.agent = agent
        self.asker = None if asker is None or asker.owner == agent.owner else asker
        self.for_body = for_body
        self.asked_in = None if self.asker is None else asked_in
        self.turn = object()  # identifies this acquire; a reentrant grant counts several
        self.request = _holdfast.new_request()
        self.grants: list[G] = []  # listed before they count `turn`, so undo() misses none
        self.is_undone = False

    def or_nothing(self, steps: Steps[T]) -> Steps[T]:
        """Runs the steps, and undoes the attempt if they raise. Must wrap the whole call."""
        try:
            return (yield from steps)
        except BaseException as raised:
            self.undo()
            with failures_about():
                yield from cleanup(self.request.settled, raised)
            raise

    def ask(self, start: Callable[[_holdfast.Request], None],
            waits: set[_holdfast.Request] | None = None, lock: str | None = None,
            token: int | None = None) -> Steps[Any]:
        """Calls `start` and returns the cell's response. Meanwhile the request is in `waits`."""
        waits = set() if waits is None else waits
        settle_doubts(self.agent)
        retries = _MAX_RETRIES
        while True:
            request = self.request
            try:
                waits.add(request)
                with failures_about(lock, token):
                    start(request)
                    yield Wait(request.answer)
                    return request.answer.result()
            except Deadlock as deadlock:
                if retries == 0 or not self.holdings._has_passed_on(deadlock.cycle, self.agent):
                    raise
                retries -= 1
            finally:
                waits.discard(request)
            self.request = _holdfast.new_request()

    def _undo(self, note: list[object]) -> None:
        self.is_undone = True
        self.request.abandon()
        for grant in self.grants:
            grant._leave(self.turn)

    undo = _holdfast.guarded(_undo, _undo)
