"""Fences: what a resource puts in front of its writes, so that a former holder's come too late."""

from __future__ import annotations

import _thread
import contextlib
import operator
import os
import sqlite3
import threading
import weakref
from collections.abc import Callable
from types import TracebackType
from typing import Literal, get_args

from holdfast import _holdfast
from holdfast._locks.modes import Mode, check_mode
from holdfast._runtime import green
from holdfast._runtime.errors import Error, Fenced, Forked, InvalidArgument, failures_about

_MAX_TOKEN = 2 ** 63 - 1  # what SQLite keeps as an integer


def checked_token(token: int) -> int:
    """The token as a plain int, also if it is another library's integer, such as NumPy's."""
    if isinstance(token, bool) or not hasattr(token, "__index__"):
        raise InvalidArgument(f"{token!r} is no token: pass grant.token as an int, not as "
                              f"{type(token).__name__} (a float rounds large tokens)")
    number = operator.index(token)
    if not 0 < number <= _MAX_TOKEN:
        raise InvalidArgument(f"{number} is no token: pass grant.token, which is from 1 to "
                              f"{_MAX_TOKEN}")
    return number


def _checked(lock: str, token: int, mode: str) -> tuple[int, str]:
    """The token and the mode, each in its one form."""
    try:
        str.encode(lock)
    except (TypeError, UnicodeError):
        # b"a" would get marks of its own beside those of "a".
        raise InvalidArgument("the lock name must be a str of valid Unicode, not "
                              f"{lock!r}") from None
    check_mode(mode)
    return checked_token(token), "shared" if mode == "protected-read" else mode


def _check(lock: str, token: int, mode: str, seen: dict[str, int]) -> None:
    """`seen`: of this lock, by mode, the greatest token that was admitted."""
    for other, greatest in seen.items():
        if greatest > token and not _holdfast.go_together(mode, other):
            raise Fenced(f"stale token {token} of {lock!r} comes after {greatest} was accepted: "
                         "a newer holder was here", lock=lock, token=token)


# -- SQLite connections and forks ------------------------------------------------------------------

# Not threading.RLock: gevent and eventlet replace it with Python code, which deadlocks if a signal
# handler reenters it halfway, and which can't wait in the hub.
_new_mutex: Callable[[], threading.RLock] = getattr(_thread, "RLock")


class _Database:
    """Runs one transaction at a time on the connection of a SqliteFence.

    A signal handler or finalizer can't wait for the transaction that it has interrupted. It cancels
    that transaction by closing its cursor, and run() then starts over.
    """

    def __init__(self, source: str | os.PathLike[str] | sqlite3.Connection) -> None:
        self.mutex = _new_mutex()
        self.is_own = not isinstance(source, sqlite3.Connection)
        self._source = source
        self._closes_at_fork = self.is_own
        self._closed = False
        self._connections: list[sqlite3.Connection] = []  # two, if a handler connected meanwhile
        self._cursors: set[sqlite3.Cursor] = set()
        self._cancellations = 0
        with _fork_mutex:
            _databases.add(weakref.ref(self, _databases.discard))
        if self.is_own:
            self.run(self._resolve_path)

    def run(self, work: Callable[[sqlite3.Cursor], object]) -> None:
        """`work` must be idempotent, and use the cursor for all statements, including COMMIT."""
        forks = _holdfast.count_forks()
        with self.mutex:
            while True:
                cancellations = self._cancellations
                try:
                    return self._attempt(work, forks)
                except sqlite3.ProgrammingError:
                    if cancellations == self._cancellations:
                        raise
                finally:
                    if _forks:  # a handler may have called us after the fork's hook
                        self.prepare_fork()

    def connection(self) -> sqlite3.Connection:
        if isinstance(self._source, sqlite3.Connection):
            return self._source
        while not self._closed:
            for connection in self._connections.copy():
                if _is_open(connection):
                    return connection
                with contextlib.suppress(ValueError):
                    self._connections.remove(connection)
            self._connect(self._source)
        raise sqlite3.ProgrammingError("Cannot operate on a closed database.")

    def close(self) -> None:
        with self.mutex:
            if self.is_own:
                self._closed = True
                self._disconnect()

    def prepare_fork(self) -> None:
        """The caller must hold the mutex."""
        # A child inherits none of SQLite's file locks, but its connection would rely on them. Even
        # closing it there would roll back the parent's transaction, and delete the journal.
        if self._closes_at_fork:
            with contextlib.suppress(Error):  # the child's calls then raise the same error
                self._disconnect()

    def cancel_in_child(self) -> None:
        if not self.is_own:
            with contextlib.suppress(Error):
                self._cancel(self._cursors.copy())

    def _attempt(self, work: Callable[[sqlite3.Cursor], object], forks: int) -> None:
        cursor = self.connection().cursor()
        cursor.row_factory = None
        try:
            self._cursors.add(cursor)
            if not self.is_own and forks != _holdfast.count_forks():
                raise Forked("this fence's SQLite connection belongs to the parent process; open "
                             "another in the child")
            self._cancel(self._cursors - {cursor})
            if self.is_own:
                _roll_back(cursor)  # the transaction of a cancelled call
                # A commit ends by deleting the journal. With FULL, a power failure can bring the
                # journal back.
                cursor.execute("PRAGMA synchronous=EXTRA")
            work(cursor)
        finally:
            self._close_cursor(cursor)

    def _resolve_path(self, cursor: sqlite3.Cursor) -> None:
        cursor.connection.text_factory = bytes  # the file's path need not be UTF-8
        _, _, file = cursor.execute("PRAGMA database_list").fetchone()
        if file:
            self._source = os.fsdecode(file)
        else:
            self._closes_at_fork = False  # a database in memory would lose its marks

    def _connect(self, path: str | os.PathLike[str]) -> None:
        forks = _holdfast.count_forks()
        connection = sqlite3.connect(path, isolation_level=None, check_same_thread=False)
        self._connections.append(connection)
        if forks != _holdfast.count_forks():
            # The fork's hook missed it. Closing it is safe, because it has never locked the file.
            connection.close()

    def _disconnect(self) -> None:
        self._cancel(self._cursors.copy())  # an unfinished SELECT would keep the file open
        for connection in filter(_is_open, self._connections.copy()):
            self._cancellations += 1
            connection.close()

    def _cancel(self, cursors: set[sqlite3.Cursor]) -> None:
        for cursor in cursors:
            self._cancellations += 1
            self._close_cursor(cursor)

    def _close_cursor(self, cursor: sqlite3.Cursor) -> None:
        try:
            cursor.close()
        except sqlite3.ProgrammingError as error:
            if _is_open(cursor.connection):
                # Python 3.11 can collect garbage inside execute().
                raise Error("a finalizer or callback can't use a SqliteFence while it interrupts "
                            "one of that fence's SQL statements") from error
        self._cursors.discard(cursor)


