"""Signal handlers and finalizers that fork, or use a fence, in the middle of a call or a fork."""

import importlib.util
import os
import signal
import subprocess

import pytest

PATCHES = {"threads": "",
           "gevent": "from gevent import monkey; monkey.patch_all()\n",
           "eventlet": "import eventlet; eventlet.monkey_patch()\n"}

PROGRAM = """
import contextlib, faulthandler, gc, holdfast, itertools, os, signal, sqlite3, sys, threading, time
import traceback
from posix import fork, waitpid  # not the green ones, which would run the hub
from holdfast import Fence, FileFence, SqliteFence

faulthandler.register(signal.SIGTERM, chain=True)
parent, tokens = os.getpid(), itertools.count(10, 10)

def in_child():
    return os.getpid() != parent

def until(condition):
    while not condition():
        time.sleep(0.001)

def admits(fence, token):
    try:
        fence.admit("a", token)
    except holdfast.Fenced:
        return False
    return True

def connect(path, connect=sqlite3.connect, **options):
    connection, pid = connect(path, **options), os.getpid()
    if "own.db" in path:
        connection.set_trace_callback(lambda _: os.getpid() == pid or os._exit(1))
    return connection
sqlite3.connect = connect

def callers():
    return [frame.f_code for frame, _ in traceback.walk_stack(sys._getframe())]

def fork_and_wait():
    '''Returns True in the child, and False in the parent once the child has succeeded.'''
    caller = os.getpid()
    if (pid := fork()) == 0:
        files = [os.path.realpath(entry) for entry in os.scandir("/proc/self/fd")]
        if not any(code.co_name == "_connect" for code in callers()):
            assert not any("own.db" in file for file in files), "a connection was inherited"
        return True
    try:
        assert waitpid(pid, 0)[1] == 0
    except ChildProcessError:  # a nested fork in the parent's hook made this process a sibling
        assert os.getpid() != caller
    return False

def spawn(work=lambda: True):
    if fork_and_wait():
        os._exit(0 if work() else 1)

def each_point(handler, files=("fence.py", "fence_database.py")):
    '''Yields context managers. The nth runs the handler at the nth point that its body reaches in
    these files: a line, or the start or end of a call.'''
    def trace(frame, event, arg):
        nonlocal remaining
        if not frame.f_code.co_filename.endswith(files):
            return None
        remaining -= 1
        if remaining == 0:
            handler()
        return trace

    @contextlib.contextmanager
    def interrupted():
        sys.settrace(trace)
        sys.setprofile(lambda frame, event, arg: event == "c_return" and trace(frame, event, arg))
        try:
            yield
        finally:
            sys.setprofile(None)
            sys.settrace(None)

    for point in itertools.count(1):
        remaining = point
        yield interrupted()
        if in_child():
            os._exit(0)
        if remaining > 0:
            assert point > 5
            return

def start(work):
    thread = threading.Thread(target=work)
    thread.start()
    return thread

def is_in(thread, function):
    frame = sys._current_frames().get(thread.ident)
    return frame is not None and frame.f_code.co_name == function

def in_transaction(handler, fence, token):
    '''Calls admit(), and runs the handler once between its read and its write.'''
    def trace(frame, event, arg):
        if frame.f_code.co_name == "_check":
            sys.settrace(None)
            handler()
    sys.settrace(trace)
    admitted = admits(fence, token)
    assert sys.gettrace() is None
    return admitted

def wal(file):
    with contextlib.closing(sqlite3.connect(file)) as connection:
        connection.execute("PRAGMA journal_mode=WAL").fetchall()
    return file
"""

OWN = ["Fence()", "SqliteFence(':memory:')", "SqliteFence('own.db')", "SqliteFence(wal('own.db'))"]


@pytest.fixture(name="run")
def fixture_run(python, tmp_path):
    """Runs a program, which must print no traceback: Python ignores a fork hook's exception."""
    def run(program, library="threads"):
        if PATCHES[library] and not importlib.util.find_spec(library):
            pytest.skip(f"needs Debian's python3-{library}")
        process = python(PATCHES[library] + PROGRAM + program, cwd=tmp_path, start_new_session=True)
        try:
            _, errors = process.communicate(timeout=180)
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGTERM)
            pytest.fail("the program hangs:\n" + process.communicate()[1])
        assert process.returncode == 0 and "Traceback" not in errors, errors
    return run


