"""What people and full disks do to a data directory: files that are replaced, removed or copied in
part, media that can't be written, and no room left.
"""

import concurrent.futures
import contextlib
import itertools
import json
import re
import shutil
import sqlite3
import subprocess
import time

import pytest

import guardian
from cell import RESTORE_NOW, Cell, binary, wait_for
from faults import fill, small_disk

AS_ROOT = pytest.mark.needs("mounts")
WRONG_DIRECTORY = 78
LIMIT = 73


def put(cell, key, value="v"):
    return cell.lockctl("key", "put", key, value)


def get(cell, key):
    return cell.lockctl("key", "get", key).stdout.strip()


def wait_recorded(cell):
    def recorded():
        node = cell.node_status(1)
        return node and node["recorded"] == node["applied"]
    wait_for(recorded, "not all is recorded")


def replace_directory(directory):
    copy = directory.with_name("copy")
    shutil.copytree(directory, copy, ignore=shutil.ignore_patterns("*.sock"))
    shutil.rmtree(directory)
    copy.rename(directory)


def replace_log(directory):
    shutil.copy(directory / "log.db", directory / "other")
    (directory / "other").rename(directory / "log.db")


def remove_record(directory):
    next(directory.glob("state*.db")).unlink()


@pytest.mark.parametrize("act", [replace_directory, replace_log, remove_record])
def test_a_directory_that_is_replaced_under_a_daemon_ends_it_within_a_second(cell, act):
    """What it acknowledged from then on would be gone with its next start."""
    leader = cell.wait_leader()
    node = cell.nodes[leader]
    wait_for((node.data_dir / "reserve").exists, "it makes the last of its files")
    act(node.data_dir)
    begun = time.monotonic()
    assert cell.wait_exit(leader) == WRONG_DIRECTORY
    assert time.monotonic() - begun < 3  # the machine may be busy
    assert node.logged("the data directory isn't the one that this node opened")
    assert put(cell, "the others", "go on").returncode == 0


def test_a_wal_that_is_missing_is_not_passed_over(cell):
    """SQLite has it for an empty one, and an acknowledged key would be gone without a word."""
    leader = cell.wait_leader()
    away, other = (i for i in cell.nodes if i != leader)
    cell.kill(away)
    assert put(cell, "k", "acknowledged").returncode == 0
    cell.kill(leader)
    cell.kill(other)
    for wal in cell.nodes[other].data_dir.glob("*-wal"):
        wal.unlink()
    for node in cell.nodes.values():
        node.clear_log()
    cell.start()
    assert cell.wait_exit(other) == WRONG_DIRECTORY
    assert cell.nodes[other].logged("log.db-wal: is missing")
    wait_for(lambda: get(cell, "k") == "acknowledged", "the key is gone", 20)


def test_the_record_of_a_cell_of_one_that_lost_its_log_goes_on_as_it_says(tmp_path):
    """The message tells how; this does it."""
    with Cell(nodes=1, directory=tmp_path) as cell:
        cell.wait_leader()
        assert put(cell, "a", "old").returncode == 0
        wait_recorded(cell)
        assert cell.stop(1) == 0
        cell.start(1)
        cell.wait_leader()
        assert put(cell, "b", "new").returncode == 0
        cell.kill(1)
        node = cell.nodes[1]
        (node.data_dir / "log.db-wal").unlink()
        node.clear_log()
        cell.start(1)
        assert cell.wait_exit(1) == WRONG_DIRECTORY
        assert node.logged("found a new cell of what")
        record = next(node.data_dir.glob("state*.db"))
        made = cell.lockctl(*RESTORE_NOW, record, "--data-dir", tmp_path / "new",
                            "--cluster", cell.founders)
        assert made.returncode == 0, made.stderr
        shutil.rmtree(node.data_dir)
        (tmp_path / "new").rename(node.data_dir)
        node.clear_log()
        cell.start(1)
        cell.wait_leader()
        assert get(cell, "a") == "old"


def test_a_stopped_directory_moves_with_its_databases_alone(tmp_path):
    with Cell(nodes=1, directory=tmp_path) as cell:
        cell.wait_leader()
        assert put(cell, "k").returncode == 0
        assert cell.stop(1) == 0
        directory = cell.nodes[1].data_dir
        directory.rename(tmp_path / "old")
        directory.mkdir(mode=0o700)
        for database in (tmp_path / "old").glob("*.db"):
            shutil.copy(database, directory)
        cell.start(1)
        cell.wait_leader()
        assert get(cell, "k") == "v"


def test_an_operators_copy_beside_the_record_stays(tmp_path):
    with Cell(nodes=1, directory=tmp_path) as cell:
        cell.wait_leader()
        assert cell.stop(1) == 0
        directory = cell.nodes[1].data_dir
        shutil.copy(directory / "state.db", directory / "state-20261222.db")
        cell.start(1)
        cell.wait_leader()
        assert (directory / "state-20261222.db").exists()


