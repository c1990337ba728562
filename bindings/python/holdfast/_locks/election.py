"""Election: at most one leads at a time, and says something of itself."""

from __future__ import annotations

from typing import Any, Literal, overload

from holdfast import _holdfast
from holdfast._locks.attempt import Attempt
from holdfast._locks.grant import Grant
from holdfast._locks.holdings import Holdings
from holdfast._runtime.agent import Agent, this_agent
from holdfast._runtime.durations import Duration, wait_ns
from holdfast._runtime.errors import NotHeld, failures_about
from holdfast._runtime.keys import as_bytes, as_text
from holdfast._runtime.process import ProcessBound
from holdfast._runtime.steps import Steps, answer, blocking, run
from holdfast._runtime.values import Leader, leader
from holdfast._runtime.watch import Observer


class Election(ProcessBound):
    """Made by Session.election(): one candidate. The grant's token is the term."""

    def __init__(self, session: Holdings, native: _holdfast.Session, name: str) -> None:
        super().__init__()
        self._session = session
        self._name = as_text("name", name)
        self._native = native
        with failures_about(name):
            native.check(self._wish(b""))
        self._waits: set[_holdfast.Request] = set()
        self._grant: Grant | None = None

    @property
    def name(self) -> str:
        return self._name

    # Without a timeout the result is always a Grant. Any keeps a check such as `is False` valid.
    @overload
    def campaign(self, value: bytes = b"", timeout: None = None) -> Grant | Any: ...

    @overload
    def campaign(self, value: bytes = b"",
                 timeout: Duration | None = None) -> Grant | Literal[False]: ...

    def campaign(self, value: bytes = b"",
                 timeout: Duration | None = None) -> Grant | Literal[False]:
        """Waits to be the leader, at most `timeout` seconds; 0 tries. Leading already, proclaims.

        False: surely not elected, now or later.
        """
        grant = run(self._campaign(value, timeout, this_agent()))
        return grant or False

    def _campaign(self, value: bytes, timeout: Duration | None,
                  agent: Agent) -> Steps[Grant | None]:
        self._check_process()
        limit = wait_ns(timeout)
        wish = self._wish(as_bytes(value))
        attempt: Attempt[Grant] = Attempt(self._session, agent)

        def steps() -> Steps[Grant | None]:
            leading = self._grant
            if leading is not None and not leading._native.over:
                if not (yield from leading._wait_held(limit)):  # its session is suspended
                    return None
                yield from self._proclaim(value)
                return leading
            natives = yield from attempt.ask(
                lambda request: self._native.acquire(request, wish, limit, agent.waiter),
                self._waits, self._name)
            if not natives:
                return None
            self._grant = grant = Grant(attempt, natives[0], self._name)
            return grant

        return attempt.or_nothing(steps())

    def _wish(self, value: bytes) -> _holdfast.Wish:
        return self._name, "exclusive", "", 0, 1, value, 0

    def cancel(self) -> None:
        """Ends the campaigns that wait in other threads: they raise Cancelled."""
        self._check_process()
        for request in list(self._waits):
            request.cancel()

    @blocking
    def proclaim(self, value: bytes) -> Steps[None]:
        """Says something else of the leader, this one. NotHeld: it doesn't lead."""
        yield from self._proclaim(value)

    def _proclaim(self, value: bytes) -> Steps[None]:
        self._check_process()
        native = self._must_lead()._native
        with failures_about(self._name, native.token):
            yield from answer(native.set_value(as_bytes(value)))

    @blocking
    def resign(self) -> Steps[None]:
        """Leads no more. NotHeld: it doesn't lead. LockLost: it was lost meanwhile."""
        self._check_process()
        yield from self._must_lead()._release()

    @blocking
    def leader(self) -> Steps[Leader | None]:
        """Who leads, by the cell's word; None: nobody."""
        self._check_process()
        with failures_about(self._name):
            return leader((yield from answer(self._session._cell._native.leader(self._name))))

    @blocking
    def observe(self) -> Steps[Observer]:
        """The leaders from now on, the present one first."""
        with failures_about(self._name):
            return Observer(self._session._cell, (yield from answer(self._begin_observing())))

    def _begin_observing(self) -> _holdfast.Pending[_holdfast.Observer]:
        self._check_process()
        with failures_about(self._name):
            return self._session._cell._native.observe(self._name)

    @property
    def leading(self) -> bool:
        """This candidate leads, for certain, by the local deadline."""
        grant = self._grant
        return grant is not None and grant.held

    def _must_lead(self) -> Grant:
        grant = self._grant
        if grant is None or not grant._turns:
            raise NotHeld(f"this candidate is not the leader of {self._name!r}", lock=self._name)
        return grant

    def __repr__(self) -> str:
        state = "leading" if self.leading else "not leading"
        return f"<holdfast.Election {self._name!r}, {state}>"