@pytest.mark.parametrize("made", OWN)
def test_an_admission_completes_in_both_processes_after_a_fork_at_any_point(run, made):
    run(f"""
fence = {made}
def handler():
    if fork_and_wait():
        assert not admits(fence, 1)
fence.admit("a", 2)
for interrupted in each_point(handler):
    spawn()  # so that admit() has to reconnect
    token = next(tokens)
    with interrupted:
        assert admits(fence, token)
    assert not admits(fence, token - 1)
""")


def test_a_child_may_raise_system_exit_at_any_point(run):
    run("""
fence = SqliteFence("own.db")
for interrupted in each_point(lambda: fork_and_wait() and sys.exit()):
    token = next(tokens)
    with interrupted:
        assert admits(fence, token)
    assert not in_child() and not admits(fence, token - 1)
""")


@pytest.mark.parametrize("path", ["own.db", ":memory:"])
def test_a_handler_may_fork_while_a_fence_is_created_or_closed(run, path):
    run(f"""
for interrupted in each_point(fork_and_wait):
    with interrupted:
        fence = SqliteFence({path!r})
        assert admits(fence, 9)
        fence.close()
""")


def test_a_child_executes_nothing_on_the_callers_connection(run):
    run("""
connection, statements = sqlite3.connect("callers.db"), []
connection.set_trace_callback(statements.append)
fence = SqliteFence(connection)
def handler():
    if statements and fork_and_wait():
        statements.clear()
for is_stale in False, True:
    for interrupted in each_point(handler):
        statements.clear()
        try:
            with interrupted:
                assert admits(fence, 1 if is_stale else next(tokens)) != is_stale
        except holdfast.Forked:
            assert in_child()
        if in_child():
            assert not statements
        else:
            assert connection.in_transaction != is_stale
            connection.commit()
""")


@pytest.mark.parametrize("made", [*OWN, "SqliteFence(sqlite3.connect('callers.db'))"])
def test_an_interrupted_admission_never_undoes_the_handlers_mark(run, made):
    run(f"""
fence = {made}
def handler():
    marks.append(next(tokens))
    assert admits(fence, marks[-1])
for is_stale in False, True:
    for interrupted in each_point(handler):
        marks, token = [], 1 if is_stale else next(tokens)
        with interrupted:
            admitted = admits(fence, token)
        assert not (is_stale and admitted)
        assert not any(admits(fence, mark - 1) for mark in marks)
""")


def test_a_writer_is_not_admitted_between_two_readers_that_missed_its_mark(run):
    run("""
def handler():
    fence.admit("a", 9, "shared")
    with contextlib.suppress(holdfast.Fenced):
        fence.admit("a", 3, "shared")
        admitted.append(3)
for interrupted in each_point(handler):
    fence, admitted = Fence(), []
    with interrupted:
        assert not (admits(fence, 5) and admitted)
""")


@pytest.mark.parametrize("library, handler", [*((each, "fork_and_wait") for each in PATCHES),
                                              ("threads", "lambda: fence.admit('b', 1)"),
                                              ("threads", "lambda: SqliteFence(':memory:')")])
def test_a_handler_may_run_at_any_point_of_the_fork_hooks(run, library, handler):
    run(f"""
fence = SqliteFence("own.db")
fence.admit("a", 9)
handler = {handler}
for interrupted in each_point(handler):
    with interrupted:
        fork_and_wait()
    results = []
    start(lambda: results.append(admits(fence, 8))).join()
    assert results == [False]
""", library)


@pytest.mark.parametrize("other", ["fence", "SqliteFence('own.db')"])
def test_a_handler_may_fork_while_a_thread_waits_for_the_interrupted_transaction(run, other):
    run(f"""
fence = SqliteFence("own.db")
other = {other}
def handler():
    global thread
    thread = start(lambda: other.admit("b", 1))
    until(lambda: is_in(thread, "run" if other is fence else "_admit"))
    spawn(lambda: admits(other, 9))
for fence, other in (fence, other), (other, fence):  # the hook may visit either one first
    assert in_transaction(handler, fence, 9)
    thread.join()
""")


