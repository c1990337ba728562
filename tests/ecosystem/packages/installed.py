"""Builds each package, and installs it with its driver in a folder outside the checkout."""

import fcntl
import os
import pathlib
import re
import shutil
import subprocess

from cell import ROOT

DRIVERS = ROOT / "tests/ecosystem/packages/drivers"
MAVEN_REPO = pathlib.Path("/usr/share/maven-repo")
OFFLINE = {"GOPROXY": "off", "GOFLAGS": "-buildvcs=false", "CGO_ENABLED": "0",
           "npm_config_offline": "true", "npm_config_audit": "false", "npm_config_fund": "false",
           "npm_config_update_notifier": "false",
           "NODE_PATH": "/usr/share/nodejs"}  # only Debian's own Node finds Debian's modules
# A short-lived JVM spends more CPU time on its optimizing compiler than that saves.
SHORT_JVM = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
JAVAC = ["javac", *(f"-J{option}" for option in SHORT_JVM)]


def run(*command, cwd, **env):
    done = subprocess.run(command, cwd=cwd, env={**os.environ, **OFFLINE, **env}, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=600,
                          check=False)
    assert done.returncode == 0, done.stdout
    return done.stdout


def readme_block(language, kind):
    text = (ROOT / "bindings" / language / "README.md").read_text(encoding="utf-8")
    return re.search(f"```{kind}\n(.*?)```", text, re.DOTALL)[1]


def copy_package(language, folder):
    """Nothing may reach back into the checkout, or build in it."""
    return shutil.copytree(ROOT / "bindings" / language, folder / "checkout/bindings" / language)


def install_by_readme(language, folder):
    copy_package(language, folder)
    run("sh", "-ec", readme_block(language, "sh"), cwd=folder, CHECKOUT=str(folder / "checkout"))


def go(folder):
    run("go", "mod", "init", "user", cwd=folder)
    install_by_readme("go", folder)
    shutil.copy(DRIVERS / "driver.go", folder)
    (folder / "first.go").write_text(readme_block("go", "go"), encoding="utf-8")
    for name in "driver", "first":
        run("go", "build", f"{name}.go", cwd=folder)


def node(folder):
    (folder / "package.json").write_text("{}", encoding="utf-8")
    install_by_readme("node", folder)
    shutil.rmtree(folder / "checkout")
    shutil.copy(DRIVERS / "driver.mjs", folder)
    (folder / "first.mjs").write_text(readme_block("node", "js"), encoding="utf-8")


def newest_plugin(name):
    versions = (MAVEN_REPO / f"org/apache/maven/plugins/maven-{name}-plugin").glob("[0-9]*")
    return max((each.name for each in versions), key=lambda text: [*map(int, text.split("."))])


def java(folder):
    source = copy_package("java", folder)
    run("mvn", "--offline", "--batch-mode", f"-Dmaven.repo.local={MAVEN_REPO}",
        *(f"-D{name}.version={newest_plugin(name)}" for name in ("compiler", "jar")),
        "compiler:compile", "jar:jar", cwd=source, MAVEN_OPTS=" ".join(SHORT_JVM))
    (jar,) = source.glob("target/*.jar")
    (folder / "First.java").write_text(readme_block("java", "java"), encoding="utf-8")
    run(*JAVAC, "-cp", jar, "-d", ".", DRIVERS / "Driver.java", "First.java", cwd=folder)


def commands_in(language, folder):
    """The commands that run the driver and the README's example."""
    if language == "go":
        return [folder / "driver"], [folder / "first"]
    if language == "node":
        return ["node", folder / "driver.mjs"], ["node", folder / "first.mjs"]
    (jar,) = folder.glob("checkout/bindings/java/target/*.jar")
    command = ["java", *SHORT_JVM, "-cp", f"{jar}:{folder}"]
    return [*command, "Driver"], [*command, "First"]


def install(language, folder):
    """Returns commands_in() that folder. The test files of one ./dev test share one build, and each
    gets a copy, because tests add their own programs to it."""
    build = {"go": go, "node": node, "java": java}[language]
    if "HOLDFAST_SHARED_DIR" not in os.environ:
        build(folder)
        return commands_in(language, folder)
    shared = pathlib.Path(os.environ["HOLDFAST_SHARED_DIR"], language)
    with open(shared.with_suffix(".lock"), "wb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not shared.with_suffix(".built").exists():
            shutil.rmtree(shared, ignore_errors=True)  # of a build that failed
            shared.mkdir()
            build(shared)
            shared.with_suffix(".built").touch()
    shutil.copytree(shared, folder, symlinks=True, dirs_exist_ok=True)
    return commands_in(language, folder)


def beside(driver, source):
    """Builds a program against the package that this driver uses, and returns its command."""
    *runner, program = driver
    if source.suffix == ".java":
        classes = runner[runner.index("-cp") + 1]
        run(*JAVAC, "-cp", classes, "-d", ".", source, cwd=classes.split(":")[-1])
        return [*runner, source.stem]
    if source.suffix == ".mjs":
        return [*runner, shutil.copy(source, program.parent)]
    run("go", "build", shutil.copy(source, program.parent), cwd=program.parent)
    return [program.parent / source.stem]
