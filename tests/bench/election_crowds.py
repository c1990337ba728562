"""Many separate Go, Node or Java clients run for elections over mTLS while the cell fails.

docs/internals/testing.md describes the method. The clients run in go_leaders.go, node_leaders.mjs
and JavaLeaders.java, which find the cell and their TLS files in the environment. For each line of
input, such a program creates a client, and calls `lead` with the line as the election's name. It
prints "leads NAME TOKEN" when a term begins, and "lost NAME TOKEN" when the term ends.
"""

import contextlib
import dataclasses
import json
import math
import os
import select
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence

from builds import CellOfBuild, lift_limit, wait_until_old
from cell import wait_for
from cpu_limit import cpu_clock, limited
from holdfast_service import HoldfastService
from languages import client_command
from routes import direct, through_haproxy

TTL_S = 10  # the clients' default
RENEWAL_PERIOD_S = TTL_S / 3
CLIENTS_PER_PROCESS = 125
JOINING_AT_ONCE = 4  # of the elections
PEAK_S = 5  # the clients' CPU time is reported for the busiest period of this length
KILL, STOP, FREEZE = "kill -9", "SIGSTOP", "freeze of all nodes"
FAULTS = STOP, FREEZE, KILL  # with the kill last, no node has to restart and grow old again


@dataclasses.dataclass(frozen=True)
class Times:
    """In seconds. Tests use shorter ones."""
    freeze: float = 12
    watch: float = 2 * TTL_S  # the shortest time for which a fault's effects are watched
    stable: float = TTL_S  # all elections must keep their leaders for this long
    give_up: float = 60


@dataclasses.dataclass(frozen=True)
class Outcome:
    lost: int
    leaderless: int  # elections, when the watch ended
    recovery_s: float  # from the failover's start or the freeze's end; infinite: not recovered
    connections: float  # for each client
    client_cores: float  # over PEAK_S


class Terms:
    """Who leads each election, according to the clients."""

    def __init__(self, names: Sequence[str]) -> None:
        self.tokens: dict[str, set[int]] = {name: set() for name in names}
        self.lost: set[int] = set()
        self.leaderless = len(names)
        self.complete_since = math.inf  # since when every election has had a leader

    def note(self, line: str, now: float) -> None:
        word, name, token = line.split()
        tokens = self.tokens[name]
        had_leader = bool(tokens)
        if word == "leads":
            tokens.add(int(token))
        else:
            tokens.remove(int(token))
            self.lost.add(int(token))
        self.leaderless += had_leader - bool(tokens)
        self.complete_since = math.inf if self.leaderless else min(self.complete_since, now)

    def count_lost(self, before: dict[str, int], after: dict[str, int]) -> int:
        """Of the cell's holders `before`, those that reported a loss or aren't holders `after`."""
        return sum(token in self.lost or after.get(name) != token for name, token in before.items())


