"""`./dev bench --crowds`: many clients, leases, locks and waiters, beside a tenth of them.

Ten times as many may cost eleven times the time and memory, and a failover may cost no lease.
Memory and processor time are the leader's. Each size gets a fresh cell.
"""

import collections
import contextlib
import dataclasses
import functools
import json
import math
import pathlib
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence

from builds import Build, age_s, binary, descriptors, leader_last, lift_limit, wait_until_old
from cell import Cell, wait_for
from cpu_limit import cpu_clock, limited
from election_crowds import FREEZE, PEAK_S, RENEWAL_PERIOD_S, Times, through_faults
from holdfast_service import HoldfastService, resident_mb
from own_network import own_network
from package_crowds import LANGUAGES, through_failovers
from report import figure, grid, hardware

MOST_TIMES = 11
FEW_CONNECTIONS = 50  # a package dials fewer in a failover, however many locks it holds
SPARE_DESCRIPTORS = 250  # of a node: for its files, its peers, and lockctl
PROCESSES = 4  # of clients: each has a node's descriptors, and a client needs up to four
LEASES_OF_LOCKS = 500
RECOVERY_S = 30
RESTART_TRIALS = 8


@dataclasses.dataclass(frozen=True)
class Figure:
    what: str
    unit: str
    # "grows" with the size, by MOST_TIMES at most; "zero"; "few": under FEW_CONNECTIONS;
    # "soon": within RECOVERY_S; "": none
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

    def start_crowd(self, service: HoldfastService, count: int) -> None:
        """Returns when that many C++ clients hold a lock each."""
        for number in range(PROCESSES):
            self.start(service, "tests/bench/crowd", len(range(number, count, PROCESSES)))
        self.answers()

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

def clients(service: HoldfastService, count: int, node_cpu: float | None = None) -> Figures:
    cell, leader = service.cell, Leader(service)
    with Helpers() as crowd:
        crowd.start_crowd(service, count)
        yield from leader.times_and_memory("they connect and take a lock")
        idle = Leader(service)
        time.sleep(2 * RENEWAL_PERIOD_S)
        share = idle.processor_s() / idle.wall_s()
        yield Figure("they only renew: share of a core", "%"), 100 * share
        yield Figure("they only renew: processor time for each renewal", "us", rule=""), (
            1e6 * share * RENEWAL_PERIOD_S / count)

        if service.setting == "secured":
            wait_until_old(cell)
        yield from failover(service, crowd, "kill -9", cell.kill, node_cpu)
        cell.start()
        service.wait_settled()
        if service.setting == "secured":
            wait_until_old(cell)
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


def restarts(service: HoldfastService, count: int, node_cpu: float | None = None) -> Figures:
    """Each trial restarts a follower, and pauses the leader before the clients have reconnected."""
    cell, losses, wins = service.cell, [], 0
    wait_until_old(cell)
    for _ in range(RESTART_TRIALS):
        service.wait_settled()
        with Helpers() as crowd:
            crowd.start_crowd(service, count)
            time.sleep(RENEWAL_PERIOD_S)
            leader = cell.wait_leader()
            young, old = sorted(cell.nodes.keys() - {leader},
                                key=lambda node: age_s(cell.nodes[node].process.pid))
            cell.kill(young)
            cell.start(young)
            wait_until_following(cell, young)
            with limited([cell.nodes[node].process.pid for node in (young, old)], node_cpu):
                cell.pause(leader)
                lost, left_ms = zip(*(map(int, answer) for answer in crowd.ask()))
        winner = first_leader_after_pause(cell, leader)
        cell.resume(leader)
        wins += winner == young
        losses.append(sum(lost))
        print(f"  the {'restarted' if winner == young else 'older'} follower won; locks lost: "
              f"{sum(lost)}; least time left: {min(left_ms) / 1000:.1f} s", file=sys.stderr)
    trials = f"{RESTART_TRIALS} times a restart and SIGSTOP of the leader"
    yield Figure(f"{trials}: won by the restarted node", "", rule=""), wins
    yield Figure(f"{trials}: trials that lost locks", "", rule=""), sum(map(bool, losses))
    yield Figure(f"{trials}: clients that have lost their lock", "", rule="zero"), sum(losses)


