"""Repeats the clients' basic and failover tests with the newest Go, Node and JDK of conda-forge."""

import os
import pathlib
import subprocess
import sys

from installed import run
from runtimes import programs_of

FILES = ["locks_test.py", "tls_test.py", "faults_test.py", "outages_test.py",
         "java_module_test.py", "java_paused_caller_test.py"]
# conda-forge's JDK has no jmods, so its jlink can't make an image.
CASES = "not jlink"
# The shared directory has builds by the system's compilers.
NOT_INHERITED = {"GOROOT", "HOLDFAST_LONG", "HOLDFAST_SHARED_DIR", "JAVA_HOME"}


def test_the_clients_work_on_the_newest_runtimes(tmp_path, monkeypatch, measured):
    # Only these go on the PATH, because the environment also has its own openssl, for example.
    for program in "go", "node", "npm", "java", "javac":
        (tmp_path / program).symlink_to((programs_of("newest-runtimes") / program).resolve(True))
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    for variable in NOT_INHERITED:
        monkeypatch.delenv(variable, raising=False)
    for command in ("go", "version"), ("node", "--version"), ("java", "--version"):
        measured(run(*command, cwd=tmp_path).splitlines()[0])

    files = map(pathlib.Path(__file__).with_name, FILES)
    done = subprocess.run(
        [sys.executable, "-B", "-m", "pytest", "-q", "-p", "no:cacheprovider", "-k", CASES, *files],
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    assert done.returncode == 0, done.stdout
    measured(done.stdout.splitlines()[-1])
