"""Repeats the clients' basic and failover tests with the newest Go, Node and JDK of conda-forge."""

from installed import run
from runtimes import put_on_path, repeat_tests

FILES = ["locks_test.py", "tls_test.py", "faults_test.py", "outages_test.py", "keys_test.py",
         "java_module_test.py", "java_paused_caller_test.py"]
# conda-forge's JDK has no jmods, so its jlink can't make an image.
CASES = "not jlink"


def test_the_clients_work_on_the_newest_runtimes(tmp_path, monkeypatch, measured):
    put_on_path("newest-runtimes", ["go", "node", "npm", "java", "javac"], tmp_path, monkeypatch)
    for command in ("go", "version"), ("node", "--version"), ("java", "--version"):
        measured(run(*command, cwd=tmp_path).splitlines()[0])
    measured(repeat_tests(FILES, CASES))
