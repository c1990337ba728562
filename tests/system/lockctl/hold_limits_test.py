"""Holding at least and at most so long, and changing a semaphore's capacity while it is in use."""

import json
import subprocess
import time

import pytest

from cell import binary, wait_for
from cell_fixtures import cell_fixture

cell = cell_fixture(nodes=3, scope="module")


def show(cell, name):
    return json.loads(cell.lockctl("-o", "json", "show", name).stdout)


def start(cell, *args):
    """`lockctl run` with a command that ends when its stdin does."""
    command = [binary("bindings/cli/lockctl"), "--endpoints", cell.endpoints, "run", *args]
    return subprocess.Popen([*command, "--", "cat"], stdin=subprocess.PIPE)


def test_a_quick_job_runs_once_though_three_machines_start_it(cell):
    runs = [cell.lockctl("run", "-n", "--at-least", "10m", "cron/job", "--", "echo", "ran")
            for _ in range(3)]
    assert [(run.returncode, run.stdout) for run in runs] == [(0, "ran\n"), (1, ""), (1, "")]
    holder, = show(cell, "cron/job")["holders"]
    assert 500_000 < holder["endsInMs"] <= 600_000
    assert "for another 9m" in cell.lockctl("show", "cron/job").stdout
    forced = cell.lockctl("release-force", "cron/job", "--token", holder["token"],
                          "--reason", "test")
    assert forced.returncode == 0, forced.stderr
    assert cell.lockctl("run", "-n", "cron/job", "--", "true").returncode == 0


def test_the_minimum_outlasts_a_failure_and_a_change_of_leaders_and_then_ends(cell):
    began = time.monotonic()
    assert cell.lockctl("run", "--at-least", "3s", "brief", "--", "false").returncode == 1
    cell.change("leader", "transfer")
    assert cell.lockctl("run", "-w", "20s", "brief", "--", "true").returncode == 0
    assert time.monotonic() - began > 2.9


def test_max_hold_ends_the_command_and_frees_the_lock(cell):
    done = cell.lockctl("run", "--ttl", "5m", "--max-hold", "1s", "hangs", "--", "sleep", "1000")
    assert done.returncode == 76 and "--max-hold" in done.stderr
    wait_for(lambda: not show(cell, "hangs")["holders"], "the lock is free")
    assert cell.lockctl("run", "-n", "--max-hold", "1h", "hangs", "--", "true").returncode == 0
    with start(cell, "--max-hold", "1h", "hangs"):
        holder, = wait_for(lambda: show(cell, "hangs")["holders"], "it holds")
        assert 3_500_000 < holder["endsInMs"] < 3_610_000


@pytest.mark.parametrize("options, words", [
    (["--max-hold", "0"], "above 0"), (["--at-least", "200h"], "at most")])
def test_limits_that_make_no_sense_are_usage_errors(cell, options, words):
    done = cell.lockctl("run", *options, "a", "--", "true")
    assert done.returncode == 2 and words in done.stderr


def test_a_capacity_changes_while_old_and_new_clients_share_it(cell):
    def holders():
        return len(show(cell, "pool")["holders"])

    def tried(*options):
        return cell.lockctl("run", "-n", *options, "pool", "--", "true").returncode

    def set_capacity(number):
        done = cell.lockctl("semaphore", "set", "pool", "--capacity", number, "--reason", "test")
        assert done.returncode == 0, done.stderr

    with start(cell, "--capacity", "1", "pool") as first:
        wait_for(lambda: holders() == 1, "the first holds")
        assert tried("--capacity", "3") == 2
        with start(cell, "--capacity", "1", "pool") as second:
            wait_for(lambda: show(cell, "pool")["waiters"], "the second waits")
            set_capacity(3)
            wait_for(lambda: holders() == 2, "the second is let in")
            assert tried("--capacity", "7") == 0
            set_capacity(1)
            listed = json.loads(cell.lockctl("-o", "json", "semaphore", "ls").stdout)
            assert (listed["name"], listed["capacity"], holders()) == ("pool", 1, 2)
        assert tried("--capacity", "3") == 1
    assert (first.returncode, second.returncode) == (0, 0)
    assert [cell.lockctl("semaphore", "reset", "pool").returncode for _ in range(2)] == [0, 1]
    assert tried("--capacity", "2", "--permits", "2") == 0
