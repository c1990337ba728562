"""`./dev test NAME...`: finds the tests that are meant.

A name is the first of these that there is: a path of the tree; a suite; a test of Meson's; the end
of a test file's path, also with `::test_case` behind it, as pytest prints it; words in the names of
Meson's tests; a case; the beginnings of words in the names of cases, in this order or else in any.
Meson's description of the build says what there is, and the sources say which cases.
"""

import dataclasses
import difflib
import json
import os
import pathlib
import re

import sources

ROOT = pathlib.Path(__file__).resolve().parents[1]
SHOWN = 8  # near names
DOCTEST_CASE = re.compile(
    r'^TEST_CASE(?:_FIXTURE\(\s*\w+\s*,|\()\s*((?:"(?:[^"\\]|\\.)*"\s*)+)', re.MULTILINE)
PYTEST_CASE = re.compile(r"^def (test_\w+)", re.MULTILINE)


@dataclasses.dataclass
class Test:
    """One of Meson's tests, and which cases it runs of which file; a plain program has none."""

    name: str
    suites: list
    targets: list  # to build
    files: dict    # path below the root -> names of cases
    framework: str


@dataclasses.dataclass(frozen=True)
class Choice:
    """A test as a whole, or one file of it, or one case."""

    test: str
    file: str = ""
    case: str = ""


def below_root(path):
    return os.path.relpath(os.path.normpath(path), ROOT)


def words(text):
    """So that 'a_full_disk', 'a full disk' and 'A full disk' are the same."""
    return " " + re.sub(r"[\W_]+", " ", text.lower()).strip()


def doctest_cases(path):
    text = (ROOT / path).read_text(encoding="utf-8")
    return [re.sub(r'\\(.)', r"\1", "".join(re.findall(r'"((?:[^"\\]|\\.)*)"', quoted)))
            for quoted in DOCTEST_CASE.findall(text)]


def sources_of(target):
    """Its own folder's, also those that are compiled several at once."""
    for group in target["target_sources"]:  # a newer Meson lists the linker too, without sources
        for source in group.get("sources", ()):
            yield below_root(source)
        for source in group.get("generated_sources", ()):
            if "-unity" in source:
                included = re.findall("#include<(.*)>", pathlib.Path(source).read_text("utf-8"))
                yield from map(below_root, included)


def files_of(command, program):
    """What a test runs: file -> names of cases; and the framework, which a plain program has not.
    `program` is the target that makes it, if it is built."""
    if "pytest" in command:
        paths = [pathlib.Path(word) for word in command if word.endswith(".py")]  # also gone ones
        return {below_root(path): PYTEST_CASE.findall(path.read_text("utf-8")) if path.exists()
                else [] for path in paths}, "pytest"
    named = [below_root(word) for word in command if os.path.isfile(word)]
    files = {file: [] for file in named if file.startswith("tests/")}
    if program:
        folder = below_root(os.path.dirname(program["defined_in"]))
        files |= {source: doctest_cases(source) for source in sources_of(program)
                  if source.startswith(folder + "/")}
    return files, "doctest" if any(files.values()) else ""


def read_tests(build):
    """All tests that Meson knows in this build directory."""
    def info(kind):
        return json.loads((build / "meson-info" / f"intro-{kind}.json").read_text("utf-8"))

    targets = {target["id"]: target for target in info("targets")}
    tests = []
    for entry in info("tests"):
        needed = [targets[i] for i in entry["depends"]]
        program = next((t for t in needed if entry["cmd"][0] in t["filename"]), None)
        tests.append(Test(
            entry["name"], [suite.partition(":")[2] for suite in entry["suite"]],
            [os.path.relpath(file, build) for target in needed for file in target["filename"]],
            *files_of(entry["cmd"], program)))
    return tests


def path_of(name: str) -> str:
    """The file or folder of the tree that a name is, as seen from here or from the root; or ""."""
    there = (below_root(path) for path in (name, ROOT / name) if name and os.path.exists(path))
    return next((path for path in there if not path.startswith(("..", "build"))), "")


