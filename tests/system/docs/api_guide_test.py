"""The examples of docs/api.md print what it shows, in Python and in C++."""

import re
import subprocess
import sys

import pytest

import pages
from cell import ROOT, Cell

PAGE = "docs/api.md"
PYTHON_FRAME, *PYTHON = pages.blocks_of(PAGE, "python")
CPP_FRAME, *CPP = pages.blocks_of(PAGE, "cpp")
PRINTED = pages.blocks_of(PAGE, "text")
EXAMPLES = range(len(PRINTED))


@pytest.fixture(name="env", scope="module")
def fixture_env():
    with Cell(nodes=1) as cell:
        cell.wait_leader()
        yield pages.environment(HOLDFAST_ENDPOINTS=cell.endpoints)


def run(command, folder, env):
    done = subprocess.run(command, cwd=folder, env=env, capture_output=True, text=True,
                          timeout=120, check=False)
    assert (done.returncode, done.stderr) == (0, ""), done.stdout
    return done.stdout


@pytest.fixture(name="program", scope="module")
def fixture_program(env, tmp_path_factory):
    """All examples in one program, which compiles in a sixth of the time. EXAMPLE chooses."""
    folder = tmp_path_factory.mktemp("cpp")
    branches = "".join(f'if (std::getenv("EXAMPLE") == std::string("{n}")) {{\n{example}}}\n'
                       for n, example in enumerate(CPP))
    (folder / "example.cc").write_text(CPP_FRAME.replace("// The example goes here.", branches))
    build = re.search(r"`(g\+\+ [^`]*)`", (ROOT / PAGE).read_text(encoding="utf-8"))[1]
    run(["sh", "-c", build + " -Wall -Wextra"], folder, env)
    return folder / "a.out"


def test_each_example_is_there_in_both_languages():
    assert len(PYTHON) == len(CPP) == len(PRINTED) > 0


@pytest.mark.parametrize("n", EXAMPLES)
def test_the_python_example_prints_what_the_page_shows(n, env, tmp_path):
    source = PYTHON_FRAME.replace("# The example goes here.", PYTHON[n])
    assert run([sys.executable, "-B", "-c", source], tmp_path, env) == PRINTED[n]


@pytest.mark.parametrize("n", EXAMPLES)
def test_the_cpp_example_prints_what_the_page_shows(n, program, env, tmp_path):
    assert run([program], tmp_path, {**env, "EXAMPLE": str(n)}) == PRINTED[n]
