"""Fixtures of the black-box tests, and what they measured, printed at the end."""

import pytest

import guardian
from cell import Cell

guardian.start_tests()

_measured = []


@pytest.fixture
def cell():
    """Three daemons, just started."""
    with Cell(nodes=3) as running:
        yield running


@pytest.fixture
def measured(request):
    """measured("42 ms"): what this test found out, for people to read."""
    return lambda text: _measured.append(f"{request.node.name}: {text}")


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
