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
ACCESS_RULES = (["set", "admin", "", "admin"], ["set", "bench", "bench/", "use"], ["enable"])
COUNTS = {"instructions": ",.0f", "systemCalls": ".2f", "bytesWritten": ",.0f"}

Costs = dict[str, dict[str, float]]  # by role and count, for one operation
Counter = Callable[[Node, dict[str, int]], contextlib.AbstractContextManager[None]]


@dataclasses.dataclass(frozen=True)
class Load:
    workload: str
    clients: int
    operations_each: int
    has_tls: bool = False
    has_rules: bool = False
    is_forwarded: bool = False  # its HTTP requests go to a follower


PLAIN_LOADS = {"pairs-1": Load("pairs", 1, 500), "pairs-64": Load("pairs", 64, 100),
               "pairs-256": Load("pairs", 256, 40), "pairs-512": Load("pairs", 512, 20),
               "renew-64": Load("renew", 64, 300), "http-64": Load("http", 64, 30),
               "batch-64": Load("batch", 64, 30)}
HTTP_WORKLOADS = ("http", "batch")
TLS_LOADS = {f"{name}-tls": dataclasses.replace(load, has_tls=True)
             for name, load in PLAIN_LOADS.items()}
RULES_LOADS = {f"{name}-rules": dataclasses.replace(PLAIN_LOADS[name], has_tls=True, has_rules=True)
               for name in ("pairs-64", "http-64", "batch-64")}
FORWARDED_LOADS = {f"{name}-forwarded": dataclasses.replace(load, is_forwarded=True)
                   for name, load in RULES_LOADS.items() if load.workload in HTTP_WORKLOADS}
COST_LOADS = PLAIN_LOADS | TLS_LOADS | RULES_LOADS | FORWARDED_LOADS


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


def nodes_by_role(load: Load, cell: CellOfBuild, leader: int) -> dict[str, list[Node]]:
    followers = [node for node in cell.nodes.values() if node.id != leader]
    forwarder = {"forwarder": [followers.pop()]} if load.is_forwarded else {}
    return {"leader": [cell.nodes[leader]], **forwarder, "follower": followers}


def program_of(load: Load, cell: CellOfBuild, roles: dict[str, list[Node]]) -> list[object]:
    if load.workload in HTTP_WORKLOADS:
        script = pathlib.Path(__file__).with_name("counted_http.py")
        receiver = roles["forwarder" if load.is_forwarded else "leader"][0]
        return [sys.executable, script, receiver.address, load.workload, str(load.clients)]
    return [binary("tests/bench/counted_load"), cell.endpoints, load.workload, str(load.clients)]


def count_load(cell: CellOfBuild, load: Load, counter: Counter) -> Costs:
    counts = {i: {} for i in cell.nodes}
    with contextlib.ExitStack() as running:
        sockets = running.enter_context(tempfile.TemporaryDirectory())
        for i, node in cell.nodes.items():
            cell.start(i, args=["--listen", node.address, "--listen", f"unix:{sockets}/{i}"])

        def lockctl(node: int, *words: str) -> None:
            """Over TCP, the node's count would include a TLS handshake."""
            run(cell.build.lockctl, "--endpoints", f"unix:{sockets}/{node}", "--timeout",
                f"{TIMEOUT_S}s", *words, env=cell.env)

        leader = cell.wait_leader(timeout=TIMEOUT_S)
        if load.has_rules:
            for words in ACCESS_RULES:
                lockctl(leader, "acl", *words)
        roles = nodes_by_role(load, cell, leader)
        clients = running.enter_context(subprocess.Popen(
            program_of(load, cell, roles), stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            text=True, env=cell.env))
        running.callback(clients.kill)

        def work(operations_each: int) -> None:
            print(operations_each, file=clients.stdin, flush=True)
            if not clients.stdout.readline():
                raise RuntimeError("the load has failed")
            for i in cell.nodes:
                lockctl(i, "sql", "SELECT 1")  # a node writes to state.db before it answers a query

        work(2)  # warms up
        for i, node in cell.nodes.items():
            running.enter_context(counter(node, counts[i]))
        work(load.operations_each)
    if cell.leader() != leader:
        raise RuntimeError("the leader changed during the count")
    operations = load.clients * load.operations_each
    return {role: {name: statistics.mean(counts[node.id][name] for node in nodes) / operations
                   for name in counts[nodes[0].id]} for role, nodes in roles.items()}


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
    """Leaves the profile of one node of each role in the directory."""
    load = COST_LOADS[name]
    with fresh_cell(build, load, directory / "cell") as cell:
        in_kernel = count_load(cell, load, count_in_kernel)
    with fresh_cell(build, load, directory / "cell") as cell:
        use_callgrind(cell)
        instructions = count_load(cell, load, count_instructions)
        for role, nodes in nodes_by_role(load, cell, cell.leader()).items():
            profile_of(nodes[0]).replace(directory / f"{build.title}.{name}.{role}")
    return {role: instructions[role] | in_kernel[role] for role in instructions}


def cost_table(costs: dict[str, dict[str, Costs]], output: str) -> list[str]:
    lines = [["row", "node", "instructions", "system calls", "bytes written", "build"]]
    for name, builds in costs.items():
        for role in next(iter(builds.values())):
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
              "For one pair or one renewal. A follower's figure is the mean of the two,",
              "unless one is the forwarder, which receives the requests of a -forwarded row.",
              "A -rules row has mTLS and access rules.",
              "Instructions are those outside the kernel, and bytes are those written to files.",
              "Counting system calls needs root.",
              f"callgrind_annotate reads the profiles in {directory}.", sep="\n")
    return 0