def _is_open(connection: sqlite3.Connection) -> bool:
    try:
        connection.in_transaction
    except sqlite3.ProgrammingError:
        return False
    return True


def _roll_back(cursor: sqlite3.Cursor) -> None:
    """Does nothing if the cursor's call was cancelled: the transaction is no longer its own."""
    with contextlib.suppress(sqlite3.ProgrammingError):
        if cursor.connection.in_transaction:
            cursor.execute("ROLLBACK")


_fork_mutex = _new_mutex()
_databases: set[weakref.ref[_Database]] = set()  # unlike a WeakSet, it can be copied atomically
_forks: list[list[threading.RLock]] = []  # the mutexes of each nested fork; under _fork_mutex


def _all_databases() -> list[_Database]:
    return [database for ref in _databases.copy() if (database := ref()) is not None]


def _pause_all() -> None:
    """Waits until no other thread uses a database, so that the child can use them all."""
    # Other threads may be waiting for the file lock of a transaction that this fork interrupts.
    for database in _all_databases():
        if database.mutex.acquire(blocking=False):
            try:
                database.prepare_fork()
            finally:
                database.mutex.release()
    with contextlib.ExitStack() as reacquire:
        if not _fork_mutex.acquire(blocking=False):
            _lend_mutexes(reacquire)
            _fork_mutex.acquire()
        held = [_fork_mutex]
        _forks.append(held)
        for database in _all_databases():
            database.mutex.acquire()
            held.append(database.mutex)
            database.prepare_fork()


def _lend_mutexes(reacquire: contextlib.ExitStack) -> None:
    """Releases the mutexes of this thread's interrupted calls, for another thread's fork."""
    for database in _all_databases():
        with contextlib.suppress(RuntimeError):  # this thread doesn't hold it, or no longer does
            while True:
                database.mutex.release()
                reacquire.callback(database.mutex.acquire)


def _resume_all() -> None:
    # If a handler's exception aborted _pause_all(), the list is empty or is another thread's.
    if _fork_mutex.acquire(blocking=False):
        for mutex in _forks.pop() if _forks else []:
            mutex.release()
        _fork_mutex.release()


def _resume_in_child() -> None:
    for database in _all_databases():
        database.cancel_in_child()
    _resume_all()


os.register_at_fork(before=_pause_all, after_in_parent=_resume_all, after_in_child=_resume_in_child)


