"""Each check of ./dev dist can fail. Small programs stand in for the release files here."""

import importlib
import json
import os
import pathlib
import shlex
import shutil
import tarfile
import zipfile

import pytest

from cell import ROOT
from tools import PYTHON, attempt, run

PORTABLE = ROOT / "packaging/portable"
PROGRAM = "int main(int n, char** v) { char b[64]; return __builtin_sprintf(b, \"%s\", v[n]); }"


@pytest.fixture(name="load")
def fixture_load(monkeypatch):
    monkeypatch.syspath_prepend(ROOT / "packaging/wheel")
    monkeypatch.syspath_prepend(PORTABLE)
    return importlib.import_module


def compiled(directory, source, *flags):
    (directory / "source.cc").write_text(source)
    run("g++", "-O2", "source.cc", *flags, cwd=directory)
    return directory / "a.out"


@pytest.mark.parametrize("flag, lacking", [
    ("-fno-stack-protector", "a stack protector"), ("-Wl,-z,norelro", "RELRO"),
    ("-Wl,-z,lazy", "immediate binding"), ("-no-pie", "position-independent code"),
    ("-Wl,-z,execstack", "a non-executable stack")])
def test_the_check_of_hardening_names_what_a_binary_lacks(load, tmp_path, flag, lacking):
    checks = load("checks")
    compiled(tmp_path, PROGRAM, *checks.COMPILER_FLAGS, *checks.LINKER_FLAGS, flag)
    with pytest.raises(SystemExit, match=f"^a.out lacks {lacking}$"):
        checks.check_hardening(tmp_path)


def test_the_check_of_hardening_notices_what_patchelf_has_moved(load, tmp_path):
    checks = load("checks")
    program = compiled(tmp_path, PROGRAM, *checks.COMPILER_FLAGS, *checks.LINKER_FLAGS)
    checks.check_hardening(tmp_path)
    run("patchelf", "--set-rpath", "/lib", program)
    with pytest.raises(SystemExit, match="lacks a dynamic section within RELRO"):
        checks.check_hardening(tmp_path)


@pytest.mark.parametrize("without, named", [("-D_FORTIFY_SOURCE=2",) * 2, ("-O2", "optimization")])
def test_an_object_that_is_not_fortified_is_named(load, tmp_path, without, named):
    checks = load("checks")
    flags = ["-O2", *checks.COMPILER_FLAGS]
    (tmp_path / "compile_commands.json").write_text(json.dumps([
        {"file": "good.cc", "command": shlex.join(flags)},
        {"file": "bad.cc", "command": shlex.join(set(flags) - {without})}]))
    with pytest.raises(SystemExit, match=f"^bad.cc was compiled without {named}"):
        checks.check_commands(tmp_path)


@pytest.mark.parametrize("source, complaint", [
    ('extern "C" void SSL_new() {}', "exports .*: SSL_new$"),
    ("namespace kj { struct A; } namespace holdfast { void f(kj::A*) {} }", "exports .*kj::A"),
    ('extern "C" int uv_version();'
     "namespace holdfast { int f() { return uv_version(); } }", "needs libuv.so.1$")])
def test_a_library_that_could_clash_with_an_application_is_rejected(load, tmp_path, source,
                                                                    complaint):
    library = compiled(tmp_path, source, "-shared", "-fPIC", "-Wl,--as-needed", "-luv")
    with pytest.raises(SystemExit, match=complaint):
        load("checks").check_isolated(library)


def test_the_check_of_the_floor_names_a_newer_symbol(load, tmp_path):
    program = compiled(tmp_path, "#include <stdlib.h>\nint main() { return arc4random(); }")
    with pytest.raises(SystemExit, match="arc4random@GLIBC_2.36"):
        load("libraries").bundle([program], tmp_path / "lib")


def test_a_library_of_this_machine_is_not_bundled(load, tmp_path):
    headers = [pathlib.Path("/usr/include", name) for name in ("stdio.h", "sqlite3.h")]
    with pytest.raises(SystemExit, match="sqlite3.h, which is not in the sysroot"):
        load("notices").debian_parts(headers, tmp_path / "sysroot")


@pytest.mark.parametrize("suite, complaint", [("bookworm", "no package list for bookworm-security"),
                                              ("bookworm-security", "libssl-dev")])
def test_nothing_is_built_from_packages_that_may_be_outdated(tmp_path, suite, complaint):
    """This apt-get knows one suite, and can't update its lists."""
    (tmp_path / "apt-get").write_text(
        f'#!/bin/sh\n[ "$1" = indextargets ] && echo {suite} file:/mirror {suite}\n')
    (tmp_path / "apt-get").chmod(0o755)
    done = attempt(PYTHON, "-B", PORTABLE / "sysroot.py", "amd64", tmp_path / "sysroot", "1",
                   env=os.environ | {"PATH": f"{tmp_path}:{os.environ['PATH']}"})
    assert done.returncode == 1 and complaint in done.stdout, done.stdout
    assert not (tmp_path / "sysroot").exists()


