"""A cell ends for its true heir and for nothing else, and a removed id ends whatever its disk."""

import shutil

import pytest

from cell import Cell, wait_for

EXIT_CONFIG = 78


def succeed(cell, *args):
    done = cell.lockctl(*args)
    assert done.returncode == 0, done.stderr


def start_restored(backup, spare, address):
    """Node 1 of `spare` becomes a new cell of one at this address."""
    node = spare.nodes[1]
    node.address = address
    succeed(spare, "snapshot", "restore", backup, "--data-dir", node.data_dir,
            "--cluster", f"1={address}")
    spare.start()
    spare.wait_leader()


@pytest.fixture
def spare():
    with Cell(1, start=False) as machine:
        yield machine


@pytest.mark.parametrize("verb, member", [("add", 4), ("update", 3)])
def test_a_test_restore_at_a_new_address_of_a_member_ends_nothing(spare, tmp_path, verb, member):
    with Cell(3) as cell:
        cell.wait_leader()
        succeed(cell, "snapshot", "save", tmp_path / "backup")
        start_restored(tmp_path / "backup", spare, spare.nodes[1].address)
        cell.change("member", verb, f"{member}={spare.nodes[1].address}")
        cell.stop(3)
        for is_restarted in (False, True):
            for i in (1, 2):
                if is_restarted:
                    cell.stop(i)
                    cell.start(i)
                cell.wait_logged(i, f"node {member} refuses this node")
            succeed(cell, "key", "put", "alive", "yes")
            assert cell.nodes[1].running and cell.nodes[2].running


def test_the_backup_of_a_replaced_node_makes_an_heir(spare, tmp_path):
    with Cell(3) as cell:
        cell.wait_leader()
        cell.change("leader", "transfer", 1)
        succeed(cell, "snapshot", "save", tmp_path / "backup")
        cell.join(4)
        cell.change("member", "replace", 1, f"4={cell.nodes[4].address}")
        cell.wait_exit(1)
        for i in (2, 3):
            wait_for(lambda i=i: any(line.get("node") == "4"
                                     for line in cell.nodes[i].logged("link to a node is up")),
                     f"node {i} reaches node 4")
        succeed(cell, "key", "put", "last", "word")
        for i in (2, 3, 4):
            cell.stop(i)
        start_restored(tmp_path / "backup", spare, cell.nodes[4].address)
        cell.start(2, 3)
        for i in (2, 3):
            assert cell.wait_exit(i) == EXIT_CONFIG
            assert cell.nodes[i].logged("must never serve again")


def test_a_removed_node_with_an_empty_directory_ends():
    with Cell(3) as cell:
        cell.wait_leader()
        cell.change("member", "remove", 3)
        cell.wait_exit(3)
        node = cell.nodes[3]
        for joins in (None, cell.nodes[1].address):
            shutil.rmtree(node.data_dir)
            node.joins = joins
            cell.start(3)
            assert cell.wait_exit(3) == EXIT_CONFIG
            assert node.logged("was removed from", since_start=True)
