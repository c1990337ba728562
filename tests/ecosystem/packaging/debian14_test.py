"""The README's commands in a fresh Debian 14: a first lock, the tests, the packages and the wheel.
And its programs, which have Cap'n Proto 1, in one cell with those of this build.

It needs root, the Debian mirror, and HOLDFAST_LONG=1: ./dev test --long debian14_test.py
"""

import os
import pathlib
import shlex
import shutil

import pytest

from cell import ROOT, Cell, binary
from load import Load
from roots import APT, Root
from tools import LOCAL_CELL, packages_of, run

pytestmark = [
    pytest.mark.skipif(not os.environ.get("HOLDFAST_LONG"), reason="only with ./dev test --long"),
    pytest.mark.needs("namespaces"),
    pytest.mark.skipif(not (ROOT / ".git").exists(), reason="needs a clone")]

PACKAGES = " ".join(sorted(packages_of("build", "run", "test", "test-rest", "deb", "wheel",
                                       "image", "frameworks", "shipped")))
# Of the ecosystem, those that need no download.
SELDOM = ("faults fuzz bench frameworks_test tooz_test options_test debian_test dev_test "
          "image_test unit_file.sh")
# The fault tests use these. ./dev unpacks them instead of installing them.
BALANCERS = " ".join(sorted(packages_of("balancers")))
HOURS = 2 * 3600


@pytest.fixture(name="root", scope="module")
def fixture_root(tmp_path_factory):
    """It has the last commit in /holdfast, and no network."""
    root = Root(tmp_path_factory.mktemp("debian14"), suite="forky")
    run("git", "clone", "--no-local", ROOT, root.path / "holdfast")
    root.download(f"{PACKAGES} {BALANCERS}")
    # ./dev runs `apt-get download` in build/tools, which needs no network if the file is there.
    (root.path / "holdfast/build").mkdir()
    for package in BALANCERS.split():
        root.put(root.path.glob(f"var/cache/apt/archives/{package}_*.deb"), "holdfast/build/tools")
    with root.without_init():
        root.run(f"{APT} install {PACKAGES}")
        yield root
    shutil.rmtree(root.path)


def test_a_first_lock(root):
    assert "I hold demo/hello" in root.run("cd holdfast; ./dev up; ./dev down", timeout=HOURS)


def taken_out(root, program, folder):
    """A copy of a program of that build, which runs here with the libraries of that system."""
    copy = pathlib.Path(shutil.copy(root.path / "holdfast/build/release" / program, folder))
    loader = next(root.path.glob("usr/lib/*/ld-linux*"))
    run("patchelf", "--set-interpreter", loader, "--force-rpath", "--set-rpath",
        f"{loader.parent}:{root.path}/holdfast/build/release/bindings/cpp", copy)
    return copy


def test_its_programs_and_these_make_one_cell(root, tmp_path):
    root.run("cd holdfast; ./dev up; ./dev down", timeout=HOURS)
    lockctls = binary("bindings/cli/lockctl"), taken_out(root, "bindings/cli/lockctl", tmp_path)
    with Cell(start=False) as cell:
        cell.nodes[1].program = taken_out(root, "daemon/holdfastd", tmp_path)
        cell.start()
        cell.wait_leader()
        with Load(cell) as load:
            for leader in 1, 2, 1:
                cell.change("leader", "transfer", leader)
                load.wait_grants(20)
                for lockctl in lockctls:
                    assert run(lockctl, "--endpoints", cell.endpoints, "--timeout", "60s", "run",
                               "job", "--", "echo", "held") == "held\n"
            load.finish()
        cell.wait_caught_up()
        assert cell.lockctl("check").returncode == 0


@pytest.mark.parametrize("suites", ["everyday sim system", SELDOM], ids=["everyday", "seldom"])
def test_the_suites(root, suites):
    said = root.run(f"cd holdfast; ./dev test {suites}", timeout=HOURS)
    assert " passed, 0 failed" in said.splitlines()[-1]


def test_the_wheel(root):
    root.run(f"""cd holdfast; ./dev wheel; python3 -m venv /venv
                 /venv/bin/pip install --no-index build/dist/*.whl
                 cd /; /venv/bin/python -c {shlex.quote(LOCAL_CELL)}""", timeout=HOURS)


def test_the_packages(root):
    said = root.run(f"""cd holdfast; ./dev deb; {APT} install ./build/deb/*.deb
                        echo 'cluster = "1=127.0.0.1:7420"' >>/etc/holdfast/holdfastd.toml
                        service holdfastd start; lockctl --timeout 60s run demo -- echo hi""",
                    timeout=HOURS)
    assert said.endswith("hi\n")
