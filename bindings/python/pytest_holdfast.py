"""pytest's fixtures for programs that use Holdfast. pytest finds them by an entry point.

This module is outside the package because every run of pytest imports it. Its functions import
Holdfast themselves, so that only the tests that ask for a cell load it.

Warnings for the summary are attached to the tests' reports as sections, because pytest-xdist sends
the reports of its workers to the process that prints the summary.
"""

from __future__ import annotations

import gc
import os
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import pytest

if TYPE_CHECKING:
    from holdfast import Cell
    from holdfast.testing import LocalCell

_AT_START = "holdfast_cell_at_start"


class _SharedCell:
    """The cell of holdfast_cell_at_start, and the checks that tests use no real cell instead.

    It is registered as a plugin, under the name of the setting.
    """

    def __init__(self, local: LocalCell) -> None:
        self.local = local
        self.warnings: set[str] = set()  # not attached to a report yet

    def check_connection(self, cell: Cell) -> None:
        from holdfast.testing import _is_local

        if _is_local(cell._endpoints):
            return
        if _has_default_endpoints(cell):
            named = os.environ.get("HOLDFAST_ENDPOINTS")
            pytest.fail(f"HOLDFAST_ENDPOINTS is {named!r}, which names no cell of these tests. "
                        f"With {_AT_START}, leave the variable unchanged, or pass the endpoints to "
                        "connect()")
        self.warnings.add(f"holdfast.connect() was given {cell._endpoints!r}. No test started that "
                          "cell, so it may be your real one. To use the test cell, call connect() "
                          "without endpoints, so that it reads HOLDFAST_ENDPOINTS")

    def pytest_collection_finish(self) -> None:
        named = os.environ.get("HOLDFAST_ENDPOINTS")
        if named != self.local.endpoints:
            raise pytest.UsageError(f"an import has changed HOLDFAST_ENDPOINTS to {named!r}, so "
                                    f"tests may use your real cell. With {_AT_START}, don't change "
                                    "the variable")

    def pytest_runtest_setup(self) -> None:
        """Runs before the test's fixtures, which may use a connection too."""
        _fail_if_connected_elsewhere()

    @pytest.hookimpl(trylast=True)  # after the fixtures' teardown, which may connect too
    def pytest_runtest_teardown(self, item: pytest.Item) -> None:
        while self.warnings:
            item.add_report_section("teardown", "holdfast", self.warnings.pop())


def _shared_cell(config: pytest.Config) -> _SharedCell | None:
    """Returns the shared cell, or None if holdfast_cell_at_start is not set."""
    shared: _SharedCell | None = config.pluginmanager.get_plugin(_AT_START)
    return shared


def _start_shared_cell(config: pytest.Config) -> None:
    from holdfast._locks.cell import connect_hooks

    if places := _other_connections():
        raise pytest.UsageError(f"{places}: this holdfast.Cell was made before {_AT_START} started "
                                "the test cell, and may use your real cell. Call connect() later, "
                                "such as in a fixture or a test, and without endpoints")
    patch = pytest.MonkeyPatch()
    config.add_cleanup(patch.undo)
    shared = _SharedCell(_start_cell(1, patch, config))
    config.add_cleanup(shared.local.close)
    config.pluginmanager.register(shared, _AT_START)

    connect_hooks.append(shared.check_connection)
    config.add_cleanup(lambda: connect_hooks.remove(shared.check_connection))


def _start_cell(nodes: int, patch: pytest.MonkeyPatch, config: pytest.Config) -> LocalCell:
    """Starts a cell, and points the environment at it."""
    from holdfast.testing import LocalCell

    # Set the real cell's TLS variables to "", because load_dotenv() would restore deleted ones.
    # Programs may mistake "" for a path, so unset ones stay unset without holdfast_cell_at_start.
    for name in "HOLDFAST_CACERT", "HOLDFAST_CERT", "HOLDFAST_KEY":
        if name in os.environ or config.getini(_AT_START):
            patch.setenv(name, "")
    local = LocalCell(nodes)
    patch.setenv("HOLDFAST_ENDPOINTS", local.endpoints)
    return local


