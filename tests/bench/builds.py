"""A build under measurement, this tree's or another commit's, and a cell of its daemons."""

import dataclasses
import os
import pathlib
import subprocess
import sys
from collections.abc import Sequence

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "harness"))
from cell import Cell, binary  # noqa: E402


@dataclasses.dataclass(frozen=True)
class Build:
    directory: pathlib.Path
    title: str = "Holdfast"

    @classmethod
    def own(cls) -> "Build":
        return cls(binary("daemon/holdfastd").parents[1])

    @classmethod
    def other(cls, directory: pathlib.Path) -> "Build":
        """Its title is the commit, if `./dev release` has built it."""
        is_release = directory.parents[1].name == "releases"
        return cls(directory, directory.parent.name if is_release else "other")

    @property
    def daemon(self) -> str:
        return str(self.directory / "daemon/holdfastd")

    @property
    def lockctl(self) -> str:
        return str(self.directory / "bindings/cli/lockctl")

    def environment(self) -> dict[str, str]:
        """In it, this tree's helper programs use this build's library and Python package."""
        library = self.directory / "bindings/cpp/libholdfast.so.1"
        package = self.directory / "bindings/python/holdfast"
        for part in (library, package):
            if not part.exists():  # the helper would silently take another build's
                raise RuntimeError(f"{part} isn't built")
        return {**os.environ, "LD_LIBRARY_PATH": str(library.parent),
                "PYTHONPATH": str(package.parent)}

    def has_flag(self, flag: str) -> bool:
        return flag in subprocess.check_output([self.daemon, "--help"], text=True)

    def version(self) -> str:
        return subprocess.check_output([self.daemon, "--version"], text=True).strip()


class CellOfBuild(Cell):
    def __init__(self, build: Build, directory: pathlib.Path, args: Sequence[str] = (),
                 nodes: int = 3, network: object = None) -> None:
        super().__init__(nodes, directory=directory, args=args, start=False, network=network)
        self.build = build
        for node in self.nodes.values():
            node.program = build.daemon

    def join(self, i, program=None, address=None):
        super().join(i, program or self.build.daemon, address)

    def lockctl(self, *args, input=None, timeout=30, endpoints=None):
        return subprocess.run(
            [self.build.lockctl, "--endpoints", endpoints or self.endpoints, *map(str, args)],
            input=input, capture_output=True, text=True, timeout=timeout, check=False)
