"""The terms that Cell.lead() is serving, which Cell.close() must not cut short."""

from __future__ import annotations

import contextlib
from collections.abc import Callable

from holdfast import _holdfast
from holdfast._locks import lead_warnings
from holdfast._locks.session import Session
from holdfast._runtime.agent import this_agent
from holdfast._runtime.durations import Deadline
from holdfast._runtime.errors import Error
from holdfast._runtime.steps import Steps, sleep

_POLL_S = 0.01


class Term:
    """Lasts from the election until the work has returned and the session is closed."""

    def __init__(self, election: str, session: Session) -> None:
        self.election = election
        self.session = session
        self.thread = _holdfast.this_thread()
        self.worker = this_agent().owner  # the thread, greenlet or task that runs the work
        self.wake: Callable[[], None] = lambda: None  # called at a shutdown, from any thread
        self.has_worker_closed_cell = False

    def needs_caller(self, blocks_thread: bool) -> bool:
        """Whether the work can't continue while the caller waits."""
        return (self.worker == this_agent().owner
                or (blocks_thread and self.thread == _holdfast.this_thread()))


class Terms:
    """The terms of one Cell. No mutex guards them, because a signal handler may close the Cell."""

    def __init__(self) -> None:
        self._terms: set[Term] = set()

    def add(self, term: Term) -> None:
        self._terms.add(term)

    def discard(self, term: Term) -> None:
        self._terms.discard(term)

    def wake(self) -> None:
        for term in self._running():
            if term.worker == this_agent().owner:
                term.has_worker_closed_cell = True
            term.wake()

    def need_caller(self, blocks_thread: bool) -> bool:
        return any(term.needs_caller(blocks_thread) for term in self._running())

    def wait(self, deadline: Deadline, blocks_thread: bool) -> Steps[None]:
        """Waits for those terms that can finish while the caller waits."""
        while deadline.left and not all(term.needs_caller(blocks_thread)
                                        for term in self._running()):
            yield from sleep(_POLL_S)

    def abandon(self) -> None:
        """Stops renewing the leases, so that closing the connection doesn't resign."""
        abandoned = []
        for term in self._running():
            with contextlib.suppress(Error):  # the session is already closed or lost
                term.session._detach()
                abandoned.append(term.election)
            self.discard(term)
        for election in abandoned:
            lead_warnings.warn(election, "the client is closed, but the work has not returned, so "
                                         "its lease is left to expire")

    def _running(self) -> list[Term]:
        return [term for term in list(self._terms) if not term.session._foreign]
