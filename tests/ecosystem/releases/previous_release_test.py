"""The previous release's own black-box tests of Python, lockctl and HTTP, run against this build.

differences.py lists what they may see differently. Only --long runs the files that duplicate a test
of this tree. To run one file:
./dev test --long "previous_release_test.py::test_python[aio_test.py]"
"""

import fnmatch
import os
import re
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from xml.etree import ElementTree

import pytest

from cell import ROOT, UNPACKED, binary
from differences import DIFFERENCES
from environment import IS_LONG
from released import NO_HISTORY, PREVIOUS, build_of, files_of, text_of

# A break fails every time. A released test that depends on timing can't be repaired any more, and
# its successor in this tree runs without a second try, so a race in the product isn't hidden.
TRIES = 3
# A test reaches the headers, sources, pages and examples of its tree through ROOT, or through one
# of the helpers that import ROOT.
READS_ITS_TREE = re.compile(
    r"\bROOT\b|(from|import) (cpp_interface|http_api|packaged_hosts|packet_delay|pages)\b")
IMPORTED_TEST = re.compile(r"^(?:from|import) (\w+_test)\b", re.MULTILINE)


def is_duplicate(path, read_released):
    """This tree has the same file, with the same imported tests, and none reads its own tree."""
    ours, text = ROOT / path, read_released(path)
    imported = {f"{os.path.dirname(path)}/{name}.py" for name in IMPORTED_TEST.findall(text)}
    return (ours.exists() and ours.read_text(encoding="utf-8") == text
            and not READS_ITS_TREE.search(text)
            and all(is_duplicate(each, read_released) for each in imported - {path}))


def each_file(*patterns, is_long=False):
    if is_long and not IS_LONG:
        return pytest.mark.skip(reason="only with ./dev test --long")
    paths = [path for pattern in patterns for path in fnmatch.filter(files_of(PREVIOUS), pattern)]
    skipped = pytest.param("", marks=pytest.mark.skip(reason=NO_HISTORY), id="all")
    assert paths or not files_of(PREVIOUS), patterns
    if not IS_LONG:
        paths = [path for path in paths if not is_duplicate(path, partial(text_of, PREVIOUS))]
    return pytest.mark.parametrize("path", paths or [skipped], ids=os.path.basename)


@pytest.fixture(name="tree", scope="module")
def edited_copy_of_the_release(tmp_path_factory):
    """Both builds are linked into it, since its tests can't bear a space in their paths."""
    build = build_of(PREVIOUS)
    tree = tmp_path_factory.mktemp("release") / "holdfast"
    shutil.copytree(build.parent, tree, ignore=shutil.ignore_patterns("build", "corpus"))
    (tree / "build").mkdir()
    for entry in *build.iterdir(), ROOT / "build/tools":  # ./dev unpacks uWSGI and Apache there
        (tree / "build" / entry.name).symlink_to(entry)
    (tree / "tested").symlink_to(binary("daemon/holdfastd").resolve().parents[1])
    for edits in DIFFERENCES.values():
        for edit in edits:
            file = tree / "tests" / edit.file
            text = file.read_text(encoding="utf-8")
            assert text.count(edit.was) == 1, edit
            file.write_text(text.replace(edit.was, edit.now), encoding="utf-8")
    return tree


def run_file(tree, path, folder, env):
    """(the last run of pytest, the cases that ran again, the skipped ones with their reasons)"""
    report = folder / "cases.xml"

    def run(*options):
        return subprocess.run(
            [sys.executable, "-B", "-m", "pytest", "-q", "--tb=short", "--rootdir", tree,
             "-o", f"cache_dir={folder}/cache", f"--junitxml={report}", *options, path],
            cwd=tree, env=env, text=True, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, check=False)

    def cases_with(*outcomes):
        return {case.get("name"): outcome.get("message")
                for case in ElementTree.parse(report).iter("testcase")
                for outcome in case if outcome.tag in outcomes}

    done, again = run(), []
    skipped = cases_with("skipped")
    for _ in range(TRIES - 1):
        if done.returncode == pytest.ExitCode.TESTS_FAILED:
            again += cases_with("failure", "error").items()
            done = run("--last-failed")
    return done, again, skipped


@pytest.fixture(name="runs", scope="module")
def fixture_runs(request, tree, tmp_path_factory):
    """A future for each chosen file. They mostly wait, so several run at once."""
    paths = [item.callspec.params["path"] for item in request.session.items
             if "runs" in item.fixturenames and not item.get_closest_marker("skip")]
    # Not on the pool's threads: pytest removes a variable of its own after each case.
    env = {**os.environ, "HOLDFAST_BUILD": str(tree / "tested"), "PYTHONPATH": str(UNPACKED)}
    pool = ThreadPoolExecutor(int(os.environ.get("HOLDFAST_JOBS", 1)) + 1)
    yield {path: pool.submit(run_file, tree, path, tmp_path_factory.mktemp("run"), env)
           for path in paths}
    pool.shutdown(cancel_futures=True)


@pytest.fixture(name="check")
def fixture_check(runs, retried):
    def check(path):
        done, again, skipped = runs[path].result()
        for case, message in again:
            retried(case, message)
        if done.returncode != 0:
            # Indented, so that tally.py doesn't count these lines.
            pytest.fail(done.stdout[-20_000:].replace("\n", "\n  "), pytrace=False)
        if skipped:
            pytest.skip(f"no case failed, but the release skips these here: {skipped}")
    return check


@each_file("tests/*/python/*_test.py", "tests/tidy/typing_test.py")
def test_python(check, path):
    check(path)


@each_file("tests/*/lockctl/*_test.py")
def test_lockctl(check, path):
    check(path)


@each_file("tests/system/http/*_test.py", "tests/system/daemon/metrics_test.py", is_long=True)
def test_http(check, path):
    check(path)


@each_file("tests/ecosystem/packages/locks_test.py", "tests/ecosystem/packages/tls_test.py",
           is_long=True)
def test_go_node_and_java(check, path):
    """These build the release's own clients."""
    check(path)


@pytest.mark.parametrize("name, changed, expected", [
    ("keys", "modes", True), ("keys", "keys", False), ("aio_same", "keys", False),
    ("interface", "keys", False), ("pytest_plugin", "keys", False)])
def test_a_duplicate_is_unchanged_and_reads_nothing_of_its_tree(name, changed, expected):
    def read_released(path):
        text = (ROOT / path).read_text(encoding="utf-8")
        return text + "# changed" if path.endswith(f"/{changed}_test.py") else text
    assert is_duplicate(f"tests/system/python/{name}_test.py", read_released) == expected


def test_every_helper_that_reads_its_tree_is_known():
    helpers = [path.stem for path in ROOT.glob("tests/harness/*.py")
               if re.search(r"import .*\bROOT\b", path.read_text(encoding="utf-8"))]
    assert helpers and all(READS_ITS_TREE.search(f"import {name}") for name in helpers)
