"""Cell: the connection to a cell, and what can be seen through it."""

from __future__ import annotations

import contextlib
import functools
import logging
import os
import sys
import threading
import weakref
from collections.abc import Callable, Iterable
from typing import TYPE_CHECKING

from holdfast import _holdfast
from holdfast._locks.fence import checked_token
from holdfast._locks.grant import Grant
from holdfast._locks.holdings import CellHoldings, Holdings
from holdfast._locks.lead import Candidate, Ending, StopEvent, lead
from holdfast._locks.lock import Lock
from holdfast._locks.modes import Mode, check_count, lock_wish, semaphore_wish
from holdfast._locks.register import Registration
from holdfast._locks.session import Session
from holdfast._locks.terms import Terms
from holdfast._locks.whose import programs_line
from holdfast._recipes.put_back import finish_put_backs
from holdfast._runtime import green
from holdfast._runtime.connection import Connection
from holdfast._runtime.durations import Deadline, Duration, milliseconds
from holdfast._runtime.errors import Error, InvalidArgument, failures_about
from holdfast._runtime.events import Events
from holdfast._runtime.exit import close_at_exit
from holdfast._runtime.keys import Bytes, as_text
from holdfast._runtime.log import Log
from holdfast._runtime.process import host_allows_threads, is_fork_server
from holdfast._runtime.steps import (
    CLOSE_WAIT_S,
    Steps,
    answer,
    blocking,
    confirmed,
    is_stopping,
    run,
    steps_of,
)
from holdfast._runtime.tls import TLS, Identity, file_names, identity
from holdfast._runtime.values import (
    CellStatus,
    LeaseInfo,
    LockInfo,
    Why,
    cell_status,
    lease_info,
    lock_info,
    why,
)

if TYPE_CHECKING:
    from types import TracebackType

_mutexes: dict[int, threading.RLock] = {}

# For pytest_holdfast. Each is called before a Cell connects, and may raise to prevent that.
connect_hooks: list[Callable[[Cell], None]] = []


def connect(endpoints: str | Iterable[str] | None = None, *, timeout: Duration = 5.0,
            tls: TLS | None = None) -> Cell:
    """A connection to the cell at these endpoints: "host:7421,host:7422" or a list of such.

    None: $HOLDFAST_ENDPOINTS, ~/.config/holdfast/client.toml, /etc/holdfast/client.toml, this
    machine's socket, 127.0.0.1:7420. Without `tls`: $HOLDFAST_CACERT, $HOLDFAST_CERT and
    $HOLDFAST_KEY, else those of the client.toml that names the endpoints.

    Doesn't wait for the cell: the first request does, for `timeout` seconds at most, like every
    request but a waiting acquire. It raises PermissionDenied if a certificate is refused.
    """
    if endpoints is None:
        return Cell([], timeout, tls)
    if not isinstance(endpoints, str):
        try:
            endpoints = ",".join(endpoints)
        except TypeError as error:
            raise TypeError("argument 'endpoints' must be a str such as 'host:7420', or a list of "
                            f"them: {error}") from None
    addresses = [address for each in endpoints.split(",") if (address := each.strip())]
    if not addresses:
        raise InvalidArgument("argument 'endpoints' contains no endpoint: pass None to use the "
                              "defaults")
    return Cell(addresses, timeout, tls)