def _start_cell_for_test(nodes: int, request: pytest.FixtureRequest,
                         patch: pytest.MonkeyPatch) -> LocalCell:
    if _shared_cell(request.config) is not None:
        _fail_if_connected_elsewhere()
    elif places := _other_connections():
        pytest.fail(f"{places}: this holdfast.Cell was made before the fixture, and may use your "
                    f"real cell. Set {_AT_START} = true in pytest's configuration, or call "
                    "connect() after the fixture has started. In both cases, call it without "
                    "endpoints, so that it reads HOLDFAST_ENDPOINTS", pytrace=False)
    return _start_cell(nodes, patch, request.config)


def _has_default_endpoints(cell: Cell) -> bool:
    given, *_ = cell._settings
    return not given


def _fail_if_connected_elsewhere() -> None:
    if places := _other_connections():
        pytest.fail(f"{places}: this holdfast.Cell is not connected to a test cell, and may use "
                    "your real cell. Call connect() without endpoints, so that it reads "
                    "HOLDFAST_ENDPOINTS, or close the Cell before the next test", pytrace=False)


def _other_connections() -> str:
    """Lists FILE:LINE of each open Cell that isn't connected to a LocalCell."""
    from holdfast._runtime.exit import open_cells
    from holdfast.testing import _is_local

    def find() -> str:
        return ", ".join(sorted({cell._made_at for cell in open_cells()
                                 if not _is_local(cell._endpoints)}))

    if not find():
        return ""
    gc.collect()  # no test can use a Cell that only a reference cycle keeps open
    return find()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addini(_AT_START, "start one Holdfast cell before any test is imported", type="bool")


@pytest.hookimpl(hookwrapper=True)  # runs before the plugins that import the program
def pytest_load_initial_conftests(early_config: pytest.Config) -> Iterator[None]:
    pytest_configure(early_config)
    yield


def pytest_configure(config: pytest.Config) -> None:
    """Starts the shared cell. If a conftest.py loads this plugin, no earlier hook runs."""
    if config.getini(_AT_START) and _shared_cell(config) is None:
        _start_shared_cell(config)


def pytest_terminal_summary(terminalreporter: Any, config: pytest.Config) -> None:
    shared = _shared_cell(config)
    warnings = set() if shared is None else set(shared.warnings)
    for reports in terminalreporter.stats.values():
        for report in reports:
            for title, text in getattr(report, "sections", ()):
                if title.startswith("Captured holdfast "):
                    warnings.add(text)
    for warning in sorted(warnings):
        terminalreporter.line(warning, yellow=True)


@pytest.fixture
def holdfast_cell(request: pytest.FixtureRequest,
                  monkeypatch: pytest.MonkeyPatch) -> Iterator[LocalCell]:
    """A one-node LocalCell in $HOLDFAST_ENDPOINTS: new, or that of holdfast_cell_at_start."""
    shared = _shared_cell(request.config)
    if shared is None:
        with _start_cell_for_test(1, request, monkeypatch) as local:
            yield local
    else:
        _fail_if_connected_elsewhere()  # a fixture with a wider scope may have connected
        monkeypatch.setenv("HOLDFAST_ENDPOINTS", shared.local.endpoints)
        yield shared.local
        shared.local.start(1)  # the test may have killed or paused it
        shared.local.resume(1)


@pytest.fixture
def holdfast_cell3(request: pytest.FixtureRequest,
                   monkeypatch: pytest.MonkeyPatch) -> Iterator[LocalCell]:
    """A new holdfast.testing.LocalCell of three nodes. $HOLDFAST_ENDPOINTS names it."""
    with _start_cell_for_test(3, request, monkeypatch) as local:
        yield local
