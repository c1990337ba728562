"""Meson's options, as a packager uses them."""

import os
import pathlib
import re
import sys

import pytest

from cell import ROOT
from tools import attempt, introspect, run


def configure(build, *options, **env):
    return attempt("meson", "setup", build, ROOT, *options, env={**os.environ, **env})


PARTS = {"daemon": {"bin/holdfastd", "lib/systemd/system/holdfastd.service"},
         "clients": {"bin/lockctl", "share/man/man1/lockctl.1"},
         "python": {f"lib/python3.{sys.version_info.minor}/site-packages/holdfast/__init__.py"}}


@pytest.mark.parametrize("part", PARTS)
def test_each_part_is_installed_alone_and_below_any_prefix(part, tmp_path):
    # Python looks for a user's packages there.
    done = configure(tmp_path, "--prefix=/opt/any", "--libdir=lib64",
                     *(f"-D{each}={str(each == part).lower()}" for each in PARTS),
                     PYTHONUSERBASE="/opt/any")
    assert done.returncode == 0, done.stdout
    paths = introspect(tmp_path, "installed").values()
    assert all(path.startswith("/opt/any/") for path in paths)
    files = {path.removeprefix("/opt/any/") for path in paths}
    assert files & set().union(*PARTS.values()) == PARTS[part]
    assert ("lib64/libholdfast.so.1" in files) == (part != "daemon")


def test_missing_libraries_are_named_by_their_debian_packages(tmp_path):
    done = configure(tmp_path / "build", "-Ddaemon=false", "-Dpython=false",
                     PKG_CONFIG_LIBDIR=str(tmp_path), CMAKE="false")
    (packages,) = re.findall(r"ERROR: .* apt install (.*)", done.stdout)
    assert "libuv1-dev" in packages.split() and "libspdlog-dev" not in packages.split()


def test_an_older_gcc_is_accepted_only_for_a_distributions_packages(tmp_path):
    if int(run("/usr/bin/g++", "-dumpversion").split(".")[0]) >= 16:
        pytest.skip("this system's own GCC is recent")
    options = "-Ddaemon=false", "-Dpython=false", "-Dquick=true"
    done = configure(tmp_path / "plain", *options, CXX="/usr/bin/g++")
    assert done.returncode != 0 and "compiler is too old: Holdfast needs GCC 16" in done.stdout
    done = configure(tmp_path / "packaged", *options, "-Ddistribution_gcc=true", CXX="/usr/bin/g++")
    assert done.returncode == 0, done.stdout


def configure_with_capnp(version, folder):
    """The installed Cap'n Proto claims to have this version."""
    for name in "capnp", "capnp-rpc", "kj", "kj-async":
        real = pathlib.Path(run("pkg-config", "--variable=pcfiledir", name).strip()) / f"{name}.pc"
        text = real.read_text(encoding="utf-8")
        text = text.replace(run("pkg-config", "--modversion", name).strip(), version)
        (folder / real.name).write_text(text, encoding="utf-8")
    return configure(folder / "build", "-Ddaemon=false", "-Dpython=false", "-Dquick=true",
                     PKG_CONFIG_PATH=str(folder))


@pytest.mark.parametrize("version, is_1", [("0.9.2", False), ("1.1.0", True)])
def test_each_major_version_of_capnp_gets_only_its_own_workaround(tmp_path, version, is_1):
    done = configure_with_capnp(version, tmp_path)
    assert done.returncode == 0, done.stdout
    commands = (tmp_path / "build/compile_commands.json").read_text(encoding="utf-8")
    assert "at_exit.cc" in commands and ("capnp1_exit.cc" in commands) == is_1
    assert ("capnp0_operators.h" in commands) != is_1


@pytest.mark.parametrize("version", ["2.0-dev", "10.0.0"])
def test_an_unknown_major_version_of_capnp_is_rejected(tmp_path, version):
    done = configure_with_capnp(version, tmp_path)
    assert done.returncode != 0
    assert (f"Cap'n Proto {version} is not supported: Holdfast needs a version from 0.9.2 to 1.x"
            in done.stdout)
