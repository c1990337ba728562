"""Forks that coincide with the handling of a log record."""

import importlib.util

import pytest

PATCHES = {"gevent": "from gevent import monkey; monkey.patch_all()\n",
           "eventlet": "import eventlet; eventlet.monkey_patch()\n"}

# The library's records call during_write() while they hold the lock of the file's buffer.
PROGRAM = """
import holdfast, io, logging, os, signal, threading
from posix import waitpid  # gevent's misses a first child that exits before fork() returns
from time import sleep
from holdfast._runtime import fork_gate
fork_gate._MAX_WAIT_S = 600
writes, forks = [], []

def until(condition):
    while not condition():
        sleep(0.001)

def during_write():
    until(lambda: forks)
    sleep(0.1)  # a fork that doesn't wait happens in this time

class File(io.FileIO):
    def write(self, data):
        if b"lost" in bytes(data):
            writes.append(None)
            during_write()
        return super().write(data)

def lose(count=1):
    grants = [cell.lock(f"{os.getpid()}/{i}", max_hold=0.001).acquire() for i in range(count)]
    until(lambda: writes and not any(grant.held for grant in grants))

def fork(in_child=lambda: logging.warning("child")):
    forks.append(None)
    if (pid := os.fork()) == 0:
        signal.alarm(20)
        in_child()
        os._exit(0)
    os.write(1, b"ok " if waitpid(pid, 0)[1] == 0 else b"hung ")

logging.basicConfig(stream=io.TextIOWrapper(io.BufferedWriter(File(os.devnull, "w"))))
cell = holdfast.connect(timeout=60)
"""


@pytest.fixture(name="children")
def fixture_children(python):
    """Runs a program, and returns the outcome of each child that it forks."""
    def run(program, before=""):
        process = python(before + PROGRAM + program + "\nos._exit(0)")
        out, err = process.communicate(timeout=60)
        assert process.returncode == 0 and "Traceback" not in err, err
        return out.split()
    return run


def test_a_fork_waits_for_the_current_record_and_the_log_continues_in_both_processes(children):
    assert children("""
lose(3)
fork(lambda: (writes.clear(), lose()))
until(lambda: len(writes) == 3)
""") == ["ok"]


def test_a_fork_doesnt_wait_for_queued_records(children):
    assert children("""
def during_write():
    until(lambda: fork_gate._forks and len(writes) == len(forks))
lose(3)
for count in 1, 2, 3:
    until(lambda: len(writes) == count)
    fork()
""") == ["ok"] * 3


def test_several_threads_may_fork_at_once(children):
    assert children("""
lose(3)
threads = [threading.Thread(target=fork) for _ in range(4)]
[each.start() for each in threads]
[each.join() for each in threads]
until(lambda: len(writes) == 3)
""") == ["ok"] * 4


def test_a_handler_may_fork_and_take_the_locks_of_other_fork_hooks_while_a_fork_waits(children):
    assert children("""
def during_write():
    until(lambda: fork_gate._forks)
    logging.getLogger("new")
    holdfast.Fence()
    fork(lambda: None)
lose()
fork()
""") == ["ok"] * 2


def test_a_signal_handler_may_fork_while_a_fork_waits(children):
    assert children("""
import concurrent.futures.thread  # its fork hook takes a lock that is not reentrant
def during_write():
    until(lambda: fork_gate._forks)
    os.kill(os.getpid(), signal.SIGUSR1)
    until(lambda: len(forks) == 2)
signal.signal(signal.SIGUSR1, lambda *_: fork())
lose()
fork()
""") == ["ok"] * 2


def test_a_blocked_handler_delays_only_one_fork(children):
    assert children("""
during_write = threading.Event().wait
lose()
for fork_gate._MAX_WAIT_S in 0.01, 600:
    fork(lambda: None)
""") == ["ok"] * 2


@pytest.mark.parametrize("library", PATCHES)
@pytest.mark.parametrize("reader", ["greenlet", "thread"])
def test_a_monkey_patched_program_may_fork(children, library, reader):
    if not importlib.util.find_spec(library):
        pytest.skip(f"needs Debian's python3-{library}")
    then = "; until(lambda: len(writes) == 2)"
    if reader == "thread":
        outcomes = children("cell.get('key')\n" + PATCHES[library] + """
import greenlet
# Drops the records if the thread has started a hub of its own.
logging.getLogger("holdfast.client").addFilter(lambda _: greenlet.getcurrent().parent is None)
lose(2); fork()""" + then)
    else:
        # The child doesn't log: unlike a real file, ours yields while its buffer is locked.
        outcomes = children("lose(2); fork(lambda: None)" + then, before=PATCHES[library])
    assert outcomes == ["ok"]
