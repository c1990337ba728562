"""Connection: the part of a Cell that sessions and recipes use. It knows neither of them."""

from __future__ import annotations

from datetime import timedelta

from holdfast import _holdfast
from holdfast._runtime.durations import milliseconds
from holdfast._runtime.errors import InvalidArgument, failures_about
from holdfast._runtime.events import Events
from holdfast._runtime.key_observer import KeyObserver
from holdfast._runtime.keys import KeyCalls, as_text
from holdfast._runtime.steps import Steps, answer, blocking
from holdfast._runtime.values import Event, event
from holdfast._runtime.watch import Watch


class Connection(KeyCalls):
    """Keys, watches and the history."""

    _events: Events
    _is_closing: bool  # true from the start of close(), before any call fails because of it

    @blocking
    def watch(self, prefix: str = "", from_revision: int | None = None) -> Steps[Watch]:
        """The events of locks and keys whose names begin with `prefix`, as they happen.

        From `from_revision` on, inclusive; None: from now on. "": of all, and of leases as well.
        """
        with failures_about():
            return Watch(self, (yield from answer(self._begin_watch(prefix, from_revision))))

    def _begin_watch(self, prefix: str,
                     from_revision: int | None) -> _holdfast.Pending[_holdfast.Watch]:
        self._check_process()
        if from_revision is not None:
            check_revision(from_revision)
        with failures_about():
            return self._native.watch(as_text("prefix", prefix), from_revision)

    def observe_keys(self, prefix: str) -> KeyObserver:
        """Yields what keys(prefix) returns, even if that is empty, and again after changes.

        It may skip a state, but never the last one, and never shows part of a transaction. It waits
        through outages, and continues in a restored cell. The iteration raises PermissionDenied if
        the caller may read nothing under the prefix, and InvalidArgument if no name can have it.
        """
        self._check_process()
        with failures_about():
            return KeyObserver(self, self._native.observe_keys(as_text("prefix", prefix)))

    @blocking
    def history(self, name: str | None = None,
                since: int | timedelta | None = None) -> Steps[list[Event]]:
        """What happened, oldest first: to one lock or key, or to all.

        `since`: a revision, inclusive, or how long ago. Compacted: it lies before the beginning of
        what is kept.
        """
        self._check_process()
        after, max_age_ms = 0, 0
        if isinstance(since, timedelta):
            # 0 would be all there is.
            max_age_ms = max(milliseconds("an age", since, "since"), 1)
        elif since is not None:
            check_revision(since)
            after = max(since - 1, 0)
        with failures_about(name):
            rows = yield from answer(self._native.history(as_text("name", name or ""), after,
                                                          max_age_ms))
        return [event(row) for row in rows]


def check_revision(revision: int) -> None:
    if not isinstance(revision, int) or not 0 <= revision < 2 ** 63:
        raise InvalidArgument(f"{revision!r} is no revision number: pass a non-negative int, such "
                              "as an event's revision")
