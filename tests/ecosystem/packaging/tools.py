"""What the tests of packaging share: running commands, and the build that is tested."""

import json
import subprocess

from cell import ROOT, binary
from pages import blocks_of

PYTHON = "/usr/bin/python3"
# A program of a user: the package finds its daemon, and lockctl, which expire() calls.
LOCAL_CELL = (ROOT / "debian/tests/python-cell").read_text(encoding="utf-8")
(SINGLE_NODE,) = (block for block in blocks_of("docs/install.md", "sh") if "cluster =" in block)


def attempt(*command, timeout=1200, **options):
    """Returns the ended process; its stdout has stderr too."""
    return subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True,
                          stderr=subprocess.STDOUT, timeout=timeout, check=False, **options)


def run(*command, **options):
    """Returns what the command printed. It must succeed."""
    done = attempt(*command, **options)
    assert done.returncode == 0, f"{command}: status {done.returncode}\n{done.stdout[-6000:]}"
    return done.stdout


def introspect(build, kind):
    return json.loads((build / f"meson-info/intro-{kind}.json").read_text(encoding="utf-8"))


def build_under_test():
    return binary("daemon/holdfastd").resolve().parents[1]


def version():
    return introspect(build_under_test(), "projectinfo")["version"]


def packages_of(*groups):
    """Of packaging/debian-packages.txt."""
    found, group = set(), ""
    for line in (ROOT / "packaging/debian-packages.txt").read_text(encoding="utf-8").splitlines():
        if line.startswith("["):
            group = line.strip("[]")
        elif group in groups and line and not line.startswith("#"):
            found.add(line)
    return found
