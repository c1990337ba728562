"""The pages about a cron job, a migration, a pool of GPUs and an election, typed line by line."""

import json
import re
import shlex
import subprocess

import pytest

import pages
from cell import wait_for
from cell_fixtures import cell_fixture

cell = cell_fixture(nodes=1)


@pytest.fixture(name="env")
def fixture_env(cell):
    return pages.environment(HOLDFAST_ENDPOINTS=cell.endpoints)


def shell(line, folder, env):
    return subprocess.run(["sh", "-c", line], cwd=folder, env=env, capture_output=True, text=True,
                          timeout=60, check=False)


def follow(page, folder, env):
    pages.check_exactly(pages.steps_of(page), folder, env)


def as_a_service(cell, folder, env):
    """Cron and systemd pass on no endpoints, so they come from a client.toml."""
    (folder / "holdfast").mkdir()
    (folder / "holdfast/client.toml").write_text(f'endpoints = ["{cell.endpoints}"]\n')
    return {"XDG_CONFIG_HOME": str(folder), **{k: env[k] for k in ("PATH", "LD_LIBRARY_PATH")}}


def test_the_cron_page_prints_what_it_shows(env, tmp_path):
    follow("docs/cron.md", tmp_path, env)


def test_the_crontab_line_runs_on_one_host_and_reports_a_missing_cell(cell, env, tmp_path):
    (line,) = pages.blocks_of("docs/cron.md", "crontab")
    command = line.split(maxsplit=5)[5].replace("/usr/local/bin/nightly", "echo ran").strip()
    env = as_a_service(cell, tmp_path, env)
    hosts = [shell(command, tmp_path, env) for _ in range(3)]
    assert [(host.returncode, host.stdout + host.stderr) for host in hosts] == [
        (0, "ran\n"), (0, ""), (0, "")]
    cell.kill(1)
    alone = shell(command.replace("lockctl", "lockctl --timeout 200ms"), tmp_path, env)
    assert (alone.returncode, alone.stdout) == (69, "") and alone.stderr


def test_the_migration_page_prints_what_it_shows_and_many_hosts_migrate_once(env, tmp_path):
    follow("docs/migration.md", tmp_path, env)
    (line,) = pages.blocks_of("docs/migration.md", "sh")
    done = shell(f"""./sql "DELETE FROM applied; UPDATE price SET amount = 5"
                     for host in a b c; do
                       ({line.strip()} && ./sql "SELECT amount FROM price") >$host.out &
                     done; wait""", tmp_path, env)
    # A file for each host: Python may write a line in pieces, which mix in a shared pipe.
    assert [(tmp_path / f"{host}.out").read_text() for host in "abc"] == ["500\n"] * 3, done.stderr


def test_the_gpu_page_prints_what_it_shows_and_holds_back_one_number(cell, env, tmp_path):
    def held():
        holders = json.loads(cell.lockctl("-o", "json", "show", "gpus").stdout)["holders"]
        return [holder["permitNumbers"] for holder in holders]

    follow("docs/gpus.md", tmp_path, env)
    (line,) = pages.blocks_of("docs/gpus.md", "sh")
    assert shell(line, tmp_path, env).stdout == "GPU 0: trained\n"
    assert shell("./hold-back 2", tmp_path, env).returncode == 0
    assert held() == [[2]]
    assert "GPU 2 is broken" in cell.lockctl("show", "gpus").stdout
    # The number is taken, so it collects all the others before it gives up.
    again = shell("sed -i 's/-w 1m/-w 200ms/' hold-back; ./hold-back 2", tmp_path, env)
    assert again.returncode == 1
    assert held() == [[2]]


def test_the_command_of_the_unit_resigns_after_a_crash_with_status_0(env, tmp_path):
    unit, _ = pages.blocks_of("docs/election.md", "ini")
    line = re.search(r"^ExecStart=/usr/bin/(.*)", unit.replace("\\\n", ""), re.MULTILINE)[1]
    line = line.replace("/usr/local/bin/scheduler", "bash -c 'exec 3> >(exec sleep 99)'")
    assert shell(f"timeout 20 {line}", tmp_path, env).returncode == 0


def test_the_command_of_the_unit_fails_over_when_it_is_stopped(cell, env, tmp_path):
    def leader():
        return cell.lockctl("-o", "json", "show", "jobs/scheduler").stdout

    unit, _ = pages.blocks_of("docs/election.md", "ini")
    line = re.search(r"^ExecStart=/usr/bin/(.*)", unit.replace("\\\n", ""), re.MULTILINE)[1]
    line = line.replace("/usr/local/bin/scheduler", "sh -c 'touch %H; exec sleep infinity'")
    env = as_a_service(cell, tmp_path, env)
    hosts = []
    try:
        hosts.append(subprocess.Popen(shlex.split(line.replace("%H", "host-a")), env=env,
                                      cwd=tmp_path))
        wait_for((tmp_path / "host-a").exists, "the first service")
        hosts.append(subprocess.Popen(shlex.split(line.replace("%H", "host-b")), env=env,
                                      cwd=tmp_path))
        wait_for(lambda: "jobs/scheduler" in cell.lockctl("waits").stdout, "the standby")
        assert "host-a" in leader() and not (tmp_path / "host-b").exists()
        hosts[0].terminate()
        assert f"SuccessExitStatus={hosts[0].wait(20)}\n" in unit
        wait_for((tmp_path / "host-b").exists, "the second service")
        assert "host-b" in leader()
    finally:
        for host in hosts:
            host.terminate()
            host.wait()
