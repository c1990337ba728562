"""Fences: what a resource puts in front of its writes, so that a former holder's come too late."""

from __future__ import annotations

import operator
import os
import sqlite3
from types import TracebackType
from typing import Literal, NoReturn, get_args

from holdfast import _holdfast
from holdfast._locks.fence_database import Database, roll_back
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

    def __copy__(self) -> Fence:
        return self

    def __reduce__(self) -> NoReturn:
        raise TypeError("cannot pickle a Fence, because the copy would miss newer tokens: use a "
                        "SqliteFence or a FileFence in each process")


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
        self._database = Database(database)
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
            roll_back(cursor)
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
