"""`./dev bench --faults`: locks lost and the longest gap in grants, with slow disks and thin links.

A trial takes one service through one fault. It has a fresh cell, and a process and namespaces of
its own. Trials mostly wait, so several run at once.
"""

import contextlib
import dataclasses
import itertools
import json
import os
import pathlib
import subprocess
import sys
import threading
import time
from collections.abc import Iterable, Sequence

from builds import Build, Cell, CellOfBuild, leader_last
from abilities import why_not
from cell import wait_for
from fault_rows import FAULTS, Scene
from guardian import undone_by
from network import Network
from peer_service import PeerService
from report import grid, hardware
from workers import answers

CLIENTS = pathlib.Path(__file__).with_name("fault_clients.py")
HOLDERS = 5
FAULT_S = 20  # two TTLs
AFTER_S = 5  # a holder hears of a loss with its next renewal
AT_ONCE = 3


class EtcdCell(Cell):
    """A node's `address` is the one for its peers."""

    def url(self, node: int) -> str:
        return f"http://{self.network.address(node)}:2379"

    @property
    def endpoints(self) -> str:
        return ",".join(map(self.url, self.nodes))

    def start(self, *ids: int, args: Sequence[str] = ()) -> None:
        for node in (self.nodes[i] for i in ids or self.nodes):
            peers, clients = f"http://{node.address}", self.url(node.id)
            node.spawn([*node.enter, "etcd", "--name", str(node.id), "--data-dir", node.data_dir,
                        "--listen-client-urls", clients, "--advertise-client-urls", clients,
                        "--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers,
                        "--initial-cluster", self.founders.replace("=", "=http://"), *args],
                       self.env)

    def leader(self, other_than: int | None = None) -> int | None:
        done = subprocess.run([*self.network.enter("client"), "etcdctl", "-w", "json",
                               "--endpoints", self.endpoints, "endpoint", "status"],
                              capture_output=True, check=False)
        for node, told in zip(self.nodes, json.loads(done.stdout) if done.returncode == 0 else ()):
            status = told["Status"]
            if node != other_than and status.get("leader") == status["header"]["member_id"]:
                return node
        return None


@dataclasses.dataclass(frozen=True)
class Trial:
    fault: str
    build: Build | None  # None: etcd
    directory: pathlib.Path
    seconds: float

    @property
    def title(self) -> str:
        return self.build.title if self.build else "etcd"

    def start_cell(self, stack: contextlib.ExitStack) -> Cell:
        fault, data = FAULTS[self.fault], self.directory / f"faults-{os.getpid()}"
        stack.enter_context(undone_by(["rm", "-rf", data], do=["mkdir", "-p", data]))
        network = stack.enter_context(Network(*range(1, fault.nodes + 1), "client"))
        cell = (CellOfBuild(self.build, data, nodes=fault.nodes, network=network) if self.build else
                EtcdCell(fault.nodes, directory=data, start=False, network=network))
        for node in cell.nodes.values() if fault.disk else ():
            node.data_dir.mkdir()
            mount = ["mount", "-t", "tmpfs", "-o", f"size={fault.disk},mode=700", "none"]
            stack.enter_context(undone_by(["umount", node.data_dir], do=[*mount, node.data_dir]))
        stack.callback(cell.close)
        cell.start()
        cell.wait_leader()
        return cell

    def measure(self, stack: contextlib.ExitStack) -> dict:
        fault, cell = FAULTS[self.fault], self.start_cell(stack)
        program = ([sys.executable, "-Bu", str(CLIENTS)]
                   if self.build else [str(self.directory / "peers/etcdfaults")])
        log = cell.directory / "clients.log"
        clients = subprocess.Popen(
            [*cell.network.enter("client"), *program, leader_last(cell), str(HOLDERS), fault.load],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True,
            stderr=stack.enter_context(log.open("w")),
            env=self.build.environment() if self.build else None)
        stack.callback(clients.wait)
        stack.callback(clients.kill)
        said: list[tuple[float, str]] = []

        def listen() -> None:
            for line in clients.stdout or ():
                said.append((time.monotonic(), line.strip()))

        def run_on() -> bool:
            if clients.poll() is not None:
                raise RuntimeError(f"the clients have ended: {log.read_text()[-500:]}")
            return True

        def get_busy() -> None:
            print(file=clients.stdin, flush=True)

        threading.Thread(target=listen, daemon=True).start()
        wait_for(lambda: run_on() and said, "the holders have their locks", timeout=120)
        with Scene(cell) as scene:
            began = time.monotonic()
            if fault.load == "none":  # a load must not get ahead of its fault
                get_busy()
            fault.make(scene)
            get_busy()
            time.sleep(self.seconds)
            healed = time.monotonic()
        time.sleep(min(AFTER_S, self.seconds))
        run_on()
        return summarize(list(said), began, healed)

    def run(self) -> dict:
        try:
            with contextlib.ExitStack() as stack:
                result = self.measure(stack)
        except (RuntimeError, AssertionError, OSError, subprocess.SubprocessError) as error:
            result = {"failed": str(error)}
        return result


