"""Releases that ./dev builds from git, for the tests of docs/compatibility.md's promises."""

import pathlib
import subprocess

import pytest

from cell import ROOT

PREVIOUS = "d46a1d6"  # 0.2.0; the last of `released` in ./dev
NO_HISTORY = "needs the git history; a shallow clone gets it by git fetch --unshallow"


def files_of(commit: str) -> list[str]:
    """The paths of that commit's files. Empty if this tree has no history."""
    if not (ROOT / ".git").exists():
        return []
    listed = subprocess.run(["git", "-C", ROOT, "ls-tree", "-r", "--name-only", commit],
                            capture_output=True, text=True, check=False)
    return listed.stdout.splitlines()


def build_of(commit: str) -> pathlib.Path:
    """Its build directory, which lies in its sources. The first call builds it."""
    if not files_of(commit):
        pytest.skip(NO_HISTORY)
    said = subprocess.check_output([ROOT / "dev", "release", "--quick", commit], text=True)
    return pathlib.Path(said[:-1])
