"""A restored or forced cell grants nothing until the old cell's leases must have expired."""

import json
import re
import shlex
import tarfile
import time

import pytest

from cell import ROOT, Cell, wait_for
from http_api import Api

BUSY = 1


def lockctl(cell, *args):
    done = cell.lockctl("--timeout", "20s", *args)
    assert done.returncode == 0, done.stderr
    return done.stdout


def is_granted(cell):
    code = cell.lockctl("--timeout", "20s", "run", "-n", "job", "--", "true").returncode
    assert code in (0, BUSY)
    return code == 0


def attaches_key(cell):
    lease = json.loads(lockctl(cell, "-o", "json", "lease", "open"))["lease"]
    done = cell.lockctl("key", "put", "leader", "me", "--lease", lease)
    assert done.returncode == 0 or "was restored" in done.stderr
    return done.returncode == 0


def seconds_left(text):
    return int(re.search(r"waits another (\d+) s", " ".join(text.split()))[1])


def restore(cell, source, *options):
    """Replaces the nodes' data with a new cell's, and returns the time before its first start."""
    for i, node in cell.nodes.items():
        if node.running:
            cell.kill(i)
    new = cell.directory / "new"
    lockctl(cell, "snapshot", "restore", source, "--data-dir", new, "--cluster", cell.founders,
            *options)
    for i, node in cell.nodes.items():
        if node.data_dir.exists():
            cell.wipe(i)
        (new if len(cell.nodes) == 1 else new / str(i)).rename(node.data_dir)
    began = time.monotonic()
    cell.start()
    cell.wait_leader()
    return began


@pytest.fixture(name="cell")
def cell_of_one():
    with Cell(nodes=1) as cell:
        cell.wait_leader()
        yield cell


def test_a_backup_file_needs_the_option(cell, tmp_path):
    done = cell.lockctl("snapshot", "restore", cell.save_backup(), "--data-dir", tmp_path / "new")
    assert done.returncode == 2 and "--longest-ttl" in done.stderr
    assert not (tmp_path / "new").exists()


def test_a_waiting_cell_serves_all_else_and_says_how_to_end_the_wait(cell):
    restore(cell, cell.save_backup(), "--longest-ttl", "1h")
    assert not is_granted(cell) and not attaches_key(cell)
    lockctl(cell, "key", "put", "plain", "value")
    lockctl(cell, "quota", "set", "--prefix", "a/", "--locks", "1", "--reason", "enough")
    status, why = lockctl(cell, "status", "--check"), cell.lockctl("why", "job").stdout
    assert 3500 < seconds_left(why) <= seconds_left(status) <= 3600
    (command,) = {re.search("`lockctl (.*?)`", " ".join(text.split()))[1] for text in (status, why)}
    lockctl(cell, *shlex.split(command))
    assert is_granted(cell) and attaches_key(cell)
    assert lockctl(cell, "-o", "json", "drain", "--ls") == ""


def test_the_wait_survives_a_failover_and_restarts_and_then_ends():
    with Cell() as cell:
        cell.wait_leader()
        began = restore(cell, cell.save_backup(), "--longest-ttl", "12s")
        cell.kill(cell.wait_leader())
        cell.wait_leader()
        for i, node in cell.nodes.items():
            if node.running:
                cell.kill(i)
        cell.start()
        lockctl(cell, "run", "job", "--", "true")
        assert time.monotonic() - began >= 11.9
        assert attaches_key(cell)
        assert json.loads(lockctl(cell, "-o", "json", "check"))["agrees"]


@pytest.mark.parametrize("lease, seconds", [
    ({}, 10), ({"ttlMs": 600_000, "lockDelayMs": 60_000}, 660)], ids=["idle", "long lease"])
@pytest.mark.parametrize("is_forced", [False, True], ids=["restored", "forced"])
def test_a_data_directory_gives_the_default(is_forced, lease, seconds):
    with Cell(nodes=3 if is_forced else 1) as cell:
        leader = cell.wait_leader()
        if lease:
            Api(cell.nodes[leader].address).open(**lease)
        for i in cell.nodes:
            cell.kill(i)
        if is_forced:
            cell.start(leader, args=["--force-new-cell"])
        else:
            restore(cell, cell.nodes[1].data_dir)
        said = cell.wait_logged(leader, "waits another")[0]
        assert seconds - 9 <= seconds_left(said["message"]) <= seconds


@pytest.mark.parametrize("prefix", ["", "jo"])
@pytest.mark.parametrize("is_in_backup", [True, False], ids=["in the backup", "set meanwhile"])
def test_an_operators_drain_outlasts_the_wait(cell, prefix, is_in_backup):
    drain = ["drain", prefix, "--reason", "maintenance"]
    if is_in_backup:
        lockctl(cell, *drain)
    restore(cell, cell.save_backup(), "--longest-ttl", "5s")
    if not is_in_backup:
        lockctl(cell, *drain)
    wait_for(lambda: attaches_key(cell), "the wait ends", 60, 0.5)
    assert not is_granted(cell)
    lockctl(cell, "drain", "--end", prefix)
    assert is_granted(cell)


def test_the_end_of_an_operators_drain_does_not_end_the_wait(cell):
    lockctl(cell, "drain", "", "--reason", "maintenance")
    restore(cell, cell.save_backup(), "--longest-ttl", "1h")
    why = cell.lockctl("why", "job").stdout
    assert "maintenance" in why and seconds_left(why) > 3500
    lockctl(cell, "drain", "--end", "")
    again = cell.lockctl("drain", "--end", "")
    assert again.returncode != 0 and "--end /restore" in again.stderr
    assert not is_granted(cell)


def test_a_waiting_cell_can_be_restored_with_its_rest_of_the_wait_or_with_none(cell):
    restore(cell, cell.save_backup(), "--longest-ttl", "1h")
    restore(cell, cell.nodes[1].data_dir)
    assert seconds_left(lockctl(cell, "status")) > 3500
    restore(cell, cell.save_backup(), "--longest-ttl", "0s")
    assert is_granted(cell) and attaches_key(cell)


@pytest.mark.parametrize("state_format", range(9, 14))
def test_a_forced_cell_waits_at_every_feature_level(tmp_path, state_format):
    with Cell(nodes=1, directory=tmp_path, start=False) as cell:
        node = cell.nodes[1]
        node.id = 3
        with tarfile.open(ROOT / f"tests/data/log4-state{state_format}-node3.tar.xz") as archive:
            archive.extractall(node.data_dir)
        began = time.monotonic()
        cell.start(1, args=["--force-new-cell", "--longest-ttl", "2s"])
        lockctl(cell, "run", "job", "--", "true")
        assert time.monotonic() - began >= 1.9
        assert cell.status()["level"] == state_format - 7


@pytest.mark.parametrize("args, words", [
    (["--longest-ttl", "1s"], "requires --force-new-cell"),
    (["--force-new-cell", "--longest-ttl", "soon"], "is not a duration")])
def test_the_daemon_rejects_a_wrong_option(args, words):
    with Cell(nodes=1, start=False) as cell:
        cell.start(1, args=args)
        assert cell.wait_exit(1) == 2 and cell.nodes[1].logged(words)
