"""`./dev bench --crowds`: many clients, leases, locks and waiters, beside a tenth of them.

Ten times as many may cost eleven times the time and memory, and a failover may cost no lease.
Memory and processor time are the leader's. Each size gets a fresh cell.
"""

import collections
import contextlib
import dataclasses
import functools
import json
import pathlib
import resource
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence

from builds import binary, leader_last
from cell import wait_for
from cpu_limit import cpu_clock, limited
from holdfast_service import HoldfastService, resident_mb
from package_crowds import LANGUAGES, through_failovers
from report import figure, grid, hardware

MOST_TIMES = 11
FEW_CONNECTIONS = 50  # a package dials fewer in a failover, however many locks it holds
SPARE_DESCRIPTORS = 250  # of a node: for its files, its peers, and lockctl
PROCESSES = 4  # of clients: each has a node's descriptors, and a client needs up to four
LEASES_OF_LOCKS = 500
RENEWAL_PERIOD_S = 10 / 3  # of the usual TTL


@dataclasses.dataclass(frozen=True)
class Figure:
    what: str
    unit: str
    # "grows" with the size, by MOST_TIMES at most; "zero"; "few": under FEW_CONNECTIONS; "": none
    rule: str = "grows"


Figures = Iterator[tuple[Figure, float]]


class Leader:
    """What the leader has used since this object was made."""

    def __init__(self, service: HoldfastService) -> None:
        self.service = service
        self.id = service.cell.wait_leader()
        self.pid = service.cell.nodes[self.id].process.pid
        self.clock = cpu_clock(self.pid)
        self.before_s = time.clock_gettime(self.clock)
        self.before_mb = resident_mb(self.pid)
        self.began = time.monotonic()

    def wall_s(self) -> float:
        return time.monotonic() - self.began

    def processor_s(self) -> float:
        return time.clock_gettime(self.clock) - self.before_s

    def times(self, what: str) -> Figures:
        yield Figure(what, "s"), self.wall_s()
        self.service.wait_recorded()
        if self.service.cell.leader() != self.id:
            raise RuntimeError(f"the leader changed while {what}")
        yield Figure(f"{what}: processor time", "s"), self.processor_s()

    def times_and_memory(self, what: str) -> Figures:
        yield from self.times(what)
        yield Figure("memory that they add", "MB"), resident_mb(self.pid) - self.before_mb
        yield Figure("all resident memory", "MB", rule=""), resident_mb(self.pid)


class Helpers(contextlib.ExitStack):
    """Processes of a helper program, which answer each line of input with a line."""

    def __init__(self) -> None:
        super().__init__()
        self.processes: list[subprocess.Popen] = []

    def start(self, service: HoldfastService, program: str, count: int) -> None:
        process = self.enter_context(subprocess.Popen(
            [binary(program), leader_last(service.cell), str(count)], stdin=subprocess.PIPE,
            stdout=subprocess.PIPE, bufsize=0, env=service.environment(), preexec_fn=lift_limit))
        self.callback(process.kill)
        self.processes.append(process)

    def answers(self) -> list[list[bytes]]:
        lines = [process.stdout.readline().split() for process in self.processes if process.stdout]
        if not all(lines):
            raise RuntimeError("a helper program has ended")
        return lines

    def ask(self) -> list[list[bytes]]:
        for process in self.processes:
            assert process.stdin
            process.stdin.write(b"\n")
        return self.answers()


# -- the crowds ------------------------------------------------------------------------------------

def descriptors() -> int:
    return resource.getrlimit(resource.RLIMIT_NOFILE)[1]


def lift_limit() -> None:
    resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors(), descriptors()))


def clients(service: HoldfastService, count: int, rest_s: float = 0,
            node_cpu: float | None = None) -> Figures:
    """`rest_s`: between the restart of the killed node and the next failover."""
    cell, leader = service.cell, Leader(service)
    with Helpers() as crowd:
        for number in range(PROCESSES):
            crowd.start(service, "tests/bench/crowd", len(range(number, count, PROCESSES)))
        crowd.answers()
        yield from leader.times_and_memory("they connect and take a lock")
        idle = Leader(service)
        time.sleep(2 * RENEWAL_PERIOD_S)
        share = idle.processor_s() / idle.wall_s()
        yield Figure("they only renew: share of a core", "%"), 100 * share
        yield Figure("they only renew: processor time for each renewal", "us", rule=""), (
            1e6 * share * RENEWAL_PERIOD_S / count)

        yield from failover(service, crowd, "kill -9", cell.kill, node_cpu)
        cell.start()
        service.wait_settled()
        time.sleep(rest_s)
        yield from failover(service, crowd, "SIGSTOP", cell.pause, node_cpu)
        for node in cell.nodes:
            cell.resume(node)  # or the status would wait for the stopped one
        status = wait_for(cell.status, "the cell answers")
        yield Figure("leases that the cell has lost", "", rule="zero"), (
            count - max(int(node.get("leases", 0)) for node in status["nodes"]))


def failover(service: HoldfastService, crowd: Helpers, name: str, hurt: Callable[[int], None],
             node_cpu: float | None) -> Figures:
    def leaders() -> int:
        return sum(line["message"] == "leading"
                   for node in service.cell.nodes.values() for line in node.log())

    before, leader = leaders(), service.cell.wait_leader()
    survivors = [node.process.pid for i, node in service.cell.nodes.items() if i != leader]
    with limited(survivors, node_cpu):
        hurt(leader)
        began = time.monotonic()
        lost, left_ms = zip(*(map(int, answer) for answer in crowd.ask()))
    yield Figure(f"{name} of the leader: all have renewed", "s", rule=""), time.monotonic() - began
    yield Figure(f"{name}: least time left of a lease of 10 s", "s", rule=""), min(left_ms) / 1000
    yield Figure(f"{name}: new leaders", "", rule=""), leaders() - before
    yield Figure(f"{name}: clients that have lost their lock", "", rule="zero"), sum(lost)


