"""Puts away what a test run leaves behind when it is killed, as Meson does when its time is up.

    with undone_by(["umount", path], do=["mount", ..., path]):    # whatever becomes of us
        ...

A process in a session of its own watches this one. When this one is gone, however it ended, that
one does what is still to be undone, the latest first, and kills all that was started here and runs
on: every process inherits a variable, by which it is known.
"""

import contextlib
import ctypes
import itertools
import json
import os
import select
import signal
import subprocess
import sys
import time

MARK = "STARTED_BY_TEST_RUN"  # not HOLDFAST_...: tests remove those from environments
PATIENCE_S = 20
SYS_PIDFD_OPEN = 434

_numbers = itertools.count()
_watcher = None


def start():
    """From here on, what is started is marked, and killed when this process is gone."""
    global _watcher
    if _watcher is not None:
        return
    os.environ.pop(MARK, None)  # of a run in which this one is a test
    mark = f"{os.getpid()}-{time.time_ns()}"
    # So that no later process is taken for this one. conda-forge's Python has no os.pidfd_open().
    myself = ctypes.CDLL(None).syscall(SYS_PIDFD_OPEN, os.getpid(), 0)
    _watcher = subprocess.Popen([sys.executable, "-B", __file__, str(myself), mark],
                                stdin=subprocess.PIPE, stdout=subprocess.DEVNULL,
                                stderr=subprocess.DEVNULL, start_new_session=True,
                                pass_fds=[myself])
    os.close(myself)
    os.environ[MARK] = mark


def start_tests():
    """For conftest.py: starts, and has signals do what they do to a program in the foreground.

    What runs in a shell's background, or under nohup, ignores some, and so would what tests start.
    With SIGTERM Meson ends a test whose time is up. What there is no time for is the guardian's.
    """
    import pytest  # which the process that watches needn't have

    signal.signal(signal.SIGHUP, signal.SIG_DFL)
    signal.signal(signal.SIGINT, signal.default_int_handler)
    signal.signal(signal.SIGQUIT, signal.SIG_DFL)
    signal.signal(signal.SIGTERM,
                  lambda *_: pytest.exit("ended by SIGTERM", 128 + signal.SIGTERM))
    start()


def _tell(number, command):
    start()
    _watcher.stdin.write(json.dumps([number, command]).encode() + b"\n")
    _watcher.stdin.flush()


@contextlib.contextmanager
def undone_by(undo, do=("true",)):
    """Runs the command `do`, and `undo` at the end, also if this process is killed before it."""
    number = next(_numbers)
    _tell(number, [*map(str, undo)])
    try:
        subprocess.run([*map(str, do)], check=True, capture_output=True)
        try:
            yield
        finally:
            subprocess.run([*map(str, undo)], check=True)
    finally:
        _tell(number, None)


# -- the process that watches ----------------------------------------------------------------------


def marked(mark):
    """The processes that have this mark; zombies have no environment any more."""
    wanted = f"{MARK}={mark}".encode()
    for pid in filter(str.isdecimal, os.listdir("/proc")):
        with contextlib.suppress(OSError), open(f"/proc/{pid}/environ", "rb") as file:
            if wanted in file.read().split(b"\0"):
                yield int(pid)


def kill_all(mark):
    """Returns whether there was anybody."""
    pids = list(marked(mark))
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)
    return bool(pids)


def told_until_gone(process):
    """What it had said when it was gone. Others may hold its end of the pipe on: its forks."""
    said, pipe = b"", [0]
    while ready := select.select([*pipe, process], [], [])[0]:
        if 0 not in ready:
            break
        part = os.read(0, 1 << 16)
        said += part
        pipe = [0] if part else []
    return said


def watch(process, mark):
    to_undo = {}
    for line in told_until_gone(int(process)).splitlines():
        number, command = json.loads(line)
        to_undo[number] = command
    commands = [command for command in reversed(to_undo.values()) if command]
    kill_all(mark)
    until = time.monotonic() + PATIENCE_S
    # What waits for a frozen disk ends when that is thawed; and a directory into which somebody
    # writes can't be removed before.
    while time.monotonic() < until:
        commands = [command for command in commands
                    if subprocess.run(command, capture_output=True, check=False).returncode]
        if not kill_all(mark) and not commands:
            return
        time.sleep(0.05)


if __name__ == "__main__":
    watch(*sys.argv[1:])
