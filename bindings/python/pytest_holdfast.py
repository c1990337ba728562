"""pytest's fixtures for programs that use Holdfast. pytest finds them by an entry point.

This module is outside the package because every run of pytest imports it: only the tests that ask
for a cell load Holdfast.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from holdfast.testing import LocalCell

_AT_START = "holdfast_cell_at_start"
_SHARED = "_holdfast_cell"  # the attribute of the configuration that has that cell
_started: set[str] = set()  # the endpoints of this plug-in's cells


def _start(nodes: int, patch: pytest.MonkeyPatch, config: pytest.Config) -> LocalCell:
    from holdfast.testing import LocalCell

    # These belong to the real cell. They become empty, because load_dotenv() would set a missing
    # variable again. Programs may take "" for a path, so by default an unset one stays unset.
    for name in "HOLDFAST_CACERT", "HOLDFAST_CERT", "HOLDFAST_KEY":
        if name in os.environ or config.getini(_AT_START):
            patch.setenv(name, "")
    cell = LocalCell(nodes)
    patch.setenv("HOLDFAST_ENDPOINTS", cell.endpoints)
    _started.add(cell.endpoints)
    return cell


def _refuse_other_cells(patch: pytest.MonkeyPatch) -> None:
    from holdfast import Cell

    def connect(cell: Cell, unchecked: Callable[[Cell], None] = Cell._connect) -> None:
        if not cell._settings[0] and (named := os.getenv("HOLDFAST_ENDPOINTS")) not in _started:
            pytest.fail(f"HOLDFAST_ENDPOINTS is {named!r}, and names no cell of these tests. With "
                        f"{_AT_START}, leave it as it is, or give connect() the endpoints")
        unchecked(cell)

    patch.setattr(Cell, "_connect", connect)


def _unaimed() -> list[Any]:
    """The open connections that were made without explicit endpoints."""
    from holdfast._runtime.exit import _open_cells

    return [each for each in list[Any](_open_cells) if each._made_at and not each._closed]


def _cell_of_test(nodes: int, request: pytest.FixtureRequest,
                  patch: pytest.MonkeyPatch) -> Iterator[LocalCell]:
    early = _unaimed()
    for each in () if hasattr(request.config, _SHARED) else early:
        request.node.add_report_section("setup", "holdfast", each._made_at)
    with _start(nodes, patch, request.config) as cell:
        yield cell
    for each in set(_unaimed()).difference(early):
        each._made_at = None  # it has used the fixture's cell


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addini(_AT_START, "start one Holdfast cell before any test is imported", type="bool")


@pytest.hookimpl(hookwrapper=True)  # so also before the plug-ins that import the program
def pytest_load_initial_conftests(early_config: pytest.Config) -> Iterator[None]:
    pytest_configure(early_config)
    yield


def pytest_configure(config: pytest.Config) -> None:
    if not config.getini(_AT_START) or hasattr(config, _SHARED):
        return
    if places := ", ".join(sorted(each._made_at for each in _unaimed())):
        raise pytest.UsageError(f"{places}: this holdfast.Cell was made before {_AT_START} could "
                                "act, and may use your real cell. Connect later")
    config.add_cleanup((patch := pytest.MonkeyPatch()).undo)
    config.add_cleanup((cell := _start(1, patch, config)).close)
    setattr(config, _SHARED, cell)
    _refuse_other_cells(patch)


def pytest_collection_finish(session: pytest.Session) -> None:
    shared, named = getattr(session.config, _SHARED, None), os.environ.get("HOLDFAST_ENDPOINTS")
    if shared is not None and named != shared.endpoints:
        raise pytest.UsageError(f"an import has changed HOLDFAST_ENDPOINTS to {named!r}, so tests "
                                f"may use your real cell. With {_AT_START}, leave it as it is")


def pytest_terminal_summary(terminalreporter: Any) -> None:
    for place in sorted({text for reports in terminalreporter.stats.values() for report in reports
                         for title, text in getattr(report, "sections", ())
                         if title == "Captured holdfast setup"}):
        terminalreporter.line(f"{place}: this holdfast.Cell was made before the fixture, and may "
                              f"use your real cell. Set {_AT_START} = true", yellow=True)


@pytest.fixture
def holdfast_cell(request: pytest.FixtureRequest,
                  monkeypatch: pytest.MonkeyPatch) -> Iterator[LocalCell]:
    """A LocalCell of one node in $HOLDFAST_ENDPOINTS: that of holdfast_cell_at_start, or new."""
    if (shared := getattr(request.config, _SHARED, None)) is None:
        yield from _cell_of_test(1, request, monkeypatch)
    else:
        monkeypatch.setenv("HOLDFAST_ENDPOINTS", shared.endpoints)
        yield shared
        shared.start(1)  # the test may have killed or paused it
        shared.resume(1)


@pytest.fixture
def holdfast_cell3(request: pytest.FixtureRequest,
                   monkeypatch: pytest.MonkeyPatch) -> Iterator[LocalCell]:
    """A new holdfast.testing.LocalCell of three nodes. $HOLDFAST_ENDPOINTS names it."""
    yield from _cell_of_test(3, request, monkeypatch)
