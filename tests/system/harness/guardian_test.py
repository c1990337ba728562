"""A test run that is killed in the middle leaves nothing behind: no process, however it was
started, no directory, mount or network, and no disk that stands still.
"""

import json
import os
import pathlib
import signal
import subprocess
import sys

import pytest

from cell import HARNESS, ROOT, wait_for
from shell import running

# What a test has at hand when it is killed; it says where that is.
RUN = """
import contextlib, json, pathlib, subprocess, sys, time
sys.path.insert(0, sys.argv[1])
from cell import Cell
import faults, guardian, network

guardian.start()
def left(command):
    return subprocess.Popen(command, start_new_session=True, stdin=subprocess.DEVNULL,
                            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL).pid

here = pathlib.Path(sys.argv[3])
with contextlib.ExitStack() as stack:
    cell = stack.enter_context(Cell(start=False))
    said = {"pids": [left(["sh", "-c", "sleep 600 & wait"])], "paths": [str(cell.directory)]}
    if sys.argv[2] == "root":
        net = stack.enter_context(network.Network("one"))
        said["paths"] += ["/run/netns/" + net.router, "/run/netns/" + net.namespace("one")]
        said["pids"].append(left([*net.enter("one"), "sleep", "600"]))
        disk = stack.enter_context(faults.disk_of_its_own(here / "disk"))
        stack.enter_context(faults.frozen(disk))
        # It can't be killed as long as the disk stands still.
        said["pids"].append(left(["dd", "if=/dev/zero", f"of={disk}/file", "count=1"]))
    print(json.dumps(said), flush=True)
    time.sleep(600)
"""


def mounted(path):
    return str(path) in pathlib.Path("/proc/mounts").read_text(encoding="utf-8")


@pytest.mark.parametrize("how", [signal.SIGKILL, signal.SIGTERM])
@pytest.mark.parametrize("who", [
    "anybody", pytest.param("root", marks=pytest.mark.needs("networks", "loop devices"))])
def test_a_killed_run_leaves_nothing_behind(tmp_path, who, how):
    with subprocess.Popen([sys.executable, "-B", "-c", RUN, HARNESS, who, tmp_path], text=True,
                          stdout=subprocess.PIPE, start_new_session=True) as run:
        said = json.loads(run.stdout.readline())
        assert all(map(running, said["pids"])) and all(map(os.path.exists, said["paths"]))
        assert mounted(tmp_path) == (who == "root")
        os.killpg(run.pid, how)
    wait_for(lambda: not any(map(running, said["pids"])), "its processes end", 60)
    wait_for(lambda: not any(map(os.path.exists, said["paths"])), "its directories go", 60)
    wait_for(lambda: not mounted(tmp_path), "its disk goes", 60)


# As Meson does when its time is up; there is little time for more than the failure's report.
TOO_LONG = """
import pathlib, time
import pytest

@pytest.fixture
def thing():
    yield
    pathlib.Path("put away").touch()

def test_that_takes_too_long(thing):
    pathlib.Path("begun").touch()
    time.sleep(600)
"""


def test_sigterm_ends_a_run_by_way_of_its_fixtures(tmp_path):
    (tmp_path / "conftest.py").write_bytes((ROOT / "tests/conftest.py").read_bytes())
    (tmp_path / "long_test.py").write_text(TOO_LONG, encoding="utf-8")
    env = {**os.environ, "PYTHONPATH": str(HARNESS)}
    with subprocess.Popen([sys.executable, "-B", "-m", "pytest", "-q", "-p", "no:cacheprovider",
                           "long_test.py"], cwd=tmp_path, env=env) as run:
        wait_for((tmp_path / "begun").exists, "the test runs", 30)
        run.terminate()
        assert run.wait(30) == 128 + signal.SIGTERM
    assert (tmp_path / "put away").exists()
