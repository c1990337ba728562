"""Repeats the Node client's basic and failover tests with the oldest Node that it supports."""

import json

from cell import ROOT
from installed import run
from runtimes import put_on_path, repeat_tests

FILES = ["locks_test.py", "tls_test.py", "faults_test.py", "election_test.py", "keys_test.py",
         "../../traces/traces_test.py"]
# The cases whose first parameter is the language. "node" alone is also a word of many names.
CASES = "[node"


def test_the_client_works_on_the_oldest_node(tmp_path, monkeypatch, measured):
    put_on_path("oldest-node", ["node", "npm"], tmp_path, monkeypatch)
    version = run("node", "--version", cwd=tmp_path).strip()
    package = json.loads((ROOT / "bindings/node/package.json").read_text(encoding="utf-8"))
    assert package["engines"]["node"] == ">=" + version[1:].partition(".")[0]
    measured(f"{version}: {repeat_tests(FILES, CASES)}")
