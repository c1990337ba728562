"""Meson's options, as a packager uses them."""

import os
import re
import sys

import pytest

from cell import ROOT
from tools import attempt, introspect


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