# -- in memory, and in SQLite ----------------------------------------------------------------------


class Fence:
    """Remembers, of each lock and mode, the greatest token that it has admitted.

    >>> fence = holdfast.Fence()
    >>> fence.admit("ledger", 9)
    >>> fence.admit("ledger", 5)
    Traceback (most recent call last):
    holdfast.Fenced: stale token 5 of 'ledger' comes after 9 was accepted: a newer holder was here

    In memory: it forgets when the process ends, and a forked child has a copy of its own. A
    resource that outlives its process keeps its marks beside its data, as SqliteFence does. Shared
    holders pass in any order; an exclusive one fences all before it. Usable from several threads.
    """

    def __init__(self) -> None:
        self._admitted: dict[str, set[tuple[str, int]]] = {}

    def admit(self, lock: str, token: int, mode: Mode = "exclusive") -> None:
        """Fenced: a newer holder, whose mode doesn't go together with this one, was seen."""
        token, kind = _checked(lock, token, mode)
        # No mutex, which a signal handler or a forked child could find locked. Each operation on
        # the set is atomic, and a mark is removed only when its mode has a greater one.
        marks = self._admitted.setdefault(lock, set())
        _check(lock, token, kind, _greatest(marks.copy()))
        marks.add((kind, token))
        snapshot = marks.copy()
        seen = _greatest(snapshot)
        marks.difference_update(snapshot.difference(seen.items()))
        _check(lock, token, kind, seen)  # a newer holder may have come since the first check


def _greatest(marks: set[tuple[str, int]]) -> dict[str, int]:
    """The greatest token of each mode."""
    return dict(sorted(marks))


_TABLE = ("CREATE TABLE IF NOT EXISTS holdfast_fence (lock TEXT NOT NULL, mode TEXT NOT NULL, "
          "token INTEGER NOT NULL, PRIMARY KEY (lock, mode)) WITHOUT ROWID")
_MODES: tuple[str, ...] = get_args(Mode)
# Only numbers, and no bare column: so the caller's text_factory and converters change nothing.
# The mode is its index in _MODES. Either value is NULL in a row that makes no sense.
_MARKS = ("SELECT CASE mode "
          + "".join(f"WHEN '{mode}' THEN {index} " for index, mode in enumerate(_MODES))
          + "END, CASE WHEN typeof(token) IN ('integer', 'real') THEN CAST(token AS INTEGER) END "
          "FROM holdfast_fence WHERE lock = ?")


class SqliteFence:
    """A fence whose marks are in the table holdfast_fence of an SQLite database.

    With a connection, the mark is a part of the caller's transaction: the mark and the write that
    it guards become durable together, or neither does.

    >>> import sqlite3
    >>> database = sqlite3.connect("ledger.db")
    >>> _ = database.execute("CREATE TABLE entry (text)")
    >>> fence = holdfast.SqliteFence(database)
    >>> with session.lock("ledger") as grant, database:
    ...     fence.admit(grant.lock, grant.token)
    ...     _ = database.execute("INSERT INTO entry VALUES ('closed')")

    With a path, the fence has a connection of its own, and each mark is on the disk before admit()
    returns. Such a fence also works in a forked child.
    """

    def __init__(self, database: str | os.PathLike[str] | sqlite3.Connection) -> None:
        self._database = _Database(database)
        self._database.run(lambda cursor: cursor.execute(_TABLE))

    def admit(self, lock: str, token: int, mode: Mode = "exclusive") -> None:
        """Fenced: a newer holder, whose mode doesn't go together with this one, was seen.

        If no transaction is open, this begins one, which the caller commits after the write. If it
        raises, it rolls that transaction back; one that the caller began stays open.
        InvalidArgument: the connection is in autocommit mode, and no transaction is open.
        """
        token, kind = _checked(lock, token, mode)
        self._database.run(lambda cursor: self._admit(cursor, lock, token, kind))

    def close(self) -> None:
        """Closes its own connection; a caller's stays open."""
        self._database.close()

    @property
    def _connection(self) -> sqlite3.Connection:
        """For tests."""
        return self._database.connection()

    def _admit(self, cursor: sqlite3.Cursor, lock: str, token: int, mode: str) -> None:
        if cursor.connection.in_transaction:
            self._mark(cursor, lock, token, mode)
            return
        if not self._database.is_own and _commits_by_itself(cursor.connection):
            raise InvalidArgument("the fence must record the token in the same transaction as "
                                  "your write, but this connection is in autocommit mode: "
                                  "execute BEGIN IMMEDIATE first, and COMMIT after the write")
        try:
            # Two writers must not both look before either marks.
            cursor.execute("BEGIN IMMEDIATE")
            self._mark(cursor, lock, token, mode)
            if self._database.is_own:
                cursor.execute("COMMIT")
        except BaseException:
            _roll_back(cursor)
            raise

    def _mark(self, cursor: sqlite3.Cursor, lock: str, token: int, mode: str) -> None:
        cursor.execute(_TABLE)  # a rollback may have undone the constructor's
        rows = cursor.execute(_MARKS, (lock,)).fetchall()
        if any(None in row for row in rows):
            # It may have been the greatest mark, so nobody passes.
            raise Error(f"the table holdfast_fence is damaged: a row for {lock!r} has an unknown "
                        "mode or a non-numeric token", lock=lock, token=token)
        seen = {_MODES[index]: greatest for index, greatest in rows}
        _check(lock, token, mode, seen)
        if mode == "shared":
            # Older Python programs write this row too, and older C++ programs miss it.
            token = max(token, seen.get("protected-read", 0))
        if token > seen.get(mode, 0):
            cursor.execute("INSERT OR REPLACE INTO holdfast_fence VALUES (?, ?, ?)",
                           (lock, mode, token))


