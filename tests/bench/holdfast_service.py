"""A cell of three daemons under measurement: started, loaded, hurt, and ended."""

import contextlib
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import time

from builds import Build, CellOfBuild, binary, folder_in_memory, leader_last
from cell import wait_for
from keys import CHANGES_PER_S, OBSERVED_KEYS, measure_observer
from languages import WARM_UP_S, SteppedClient, client_command, has_client, has_keys, warm_up
from rows import FLEET, Row
from timing import command_ms

PYTHON_PROBES = pathlib.Path(__file__).with_name("python_probes.py")
FILL = 100_000
A_MILLION = 1_000_000
LEASES_OF_A_MILLION, LOCKS_OF_EACH = 10_000, 100
HTTP_CLIENTS = 64
BACKGROUND_CLIENTS = 16  # who load the cell while its leader goes
CAUGHT_UP_SLOTS = 100
OBSERVED_LOADS = 6  # a leak takes this many times --seconds to show


class HoldfastService:
    def __init__(self, directory, seconds, build=None):
        self.build = build or Build.own()
        self.title = self.build.title
        self.directory = directory / "holdfast"
        self.seconds = seconds
        self.cell = None
        self.setting = ""  # see Row
        self.cleanup = contextlib.ExitStack()
        self.filled = None  # the leases and the locks of each, or the keys
        self.load = None
        self.shared = {}  # the runs that the rows of a group have made

    def version(self):
        return self.build.version()

    def lacks(self, row: Row) -> str:
        """What this build would need for the row, if anything."""
        if row.needs and not self.build.has_flag(row.needs):
            return row.needs
        if row.language and not has_client(self.build, row.language):
            return f"{row.language} client"
        if row.uses_keys and not has_keys(self.build, row.language):
            return f"keys in its {row.language} client"
        return ""

    def start(self, args=(), setting="", has_health_checks=False):
        shutil.rmtree(self.directory, ignore_errors=True)
        self.setting = setting
        data = (self.cleanup.enter_context(folder_in_memory()) if setting == "tmpfs" else
                self.directory)
        self.cell = CellOfBuild(self.build, data, args)
        if has_health_checks:
            for i, node in self.cell.nodes.items():
                node.env["HOLDFASTD_HTTP"] = self.cell.http_address(i)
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
        arguments = (row.language, *row.arguments) if row.language else row.arguments
        samples = (getattr(self, row.method)(row.samples, *arguments) if row.method else
                   [self.of_load(row)])
        self.wait_recorded()  # or the next row would pay for this one
        return samples

    def end_turn(self):
        if self.filled:
            self.stop()

    def of_load(self, row):
        result = self.once(row.load, lambda: self.bench(row.load))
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
                                 timeout=seconds + 200, endpoints=leader_last(self.cell))
        if done.returncode != 0:
            raise RuntimeError(f"lockctl bench failed: {done.stderr.strip()}")
        result = json.loads(done.stdout)
        if result["errors"]:
            raise RuntimeError(f"{result['errors']} errors: {done.stderr.strip()}")
        return result

    # -- other clients -----------------------------------------------------------------------------

    def http_pairs(self, _):
        return [self.once("http", lambda: float(self.run(
            "tests/bench/http_pairs", "holdfast", leader_last(self.cell), HTTP_CLIENTS,
            self.seconds)))]

    def http_cost(self, samples):
        by_rpc = self.once(FLEET, lambda: self.bench(FLEET))
        return [by_rpc["opsPerSecond"] / self.http_pairs(samples)[0]]

    def acquire_latency(self, _: int, clients: int, figure: str) -> list[float]:
        return [self.once("latency", lambda: json.loads(self.run(
            "tests/bench/acquire_latency", leader_last(self.cell), clients, self.seconds)))[figure]]

    def client_pairs(self, _: int, language: str, workers: int, figure: str) -> list[float]:
        command = *self.client(language), workers, WARM_UP_S[language], self.seconds
        figures = self.once(
            language, lambda: json.loads(self.run(*command, env=self.client_environment())))
        if not figures["pairs_s"]:
            raise RuntimeError("no pair was completed")
        return [figures[figure]]

    def client_puts(self, _: int, language: str, mode: str, workers: int,
                    figure: str) -> list[float]:
        command = *self.client(language, "keys"), mode, workers, WARM_UP_S[language], self.seconds
        return [self.once(
            mode, lambda: json.loads(self.run(*command, env=self.client_environment())))[figure]]

    def busy_observer(self, _: int, language: str, figure: str) -> list[float]:
        self.filled = (OBSERVED_KEYS,)
        figures = self.once(language, lambda: measure_observer(
            self.client(language, "keys"), self.client_environment(),
            self.cell.nodes[self.cell.wait_leader()].address, WARM_UP_S[language],
            OBSERVED_LOADS * self.seconds))
        if figures["changes_s"] < 0.95 * CHANGES_PER_S:
            raise RuntimeError(f"the cell took only {figures['changes_s']:.0f} changes a second")
        return [figures[figure]]

    def run_true(self, _):
        return [command_ms([self.build.lockctl, "--endpoints", leader_last(self.cell), "run", "x",
                            "--", "true"], self.seconds)]

    def python_pair(self, _):
        return self.probe("holdfast_pair", self.seconds)

    # -- when the leader goes ----------------------------------------------------------------------

    def failover_kill(self, samples, language=""):
        def revive(leader):
            self.cell.kill(leader)  # it still runs if the client failed before the signal
            self.cell.start(leader)

        return self.fail_over(samples, signal.SIGKILL, revive, language)

    def failover_stop(self, samples, language=""):
        return self.fail_over(samples, signal.SIGSTOP, self.cell.resume, language)

    def fail_over(self, samples, sign, revive, language):
        command = self.client(language) if language else None
        self.start_load()
        taken = []
        for _ in range(samples):
            self.wait_settled()
            leader = self.cell.wait_leader()
            pid = self.cell.nodes[leader].process.pid
            try:
                taken.append(self.gap_ms(command, pid, sign) if command else float(self.run(
                    "tests/bench/failover_probe", leader_last(self.cell), pid, int(sign))))
            finally:
                revive(leader)
        self.stop_load()
        return taken

    def gap_ms(self, command: list[str], leader_pid: int, sign: signal.Signals) -> float:
        """Does what failover_probe does, with a client of languages.py."""
        with SteppedClient(command, self.client_environment()) as client:
            warm_up([client], 1)
            os.kill(leader_pid, sign)
            return client.pair() * 1000

    def transfer(self, samples):
        self.start_load()
        taken = []
        for _ in range(samples):
            self.wait_settled()
            taken.append(float(self.run("tests/bench/failover_probe", leader_last(self.cell))))
        self.stop_load()
        return taken

    def start_load(self):
        command = [self.build.lockctl, "--endpoints", leader_last(self.cell), "-q",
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
        without = self.bench(pairs, 1)["p99Us"]
        newcomer = self.join(lambda member: member.get("snapshot", {}).get("source"))
        beside = self.bench(pairs, 1)["p99Us"]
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

    def client_environment(self) -> dict[str, str]:
        return self.environment() | {"HOLDFAST_ENDPOINTS": leader_last(self.cell)}

    def client(self, language: str, kind: str = "pairs") -> list[str]:
        return client_command(self.build, language, self.directory.with_name("clients"), kind)

    def probe(self, name, *args):
        return [float(self.run(sys.executable, "-B", PYTHON_PROBES, name, leader_last(self.cell),
                               *args))]

    def run(self, program, *args, env=None):
        """A helper program of this tree, or any by its full path, with the build's library."""
        done = subprocess.run([str(binary(program)), *map(str, args)], stdin=subprocess.DEVNULL,
                              capture_output=True, text=True, check=False, timeout=600,
                              env=env or self.environment())
        if done.returncode != 0:
            raise RuntimeError(f"{program} failed: {done.stderr.strip()}")
        return done.stdout


def resident_mb(pid):
    status = pathlib.Path(f"/proc/{pid}/status").read_text(encoding="ascii")
    return int(re.search(r"VmRSS:\s+(\d+) kB", status)[1]) / 1000
