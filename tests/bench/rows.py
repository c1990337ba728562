"""What `./dev bench` measures, a row of its table each, and what each row must reach.

A rate must be some multiple of the peers' rates, taken in the same run; the other figures have a
limit of their own. Beside another commit, each row must be as good as it was there.
"""

import dataclasses
from typing import Any

RELEASE_0_5 = "51942ad"
TITLES = {"go": "Go", "node": "Node", "java": "Java", "python": "Python"}


@dataclasses.dataclass(frozen=True)
class Row:
    name: str
    what: str
    unit: str
    # How Holdfast is measured: arguments of `lockctl bench` and which of its figures it is (a rate
    # or us), or a method of HoldfastService.
    load: tuple = ()
    figure: str = "opsPerSecond"
    method: str = ""
    arguments: tuple = ()  # of the method
    language: str = ""  # of its client in languages.py; the method gets it before the arguments
    setting: str = ""  # of both sides. "secured": mTLS and rules; "tmpfs": data in memory
    needs: str = ""  # a flag that the daemon of an older commit may lack
    uses_keys: bool = False  # which the client of an older commit may lack
    group: str = ""  # neighbours of one group share a run, or a filled cell
    # How the peers are: the workload of tests/bench/peers/peers, and what it is called there.
    etcd: str = ""
    zk: str = ""
    metric: str = ""
    # What must be reached: multiples of the peers' rates, or the most that may be.
    times_etcd: float = 0
    times_zk: float = 0
    times_before: float = 0
    before: str = "d46a1d6"  # the commit to which `times_before` refers
    at_most: float = 0
    is_noisy: bool = False  # too much so to be judged against another commit
    slow: bool = False  # it has a number of rounds of its own
    samples: int = 1  # of one round

    @property
    def is_rate(self):
        return self.unit == "1/s"

    def workload(self, peer: str) -> str:
        """Empty if this row doesn't measure the peer."""
        if peer == "etcdLeader":  # a client with one endpoint can't fail over
            return "" if self.etcd.startswith("failover") else self.etcd
        return {"etcd": self.etcd, "zk": self.zk}[peer]


def _spaced(number):
    return f"{number:,}".replace(",", " ")


def _expiry(leases, at_most, **more):
    """From the end of the TTL until the last waiter has its lock."""
    return Row(f"expiry-{leases}", f"{_spaced(leases)} leases end together: the last is gone", "ms",
               load=("--workload", "expiry", "--clients", leases), figure="maxUs", at_most=at_most,
               **more)


def _watch(watchers, at_most):
    """Until the last of them has heard, the median of many changes."""
    return Row(f"watch-{watchers}", f"{_spaced(watchers)} watchers, 10 connections: all have heard",
               "ms",
               load=("--workload", "watch", "--clients", watchers, "--connections", 10),
               figure="p50Us", at_most=at_most)


def _pairs(clients, times_etcd, times_zk, times_before=0):
    name = f"pairs-{clients}"
    return Row(name, f"acquire+release pairs, {clients} at once", "1/s",
               load=("--workload", "pairs", "--clients", clients, "--connections", 1), group=name,
               etcd=name, zk=name, metric="pairs_s", times_etcd=times_etcd, times_zk=times_zk,
               times_before=times_before)


def _percentiles(name: str, what: str, clients: int, **how: Any) -> list[Row]:
    """An acquire's p50 and p99, from one run."""
    return [Row(f"{name}-{share}", f"{what}, {clients} at once: {share} of an acquire", "ms",
                arguments=(clients, f"{share}_ms"), metric=f"{share}_ms", group=name,
                is_noisy=share == "p99", **how) for share in ("p50", "p99")]


def _latency(clients: int) -> list[Row]:
    return _percentiles(f"acquire-{clients}", "C++", clients, method="acquire_latency",
                        etcd=f"pairs-{clients}", zk=f"pairs-{clients}")


def _latency_on_tmpfs(clients: int) -> list[Row]:
    """Only these have an aim: a shared disk stalls under any three writers that sync."""
    return _percentiles(f"tmpfs-acquire-{clients}", "C++ on a tmpfs", clients, setting="tmpfs",
                        method="acquire_latency", etcd=f"pairs-{clients}", times_etcd=1)


