"""Flags of lockctl and holdfastd that no other test uses: each does what its help says."""

import subprocess

from cell import binary, own_address, wait_for
from cell_fixtures import cell_fixture

DONE, NO, LIMIT, LOST = 0, 1, 73, 76

cell = cell_fixture(nodes=1)


def test_elect_has_the_lease_the_reason_the_hook_and_the_grace_it_was_told(cell, shell, tmp_path):
    """The command ignores SIGTERM, so that only the grace can end it."""
    told = tmp_path / "told"
    leading = shell.start("elect", "e", "--ttl", "4s", "--reason", "month's end", "--kill-grace",
                          "100ms", "--on-jeopardy", f"echo $HOLDFAST_EVENT >> {told}", "--",
                          "sh", "-c", "trap '' TERM; sleep 60")
    holder = shell.wait_held("e")
    assert holder["owner"]["reason"] == "month's end"
    assert shell.object("lease", "show", holder["lease"])["ttlMs"] == 4000
    cell.pause(1)
    assert leading.wait(timeout=20) == LOST
    cell.resume(1)
    wait_for(lambda: told.read_text().split() == ["jeopardy", "lost"], "the hook was told of both")


def test_run_takes_permits_of_a_semaphore_and_locks_in_a_mode(shell):
    two_of_three = ("--capacity", "3", "--permits", "2")
    inner = shell.command("run", "-n", "s", *two_of_three, "--", "true")
    assert shell.code("run", "s", *two_of_three, "--", *inner) == NO
    inner = shell.command("run", "-n", "s", "--capacity", "3", "--permits", "1", "--", "true")
    assert shell.code("run", "s", *two_of_three, "--", *inner) == DONE
    for mode, expected in (("concurrent-write", DONE), ("protected-read", NO)):
        inner = shell.command("run", "-n", "m", "--mode", mode, "--", "true")
        assert shell.code("run", "m", "--mode", "concurrent-write", "--", *inner) == expected


def test_a_quota_of_an_owner_and_one_of_waiters(shell):
    lease = shell.object("lease", "open", "--ttl", "1m")["lease"]
    user = shell.object("lease", "show", lease)["owner"]["user"]
    assert shell.code("quota", "set", "--owner", user, "--leases", 1, "--reason", "x") == DONE
    assert shell.code("lease", "open") == LIMIT
    assert shell.code("quota", "rm", "--owner", user) == DONE
    assert shell.code("lease", "open") == DONE

    assert shell.code("quota", "set", "--prefix", "q", "--waiters", 1, "--reason", "x") == DONE
    shell.object("acquire", "q", "--lease", lease)
    shell.start("run", "q", "--", "true")
    shell.wait_waiters("q")
    assert shell.code("run", "q", "--", "true") == LIMIT


def test_a_replacement_that_never_comes_is_waited_for_as_long_as_was_said(cell, shell):
    """And the old node stays, so that the command can be given again."""
    nobody = f"2={own_address()}:7440"
    done = shell.run("member", "replace", "1", nobody, "--wait", "300ms", timeout=20)
    assert done.returncode == NO, done.stderr
    assert "unless you have already started it" in done.stderr
    members = cell.members()
    assert (members[1]["voter"], members[2]["voter"]) == (True, False)


def test_a_restored_cell_goes_on_above_the_revision_that_was_said(cell, shell, tmp_path):
    assert shell.code("snapshot", "save", tmp_path / "cell.hf") == DONE
    least = 1 << 61
    made = shell.object("snapshot", "restore", tmp_path / "cell.hf", "--data-dir",
                        tmp_path / "1", "--cluster", cell.founders, "--revision", least,
                        "--longest-ttl", "0s")
    assert made["id"] == 1
    cell.stop(1)
    cell.wipe(1)
    (tmp_path / "1").rename(cell.nodes[1].data_dir)
    cell.nodes[1].clear_log()
    cell.start(1)
    cell.wait_leader()
    assert int(shell.object("acquire", "a")["token"]) > least


def test_the_daemon_keeps_as_many_bytes_of_its_log_as_it_is_told(tmp_path):
    done = subprocess.run([binary("daemon/holdfastd"), "--data-dir", tmp_path, "--log-bytes",
                           "33554432", "--check-config"], capture_output=True, text=True,
                          check=True)
    assert "log-bytes = 33554432" in done.stdout


def test_help_has_the_verbs_first_and_the_options_of_run_in_groups(shell):
    text = shell.run("--help").stdout
    assert text.index("\n  completion") < text.index("--cacert")
    groups = shell.run("run", "--help").stdout.split("\n\n")
    assert max(group.count("\n  -") for group in groups) <= 6
