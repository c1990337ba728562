"""Two cells where people believe in one: they are shown as two, and the older one ends."""

import json
import shutil

import pytest

from cell import FORCE_NOW, RESTORE_NOW, Cell, wait_for

REFUSED = 78


@pytest.fixture(name="cells")
def two_cells_of_one():
    """As when an old machine comes back beside the cell that was made of its own."""
    with Cell(nodes=1) as one, Cell(nodes=1) as other:
        one.wait_leader()
        other.wait_leader()
        yield one, other


def both(cells):
    return ",".join(cell.endpoints for cell in cells)


@pytest.mark.parametrize("verb", ["status", "members", "check"])
def test_two_cells_are_shown_as_two(cells, verb):
    """Both have a node 1: as one table, one of them would hide the other."""
    ids = {cell.status()["cell"] for cell in cells}
    assert len(ids) == 2
    done = cells[0].lockctl(verb, endpoints=both(cells))
    assert done.returncode == 1, done.stdout
    for cell in cells:
        assert cell.status()["cell"] in done.stdout
        assert cell.status()["cell"] in done.stderr
    assert "2 cells" in done.stderr


@pytest.mark.parametrize("verb, nodes", [("status", "nodes"), ("members", "members")])
def test_json_keeps_its_form_and_has_the_other_cell_beside(cells, verb, nodes):
    done = cells[0].lockctl("-o", "json", verb, endpoints=both(cells))
    assert done.returncode == 1
    said = json.loads(done.stdout)
    (other,) = said["otherCells"]
    assert len(said[nodes]) == len(other[nodes]) == 1
    assert {said["cell"], other["cell"]} == {cell.status()["cell"] for cell in cells}
    assert json.loads(done.stderr)["error"]["code"] == "conflict"


def test_a_wait_says_that_two_cells_keep_it_waiting(cells):
    done = cells[0].lockctl("-v", "run", "-w", "5s", "job", "--", "true", endpoints=both(cells))
    assert done.returncode == 69
    assert "waiting for it: the endpoints show two cells" in done.stderr


def test_one_cell_has_no_others(cells):
    said = cells[0].lockctl("-o", "json", "status")
    assert said.returncode == 0 and "otherCells" not in json.loads(said.stdout)


# -- the old cell and the one that was made of it ----------------------------------------------

@pytest.fixture(name="cell")
def cell_of_three():
    with Cell(nodes=3) as cell:
        cell.wait_leader()
        cell.wait_caught_up()
        yield cell


def force(cell, i, *args):
    cell.nodes[i].clear_log()
    cell.start(i, args=[*FORCE_NOW, *args])


def check_has_ended(cell, i):
    """Now, and at every later start."""
    for _ in range(2):
        assert cell.wait_exit(i) == REFUSED
        assert cell.nodes[i].logged("has ended")
        cell.nodes[i].clear_log()
        cell.start(i)
    assert cell.wait_exit(i) == REFUSED


def test_a_majority_that_was_left_behind_stops_when_it_meets_the_forced_cell(cell):
    for i in cell.nodes:
        cell.kill(i)
    force(cell, 1)
    cell.wait_logged(1, "leading")
    forced = cell.status(1)["cell"]
    cell.start(2, 3)
    for i in (2, 3):
        check_has_ended(cell, i)
    assert cell.status(1)["cell"] == forced
    assert cell.lockctl("run", "x", "--", "true", endpoints=cell.nodes[1].address).returncode == 0


def backup(cell, tmp_path):
    assert cell.lockctl("snapshot", "save", tmp_path / "cell.hf").returncode == 0


def restore(cell, tmp_path, name, *ids, cluster=None):
    """Founds a new cell of the backup, and puts the directories of these nodes in place."""
    done = cell.lockctl(*RESTORE_NOW, tmp_path / "cell.hf", "--data-dir", tmp_path / name,
                        "--cluster", cluster or cell.founders)
    assert done.returncode == 0, done.stderr
    for i in ids:
        shutil.rmtree(cell.nodes[i].data_dir)
        (tmp_path / name / str(i)).rename(cell.nodes[i].data_dir)
        cell.nodes[i].clear_log()


def test_a_node_that_was_left_behind_stops_when_it_meets_the_restored_cell(cell, tmp_path):
    backup(cell, tmp_path)
    for i in cell.nodes:
        cell.stop(i)
    restore(cell, tmp_path, "new", 1, 2)
    cell.start()
    check_has_ended(cell, 3)
    assert cell.wait_leader() in (1, 2)


def test_a_backup_that_was_restored_on_each_machine_makes_one_cell_at_most(cell, tmp_path):
    backup(cell, tmp_path)
    for i in cell.nodes:
        cell.stop(i)
    for i in cell.nodes:
        restore(cell, tmp_path, f"on machine {i}", i)
    cell.start()
    for i in cell.nodes:
        cell.wait_logged(i, "restore it once")
    assert cell.leader() is None
    # As they say: once, and each node its directory of that one restore.
    for i in cell.nodes:
        cell.stop(i)
    restore(cell, tmp_path, "once", 1, 2, 3)
    cell.start()
    cell.wait_leader()
    wait_for(lambda: len(cell.members() or {}) == 3, "a cell of three")


def test_a_copy_that_is_restored_elsewhere_ends_nothing(cell, tmp_path):
    """As when somebody tries whether a backup is any good, with the old list at hand."""
    backup(cell, tmp_path)
    with Cell(nodes=3, start=False) as copy:
        restore(copy, tmp_path, "copy")
        for i, node in copy.nodes.items():
            (tmp_path / "copy" / str(i)).rename(node.data_dir)
        copy.start()
        copy.wait_leader()
        leader = cell.wait_leader()
        assert cell.lockctl("run", "x", "--", "true").returncode == 0
        assert cell.leader() == leader and all(node.running for node in cell.nodes.values())


# -- --force-new-cell --------------------------------------------------------------------------

def test_a_node_that_answers_is_not_left_behind(cell):
    """One of the two others alone has no majority, but would get one when the third comes back."""
    cell.kill(1)
    cell.kill(2)
    force(cell, 1)
    assert cell.wait_exit(1) == REFUSED
    assert cell.nodes[1].logged("node 3 isn't lost")
    # As it says:
    cell.stop(3)
    force(cell, 1)
    cell.wait_logged(1, "leading")


def test_a_node_whose_name_cannot_be_looked_up_is_not_lost(cell):
    """It may be the name server that is."""
    assert cell.lockctl("member", "update", "2=lost.invalid:7420").returncode == 0
    for i in cell.nodes:
        cell.kill(i)
    force(cell, 1)
    assert cell.wait_exit(1, timeout=60) == REFUSED
    assert cell.nodes[1].logged("add --lost 2")
    force(cell, 1, "--lost", "2")
    cell.wait_logged(1, "leading", timeout=60)
