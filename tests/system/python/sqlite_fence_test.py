"""SqliteFence: transactions, connections with settings of their own, durability, forks."""

import contextlib
import os
import re
import sqlite3
import subprocess
import sys

import pytest

import holdfast
from cell import binary

PACKAGE = binary("bindings/python/holdfast/__init__.py").parents[1]


@pytest.fixture(name="connect")
def fixture_connect(tmp_path):
    """Connections to one database with a table `data`. They don't wait for each other."""
    with contextlib.ExitStack() as stack:
        def connect(**options):
            connection = sqlite3.connect(tmp_path / "data.db", timeout=0, **options)
            return stack.enter_context(contextlib.closing(connection))

        connect().execute("CREATE TABLE data (value)")
        yield connect


def write(connection, token, mode="exclusive"):
    with connection:
        holdfast.SqliteFence(connection).admit("a", token, mode)
        connection.execute("INSERT INTO data VALUES (?)", (token,))


def test_a_refused_writer_leaves_the_database_to_the_holder(connect):
    stale, holder = connect(), connect()
    write(holder, 9)
    with pytest.raises(holdfast.Fenced):
        holdfast.SqliteFence(stale).admit("a", 5)
    assert not stale.in_transaction
    write(holder, 9)


def test_any_other_failure_ends_the_transaction_that_the_fence_began(connect):
    connection = connect()
    fence = holdfast.SqliteFence(connection)
    connection.execute("INSERT INTO holdfast_fence VALUES ('a', 'exclusive', x'09')")
    connection.commit()
    with pytest.raises(holdfast.Error, match="holdfast_fence is damaged"):
        fence.admit("a", 5)
    assert not connection.in_transaction


def test_a_refusal_leaves_the_callers_transaction_alone(connect):
    connection = connect()
    write(connection, 9)
    connection.execute("INSERT INTO data VALUES ('unguarded')")
    with pytest.raises(holdfast.Fenced):
        holdfast.SqliteFence(connection).admit("a", 5)
    connection.commit()
    assert connect().execute("SELECT value FROM data").fetchall() == [(9,), ("unguarded",)]


def test_a_commit_that_fails_leaves_the_database_unlocked(connect, tmp_path):
    fence, reader = holdfast.SqliteFence(tmp_path / "data.db"), connect()
    fence._connection.execute("PRAGMA busy_timeout = 0")  # else it waits five seconds first
    reader.execute("BEGIN")
    reader.execute("SELECT * FROM data").fetchall()
    with pytest.raises(sqlite3.OperationalError, match="locked"):
        fence.admit("a", 9)
    reader.rollback()
    write(connect(), 8)


def test_an_autocommit_connection_needs_an_open_transaction(connect):
    connection = connect(isolation_level=None)
    fence = holdfast.SqliteFence(connection)
    with pytest.raises(holdfast.InvalidArgument, match="BEGIN IMMEDIATE"):
        fence.admit("a", 9)
    assert not connection.in_transaction
    connection.execute("BEGIN IMMEDIATE")
    fence.admit("a", 8)
    connection.execute("COMMIT")
    with pytest.raises(holdfast.Fenced):
        write(connect(), 7)


@pytest.mark.parametrize("setting, value", [
    ("row_factory", sqlite3.Row),
    ("row_factory", lambda cursor, row: {c[0]: v for c, v in zip(cursor.description, row)}),
    ("row_factory", lambda cursor, row: row[0]),
    ("text_factory", bytes),
    ("text_factory", lambda text: text.decode().upper()),
])
def test_the_connection_may_shape_its_rows_as_it_likes(connect, monkeypatch, setting, value):
    monkeypatch.setitem(sqlite3.converters, "INTEGER", bytes.decode)
    connection = connect(detect_types=sqlite3.PARSE_DECLTYPES)
    setattr(connection, setting, value)
    write(connection, 9, "shared")
    write(connection, 7, "shared")
    with pytest.raises(holdfast.Fenced):
        write(connection, 8)
    assert getattr(connection, setting) is value


def test_the_table_comes_back_after_the_transaction_that_made_it_was_rolled_back(connect):
    connection = connect()
    connection.execute("BEGIN")
    fence = holdfast.SqliteFence(connection)
    connection.rollback()
    fence.admit("a", 9)
    with pytest.raises(holdfast.Fenced):
        fence.admit("a", 8)


def test_the_shared_mode_is_read_under_both_names_and_written_under_one(connect):
    """Older Python programs write either name. Older C++ programs read only the row "shared"."""
    connection = connect()
    write(connection, 40, "protected-read")
    marks = "SELECT mode, token FROM holdfast_fence"
    assert connection.execute(marks).fetchall() == [("shared", 40)]
    with connection:
        connection.execute("INSERT INTO holdfast_fence VALUES ('a', 'protected-read', 50)")
    with pytest.raises(holdfast.Fenced):
        write(connection, 45)
    write(connection, 45, "shared")
    assert dict(connection.execute(marks)) == {"shared": 50, "protected-read": 50}


@pytest.mark.needs("tracing")
def test_the_end_of_the_journal_is_synced_before_admit_returns(tmp_path):
    """Otherwise a power failure brings the journal back, and SQLite undoes the mark."""
    program = "import holdfast; holdfast.SqliteFence('marks.db').admit('a', 5)"
    trace = subprocess.run(
        ["strace", "-e", "trace=/unlink|sync", sys.executable, "-B", "-c", program],
        env={"PYTHONPATH": str(PACKAGE), "PATH": os.environ["PATH"]}, cwd=tmp_path,
        capture_output=True, text=True, timeout=60, check=True).stderr
    assert re.findall(r"(unlink|sync)\w*\(", trace)[-2:] == ["unlink", "sync"]


def test_a_closed_fence_admits_nobody(tmp_path):
    fence = holdfast.SqliteFence(tmp_path / "marks.db")
    fence.close()
    fence.close()
    with pytest.raises(sqlite3.ProgrammingError, match="closed"):
        fence.admit("a", 1)


FORK_BESIDE_A_THREAD = """
import itertools, os, signal, sys, threading, holdfast

fence = holdfast.%s
fence.admit("a", 9)
os.chdir("/")
running, done = threading.Event(), threading.Event()

def admit_on():
    for token in itertools.count(1):
        with gate:
            pass
        fence.admit("b", token)
        running.set()
        if done.is_set():
            return

gate = threading.Lock()
thread = threading.Thread(target=admit_on)
thread.start()
for _ in range(10):
    running.clear()
    running.wait()
    with gate:  # the thread ends the admission that it is in, and then leaves the file to the child
        child = os.fork()
        if child == 0:
            signal.alarm(30)
            try:
                fence.admit("a", 8)
            except holdfast.Fenced:
                os._exit(0)
            os._exit(1)
        print(os.waitpid(child, 0)[1], end="")
done.set()
thread.join()
"""


@pytest.mark.parametrize("made", ["Fence()", "SqliteFence('marks.db')", "SqliteFence(':memory:')",
                                  "FileFence('data')"])
def test_a_fence_works_in_a_child_that_was_forked_while_a_thread_used_it(python, tmp_path, made):
    process = python(FORK_BESIDE_A_THREAD % made, cwd=tmp_path)
    assert process.communicate(timeout=100) == ("0" * 10, "")