def summarize(said: Sequence[tuple[float, str]], began: float, healed: float) -> dict:
    """A loss counts whenever it is heard of. Grants and keys count only while the fault lasts."""
    during = [(at, line) for at, line in said if began <= at <= healed]
    grants = [began, *(at for at, line in during if line == "grant"), healed]
    return {"lost": sum(line == "lost" for _, line in said),
            "gapSeconds": round(max(b - a for a, b in itertools.pairwise(grants)), 2),
            "keys": sum(int(line.split()[1]) for _, line in during if line.startswith("done"))}


def misses_target(result: dict) -> bool:
    """Only this tree's build has targets."""
    limit = FAULTS[result["fault"]].gap_under_s
    return result["service"] == Build.own().title and bool(
        result["lost"] or (limit and result["gapSeconds"] >= limit))


def in_words(result: dict | None) -> str:
    if result is None or "failed" in result:
        return "FAILED" if result else "-"
    has_keys = FAULTS[result["fault"]].load not in ("none", "connect")
    keys = f", {result['keys']} keys" if has_keys else ""
    return f"{result['lost']} lost, {result['gapSeconds']:.1f} s{keys}" + (
        ": MISS" if misses_target(result) else "")


def print_results(results: list[dict], versions: dict[str, str], seconds: float,
                  output: str) -> None:
    if output == "json":
        print(json.dumps({"hardware": hardware(), "versions": versions, "rows": results}, indent=2))
        return
    found = {(result["fault"], result["service"]): result for result in results}
    lines = [["row", "fault", *versions]]
    lines += ([name, FAULTS[name].what, *(in_words(found.get((name, title))) for title in versions)]
              for name in dict.fromkeys(name for name, _ in found))
    print(*grid(lines, output, left=len(lines[0])), "",
          f"Locks lost of {HOLDERS}, the longest gap in grants, and the keys that the load moved.",
          f"Each fault lasts {seconds} s. All nodes and clients share {hardware()}.",
          "; ".join(f"{title}: {text}" for title, text in versions.items()) + ".", sep="\n")


def measure_faults(directory: pathlib.Path, names: Iterable[str], against: pathlib.Path | None,
                   with_etcd: bool, seconds: float, output: str) -> int:
    """Says each result on stderr as it comes, prints the table, and returns the exit status."""
    if reason := why_not("networks") or why_not("tracing"):
        raise RuntimeError(f"--faults {reason}")
    builds = [Build.own(), *([Build.other(against.resolve())] if against else [])]
    versions = {build.title: build.version() for build in builds}
    if with_etcd:
        etcd = PeerService("etcd", "etcd", directory, seconds)
        etcd.setup()
        versions["etcd"] = etcd.version()
    trials = [Trial(name, build, directory, seconds) for name in names for build in (*builds, None)
              if build or (with_etcd and not FAULTS[name].disk)]
    results: list[dict] = []
    try:
        for trial, answer in zip(trials, answers(Trial.run, trials, AT_ONCE), strict=True):
            result = {"fault": trial.fault, "service": trial.title,
                      **(answer or {"failed": "its process has died"})}
            results.append(result)
            print(f"[{len(results)}/{len(trials)}] {trial.fault}, {trial.title}:",
                  in_words(result), result.get("failed", ""), file=sys.stderr)
    finally:
        print_results(results, versions, seconds, output)
    return int(any("failed" in result or misses_target(result) for result in results))