class Crowd(contextlib.ExitStack):
    """The processes of the clients. Each election has two candidates."""

    def __init__(self, prefix: str, count: int) -> None:
        super().__init__()
        self.names = [f"{prefix}{number}" for number in range(count // 2)]
        self.terms = Terms(self.names)
        self.processes: list[subprocess.Popen] = []
        self.unread: dict[int, bytes] = {}  # by output descriptor: an incomplete line
        self.cpu: list[tuple[float, float]] = []  # samples of the time and the CPU time

    def start(self, command: Sequence[str], env: dict[str, str]) -> None:
        for _ in range(math.ceil(2 * len(self.names) / CLIENTS_PER_PROCESS)):
            process = self.enter_context(subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0, env=env,
                preexec_fn=lift_limit))
            self.callback(process.kill)
            self.processes.append(process)
            assert process.stdout
            self.unread[process.stdout.fileno()] = b""

    def join(self) -> None:
        """Spreads the clients over a renewal period or more, so that their renewals are too."""
        for number, name in enumerate(self.names):
            for candidate in number, number + 1:
                commands = self.processes[candidate % len(self.processes)].stdin
                assert commands
                commands.write(f"{name}\n".encode())
            self.listen(RENEWAL_PERIOD_S / len(self.names))
            self.wait_for_leaders(number + 1 - JOINING_AT_ONCE)
        self.wait_for_leaders(len(self.names))

    def wait_for_leaders(self, count: int) -> None:
        def have_leaders() -> bool:
            self.listen(0)
            return len(self.names) - self.terms.leaderless >= count

        wait_for(have_leaders, "the new clients lead", timeout=60)

    def listen(self, seconds: float) -> None:
        """Reads what the clients report during that time."""
        until = time.monotonic() + seconds
        while ready := select.select(list(self.unread), [], [],
                                     max(0, until - time.monotonic()))[0]:
            for output in ready:
                if not (data := os.read(output, 65536)):
                    raise RuntimeError("a process of clients has exited")
                *lines, self.unread[output] = (self.unread[output] + data).split(b"\n")
                for line in lines:
                    self.terms.note(line.decode(), time.monotonic())

    def watch_until(self, is_over: Callable[[float], bool]) -> None:
        clocks = [cpu_clock(process.pid) for process in self.processes]
        while True:
            self.cpu.append((time.monotonic(), sum(map(time.clock_gettime, clocks))))
            if is_over(time.monotonic()):
                return
            self.listen(1)

    def peak_cores(self) -> float:
        step = min(PEAK_S, len(self.cpu) - 1)
        return max((used - used_before) / (at - before)
                   for (before, used_before), (at, used) in zip(self.cpu, self.cpu[step:]))


def listing(cell: CellOfBuild) -> list[dict]:
    def attempt() -> subprocess.CompletedProcess | None:
        done = cell.lockctl("-o", "json", "--timeout", "10s", "ls", "bench/")
        return done if done.returncode == 0 else None

    return list(map(json.loads, wait_for(attempt, "the cell lists its locks").stdout.splitlines()))


def holders(cell: CellOfBuild) -> dict[str, int]:
    """The token of each election's leader, according to the cell."""
    return {lock["name"]: int(holder["token"])
            for lock in listing(cell) for holder in lock["holders"]}


def wait_until_steady(cell: CellOfBuild, crowd: Crowd) -> None:
    """Until each standby is queued and has renewed, and the previous crowd's leases are gone."""
    def is_complete() -> bool:
        return ({lock["name"]: (lock["holderCount"], lock["waiterCount"]) for lock in listing(cell)}
                == dict.fromkeys(crowd.names, (1, 1)))

    crowd.listen(RENEWAL_PERIOD_S)
    wait_for(is_complete, "each election has a leader and a standby", timeout=60, interval=1)


def inflict(fault: str, cell: CellOfBuild, crowd: Crowd, node_cpu: float | None,
            times: Times) -> float:
    """Returns the recovery time. Paused nodes stay paused."""
    leader, began = cell.wait_leader(), time.monotonic()
    if fault == FREEZE:
        for node in cell.nodes:
            cell.pause(node)
        crowd.watch_until(lambda now: now >= began + times.freeze - 1)
        crowd.listen(began + times.freeze - time.monotonic())
    running = [node for node in cell.nodes if fault == FREEZE or node != leader]
    with limited([cell.nodes[node].process.pid for node in running], node_cpu):
        if fault == FREEZE:
            for node in running:
                cell.resume(node)
        else:
            (cell.kill if fault == KILL else cell.pause)(leader)
        began = time.monotonic()

        def is_over(now: float) -> bool:
            since = crowd.terms.complete_since
            if since > began + times.give_up:
                return now > began + times.give_up
            return now >= max(began + times.watch, since + times.stable)

        crowd.watch_until(is_over)
    recovery_s = max(0, crowd.terms.complete_since - began)
    return recovery_s if recovery_s <= times.give_up else math.inf


def through_fault(fault: str, service: HoldfastService, language: str, count: int,
                  node_cpu: float | None, times: Times, is_balanced: bool = False) -> Outcome:
    """Each fault gets new clients, so that no earlier fault affects them."""
    cell = service.cell
    command = client_command(service.build, language, service.directory.with_name("clients"),
                             "leaders")
    service.wait_settled()
    with ((through_haproxy if is_balanced else direct)(cell) as (endpoints, connections_opened),
          Crowd(f"bench/{FAULTS.index(fault)}/", count) as crowd):
        leader = cell.wait_leader()
        crowd.start(command, service.environment() | {"HOLDFAST_ENDPOINTS": endpoints})
        crowd.join()
        wait_until_steady(cell, crowd)
        wait_until_old(cell)
        before = holders(cell)
        crowd.listen(0)
        if crowd.terms.lost or cell.leader() != leader:
            raise RuntimeError("a leader changed before the fault: is the machine busy?")

        opened = connections_opened()
        recovery_s = inflict(fault, cell, crowd, node_cpu, times)
        opened = connections_opened() - opened
        if fault == STOP:
            cell.resume(leader)
        # A cell that hasn't recovered may not respond, so then only the clients' reports count.
        after = holders(cell) if recovery_s < math.inf else before
        return Outcome(crowd.terms.count_lost(before, after), crowd.terms.leaderless, recovery_s,
                       opened / count, crowd.peak_cores())


def through_faults(service: HoldfastService, language: str, count: int,
                   node_cpu: float | None, is_balanced: bool) -> Iterator[tuple[str, Outcome]]:
    for fault in FAULTS:
        yield fault, through_fault(fault, service, language, count, node_cpu, Times(), is_balanced)
