"""The newer runtimes that ./dev test --long installs beside the system's."""

import pytest

from cell import ROOT
from environment import IS_LONG

NEEDS = {"newest-runtimes": "micromamba, mamba or conda", "jdk26": "Debian's apt, as root"}


def programs_of(name):
    """The directory of that runtime's programs. Skips the test if ./dev couldn't install it."""
    if not IS_LONG:
        pytest.skip("only with ./dev test --long")
    programs = ROOT / "build/tools" / name / "bin"
    if not programs.exists():
        pytest.skip(f"build/tools/{name} is missing: ./dev installs it with {NEEDS[name]}")
    return programs
