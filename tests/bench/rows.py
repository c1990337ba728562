"""What `./dev bench` measures, a row of its table each, and what each row must reach.

A rate must be some multiple of the peers' rates, taken in the same run; the other figures have a
limit of their own.
"""

import dataclasses


@dataclasses.dataclass(frozen=True)
class Row:
    name: str
    what: str
    unit: str
    # How Holdfast is measured: arguments of `lockctl bench` and which of its figures it is (a rate,
    # or us), or a method of HoldfastService.
    load: tuple = ()
    figure: str = "opsPerSecond"
    method: str = ""
    # How the peers are: the workload of tests/bench/peers/peers, and what it is called there.
    etcd: str = ""
    zk: str = ""
    metric: str = ""
    # What must be reached: multiples of the peers' rates, or the most that may be.
    times_etcd: float = 0
    times_zk: float = 0
    at_most: float = 0
    samples: int = 1  # taken in one go; the first round takes them all

    @property
    def is_rate(self):
        return not self.at_most


def _spaced(number):
    return f"{number:,}".replace(",", " ")


def _expiry(leases, at_most):
    """From the end of the TTL until the last waiter has its lock."""
    return Row(f"expiry-{leases}", f"{_spaced(leases)} leases end together: the last is gone", "ms",
               load=("--workload", "expiry", "--clients", leases), figure="maxUs", at_most=at_most)


def _watch(watchers, at_most):
    """Until the last of them has heard, the median of many changes."""
    return Row(f"watch-{watchers}", f"{_spaced(watchers)} watchers, 10 connections: all have heard",
               "ms",
               load=("--workload", "watch", "--clients", watchers, "--connections", 10),
               figure="p50Us", at_most=at_most)


def _pairs(clients, times_etcd, times_zk):
    name = f"pairs-{clients}"
    return Row(name, f"acquire+release pairs, {clients} at once", "1/s",
               load=("--workload", "pairs", "--clients", clients, "--connections", 1),
               etcd=name, zk=name, metric="pairs_s", times_etcd=times_etcd, times_zk=times_zk)


ROWS = (
    _pairs(1, 3, 1.5),
    _pairs(64, 6, 2),
    _pairs(512, 5, 1.5),
    Row("http-64", "pairs over HTTP, 64 clients with their own connections", "1/s",
        method="http_pairs", etcd="gateway", times_etcd=3),
    Row("http-cost", "the same by RPC: times that rate", "x", method="http_cost", at_most=1 / 0.6),
    Row("handoff-100", "handoffs of one lock, 100 waiters", "1/s",
        load=("--workload", "handoff", "--clients", 100, "--connections", 1),
        etcd="handoff-100", zk="handoff-100", metric="handoffs_s", times_etcd=8, times_zk=3),
    # etcd's pipelined keepalive stream, ZooKeeper's pings: what they have.
    Row("renew-64", "renewals, a lease a call, 64 at once", "1/s",
        load=("--workload", "renew", "--clients", 64, "--connections", 1),
        etcd="renew-batch", zk="renew-batch", metric="renew_s", times_etcd=0.6),
    Row("renew-batch", "renewals, 1000 sessions of one process", "1/s",
        load=("--workload", "renew", "--batch", "--clients", 1000, "--connections", 1),
        etcd="renew-batch", zk="renew-batch", metric="renew_s", times_etcd=5),
    Row("failover-kill", "kill -9 of the leader to the next acquire", "ms",
        method="failover_kill", etcd="failover", zk="failover", metric="unavail_ms",
        at_most=300, samples=10),
    Row("failover-stop", "SIGSTOP of the leader to the next acquire", "ms",
        method="failover_stop", etcd="failover-stop", zk="failover-stop", metric="unavail_ms",
        at_most=1200, samples=10),
    Row("transfer", "a leader hands over: the slowest acquire meanwhile", "ms",
        method="transfer", at_most=50, samples=10),
    Row("memory-100000", "resident leader, 100 000 leases with locks", "MB",
        method="memory", at_most=100),
    Row("restart-100000", "kill -9 of all with them to the next acquire", "s",
        method="restart", at_most=3),
    Row("memory-1000000", "resident leader, 10 000 leases with 100 locks", "MB",
        method="memory_of_a_million", at_most=400),
    Row("ls-100", "ls of 100 locks of that million", "ms", method="list_a_hundred", at_most=5),
    Row("snapshot", "a new node has caught up with 1 000 000 leases", "s",
        method="snapshot_of_a_million", at_most=30),
    Row("snapshot-p99", "acquire+release beside it, p99: times that without", "x",
        method="latency_beside_snapshot", at_most=2),
    _expiry(10_000, 200),
    _expiry(100_000, 1500),
    Row("expiry-p99", "acquire+release beside these, p99: times that without", "x",
        method="latency_beside_expiry", at_most=10),
    _watch(1000, 10),
    _watch(10_000, 100),
    Row("renew-locks", "renewal with 10 000 locks, times that with 1", "x",
        method="renewal_with_locks", at_most=1.2),
)
