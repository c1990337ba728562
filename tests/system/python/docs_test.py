"""The examples in docstrings and on the pages about Python and fences run as they are written."""

import doctest
import os
import pkgutil
import re
import subprocess
import sys

import pytest

import holdfast
from cell import ROOT, binary
from holdfast.testing import LocalCell

PACKAGE = binary("bindings/python/holdfast/__init__.py").parents[1]
DOCS = ROOT / "docs"
WITH_EXAMPLES = ["Barrier", "Counter", "DoubleBarrier", "Fence", "FileFence", "Latch", "Party",
                 "Queue", "SqliteFence", "only_one", "testing", "testing.LocalCell", "tooz"]
PAGES = ["clients.md", "fences.md", "keys.md", "python.md"]


@pytest.mark.parametrize("documented", WITH_EXAMPLES)
def test_the_example_in_a_docstring_runs(documented, daemons, session, tmp_path, monkeypatch):
    if documented == "tooz":
        pytest.importorskip("tooz", reason="needs Debian's python3-tooz")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("HOLDFAST_ENDPOINTS", daemons.endpoints)
    names = {"holdfast": holdfast, "session": session, "LocalCell": LocalCell}
    text = pkgutil.resolve_name("holdfast." + documented).__doc__
    example = doctest.DocTestParser().get_doctest(text, names, documented, None, 0)
    failed, tried = doctest.DocTestRunner(verbose=False).run(example)
    assert tried and not failed


@pytest.mark.parametrize("name", holdfast.__all__)
def test_help_describes_all_that_the_package_exports(name):
    # A dataclass without a docstring gets its signature as one.
    text = getattr(holdfast, name).__doc__
    assert text and not text.startswith(name + "(")


def blocks():
    for page in PAGES:
        found = re.findall(r"^```python\n(.*?)^```$", (DOCS / page).read_text(), re.M | re.S)
        assert found, page
        yield from (pytest.param(block, id=f"{page}-{n}") for n, block in enumerate(found, 1))


@pytest.mark.parametrize("block", blocks())
def test_the_example_on_a_page_runs(block, daemons, tmp_path):
    (tmp_path / "example.py").write_text(block)
    runner = ["-m", "pytest"] if "def test_" in block else []
    done = subprocess.run(
        [sys.executable, "-B", *runner, "example.py"], cwd=tmp_path, capture_output=True,
        env={**os.environ, "PYTHONPATH": str(PACKAGE), "HOLDFAST_ENDPOINTS": daemons.endpoints},
        text=True, timeout=100, check=False)
    assert (done.returncode, done.stderr) == (0, ""), done.stdout
