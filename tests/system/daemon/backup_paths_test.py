"""What a backup is saved to and restored from: links, streams, volumes and data directories."""

import bz2
import fcntl
import gzip
import json
import lzma
import os
import shutil
import sqlite3
import subprocess

import pytest

from cell import Cell, binary

REFUSED = 78
RESTORE = "lockctl snapshot restore --longest-ttl 0s"


@pytest.fixture(name="one", scope="module")
def fixture_one():
    with Cell(nodes=1) as cell:
        cell.wait_leader()
        assert cell.lockctl("key", "put", "k", "v").returncode == 0
        yield cell


@pytest.fixture(name="shell")
def fixture_shell(one, tmp_path):
    """Runs a script in the test's directory. It must leave no temporary file."""
    (tmp_path / "tmp").mkdir()
    env = {**os.environ, "HOLDFAST_ENDPOINTS": one.endpoints, "TMPDIR": str(tmp_path / "tmp"),
           "PATH": f"{binary('bindings/cli/lockctl').parent}:{os.environ['PATH']}"}

    def run(script, status=0):
        done = subprocess.run(["bash", "-e", "-o", "pipefail", "-c", script], cwd=tmp_path, env=env,
                              capture_output=True, text=True, timeout=120, check=False)
        assert done.returncode == status, done.stderr
        assert not [*tmp_path.rglob(".lockctl-*")]
        return done
    return run


def keys_in(path):
    (record,) = path.glob("state*.db") if path.is_dir() else [path]
    database = sqlite3.connect(record)
    keys = database.execute("SELECT count(*) FROM key").fetchone()[0]
    database.close()
    return keys


@pytest.mark.parametrize("script", [
    "lockctl snapshot save - | cat >got",
    "lockctl -o json snapshot save - >got",
    "ln -s /proc/self/fd/1 out; lockctl snapshot save out | cat >got; test -L out",
    "ln -s /proc/self/fd/1 out; lockctl snapshot save out >got; test -L out",
    "mkfifo pipe; cat pipe >got & lockctl snapshot save pipe; wait; test -p pipe",
    "mkdir d; ln -s ../got d/latest; lockctl snapshot save d/latest; test -L d/latest",
])
def test_a_backup_is_written_through(shell, tmp_path, script):
    shell(script)
    told = json.loads(shell("cat got | lockctl -o json snapshot inspect -").stdout)
    assert int(told["bytes"]) == (tmp_path / "got").stat().st_size
    assert keys_in(tmp_path / "got") == 1


@pytest.mark.parametrize("tool, module", [("gzip", gzip), ("bzip2", bz2), ("xz", lzma)])
def test_a_compressed_backup_is_not_called_damaged(shell, tmp_path, tool, module):
    shell("lockctl snapshot save cell.hf")
    for name in "packed", "a;b":
        (tmp_path / name).write_bytes(module.compress((tmp_path / "cell.hf").read_bytes()))
    for typed, file in [("inspect packed", "packed"), ("inspect - <packed", "FILE"),
                        ("inspect 'a;b'", "FILE"), ("restore packed --data-dir new", "packed")]:
        said = shell(f"lockctl snapshot {typed}", REFUSED).stderr
        assert f"unpack it with `{tool} -dc {file}`" in said and "another" not in said
    assert not (tmp_path / "new").exists()


@pytest.mark.needs("devices")
def test_a_device_stays_one_and_its_errors_count(shell):
    shell("mknod null c 1 3; lockctl snapshot save null; test -c null")
    assert "No space left" in shell("mknod full c 1 7; lockctl snapshot save full", 74).stderr


def test_a_save_leaves_the_draft_of_another_alone(shell, tmp_path):
    with open(tmp_path / "cell.hf.part", "w", encoding="ascii") as other:
        fcntl.flock(other, fcntl.LOCK_EX)
        shell("lockctl snapshot save cell.hf")
        other.write("the other save goes on")
    shell("lockctl snapshot inspect cell.hf")
    shell("lockctl snapshot save cell.hf")  # the other one was killed
    assert not [*tmp_path.glob("*.part")]