def wait_until_following(cell: Cell, node: int) -> None:
    wait_for(lambda: any(line["message"] == "role" and line["leader"] != "0"
                         for line in cell.nodes[node].log(since_start=True)),
             f"node {node} follows the leader")


def first_leader_after_pause(cell: Cell, paused: int) -> int:
    def times_of_leading(node: int) -> list[str]:
        return [line["time"] for line in cell.nodes[node].log() if line["message"] == "leading"]

    cell.wait_leader(other_than=paused)
    since = times_of_leading(paused)[-1]
    return min((at, node) for node in cell.nodes for at in times_of_leading(node) if at > since)[1]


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


def candidates(language: str, service: HoldfastService, count: int,
               node_cpu: float | None = None, is_balanced: bool = False) -> Figures:
    for fault, outcome in through_faults(service, language, count, node_cpu, is_balanced):
        # The freeze is longer than the TTL, so it costs every leader its lock.
        yield Figure(f"{fault}: clients that have lost their lock", "",
                     rule="" if fault == FREEZE else "zero"), outcome.lost
        yield Figure(f"{fault}: new connections per client", "each", rule=""), outcome.connections
        yield Figure(f"{fault}: recovery, until all elections have a leader", "s", rule="soon"), (
            outcome.recovery_s)
        yield Figure(f"{fault}: elections left without a leader", "", rule="zero"), (
            outcome.leaderless)
        yield Figure(f"{fault}: clients' share of a core in their busiest {PEAK_S} s", "%",
                     rule=""), 100 * outcome.client_cores


MOST_CLIENTS = (descriptors() - SPARE_DESCRIPTORS) // 10 * 10
BALANCED = {f"{each}-haproxy": each for each in LANGUAGES}  # they run only if they are named
# These crowds measure no growth, so they run without a tenth, and can be compared across builds.
COMPARABLE = ("restart-clients", *(f"{each}-clients" for each in LANGUAGES), *BALANCED)
SECURED = ("tls-clients", *COMPARABLE)
TAKE_NODE_CPU = ("clients", *SECURED)
CROWDS: dict[str, tuple[Callable[..., Figures], int]] = {
    "clients": (clients, min(7000, MOST_CLIENTS)),
    "tls-clients": (clients, min(5000, MOST_CLIENTS)),
    "restart-clients": (restarts, 600),
    "leases": (leases, 100_000),
    "locks": (locks, 1_000_000),
    "waiters": (waiters, 50_000),
    **{f"{each}-holds": (functools.partial(holds, each), 5000) for each in LANGUAGES},
    **{f"{each}-clients": (functools.partial(candidates, each), 500) for each in LANGUAGES},
    **{name: (functools.partial(candidates, each, is_balanced=True), 500)
       for name, each in BALANCED.items()},
}


# -- the table -------------------------------------------------------------------------------------

def pick(rule: str, samples: Sequence[float]) -> float | None:
    """A lost lease, a storm or a slow recovery counts in any round. Otherwise the median counts."""
    if not samples:
        return None
    return max(samples) if rule in ("zero", "few", "soon") else statistics.median(samples)


def judge(rule: str, tenth: Sequence[float] | None, whole: Sequence[float]) -> dict:
    """`tenth` is None for a crowd that runs without one."""
    small, large = pick(rule, tenth or ()), pick(rule, whole)
    times = large / small if rule == "grows" and small and large else None
    sizes = (large,) if tenth is None else (small, large)
    passed = {"zero": all(each == 0 for each in sizes),
              "grows": times is not None and times <= MOST_TIMES,
              "few": all(each is not None and each < FEW_CONNECTIONS for each in sizes),
              "soon": all(each is not None and each <= RECOVERY_S for each in sizes)}
    return {"tenth": small, "all": large, "times": times, "pass": passed.get(rule)}