@contextlib.contextmanager
def read_only(path):
    with guardian.undone_by(["umount", "-l", path], do=["mount", "--bind", path, path]):
        subprocess.run(["mount", "-o", "remount,ro,bind", str(path)], check=True)
        yield


@AS_ROOT
def test_backups_and_left_records_are_read_where_nothing_can_be_written_as_root(tmp_path):
    with Cell(nodes=1, directory=tmp_path / "cell") as cell:
        cell.wait_leader()
        for i in range(5):
            assert put(cell, f"k{i}").returncode == 0
        medium = tmp_path / "medium"
        medium.mkdir()
        assert cell.lockctl("snapshot", "save", medium / "backup").returncode == 0
        wait_recorded(cell)
        cell.kill(1)
        shutil.copytree(cell.nodes[1].data_dir, medium / "left")
        record = next((medium / "left").glob("state*.db"))
        with read_only(medium):
            for path in (medium / "backup", record):
                done = cell.lockctl("-o", "json", "snapshot", "inspect", path)
                assert done.returncode == 0, done.stderr
                assert int(json.loads(done.stdout)["revision"]) > 5
            with contextlib.closing(sqlite3.connect(f"file:{medium}/backup?mode=ro",
                                                    uri=True)) as backup:
                assert backup.execute("SELECT count(*) FROM key").fetchone() == (5,)
            made = cell.lockctl(*RESTORE_NOW, record, "--data-dir", tmp_path / "new",
                                "--cluster", cell.founders)
            assert made.returncode == 0, made.stderr


def test_a_start_waits_for_a_reader_that_has_the_record_locked(tmp_path):
    with Cell(nodes=1, directory=tmp_path) as cell:
        cell.wait_leader()
        cell.kill(1)
        with contextlib.closing(sqlite3.connect(cell.nodes[1].data_dir / "state.db")) as reader:
            reader.execute("PRAGMA locking_mode=EXCLUSIVE")
            reader.execute("SELECT count(*) FROM key").fetchone()
            cell.start(1)
            cell.wait_logged(1, "starting")
            time.sleep(1)  # for how long the reader keeps it
        cell.wait_leader()


def test_an_open_reader_doesnt_stop_a_backup(tmp_path):
    with Cell(nodes=1, directory=tmp_path) as cell:
        cell.wait_leader()
        assert put(cell, "a").returncode == 0
        record = next(cell.nodes[1].data_dir.glob("state*.db"))
        wait_recorded(cell)
        with contextlib.closing(sqlite3.connect(record)) as reader:
            reader.execute("BEGIN")
            reader.execute("SELECT count(*) FROM key").fetchone()
            assert put(cell, "b").returncode == 0
            done = cell.lockctl("-o", "json", "snapshot", "save", tmp_path / "backup")
            assert done.returncode == 0, done.stderr
        with contextlib.closing(sqlite3.connect(tmp_path / "backup")) as backup:
            assert backup.execute("SELECT count(*) FROM key").fetchone() == (2,)


@AS_ROOT
def test_what_grows_is_refused_before_the_disk_is_full_as_root(tmp_path):
    """And what ends or goes on isn't. With room again all is as before."""
    with small_disk(tmp_path / "1", "48m"), Cell(nodes=1, directory=tmp_path) as cell:
        cell.wait_leader()
        node = cell.nodes[1]
        held = json.loads(cell.lockctl("-o", "json", "acquire", "held", "--ttl", "1h").stdout)
        fill(tmp_path / "1" / "filler", leave=5_000_000)
        cell.wait_logged(1, "nothing can be added")
        refused = put(cell, "k")
        assert refused.returncode == LIMIT, refused
        assert "nearly full" in refused.stderr and "locks can be released" in refused.stderr
        assert "nearly full" in cell.lockctl("status").stdout
        for _ in range(20):
            assert cell.lockctl("lease", "renew", held["lease"]).returncode == 0
        assert cell.lockctl("release", "held", "--lease", held["lease"], "--token",
                            held["token"]).returncode == 0
        assert cell.lockctl("acquire", "held").returncode == LIMIT
        assert node.running
        (tmp_path / "1" / "filler").unlink()
        cell.wait_logged(1, "there is room on the disk again")
        assert put(cell, "k").returncode == 0


