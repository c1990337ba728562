"""`./dev test NAME` runs what is meant, all of it and nothing else."""

import os
import pathlib
import re
import subprocess

import pytest

import named
import run
import sources
import tidy
from cell import ROOT

if "HOLDFAST_BUILD" not in os.environ:
    pytest.skip("HOLDFAST_BUILD names no build directory", allow_module_level=True)
TESTS = named.read_tests(pathlib.Path(os.environ["HOLDFAST_BUILD"]))
PAXOS, STORE = "tests/unit/lockcore/paxos", "tests/unit/lockcore/store"


def chosen(name):
    """(test, what its program is told besides) for each test that a name stands for."""
    choices = named.find(TESTS, name)
    return [(test.name, *named.arguments(test, mine)) for test in TESTS
            if (mine := {choice for choice in choices if choice.test == test.name})]


@pytest.mark.parametrize("name, expected", [
    ("store", [(STORE, []), ("tests/faults/store", [])]),
    ("paxos", [(PAXOS, [])]),
    ("torture", [("tests/faults/torture", [])]),
    ("../../tests/system/daemon/backup_test.py", [("tests/system/daemon/backup_test.py", [])]),
    ("quorum_test", [(PAXOS, [f"--source-file=*{PAXOS}/quorum_test.cc"])]),
    (PAXOS, [(PAXOS, [])]),
    (f"{PAXOS}/witness.h", [(PAXOS, [])]),
    ("lockcore/paxos/", [(PAXOS, [])]),
    ("lockcore/paxos/log/log.cc", [(PAXOS, [])]),
    ("daemon/config/config.cc", [("tests/system/daemon/daemon_config_test.py", [])]),
    ("tests/faults/store/under_fire_test.cc",
     [("tests/faults/store", ["--source-file=*tests/faults/store/under_fire_test.cc"])]),
    ("flip_test.cc", [("tests/faults/store", ["--source-file=*tests/faults/store/flip_test.cc"])]),
    ("tally_test.py", [("tests/tidy/tally_test.py", [])]),
    ("leader re-proposes", [(PAXOS, [
        "--test-case=paxos: a new leader re-proposes the value of the highest ballot"])]),
    ("highest ballot new leader re-proposes", [(PAXOS, [
        "--test-case=paxos: a new leader re-proposes the value of the highest ballot"])]),
    ("tally_test.py::test_a_log_without_tests_is_a_failure",
     [("tests/tidy/tally_test.py", ["-k", "test_a_log_without_tests_is_a_failure"])]),
])
def test_a_name_stands_for(name, expected):
    assert sorted(chosen(name)) == sorted(expected)


def test_a_case_is_run_without_others_whose_names_begin_with_its_own():
    test = named.Test("t", [], [], {"a_test.py": ["test_a", "test_a_b", "test_c"]}, "pytest")
    assert named.arguments(test, {named.Choice("t", "a_test.py", "test_a[x]")}) == [
        ["-k", "test_a[x] and not test_a_b"]]


def test_a_comma_in_a_case_of_doctest_doesnt_end_its_name():
    test = named.Test("t", [], [], {"a_test.cc": ["a, b", "c"]}, "doctest")
    assert named.arguments(test, {named.Choice("t", "a_test.cc", "a, b")}) == [
        [r"--test-case=a\, b"]]


@pytest.mark.parametrize("name, near", [("paxso", "paxos"), ("bakup_test", "backup_test.py"),
                                        ("a fall disk", "test_a_full_disk")])
def test_near_names_are_listed_for_one_that_matches_nothing(name, near):
    assert not named.find(TESTS, name)
    assert any(near in shown for shown in named.near(TESTS, name))


def test_all_cases_in_the_sources_are_known():
    for path in ROOT.glob("tests/**/*_test.cc"):
        text = path.read_text(encoding="utf-8")
        assert len(named.doctest_cases(path)) == text.count("\nTEST_CASE"), path


