"""A cell of three daemons under measurement: started, loaded, hurt, and ended."""

import json
import pathlib
import re
import shutil
import signal
import statistics
import subprocess
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))
from cell import Cell, binary, wait_for  # noqa: E402

FILL = 100_000
A_MILLION = 1_000_000
LEASES_OF_A_MILLION, LOCKS_OF_EACH = 10_000, 100
MANY_LOCKS, ALL_AT_ONCE = 10_048, 64
CALLS = 300
HTTP_CLIENTS = 64
BACKGROUND_CLIENTS = 16  # who load the cell while its leader goes
CAUGHT_UP_SLOTS = 100


class HoldfastService:
    title = "Holdfast"

    def __init__(self, directory, seconds):
        self.directory = directory / "holdfast"
        self.seconds = seconds
        self.cell = None
        self.filled = None  # the leases and the locks of each
        self.load = None
        self.last_bench = {}  # of the last `lockctl bench`: its latencies

    def start(self):
        shutil.rmtree(self.directory, ignore_errors=True)
        self.cell = Cell(nodes=3, directory=self.directory)
        self.filled = None
        self.cell.wait_leader()

    def stop(self):
        self.stop_load()
        if self.cell is not None:
            self.cell.close()
            self.cell = None
        shutil.rmtree(self.directory, ignore_errors=True)

    def measure(self, row):
        """The samples of a row that one round takes."""
        if row.method:
            return getattr(self, row.method)(row.samples)
        self.rest()
        self.last_bench = self.bench(row.load)
        return [self.last_bench[row.figure] / (1 if row.is_rate else 1000)]

    def rest(self):
        if self.filled:  # by a row before
            self.stop()
            self.start()
        self.wait_recorded()  # or this row would pay for the one before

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

    # -- over HTTP ---------------------------------------------------------------------------------

    def http_pairs(self, _):
        self.rest()
        leader = self.cell.nodes[self.cell.wait_leader()].address
        return [float(self.run("tests/bench/http_pairs", "holdfast", leader, HTTP_CLIENTS,
                               self.seconds))]

    def http_cost(self, samples):
        self.rest()
        by_rpc = self.bench(("--clients", HTTP_CLIENTS, "--connections", HTTP_CLIENTS))
        return [by_rpc["opsPerSecond"] / self.http_pairs(samples)[0]]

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
        command = [binary("bindings/cli/lockctl"), "--endpoints", self.cell.endpoints, "-q",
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
        wait_for(lambda: all(n["recorded"] == n["applied"] for n in self.cell.status()["nodes"]),
                 "everything is recorded", timeout=30, interval=0.1)

    # -- with many locks ---------------------------------------------------------------------------

    def memory_of_a_million(self, _):
        self.fill(LEASES_OF_A_MILLION, LOCKS_OF_EACH)
        return [resident_mb(self.cell.nodes[self.cell.wait_leader()].process.pid)]

    def list_a_hundred(self, _):
        self.fill(LEASES_OF_A_MILLION, LOCKS_OF_EACH)
        with self.connect() as cell:
            found = len(cell.locks("bench/fill/777/"))
            if found != LOCKS_OF_EACH:
                raise RuntimeError(f"{found} were listed, not {LOCKS_OF_EACH}")
            return [statistics.median(seconds(lambda: cell.locks("bench/fill/777/"))
                                      for _ in range(CALLS)) * 1000]

    def renewal_with_locks(self, _):
        """How many times as long a renewal takes with 10 000 locks as with one.

        In turns: the cell is still busy recording those locks, which must slow down both.
        """
        with self.connect() as cell, cell.session(ttl=60) as few, cell.session(ttl=60) as many:
            few.lock("bench/one").acquire()
            for first in range(0, MANY_LOCKS, ALL_AT_ONCE):
                many.acquire_all([(f"bench/many/{number}", "exclusive")
                                  for number in range(first, first + ALL_AT_ONCE)])
            taken = [(seconds(many.renew), seconds(few.renew)) for _ in range(CALLS)]
            with_many, with_one = map(statistics.median, zip(*taken))
            return [with_many / with_one]

    # -- while leases end --------------------------------------------------------------------------

    def latency_beside_expiry(self, _):
        """A pair's p99 while 100 000 leases end, times that without."""
        with self.connect() as cell, cell.session(ttl=60) as session:
            def pair():
                with session.lock("bench/beside"):
                    pass

            without = p99([seconds(pair) for _ in range(CALLS * 10)])
            wave = subprocess.Popen(
                [str(binary("bindings/cli/lockctl")), "--endpoints", self.cell.endpoints, "-o",
                 "json", "bench", "--workload", "expiry", "--clients", str(FILL), "--duration",
                 "1s"],
                stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
            taken = []
            while wave.poll() is None:
                taken.append((time.time(), seconds(pair)))
            result, trouble = wave.communicate()
            if wave.returncode != 0 or json.loads(result)["errors"]:
                raise RuntimeError(f"the leases didn't all end as they should: {trouble.strip()}")
            # Each lock was granted twice: to the lease that ended, and then to who waited.
            passed = [cell.history(f"bench/{wave.pid}/0/{number}")[-1].at
                      for number in range(0, FILL, FILL // 100)]
            beside = p99([time for began, time in taken
                          if min(passed) <= began + time and began <= max(passed)])
            return [beside / without]

    def connect(self):
        sys.path.insert(0, str(binary("bindings/python/holdfast/__init__.py").parents[1]))
        import holdfast  # pylint: disable=import-outside-toplevel
        return holdfast.connect(self.cell.endpoints)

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
        self.wait_recorded()  # what is yet to be is in memory as well
        return [resident_mb(self.cell.nodes[self.cell.wait_leader()].process.pid)]

    def restart(self, _):
        self.fill(FILL)
        for node in self.cell.nodes:
            self.cell.kill(node)
        for node in self.cell.nodes.values():
            node.clear_log()
        began = time.monotonic()
        self.cell.start()
        self.run("bindings/cli/lockctl", "--endpoints", self.cell.endpoints, "--timeout", "60s",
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
        self.filled = (leases, locks)

    # -- programs ----------------------------------------------------------------------------------

    def run(self, program, *args):
        done = subprocess.run([str(binary(program)), *map(str, args)], stdin=subprocess.DEVNULL,
                              capture_output=True, text=True, check=False, timeout=600)
        if done.returncode != 0:
            raise RuntimeError(f"{program} failed: {done.stderr.strip()}")
        return done.stdout


def seconds(call):
    """How long it takes."""
    began = time.perf_counter()
    call()
    return time.perf_counter() - began


def p99(times):
    return statistics.quantiles(times, n=100)[-1]


def resident_mb(pid):
    status = pathlib.Path(f"/proc/{pid}/status").read_text(encoding="ascii")
    return int(re.search(r"VmRSS:\s+(\d+) kB", status)[1]) / 1000
