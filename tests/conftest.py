"""What all tests under pytest have in common: those that were skipped are named, with the reason,
and so is one that hangs, in lines that tally.py finds.
"""

import faulthandler
import os
import signal


def pytest_sessionstart() -> None:
    """Meson ends a program whose time is up with SIGTERM, and doesn't wait for pytest's report."""
    faulthandler.register(signal.SIGTERM, os.dup(2), chain=True)


def pytest_terminal_summary(terminalreporter):
    for report in terminalreporter.stats.get("skipped", ()):
        reason = report.longrepr[2].removeprefix("Skipped: ")
        terminalreporter.write_line(f"skipped: {report.nodeid}: {reason}")