def test_the_sbom_says_which_file_has_which_version(load, tmp_path, monkeypatch):
    monkeypatch.setenv("SOURCE_DATE_EPOCH", "1800000000")
    head = load("notices").HEAD.format(version="1.0")
    (tmp_path / "BUNDLED").write_text(head + "spdlog 1:1.10.0+ds-0.4\n")
    out = tmp_path / "out"
    out.mkdir()
    with tarfile.open(out / "holdfast-1.0-linux-aarch64.tar.gz", "w:gz") as archive:
        archive.add(tmp_path / "BUNDLED", "holdfast-1.0-linux-aarch64/BUNDLED")
    with zipfile.ZipFile(out / "holdfast-1.0.whl", "w") as wheel:
        wheel.writestr("holdfast-1.0.dist-info/BUNDLED", head + "pybind11 3.1.0\n")
    sums = set()
    for _ in range(2):
        load("make_index").main("1.0", out)
        sums.add((out / "SHA256SUMS").read_text())
    assert len(sums) == 1 and run("sha256sum", "--check", "SHA256SUMS", cwd=out).count("OK") == 3
    sbom = json.loads((out / "holdfast-1.0.cdx.json").read_text())
    assert sbom["metadata"]["timestamp"] == "2027-01-15T08:00:00Z"
    assert {each["ref"]: each["dependsOn"] for each in sbom["dependencies"][1:]} == {
        "holdfast-1.0-linux-aarch64.tar.gz":
            ["pkg:deb/debian/spdlog@1:1.10.0%2Bds-0.4?arch=source&distro=debian-12"],
        "holdfast-1.0.whl": ["pkg:conda/pybind11@3.1.0?channel=conda-forge"]}
    assert [(each["type"], each["name"], each.get("licenses")) for each in sbom["components"]] == [
        ("library", "pybind11", [{"license": {"id": "BSD-3-Clause"}}]),
        ("library", "spdlog", [{"license": {"id": "MIT"}}]),
        ("operating-system", "debian", None)]


def test_the_archives_kubectl_plugin_runs_through_a_link_beside_its_manifests(load, tmp_path):
    load("make_archive").copy_kubernetes_files(tmp_path)
    shipped = tmp_path / "share/holdfast/kubernetes"
    (tmp_path / "kubectl-holdfast").symlink_to(shipped / "kubectl-holdfast")
    assert "recover" in run(tmp_path / "kubectl-holdfast", "--help")
    manifests = {path.name for path in (ROOT / "packaging").glob("*.yaml")} - {"compose.yaml"}
    assert {path.name for path in shipped.glob("*.yaml")} == manifests


@pytest.mark.skipif(not shutil.which("dpkg"), reason="needs Debian's compilers")
def test_a_library_that_was_written_for_an_old_cmake_is_rebuilt(load, tmp_path):
    module = load("sysroot")
    sysroot = module.Sysroot(run("dpkg", "--print-architecture").strip(), tmp_path / "sysroot")
    sysroot.libraries.mkdir(parents=True)
    (tmp_path / "old.c").write_text("int old;")
    (tmp_path / "CMakeLists.txt").write_text(
        "cmake_minimum_required(VERSION 3.4)\nproject(old C)\nadd_library(old old.c)")
    module.rebuild(sysroot, tmp_path, module.Rebuilt(("old",), ()), "1")
    assert "old.c.o" in run("ar", "t", sysroot.libraries / "libold.a")


def test_a_library_without_a_known_licence_is_named(load):
    with pytest.raises(SystemExit, match="^libnew "):
        load("make_index").library("libnew", "1.0-1")


@pytest.mark.parametrize("prepare", ["git init; git add dev link; touch untracked.key", "true"],
                         ids=["in a clone", "without git"])
def test_the_source_tarball_has_links_and_modes_but_no_other_files(tmp_path, prepare):
    run("bash", "-ec", f"""root=$PWD version=1.0 SOURCE_DATE_EPOCH=1800000000
        mkdir -p build/staged/done __pycache__; touch dev build/a.o __pycache__/a.pyc
        chmod 700 dev; ln -s dev link; {prepare}
        say() {{ :; }}; source "$0/ship.sh"; source "$0/dist.sh"; dist_source""",
        ROOT / "packaging/dev", cwd=tmp_path)
    with tarfile.open(tmp_path / "build/staged/done/holdfast-1.0-source.tar.gz") as packed:
        _, program, link = packed
    assert (program.name, program.mode, link.linkname) == ("holdfast-1.0-source/dev", 0o755, "dev")


@pytest.mark.parametrize("words", [["--arch"], ["--arch", "riscv64"], ["--arch="], ["arm64"]])
def test_dist_rejects_an_unknown_architecture(words):
    done = attempt(ROOT / "dev", "dist", *words, timeout=60)
    assert done.returncode == 2 and "arm64" in done.stdout
