"""The examples of docs/your-tests.md pass in new projects. pytest has a test of its own."""

import os
import pathlib
import re
import subprocess

import pytest

import installed
import pages
from cell import ROOT

PAGE = "docs/your-tests.md"
JUNIT = ":".join(f"/usr/share/java/{name}.jar" for name in (
    "junit-jupiter-api", "junit-jupiter-engine", "junit-platform-console", "opentest4j",
    "junit-platform-launcher", "junit-platform-reporting", "picocli", "apiguardian-api"))


def save(language, file):
    (text,) = pages.blocks_of(PAGE, language)
    file.write_text(text, encoding="utf-8")


def shown(words):
    return re.search(rf"Run `([^`]*{words}[^`]*)`", (ROOT / PAGE).read_text(encoding="utf-8"))[1]


@pytest.fixture(name="run")
def fixture_run(tmp_path):
    """Runs a command of a user whose variables lead to another cell."""
    save("sh", tmp_path / "with-node")
    (tmp_path / "with-node").chmod(0o755)
    env = pages.environment(HOLDFAST_ENDPOINTS="unix:none", HOLDFAST_CACERT="none",
                            HOLDFASTD_CLUSTER="none")
    return lambda command: installed.run("sh", "-c", command, cwd=tmp_path, **env)


def test_the_script_passes_the_status_on_and_leaves_nothing(run, tmp_path):
    (tmp_path / "tmp").mkdir()
    said = run("TMPDIR=tmp ./with-node sh -c 'echo $TEST_NODE; kill -STOP $TEST_NODE; exit 7' "
               "2>/dev/null; echo $?")
    node, status = said.split()
    assert status == "7" and not pathlib.Path("/proc", node).exists()
    assert not os.listdir(tmp_path / "tmp")


def test_cpp(run, tmp_path):
    save("cmake", tmp_path / "CMakeLists.txt")
    save("cpp", tmp_path / "loss_test.cc")
    assert "100% tests passed out of 1" in run("export CMAKE_GENERATOR=Ninja; " + shown("ctest"))
    assert subprocess.run([tmp_path / "build/loss_test"], check=False).returncode == 2


def test_go(run, tmp_path):
    run("go mod init app")
    installed.install_by_readme("go", tmp_path)
    save("go", tmp_path / "loss_test.go")
    assert run(shown("go test")).startswith("ok")


def test_node(run, tmp_path):
    (tmp_path / "package.json").write_text("{}", encoding="utf-8")
    installed.install_by_readme("node", tmp_path)
    save("js", tmp_path / "loss.test.mjs")
    assert re.search(r"\bpass 1\b", run(shown("node --test")))


def test_java(run, commands, tmp_path):
    """By JUnit's own launcher, since Maven would fetch its plug-in for tests."""
    *java, path, _ = commands("java")[0]
    save("java", tmp_path / "LossTest.java")
    run(f"javac -cp {path}:{JUNIT} LossTest.java")
    assert " 1 tests successful" in run(f"./with-node {' '.join(java)} {path}:{JUNIT}:. "
                                        "org.junit.platform.console.ConsoleLauncher -c LossTest")
