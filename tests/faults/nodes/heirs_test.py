"""A cell ends for its true heir and for nothing else, and a removed id ends whatever its disk."""

import shutil

import pytest

from cell import RESTORE_NOW, Cell, wait_for
from secured import Ca, SecuredCell

EXIT_CONFIG = 78


def succeed(cell, *args):
    done = cell.lockctl(*args)
    assert done.returncode == 0, done.stderr


def start_restored(backup, spare, address):
    """Node 1 of `spare` becomes a new cell of one at this address."""
    node = spare.nodes[1]
    node.address = address
    succeed(spare, *RESTORE_NOW, backup, "--data-dir", node.data_dir,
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


def restore_for_node_3(cell, folder, is_alone=False):
    """Node 3 has lost its disk, and gets a directory from a backup."""
    node = cell.nodes[3]
    succeed(cell, "snapshot", "save", folder / "backup")
    cell.kill(3)
    cell.wipe(3)
    succeed(cell, "key", "put", "since", "the backup")
    succeed(cell, *RESTORE_NOW, folder / "backup", "--data-dir", folder / "new",
            "--cluster", f"3={node.address}" if is_alone else cell.founders)
    shutil.move(folder / "new" if is_alone else folder / "new/3", node.data_dir)


@pytest.mark.parametrize("mode, is_alone", [("off", False), ("required", True)])
def test_a_restore_for_one_dead_node_is_refused_while_its_cell_serves(tmp_path, mode, is_alone):
    """As a cell of one it knows no other address, and would lead at once."""
    with SecuredCell(Ca(tmp_path), mode) as cell:
        restore_for_node_3(cell, tmp_path, is_alone)
        node = cell.nodes[3]
        command = [f"3={node.address}" if is_alone and word == cell.founders else word
                   for word in node.process.args]
        for _ in range(2 if is_alone else 1):
            node.spawn(command, cell.env)
            assert cell.wait_exit(3) == EXIT_CONFIG
            assert node.logged("still serves", since_start=True)
        assert node.logged("lockctl member replace 3")
        cell.join(4)
        cell.change("member", "replace", 3, f"4={cell.nodes[4].address}")
        assert cell.lockctl("key", "get", "since").stdout.strip() == "the backup"


def test_a_restored_cell_that_never_led_is_no_heir(cell, tmp_path):
    cell.wait_leader()
    restore_for_node_3(cell, tmp_path)
    for i in (1, 2):
        cell.stop(i)
    cell.start(3)
    cell.wait_logged(3, "listening")
    cell.start(1, 2)
    for i in (1, 2):
        cell.wait_logged(i, "node 3 refuses this node")
    old = f"{cell.nodes[1].address},{cell.nodes[2].address}"
    assert cell.lockctl("key", "get", "since", endpoints=old).stdout.strip() == "the backup"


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
