"""What the linters may let through: no more than what is allowed, whatever history there is."""

import pathlib

import lint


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


def test_eslint_runs_and_complains(tmp_path):
    (tmp_path / "a.js").write_text("missing();\n", encoding="utf-8")
    (found,) = lint.eslint([tmp_path / "a.js"])
    assert "'missing' is not defined" in found.text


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