def print_json(rows: Sequence[dict], versions: Sequence[str], node_cpu: float | None) -> None:
    """JSON has no infinity, so the time of a crowd that hasn't recovered is null."""
    rows = [{key: None if value == math.inf else value for key, value in row.items()}
            for row in rows]
    print(json.dumps({"hardware": hardware(), **dict(zip(("version", "againstVersion"), versions)),
                      "nodeCpu": node_cpu, "rows": rows}, indent=2))


def print_table(rows: Sequence[dict], output: str, versions: Sequence[str], node_cpu: float | None,
                against: Build | None) -> None:
    lines = [["crowd", "what", "a tenth", "all", "times", *([against.title] if against else []),
              "verdict"]]
    lines += ([f"{row['size']:,} {row['crowd']}".replace(",", " "), row["what"],
               figure(row["tenth"], row["unit"]), figure(row["all"], row["unit"]),
               f"{row['times']:.1f}x" if row["times"] else "",
               *([figure(row["against"], row["unit"])] if against else []),
               {None: "", True: "PASS", False: "MISS"}[row["pass"]]] for row in rows)
    print(*grid(lines, output), "",
          f"Memory and processor time are the leader's. They may grow {MOST_TIMES} times.",
          f"A C++ client is the library's Core with its own connections, on {PROCESSES} threads.",
          f"One process has all holds of a language. It must dial under {FEW_CONNECTIONS} times.",
          f"Elections must recover within {RECOVERY_S} s, and are watched for {Times.give_up} s. "
          f"A freeze lasts {Times.freeze} s.",
          f"All nodes and clients share {hardware()}; {' against '.join(versions)}.", sep="\n")
    if node_cpu:
        print(f"During the failovers of clients, each node had {node_cpu} of a core.")


def run_crowd(name: str, service: HoldfastService, count: int, node_cpu: float | None) -> Figures:
    options = {"node_cpu": node_cpu} if name in TAKE_NODE_CPU else {}
    with own_network() if name in COMPARABLE else contextlib.nullcontext():
        try:
            service.start(["--max-connections", str(descriptors())],
                          "secured" if name in SECURED else "", name in BALANCED)
            service.wait_recorded()
            yield from CROWDS[name][0](service, count, **options)
        finally:
            service.stop()


def measure_crowds(directory: pathlib.Path, sizes: dict[str, int], rounds: int, output: str,
                   node_cpu: float | None = None, against: Build | None = None) -> int:
    """Says each figure on stderr as it comes, prints the table, and returns the exit status."""
    own = HoldfastService(directory, seconds=0)
    other = against and HoldfastService(directory / "against", 0, against)
    samples: dict = collections.defaultdict(lambda: {"tenth": [], "all": [], "against": []})
    has_failed = False
    try:
        for name, size in list(sizes.items()) * rounds:
            runs = [] if name in COMPARABLE else [("tenth", own, size // 10)]
            runs += [("all", own, size), *([("against", other, size)] if other else [])]
            for column, service, count in runs:
                title = f"{count} {name}" + (f" of {service.title}" if service is other else "")
                try:
                    with contextlib.closing(run_crowd(name, service, count, node_cpu)) as figures:
                        for found, value in figures:
                            samples[name, found][column].append(value)
                            print(f"{title}, {found.what}: {figure(value, found.unit)}",
                                  file=sys.stderr)
                except (RuntimeError, AssertionError, TimeoutError) as error:
                    has_failed = True
                    print(f"{title}: FAILED: {error}", file=sys.stderr)
    finally:
        rows = [{"crowd": name, "size": sizes[name], "what": found.what, "unit": found.unit,
                 **judge(found.rule, None if name in COMPARABLE else taken["tenth"], taken["all"]),
                 **({"against": pick(found.rule, taken["against"])} if other else {})}
                for (name, found), taken in samples.items()]
        versions = [service.version() for service in (own, other) if service]
        if output == "json":
            print_json(rows, versions, node_cpu)
        else:
            print_table(rows, output, versions, node_cpu, against)
    return 1 if has_failed or any(row["pass"] is False for row in rows) else 0
