"""What `meson install` puts where, and that it works from there."""

import json
import os
import re
import shutil
import subprocess

import pytest

from cell import ROOT, binary

BUILD = binary("bindings/python/holdfast/__init__.py").parents[3]
PYTHON = "/usr/bin/python3"


def run(*command, **env):
    return subprocess.run(command, env={**os.environ, **env}, capture_output=True, text=True,
                          timeout=100, check=True).stdout


@pytest.fixture(name="root", scope="module")
def fixture_root(tmp_path_factory):
    root = tmp_path_factory.mktemp("root")
    run(shutil.which("meson"), "install", "-C", str(BUILD), "--no-rebuild", "--destdir", str(root))
    return root


def installed(root, name):
    (found,) = root.rglob(name)
    return found


def test_the_package_lies_where_python_looks(root):
    package = installed(root, "holdfast/__init__.py").parent
    where = "/" + str(package.parent.relative_to(root))
    assert where in run(PYTHON, "-I", "-c", "import sys; print(*sys.path, sep='\\n')").split()
    in_the_tree = {path.name for path in (BUILD / "bindings/python/holdfast").iterdir()
                   if path.is_file()}
    assert {path.name for path in package.iterdir()} == in_the_tree >= {"py.typed", "_holdfast.pyi"}


def test_the_installed_package_works(root):
    package = installed(root, "holdfast/__init__.py").parents[1]
    library = installed(root, "libholdfast.so.1").parent
    program = "import holdfast; print(holdfast.__file__, holdfast.__version__)"
    file, version = run(PYTHON, "-B", "-c", program, PYTHONPATH=str(package),
                        LD_LIBRARY_PATH=str(library)).split()
    assert file == str(package / "holdfast" / "__init__.py") and version


def test_the_extension_finds_the_library_and_shows_only_its_entry(root):
    extension = installed(root, "_holdfast.*.so")
    library = "/" + str(installed(root, "libholdfast.so.1").parent.relative_to(root))
    assert f"[{library}]" in run("readelf", "-d", str(extension))
    shown = [line.split()[-1] for line in
             run("nm", "-D", "--defined-only", str(extension)).splitlines()]
    assert [name for name in shown if not name.startswith("_Z")] == ["PyInit__holdfast"]
    assert not [name for name in shown if "holdfast6python" in name]
    # In the build tree it finds the build's.
    built = BUILD / "bindings/python/holdfast" / extension.name
    environment = {name: value for name, value in os.environ.items() if name != "LD_LIBRARY_PATH"}
    found = subprocess.run(["ldd", str(built)], env=environment, capture_output=True, text=True,
                           check=True).stdout
    (path,) = re.findall(r"libholdfast\.so\.1 => (\S+)", found)
    assert os.path.samefile(path, BUILD / "bindings/cpp/libholdfast.so.1")


def configure(build, *options, **env):
    return subprocess.run(["meson", "setup", build, ROOT, *options], env={**os.environ, **env},
                          capture_output=True, text=True, timeout=100, check=False)


PARTS = {"daemon": {"bin/holdfastd", "lib/systemd/system/holdfastd.service"},
         "clients": {"bin/lockctl", "share/man/man1/lockctl.1"},
         "python": {"lib/python3.11/site-packages/holdfast/__init__.py"}}


@pytest.mark.parametrize("part", PARTS)
def test_each_part_is_installed_alone_and_below_any_prefix(part, tmp_path):
    # Python looks for a user's packages there.
    done = configure(tmp_path, "--prefix=/opt/any", "--libdir=lib64",
                     *(f"-D{each}={str(each == part).lower()}" for each in PARTS),
                     PYTHONUSERBASE="/opt/any")
    assert done.returncode == 0, done.stdout
    paths = json.loads((tmp_path / "meson-info/intro-installed.json").read_text("utf-8")).values()
    assert all(path.startswith("/opt/any/") for path in paths)
    files = {path.removeprefix("/opt/any/") for path in paths}
    assert files & set().union(*PARTS.values()) == PARTS[part]
    assert ("lib64/libholdfast.so.1" in files) == (part != "daemon")


def test_missing_libraries_are_named_by_their_debian_packages(tmp_path):
    done = configure(tmp_path / "build", "-Ddaemon=false", "-Dpython=false",
                     PKG_CONFIG_LIBDIR=str(tmp_path), CMAKE="false")
    (packages,) = re.findall(r"ERROR: .* apt install (.*)", done.stdout)
    assert "libuv1-dev" in packages.split() and "libmicrohttpd-dev" not in packages.split()
