"""README's examples work: its sh, python and cpp blocks run against a cell of this test's own."""

import re
import shutil
import subprocess
import sys

import pytest

import pages
from cell import ROOT, Cell

BLOCK = re.compile(r"^```(sh|python|cpp)\n(.*?)^```$", re.MULTILINE | re.DOTALL)


def blocks(language):
    readme = (ROOT / "README.md").read_text(encoding="utf-8")
    found = [body for kind, body in BLOCK.findall(readme) if kind == language]
    assert found, f"README shows nothing in {language}"
    return found


@pytest.fixture(name="environment", scope="module")
def fixture_environment():
    with Cell(nodes=3) as cell:
        cell.wait_leader()
        yield pages.environment(HOLDFAST_ENDPOINTS=cell.endpoints)


def run(command, environment, directory):
    done = subprocess.run(command, env=environment, cwd=directory, text=True, timeout=60,
                          stdin=subprocess.DEVNULL, capture_output=True, check=False)
    assert done.returncode == 0, f"{command}: {done.returncode}\n{done.stdout}\n{done.stderr}"
    return done.stdout


def test_the_session_prints_what_it_shows(environment, tmp_path):
    pages.check_steps(pages.steps_of("README.md"), tmp_path, environment)


def test_the_curl_example_runs(environment, tmp_path):
    (script,) = blocks("sh")
    node = environment["HOLDFAST_ENDPOINTS"].partition(",")[0]
    script = script.replace("127.0.0.1:7421", node)
    output = run(["bash", "-e", "-c", script], environment, tmp_path)
    assert re.search(r'"lock":"ledger","token":"\d+"', output)


def test_the_python_example_runs(environment, tmp_path):
    (first,) = blocks("python")
    output = run([sys.executable, "-c", first], environment, tmp_path)
    assert re.search(r"^token \d+$", output, re.MULTILINE)


def test_the_cpp_example_compiles_with_pkg_config_alone_and_runs(environment, tmp_path):
    readme = (ROOT / "README.md").read_text(encoding="utf-8")
    compile_line = re.search(r"`(g\+\+ [^`]*first\.cc[^`]*)`", readme)[1]
    for body in blocks("cpp"):
        (tmp_path / "first.cc").write_text(body, encoding="utf-8")
        run(["sh", "-c", compile_line], environment, tmp_path)
        # Often, for it ends right after it gave the lock back, which must be told to the cell.
        for _ in range(20):
            output = run(["./a.out"], environment, tmp_path)
            assert re.search(r"^token \d+$", output, re.MULTILINE)
            held = subprocess.run(["lockctl", "held", "ledger"], env=environment,
                                  check=False)
            assert held.returncode == 1


@pytest.mark.skipif(not shutil.which("cmake"), reason="needs cmake")
def test_the_cpp_example_builds_with_the_cmake_lines_of_the_docs(environment, tmp_path):
    (lines,) = pages.blocks_of("docs/cpp.md", "cmake")
    (tmp_path / "first.cc").write_text(blocks("cpp")[0], encoding="utf-8")
    (tmp_path / "CMakeLists.txt").write_text(
        "cmake_minimum_required(VERSION 3.20)\nproject(first CXX)\nset(CMAKE_CXX_STANDARD 20)\n"
        f"add_executable(first first.cc)\n{lines}", encoding="utf-8")
    run(["sh", "-c", "cmake -G Ninja -B build && ninja -C build"], environment, tmp_path)


def test_pkg_config_names_only_folders_that_exist_as_cmake_demands(environment, tmp_path):
    for flag in run(["pkg-config", "--cflags-only-I", "holdfast"], environment, tmp_path).split():
        assert (tmp_path / flag.removeprefix("-I")).is_dir()


def test_the_commands_of_the_first_screen_exist():
    assert shutil.which(str(ROOT / "dev"))
    readme = (ROOT / "README.md").read_text(encoding="utf-8")
    usage = subprocess.run([ROOT / "dev", "help"], capture_output=True, text=True,
                           check=True).stdout
    for verb in re.findall(r"\./dev (\w+)", readme):
        assert verb == "help" or re.search(rf"^  {verb}\b", usage, re.MULTILINE), verb


def test_it_is_short():
    assert len((ROOT / "README.md").read_text(encoding="utf-8").split()) <= 1200
