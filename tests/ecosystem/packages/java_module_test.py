"""The Java client as a module: on the module path, in a jlink image, and compiled from source."""

import pytest

from cell import ROOT
from installed import JAVAC, SHORT_JVM, readme_block, run
from secured import Ca, SecuredCell, variables

MAIN = ["--module", "app/app.First"]


@pytest.fixture(scope="module", name="cell")
def fixture_cell(tmp_path_factory):
    with SecuredCell(Ca(tmp_path_factory.mktemp("ca")), nodes=1) as cell:
        yield cell


@pytest.fixture(scope="module", name="module_path")
def fixture_module_path(commands, tmp_path_factory):
    """The jar, and the README's example as a module that requires nothing else."""
    command = commands("java")[0]
    jar = command[command.index("-cp") + 1].partition(":")[0]
    directory = tmp_path_factory.mktemp("app")
    (directory / "module-info.java").write_text("module app { requires holdfast; }", "utf-8")
    (directory / "First.java").write_text("package app;\n" + readme_block("java", "java"), "utf-8")
    run(*JAVAC, "-p", jar, "-d", "app", "module-info.java", "First.java", cwd=directory)
    return f"{jar}:{directory / 'app'}"


def check_locks_over_mtls(cell, directory, java, *arguments):
    said = run(java, *SHORT_JVM, *arguments, cwd=directory, HOLDFAST_ENDPOINTS=cell.endpoints,
               **variables(cell.admin))
    assert said.startswith("token "), said


def test_a_program_on_the_module_path_acquires_a_lock(cell, module_path, tmp_path):
    check_locks_over_mtls(cell, tmp_path, "java", "-p", module_path, *MAIN)


def test_a_jlink_image_has_what_mtls_needs(cell, module_path, tmp_path):
    run("jlink", *(f"-J{option}" for option in SHORT_JVM), "-p", module_path, "--add-modules",
        "app", "--output", "image", cwd=tmp_path)
    check_locks_over_mtls(cell, tmp_path, tmp_path / "image/bin/java", *MAIN)


def test_the_module_is_open(module_path, tmp_path):
    said = run("java", *SHORT_JVM, "-p", module_path, "--describe-module", "holdfast", cwd=tmp_path)
    assert said.splitlines()[0].endswith(" open"), said


@pytest.mark.parametrize("option", ["-sourcepath", "-cp"])
def test_a_program_without_a_module_compiles_against_the_sources(option, tmp_path):
    (tmp_path / "First.java").write_text(readme_block("java", "java"), "utf-8")
    run(*JAVAC, option, ROOT / "bindings/java/src/main/java", "-d", ".", "First.java", cwd=tmp_path)
    assert (tmp_path / "holdfast/Client.class").exists()
