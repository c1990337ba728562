"""The last lines of ./dev test must never claim more than what ran, and name what didn't."""

import json
import os
import pathlib
import subprocess
import sys

import pytest

import abilities

TESTS = pathlib.Path(__file__).resolve().parents[1]
NOTHING = "[doctest] test cases: 0 | 0 passed | 0 failed | 12 skipped\n"


def tally(tmp_path, *entries):
    """The lines that it prints for a log of these tests, and its exit status."""
    log = tmp_path / "release" / "meson-logs" / "testlog.json"
    log.parent.mkdir(parents=True)
    log.write_text("".join(json.dumps({"name": "holdfast:a / b", **entry}) + "\n"
                           for entry in entries), encoding="utf-8")
    done = subprocess.run([sys.executable, TESTS / "tally.py", log], capture_output=True, text=True,
                          check=False)
    return done.stdout.splitlines(), done.returncode


def test_cases_of_doctest_and_pytest_are_added_and_any_other_program_counts_as_one(tmp_path):
    doctest = "[doctest] test cases:  5 |  5 passed | 0 failed | 0 skipped\n"
    entries = [{"result": "OK", "stdout": doctest},
               {"result": "OK", "stdout": "....\n4 passed, 2 warnings in 0.21s\n"},
               {"result": "OK", "stdout": ""}]
    assert tally(tmp_path, *entries) == (["10 passed, 0 failed"], 0)


def test_a_case_that_passed_only_when_it_was_retried_is_named(tmp_path):
    retried = "retried: test_python[aio_test.py]: test_a: assert 1 == 2"
    entry = {"result": "OK", "stdout": f".\n{retried}\n1 passed in 0.21s\n"}
    assert tally(tmp_path, entry) == ([retried, "1 passed, 0 failed"], 0)


def test_a_program_that_fails_counts_at_least_once(tmp_path):
    crash = {"result": "FAIL", "stdout": "=== 3 passed in 65.20s (0:01:05) ===\n"}
    failures = {"result": "FAIL", "stdout": "2 failed, 1 passed, 1 error in 1.00s\n"}
    lines, status = tally(tmp_path, crash, failures, {"result": "TIMEOUT"})
    assert (lines[-1], status) == ("4 passed, 5 failed", 1)
    assert lines[2] == "failed: holdfast:a / b (release): timeout"


def test_what_failed_in_a_program_is_repeated_below_its_name(tmp_path):
    doctest = ("TEST CASE:  holds: one is lost\n\na.cc:7: ERROR: CHECK( held ) is NOT correct!\n"
               "[doctest] test cases: 5 | 4 passed | 1 failed | 0 skipped\n")
    race = "  #0 socket\nSUMMARY: ThreadSanitizer: data race fork.cc:101\n"
    pytest = "E  assert 1 == 2\nFAILED x_test.py::test_a - assert 1 == 2\n1 failed in 0.21s\n"
    lines, _ = tally(tmp_path, {"result": "FAIL", "stdout": doctest, "stderr": race * 2},
                     {"result": "FAIL", "stdout": pytest})
    assert lines == [
        "failed: holdfast:a / b (release): fail",
        "    TEST CASE:  holds: one is lost",
        "    a.cc:7: ERROR: CHECK( held ) is NOT correct!",
        "    SUMMARY: ThreadSanitizer: data race fork.cc:101",
        "failed: holdfast:a / b (release): fail",
        "    FAILED x_test.py::test_a - assert 1 == 2",
        "4 passed, 2 failed"]


def test_a_case_that_only_printed_a_message_is_not_listed_as_failed(tmp_path):
    cases = "TEST CASE:  a\n\na.cc:1: MESSAGE: 3 ms\n", "TEST CASE:  b\n\na.cc:7: ERROR: CHECK\n"
    stdout = "".join(f"{case}\n{'=' * 79}\n" for case in cases)
    lines, _ = tally(tmp_path, {"result": "FAIL", "stdout": stdout})
    assert lines[1:-1] == ["    TEST CASE:  b", "    a.cc:7: ERROR: CHECK"]


def test_a_log_without_tests_is_a_failure(tmp_path):
    lines, status = tally(tmp_path)
    assert (lines[-1], status) == ("0 passed, 1 failed", 1)
    assert "nothing ran" in lines[0]


def test_a_run_that_selected_no_case_is_a_failure(tmp_path):
    lines, status = tally(tmp_path, {"result": "OK", "stdout": NOTHING},
                          {"result": "OK", "stdout": "\nno tests ran in 0.01s\n"})
    assert (lines[-1], status) == ("0 passed, 2 failed", 1)
    assert lines[0] == "failed: holdfast:a / b (release): no case was selected"


def test_skipped_cases_are_named_with_their_reasons(tmp_path):
    """Whatever skips them: pytest, a doctest case that returns early, a whole program."""
    doctest = ("skipped: a disk: needs root\n"
               "[doctest] test cases: 5 | 5 passed | 0 failed | 7 skipped\n")
    entries = [{"result": "OK", "stdout": "skipped: x_test.py::test_a: no nft\n"
                                          "1 passed, 2 skipped in 0.21s\n"},
               {"result": "OK", "stdout": doctest},
               {"result": "SKIP", "stdout": "checking\nno mandoc here\n"}]
    assert tally(tmp_path, *entries) == ([
        "skipped: x_test.py::test_a: no nft",
        "skipped: holdfast:a / b: a case that gave no reason",
        "skipped: a disk: needs root",
        "skipped: holdfast:a / b: no mandoc here",
        "5 passed, 0 failed, 4 skipped"], 0)


