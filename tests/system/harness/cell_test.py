"""What the tests' Cell says of a cell is true now, and not only of processes that have ended."""

import pytest

from cell import Cell, wait_for

# A daemon that is as slow to start as the test likes.
STOPPED_AT_FIRST = ["sh", "-c", 'kill -STOP $$; exec "$@"', "sh"]


def test_a_node_that_starts_again_has_said_nothing_yet():
    with Cell(nodes=1) as cell:
        cell.wait_leader()
        cell.kill(1)
        cell.nodes[1].enter = STOPPED_AT_FIRST
        cell.start(1)
        assert cell.leader() is None
        with pytest.raises(AssertionError, match="never said"):
            cell.wait_logged(1, "leading", timeout=0)
        wait_for(lambda: cell.resume(1) or cell.leader(), "it leads again")
        assert len(cell.wait_logged(1, "leading")) == 1
        assert len(cell.nodes[1].logged("leading")) == 2


def test_a_cell_that_is_not_founded_has_no_members():
    with Cell(nodes=3, start=False) as cell:
        cell.start(1)
        wait_for(lambda: cell.lockctl("members").returncode == 0, "node 1 answers")
        assert cell.members() is None
        cell.start()
        assert sorted(wait_for(cell.members, "it is founded")) == [1, 2, 3]
