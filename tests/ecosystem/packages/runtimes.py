"""The other runtimes that ./dev test --long installs beside the system's."""

import os
import pathlib
import subprocess
import sys

import pytest

from cell import ROOT
from environment import IS_LONG

NEEDS = {"newest-runtimes": "micromamba, mamba or conda", "jdk26": "Debian's apt, as root"}
# The shared directory has builds by the system's compilers.
NOT_INHERITED = {"GOROOT", "HOLDFAST_LONG", "HOLDFAST_SHARED_DIR", "JAVA_HOME"}


def programs_of(name):
    """The directory of that runtime's programs. Skips the test if ./dev couldn't install it."""
    if not IS_LONG:
        pytest.skip("only with ./dev test --long")
    programs = ROOT / "build/tools" / name / "bin"
    if not programs.exists():
        pytest.skip(f"build/tools/{name} is missing: ./dev installs it with {NEEDS[name]}")
    return programs


def put_on_path(name, programs, directory, monkeypatch):
    """Only these go on the PATH, because the environment also has its own openssl, for example."""
    for program in programs:
        (directory / program).symlink_to((programs_of(name) / program).resolve(True))
    monkeypatch.setenv("PATH", str(directory), prepend=os.pathsep)
    for variable in NOT_INHERITED:
        monkeypatch.delenv(variable, raising=False)


def repeat_tests(files, cases):
    """Runs the cases of these files that match the expression. Returns pytest's summary."""
    paths = [pathlib.Path(__file__).parent / each for each in files]
    done = subprocess.run(
        [sys.executable, "-B", "-m", "pytest", "-q", "-p", "no:cacheprovider", "-k", cases, *paths],
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    assert done.returncode == 0, done.stdout
    return done.stdout.splitlines()[-1]
