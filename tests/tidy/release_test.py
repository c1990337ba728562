"""What goes with a release names the same versions, and the archive's manual has no dead link."""

import importlib
import re
import shutil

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
    assert dict(entries) == {version: commit for version, commit, _ in rows}
    released = text_of("tests/data/releases.txt").splitlines()[1:]
    assert [f"{commit[:7]} {level}" for _, commit, level in rows[:-1]] == released


def test_the_manual_of_the_archive_links_only_to_its_own_files(tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(ROOT / "packaging/portable")
    manual = shutil.copytree(ROOT / "docs", tmp_path / "manual")
    importlib.import_module("make_archive").unlink_sources(manual)
    links = [page.parent / link for page in manual.rglob("*.md")
             for link in re.findall(r"\]\(([\w/.-]+\.\w+)[#)]", page.read_text(encoding="utf-8"))]
    assert len(links) > 200 and not [link for link in links if not link.exists()]
    assert "(`ARCHITECTURE.md` in the sources)" in (manual / "glossary.md").read_text("utf-8")
