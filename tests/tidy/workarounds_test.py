"""The table of workarounds names only source files and tests that exist."""

import re

import pytest

from cell import ROOT

PAGE = (ROOT / "docs/internals/workarounds.md").read_text(encoding="utf-8")
ROWS = [line.split(" | ") for line in PAGE.splitlines() if line.startswith("| ")][1:]


@pytest.mark.parametrize("row", ROWS, ids=lambda row: row[0].strip("|` "))
def test_a_workaround_has_its_source_file_and_its_test(row):
    _, workaround, _, test, _ = row
    assert (ROOT / workaround.split("`")[1]).is_file()
    files = list((ROOT / "tests").rglob(test.split("`")[1]))
    assert files
    text = "\n".join(file.read_text(encoding="utf-8") for file in files)
    cases = re.findall(r"def test_.*|TEST_CASE.*", text)
    for words in re.findall('"(.*?)"', test):
        assert any(words in case.replace("_", " ") for case in cases)
