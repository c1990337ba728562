"""Limits the CPU time of nodes, so that a benchmark saturates them instead of its own clients."""

import contextlib
import ctypes
import os
import signal
import time
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from threading import Event

CHECK_S = 0.003  # also the most CPU time that an idle process can save up


def cpu_clock(pid: int) -> int:
    """For time.clock_gettime(), which is more precise than the 10 ms steps of /proc."""
    clock = ctypes.c_int()
    if ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)) != 0:
        raise RuntimeError(f"process {pid} has exited")
    return clock.value


class Budget:
    """Pauses a process while it has used more than its share of a core."""

    def __init__(self, pid: int, share: float) -> None:
        self.pid, self.share, self.clock = pid, share, cpu_clock(pid)
        self.checked_at, self.used_s = time.monotonic(), time.clock_gettime(self.clock)
        self.left_s = 0.0
        self.is_paused = False

    def check(self) -> None:
        now, used_s = time.monotonic(), time.clock_gettime(self.clock)
        earned_s = (now - self.checked_at) * self.share
        self.left_s = min(self.left_s + earned_s - (used_s - self.used_s), CHECK_S)
        self.checked_at, self.used_s = now, used_s
        self.set_paused(self.left_s < 0)

    def set_paused(self, is_paused: bool) -> None:
        if is_paused != self.is_paused:
            os.kill(self.pid, signal.SIGSTOP if is_paused else signal.SIGCONT)
            self.is_paused = is_paused


@contextlib.contextmanager
def limited(pids: Iterable[int], share: float | None) -> Iterator[None]:
    """Gives each process that share of a core. None: no limit."""
    budgets = [Budget(pid, share) for pid in pids] if share else []
    done = Event()

    def enforce() -> None:
        while budgets and not done.wait(CHECK_S):
            for budget in budgets:
                budget.check()
        for budget in budgets:
            budget.set_paused(False)

    with ThreadPoolExecutor(1) as pool:
        enforcing = pool.submit(enforce)
        try:
            yield
        finally:
            done.set()
    try:
        enforcing.result()
    except OSError as error:
        raise RuntimeError("a node has exited while its CPU time was limited") from error
