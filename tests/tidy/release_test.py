"""What goes with a release names the same versions, and the installed manual has no dead link."""

import re
import shutil
import subprocess
import sys

from cell import ROOT


def text_of(path):
    return (ROOT / path).read_text(encoding="utf-8")


def test_the_changelog_has_each_version_with_its_commit():
    entries = re.findall(r"^## (\S+)\n\n(?:Commit `(\w+)`)?", text_of("CHANGELOG.md"), re.M)
    versions = [version for version, _ in entries]
    assert entries[0] == (re.search(r" version: '(.*?)'", text_of("meson.build"))[1], "")
    assert versions == re.findall(r"^holdfast \((.*?)\)", text_of("debian/changelog"), re.M)
    rows = re.findall(r"^\| (\d+\.\d+\.\d+)[^|]*\| (?:`(\w+)`|this one) \| (\d+) \|",
                      text_of("docs/compatibility.md"), re.M)
    assert entries[:len(rows)] == [(version, commit) for version, commit, _ in reversed(rows)]
    released = text_of("tests/data/releases.txt").splitlines()[1:]
    assert [f"{commit[:7]} {level}" for _, commit, level in rows[-2:-1]] == released


def test_the_changelog_dates_its_releases_newest_first():
    sections = text_of("CHANGELOG.md").split("\n## ")[1:]
    if "\n\nNot released yet." in sections[0]:
        del sections[0]
    dates = [re.search(r"[Rr]eleased on (\d{4}-\d\d-\d\d)", each)[1] for each in sections]
    assert len(dates) > 1 and dates == sorted(dates, reverse=True)


def test_the_installed_manual_links_only_to_installed_files(tmp_path):
    shutil.copytree(ROOT / "docs", tmp_path / "manual")
    subprocess.run([sys.executable, "-B", ROOT / "packaging/portable/manual_links.py", tmp_path],
                   check=True)
    pages = {page: page.read_text(encoding="utf-8") for page in tmp_path.rglob("*.md")}
    targets = {(page.parent / link).resolve() for page, text in pages.items()
               for link in re.findall(r"\]\(([\w/.-]+\.\w+)[#)]", text)}
    assert not [target for target in targets if not target.exists()]
    for name in "manual/troubles.md", "CHANGELOG.md", "bindings/go/README.md":
        assert tmp_path / name in targets
    assert "](../../manual/" in pages[tmp_path / "bindings/go/README.md"]
    assert "(`man/holdfastd.8` in the sources)" in pages[tmp_path / "manual/troubles.md"]