@AS_ROOT
def test_three_equal_disks_that_fill_up_don_t_end_a_cell_as_root(tmp_path):
    with contextlib.ExitStack() as disks:
        for i in (1, 2, 3):
            disks.enter_context(small_disk(tmp_path / str(i), "48m"))
        with Cell(nodes=3, directory=tmp_path) as cell:
            cell.wait_leader()
            held = json.loads(cell.lockctl("-o", "json", "acquire", "held", "--ttl", "1h").stdout)
            # As many at a time as a busy cell has.
            command = "for i in $(seq 400); do head -c 60000 /dev/zero | tr '\\0' x | " \
                      '"$@" key put "filler/$0/$i" || exit; done'
            lockctl = [str(binary("bindings/cli/lockctl")), "--endpoints", cell.endpoints]
            writers = [subprocess.Popen(["sh", "-c", command, str(n), *lockctl],
                                        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
                       for n in range(8)]
            assert [writer.wait(120) for writer in writers] == [LIMIT] * 8
            time.sleep(2)  # what was accepted comes to state.db
            assert [node.running for node in cell.nodes.values()] == [True] * 3
            assert cell.lockctl("lease", "renew", held["lease"]).returncode == 0
            assert cell.lockctl("release", "held", "--lease", held["lease"], "--token",
                                held["token"]).returncode == 0


def put_large_values(cell, prefix):
    """Transactions of the largest values, four at a time, until they are refused."""
    def write(writer):
        for i in range(500):
            puts = [["put", f"{prefix}/{writer}/{i}/{k}", "x" * 65_536] for k in range(7)]
            done = cell.lockctl("txn", input=json.dumps({"then": puts}))
            if done.returncode != 0:
                return done.returncode
        raise AssertionError("the disk never fills up")
    with concurrent.futures.ThreadPoolExecutor(4) as writers:
        assert list(writers.map(write, range(4))) == [LIMIT] * 4


def is_full_at_rest(cell):
    """And not only by what is still to be written, which a restart forgets."""
    wait_recorded(cell)
    assert cell.stop(1) == 0
    cell.start(1)
    cell.wait_leader()
    return put(cell, "k").returncode == LIMIT


@AS_ROOT
def test_the_largest_values_end_no_node_and_deleting_them_makes_room_as_root(tmp_path):
    with small_disk(tmp_path / "1", "64m"), Cell(nodes=1, directory=tmp_path) as cell:
        cell.wait_leader()
        assert "fills up" not in cell.lockctl("status").stdout
        for burst in itertools.count():
            put_large_values(cell, f"big/{burst}")
            if is_full_at_rest(cell):
                break
        keys = cell.lockctl("sql", "-o", "json", "SELECT key FROM key WHERE key LIKE 'big/%'")
        names = re.findall(r"big/[\d/]+", keys.stdout)
        assert len(names) > 100
        for i in range(0, len(names), 128):
            deletes = json.dumps({"then": [["delete", name] for name in names[i:i + 128]]})
            assert cell.lockctl("txn", input=deletes).returncode == 0
        wait_for(lambda: put(cell, "k").returncode == 0, "it stays nearly full", interval=0.2)


@AS_ROOT
def test_a_leader_whose_disk_alone_fills_up_hands_over_as_root(tmp_path):
    with small_disk(tmp_path / "1", "48m"), Cell(nodes=3, directory=tmp_path) as cell:
        cell.wait_leader()
        if cell.leader() != 1:
            cell.change("leader", "transfer", "1")
            wait_for(lambda: cell.leader() == 1, "it doesn't lead")
        fill(tmp_path / "1" / "filler", leave=5_000_000)
        wait_for(lambda: cell.leader() in (2, 3), "nobody takes over")
        assert put(cell, "k").returncode == 0


@AS_ROOT
def test_no_change_of_voters_makes_the_quorum_need_a_full_disk_as_root(tmp_path):
    def refusal(*change):
        done = cell.lockctl("member", *change, timeout=90)
        assert done.returncode == 1, done.stderr
        assert put(cell, "k").returncode == 0
        return done.stderr

    with (small_disk(tmp_path / "3", "48m"), small_disk(tmp_path / "4", "48m"),
          Cell(nodes=3, directory=tmp_path) as cell):
        cell.wait_leader()
        cell.join(4)
        cell.wait_learner(4)
        cell.change("leader", "transfer", "1")
        for i in (4, 3):
            fill(tmp_path / str(i) / "filler", leave=5_000_000)
            wait_for(lambda i=i: f"node {i} has a disk that is nearly full"
                     in cell.lockctl("status").stdout, "the node notices")
        # A restarted leader has no report from before the disks filled up.
        cell.stop(1)
        cell.start(1)
        cell.wait_caught_up()
        cell.change("leader", "transfer", "1")

        assert "nearly full (node 3)" in refusal("remove", 2)
        assert "nearly full (node 3, node 4)" in refusal("promote", 4)

        cell.join(5)
        cell.change("member", "replace", 3, f"5={cell.nodes[5].address}")
        assert put(cell, "k").returncode == 0
