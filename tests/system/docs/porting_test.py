"""The recipes of docs/porting.md: a script that locks itself, and two lock services at once."""

import contextlib
import subprocess
import sys

import pytest

import pages
from cell import wait_for
from cell_fixtures import cell_fixture

PAGE = "docs/porting.md"
cell = cell_fixture(nodes=1, scope="module")

# Stand-ins for the old services. Both keep their lock in the file `billing`.
ETCDCTL = '#!/bin/sh\n[ "$1 $3" = "lock --" ] && exec flock "$2" "$4"\n'
REDIS = """
import contextlib, fcntl

class Redis:
    def __init__(self, host):
        pass

    @contextlib.contextmanager
    def lock(self, name, timeout):
        with open(name, "w") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            yield
"""


@pytest.fixture(name="env")
def fixture_env(cell):
    return pages.environment(HOLDFAST_ENDPOINTS=cell.endpoints)


@pytest.fixture(name="report")
def fixture_report(env, tmp_path):
    """The page's script, followed by a step that lasts until its standard input is closed."""
    pages.check_exactly(pages.steps_of(PAGE)[:2], tmp_path, env)
    script = tmp_path / "report"
    script.write_text(script.read_text() + "cat; exit 3\n")
    return script


def shell(line, folder, env):
    done = subprocess.run(["sh", "-c", line], cwd=folder, env=env, stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, text=True, timeout=60, check=False)
    return done.returncode, done.stdout


@contextlib.contextmanager
def running(command, folder, env):
    """Yields once the command has printed a line, and closes its standard input afterwards."""
    with subprocess.Popen(command, cwd=folder, env=env, stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout.readline()
        yield process


def test_the_page_prints_what_it_shows(env, tmp_path):
    pages.check_exactly(pages.steps_of(PAGE), tmp_path, env)


def test_the_first_example_runs(env, tmp_path):
    lines, _ = pages.blocks_of(PAGE, "sh")
    lines = lines.replace("/run/lock/", "").replace("./backup", "echo ran")
    assert shell(lines, tmp_path, env) == (0, "ran\nran\n")


@pytest.mark.parametrize("caller", ["", "lockctl run jobs/nightly --"])
def test_a_script_that_locks_itself_runs_once_also_inside_another_job(report, env, caller):
    line = f"{caller} ./report 'two  words'"
    with running([report, "first"], report.parent, env):
        assert shell(line, report.parent, env) == (1, "")
    assert shell(line, report.parent, env) == (
        3, "report for two  words, under the lock jobs/report\n")


def test_a_script_that_is_not_executable_can_lock_itself(report, env):
    report.write_text(report.read_text().replace('-- "$0"', '-- sh "$0"'))
    report.chmod(0o644)
    assert shell("sh report May", report.parent, env) == (
        3, "report for May, under the lock jobs/report\n")


@pytest.mark.parametrize("service", ["redis", "etcd"])
@pytest.mark.parametrize("other", ["flock billing", "lockctl run billing --"])
def test_a_host_that_takes_both_locks_waits_for_the_holder_of_either(cell, env, tmp_path, service,
                                                                     other):
    for name, text in (("redis.py", REDIS), ("etcdctl", ETCDCTL),
                       ("bill", "#!/bin/sh\necho holding both locks\n")):
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    env["PATH"] = f"{tmp_path}:{env['PATH']}"
    command = {"redis": [sys.executable, "-u", "-c", *pages.blocks_of(PAGE, "python")],
               "etcd": ["sh", "-c", pages.blocks_of(PAGE, "sh")[1]]}[service]

    def is_waiting():
        with open("/proc/locks", encoding="ascii") as locks:
            inode = f":{(tmp_path / 'billing').stat().st_ino} "
            return (any("->" in line and inode in line for line in locks)
                    or "billing" in cell.lockctl("waits").stdout)

    (tmp_path / "billing").touch()
    with running([*other.split(), "sh", "-c", "echo; cat"], tmp_path, env) as holder:
        with subprocess.Popen(command, cwd=tmp_path, env=env, stdout=subprocess.PIPE,
                              text=True) as both:
            try:
                wait_for(is_waiting, "it waits", 60)
            finally:
                holder.stdin.close()
            assert (both.stdout.read(), both.wait()) == ("holding both locks\n", 0)