def test_pytest_names_what_it_skips_in_the_words_that_the_tally_looks_for(tmp_path):
    """Also a case with parameters, of which pytest's own summary makes one line without a name."""
    (tmp_path / "conftest.py").write_bytes((TESTS / "conftest.py").read_bytes())
    (tmp_path / "x_test.py").write_text(
        "import pytest\n"
        "@pytest.mark.skipif(True, reason='needs root')\n"
        "@pytest.mark.parametrize('role', ['leader', 'follower'])\n"
        "def test_a(role): pass\n"
        "def test_b(): pytest.skip('no loop device')\n"
        "def test_c(): pass\n", encoding="utf-8")
    pytest = [sys.executable, "-B", "-m", "pytest", "-q", "-p", "no:cacheprovider", "."]
    ran = subprocess.run(pytest, cwd=tmp_path, capture_output=True, text=True, check=False,
                         env={**os.environ, "COLUMNS": "40", "PYTHONPATH": TESTS / "harness"})
    lines, status = tally(tmp_path, {"result": "OK", "stdout": ran.stdout})
    assert (lines, status) == ([
        "skipped: x_test.py::test_a[leader]: needs root",
        "skipped: x_test.py::test_a[follower]: needs root",
        "skipped: x_test.py::test_b: no loop device",
        "1 passed, 0 failed, 3 skipped"], 0)


@pytest.mark.parametrize("reason", ["needs root's rights, for mounts", "needs PostgreSQL"])
def test_ci_fails_if_a_right_that_it_has_was_the_reason_to_skip(tmp_path, monkeypatch, reason):
    monkeypatch.setenv("HOLDFAST_CI", "1")
    _, status = tally(tmp_path, {"result": "SKIP", "stdout": reason})
    assert status == ("root" in reason and abilities.is_privileged())


@pytest.mark.parametrize("reason, status", [
    ("needs busybox and tini", 1), ("needs Debian's python3-tooz", 1), ("spin is not installed", 1),
    ("needs the git history", 0), ("needs TUN devices: this machine has no /dev/net/tun", 0)])
def test_ci_fails_if_a_missing_program_was_the_reason_to_skip(tmp_path, monkeypatch, reason,
                                                              status):
    entry = {"result": "SKIP", "stdout": reason}
    monkeypatch.delenv("HOLDFAST_CI", raising=False)
    assert tally(tmp_path / "elsewhere", entry)[1] == 0
    monkeypatch.setenv("HOLDFAST_CI", "1")
    assert tally(tmp_path, entry)[1] == status


def test_a_case_that_hangs_is_named_with_its_line(tmp_path):
    (tmp_path / "conftest.py").write_bytes((TESTS / "conftest.py").read_bytes())
    (tmp_path / "x_test.py").write_text(
        "import signal\n"
        "def test_a(): pass\n"
        "def test_b(): signal.raise_signal(signal.SIGTERM)\n", encoding="utf-8")
    ran = subprocess.run([sys.executable, "-B", "-m", "pytest", "-q", "-p", "no:cacheprovider"],
                         cwd=tmp_path, capture_output=True, text=True, check=False,
                         env={**os.environ, "PYTHONPATH": TESTS / "harness"})
    lines, _ = tally(tmp_path, {"result": "TIMEOUT", "stdout": ran.stdout, "stderr": ran.stderr})
    assert lines == ["failed: holdfast:a / b (release): timeout",
                     f'      File "{tmp_path}/x_test.py", line 3 in test_b', "1 passed, 1 failed"]


@pytest.mark.parametrize("body", [
    "with Cell(nodes=1) as cell: cell.wait_leader(); assert False",
    "with Cell(nodes=1) as cell: cell.wait_leader()\n    assert False",
    "cell = Cell(nodes=1); cell.wait_leader(); assert False",
    "with LocalCell(nodes=1): assert False",
    "with Cell(nodes=1) as cell: cell.wait_leader(); signal.raise_signal(signal.SIGTERM)"],
    ids=["inside", "closed", "open", "LocalCell", "timeout"])
def test_the_node_logs_of_a_failed_case_are_kept_and_their_end_is_printed(tmp_path, body):
    (tmp_path / "conftest.py").write_text((TESTS / "conftest.py").read_text(encoding="utf-8")
                                          + f"NODE_LOGS = pathlib.Path('{tmp_path}/kept')\n")
    (tmp_path / "x_test.py").write_text(
        "import signal\n"
        "from python_fixtures import Cell, LocalCell\n"
        "def test_a(): Cell(nodes=1).close()\n"
        f"def test_b():\n    {body}\n", encoding="utf-8")
    ran = subprocess.run([sys.executable, "-B", "-m", "pytest", "-q", "-p", "no:cacheprovider"],
                         cwd=tmp_path, capture_output=True, text=True, check=False,
                         env={**os.environ, "PYTHONPATH": TESTS / "harness"})
    lines, _ = tally(tmp_path, {"result": "FAIL", "stdout": ran.stdout})
    (log,) = tmp_path.glob("kept/*/*")
    logged = log.read_text(encoding="utf-8")
    assert "test_b" in log.parent.name and "starting" in logged
    assert lines[0] == f"the end of {log}:" and "    " + logged.splitlines()[-1] in lines


def test_the_ten_slowest_tests_come_first(tmp_path):
    log = tmp_path / "asan-unit.json"
    log.write_text("".join(json.dumps({"name": f"t{n}", "result": "OK", "duration": n}) + "\n"
                           for n in range(12)), encoding="utf-8")
    said = subprocess.run([sys.executable, TESTS / "tally.py", "--slowest", log],
                          capture_output=True, text=True, check=True).stdout
    assert [" ".join(line.split()) for line in said.splitlines()] == [
        "the slowest tests:",
        *(f"{n} s t{n} (asan)" for n in range(11, 1, -1)), "12 passed, 0 failed"]
