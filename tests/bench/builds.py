"""A build under measurement, this tree's or another commit's, and a cell of its daemons."""

import contextlib
import dataclasses
import json
import os
import pathlib
import resource
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "harness"))
from cell import ROOT, Cell, binary  # noqa: E402
from guardian import undone_by  # noqa: E402

OLD_S = 31  # a node with TLS yields in elections for 30 s after its start (P7)


@contextlib.contextmanager
def folder_in_memory() -> Iterator[pathlib.Path]:
    folder = pathlib.Path(tempfile.mkdtemp(prefix="holdfast-bench-", dir="/dev/shm"))
    with undone_by(["rm", "-rf", folder]):
        yield folder


def leader_last(cell: Cell) -> str:
    """All endpoints, as the benchmark gives them to a client: a follower is the first."""
    leader = cell.wait_leader()
    endpoints = dict(zip(cell.nodes, cell.endpoints.split(","), strict=True))
    return ",".join(endpoints[node] for node in sorted(endpoints, key=lambda node: node == leader))


def leader_first(cell: Cell) -> str:
    return ",".join(reversed(leader_last(cell).split(",")))


def age_s(pid: int) -> float:
    stat = pathlib.Path(f"/proc/{pid}/stat").read_text(encoding="utf-8")
    started_ticks = int(stat.rpartition(")")[2].split()[19])
    return time.clock_gettime(time.CLOCK_BOOTTIME) - started_ticks / os.sysconf("SC_CLK_TCK")


def wait_until_old(cell: Cell) -> None:
    """Call this before the failover of a cell with TLS."""
    youngest_s = min(age_s(node.process.pid) for node in cell.nodes.values())
    time.sleep(max(0, OLD_S - youngest_s))


def descriptors() -> int:
    return resource.getrlimit(resource.RLIMIT_NOFILE)[1]


def lift_limit() -> None:
    resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors(), descriptors()))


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
    def source(self) -> pathlib.Path:
        """The tree that has this build's Go, Node and Java clients."""
        if self == Build.own():
            return ROOT
        info = json.loads((self.directory / "meson-info/meson-info.json").read_bytes())
        source = pathlib.Path(info["directories"]["source"])
        if not source.is_dir():
            raise RuntimeError(f"{self.directory} was built from {source}, which no longer exists")
        return source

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

    def certificate(self, directory: pathlib.Path, prefix: str, *whom: str) -> dict[str, str]:
        """Makes one by the CA in that directory, and returns the variables that name its files."""
        made = json.loads(subprocess.check_output(
            [self.lockctl, "-o", "json", "cert", *whom, "--out", directory]))
        return {f"{prefix}_CACERT": str(directory / "ca.crt"), f"{prefix}_CERT": made["file"],
                f"{prefix}_KEY": made["keyFile"]}

    def has_flag(self, flag: str) -> bool:
        return flag in subprocess.check_output([self.daemon, "--help"], text=True)

    def version(self) -> str:
        return subprocess.check_output([self.daemon, "--version"], text=True).strip()


class CellOfBuild(Cell):
    def __init__(self, build: Build, directory: pathlib.Path, args: Sequence[str] = (),
                 nodes: int = 3, network: object = None) -> None:
        super().__init__(nodes, directory=directory, args=args, start=False, network=network)
        self.build = build
        self.client_env: dict[str, str] = {}  # names the TLS files of its clients
        for node in self.nodes.values():
            node.program = build.daemon

    def http_address(self, i: int) -> str:
        """Where a load balancer checks the node's health."""
        host, port = self.nodes[i].address.split(":")
        return f"{host}:{int(port) + 1000}"

    def start_secured(self) -> None:
        """With mTLS and rules. Its clients may use the names below bench/, and no others."""
        def certificate(prefix: str, *whom: str) -> dict[str, str]:
            return self.build.certificate(self.directory, prefix, *whom)

        certificate("", "ca")
        self.env |= certificate("HOLDFASTD", "node", self.network.address(1))
        self.env["HOLDFASTD_TLS"] = "required"
        self.client_env = certificate("HOLDFAST", "client", "admin")
        self.start()
        self.wait_leader()
        for words in (["set", "admin", "", "admin"], ["set", "bench", "bench/", "use"], ["enable"]):
            self.lockctl("acl", *words).check_returncode()
        self.client_env = certificate("HOLDFAST", "client", "bench")

    def join(self, i, program=None, address=None):
        super().join(i, program or self.build.daemon, address)

    def lockctl(self, *args, input=None, timeout=30, endpoints=None):
        return subprocess.run(
            [self.build.lockctl, "--endpoints", endpoints or self.endpoints, *map(str, args)],
            input=input, capture_output=True, text=True, timeout=timeout, check=False,
            env={**os.environ, **self.client_env})