def _client(language: str, workers: int, times_before: float = 0) -> list[Row]:
    """The rate and the CPU time, from one run. Go also has a peer, concurrency.Mutex."""
    name, title = f"{language}-{workers}", TITLES[language]
    how = {"method": "client_pairs", "language": language,
           "etcd": f"mutex-{workers}" if language == "go" else ""}
    return [Row(name, f"{title}, {workers} at once: pairs", "1/s", arguments=(workers, "pairs_s"),
                metric="pairs_s", group=name, times_before=times_before, before=RELEASE_0_5, **how),
            Row(f"{name}-cpu", f"{title}, {workers} at once: the client's CPU time for a pair",
                "us", arguments=(workers, "cpu_us"), metric="cpu_us", group=name, **how),
            *(_percentiles(name, title, workers, **how) if language == "go" else ())]


def _puts(name: str, what: str, mode: str, workers: int, etcd: str) -> list[Row]:
    """The rate, p50 and p99 of a mode of go_keys.go, from one run."""
    how = {"method": "client_puts", "language": "go", "uses_keys": True, "group": name,
           "etcd": etcd}
    return [Row(name, what, "1/s", arguments=(mode, workers, "puts_s"), metric="puts_s", **how),
            *(Row(f"{name}-{share}", f"{what}: {share}", "ms", metric=f"{share}_ms",
                  arguments=(mode, workers, f"{share}_ms"), is_noisy=share == "p99", **how)
              for share in ("p50", "p99"))]


def _guarded_puts(workers: int) -> list[Row]:
    return _puts(f"go-put-{workers}", f"Go, {workers} at once: guarded puts", "guarded", workers,
                 f"guarded-{workers}")


def _observed_puts() -> list[Row]:
    """Without the rate, which only shows the pauses between the puts."""
    return _puts("go-observe", "Go: from a put to its observer", "observed", 1, "observed")[1:]


def _busy_observer(language: str) -> list[Row]:
    name, what = f"{language}-observer", f"{TITLES[language]}, 10 000 keys, 100 changes a second"
    how = {"method": "busy_observer", "language": language, "uses_keys": True, "group": name,
           "is_noisy": True, "slow": True}
    return [Row(f"{name}-lag", f"{what}: largest lag", "ms", arguments=("lag_ms",), at_most=1000,
                **how),
            Row(f"{name}-memory", f"{what}: heap growth", "MB", arguments=("growth_mb",), at_most=2,
                **how)]


def _failovers(language: str) -> list[Row]:
    return [Row(f"{language}-failover-{name}",
                f"{TITLES[language]}: {sign} of the leader to the next acquire", "ms",
                method=f"failover_{name}", language=language, slow=True, samples=5)
            for name, sign in (("kill", "kill -9"), ("stop", "SIGSTOP"))]


def _secured(row: Row) -> Row:
    aims = {"times_etcd": 0, "times_zk": 0, "times_before": row.times_before if row.language else 0}
    if row.name == "go-64":
        aims |= {"times_etcd": 2.5, "times_before": 2}
    return dataclasses.replace(
        row, name=f"tls-{row.name}", what=f"{row.name} with mTLS and rules", setting="secured",
        needs=row.needs or "--tls", group=f"tls-{row.group}", zk="", **aims)


FLEET = ("--workload", "pairs", "--clients", 64, "--connections", 64)

_SECURED_TOO = "pairs-1", "pairs-64", "pairs-512", "fleet-64", "renew-64"