def at_path(tests: list[Test], path: str) -> list[Choice]:
    """The tests of a source, or those in a file or folder of tests. A helper stands for the tests
    beside it."""
    if others := sources.tests_of(path):
        return [choice for other in others for choice in at_path(tests, other)]
    inside = [test for test in tests if f"{test.name.partition(',')[0]}/".startswith(path + "/")]
    # The linters and the further seeds lie in everyday folders, but not in their suites.
    usual = [test for test in inside if test.suites[0] in test.name.split("/")]
    found = ([Choice(test.name) for test in usual or inside]
             or [Choice(test.name, path) for test in tests if test.files.get(path)])
    return found or (at_path(tests, os.path.dirname(path)) if path.count("/") > 1 else [])


def in_files(tests, name):
    """Choices for the end of a file's or a folder's path, or for FILE::CASE."""
    path, _, case = name.partition("::")
    # As seen from here, or from the root; pytest prints paths as seen from the build directory.
    paths = {below_root(path), re.sub(r"^(\.\.?/)+", "", path).rstrip("/")}
    endings = tuple(f"/{path}{suffix}" for path in paths for suffix in ("", ".py", ".cc"))
    folders = tuple(f"tests/{path}/" for path in paths)
    chosen = []
    for test in tests:
        for file, cases in test.files.items():
            if not f"/{file}".endswith(endings) and not file.startswith(folders):
                continue
            if case and case.partition("[")[0] in cases:
                chosen.append(Choice(test.name, file, case))
            elif not case and (cases or not test.framework):
                chosen += at_path(tests, file)
    return chosen


def find(tests, name):
    """What is meant by a name; nothing if it is unknown."""
    if path := path_of(name):
        return at_path(tests, path)
    lower, wanted = name.lower(), words(name)
    if not wanted.strip():
        return []

    def in_any_order(case):
        return all(" " + word in words(case) for word in wanted.split())

    cases = [Choice(test.name, file, case) for test in tests
             for file, cases in test.files.items() for case in cases]
    return ([Choice(test.name) for test in tests if lower in test.suites]
            or [Choice(test.name) for test in tests if lower == test.name.lower()]
            or in_files(tests, name)
            or [Choice(test.name) for test in tests if wanted + " " in words(test.name) + " "]
            or [choice for choice in cases if words(choice.case) == wanted]
            or [choice for choice in cases if wanted in words(choice.case)]
            or [choice for choice in cases if in_any_order(choice.case)])


def near(tests, name):
    """Names that share most words with this one, mistyped ones too."""
    names = {suite for test in tests for suite in test.suites} | {test.name for test in tests}
    for test in tests:
        names.update(test.files, *test.files.values())
    vocabulary = {word for known in names for word in words(known).split()}
    wanted = [set(difflib.get_close_matches(word, vocabulary, n=5, cutoff=0.7))
              for word in words(name).split()]

    def shared(known):
        has = set(words(known).split())
        return sum(1 for alike in wanted if alike & has), -len(has)

    ranked = sorted((known for known in names if shared(known)[0]), key=shared, reverse=True)
    return ranked[:SHOWN]


def pytest_expression(test, files, cases):
    """What -k is told. It looks for parts of names, so longer ones must be kept out."""
    parts = [os.path.basename(file) for file in files]
    known = {name for names in test.files.values() for name in names}
    for case in cases:
        if not re.fullmatch(r"[\w:+.\[\]/-]+", case):  # parameters that the expression can't hold
            case = case.partition("[")[0]
        longer = sorted(name for name in known - cases if case.partition("[")[0] in name
                        and name != case.partition("[")[0])
        parts.append(" and not ".join([case, *longer]))
    return " or ".join(parts)


def arguments(test, choices):
    """What the test's program is told besides to run these choices alone, in one run or two."""
    files = sorted({choice.file for choice in choices if not choice.case})
    cases = {choice.case for choice in choices if choice.case and choice.file not in files}
    if (Choice(test.name) in choices or not test.framework
            or all(file in files or not there for file, there in test.files.items())):
        return [[]]
    if test.framework == "pytest":
        return [["-k", pytest_expression(test, files, cases)]]
    # doctest runs only what both filters let through. A comma would end a name.
    escaped = [case.replace("\\", r"\\").replace(",", r"\,") for case in sorted(cases)]
    return ([["--source-file=" + ",".join("*" + file for file in files)]] if files else []) + (
        [["--test-case=" + ",".join(escaped)]] if cases else [])
