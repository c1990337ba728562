"""How far an observer of many keys falls behind, and whether its memory grows.

The programs of the kind "keys" find the cell in the environment. Only Go has the first two modes,
which print JSON with `puts_s`, `p50_ms` and `p99_ms`. peers/etcd/keys.go does the same for etcd.

    PROGRAM guarded WORKERS WARM_UP_SECONDS SECONDS
        The workers share one client. Each holds its own lock, and puts a key under that guard.

    PROGRAM observed 1 WARM_UP_SECONDS SECONDS
        Measures from the start of a put until another client's observer has it, and pauses for
        10 ms before the next put.

    PROGRAM observe PREFIX
        For each state, prints the number of keys, their newest revision, and 0. If the first key's
        value is "heap", the third number is the size of the heap after a garbage collection.
"""

import bisect
import contextlib
import dataclasses
import http.client
import itertools
import json
import subprocess
import threading
import time
from collections.abc import Mapping, Sequence

from cell import wait_for
from languages import PATIENCE_S

PREFIX = "bench/observed/"
OBSERVED_KEYS = 10_000
CHANGES_PER_S = 100
KEYS_PER_TRANSACTION = 100
VALUE = "v" * 32


@dataclasses.dataclass(frozen=True)
class Moment:
    """When a put was sent, or when the observer reported a state with this newest revision."""
    revision: int
    at: float


def largest_lag_s(puts: Sequence[Moment], states: Sequence[Moment]) -> float:
    """A put has arrived with the first state that has its revision, or a later one."""
    revisions = [state.revision for state in states]
    return max(states[bisect.bisect_left(revisions, put.revision)].at - put.at for put in puts)


class Writer:
    """Uses the HTTP API directly, so that every language's observer gets the same load."""

    def __init__(self, address: str, keys: int) -> None:
        self.connection = http.client.HTTPConnection(address, timeout=PATIENCE_S)
        self.names = [f"{PREFIX}{number:07}" for number in range(keys)]
        self.seqs = itertools.count(1)
        self.session = self.post("/v1/sessions", {"ttlMs": 600_000})["session"]

    def close(self) -> None:
        self.connection.close()

    def post(self, path: str, body: object) -> dict:
        self.connection.request("POST", path, json.dumps(body).encode(),
                                {"Content-Type": "application/json"})
        answer = json.load(self.connection.getresponse())
        if "error" in answer:
            raise RuntimeError(f"the writer has failed: {answer['error']}")
        return answer

    def commit(self, operations: Sequence[Sequence[str]]) -> Moment:
        sent = time.monotonic()
        done = self.post(f"/v1/sessions/{self.session}/txn",
                         {"seq": next(self.seqs), "then": operations})
        return Moment(int(done["results"][-1]["revision"]), sent)

    def fill(self) -> Moment:
        return [self.commit([["put", name, VALUE] for name in
                             self.names[first:first + KEYS_PER_TRANSACTION]])
                for first in range(0, len(self.names), KEYS_PER_TRANSACTION)][-1]

    def change(self, seconds: float) -> list[Moment]:
        """Changes keys all over the list, except the first."""
        puts, began = [], time.monotonic()
        for number in range(round(seconds * CHANGES_PER_S)):
            time.sleep(max(0, began + number / CHANGES_PER_S - time.monotonic()))
            name = self.names[1 + number * 7919 % (len(self.names) - 1)]
            puts.append(self.commit([["put", name, VALUE]]))
        return puts


class Observer(contextlib.AbstractContextManager):
    """A program in the mode "observe"."""

    def __init__(self, command: Sequence[str], env: Mapping[str, str]) -> None:
        self.states: list[Moment] = []
        self.counts: set[int] = set()
        self.heap_bytes = 0  # of the latest state
        self.process = subprocess.Popen([*command, "observe", PREFIX], env=env, text=True,
                                        stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
        self.reader = threading.Thread(target=self._read)
        self.reader.start()

    def __exit__(self, *exception: object) -> None:
        self.process.kill()
        self.reader.join()
        self.process.__exit__(*exception)

    def _read(self) -> None:
        for line in self.process.stdout:
            count, revision, self.heap_bytes = map(int, line.split())
            self.counts.add(count)
            self.states.append(Moment(revision, time.monotonic()))

    def wait_for(self, put: Moment) -> None:
        def has_arrived() -> bool:
            if self.process.poll() is not None:
                raise RuntimeError("the observer has exited")
            return bool(self.states) and self.states[-1].revision >= put.revision

        wait_for(has_arrived, "the observer has caught up", timeout=PATIENCE_S)


def heap_mb(writer: Writer, observer: Observer) -> float:
    observer.wait_for(writer.commit([["put", writer.names[0], "heap"]]))
    size = observer.heap_bytes / 1e6
    if not size:
        raise RuntimeError("the observer has not reported its heap")
    observer.wait_for(writer.commit([["put", writer.names[0], VALUE]]))
    return size


def measure_observer(command: Sequence[str], env: Mapping[str, str], leader: str, warm_up_s: float,
                     seconds: float, keys: int = OBSERVED_KEYS) -> dict[str, float]:
    """The lag includes the warm-up, and the growth of the heap doesn't."""
    with contextlib.ExitStack() as stack:
        writer = stack.enter_context(contextlib.closing(Writer(leader, keys)))
        filled = writer.fill()
        observer = stack.enter_context(Observer(command, env))
        observer.wait_for(filled)
        puts, heaps = [], []
        for duration in warm_up_s, seconds:
            changes = writer.change(duration)
            observer.wait_for(changes[-1])
            puts += changes
            heaps.append(heap_mb(writer, observer))
    if observer.counts != {keys}:
        raise RuntimeError(f"the observer has reported lists of {observer.counts} keys")
    return {"lag_ms": largest_lag_s(puts, observer.states) * 1000,
            "growth_mb": max(0, heaps[1] - heaps[0]),
            "changes_s": (len(changes) - 1) / (changes[-1].at - changes[0].at)}
