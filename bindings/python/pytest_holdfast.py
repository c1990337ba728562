"""pytest's fixtures for programs that use Holdfast. pytest finds them by an entry point.

This module is outside the package because every run of pytest imports it: only the tests that ask
for a cell load Holdfast.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from holdfast.testing import LocalCell

_AT_START = "holdfast_cell_at_start"
_SHARED = pytest.StashKey["LocalCell"]()


@contextlib.contextmanager
def _cell(nodes: int) -> Iterator[LocalCell]:
    from holdfast.testing import LocalCell

    with pytest.MonkeyPatch.context() as patch:
        for name in "CACERT", "CERT", "KEY":  # those are the real cell's
            patch.delenv(f"HOLDFAST_{name}", raising=False)
        with LocalCell(nodes) as cell:
            patch.setenv("HOLDFAST_ENDPOINTS", cell.endpoints)
            yield cell


def _cell_of_test(nodes: int, request: pytest.FixtureRequest) -> Iterator[LocalCell]:
    from holdfast._runtime.exit import _open_cells

    early: set[Any] = set(_open_cells)
    for each in early if _SHARED not in request.config.stash else ():
        if each._made_at and not each._closed:
            request.node.add_report_section("setup", "holdfast", each._made_at)
    with _cell(nodes) as cell:
        yield cell
    for each in set[Any](_open_cells) - early:
        each._made_at = None  # it has used the fixture's cell


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addini(_AT_START, "start one Holdfast cell before any test is imported", type="bool")


@pytest.hookimpl(hookwrapper=True)  # so also before the plug-ins that import the program
def pytest_load_initial_conftests(early_config: pytest.Config) -> Iterator[None]:
    pytest_configure(early_config)
    yield


def pytest_configure(config: pytest.Config) -> None:
    if config.getini(_AT_START) and _SHARED not in config.stash:
        config.add_cleanup((stack := contextlib.ExitStack()).close)
        config.stash[_SHARED] = stack.enter_context(_cell(1))


def pytest_terminal_summary(terminalreporter: Any) -> None:
    for place in sorted({text for reports in terminalreporter.stats.values() for report in reports
                         for title, text in getattr(report, "sections", ())
                         if title == "Captured holdfast setup"}):
        terminalreporter.line(f"{place}: this holdfast.Cell was made before the fixture, and may "
                              f"use your real cell. Set {_AT_START} = true", yellow=True)


@pytest.fixture
def holdfast_cell(request: pytest.FixtureRequest) -> Iterator[LocalCell]:
    """A LocalCell of one node in $HOLDFAST_ENDPOINTS: that of holdfast_cell_at_start, or new."""
    if (shared := request.config.stash.get(_SHARED, None)) is None:
        yield from _cell_of_test(1, request)
    else:
        yield shared
        shared.start(1)  # the test may have killed or paused it
        shared.resume(1)


@pytest.fixture
def holdfast_cell3(request: pytest.FixtureRequest) -> Iterator[LocalCell]:
    """A new holdfast.testing.LocalCell of three nodes. $HOLDFAST_ENDPOINTS names it."""
    yield from _cell_of_test(3, request)
