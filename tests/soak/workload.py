"""What the clients do during the soak. Each worker is a thread that commands one client."""

import collections
import concurrent.futures
import math
import random
import threading
import time

from cell import wait_for
from exclusion import Exclusion
from holders import PATIENCE_S, RequestFailed
from keys import Keys

PREFIX = "soak/"
BRIEF = [f"{PREFIX}brief/{i}" for i in range(2)]
QUEUED = PREFIX + "queued"
PAUSE_S = 0.4  # the mean between two holds of a worker
LOCKCTL_PAUSE_S = 3  # each of its holds costs processes and a TLS handshake
COUNTS = ["grants", "checks", "writes", "timeouts", "errors", "losses"]

Attempt = collections.namedtuple("Attempt", "name wait_ms hold_s")


def kept_by(client):
    return f"{PREFIX}kept/{client.name}"


class Workload:
    def __init__(self, clients, report, seed):
        self.clients = clients
        self.losses = []  # the report's events
        self._report, self._seed = report, seed
        contended_names = [*BRIEF, QUEUED, *map(kept_by, clients)]
        self._exclusion, self._keys = Exclusion(contended_names), Keys(clients, contended_names)
        self._stopping = threading.Event()
        self._counts = {
            (client, worker): dict.fromkeys(COUNTS, 0)
            for client in clients for worker in ("keeper", "waiter", "contender", "roamer")}
        self._pool = concurrent.futures.ThreadPoolExecutor(len(self._counts))
        self._workers = []

    def __enter__(self):
        for client in self.clients:
            client.observe(QUEUED)
        self._keys.start()
        self._workers = [self._pool.submit(self._work, *each) for each in self._counts]
        return self

    def __exit__(self, failed, *_):
        self._stopping.set()
        self._pool.shutdown()
        if not failed:
            self.check()
            wait_for(lambda: not self._keys.published(), "all published keys are gone", PATIENCE_S)

    def _choose(self, client, worker, draw):
        if worker == "keeper":
            return Attempt(kept_by(client), 10_000, math.inf)
        if worker == "waiter":  # every fault finds a holder and a queue
            return Attempt(QUEUED, 30_000, draw.uniform(0, 2))
        if worker == "contender":
            return Attempt(draw.choice(BRIEF), 3000, draw.uniform(0, 0.1))
        if draw.random() < 0.1:  # a wait that must time out
            return Attempt(kept_by(draw.choice(self.clients)), 300, 0)
        # Names that never recur reveal whatever is kept per name.
        return Attempt(f"{PREFIX}once/{draw.getrandbits(64):x}", 3000, 0)

    def _work(self, client, worker):
        draw = random.Random(f"{self._seed} {client.name} {worker}")
        pause_s = LOCKCTL_PAUSE_S if client.name == "lockctl" else PAUSE_S
        while not self._stopping.wait(draw.uniform(0, 2 * pause_s)):
            try:
                self._hold(client, worker, *self._choose(client, worker, draw))
            except RequestFailed as error:
                self._note_error(client, worker, error)

    def _note_error(self, client, worker, error):
        self._counts[client, worker]["errors"] += 1
        self._report.event("error", client=client.name, worker=worker, message=str(error))

    def _write(self, client, worker, name, token):
        try:
            self._keys.write(client, worker, name, token)
            self._counts[client, worker]["writes"] += 1
        except RequestFailed as error:  # the worker must still release its lock
            self._note_error(client, worker, error)

    def _hold(self, client, worker, name, wait_ms, hold_s):
        counts = self._counts[client, worker]
        token = self._exclusion.acquire(name, lambda: client.lock(worker, name, wait_ms))
        if token is None:
            counts["timeouts"] += 1
            return
        counts["grants"] += 1
        if client in self._keys.clients:
            self._write(client, worker, name, token)
        until = time.monotonic() + hold_s
        while True:
            self._stopping.wait(min(until - time.monotonic(), 1))
            if not self._exclusion.held(name, token, lambda: client.held(worker)):
                counts["losses"] += 1
                self.losses.append(
                    self._report.event("lost", client=client.name, lock=name, token=token))
                break
            counts["checks"] += 1
            if self._stopping.is_set() or time.monotonic() >= until:
                break
        client.release(worker)

    def totals(self, client):
        totals = collections.Counter()
        for (owner, _), counts in self._counts.items():
            if owner is client:
                totals.update(counts)
        return totals

    def check(self):
        """Raises what a worker has found."""
        for worker in self._workers:
            if worker.done():
                worker.result()

    def run_for(self, seconds):
        concurrent.futures.wait(self._workers, seconds, concurrent.futures.FIRST_EXCEPTION)
        self.check()

    def wait_progress(self):
        """Waits until every worker of every client has confirmed a hold again, and the observers of
        keys have caught up."""
        before = {key: counts["checks"] for key, counts in self._counts.items()}

        def stuck():
            self.check()
            return [(client.name, worker) for (client, worker), checks in before.items()
                    if self._counts[client, worker]["checks"] == checks]
        wait_for(lambda: not stuck(), lambda: f"no progress: {stuck()}", PATIENCE_S, 0.2)
        written = self._keys.written()
        wait_for(lambda: not self._keys.lagging(written),
                 lambda: f"lagging observers: {self._keys.lagging(written)}", PATIENCE_S, 0.2)
