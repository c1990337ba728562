"""The rows that a Python client measures. Each runs in a process of its own, because two builds
have two packages: python_probes.py PROBE ENDPOINTS [ARGUMENT...] prints one number.
"""

import json
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any

from timing import p99, seconds

CALLS = 300
MANY_LOCKS, ALL_AT_ONCE = 10_048, 64


def connect(endpoints: str) -> Any:
    import holdfast  # kazoo's probe runs without it
    return holdfast.connect(endpoints)


def pair_of(lock: Any) -> Callable[[], None]:
    def pair() -> None:
        with lock:
            pass
    return pair


def processor_us(pair: Callable[[], None], duration_s: float) -> float:
    """The processor time of all threads of this process, for one pair."""
    for _ in range(CALLS):
        pair()
    pairs, before, until = 0, time.process_time(), time.monotonic() + duration_s
    while time.monotonic() < until:
        pair()
        pairs += 1
    return (time.process_time() - before) / pairs * 1e6


def holdfast_pair(endpoints: str, duration_s: str) -> float:
    with connect(endpoints) as cell, cell.session(ttl=60) as session:
        return processor_us(pair_of(session.lock("bench/python")), float(duration_s))


def kazoo_pair(endpoints: str, duration_s: str) -> float:
    from kazoo.client import KazooClient
    client = KazooClient(endpoints, randomize_hosts=False)
    client.start()
    try:
        return processor_us(pair_of(client.Lock("/bench-python")), float(duration_s))
    finally:
        client.stop()


def listing(endpoints: str, prefix: str, count: str) -> float:
    """In ms."""
    with connect(endpoints) as cell:
        found = len(cell.locks(prefix))
        if found != int(count):
            raise RuntimeError(f"{found} were listed, not {count}")
        return statistics.median(seconds(lambda: cell.locks(prefix)) for _ in range(CALLS)) * 1000


def renewal_with_locks(endpoints: str) -> float:
    """How many times as long a renewal takes with 10 000 locks as with one.

    In turns: the cell is still busy recording those locks, which must slow down both.
    """
    with connect(endpoints) as cell, cell.session(ttl=60) as few, cell.session(ttl=60) as many:
        few.lock("bench/one").acquire()
        for first in range(0, MANY_LOCKS, ALL_AT_ONCE):
            many.acquire_all([(f"bench/many/{number}", "exclusive")
                              for number in range(first, first + ALL_AT_ONCE)])
        taken = [(seconds(many.renew), seconds(few.renew)) for _ in range(CALLS)]
        with_many, with_one = map(statistics.median, zip(*taken))
        return float(with_many) / float(with_one)


def latency_beside_expiry(endpoints: str, lockctl: str, leases: str) -> float:
    """A pair's p99 while so many leases end, times that without."""
    with connect(endpoints) as cell, cell.session(ttl=60) as session:
        pair = pair_of(session.lock("bench/beside"))
        without = p99([seconds(pair) for _ in range(CALLS * 10)])
        wave = subprocess.Popen(
            [lockctl, "--endpoints", endpoints, "-o", "json", "bench", "--workload", "expiry",
             "--clients", leases, "--duration", "1s"],
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        taken = []
        while wave.poll() is None:
            taken.append((time.time(), seconds(pair)))
        result, trouble = wave.communicate()
        if wave.returncode != 0 or json.loads(result)["errors"]:
            raise RuntimeError(f"the leases didn't all end as they should: {trouble.strip()}")
        # Each lock was granted twice: to the lease that ended, and then to its waiter.
        passed = [cell.history(f"bench/{wave.pid}/0/{number}")[-1].at
                  for number in range(0, int(leases), int(leases) // 100)]
        first, last = min(passed), max(passed)
        return p99([took for began, took in taken if first - took <= began <= last]) / without


if __name__ == "__main__":
    print(globals()[sys.argv[1]](*sys.argv[2:]))
