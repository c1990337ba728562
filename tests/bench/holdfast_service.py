"""A cell of three daemons under measurement: started, loaded, hurt, and ended."""

import contextlib
import functools
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import time

from builds import Build, CellOfBuild, binary, folder_in_memory
from cell import wait_for
from rows import FLEET
from timing import command_ms

PYTHON_PROBES = pathlib.Path(__file__).with_name("python_probes.py")
FILL = 100_000
A_MILLION = 1_000_000
LEASES_OF_A_MILLION, LOCKS_OF_EACH = 10_000, 100
HTTP_CLIENTS = 64
BACKGROUND_CLIENTS = 16  # who load the cell while its leader goes
CAUGHT_UP_SLOTS = 100


class HoldfastService:
    def __init__(self, directory, seconds, build=None):
        self.build = build or Build.own()
        self.title = self.build.title
        self.directory = directory / "holdfast"
        self.seconds = seconds
        self.cell = None
        self.setting = ""  # see Row
        self.cleanup = contextlib.ExitStack()
        self.filled = None  # the leases and the locks of each
        self.load = None
        self.shared = {}  # the runs that the rows of a group have made

    def version(self):
        return self.build.version()

    def start(self, args=(), setting=""):
        shutil.rmtree(self.directory, ignore_errors=True)
        self.setting = setting
        data = (self.cleanup.enter_context(folder_in_memory()) if setting == "tmpfs" else
                self.directory)
        self.cell = CellOfBuild(self.build, data, args)
        if setting == "secured":
            self.cell.start_secured()
        else:
            self.cell.start()
        self.cell.wait_leader()

    def stop(self):
        self.stop_load()
        if self.cell is not None:
            self.cell.close()
            self.cell = None
        self.filled = None
        self.cleanup.close()
        shutil.rmtree(self.directory, ignore_errors=True)

    def measure(self, row, shared=None):
        """The samples of a row that one round takes. The cell is idle afterwards."""
        self.shared = {} if shared is None else shared
        if self.cell is None or self.setting != row.setting:
            self.stop()
            self.start(setting=row.setting)
        samples = (getattr(self, row.method)(row.samples, *row.arguments) if row.method else
                   [self.of_load(row)])
        self.wait_recorded()  # or the next row would pay for this one
        return samples

    def end_turn(self):
        if self.filled:
            self.stop()

    def of_load(self, row):
        result = self.once(row.load, lambda: self.bench(row.load))
        if row.figure == "tail":
            return result["p99Us"] / result["p50Us"]
        return result[row.figure] / (1 if row.is_rate else 1000)

    def once(self, key, run):
        """What `run` returns, or has returned for an earlier row of this group."""
        if key not in self.shared:
            self.wait_recorded()
            self.shared[key] = run()
        return self.shared[key]

    def bench(self, load, seconds=None):
        seconds = seconds or self.seconds
        done = self.cell.lockctl("-o", "json", "bench", "--duration", f"{seconds}s", *load,
                                 timeout=seconds + 200)
        if done.returncode != 0:
            raise RuntimeError(f"lockctl bench failed: {done.stderr.strip()}")
        result = json.loads(done.stdout)
        if result["errors"]:
            raise RuntimeError(f"{result['errors']} errors: {done.stderr.strip()}")
        return result

    # -- other clients -----------------------------------------------------------------------------

    def http_pairs(self, _):
        leader = self.cell.nodes[self.cell.wait_leader()].address
        return [self.once("http", lambda: float(self.run(
            "tests/bench/http_pairs", "holdfast", leader, HTTP_CLIENTS, self.seconds)))]

    def http_cost(self, samples):
        by_rpc = self.once(FLEET, lambda: self.bench(FLEET))
        return [by_rpc["opsPerSecond"] / self.http_pairs(samples)[0]]

    def go_pairs(self, _: int, workers: int, column: int = 0) -> list[float]:
        leader = self.cell.nodes[self.cell.wait_leader()].address
        program = build_go_pairs(self.directory.with_name("go-pairs"))
        return [float(self.run(program, leader, workers, self.seconds).split()[column])]

    def run_true(self, _):
        return [command_ms([self.build.lockctl, "--endpoints", self.cell.endpoints, "run", "x",
                            "--", "true"], self.seconds)]

    def python_pair(self, _):
        return self.probe("holdfast_pair", self.seconds)

    # -- when the leader goes ----------------------------------------------------------------------

    def failover_kill(self, samples):
        def revive(leader):
            self.cell.nodes[leader].process.wait()
            self.cell.start(leader)

        return self.fail_over(samples, signal.SIGKILL, revive)

    def failover_stop(self, samples):
        return self.fail_over(samples, signal.SIGSTOP, self.cell.resume)

    def fail_over(self, samples, sign, revive):
        self.start_load()
        taken = []
        for _ in range(samples):
            self.wait_settled()
            leader = self.cell.wait_leader()
            pid = self.cell.nodes[leader].process.pid
            try:
                taken.append(float(self.run("tests/bench/failover_probe", self.cell.endpoints,
                                            pid, int(sign))))
            finally:
                revive(leader)
        self.stop_load()
        return taken

    def transfer(self, samples):
        self.start_load()
        taken = []
        for _ in range(samples):
            self.wait_settled()
            taken.append(float(self.run("tests/bench/failover_probe", self.cell.endpoints)))
        self.stop_load()
        return taken

    def start_load(self):
        command = [self.build.lockctl, "--endpoints", self.cell.endpoints, "-q",
                   "bench", "--clients", BACKGROUND_CLIENTS, "--duration", "1h"]
        self.load = subprocess.Popen(list(map(str, command)), stdin=subprocess.DEVNULL,
                                     stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def stop_load(self):
        if self.load is not None:
            self.load.kill()
            self.load.wait()
            self.load = None

    def wait_settled(self):
        """Until one leads and the others follow closely: the next quorum is up to date."""
        def settled():
            status = self.cell.status()
            nodes = status["nodes"] if status else []
            return (sorted(n["role"] for n in nodes) == ["follower", "follower", "leader"] and
                    all(int(n["lag"]) < CAUGHT_UP_SLOTS for n in nodes))

        wait_for(settled, "a leader and two followers that keep up", timeout=30, interval=0.1)

    def wait_recorded(self):
        def recorded():
            nodes = (self.cell.status() or {}).get("nodes")
            return nodes and all(n["role"] != "unreachable" and n["recorded"] == n["applied"]
                                 for n in nodes)

        wait_for(recorded, "everything is recorded", timeout=120, interval=0.1)

    # -- with many locks ---------------------------------------------------------------------------

    def memory_of_a_million(self, _):
        self.fill(LEASES_OF_A_MILLION, LOCKS_OF_EACH)
        return [resident_mb(self.cell.nodes[self.cell.wait_leader()].process.pid)]

    def list_a_hundred(self, _):
        self.fill(LEASES_OF_A_MILLION, LOCKS_OF_EACH)
        return self.probe("listing", "bench/fill/777/", LOCKS_OF_EACH)

    def renewal_with_locks(self, _):
        return self.probe("renewal_with_locks")

    # -- while leases end --------------------------------------------------------------------------

    def latency_beside_expiry(self, _):
        return self.probe("latency_beside_expiry", self.build.lockctl, FILL)

    # -- a new node --------------------------------------------------------------------------------

    def snapshot_of_a_million(self, _):
        self.fill(A_MILLION, 0)
        began = time.monotonic()
        self.join(self.is_learnt)
        return [time.monotonic() - began]

    def latency_beside_snapshot(self, _):
        """The snapshot must not be over before the load is, so that is short."""
        self.fill(A_MILLION, 0)
        pairs = ("--workload", "pairs", "--clients", BACKGROUND_CLIENTS)
        without = self.bench(pairs, 2)["p99Us"]
        newcomer = self.join(lambda member: member.get("snapshot", {}).get("source"))
        beside = self.bench(pairs, 2)["p99Us"]
        if self.is_learnt(self.cell.members()[newcomer]):
            raise RuntimeError("the snapshot was over before the load that was to run beside it")
        return [beside / without]

    def join(self, until):
        """A node more, which has come so far."""
        newcomer = max(self.cell.nodes) + 1
        self.cell.join(newcomer)
        wait_for(lambda: until((self.cell.members() or {}).get(newcomer, {})),
                 f"node {newcomer} joins", timeout=300, interval=0.1)
        return newcomer

    @staticmethod
    def is_learnt(member):
        return member.get("role") == "learner" and member["lag"] < CAUGHT_UP_SLOTS

    # -- with many leases --------------------------------------------------------------------------

    def memory(self, _):
        self.fill(FILL)
        return [resident_mb(self.cell.nodes[self.cell.wait_leader()].process.pid)]

    def restart(self, _):
        self.fill(FILL)
        for node in self.cell.nodes:
            self.cell.kill(node)
        for node in self.cell.nodes.values():
            node.clear_log()
        began = time.monotonic()
        self.cell.start()
        self.run(self.build.lockctl, "--endpoints", self.cell.endpoints, "--timeout", "60s",
                 "acquire", "-n", "bench/after-restart")
        took = time.monotonic() - began
        status = self.cell.status()
        if max(int(node.get("leases", 0)) for node in status["nodes"]) < FILL:
            raise RuntimeError(f"leases were lost in the restart: {status}")
        return [took]

    def fill(self, leases, locks=1):
        if self.filled == (leases, locks):
            return
        self.stop()
        self.start()
        self.run("tests/bench/fill_leases", self.cell.endpoints, leases, locks)
        self.wait_settled()
        self.wait_recorded()  # what is yet to be recorded takes memory and time as well
        self.filled = (leases, locks)

    # -- programs ----------------------------------------------------------------------------------

    def environment(self) -> dict[str, str]:
        return self.build.environment() | self.cell.client_env

    def probe(self, name, *args):
        return [float(self.run(sys.executable, "-B", PYTHON_PROBES, name, self.cell.endpoints,
                               *args))]

    def run(self, program, *args):
        """A helper program of this tree, or any by its full path, with the build's library."""
        done = subprocess.run([str(binary(program)), *map(str, args)], stdin=subprocess.DEVNULL,
                              capture_output=True, text=True, check=False, timeout=600,
                              env=self.environment())
        if done.returncode != 0:
            raise RuntimeError(f"{program} failed: {done.stderr.strip()}")
        return done.stdout


@functools.cache
def build_go_pairs(folder: pathlib.Path) -> pathlib.Path:
    """With this tree's package, also for another build's daemons."""
    source = pathlib.Path(__file__).resolve().with_name("go_pairs.go")
    folder.mkdir(parents=True, exist_ok=True)
    subprocess.run(["go", "build", "-o", folder, source], check=True,
                   cwd=source.parents[2] / "bindings/go", env={**os.environ, "GOPROXY": "off"})
    return folder / "go_pairs"


def resident_mb(pid):
    status = pathlib.Path(f"/proc/{pid}/status").read_text(encoding="ascii")
    return int(re.search(r"VmRSS:\s+(\d+) kB", status)[1]) / 1000
