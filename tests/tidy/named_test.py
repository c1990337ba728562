"""`./dev test NAME` runs what is meant, all of it and nothing else."""

import os
import pathlib
import sys

import pytest

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests"))

import named  # noqa: E402

if "HOLDFAST_BUILD" not in os.environ:
    pytest.skip("HOLDFAST_BUILD names no build directory", allow_module_level=True)
TESTS = named.read_tests(pathlib.Path(os.environ["HOLDFAST_BUILD"]))


def chosen(name):
    """(test, what its program is told besides) for each test that a name stands for."""
    choices = named.find(TESTS, name)
    return [(test.name, *named.arguments(test, mine)) for test in TESTS
            if (mine := {choice for choice in choices if choice.test == test.name})]


@pytest.mark.parametrize("name, expected", [
    ("store", [("store under fire", []), ("store", [])]),  # the suite, not the test of that name
    ("paxos", [("paxos", [])]),
    ("torture", [("faults, torture", [])]),
    ("../../tests/cluster/backup_test.py", [("backups and lost majorities", [])]),
    ("quorum_test", [("paxos", ["--source-file=*tests/unit/paxos/quorum_test.cc"])]),
    ("tests/unit/paxos", [("paxos", [])]),
    ("tests/store/under_fire_test.cc",
     [("store under fire", ["--source-file=*tests/store/under_fire_test.cc"])]),
    ("flip_test.cc", [("store under fire", ["--source-file=*tests/store/flip_test.cc"])]),
    ("tally_test.py", [("checkers", ["-k", "tally_test.py"])]),
    ("leader re-proposes", [("paxos", [
        "--test-case=paxos: a new leader re-proposes the value of the highest ballot"])]),
    ("highest ballot new leader re-proposes", [("paxos", [
        "--test-case=paxos: a new leader re-proposes the value of the highest ballot"])]),
    ("tally_test.py::test_a_log_without_tests_is_a_failure",
     [("checkers", ["-k", "test_a_log_without_tests_is_a_failure"])]),
])
def test_a_name_stands_for(name, expected):
    assert chosen(name) == expected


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
        assert len(named.doctest_cases(path, [])) == text.count("\nTEST_CASE"), path
