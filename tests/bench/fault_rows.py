"""The faults of `./dev bench --faults`. Each is made in the same way for Holdfast and for etcd."""

import contextlib
import dataclasses
import os
import pathlib
import subprocess
import sys
import time
from collections.abc import Callable

from builds import Cell

STALL_S = 3600


class Scene(contextlib.ExitStack):
    """A serving cell in namespaces. Its slow disks and links recover when this is closed."""

    def __init__(self, cell: Cell) -> None:
        super().__init__()
        self.cell, self.network = cell, cell.network
        self.leader = cell.wait_leader()
        self.followers = [node for node in cell.nodes if node != self.leader]
        self.callback(self.network.heal)

    def start(self, command: list[str], first_word: str) -> None:
        process = self.enter_context(subprocess.Popen(
            command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True))
        self.callback(process.terminate)
        assert process.stdout
        if first_word not in (said := process.stdout.readline()):
            raise RuntimeError(f"{' '.join(command)}: {said}")

    def slow_syncs(self, seconds: float, *nodes: int) -> None:
        """By strace, since a preloaded library doesn't reach a Go program."""
        for node in nodes or self.cell.nodes:
            self.start(["strace", "-f", "-o", os.devnull, "-e", "trace=fsync,fdatasync", "-e",
                        f"inject=fsync,fdatasync:delay_enter={seconds * 1000:.0f}ms",
                        "-p", str(self.cell.nodes[node].process.pid)], "attached")

    def thin_link(self, rate: str) -> None:
        for host, device in (("router", self.network.link("client")), ("client", "eth0")):
            qdisc = [*self.network.enter(host), "tc", "qdisc"]
            subprocess.run([*qdisc, "add", "dev", device, "root", "tbf", "rate", rate,
                            "burst", "16kb", "latency", "50ms"], check=True)
            self.callback(subprocess.check_call, [*qdisc, "delete", "dev", device, "root"])

    def far_clients(self) -> None:
        delays = [f"{self.network.address(node)}={0.35 if node == self.leader else 0.3}"
                  for node in self.cell.nodes]
        self.start([*self.network.enter("router"), sys.executable,
                    str(pathlib.Path(__file__).with_name("delay_line.py")),
                    self.network.address("client"), *delays], "ready")

    def kill_leader_soon(self) -> None:
        time.sleep(3)  # for the other fault to take effect
        self.cell.kill(self.leader)

    def slow_leader_of_two(self) -> None:
        self.cell.kill(self.followers[0])
        self.slow_syncs(0.7, self.leader)

    def crash_beside_slow_follower(self) -> None:
        self.slow_syncs(1, self.followers[0])
        self.kill_leader_soon()

    def restart(self) -> None:
        self.cell.stop(self.leader)
        self.cell.start()

    def crash_beside_stale_address(self) -> None:
        stale, moved = self.followers
        self.cell.kill(moved)
        host, port = self.cell.nodes[moved].address.split(":")
        self.network.nft(f"add rule ip faults loss ip saddr {self.network.address(stale)} "
                         f"ip daddr {host} tcp dport {port} drop")
        self.cell.start(moved)
        self.kill_leader_soon()

    def crash_far_away(self) -> None:
        self.far_clients()
        self.kill_leader_soon()


@dataclasses.dataclass(frozen=True)
class Fault:
    name: str
    what: str
    make: Callable[[Scene], None]
    nodes: int = 3
    load: str = "none"  # of fault_clients.py
    disk: str = ""  # its size, if it is small; etcd's log alone would fill it
    gap_under_s: float = 0  # the target for the longest gap in grants, if there is one


FAULTS = {fault.name: fault for fault in (
    Fault("none", "no fault", lambda _: None),
    Fault("failover", "the leader is killed", Scene.kill_leader_soon),
    Fault("slow-single", "a cell of one; syncs take 0.7 s", lambda s: s.slow_syncs(0.7), nodes=1),
    Fault("slow-leader", "a follower is down; the leader's syncs take 0.7 s",
          Scene.slow_leader_of_two),
    Fault("slow-all", "all syncs take 0.7 s", lambda s: s.slow_syncs(0.7)),
    Fault("stall-leader", "the leader's disk stalls", lambda s: s.slow_syncs(STALL_S, s.leader)),
    Fault("stall-all", "all disks stall", lambda s: s.slow_syncs(STALL_S)),
    Fault("slow-follower", "a follower's syncs take 1 s; the leader is killed",
          Scene.crash_beside_slow_follower),
    Fault("full-disk", "a nearly full cell of one restarts; its keys are deleted", Scene.restart,
          nodes=1, load="delete", disk="130m"),
    Fault("stale-address", "one follower can't dial the other; the leader is killed",
          Scene.crash_beside_stale_address),
    Fault("thin-list", "listings of 1.2 MB at 4 Mbit/s", lambda s: s.thin_link("4mbit"),
          load="list"),
    Fault("thin-watch", "watches of 1.2 MB at 1 Mbit/s", lambda s: s.thin_link("1mbit"),
          load="watch", gap_under_s=1.5),
    Fault("thin-put", "250 puts of 60 kB at once at 10 Mbit/s", lambda s: s.thin_link("10mbit"),
          load="put"),
    Fault("far", "round trips of 0.6 to 0.7 s; a new client for each grant", Scene.far_clients,
          load="connect"),
    Fault("far-failover", "such round trips; the leader is killed", Scene.crash_far_away),
)}
