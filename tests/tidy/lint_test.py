"""What the linters may let through: no more than what is allowed, whatever history there is."""

import itertools
import os
import pathlib
import re
import shutil
import subprocess

import pytest

import lint
import tidy

BUILD = pathlib.Path(os.environ.get("HOLDFAST_BUILD", lint.ROOT / "build/release")).resolve()
PLANTED = {  # suffix -> a line with an error, and the linter's code for it
    ".cc": ("int  planted;", "-Wclang-format-violations"),
    ".js": ("planted();", "Error"),
    ".py": ("PLANTED: str = 1+ 1", "E225"),
    ".sh": ("cd planted", "SC2164"),
}
SAME_LANGUAGE = {".h": ".cc", ".mjs": ".js"}


def complaint(path, line, text):
    return next(lint.complaints_in(f"{path}:{line}:1: {text}\n"))


def test_complaints_of_all_linters_are_read():
    assert complaint("a.py", 3, "E501 line too long")[:3] == ("a.py", 3, "E501")
    assert complaint("a.sh", 3, "warning: x unused [SC2034]").code == "SC2034"
    said = "error: 'x' used after it was moved [bugprone-use-after-move,-warnings-as-errors]"
    assert complaint("../../a.cc", 3, said).code == "bugprone-use-after-move"
    assert complaint("a.py", 3, 'error: Need "x: List[<type>] = ..."  [var-annotated]').code == (
        "var-annotated")
    assert not list(lint.complaints_in("a.py:3: note: see there\nFound 1 error in 1 file\n"))
    (first,) = lint.complaints_in("1 warning generated.\na.cc:3:1: error: x [y-z]\n")
    assert (first.path, first.code) == ("a.cc", "y-z")


def test_one_more_than_allowed_is_told_with_all_of_its_kind():
    found = [complaint("a.py", line, "F401 unused") for line in (1, 2)]
    other = complaint("b.py", 1, "F401 unused")
    assert list(lint.judge([*found, other], {("a.py", "F401"): 2, ("b.py", "F401"): 1})) == []
    assert list(lint.judge([*found, other], {("a.py", "F401"): 1, ("b.py", "F401"): 1})) == found
    assert list(lint.judge([other], {("a.py", "F401"): 2})) == [other]


def test_what_is_allowed_is_a_kind_of_complaint_or_a_whole_file(tmp_path):
    path = pathlib.Path(tmp_path, "list.txt")
    path.write_text("a.py F401 2\nb.cc\n", encoding="utf-8")
    assert lint.read_allowed(path) == {("a.py", "F401"): 2, ("b.cc", ""): 0}


def test_scripts_without_a_suffix_are_found_by_their_first_line():
    found = lint.sources()
    assert "dev" in found["bash"] and "tests/faults/torture" in found["python3"]
    assert "packaging/jobs.sh" in found["sh"] and "tests/harness/skip.h" in found["cpp"]


def test_clang_tidy_looks_at_what_the_previous_release_does_not_have(tmp_path, monkeypatch):
    monkeypatch.setattr(lint, "ROOT", tmp_path)
    (tmp_path / "tests/data").mkdir(parents=True)
    (tmp_path / "tests/data/releases.txt").write_text("older 1\nHEAD 2\n")
    for name in ".clang-tidy", "same.cc", "edited.cc", "old.cc":
        (tmp_path / name).write_text(name)
    files = ["same.cc", "edited.cc", "moved.cc", "new.cc"]
    assert lint.changed_since_release(files) == files  # without a history
    lint.run("sh", "-ec", "git init; git add .; git -c user.name=a -c user.email=a@b commit -m a; "
                          "echo 1 >edited.cc; echo 2 >new.cc; mv old.cc moved.cc")
    assert lint.changed_since_release(files) == ["edited.cc", "new.cc"]
    (tmp_path / ".clang-tidy").write_text("other checks")
    assert lint.changed_since_release(files) == files


# -- planted errors --------------------------------------------------------------------------------


def language_of(path):
    """The usual suffix of the file's language. It doesn't rely on lint.sources()."""
    if path.suffix in PLANTED or path.suffix in SAME_LANGUAGE:
        return SAME_LANGUAGE.get(path.suffix, path.suffix)
    with open(path, "rb") as file:
        interpreter = re.match(rb"#!.*(python3|sh)\b", file.readline())
    if interpreter and os.access(path, os.X_OK):
        return ".py" if interpreter[1] == b"python3" else ".sh"
    return None


@pytest.fixture(name="tree")
def fixture_tree(tmp_path, monkeypatch):
    """Points lint.py at a tree with the names of all real source files, and returns their
    languages. The files keep only their opening `#` comments, so the linters need little CPU."""
    root, languages = tmp_path / "tree", {}
    for name in tidy.list_files(lint.ROOT):
        real, copy = lint.ROOT / name, root / name
        if name.startswith(tidy.NOT_OURS) or "/corpus/" in name:
            continue
        copy.parent.mkdir(parents=True, exist_ok=True)
        if name.startswith(".clang-"):
            shutil.copy(real, copy)
        elif language := language_of(real):
            languages[name] = language
            lines = real.read_text(encoding="utf-8").splitlines(keepends=True)
            opening = itertools.takewhile(lambda line: line.startswith(("#!", "# ")), lines)
            copy.write_text("".join(opening), encoding="utf-8")
            shutil.copymode(real, copy)
    monkeypatch.setattr(lint, "ROOT", root)
    monkeypatch.setattr(lint, "CACHE", tmp_path / "cache")
    return languages


def plant(name, line):
    with open(lint.ROOT / name, "a", encoding="utf-8") as file:
        print(line, file=file)


