"""Cells whose syncs take as long as a test says, by slow_disk.cc."""

import contextlib

from cell import Cell, preloading
from shell import Shell

FOR_EVER = 10**9


@contextlib.contextmanager
def cell_with_disks(nodes, *args):
    with Cell(nodes=nodes, args=args, start=False) as cell:
        for i, node in cell.nodes.items():
            node.env = {**preloading("tests/harness/libslow_disk.so"),
                        "SLOW_DISK": str(cell.directory / f"sync-{i}")}
        cell.start()
        with Shell(cell.endpoints) as shell:
            try:
                yield cell, shell, cell.wait_leader()
            finally:
                set_sync_ms(cell, cell.nodes, 0)


def set_sync_ms(cell, ids, ms):
    for i in ids:
        (cell.directory / f"sync-{i}").write_text(str(ms))
