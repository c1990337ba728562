"""`./dev bench --cost`: what a pair and a renewal cost the leader and a follower, by counting.

Each row runs a fixed number of operations twice, in fresh cells. At full speed the kernel counts
system calls and written bytes. Then callgrind counts instructions: most virtual machines have no
hardware counters. Both counts end when every node has written the operations to state.db.
"""

import contextlib
import dataclasses
import json
import pathlib
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence

from builds import Build, CellOfBuild, binary
from cell import Node, clocks
from report import grid

# A daemon runs about so much slower under callgrind. Its clocks are slowed to match, or heartbeats
# and the writes of state.db would get more than their share.
SLOWDOWN = 50
TIMEOUT_S = 300
ROLES = ("leader", "follower")
COUNTS = {"instructions": ",.0f", "systemCalls": ".2f", "bytesWritten": ",.0f"}

Costs = dict[str, dict[str, float]]  # by role and count, for one operation
Counter = Callable[[Node, dict[str, int]], contextlib.AbstractContextManager[None]]


@dataclasses.dataclass(frozen=True)
class Load:
    workload: str
    clients: int
    operations_each: int
    has_tls: bool = False


PLAIN_LOADS = {"pairs-1": Load("pairs", 1, 500), "pairs-64": Load("pairs", 64, 100),
               "pairs-256": Load("pairs", 256, 40), "pairs-512": Load("pairs", 512, 20),
               "renew-64": Load("renew", 64, 300), "http-64": Load("http", 64, 30)}
COST_LOADS = PLAIN_LOADS | {f"{name}-tls": dataclasses.replace(load, has_tls=True)
                            for name, load in PLAIN_LOADS.items()}


def run(*command: object, env: dict[str, str] | None = None) -> str:
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, check=False,
                          timeout=TIMEOUT_S, env=env)
    if done.returncode != 0:
        raise RuntimeError(f"{command[0]} failed: {done.stderr.strip()}")
    return done.stdout


def number_after(label: str, file: pathlib.Path) -> int:
    return int(re.search(rf"^{label}: (\d+)", file.read_text(), re.MULTILINE)[1])


@contextlib.contextmanager
def count_in_kernel(node: Node, counts: dict[str, int]) -> Iterator[None]:
    """Leaves the system calls out if this user may not trace them."""
    # Not its write_bytes: that counts whole pages of the cache, whose size varies with the kernel.
    io = pathlib.Path(f"/proc/{node.process.pid}/io")
    # perf counts for as long as its command runs.
    with subprocess.Popen(["perf", "stat", "-x,", "-e", "raw_syscalls:sys_enter", "-p",
                           str(node.process.pid), "--", "sh", "-c", "echo; cat"], text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE) as perf:
        perf.stdout.readline()
        before = number_after("wchar", io)
        yield
        counts["bytesWritten"] = number_after("wchar", io) - before
        if calls := re.search(r"^(\d+),", perf.communicate()[1], re.MULTILINE):
            counts["systemCalls"] = int(calls[1])


@contextlib.contextmanager
def count_instructions(node: Node, counts: dict[str, int]) -> Iterator[None]:
    vgdb = ("vgdb", f"--vgdb-prefix={node.data_dir}.vgdb", f"--pid={node.process.pid}")
    run(*vgdb, "instrumentation", "on")
    yield
    run(*vgdb, "dump")
    counts["instructions"] = number_after("totals", profile_of(node))


def profile_of(node: Node) -> pathlib.Path:
    return node.data_dir.with_suffix(".callgrind.1")


def use_callgrind(cell: CellOfBuild) -> None:
    slowed = clocks(SKEWED_CLOCK_RATE=1 / SLOWDOWN)
    slowed["LD_LIBRARY_PATH"] = f"{cell.env['LD_LIBRARY_PATH']}:{slowed['LD_LIBRARY_PATH']}"
    cell.env |= slowed
    # Callgrind counts `rep movsb` and `rep stosb` once for each byte, so glibc must not use them.
    cell.env["GLIBC_TUNABLES"] = ":".join(f"glibc.cpu.x86_rep_{name}_threshold={2**30}"
                                          for name in ("movsb", "stosb"))
    for node in cell.nodes.values():
        node.enter = ["valgrind", "-q", "--tool=callgrind", "--instr-atstart=no",
                      f"--vgdb-prefix={node.data_dir}.vgdb",
                      f"--callgrind-out-file={node.data_dir}.callgrind"]


