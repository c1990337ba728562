"""Session: a lease that is renewed in the background, and the locks held under it."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from holdfast import _holdfast
from holdfast._locks.attempt import Attempt
from holdfast._locks.election import Election
from holdfast._locks.grant import Grant
from holdfast._locks.holdings import Holdings, _anchors
from holdfast._locks.lock import Lock
from holdfast._locks.modes import Mode, check_mode, lock_wish, semaphore_wish
from holdfast._recipes.counter import Counter
from holdfast._recipes.double_barrier import DoubleBarrier
from holdfast._recipes.gates import Barrier, Latch
from holdfast._recipes.party import Party
from holdfast._recipes.put_back import PutBacks, finish_put_backs
from holdfast._recipes.queue import Queue
from holdfast._recipes.turn import Lookout
from holdfast._runtime.agent import Agent, this_agent
from holdfast._runtime.connection import Connection
from holdfast._runtime.durations import Duration, milliseconds, wait_ns
from holdfast._runtime.errors import Error, InvalidArgument, LeaseLost, failures_about, with_cause
from holdfast._runtime.keys import Bytes
from holdfast._runtime.steps import (
    Steps,
    answer,
    blocking,
    confirmed,
    confirmed_soon,
    is_stop,
    is_stopping,
    run,
)

if TYPE_CHECKING:
    from types import TracebackType


class Session(Holdings):
    """Made by Cell.session(). Ends its lease when it is closed, or when nothing refers to it any
    more, unless it holds a lock or has had an ephemeral key.
    """

    _native: _holdfast.Session  # once it is open

    def __init__(self, cell: Connection, on_jeopardy: Callable[[float], object] | None,
                 on_lost: Callable[[Error], object] | None,
                 on_suspended: Callable[[], object] | None = None,
                 on_resumed: Callable[[], object] | None = None) -> None:
        super().__init__(cell)
        self._jeopardy_callback = on_jeopardy
        self._lost_callback = on_lost
        self._riding_callbacks = {"suspended": on_suspended, "resumed": on_resumed}
        self._lookouts: dict[str, Lookout] = {}  # for the recipes' turns, by lock
        self._put_backs = PutBacks()

    def _open(self, ttl_ms: int, lock_delay_ms: int, reason: str, drop_on_disconnect: bool,
              lease: str, secret: str, renew: bool, ride_out_ms: int) -> Steps[None]:
        events = self._cell._events
        callbacks = self._jeopardy_callback, self._lost_callback, *self._riding_callbacks.values()
        if any(callback is not None for callback in callbacks):
            events.start()
        key = events.register(self)
        with failures_about():
            self._native = yield from answer(self._cell._native.open_session(
                ttl_ms, lock_delay_ms, reason, drop_on_disconnect, lease, secret, renew,
                ride_out_ms, events.queue, key, self._lost_callback is not None))
            if ride_out_ms:
                self._suspensions = self._native.count_suspensions(events.queue, key)

    @property
    def lease(self) -> str:
        """The id of the lease, as lockctl takes it."""
        self._check_process()
        return self._native.lease

    @property
    def secret(self) -> str:
        """What proves, beside the id, that the lease is one's own."""
        self._check_process()
        return self._native.secret

    @property
    def ttl(self) -> float:
        self._check_process()
        return self._native.ttl

    @property
    def alive(self) -> bool:
        """Certainly alive now, by the local deadline."""
        return self._native.alive

    @property
    def suspended(self) -> bool:
        """Past its deadline, and not lost yet. Only a session with `ride_out` can be."""
        return self._native.suspended

    @property
    def _is_over(self) -> bool:
        return self._native.over

    @property
    def deadline(self) -> float:
        """Until when the lease is certainly alive: a reading of CLOCK_BOOTTIME."""
        self._check_process()
        return self._native.deadline

    def lock(self, name: str, mode: Mode = "exclusive", timeout: Duration | None = None,
             reentrant: bool = False, reason: str | None = None,
             max_hold: Duration | None = None) -> Lock:
        """A lock object. Two of one name contend, also in one session.

        `mode`: "exclusive", "shared", or the rarer "protected-write", "concurrent-write",
        "concurrent-read" and "null".

        `timeout`: how long `with` and acquire() wait unless told otherwise. `reentrant`: the thread
        that holds it may acquire it again, and then releases it as often. `reason`: shown to others
        instead of the session's. `max_hold`: so many seconds after its grant the lock is lost and
        given back, in case its thread has died or hangs.
        """
        return self._make_lock(lock_wish(name, mode, reason, max_hold), timeout, reentrant)

    def _make_lock(self, wish: _holdfast.Wish, timeout: Duration | None, reentrant: bool) -> Lock:
        self._check_process()
        self._must_live()
        with failures_about(wish[0]):
            self._native.check(wish)
        return Lock(self, self._native.acquire, wish, timeout, reentrant)

    def shared_lock(self, name: str, timeout: Duration | None = None, reentrant: bool = False,
                    reason: str | None = None, max_hold: Duration | None = None) -> Lock:
        """Held by any number at once, but not together with an exclusive holder."""
        return self.lock(name, "shared", timeout, reentrant, reason, max_hold)

    def semaphore(self, name: str, capacity: int, permits: int = 1, timeout: Duration | None = None,
                  reentrant: bool = False, reason: str | None = None,
                  max_hold: Duration | None = None) -> Lock:
        """`permits` of `capacity`, on which all who use the name at one time must agree.

        Served in order: a small request waits behind a large one.
        """
        wish = semaphore_wish(name, capacity, permits, reason, max_hold)
        return self._make_lock(wish, timeout, reentrant)

    def election(self, name: str) -> Election:
        """A candidate in the election of that name; see Election."""
        self._check_process()
        self._must_live()
        return Election(self, self._native, name)

    def acquire_all(self, locks: Iterable[tuple[str, Mode] | str],
                    timeout: Duration | None = None) -> tuple[Grant, ...] | None:
        """All of these locks or none: names, or pairs of name and mode; up to 64.

        While it waits none is held. The grants come in the order of the locks. None: surely not
        acquired, now or later.
        """
        return run(self._acquire_all(locks, timeout, this_agent()))

    def _acquire_all(self, locks: Iterable[tuple[str, Mode] | str], timeout: Duration | None,
                     agent: Agent) -> Steps[tuple[Grant, ...] | None]:
        self._check_process()
        limit = wait_ns(timeout)
        if isinstance(locks, str):
            raise InvalidArgument(f"{locks!r} is one lock, not several: pass a list to "
                                  "acquire_all()")
        wishes: list[_holdfast.Wish] = [(*_wish(each), "", 0, 1, None, 0) for each in locks]
        attempt: Attempt[Grant] = Attempt(self, agent)

        def steps() -> Steps[tuple[Grant, ...] | None]:
            natives = yield from attempt.ask(
                lambda request: self._native.acquire_all(request, wishes, limit, agent.waiter))
            grants = [Grant(attempt, native, wish[0]) for native, wish in zip(natives, wishes)]
            return tuple(grants) or None

        return attempt.or_nothing(steps())

    @blocking
    def renew(self) -> Steps[None]:
        """Renews the lease now. Unless `renew=False`, that also happens in the background."""
        self._check_process()
        self._must_live()
        with failures_about():
            yield from answer(self._native.renew())

    @blocking
    def set_ttl(self, seconds: Duration) -> Steps[None]:
        """Changes the ttl and renews. A shorter one counts at once, also if the call fails."""
        self._check_process()
        self._must_live()
        with failures_about():
            yield from answer(self._native.set_ttl(milliseconds("a ttl", seconds, "seconds")))

    @blocking
    def close(self) -> Steps[None]:
        """Ends the lease and with it every hold and wait. Twice is fine.

        A queue's get() that is in progress raises LeaseLost. If it has already removed an entry,
        this first waits up to 10 s until the entry is put back.
        """
        yield from self._close(is_stopping())

    def _close(self, stops: bool) -> Steps[None]:
        self._check_process()
        lost = self._is_over  # then the loss is told, if it isn't yet
        try:
            with failures_about():
                try:
                    yield from finish_put_backs([self._put_backs] if self.alive else [], stops)
                finally:
                    lost = self._is_over
                    closed = self._native.close()
                yield from confirmed_soon(closed) if stops else confirmed(closed)
        finally:
            self._drop_anchors()
            if not lost:
                self._settle_all(None)

    def _anchor(self) -> None:
        """Keeps the session open until it is closed or lost, because a key is attached to it."""
        if not self._is_over:
            _anchors.add(self._native, self)

    def _drop_anchors(self) -> None:
        super()._drop_anchors()
        _anchors.pop(self._native, None)

    def _detach(self) -> None:
        """Stops renewing, and leaves the lease to end by its ttl."""
        with failures_about():
            self._native.detach()

    def __enter__(self) -> Session:
        self._check_process()
        self._must_live()
        return self

    def _leave_body(self, raised: BaseException | None) -> Steps[None]:
        if self._foreign:
            return
        try:
            yield from self._close(is_stop(raised))
        except Error:
            if raised is None:  # else what the body raised matters more
                raise

    def _exit(self, note: list[object], exc_type: type[BaseException] | None,
              exc: BaseException | None, traceback: TracebackType | None) -> None:
        run(self._leave_body(exc))

    def _exit_anyway(self, note: list[object]) -> None:
        with contextlib.suppress(Error):
            run(self._close(stops=True))

    __exit__ = _holdfast.guarded(_exit, _exit_anyway)

    def _must_live(self) -> None:
        if self._is_over:
            raise self._over("the session is closed or has expired")

    def _over(self, message: str) -> LeaseLost:
        """The error for a call on a session that is lost or closed."""
        is_closed = self._foreign or self._ends[:1] == [None]
        return LeaseLost(message if is_closed else with_cause(message, self._native.loss_cause()))

    # -- recipes: each kind has names of its own, apart from locks and keys ------------------------

    def barrier(self, name: str) -> Barrier:
        """A gate that holds waiters until it is removed; see Barrier."""
        return Barrier(self, name)

    def double_barrier(self, name: str, n: int) -> DoubleBarrier:
        """One of `n` members that begin and end together; see DoubleBarrier."""
        return DoubleBarrier(self, name, n)

    def latch(self, name: str, n: int) -> Latch:
        """A gate that opens after `n` count-downs; see Latch."""
        return Latch(self, name, n)

    def party(self, name: str, value: Bytes = b"") -> Party:
        """A member of a group, which others see as `value` once it has joined; see Party."""
        return Party(self, name, value)

    def counter(self, name: str) -> Counter:
        """A shared whole number; see Counter."""
        return Counter(self, name)

    def queue(self, name: str) -> Queue:
        """A shared queue of small values; see Queue."""
        return Queue(self, name)

    # -- losses ------------------------------------------------------------------------------------

    def _on_news(self, kind: str, seconds_left: float) -> None:
        if kind == "jeopardy" and self._jeopardy_callback is not None:
            self._jeopardy_callback(seconds_left)
        elif (callback := self._riding_callbacks.get(kind)) is not None:
            callback()

    def _on_lost(self, reason: Error) -> None:
        self._settle_all(reason)
        if self._lost_callback is not None:
            self._lost_callback(reason)


def _wish(wish: tuple[str, Mode] | str) -> tuple[str, Mode]:
    """The name and the mode of one of several locks."""
    match wish:
        case str(name):
            return name, "exclusive"
        case (str(name), mode):
            check_mode(mode)
            return name, mode
    raise InvalidArgument(f"{wish!r} is neither a lock's name nor a (name, mode) pair")
