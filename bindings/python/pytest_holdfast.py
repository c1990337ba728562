"""pytest's fixtures for programs that use Holdfast. pytest finds them by an entry point.

This module is outside the package because every run of pytest imports it: only the tests that ask
for a cell load Holdfast.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from holdfast.testing import LocalCell


def _cell(nodes: int, monkeypatch: pytest.MonkeyPatch) -> Iterator[LocalCell]:
    from holdfast.testing import LocalCell

    with LocalCell(nodes) as cell:
        monkeypatch.setenv("HOLDFAST_ENDPOINTS", cell.endpoints)
        yield cell


@pytest.fixture
def holdfast_cell(monkeypatch: pytest.MonkeyPatch) -> Iterator[LocalCell]:
    """A new holdfast.testing.LocalCell of one node. $HOLDFAST_ENDPOINTS names it."""
    yield from _cell(1, monkeypatch)


@pytest.fixture
def holdfast_cell3(monkeypatch: pytest.MonkeyPatch) -> Iterator[LocalCell]:
    """A new holdfast.testing.LocalCell of three nodes. $HOLDFAST_ENDPOINTS names it."""
    yield from _cell(3, monkeypatch)
