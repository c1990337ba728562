"""What all tests under pytest have in common. Those that were skipped are named, with the reason,
and so are one that hangs and the node logs of one that fails, in lines that tally.py finds.
"""

import faulthandler
import os
import pathlib
import re
import signal

import pytest

import abilities
import environment
import guardian
import node_logs
from cell import ROOT
from cell_fixtures import ca, cell, shell  # noqa: F401

environment.make_plain()
guardian.start_tests()

NODE_LOGS = pathlib.Path(os.environ.get("HOLDFAST_BUILD", ROOT / "build")).resolve() / "node-logs"

_measured = []
_retried = []


@pytest.fixture
def measured(request):
    """measured("42 ms"): what this test found out, for people to read."""
    return lambda text: _measured.append(f"{request.node.name}: {text}")


@pytest.fixture
def retried(request):
    """retried(case, message): a case failed and ran again. The summary of ./dev test shows it."""
    def note(case, message):
        first_line = (message or "").partition("\n")[0]
        _retried.append(f"{request.node.name}: {case}: {first_line}")
    return note


def pytest_sessionstart() -> None:
    """Meson ends a program whose time is up with SIGTERM, and doesn't wait for pytest's report."""
    faulthandler.register(signal.SIGTERM, os.dup(2), chain=True)


def pytest_runtest_setup(item):
    node_logs.begin_test()
    for mark in item.iter_markers("needs"):
        for reason in filter(None, map(abilities.why_not, mark.args)):
            pytest.skip(reason)


def keep_node_logs(case):
    """Returns the path and the end of each log."""
    logs = node_logs.save(NODE_LOGS / re.sub(r"[^\w.]+", "-", case, flags=re.ASCII)[:250])
    return "\n".join("\n  ".join([f"node log: {log}", *node_logs.tail(log, 40)]) for log in logs)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item):
    report = (yield).get_result()
    if report.failed and (logs := keep_node_logs(item.nodeid)):
        report.sections.append(("the nodes' logs", logs))


def pytest_keyboard_interrupt():
    """Also called after Meson's SIGTERM, for the case that hangs."""
    if case := os.environ.get("PYTEST_CURRENT_TEST"):
        print("\n" + keep_node_logs(case), flush=True)


def pytest_terminal_summary(terminalreporter):
    for line in _measured:
        terminalreporter.write_line("measured: " + line)
    for line in _retried:
        terminalreporter.write_line("retried: " + line)
    for report in terminalreporter.stats.get("skipped", ()):
        reason = report.longrepr[2].removeprefix("Skipped: ")
        terminalreporter.write_line(f"skipped: {report.nodeid}: {reason}")