def failed_run(monkeypatch, capsys, *arguments):
    """(path, code) of each complaint with which lint.py fails."""
    monkeypatch.setattr("sys.argv", ["lint.py", *arguments])
    assert lint.main() == 1
    return {(each.path, each.code) for each in lint.complaints_in(capsys.readouterr().out)}


def test_an_error_is_caught_in_every_file_and_a_type_error_only_in_the_source(tree, monkeypatch,
                                                                              capsys):
    for name, language in tree.items():
        plant(name, PLANTED[language][0])
    found = failed_run(monkeypatch, capsys)
    assert set(tree.values()) == set(PLANTED)
    assert {(name, PLANTED[language][1]) for name, language in tree.items()} - found == set()
    source = {name for name, language in tree.items()
              if language == ".py" and "tests" not in pathlib.PurePath(name).parts}
    assert "packaging/make_image.py" in source
    assert {name for name, code in found if code == "assignment"} == source


@pytest.fixture(name="changed_file")
def fixture_changed_file(tree):
    """Gives the tree the real compile commands and a release. Returns a file changed since."""
    for real in BUILD / "compile_commands.json", *BUILD.glob("**/*-unity*.cpp"):
        copy = lint.ROOT / "build/release" / real.relative_to(BUILD)
        copy.parent.mkdir(parents=True, exist_ok=True)
        text = real.read_text(encoding="utf-8")
        copy.write_text(text.replace(f"{BUILD.parents[1]}/", f"{lint.ROOT}/"), encoding="utf-8")
    plant("packaging/jobs.sh", "echo 1")
    plant("tests/data/releases.txt", "HEAD 1")
    lint.run("sh", "-ec", "git init; git add .; git -c user.name=a -c user.email=a@b commit -m a")
    name = "bindings/cli/run/leftovers.cc"
    plant(name, "bool planted(int number) { return number == number; }")
    return name


def test_clang_tidy_catches_a_planted_error_also_after_it_has_crashed(changed_file, tmp_path,
                                                                      monkeypatch, capsys):
    arguments = "--clang-tidy", str(lint.ROOT / "build/release")
    with monkeypatch.context() as patch:
        fake(patch, tmp_path, "clang-tidy",
             f'[ "$1" != --version ] || exec {shutil.which("clang-tidy")} --version; kill -9 $$')
        with pytest.raises(lint.Aborted, match="clang-tidy"):
            failed_run(patch, capsys, *arguments)
    assert failed_run(monkeypatch, capsys, *arguments) == {
        (changed_file, "misc-redundant-expression")}


@pytest.mark.parametrize("neighbor", ["child.cc", "supervisor.cc"])  # before and after it
def test_a_file_that_debians_gcc_rejects_is_caught_also_after_it_passed(changed_file, neighbor):
    checker = lint.ClangTidy(lint.ROOT / "build/release")
    files = [changed_file, f"bindings/cli/run/{neighbor}"]
    plant(files[1], "int correct;")
    assert not list(checker.compile_for_release(files))
    plant(changed_file, "std::string without_its_header;")
    assert {each.path for each in checker.compile_for_release(files)} == {changed_file}


def test_mandoc_catches_a_planted_error_in_every_page(tmp_path):
    pages = [shutil.copy(page, tmp_path) for page in lint.ROOT.glob("man/*.[1-8]")]
    for page in pages:
        plant(page, ".Zz planted")
    done = check_manual_pages(*pages)
    assert done.returncode == 1 and done.stdout.count(".Zz planted") == len(pages) > 0


# -- linters that abort ----------------------------------------------------------------------------


def fake(monkeypatch, directory, tool, script):
    (directory / tool).write_text(f"#!/bin/sh\n{script}\n", encoding="utf-8")
    (directory / tool).chmod(0o755)
    monkeypatch.setenv("PATH", str(directory), prepend=":")


def check_manual_pages(*pages):
    return subprocess.run([pathlib.Path(__file__).with_name("manual_pages.sh"), *pages],
                          capture_output=True, text=True, check=False)


ABORTS = pytest.mark.parametrize("script", [
    "exit 1", "echo out of memory >&2; exit 1", "echo a:1:1: E1 allowed; exit 6", "kill -9 $$"])


@ABORTS
@pytest.mark.parametrize("tool", ["clang-format", "shellcheck", "eslint", "flake8", "mypy"])
def test_a_linter_that_aborts_fails_the_run(tool, script, tmp_path, monkeypatch):
    fake(monkeypatch, tmp_path, tool, script)
    (tmp_path / f"{tool}.py").write_text(f"import os; os.execlp({tool!r}, {tool!r})")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))  # for those that run as `python3 -m`
    with pytest.raises(lint.Aborted, match=tool):
        getattr(lint, tool.replace("-", "_"))(["a"])


@ABORTS
def test_the_check_of_the_manual_pages_fails_if_mandoc_aborts(script, tmp_path, monkeypatch):
    fake(monkeypatch, tmp_path, "mandoc", script)
    assert check_manual_pages("a.1").returncode == 1


def test_lint_py_reports_an_abort_and_exits_with_1(tmp_path, monkeypatch):
    fake(monkeypatch, tmp_path, "clang-format", "echo out of memory; exit 1")
    done = subprocess.run(["/usr/bin/python3", "-B", lint.__file__], capture_output=True, text=True,
                          check=False)
    assert done.returncode == 1 and "aborted with status 1:\nout of memory" in done.stderr


def test_only_a_change_of_code_or_of_a_directive_needs_clang_tidy_again():
    source = 'char quote = \'"\';  // the "old" comment\nf("http://a");\n'
    assert lint.code_words(source) == lint.code_words("// new\n" + source.replace("old", "new"))
    assert lint.code_words(source) != lint.code_words(source.replace("//a", "//b"))
    assert lint.code_words(source) != lint.code_words(source.replace("comment", "NOLINT"))
