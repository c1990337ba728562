"""What a message tells people to do works when they do it.

Here is the advice for directories, versions and backups. That for a disk that is lost is followed
in membership_test.py, for an older version in upgrade_test.py, for two cells in two_cells_test.py
and first_start_test.py; and the manual's procedures in procedures_test.py.
"""

import json
import os
import re
import shutil
import sqlite3

import pytest

from cell import FORCE_NOW, RESTORE_NOW, ROOT, Cell

OLDER = "tests/harness/older_holdfastd"
REFUSED = 78


@pytest.fixture(name="cell")
def cell_of_one():
    """With a key in it, which must still be there when all is done as it was said."""
    with Cell(nodes=1) as cell:
        cell.wait_leader()
        assert cell.lockctl("key", "put", "kept", "value").returncode == 0
        assert cell.stop(1) == 0
        cell.nodes[1].clear_log()
        yield cell


def refused(cell, advice, *args, i=1):
    cell.nodes[i].clear_log()
    cell.start(i, args=args)
    assert cell.wait_exit(i) == REFUSED
    assert cell.nodes[i].logged(advice), cell.nodes[i].log()
    cell.nodes[i].clear_log()


def works(cell, *args):
    cell.start(1, args=args)
    cell.wait_logged(1, "leading")
    assert json.loads(cell.lockctl("-o", "json", "key", "get", "kept").stdout)["value"] == "value"


@pytest.mark.parametrize("name", ["log.db", "state.db"])
def test_start_the_version_that_wrote_it(cell, name):
    """A later one made this directory: what can't read it must leave it as it is."""
    path = cell.nodes[1].data_dir / name
    with sqlite3.connect(path) as database:
        (known,) = database.execute("PRAGMA user_version").fetchone()
        database.execute(f"PRAGMA user_version = {known + 90}")
    database.close()
    refused(cell, "start the version of holdfastd that wrote it")
    with sqlite3.connect(path) as database:
        database.execute(f"PRAGMA user_version = {known}")
    database.close()
    works(cell)


def test_put_back_what_was_moved_away(cell):
    path = cell.nodes[1].data_dir / "state.db"
    aside = path.with_name("elsewhere")
    path.rename(aside)
    refused(cell, "put it back if it was moved away")
    aside.rename(path)
    works(cell)


def test_give_the_node_a_directory_of_its_own(cell, tmp_path):
    """Another program's file has the name of ours."""
    mine = cell.nodes[1].data_dir
    cell.nodes[1].data_dir = tmp_path / "used"
    (tmp_path / "used").mkdir()
    (tmp_path / "used" / "log.db").write_text("my diary\n" * 100)
    refused(cell, "a directory of its own (--data-dir)")
    cell.nodes[1].data_dir = mine
    works(cell)


def test_one_node_has_one_directory_and_one_process(cell):
    cell.start(1)
    cell.wait_logged(1, "leading")
    first = cell.nodes[1].process
    cell.nodes[1].process = None
    cell.start(1)
    assert cell.wait_exit(1) == 74
    assert cell.nodes[1].logged(f"is in use by process {first.pid}")
    first.terminate()
    first.wait()
    cell.nodes[1].clear_log()
    works(cell)


@pytest.mark.parametrize("advice", ["Start it without --force-new-cell", "Start the node without"])
def test_start_it_without_force(cell, advice):
    """Nothing is lost, or there was nothing yet."""
    if advice == "Start the node without":
        cell.wipe(1)
    refused(cell, advice, "--force-new-cell")
    cell.start(1)
    cell.wait_logged(1, "leading")


def test_start_it_without_giving_up():
    with Cell(nodes=3) as cell:
        cell.wait_leader()
        cell.stop(1)
        refused(cell, "Start it without --give-up-cell", "--give-up-cell")
        cell.start(1)
        cell.wait_caught_up()


def test_give_each_node_the_directory_that_is_its_own():
    with Cell(nodes=3) as cell:
        cell.wait_leader()
        cell.wait_caught_up()
        for i in (1, 2):
            cell.stop(i)
        one, two = cell.nodes[1], cell.nodes[2]
        one.data_dir, two.data_dir = two.data_dir, one.data_dir
        refused(cell, "give each node the directory that is its own")
        one.data_dir, two.data_dir = two.data_dir, one.data_dir
        cell.start(1, 2)
        cell.wait_caught_up()


