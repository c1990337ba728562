"""Nodes with different --heartbeat and --election."""

from cell import Cell, wait_for


def test_status_warns_of_timers_that_do_not_fit():
    with Cell(3) as cell:
        cell.wait_leader()
        assert "timers" not in cell.lockctl("status").stdout
        cell.stop(3)
        cell.start(3, args=["--election", "3s"])
        wait_for(lambda: "timers don't fit" in cell.lockctl("status").stdout, "status warns")
        assert "--election 3000ms" in cell.lockctl("status").stdout