def test_a_stream_is_restored_onto_a_volume(shell, tmp_path):
    shell("mkdir -p one/lost+found three; lockctl snapshot save cell.hf")
    if os.geteuid() == 0:
        os.chown(tmp_path / "one", 65534, 65534)
    shell(f"{RESTORE} - --data-dir one <cell.hf")
    owners = {path.stat().st_uid for path in (tmp_path / "one").iterdir() if path.is_file()}
    assert owners == {(tmp_path / "one").stat().st_uid}
    assert keys_in(tmp_path / "one") == 1
    shell(f"{RESTORE} <(cat cell.hf) --data-dir three --cluster 1=a:1,2=b:1,3=c:1")
    assert keys_in(tmp_path / "three/3") == 1
    assert "exists already" in shell(f"{RESTORE} cell.hf --data-dir one",
                                     REFUSED).stderr
    shell(f"head -c 9000 cell.hf | {RESTORE} - --data-dir cut", REFUSED)
    assert not (tmp_path / "cut").exists()


def test_the_directory_of_a_running_node_is_refused(one, shell):
    said = shell(f"lockctl snapshot inspect {one.nodes[1].data_dir}", REFUSED).stderr
    assert "a running node" in said


def test_a_directory_is_restored_with_all_that_its_log_has(shell, tmp_path):
    left = tmp_path / "1"
    with Cell(nodes=1, directory=tmp_path) as cell:
        cell.wait_leader()
        assert cell.stop(1) == 0
        shutil.copy(left / "state.db", tmp_path / "early.db")
        cell.start(1)
        cell.wait_leader()
        for key in "abc":
            assert cell.lockctl("key", "put", key, "v").returncode == 0
    # As if the node had recorded nothing since.
    for path in left.glob("state.db*"):
        path.unlink()
    shutil.copy(tmp_path / "early.db", left / "state.db")
    before = {path: path.read_bytes() for path in left.iterdir()}
    for n, given in enumerate(("1", "1/state.db", "1/state-0.db")):
        shell(f"{RESTORE} {given} --data-dir new{n}")
        assert keys_in(tmp_path / f"new{n}") == 3
    assert {path: path.read_bytes() for path in left.iterdir()} == before

    shutil.copy(tmp_path / "early.db", left / "state-1.db")  # as earlier releases left it
    assert "record is state.db" in shell("lockctl snapshot inspect 1/state-1.db", REFUSED).stderr
    (left / "state-1.db").unlink()

    (left / "log.db-wal").unlink()
    said = shell(f"{RESTORE} 1 --data-dir lossy", REFUSED).stderr
    assert "1/log.db-wal: is missing" in said and "name the record itself: 1/state.db" in said
    said = shell(f"{RESTORE} 1/state.db --data-dir lossy").stderr
    assert "the last changes may be missing" in said
    assert keys_in(tmp_path / "lossy") == 0


@pytest.mark.needs("mounts")
def test_keep_room_refuses_a_backup_that_would_leave_its_disk_low(shell):
    said = shell("""mkdir disk; unshare --mount bash -ec '
        mount -t tmpfs -o size=64m none disk
        lockctl snapshot save --keep-room disk/first
        fallocate -l 56m disk/filler
        lockctl snapshot save disk/plain
        lockctl snapshot save --keep-room disk/second || { echo status $?; ls disk; }'""")
    assert "status 73" in said.stdout and "disk/second: not saved" in said.stderr
    assert said.stdout.split()[-3:] == ["filler", "first", "plain"]


def test_a_backup_succeeds_although_the_cell_stops_before_it_is_confirmed():
    with Cell(nodes=1) as cell:
        cell.change("key", "put", "more than a pipe holds", "v" * 60_000)
        command = [binary("bindings/cli/lockctl"), "--endpoints", cell.endpoints, "--timeout", "3s",
                   "snapshot", "save", "-"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                              bufsize=0) as save:
            first = save.stdout.read(1)  # the backup is verified, and lockctl waits for the pipe
            cell.kill(1)
            rest, said = save.communicate(timeout=60)
    assert save.returncode == 0 and (first + rest).startswith(b"SQLite format 3")
    assert b"the backup is saved, but" in said