class Cell(Connection):
    """Finds and follows the leader, reconnects, retries. Make one and share it among threads."""

    def __init__(self, endpoints: list[str], timeout: Duration, tls: TLS | None = None) -> None:
        self._closed = True  # nothing to close yet
        self._settings = (endpoints, milliseconds("a timeout", timeout, "timeout"),
                          file_names(tls), tls is not None and tls.key_may_be_readable)
        self._makes_locks = False
        self._made_at = programs_line()[0]  # for pytest_holdfast
        self._terms = Terms()
        # At most one. Weak, because it refers to the cell.
        self._holdings = weakref.WeakValueDictionary[None, CellHoldings]()
        self._connect()

    def _connect(self) -> None:
        endpoints, timeout_ms, files, key_may_be_readable = self._settings
        # For holdfast.testing. Empty if client.toml or the defaults provide them.
        self._endpoints = ",".join(endpoints) or os.environ.get("HOLDFAST_ENDPOINTS", "")
        for hook in connect_hooks:
            hook(self)
        warnings: list[str] = []
        with failures_about():
            self._native = _holdfast.connect(endpoints, timeout_ms, _program(), files,
                                             key_may_be_readable, warnings)
        for warning in warnings:
            logging.getLogger("holdfast").warning("%s", warning)
        self._events = Events()
        self._log = Log(self._native)
        self._sessions: weakref.WeakSet[Session] = weakref.WeakSet()
        self._is_for_workers = is_fork_server()
        super().__init__()
        self._closed = self._is_closing = False
        close_at_exit(self)

    def _check_process(self) -> None:
        """Precedes every request."""
        if self._forks != _holdfast.count_forks():
            self._follow_fork()
        if self._log.needs_start:
            self._log.start()

    def _follow_fork(self) -> None:
        """A forked worker connects anew if the Cell has made a lock, or is a fork server's."""
        if (self._makes_locks or self._is_for_workers) and self._foreign and not self._closed:
            with _mutex():
                if self._foreign:
                    self._connect()
        super()._check_process()

    def lock(self, name: str, mode: Mode = "exclusive", timeout: Duration | None = None,
             reentrant: bool = False, reason: str | None = None, max_hold: Duration | None = None,
             ttl: Duration = 10.0) -> Lock:
        """A lock object for the life of the program. Its arguments are those of Session.lock().

        The cell opens a session with this `ttl` at the first acquire, and a new one after a loss
        or a fork. A lost grant stays lost; a wait queues again. A hold lasts until it is released
        or lost, the cell is closed or the process ends, also if no variable refers to it.
        """
        return self._make_lock(lock_wish(name, mode, reason, max_hold), timeout, reentrant, ttl)

    def shared_lock(self, name: str, timeout: Duration | None = None, reentrant: bool = False,
                    reason: str | None = None, max_hold: Duration | None = None,
                    ttl: Duration = 10.0) -> Lock:
        """As Session.shared_lock(), for the life of the program; see lock()."""
        return self.lock(name, "shared", timeout, reentrant, reason, max_hold, ttl)

    def semaphore(self, name: str, capacity: int, permits: int = 1, timeout: Duration | None = None,
                  reentrant: bool = False, reason: str | None = None,
                  max_hold: Duration | None = None, ttl: Duration = 10.0) -> Lock:
        """As Session.semaphore(), for the life of the program; see lock()."""
        wish = semaphore_wish(name, capacity, permits, reason, max_hold)
        return self._make_lock(wish, timeout, reentrant, ttl)

    def _make_lock(self, wish: _holdfast.Wish, timeout: Duration | None, reentrant: bool,
                   ttl: Duration) -> Lock:
        self._makes_locks = True
        self._follow_fork()
        ttl_ms = milliseconds("a ttl", ttl, "ttl")
        with failures_about(wish[0]):
            self._native.check(wish, ttl_ms)

        def start(request: _holdfast.Request, wish: _holdfast.Wish, limit_ns: int | None,
                  agent: int) -> None:
            self._native.acquire(request, wish, ttl_ms, limit_ns, agent)

        with _mutex():
            holdings = self._holdings.setdefault(None, CellHoldings(self))
        return Lock(holdings, start, wish, timeout, reentrant)

    @blocking
    def session(self, ttl: Duration = 10.0, lock_delay: Duration = 0.0, reason: str | None = None,
                on_jeopardy: Callable[[float], object] | None = None,
                on_lost: Callable[[Error], object] | None = None,
                drop_on_disconnect: bool = False, secret: str | None = None,
                lease: str | None = None, renew: bool = True, ride_out: Duration = 0.0,
                on_suspended: Callable[[], object] | None = None,
                on_resumed: Callable[[], object] | None = None) -> Steps[Session]:
        """Opens a lease that is renewed in the background until the session is closed or lost.

        `ttl`: seconds without a renewal after which the lease expires, from 0.5 to a day.
        `lock_delay`: seconds for which nobody gets its locks after that, up to 60. `reason`: shown
        wherever the holder is shown.

        `on_jeopardy(seconds_left)`: the renewal is overdue. `on_lost(reason)`: the lease is lost,
        and every lock under it; called once. Both are called on a thread of the cell's.

        `drop_on_disconnect`: the lease ends 1.5 s after the connection, if the session hasn't come
        back by then; it is renewed twice a second for that.

        `renew=False`: the program calls session.renew() itself, within each ttl. So it loses its
        lease if its loop hangs.

        `ride_out`: past its deadline the session is suspended for up to so many seconds, and not
        lost. `held` is false then, and waits keep their places. If the cell says that the lease
        stands, the session resumes with its tokens. `on_suspended()` and `on_resumed()` tell of it.

        `lease` and `secret`, of a session of before: adopts that lease instead of opening one. It
        keeps its ttl, lock-delay and drop_on_disconnect, and what is held under it: to acquire such
        a lock, alone and in the mode held, takes up the hold, with a new token. Whoever had the
        lease loses it; this returns when that one can't believe in it any more, after what was left
        of the lease, at most its ttl. PermissionDenied: it has another secret.
        """
        self._check_process()
        session = Session(self, on_jeopardy, on_lost, on_suspended, on_resumed)
        yield from session._open(milliseconds("a ttl", ttl, "ttl"),
                                 milliseconds("a lock-delay", lock_delay, "lock_delay"),
                                 as_text("reason", reason or ""), drop_on_disconnect,
                                 as_text("lease", lease or ""), as_text("secret", secret or ""),
                                 renew, milliseconds("ride_out", ride_out, "ride_out"))
        self._sessions.add(session)
        return session

    def lead(self, name: str, value: bytes, work: Callable[[Grant, Ending], object], *,
             stop: threading.Event | None = None, ttl: Duration = 10.0) -> None:
        """Campaigns, calls `work(grant, ending)` as the leader, and resigns once it has returned.

        The work runs in this thread, and must return when `ending` is set: after a loss, or when
        the program sets `stop` to shut down. After a loss or an outage, lead() campaigns again. It
        returns after a shutdown, or when the work has returned without a loss.

        The work's exception is raised if the cell confirms the resignation. Otherwise it is logged,
        and counts as a loss. So do Unavailable and Timeout, also as the __cause__ of another
        exception, except during a shutdown or from a closed Cell. SystemExit and KeyboardInterrupt
        always resign and propagate. Closing this Cell shuts lead() down too, but it then raises
        Unavailable.

        It logs a warning if it ends for any reason other than a shutdown or a closed Cell, and if
        the work hasn't returned `ttl` after a loss.
        """
        lead(self._candidate(Candidate, name, value, ttl, stop), work)

    def register(self, key: str, value: Bytes, work: Callable[[Grant, Ending], object], *,
                 stop: threading.Event | None = None, ttl: Duration = 10.0) -> None:
        """Announces this process under `key` while the work runs, and again after any outage.

        It is lead() for the election named `key`, and publishes the key before each call of the
        work. It stops, logs and fails as lead() does, but also retries a campaign that exceeds a
        quota. A second process with the same key waits for the first.

        To change the value, call grant.publish(key, value). The registration returns with the last
        such value that the cell hasn't rejected.
        """
        lead(self._candidate(Registration, key, value, ttl, stop), work)

    def _candidate(self, kind: type[Candidate], name: str, value: Bytes, ttl: Duration,
                   stop: StopEvent | None) -> Candidate:
        open_session = functools.partial(steps_of(Cell.session), self)
        return kind(self, self._terms, open_session, name, value, ttl, stop)

    @blocking
    def whoami(self) -> Steps[Identity]:
        """As whom the cell takes this client's calls."""
        self._check_process()
        with failures_about():
            return identity((yield from answer(self._native.whoami())))

    @blocking
    def locks(self, prefix: str = "") -> Steps[list[LockInfo]]:
        """The locks whose names begin with `prefix` that are held or waited for."""
        self._check_process()
        with failures_about():
            rows = yield from answer(self._native.locks(as_text("prefix", prefix)))
        return [lock_info(row) for row in rows]

    @blocking
    def leases(self) -> Steps[list[LeaseInfo]]:
        """The live leases of the cell, with their owners."""
        self._check_process()
        with failures_about():
            return [lease_info(row) for row in (yield from answer(self._native.leases()))]

    @blocking
    def describe(self, name: str) -> Steps[LockInfo]:
        """One lock, also a free one."""
        self._check_process()
        with failures_about(name):
            return lock_info((yield from answer(self._native.describe(as_text("name", name)))))

    @blocking
    def verify(self, name: str, token: int) -> Steps[bool]:
        """That token holds that lock now, by the cell's word."""
        self._check_process()
        with failures_about(name, token):
            return (yield from answer(self._native.verify(as_text("name", name),
                                                          checked_token(token))))

    @blocking
    def force_release(self, name: str, token: int, reason: str, *,
                      now: bool = False) -> Steps[None]:
        """Takes the lock from the holder of `token`. Needs the admin right; records the reason.

        The hold keeps blocking others until its program releases it, its lease ends, or one TTL
        has passed. `now` skips or ends that wait, so the next holder may work beside the old one.
        Raises NotHeld if no current holder has that token.
        """
        self._check_process()
        with failures_about(name, token):
            yield from answer(self._native.force_release(as_text("name", name),
                                                         checked_token(token),
                                                         as_text("reason", reason), bool(now)))

    @blocking
    def set_capacity(self, name: str, capacity: int, reason: str) -> Steps[None]:
        """Sets a semaphore's capacity, also in use. Until it is reset, clients' are ignored."""
        self._check_process()
        check_count("capacity", capacity)
        with failures_about(name):
            yield from answer(self._native.set_capacity(as_text("name", name), capacity,
                                                        as_text("reason", reason)))

    @blocking
    def reset_capacity(self, name: str) -> Steps[bool]:
        """Lets the clients' own number count again. False: no capacity was set."""
        self._check_process()
        with failures_about(name):
            return (yield from answer(self._native.reset_capacity(as_text("name", name))))

    @blocking
    def why(self, name: str) -> Steps[Why]:
        """Who is in the way of who would want this lock now, and who is in their way."""
        self._check_process()
        with failures_about(name):
            return why((yield from answer(self._native.why(as_text("name", name)))))

    @blocking
    def status(self) -> Steps[CellStatus]:
        """Asks every node; the role of one that doesn't answer is "unreachable"."""
        self._check_process()
        with failures_about():
            return cell_status((yield from answer(self._native.status())))

    def close(self) -> None:
        """Shuts lead() and register() down, and closes all sessions and the connection.

        The Cell keeps working for up to 10 s, until the work of each lead() has returned. If some
        work is still running then, its lease is left to expire. Inside the work, or in a signal
        handler on its thread, close() returns immediately and continues in the background. It is
        idempotent.
        """
        if green.has_hub():
            run(self._close_aside())
        elif not self._close_in_background(blocks_thread=True):
            winding_down = self._wind_down(blocks_thread=True)
            try:
                run(winding_down)
            finally:
                self._close_now()

    def _close_in_background(self, blocks_thread: bool) -> bool:
        """Returns True if the caller would wait for itself, and a thread or greenlet takes over."""
        if not self._terms.need_caller(blocks_thread):
            return False
        self._shut_down_leads()
        if green.is_patched():
            green.spawn(self.close)
            return True
        if host_allows_threads():
            with contextlib.suppress(RuntimeError):  # at the thread limit
                threading.Thread(target=self.close, name="holdfast-close", daemon=True).start()
                return True
        return False

    def _shut_down_leads(self) -> None:
        self._follow_fork()
        self._is_closing = True
        self._terms.wake()

    def _wind_down(self, blocks_thread: bool) -> Steps[None]:
        """Shuts lead() down at once. The steps wait for whatever still needs the connection."""
        self._shut_down_leads()
        deadline, stops = Deadline(CLOSE_WAIT_S), is_stopping()

        def put_back(stops: bool) -> Steps[None]:
            return finish_put_backs([each._put_backs for each in list(self._sessions)
                                     if each.alive], stops)

        def steps() -> Steps[None]:
            with failures_about():
                try:
                    yield from self._terms.wait(deadline, blocks_thread)
                except BaseException as raised:
                    if not isinstance(raised, GeneratorExit):
                        yield from put_back(stops=True)
                    raise
                yield from put_back(stops)

        return steps()

    def _close_now(self, *, flush_log: bool = True) -> None:
        """Stops the calling thread, for a second or so if the cell doesn't answer."""
        alive = self._begin_closing()
        try:
            with failures_about():
                self._native.close()
        finally:
            self._end_closing(alive)
            self._log.close(wait=flush_log)

    def _close_aside(self) -> Steps[None]:
        if self._close_in_background(blocks_thread=False):
            return
        winding_down = self._wind_down(blocks_thread=False)
        alive: list[Holdings] = []
        try:
            with failures_about():
                try:
                    yield from winding_down
                finally:
                    alive = self._begin_closing()
                    closed = self._native.close_aside()
                yield from confirmed(closed)
        finally:
            self._end_closing(alive)
            self._log.close(wait=False)

    def _begin_closing(self) -> list[Holdings]:
        self._shut_down_leads()
        alive = [each for each in (*self._sessions, *self._holdings.values()) if not each._is_over]
        self._terms.abandon()
        return alive

    def _end_closing(self, alive: list[Holdings]) -> None:
        for holdings in alive:
            holdings._settle_all(None)
        self._events.close()
        self._closed = True

    def __enter__(self) -> Cell:
        return self

    def _exit(self, note: list[object], exc_type: type[BaseException] | None,
              exc: BaseException | None, traceback: TracebackType | None) -> None:
        if not self._foreign:
            self.close()

    def _exit_anyway(self, note: list[object]) -> None:
        if not self._closed and not self._foreign:
            self._close_now()

    __exit__ = _holdfast.guarded(_exit, _exit_anyway)

    def __del__(self) -> None:
        if not self._closed and not self._foreign:
            self._close_now()


def _mutex() -> threading.RLock:
    """One for each process, since a fork may copy a mutex that is taken."""
    return _mutexes.setdefault(_holdfast.count_forks(), threading.RLock())


def _program() -> str:
    """What listings shall show: the script's name; empty: the process's."""
    name = os.path.basename(sys.argv[0]) if getattr(sys, "argv", None) else ""
    if name.startswith("-") or not name.isprintable():  # python3 -c, or a name that is no UTF-8
        return ""
    return name