_OPEN = (
    _pairs(1, 3, 1.5, 1.2),
    _pairs(64, 9, 2),
    _pairs(512, 8, 1.5),
    *_latency(1),
    *_latency(64),
    # A session of ZooKeeper always has its own connection.
    Row("fleet-64", "pairs, 64 clients with a connection each", "1/s", load=FLEET, group="fleet",
        etcd="fleet-64", zk="pairs-64", metric="pairs_s", times_etcd=5.5, times_before=1.3),
    Row("http-64", "the same over HTTP", "1/s", method="http_pairs", needs="--http-api",
        group="fleet", etcd="gateway", metric="pairs_s", times_etcd=3),
    Row("http-cost", "the rate by RPC: times that over HTTP", "x", method="http_cost",
        needs="--http-api", group="fleet", at_most=1 / 0.6),
    *_client("go", 1),
    Row("go-allocations", "allocations of the Go package for a pair", "", method="client_pairs",
        language="go", arguments=(1, "allocations"), group="go-1", at_most=145),
    *_client("go", 64),
    *_client("python", 64),
    *_client("node", 64, times_before=2),
    *_client("java", 64, times_before=2),
    *_guarded_puts(1),
    *_guarded_puts(64),
    *_observed_puts(),
    Row("handoff-100", "handoffs of one lock, 100 waiters", "1/s",
        load=("--workload", "handoff", "--clients", 100, "--connections", 1),
        etcd="handoff-100", zk="handoff-100", metric="handoffs_s", times_etcd=8, times_zk=3),
    Row("run", "lockctl run x -- true; etcdctl lock x true", "ms", method="run_true",
        etcd="etcdctl", metric="ms", times_before=1.5),
    Row("python", "processor time of a Python client for a pair; kazoo's", "us",
        method="python_pair", zk="kazoo", metric="us"),
    # etcd's pipelined keepalive stream, ZooKeeper's pings: what they have. All three systems have
    # the same number of renewals in flight.
    Row("renew-64", "renewals, a lease a call, 64 at once", "1/s",
        load=("--workload", "renew", "--clients", 64, "--connections", 1), group="renew",
        etcd="renew-64", zk="renew-64", metric="renew_s", times_etcd=2, times_before=2),
    Row("renew-batch", "renewals, 1000 sessions of one process", "1/s",
        load=("--workload", "renew", "--batch", "--clients", 1000, "--connections", 1),
        group="renew", etcd="renew-batch", zk="renew-batch", metric="renew_s", times_etcd=5),
    Row("renew-locks", "renewal with 10 000 locks, times that with 1", "x",
        method="renewal_with_locks", at_most=1.2),
    _watch(1000, 10),
    _watch(10_000, 100),
    Row("memory-100000", "resident leader, 100 000 leases with locks", "MB",
        method="memory", group="100000", at_most=80),
    Row("restart-100000", "kill -9 of all with them to the next acquire", "s",
        method="restart", group="100000", at_most=3),
    _expiry(100_000, 1500, times_before=1.5),
    _expiry(10_000, 200, slow=True),
    Row("expiry-p99", "acquire+release while 100 000 end, p99: times that without", "x",
        method="latency_beside_expiry", at_most=10, slow=True),
    Row("failover-kill", "kill -9 of the leader to the next acquire", "ms",
        method="failover_kill", etcd="failover", zk="failover", metric="unavail_ms",
        at_most=300, slow=True, samples=5),
    Row("failover-stop", "SIGSTOP of the leader to the next acquire", "ms",
        method="failover_stop", etcd="failover-stop", zk="failover-stop", metric="unavail_ms",
        at_most=1200, slow=True, samples=5),
    *_failovers("go"),
    *_failovers("node"),
    *_failovers("java"),
    *_busy_observer("go"),
    *_busy_observer("node"),
    *_busy_observer("java"),
    Row("transfer", "a leader hands over: the slowest acquire meanwhile", "ms",
        method="transfer", at_most=50, slow=True, samples=5),
    Row("memory-1000000", "resident leader, 10 000 leases with 100 locks", "MB",
        method="memory_of_a_million", group="locks", at_most=300, slow=True),
    Row("ls-100", "ls of 100 locks of that million", "ms", method="list_a_hundred", group="locks",
        at_most=5, slow=True),
    Row("snapshot", "a new node has caught up with 1 000 000 leases", "s",
        method="snapshot_of_a_million", group="snapshot", at_most=30, slow=True),
    Row("snapshot-p99", "acquire+release beside it, p99: times that without", "x",
        method="latency_beside_snapshot", group="snapshot", at_most=2, slow=True),
)

ROWS = (*_OPEN,
        *(_secured(row) for row in _OPEN if row.name in _SECURED_TOO or (
            row.method == "client_pairs" and row.name != "go-allocations")),
        *_latency_on_tmpfs(1), *_latency_on_tmpfs(64))
