"""Releases that ./dev builds from git, for the tests of docs/compatibility.md's promises."""

import pathlib
import subprocess

import pytest

from cell import ROOT, Cell

_ROWS = (ROOT / "tests/data/releases.txt").read_text(encoding="utf-8").splitlines()[1:]
LEVELS = {commit: int(level) for commit, level in map(str.split, _ROWS)}
PREVIOUS = list(LEVELS)[-1]
NO_HISTORY = "needs the git history; a shallow clone gets it by git fetch --unshallow"


def files_of(commit: str) -> list[str]:
    """The paths of that commit's files. Empty if this tree has no history."""
    if not (ROOT / ".git").exists():
        return []
    listed = subprocess.run(["git", "-C", ROOT, "ls-tree", "-r", "--name-only", commit],
                            capture_output=True, text=True, check=False)
    return listed.stdout.splitlines()


def text_of(commit: str, path: str) -> str:
    return subprocess.check_output(["git", "-C", ROOT, "show", f"{commit}:{path}"],
                                   encoding="utf-8")


def build_of(commit: str) -> pathlib.Path:
    """Its build directory, which lies in its sources. ./dev test builds it before the tests."""
    if not files_of(commit):
        pytest.skip(NO_HISTORY)
    folder = ROOT / f"build/releases/{commit}-quick"
    assert (folder / "built").exists(), f"first run ./dev release --quick {commit}"
    return folder / "build"


def start_at_previous_level(cell: Cell) -> None:
    """Lets the previous release bootstrap the cell, and restarts each node with its own program."""
    programs = {i: node.program for i, node in cell.nodes.items()}
    for node in cell.nodes.values():
        node.program = build_of(PREVIOUS) / "daemon/holdfastd"
    cell.start()
    cell.wait_leader(timeout=60)
    cell.wait_caught_up()
    for i, program in programs.items():
        assert cell.stop(i) == 0
        cell.nodes[i].program = program
    cell.start()
    cell.wait_leader(timeout=60)
