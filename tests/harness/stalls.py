"""Measures whether the machine stalled, for tests of what only holds on a machine that runs.

    grant = unless_stalled(attempt, "the session outlives a handover", cell.directory)

The probe uses nothing of Holdfast, so a slow node or client is no excuse.
"""

import concurrent.futures
import os
import pathlib
import tempfile
import threading
import time
from collections.abc import Callable
from typing import TypeVar

Result = TypeVar("Result")

# A handover has 500 ms for about five steps in a row, each a wake-up or a sync.
STALL_S = 0.1
PAUSE_S = 0.02
TRIES = 5


def longest_stall(directory: pathlib.Path, done: threading.Event) -> float:
    """The longest that a wake-up and a sync in this directory took, until `done` is set."""
    longest, is_done = 0.0, False
    with tempfile.TemporaryFile(dir=directory, buffering=0) as file:
        last = time.monotonic()
        while not is_done:
            is_done = done.wait(PAUSE_S)
            file.write(b".")
            os.fdatasync(file.fileno())
            now = time.monotonic()
            longest, last = max(longest, now - last - PAUSE_S), now
    return longest


def unless_stalled(attempt: Callable[[], Result], what: str, directory: pathlib.Path) -> Result:
    """Returns the result of `attempt`, which must be true. Only a stall earns another try."""
    stalls = []
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        for _ in range(TRIES):
            done = threading.Event()
            probe = pool.submit(longest_stall, directory, done)
            try:
                result = attempt()
            finally:
                done.set()
            stalls.append(round(probe.result(), 3))
            if result:
                return result
            if stalls[-1] < STALL_S:
                break
    raise AssertionError(f"not true: {what}. The longest stall of each try, in seconds: {stalls}")
