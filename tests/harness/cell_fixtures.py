"""The fixtures of tests with real daemons. Every test has `cell`, `shell` and `ca`. A file that
wants another cell says so once, and its `shell` follows:

    cell = cell_fixture(nodes=1, scope="module")
"""

import pytest

from cell import Cell
from shell import Shell


def cell_fixture(scope="function", kind=Cell, **options):
    """A fixture of a cell that has a leader. The options are those of Cell."""
    @pytest.fixture(scope=scope)
    def with_a_leader():
        with kind(**options) as running:
            running.wait_leader(timeout=60)
            yield running
    return with_a_leader


@pytest.fixture
def cell():
    """Three daemons, just started."""
    with Cell(nodes=3) as running:
        yield running


@pytest.fixture
def shell(cell):
    with Shell(cell.endpoints) as opened:
        yield opened


@pytest.fixture
def ca(tmp_path):
    from secured import Ca  # needs the built Python package
    return Ca(tmp_path / "ca")