def test_each_source_has_tests_and_no_row_is_stale():
    for beginning, patterns in sources.TESTS.items():
        assert [*ROOT.glob(beginning + "*")], beginning
        assert all([*ROOT.glob("tests/" + pattern)] for pattern in patterns.split()), beginning
    for folder in {os.path.dirname(path) for path in tidy.list_files(ROOT)} - {""}:
        assert named.find(TESTS, folder), folder


@pytest.fixture(name="planned")
def fixture_planned(monkeypatch):
    """planned(argument...): the names of the tests that ./dev test would run, by tree."""
    monkeypatch.setattr(run, "tests_in", lambda tree: TESTS)
    return lambda *words: {tree: {choice.test for choice in choices}
                           for tree, choices in run.make_plan(run.parse([*words])).items()}


def test_each_test_runs_every_day_or_in_the_rest_or_is_long(planned):
    everyday, rest = planned()["release"], planned("--rest")["release"]
    long = {test.name for test in TESTS if test.suites == ["long"]}
    assert sorted([*everyday, *rest, *long]) == sorted(test.name for test in TESTS)
    assert planned("--long")["release"] == everyday | rest | long
    assert list(planned("--rest")) == ["release"]
    assert list(planned("--all")) == ["release", "asan"]


@pytest.mark.parametrize("words", [[], ["--all"], ["paxos"]])
def test_a_plain_run_says_what_it_left_out_before_the_count(planned, monkeypatch, tmp_path, capsys,
                                                            words):
    (tmp_path / "log").write_text('{"name": "a", "result": "OK"}\n')
    monkeypatch.setattr(run, "LOGS", tmp_path)
    monkeypatch.setattr(run, "build", lambda *_: None)
    monkeypatch.setattr(run, "count_jobs", lambda *_: "1")  # so nothing is built ahead
    monkeypatch.setattr(run, "run", lambda *_: [tmp_path / "log"])
    assert run.main(run.parse(words)) == 0
    *_, note, count = ["", *capsys.readouterr().out.splitlines()]
    assert ("./dev test --rest" in note) == (not words) and count.endswith(" passed, 0 failed")


def test_a_plain_meson_test_runs_the_everyday_tests(planned):
    listed = subprocess.check_output(["meson", "test", "--no-rebuild", "--list"], text=True,
                                     cwd=os.environ["HOLDFAST_BUILD"])
    assert set(re.findall("tests/.*", listed)) == planned()["release"]


def test_the_unit_tests_of_a_path_run_in_the_quick_tree(planned):
    assert planned("lockcore/paxos") == {"quick": {PAXOS}}
    assert planned("paxos") == {"release": {PAXOS}}
    assert planned("lockcore/paxos", "--asan") == {"asan": {PAXOS}}


def test_a_run_fails_if_meson_ends_half_way(planned, monkeypatch, tmp_path):
    log = tmp_path / "build/release/meson-logs/testlog-all.json"
    log.parent.mkdir(parents=True)
    (tmp_path / "packaging").symlink_to(ROOT / "packaging")
    monkeypatch.setattr(run, "ROOT", tmp_path)
    monkeypatch.setattr(subprocess, "call", lambda *_, env: log.write_text('{"result": "OK"}\n'))
    with pytest.raises(SystemExit, match="after 1 of 2 tests"):
        list(run.run("release", {named.Choice(PAXOS), named.Choice(STORE)}))


def test_a_long_run_repeats_the_python_tests_on_a_second_interpreter(planned, monkeypatch):
    monkeypatch.setenv("HOLDFAST_SECOND_PYTHON", "python3.14")
    assert planned("--long")["second"] >= planned("tests/system/python")["release"]
    assert "second" not in planned("--all")


def test_a_removed_file_is_still_listed_so_that_the_tree_is_configured_anew():
    files, _ = named.files_of(["pytest", f"{ROOT}/tests/gone_test.py"], None)
    assert files == {"tests/gone_test.py": []}