def test_a_handler_may_fork_while_another_fork_waits_for_the_interrupted_call(run):
    run("""
fence = SqliteFence("own.db")
def handler():
    global thread
    thread = start(lambda: spawn(lambda: admits(fence, 9)))
    until(lambda: holdfast._locks.fence_database._forks)
    spawn(lambda: admits(fence, 9))
assert in_transaction(handler, fence, 9)
thread.join()
""")


def test_threads_may_fork_at_once_from_inside_different_fences(run):
    run("""
fences, barrier = [SqliteFence(f"{i}-own.db") for i in range(3)], threading.Barrier(3)
def handler():
    barrier.wait()
    spawn(lambda: all(admits(fence, 9) for fence in fences))
for thread in [start(lambda fence=fence: in_transaction(handler, fence, 9)) for fence in fences]:
    thread.join()
assert not any(admits(fence, 8) for fence in fences)
""")


def test_a_finalizer_may_fork_in_any_garbage_collection(run):
    """In Python 3.11, some collections happen inside an SQL statement."""
    run("""
sqlite3.connect = sqlite3.dbapi2.connect
fence, statuses = SqliteFence("own.db"), []
fence.admit("a", 2)
def on_collection(phase, info):
    if phase == "stop":
        kept.append([set(), set()])  # so that the next allocation collects again
        if len(kept) == point:
            if (pid := fork()) == 0:
                with contextlib.suppress(holdfast.Error):
                    fence.admit("a", 1)
                    os._exit(1)
                os._exit(0)
            statuses.append(waitpid(pid, 0)[1])
gc.set_threshold(1, 10 ** 6)
for point in itertools.count(1):
    kept, token = [], next(tokens)
    gc.callbacks.append(on_collection)
    fence.admit("a", token)
    gc.callbacks.clear()
    assert not admits(fence, token - 1)
    if len(kept) < point:
        break
assert set(statuses) == {0}
""")


def test_a_child_doesnt_take_its_parents_admission_to_a_file_for_its_own(run):
    run("""
import fcntl
fence = FileFence("data")
def handler():
    with open("data", "a") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            fork_and_wait()
for interrupted in each_point(handler):
    with interrupted:
        admission = fence.admit("a", 9)
    with contextlib.suppress(holdfast.Forked), admission:
        assert not in_child()
""")


def test_a_handler_may_fork_at_any_point_of_a_greenlets_wait(run):
    run("""
import gevent
from holdfast._runtime import errors, green
gevent.get_hub()
for interrupted in each_point(fork_and_wait, ("bell.py",)):
    with contextlib.suppress(holdfast.Forked), errors.failures_about(), interrupted:
        green.wait(holdfast._holdfast.new_pending(), 1)
""", "gevent")


def test_a_handler_may_fork_while_a_child_wakes_its_greenlets(run):
    run("""
import gevent
from holdfast._runtime import green
waiter = gevent.spawn(green.wait, holdfast._holdfast.new_pending(), None)
gevent.sleep(0)
def trace(frame, event, arg):
    if frame.f_code.co_filename.endswith("bell.py"):
        if os.getppid() == parent:
            fork_and_wait()
        return trace
sys.settrace(trace)
spawn(lambda: sys.settrace(None) or waiter.get())
""", "gevent")


def test_a_child_may_return_into_a_fork_that_waits_for_a_log_handler(run):
    run("""
from holdfast._runtime import fork_gate
fork_gate.install()
fork_gate._MAX_WAIT_S = 600
def profile(frame, event, arg):
    if frame.f_code.co_name == "pause_thread" and event == "c_return":
        sys.setprofile(None)
        fork_gate._handling.clear()
        fork_and_wait()
fork_gate._handling.add(0)
sys.setprofile(profile)
spawn()
""")


def test_a_supervisor_may_replace_its_workers_from_a_sigchld_handler(run):
    run("""
fence, workers = SqliteFence("own.db"), []
def start_worker():
    workers.append(fork() or os._exit(0))
def replace(*_):
    with contextlib.suppress(ChildProcessError):
        while waitpid(-1, os.WNOHANG)[0]:
            if next(replacements) < 60:
                start_worker()
replacements = itertools.count()
signal.signal(signal.SIGCHLD, replace)
for _ in range(4):
    start_worker()
while len(workers) < 64:
    token = next(tokens)
    assert admits(fence, token) and not admits(fence, token - 1)
""")
