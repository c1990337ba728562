"""Daemons and a program, each a process of its own, under load and through a change of leaders: for
the builds with sanitizers, whose reports end a process or are lines in its log."""

from cell import Cell
from load import Load


def test_daemons_and_a_client_program_are_clean():
    with Cell(nodes=3) as cell:
        cell.wait_leader(timeout=60)
        with Load(cell, processes=1, ttl_ms=10_000) as load:
            load.wait_grants(100, timeout=60)
            leader = cell.wait_leader(timeout=60)
            assert cell.stop(leader, timeout=60) == 0
            load.wait_grants(100, timeout=60)
            cell.start(leader)
            cell.wait_logged(leader, "the link to a node is up", timeout=60)
            load.wait_grants(100, timeout=60)
            load.finish()
        for i in cell.nodes:
            assert cell.stop(i, timeout=60) == 0
            assert not cell.nodes[i].errors()
