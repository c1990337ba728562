"""After `lockctl release-force`, the next job starts only when the old one has stopped."""

import subprocess

from cell_fixtures import cell_fixture

LOST = 76

cell = cell_fixture(nodes=3, scope="module")


def force(shell, lock, *more):
    token = shell.holders(lock)[0]["token"]
    return token, shell.run("release-force", lock, "--token", token, "--reason", "stuck", *more)


def test_the_next_job_starts_when_the_old_one_has_exited(shell, tmp_path):
    log = tmp_path / "log"
    slow_to_stop = f"trap 'sleep 0.3; echo old >>{log}; exit' TERM; echo started; sleep 600 & wait"
    old = shell.start("run", "--ttl", "6s", "job", "--", "sh", "-c", slow_to_stop,
                      stdout=subprocess.PIPE)
    assert old.stdout.readline()
    new = shell.start("run", "job", "--", "sh", "-c", f"echo new >>{log}")
    shell.wait_waiters("job")
    assert force(shell, "job")[1].returncode == 0
    assert (old.wait(60), new.wait(60)) == (LOST, 0)
    assert log.read_text().split() == ["old", "new"]


def test_a_script_learns_of_the_loss_when_it_renews_and_keeps_its_other_locks(shell):
    lease = shell.object("lease", "open", "--ttl", "10m")["lease"]
    for lock in "tape", "drive":
        shell.object("acquire", lock, "--lease", lease)
    token, _ = force(shell, "tape")
    done = shell.run("lease", "renew", "00" + lease)
    assert done.returncode == LOST and "'tape'" in done.stderr
    assert shell.code("release", "tape", "--lease", lease, "--token", token) == LOST
    assert shell.code("lease", "renew", lease) == shell.code("held", "drive") == 0


def test_the_wait_is_explained_and_survives_a_restart_until_now_ends_it(cell, shell):
    lease = shell.object("lease", "open", "--ttl", "10m")["lease"]
    shell.object("acquire", "held", "--lease", lease)
    token, done = force(shell, "held")
    assert done.returncode == 0 and "passes on when its holder has stopped" in done.stderr
    for node in cell.nodes:
        cell.stop(node)
    for node in cell.nodes:
        cell.start(node)
    assert "released by force" in shell.run("--timeout", "1m", "why", "held").stdout
    assert shell.code("run", "-n", "-E", "9", "held", "--", "true") == 9
    assert shell.code("check") == 0
    assert shell.code("release-force", "held", "--token", token, "--reason", "off", "--now") == 0
    assert shell.code("run", "-n", "held", "--", "true") == 0
