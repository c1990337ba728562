"""The README's commands in a fresh Debian 13: a first lock, the tests, the packages and the wheel.

It needs root, the Debian mirror, and HOLDFAST_LONG=1: ./dev test --long packaging_debian13
"""

import os
import shlex
import shutil

import pytest

from cell import ROOT
from roots import APT, Root
from tools import LOCAL_CELL, may_make_namespaces, packages_of, run

pytestmark = [
    pytest.mark.skipif(not os.environ.get("HOLDFAST_LONG"), reason="only with ./dev test --long"),
    pytest.mark.skipif(not may_make_namespaces(), reason="needs root, for namespaces"),
    pytest.mark.skipif(not (ROOT / ".git").exists(), reason="needs a clone")]

PACKAGES = " ".join(sorted(packages_of("build", "run", "test", "deb", "wheel", "image")))
HOURS = 2 * 3600


@pytest.fixture(name="root", scope="module")
def fixture_root(tmp_path_factory):
    """It has the last commit in /holdfast, and no network."""
    root = Root(tmp_path_factory.mktemp("debian13"), suite="trixie")
    run("git", "clone", "--no-local", ROOT, root.path / "holdfast")
    root.download(PACKAGES)
    with root.without_init():
        root.run(f"{APT} install {PACKAGES}")
        yield root
    shutil.rmtree(root.path)


def test_a_first_lock(root):
    assert "I hold demo/hello" in root.run("cd holdfast; ./dev up; ./dev down", timeout=HOURS)


def test_the_suites(root):
    said = root.run("cd holdfast; LC_ALL=C.UTF-8 ./dev test", timeout=HOURS)
    assert " passed, 0 failed" in said.splitlines()[-1]


def test_the_wheel(root):
    root.run(f"""cd holdfast; ./dev wheel; python3 -m venv /venv
                 /venv/bin/pip install --no-index build/dist/*.whl
                 cd /; /venv/bin/python -c {shlex.quote(LOCAL_CELL)}""", timeout=HOURS)


def test_the_packages(root):
    said = root.run(f"""cd holdfast; ./dev deb; {APT} install ./build/deb/*.deb
                        service holdfastd start; lockctl --timeout 60s run demo -- echo hi""",
                    timeout=HOURS)
    assert said.endswith("hi\n")
