"""The connection of a SqliteFence, and the fork hooks that keep a child from using it."""

from __future__ import annotations

import contextlib
import os
import sqlite3
import threading
import weakref
from collections.abc import Callable

from holdfast import _holdfast
from holdfast._runtime.errors import Error, Forked


class Database:
    """Runs one transaction at a time on the connection of a SqliteFence.

    A signal handler or finalizer can't wait for the transaction that it has interrupted. It cancels
    that transaction by closing its cursor, and run() then starts over.
    """

    def __init__(self, source: str | os.PathLike[str] | sqlite3.Connection) -> None:
        self.mutex = threading.RLock()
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
                roll_back(cursor)  # the transaction of a cancelled call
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


def roll_back(cursor: sqlite3.Cursor) -> None:
    """Does nothing if the cursor's call was cancelled: the transaction is no longer its own."""
    with contextlib.suppress(sqlite3.ProgrammingError):
        if cursor.connection.in_transaction:
            cursor.execute("ROLLBACK")


_fork_mutex = threading.RLock()
_databases: set[weakref.ref[Database]] = set()  # unlike a WeakSet, it can be copied atomically
_forks: list[list[threading.RLock]] = []  # the mutexes of each nested fork; under _fork_mutex


def _all_databases() -> list[Database]:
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
