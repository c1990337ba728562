"""The Python examples of the README and the manual, and the calls that it describes, pass mypy."""

import os
import re
import subprocess
import textwrap

import pytest

from cell import ROOT

# The blocks of the API reference are signatures, which reference_test.py compares with the code.
PAGES = [page for page in [ROOT / "README.md", *sorted(ROOT.glob("docs/**/*.md"))]
         if page != ROOT / "docs/reference.md"]
BLOCK = re.compile(r"^( *)```(?:python|py)\n(?P<code>.*?)^\1```$", re.MULTILINE | re.DOTALL)
HERE_DOCUMENT = re.compile(r"^\$ cat >(?:\S+\.py <<'EOF'\n|\S+ <<'EOF'\n(?=> #![^\n]*python))"
                           r"(?P<code>.*?)^> EOF$", re.MULTILINE | re.DOTALL)

# The examples omit annotations for brevity, but mypy still checks the bodies of their functions.
# Other projects' packages needn't be installed.
SETTINGS = """
[mypy]
strict = True
[mypy-examples.*]
disallow_untyped_defs = False
disallow_untyped_calls = False
disallow_untyped_decorators = False
[mypy-billing.*,celery.*,fastapi.*,pytest.*,redis.*]
ignore_missing_imports = True
follow_imports = skip
"""

IMPORTS = """
import asyncio
import concurrent.futures
from typing import Any, Literal

import holdfast
from holdfast import aio
"""

PROGRAMS = {
    # Calls that the manual describes in prose.
    "described": """
def write(grant: holdfast.Grant, fence: holdfast.Fence, database: holdfast.SqliteFence,
          file: holdfast.FileFence) -> None:
    fence.admit(grant.lock, grant.token, grant.mode)
    database.admit(grant.lock, grant.token, grant.mode)
    with file.admit(grant.lock, grant.token, grant.mode):
        pass
    file.replace(grant.lock, grant.token, b"new", grant.mode)

def lead(election: holdfast.Election) -> int:
    return election.campaign(b"me").token

async def lead_in_a_task(election: aio.Election) -> int:
    return (await election.campaign(b"me")).token

async def work(grant: aio.Grant, task: asyncio.Task[None]) -> bool:
    done, _ = await asyncio.wait([task, grant.lost], return_when=asyncio.FIRST_COMPLETED)
    await asyncio.wait({grant.lost, task})
    return grant.lost in done
""",
    # Code that passed with released signatures, which a narrower type would break.
    "released": """
def modes(grant: holdfast.Grant) -> list[str]:
    found = [grant.mode]
    found.append("unknown")
    return found

Mode = Literal["exclusive", "shared", "null", "concurrent-read", "concurrent-write",
               "protected-read", "protected-write"]

class LoggingFence(holdfast.Fence):
    def admit(self, lock: str, token: int, mode: Mode = "exclusive") -> None:
        print(lock, token)
        super().admit(lock, token, mode)

def lead(election: holdfast.Election, timeout: float | None) -> int:
    grant = election.campaign(b"me")
    if grant is False:
        grant = election.campaign(b"me", timeout)
    return grant.token if grant else 0

async def lead_in_a_task(election: aio.Election, timeout: float | None) -> int:
    grant = await election.campaign(b"me")
    if grant is False:
        grant = await election.campaign(timeout=timeout)
    return grant.token if grant else 0

def report(lost: concurrent.futures.Future[holdfast.Error]) -> None:
    print(lost.result())

def forget(task: asyncio.Task[holdfast.Error]) -> None:
    print(task.get_name())

async def cause(grant: aio.Grant, tasks: set[asyncio.Task[Any]], how: int) -> holdfast.Error:
    report(grant.lost)
    grant.lost.add_done_callback(report)
    task = asyncio.ensure_future(grant.lost)
    tasks.add(task)
    task.add_done_callback(forget)
    task.cancel("finished")
    if how == 0:
        return await asyncio.wait_for(grant.lost, 1)
    if how == 1:
        return await asyncio.wrap_future(grant.lost)
    if how == 2:
        return await asyncio.shield(grant.lost)
    return grant.lost.result(timeout=1) if how == 3 else await grant.lost
""",
    "mistaken": """
async def lead(election: holdfast.Election, in_a_task: aio.Election) -> None:
    election.campaign(timeout=1).token
    (await in_a_task.campaign(timeout=1)).token
    election.campaign().tokn
""",
}


def examples():
    """Each example's module name, which ends with the line of the page that precedes its code."""
    for page in PAGES:
        text = page.read_text(encoding="utf-8")
        name = re.sub(r"\W", "_", str(page.relative_to(ROOT)))
        for found in [*BLOCK.finditer(text), *HERE_DOCUMENT.finditer(text)]:
            line = text.count("\n", 0, found.start("code"))
            yield f"{name}_{line}", textwrap.dedent(re.sub(r"(?m)^> ?", "", found["code"]))


EXAMPLES = dict(examples())


@pytest.fixture(name="errors", scope="module")
def fixture_errors(tmp_path_factory):
    """The errors of a single run of mypy over all examples and programs."""
    directory = tmp_path_factory.mktemp("mypy")
    (directory / "examples").mkdir()
    files = {"mypy.ini": SETTINGS, "examples/__init__.py": "",
             **{f"examples/{name}.py": code for name, code in EXAMPLES.items()},
             **{f"{name}.py": IMPORTS + code for name, code in PROGRAMS.items()}}
    for name, text in files.items():
        (directory / name).write_text(text, encoding="utf-8")
    done = subprocess.run(["/usr/bin/python3", "-B", "-m", "mypy", "."], cwd=directory, text=True,
                          env={**os.environ, "MYPYPATH": str(ROOT / "bindings/python")},
                          capture_output=True, check=False)
    # A syntax error gives status 2, and stops mypy before it checks any types.
    assert done.returncode == 1 and "mistaken.py" in done.stdout, done.stdout + done.stderr
    return [line for line in done.stdout.splitlines() if ": error: " in line]


def test_examples_are_found_in_fenced_and_indented_blocks_and_in_here_documents():
    pages = {name.rpartition("_md_")[0] for name in EXAMPLES}
    assert pages >= {"README", "docs_python", "docs_security", "docs_tutorial", "docs_migration"}


def test_the_examples_and_the_correct_programs_have_no_errors(errors):
    assert [line for line in errors if not line.startswith("mistaken.py")] == []


def test_an_unchecked_timeout_and_a_misspelled_attribute_are_still_errors(errors):
    attributes = [re.search(r'has no attribute "(\w+)"', line)[1]
                  for line in errors if line.startswith("mistaken.py")]
    assert attributes == ["token", "token", "tokn"]
