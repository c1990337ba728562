"""Retries an attempt until it succeeds or its time is up, and reports what it is waiting for."""

import time
from collections.abc import Callable
from typing import TypeVar

from .console import Failure, NotYet, say

T = TypeVar("T")

FIRST_PAUSE_S, LONGEST_PAUSE_S = 0.25, 2.0
REPORT_INTERVAL_S = 10.0


class GaveUp(Failure):
    """A wait has timed out."""

    def __init__(self, message: str, obstacle: str) -> None:
        super().__init__(message)
        self.obstacle = obstacle


def wait(goal: str, attempt: Callable[[], T], timeout_s: float, advice: str = "") -> T:
    """Calls `attempt` until it no longer raises NotYet. `goal` continues "waiting for"."""
    deadline = time.monotonic() + timeout_s
    next_report, pause_s = 0.0, FIRST_PAUSE_S
    while True:
        try:
            return attempt()
        except NotYet as obstacle:
            now = time.monotonic()
            if now >= deadline:
                raise GaveUp(f"gave up after {timeout_s:g}s of waiting for {goal}: "
                             f"{str(obstacle).rstrip('.')}. {advice}".rstrip(),
                             str(obstacle)) from None
            if now >= next_report:
                say(f"  waiting for {goal}: {obstacle}")
                next_report = now + REPORT_INTERVAL_S
        time.sleep(min(pause_s, deadline - now))
        pause_s = min(2 * pause_s, LONGEST_PAUSE_S)
