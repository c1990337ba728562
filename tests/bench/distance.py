"""`./dev bench --distance`: the round trips of each step, between hosts that are equally far apart.

Each step is timed twice, without a delay and with one. The difference, in round trips, is the same
on every machine.
"""

import contextlib
import dataclasses
import json
import os
import pathlib
import subprocess
import sys

from builds import Build, Cell, CellOfBuild, leader_last
from abilities import why_not
from fault_trials import EtcdCell
from guardian import undone_by
from languages import HTTP_CLIENTS, client_command, has_client
from network import Network
from peer_service import PeerService
from report import grid

HERE = pathlib.Path(__file__).parent
ROUND_TRIP_S = 0.08
# What each step is, and the most round trips that it may take without TLS. The steps of the
# HTTP_CLIENTS, and the pairs over HTTP, must also keep to that with TLS and rules, and in either
# order of the endpoints.
STEPS = {"run": ("lockctl run x -- true; etcdctl lock x true", 7),
         "put": ("lockctl key put; etcdctl put", 4),
         "get": ("lockctl key get; etcdctl get", 4),
         "first": ("a new program's first cell.lock()", 4),
         "pair": ("a pair in an open session", 4),
         "go": ("Go: a pair", 4),
         "node": ("Node: a pair", 4),
         "java": ("Java: a pair", 4),
         "go-occasional": ("Go: a pair after a pause longer than the TTL", 6),
         "node-occasional": ("Node: a pair after a pause longer than the TTL", 6),
         "java-occasional": ("Java: a pair after a pause longer than the TTL", 6),
         "http": ("HTTP: open, acquire, close", 6),
         "http-pair": ("HTTP: a pair through the leader", 4),
         "http-follower": ("HTTP: a pair through a follower", 6)}


@dataclasses.dataclass(frozen=True)
class Column:
    title: str
    build: Build | None  # None: etcd
    is_leader_first: bool = False  # in the endpoints; otherwise it is the last
    has_rules: bool = False  # and so TLS


def start_cell(column: Column, network: Network, data: pathlib.Path,
               stack: contextlib.ExitStack) -> tuple[Cell, dict[str, str]]:
    """Returns the cell, and the environment of its client."""
    build = column.build
    cell = (CellOfBuild(build, data, network=network) if build else
            EtcdCell(3, directory=data, start=False, network=network))
    stack.callback(cell.close)
    environment = (build or Build.own()).environment()
    if build and column.has_rules:
        build.certificate(data, "", "ca")
        hosts = [network.address(node) for node in cell.nodes]
        cell.env |= build.certificate(data, "HOLDFASTD", "node", *hosts)
        cell.env["HOLDFASTD_TLS"] = "required"
        environment |= build.certificate(data, "HOLDFAST", "client", "admin")
    cell.start()
    endpoints = leader_last(cell).split(",")
    if column.is_leader_first:
        endpoints.reverse()
    environment["HOLDFAST_ENDPOINTS" if build else "ETCDCTL_ENDPOINTS"] = ",".join(endpoints)
    if build and column.has_rules:
        for words in (["set", "admin", "", "admin"], ["enable"]):
            subprocess.run([*network.enter("client"), build.lockctl, "acl", *words],
                           env=environment, check=True, stdout=subprocess.DEVNULL)
    return cell, environment


def count_trips(column: Column, directory: pathlib.Path) -> dict[str, float]:
    commands = {language: client_command(column.build, language, directory / "clients")
                for language in HTTP_CLIENTS if column.build and has_client(column.build, language)}
    with contextlib.ExitStack() as stack:
        def start(host: str, script: str, *words: str,
                  env: dict[str, str] | None = None) -> subprocess.Popen[str]:
            process = subprocess.Popen(
                [*network.enter(host), sys.executable, "-B", HERE / script, *words], env=env,
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
            stack.callback(process.wait)
            stack.callback(process.kill)
            return process

        def hear(process: subprocess.Popen[str]) -> str:
            print(file=process.stdin, flush=True)
            if line := process.stdout and process.stdout.readline():
                return line
            raise RuntimeError(f"{column.title}: a helper has ended")

        data = directory / f"distance-{os.getpid()}"
        stack.enter_context(undone_by(["rm", "-rf", data], do=["mkdir", "-p", data]))
        network = stack.enter_context(Network(1, 2, 3, "client"))
        cell, environment = start_cell(column, network, data, stack)
        leader = cell.wait_leader()
        addresses = [cell.nodes[node].address if column.build else f"{network.address(node)}:2379"
                     for node in (leader, leader % 3 + 1)]
        client = start("client", "distance_steps.py", "holdfast" if column.build else "etcd",
                       (column.build or Build.own()).lockctl, json.dumps(commands), *addresses,
                       env=environment)
        near = json.loads(hear(client))
        # A packet is delayed once for its source, and once for its destination.
        hear(start("router", "delay_line.py", "0.0.0.0/0",
                   *(f"{network.address(host)}={ROUND_TRIP_S / 4}" for host in network.hosts)))
        far = json.loads(hear(client))
    return {step: round((far[step] - near[step]) / ROUND_TRIP_S, 1) for step in near}


def measure_distance(directory: pathlib.Path, against: pathlib.Path | None, output: str) -> int:
    """Prints the table, and returns the exit status."""
    if reason := why_not("networks"):
        raise RuntimeError(f"--distance {reason}")
    own = Build.own()
    columns = [Column(own.title, own), Column("leader first", own, is_leader_first=True),
               Column("TLS and rules", own, has_rules=True)]
    if against:
        other = Build.other(against.resolve())
        columns.append(Column(other.title, other))
        if has_client(other, "go"):
            columns.append(Column(f"{other.title}, TLS and rules", other, has_rules=True))
    columns.append(Column("etcd", None))
    versions = {own.title: own.version(),
                "etcd": PeerService("etcd", "etcd", directory, 0).version()}
    trips = {}
    for number, column in enumerate(columns, 1):
        print(f"[{number}/{len(columns)}] {column.title}", file=sys.stderr)
        trips[column.title] = count_trips(column, directory)
    own_trips = [trips[column.title] for column in columns if column.build == own]
    is_met = {step: all(round(each[step]) <= aim for each in
                        (own_trips if step.startswith((*HTTP_CLIENTS, "http-")) else own_trips[:1]))
              for step, (_, aim) in STEPS.items()}
    if output == "json":
        print(json.dumps({"trips": trips, "met": is_met, "versions": versions}, indent=2))
    else:
        lines = [["step", *trips, "aim", "verdict"]]
        lines += ([what, *(str(each.get(step, "")) for each in trips.values()), str(aim),
                   "PASS" if is_met[step] else "MISS"] for step, (what, aim) in STEPS.items())
        print(*grid(lines, output, left=1), "",
              f"Round trips of {ROUND_TRIP_S * 1000:.0f} ms between any two hosts. A commit is "
              "two: to the leader, and from there to a follower.",
              "The leader is the last of the three endpoints, unless a column says otherwise.",
              "; ".join(f"{title}: {text}" for title, text in versions.items()) + ".", sep="\n")
    return 0 if all(is_met.values()) else 1
