"""The examples of the Python and C++ guides print what they show, and clients.md's recipes work."""

import re
import subprocess
import sys

import pytest

import pages
from cell import ROOT, Cell

MARK = "  // Example:\n"


def examples_of(page, language):
    """(code, output) for each block that the page follows with its output."""
    return re.findall(rf"^```{language}\n([^`]*)^```\n\n```text\n([^`]*)^```$",
                      (ROOT / page).read_text(encoding="utf-8"), re.MULTILINE)


PYTHON_PAGES = ["docs/python.md", "docs/keys.md"]
PYTHON = [example for page in PYTHON_PAGES for example in examples_of(page, "python")]
(FIRST_PROGRAM, FIRST_OUTPUT), *LATER = examples_of("docs/cpp.md", "cpp")
CPP_FRAME, _, FIRST_BODY = FIRST_PROGRAM.removesuffix("}\n").partition(MARK)
CPP = [(FIRST_BODY, FIRST_OUTPUT), *LATER]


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
    """All examples in one program, which compiles much faster than each alone. EXAMPLE chooses."""
    folder = tmp_path_factory.mktemp("cpp")
    branches = "".join(f'if (std::getenv("EXAMPLE") == std::string("{n}")) {{\n{example}}}\n'
                       for n, (example, _) in enumerate(CPP))
    (folder / "example.cc").write_text(CPP_FRAME + branches + "}\n")
    build = re.search(r"`(g\+\+ [^`]*)`", (ROOT / "docs/cpp.md").read_text(encoding="utf-8"))[1]
    run(["sh", "-c", build + " -Wall -Wextra"], folder, env)
    return folder / "a.out"


def test_no_example_is_overlooked():
    # system/python/docs_test.py runs the Python examples that show no output.
    assert len(PYTHON) == sum(len(pages.blocks_of(page, "text")) for page in PYTHON_PAGES) > 0
    assert len(CPP) == len(pages.blocks_of("docs/cpp.md", "cpp"))
    assert {output for _, output in CPP} - {output for _, output in PYTHON} == set()


@pytest.mark.parametrize("n", range(len(PYTHON)))
def test_the_python_example_prints_what_the_page_shows(n, env, tmp_path):
    source, output = PYTHON[n]
    assert run([sys.executable, "-B", "-c", source], tmp_path, env) == output


@pytest.mark.parametrize("n", range(len(CPP)))
def test_the_cpp_example_prints_what_the_page_shows(n, program, env, tmp_path):
    assert run([program], tmp_path, {**env, "EXAMPLE": str(n)}) == CPP[n][1]


def test_the_staging_configuration_takes_no_lock_in_production(env, tmp_path):
    (shown,) = [text for text in pages.blocks_of("docs/clients.md", "toml") if "staging" in text]
    production = env["HOLDFAST_ENDPOINTS"]
    user = {name: value for name, value in env.items() if name != "HOLDFAST_ENDPOINTS"}
    (tmp_path / "holdfast").mkdir()

    def run_job(address, cell_id, *options):
        (tmp_path / "holdfast/client.toml").write_text(
            re.sub(r"(?<=cell:)\w+", cell_id, shown.replace("staging-lock:7420", address)))
        return subprocess.run(["lockctl", *options, "run", "job", "--", "true"], check=False,
                              env={**user, "XDG_CONFIG_HOME": str(tmp_path)},
                              timeout=120).returncode

    with Cell(nodes=1) as staging:
        staging.wait_leader()
        status = run(["lockctl", "--endpoints", staging.endpoints, "status"], tmp_path, env)
        staging_id = re.search(r"\b[0-9a-f]{16}\b", status.splitlines()[0])[0]
        assert run_job(staging.endpoints, staging_id) == 0
        assert run_job(production, staging_id, "--timeout", "2s") == 69