def test_force_with_the_version_that_the_cell_needs():
    with Cell(nodes=3) as cell:
        cell.wait_leader()
        cell.wait_caught_up()
        for i in cell.nodes:
            cell.kill(i)
        cell.nodes[1].program = OLDER
        refused(cell, "use the version of holdfastd that wrote it", "--force-new-cell")
        cell.nodes[1].program = "daemon/holdfastd"
        cell.start(1, args=FORCE_NOW)
        cell.wait_logged(1, "leading")


def test_an_id_that_was_removed_takes_another_one():
    with Cell(nodes=3) as cell:
        cell.wait_leader()
        cell.join(4)
        cell.wait_learner(4)
        cell.change("member", "remove", 4)
        assert cell.wait_exit(4) == REFUSED
        cell.wipe(4)
        cell.nodes[4].clear_log()
        cell.start(4)
        cell.wait_logged(4, "Take another one, with an empty data directory")
        cell.kill(4)
        cell.wipe(4)
        cell.join(5)
        cell.wait_learner(5)


def test_another_backup_or_the_record_of_a_node_that_is_left(cell, tmp_path):
    """A damaged backup, when there is no cell left of which to save another one."""
    cell.start(1)
    cell.wait_logged(1, "leading")
    damaged = tmp_path / "cell.hf"
    assert cell.lockctl("snapshot", "save", damaged).returncode == 0
    damaged.write_bytes(damaged.read_bytes().replace(b"kept", b"kepd"))
    cell.kill(1)
    done = cell.lockctl(*RESTORE_NOW, damaged, "--data-dir", tmp_path / "new")
    assert done.returncode == REFUSED and "state.db in its data directory" in done.stderr
    record = cell.nodes[1].data_dir / "state.db"
    done = cell.lockctl(*RESTORE_NOW, record, "--data-dir", tmp_path / "new",
                        "--cluster", cell.founders)
    assert done.returncode == 0, done.stderr
    cell.nodes[1].data_dir = tmp_path / "new"
    cell.nodes[1].clear_log()
    works(cell)


def test_what_an_interrupted_restore_left_is_removed(cell, tmp_path):
    cell.start(1)
    cell.wait_logged(1, "leading")
    backup, to = tmp_path / "cell.hf", tmp_path / "new"
    assert cell.lockctl("snapshot", "save", backup).returncode == 0
    left = tmp_path / "new.restoring"
    left.mkdir()
    done = cell.lockctl(*RESTORE_NOW, backup, "--data-dir", to)
    assert done.returncode == REFUSED and "remove it" in done.stderr
    shutil.rmtree(left)
    assert cell.lockctl(*RESTORE_NOW, backup, "--data-dir", to).returncode == 0


@pytest.mark.needs("other users")
def test_a_directory_that_its_user_owns(cell):
    """It was made by root, as when the daemon was tried by hand."""
    cell.directory.chmod(0o755)
    cell.nodes[1].enter = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]
    cell.start(1)
    assert cell.wait_exit(1) == 74
    assert cell.nodes[1].logged("a directory that its user owns")
    cell.nodes[1].clear_log()
    data = cell.nodes[1].data_dir
    for path in (data, *data.iterdir()):
        os.chown(path, 65534, 65534)
    works(cell)


def test_messages_name_pages_of_the_manual_without_a_path():
    strings = "\n".join(text for part in ("bindings/cli", "bindings/cpp/src", "daemon", "rpc")
                        for pattern in ("*.cc", "*.h") for source in (ROOT / part).rglob(pattern)
                        for text in re.findall(r'".*"', source.read_text("utf-8")))
    assert re.findall(r"/\S+\.md|/usr/share/doc", strings) == []
    pages = set(re.findall(r"[\w-]+\.md\b", strings))
    assert "membership.md" in pages and pages <= set(os.listdir(ROOT / "docs"))