def _commits_by_itself(connection: sqlite3.Connection) -> bool:
    # Python 3.12 has a second way to say it.
    return connection.isolation_level is None or getattr(connection, "autocommit", None) is True


# -- files -----------------------------------------------------------------------------------------


class Admission:
    """Of a FileFence: while it lasts, nobody else is admitted to the file. It lasts until the end
    of its `with` statement, or until its last reference goes. A forked child is not admitted, and
    nothing that the child does ends its parent's admission."""

    def __init__(self, native: _holdfast.Admission, pid: int) -> None:
        self._native = native
        self._pid = pid
        self._ended = False

    def __enter__(self) -> Admission:
        if self._pid != os.getpid():
            raise Forked("this Admission belongs to the parent process; call admit() in the child")
        if self._ended:
            raise InvalidArgument("an Admission can't be reused; call admit() for each `with`")
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None,
                 trace: TracebackType | None) -> None:
        self._ended = True
        self._native.end()


class FileFence:
    """Guards a file that several processes of one machine write.

    >>> fence = holdfast.FileFence("ledger.txt")
    >>> with session.lock("ledger") as grant, fence.admit(grant.lock, grant.token):
    ...     with open("ledger.txt", "a") as ledger:
    ...         print("closed", file=ledger)

    The file stays locked (flock) from the look at its marks until the write is done, so that no
    write of a former holder lands after a newer one's. The marks are durable before the write
    begins. They are kept beside the file, in <file>.fence, so they stay when another program
    replaces the file. They are also kept in the file's extended attribute "user.holdfast.fence".
    `marks` chooses only one of the two: "sidecar" or "attribute". A file that isn't there comes to
    be, empty, at the first admission. Usable from several threads. C++'s holdfast::FileFence keeps
    the same marks.
    """

    def __init__(self, file: str | os.PathLike[str],
                 marks: Literal["automatic", "attribute", "sidecar"] = "automatic") -> None:
        if marks not in ("automatic", "attribute", "sidecar"):
            raise InvalidArgument("argument 'marks' must be 'automatic', 'attribute' or 'sidecar', "
                                  f"not {marks!r}")
        with failures_about():
            self._native = _holdfast.new_file_fence(os.fspath(file), marks)

    def admit(self, lock: str, token: int, mode: Mode = "exclusive") -> Admission:
        """Waits until the previous admission has ended, also this thread's; Ctrl-C ends the wait.

        Fenced: a newer holder, whose mode doesn't go together with this one, was seen.
        """
        token, kind = _checked(lock, token, mode)
        pid = os.getpid()  # first, because a signal handler may fork once the file is locked
        with failures_about(lock, token):
            return Admission(green.aside(lambda: self._native.admit(lock, token, kind)), pid)

    def replace(self, lock: str, token: int, data: bytes | bytearray | memoryview,
                mode: Mode = "exclusive") -> None:
        """Puts a file with these bytes in its place, whole or not at all, durable on return.

        It keeps the owner, group, mode, access list and user attributes of the old one. Only root
        can give a file away: any other caller becomes its owner. The old file is locked only while
        the two change places.
        """
        token, kind = _checked(lock, token, mode)
        if not isinstance(data, (bytes, bytearray, memoryview)):
            raise InvalidArgument(f"argument 'data' must be bytes, not {type(data).__name__}: "
                                  "encode text first")
        with failures_about(lock, token):
            green.aside(lambda: self._native.replace(lock, token, bytes(data), kind))
