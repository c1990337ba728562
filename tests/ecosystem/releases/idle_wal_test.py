"""The previous release opens a log whose WAL was begun while the node was idle."""

import struct

import pytest

from cell import Cell, wait_for
from released import PREVIOUS, build_of, start_at_previous_level

IDLE_CHECKPOINT_FRAMES = 512  # 2 MiB


def frames_in_wal(node):
    """By the mark file, which begins with the WAL's salt and its length."""
    return struct.unpack_from("=QQ", (node.data_dir / "log.db-mark").read_bytes())[1]


def put_until_a_wal_is_begun(cell):
    """Returns the last value. The WAL then has one frame, with its number."""
    for number in range(1000):
        value = f"{number:05}" * 12_000
        cell.lockctl("key", "put", "last", value).check_returncode()
        wait_for(lambda: frames_in_wal(cell.nodes[1]) < IDLE_CHECKPOINT_FRAMES, "a new WAL")
        if frames_in_wal(cell.nodes[1]) == 1:
            return value
    raise AssertionError("no WAL was begun after a put")


@pytest.mark.parametrize("ending", ["kill", "stop"])
def test_the_previous_release_continues_from_a_begun_wal_and_this_one_after_it(ending):
    with Cell(nodes=1, start=False) as cell:
        node = cell.nodes[1]
        start_at_previous_level(cell)
        value = put_until_a_wal_is_begun(cell)
        for program in build_of(PREVIOUS) / "daemon/holdfastd", node.program:
            getattr(cell, ending)(1)
            node.program = program
            cell.start(1)
            cell.wait_leader()
            assert cell.lockctl("key", "get", "last").stdout.strip() == value
            value = str(program)
            cell.lockctl("key", "put", "last", value).check_returncode()
            cell.lockctl("check", "--deep").check_returncode()
