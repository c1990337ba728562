"""What all tests under pytest have in common. Those that were skipped are named, with the reason,
and so is one that hangs, in lines that tally.py finds.
"""

import faulthandler
import os
import signal

import pytest

import abilities
import environment
import guardian
from cell import Cell
from cell_fixtures import ca, cell, shell  # noqa: F401

environment.make_plain()
guardian.start_tests()

_measured = []


@pytest.fixture
def measured(request):
    """measured("42 ms"): what this test found out, for people to read."""
    return lambda text: _measured.append(f"{request.node.name}: {text}")


def pytest_sessionstart() -> None:
    """Meson ends a program whose time is up with SIGTERM, and doesn't wait for pytest's report."""
    faulthandler.register(signal.SIGTERM, os.dup(2), chain=True)


def pytest_runtest_setup(item):
    for mark in item.iter_markers("needs"):
        for reason in filter(None, map(abilities.why_not, mark.args)):
            pytest.skip(reason)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    """A fixture isn't told that its test failed, so it can't print its cell's logs itself."""
    report = (yield).get_result()
    for name, given in item.funcargs.items():
        if report.failed and isinstance(given, Cell):
            report.sections.append((name, given.last_log_lines()))


def pytest_terminal_summary(terminalreporter):
    for line in _measured:
        terminalreporter.write_line("measured: " + line)
    for report in terminalreporter.stats.get("skipped", ()):
        reason = report.longrepr[2].removeprefix("Skipped: ")
        terminalreporter.write_line(f"skipped: {report.nodeid}: {reason}")
