"""Cell.register(): lead() for the election with a key's name, which publishes that key."""

from __future__ import annotations

import collections
import contextlib
import functools
import threading
from typing import NamedTuple

from holdfast import _holdfast
from holdfast._locks.grant import Grant
from holdfast._locks.lead import Candidate, poll_interval
from holdfast._locks.session import Session
from holdfast._runtime.agent import Agent
from holdfast._runtime.durations import wait_ns
from holdfast._runtime.errors import (
    Error,
    InvalidArgument,
    LeaseLost,
    NotHeld,
    PermissionDenied,
    ResourceExhausted,
    failures_about,
)
from holdfast._runtime.keys import (
    Bytes,
    as_bytes,
    as_text,
    compare_rows,
    operation_rows,
    registrations,
)
from holdfast._runtime.steps import RequestWait, Steps, answer, confirmed_soon

_REJECTIONS = (InvalidArgument, PermissionDenied, ResourceExhausted)


class _Write(NamedTuple):
    """A publish of the registration's own key."""

    value: bytes
    outcome: _holdfast.Pending[_holdfast.ResultRow]

    def was_rejected(self) -> bool:
        try:
            with failures_about():
                return self.outcome.done and not self.outcome.result()["succeeded"]
        except Error as error:
            return isinstance(error, _REJECTIONS)


class Registration(Candidate):
    """The state of one call of register(). `_value` is what the next term publishes."""

    function = "register"
    _grant: Grant | None = None  # from the election until its session is closed
    _previous_session: Session | None = None  # the cell may still have its lease

    def check(self, work: object) -> None:
        self._writes: collections.deque[_Write] = collections.deque()  # later than `_value`
        self._mutex = threading.RLock()  # keeps `_writes` in the order of the session's requests
        self._name = as_text("key", self._name)
        super().check(work)
        _check_size(self._value)

    def _election_value(self) -> bytes:
        return b""

    def _campaign(self, agent: Agent) -> Steps[Grant | None]:
        # A new leader extends the leases that it finds, so after an outage the previous term's
        # lease would block this one for a TTL. If the close is rejected, the lease expires.
        if self._previous_session is not None:
            with contextlib.suppress(*_REJECTIONS), failures_about(self._name):
                yield from answer(self._previous_session._native.close_lease())
            self._previous_session = None
        self._grant = grant = yield from super()._campaign(agent)
        if grant is not None:
            assert self._session is not None
            grant._publish = functools.partial(self._publish, self._session)
            registrations[self._name, grant.token] = grant
            self._update_value(includes_pending=True)
            yield from self._publish(self._session, grant, self._name, self._value)
        return grant

    def _is_temporary(self, error: Error) -> bool:
        # After an outage, lost sessions count against a quota until the cell expires them.
        also = ResourceExhausted if self._grant is None else NotHeld
        return isinstance(error, also) or super()._is_temporary(error)

    def _close(self, session: Session) -> Steps[None]:
        self._previous_session, was_lost = session, session._is_over
        try:
            yield from super()._close(session)
        finally:
            self._grant = None
        if was_lost:  # the work has returned, so its key need not stay until the lease expires
            with failures_about():
                yield from confirmed_soon(session._native.close_lease())

    def _publish(self, session: Session, grant: Grant, key: str, value: Bytes) -> Steps[None]:
        key, value = as_text("key", key), as_bytes(value)
        _check_size(value)
        if not grant.held:
            raise _why_ended(grant)
        put = operation_rows([("put", key, value, session.lease)])
        with self._mutex, failures_about():
            outcome = session._native.txn(compare_rows([grant]), put, [])
            if key == self._name:
                self._writes.append(_Write(value, outcome))
                self._update_value(includes_pending=False)
        while not outcome.done and grant.held:
            yield RequestWait(outcome, wait_ns(poll_interval(grant)))
        with contextlib.suppress(LeaseLost), failures_about():
            if outcome.done and outcome.result()["succeeded"]:
                return
        if grant.held:  # the guard was false: a renewal makes the client notice the loss too
            with contextlib.suppress(Error), failures_about():
                yield from answer(session._native.renew())
        raise _why_ended(grant)

    def _update_value(self, includes_pending: bool) -> None:
        """A write whose outcome is unknown counts, because the program has asked for its value."""
        with self._mutex:
            while self._writes and (includes_pending or self._writes[0].outcome.done):
                if not (write := self._writes.popleft()).was_rejected():
                    self._value = write.value


def _why_ended(grant: Grant) -> NotHeld:
    return grant._lost_error() if grant._turns else grant._why_over()


def _check_size(value: bytes) -> None:
    """During an outage the cell can't reject a value, which would then fail the next term."""
    if len(value) > (limit := _holdfast.max_value_bytes):
        error = ResourceExhausted(f"the value has {len(value)} bytes, and the limit is {limit}")
        error.limit, error.value = "valueBytes", limit
        raise error