def leases(service: HoldfastService, count: int) -> Figures:
    leader = Leader(service)
    service.run("tests/bench/fill_leases", leader_last(service.cell), count, 1)
    yield from leader.times_and_memory("they open and take a lock")


def locks(service: HoldfastService, count: int) -> Figures:
    leader = Leader(service)
    service.run("tests/bench/fill_leases", leader_last(service.cell), LEASES_OF_LOCKS,
                count // LEASES_OF_LOCKS)
    yield from leader.times_and_memory(f"{LEASES_OF_LOCKS} leases take them")


def waiters(service: HoldfastService, count: int) -> Figures:
    leader = Leader(service)
    with Helpers() as queue:
        queue.start(service, "tests/bench/long_queue", count)
        queue.answers()
        yield from leader.times_and_memory("they queue for one lock")
        leader = Leader(service)
        queue.ask()
        yield from leader.times("each gets it")


def holds(language: str, service: HoldfastService, count: int) -> Figures:
    for fault, lost, dialled in through_failovers(language, service, count):
        yield Figure(f"mTLS, {fault} of the leader: holds lost", "", rule="zero"), lost
        yield Figure(f"mTLS, {fault} of the leader: new connections", "", rule="few"), dialled


MOST_CLIENTS = (descriptors() - SPARE_DESCRIPTORS) // 10 * 10
TAKE_NODE_CPU = ("clients", "tls-clients")
CROWDS: dict[str, tuple[Callable[..., Figures], int]] = {
    "clients": (clients, min(7000, MOST_CLIENTS)),
    "tls-clients": (functools.partial(clients, rest_s=30), min(5000, MOST_CLIENTS)),
    "leases": (leases, 100_000),
    "locks": (locks, 1_000_000),
    "waiters": (waiters, 50_000),
    **{f"{each}-holds": (functools.partial(holds, each), 5000) for each in LANGUAGES},
}


# -- the table -------------------------------------------------------------------------------------

def judge(rule: str, tenth: Sequence[float], whole: Sequence[float]) -> dict:
    """A lost lease or a storm counts in any round. Of the other figures the median counts."""
    def pick(samples: Sequence[float]) -> float:
        return max(samples) if rule in ("zero", "few") else statistics.median(samples)

    small, large = (pick(samples) if samples else None for samples in (tenth, whole))
    times = large / small if rule == "grows" and small and large else None
    passed = {"zero": small == large == 0, "grows": times is not None and times <= MOST_TIMES,
              "few": all(each is not None and each < FEW_CONNECTIONS for each in (small, large))}
    return {"tenth": small, "all": large, "times": times, "pass": passed.get(rule)}


def print_rows(rows: Sequence[dict], output: str, version: str, node_cpu: float | None) -> None:
    if output == "json":
        print(json.dumps({"hardware": hardware(), "version": version, "nodeCpu": node_cpu,
                          "rows": rows}, indent=2))
        return
    lines = [["crowd", "what", "a tenth", "all", "times", "verdict"]]
    lines += ([f"{row['size']:,} {row['crowd']}".replace(",", " "), row["what"],
               figure(row["tenth"], row["unit"]), figure(row["all"], row["unit"]),
               f"{row['times']:.1f}x" if row["times"] else "",
               {None: "", True: "PASS", False: "MISS"}[row["pass"]]] for row in rows)
    print(*grid(lines, output), "",
          f"Memory and processor time are the leader's. They may grow {MOST_TIMES} times.",
          f"Each client is the library's Core with its own connections, on {PROCESSES} threads.",
          f"One process has all holds of a language. It must dial under {FEW_CONNECTIONS} times.",
          f"All nodes and clients share {hardware()}; {version}.", sep="\n")
    if node_cpu:
        print(f"During the failovers of clients, each node had {node_cpu} of a core.")


def measure_crowds(directory: pathlib.Path, sizes: dict[str, int], rounds: int, output: str,
                   node_cpu: float | None = None) -> int:
    """Says each figure on stderr as it comes, prints the table, and returns the exit status."""
    service = HoldfastService(directory, seconds=0)
    samples: dict = collections.defaultdict(lambda: ([], []))  # of a tenth, and of all
    has_failed = False
    try:
        for name, size in list(sizes.items()) * rounds:
            options = {"node_cpu": node_cpu} if name in TAKE_NODE_CPU else {}
            for side, count in enumerate((size // 10, size)):
                try:
                    service.start(["--max-connections", str(descriptors())],
                                  "secured" if name == "tls-clients" else "")
                    service.wait_recorded()
                    for found, value in CROWDS[name][0](service, count, **options):
                        samples[name, found][side].append(value)
                        print(f"{count} {name}, {found.what}: {figure(value, found.unit)}",
                              file=sys.stderr)
                except (RuntimeError, AssertionError, TimeoutError) as error:
                    has_failed = True
                    print(f"{count} {name}: FAILED: {error}", file=sys.stderr)
                finally:
                    service.stop()
    finally:
        rows = [{"crowd": name, "size": sizes[name], "what": found.what, "unit": found.unit,
                 **judge(found.rule, *taken)} for (name, found), taken in samples.items()]
        print_rows(rows, output, service.version(), node_cpu)
    return 1 if has_failed or any(row["pass"] is False for row in rows) else 0