def use_tls(cell: CellOfBuild) -> None:
    from secured import Ca, variables  # needs the built Python package

    ca = Ca(cell.directory / "ca")
    cell.env |= {"HOLDFASTD_TLS": "required", **variables(ca.node(), "HOLDFASTD_"),
                 **variables(ca.client("bench"))}


def program_of(load: Load, cell: CellOfBuild, leader: int) -> list[object]:
    if load.workload == "http":
        script = pathlib.Path(__file__).with_name("counted_http.py")
        return [sys.executable, script, cell.nodes[leader].address, str(load.clients)]
    return [binary("tests/bench/counted_load"), cell.endpoints, load.workload, str(load.clients)]


def count_load(cell: CellOfBuild, load: Load, counter: Counter) -> Costs:
    counts = {i: {} for i in cell.nodes}
    with contextlib.ExitStack() as running:
        sockets = running.enter_context(tempfile.TemporaryDirectory())
        for i, node in cell.nodes.items():
            cell.start(i, args=["--listen", node.address, "--listen", f"unix:{sockets}/{i}"])
        clients = running.enter_context(subprocess.Popen(
            program_of(load, cell, cell.wait_leader(timeout=TIMEOUT_S)),
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=cell.env))
        running.callback(clients.kill)

        def work(operations_each: int) -> None:
            print(operations_each, file=clients.stdin, flush=True)
            if not clients.stdout.readline():
                raise RuntimeError("the load has failed")
            # A node writes to state.db before it answers a query. TCP might add a TLS handshake.
            for i in cell.nodes:
                run(cell.build.lockctl, "--endpoints", f"unix:{sockets}/{i}", "--timeout",
                    f"{TIMEOUT_S}s", "sql", "SELECT 1", env=cell.env)

        work(2)  # warms up
        leader = cell.leader()
        for i, node in cell.nodes.items():
            running.enter_context(counter(node, counts[i]))
        work(load.operations_each)
    if cell.leader() != leader:
        raise RuntimeError("the leader changed during the count")
    operations = load.clients * load.operations_each
    groups = [counts.pop(leader)], list(counts.values())
    return {role: {name: statistics.mean(each[name] for each in group) / operations
                   for name in group[0]} for role, group in zip(ROLES, groups)}


@contextlib.contextmanager
def fresh_cell(build: Build, load: Load, directory: pathlib.Path) -> Iterator[CellOfBuild]:
    shutil.rmtree(directory, ignore_errors=True)
    cell = CellOfBuild(build, directory)
    try:
        cell.env = build.environment()
        if load.has_tls:
            use_tls(cell)
        yield cell
    finally:
        cell.close()
        shutil.rmtree(directory)


def costs_of(build: Build, name: str, directory: pathlib.Path) -> Costs:
    """Leaves the profiles of the leader and of one follower in the directory."""
    load = COST_LOADS[name]
    with fresh_cell(build, load, directory / "cell") as cell:
        in_kernel = count_load(cell, load, count_in_kernel)
    with fresh_cell(build, load, directory / "cell") as cell:
        use_callgrind(cell)
        instructions = count_load(cell, load, count_instructions)
        for node in cell.nodes.values():
            role = "leader" if node.id == cell.leader() else "follower"
            profile_of(node).replace(directory / f"{build.title}.{name}.{role}")
    return {role: instructions[role] | in_kernel[role] for role in ROLES}


def cost_table(costs: dict[str, dict[str, Costs]], output: str) -> list[str]:
    lines = [["row", "node", "instructions", "system calls", "bytes written", "build"]]
    for name, builds in costs.items():
        for role in ROLES:
            for title, of_build in builds.items():
                figures = (format(of_build[role][count], form).replace(",", " ")
                           if count in of_build[role] else "-" for count, form in COUNTS.items())
                lines.append([name, role, *figures, title])
    return grid(lines, output)


def measure_cost(directory: pathlib.Path, names: Sequence[str], against: pathlib.Path | None,
                 output: str) -> int:
    directory /= "cost"
    builds = [Build.own(), *([Build.other(against.resolve())] if against else [])]
    costs = {}
    for number, name in enumerate(names, 1):
        print(f"[{number}/{len(names)}] {name}", file=sys.stderr)
        costs[name] = {build.title: costs_of(build, name, directory) for build in builds}
    if output == "json":
        print(json.dumps(costs, indent=2))
    else:
        print(*cost_table(costs, output), "",
              "For one pair or one renewal. A follower's figure is the mean of the two.",
              "Instructions are those outside the kernel, and bytes are those written to files.",
              "Counting system calls needs root.",
              f"callgrind_annotate reads the profiles in {directory}.", sep="\n")
    return 0
