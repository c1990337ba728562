"""How long a call or a program takes, and the least time that this machine needs for a pair."""

import concurrent.futures
import dataclasses
import os
import pathlib
import socket
import statistics
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable, Sequence

FRAME_BYTES = 24 + 4096  # of SQLite's WAL: the log writes at least one for a batch
MESSAGE_BYTES = 128
QUORUM = 2
TRIES = 500


def seconds(call: Callable[[], object]) -> float:
    began = time.perf_counter()
    call()
    return time.perf_counter() - began


def p99(times: Sequence[float]) -> float:
    return statistics.quantiles(times, n=100)[-1]


def command_ms(command: Sequence[str], duration_s: float) -> float:
    """From a program's start to its end: the median of as many runs as fit."""
    def run() -> None:  # with a timeout, subprocess would poll for the end
        subprocess.run(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, check=True)

    taken, until = [], time.monotonic() + duration_s
    while time.monotonic() < until:
        taken.append(seconds(run))
    return statistics.median(taken) * 1000


@dataclasses.dataclass(frozen=True)
class Floor:
    write_us: float
    round_trip_us: float

    @property
    def pair_us(self) -> float:
        """Each of two commands goes to the leader, on to a follower's disk, and back."""
        return 2 * (self.write_us + 2 * self.round_trip_us)


def measure_floor(directory: pathlib.Path) -> Floor:
    return Floor(synced_write_us(directory), round_trip_us())


def synced_write_us(directory: pathlib.Path) -> float:
    """While a second file is synced too, because the nodes of a quorum share this disk."""
    directory.mkdir(parents=True, exist_ok=True)
    start = threading.Barrier(QUORUM, timeout=60)
    with concurrent.futures.ThreadPoolExecutor(QUORUM) as pool:
        writers = [pool.submit(synced_writes, directory, start) for _ in range(QUORUM)]
    return statistics.median(taken for writer in writers for taken in writer.result()) * 1e6


def synced_writes(directory: pathlib.Path, start: threading.Barrier) -> list[float]:
    """As the log does it: frame after frame, in a file that has its blocks already."""
    frame = os.urandom(FRAME_BYTES)
    with tempfile.TemporaryFile(dir=directory) as file:
        offsets = range(0, TRIES * FRAME_BYTES, FRAME_BYTES)
        # One large write would make large pages in the cache, and each sync would write more.
        for offset in offsets:
            os.pwrite(file.fileno(), frame, offset)
        os.fsync(file.fileno())

        def write(offset: int) -> None:
            os.pwrite(file.fileno(), frame, offset)
            os.fdatasync(file.fileno())

        start.wait()
        return [seconds(lambda: write(offset)) for offset in offsets]


def round_trip_us() -> float:
    """Over TCP on loopback, to another process that sleeps until the message comes."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        near = socket.create_connection(listener.getsockname())
        far, _ = listener.accept()
    for end in (near, far):
        end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    message = bytes(MESSAGE_BYTES)

    def round_trip() -> None:
        near.sendall(message)
        near.recv(MESSAGE_BYTES, socket.MSG_WAITALL)

    # The near end closes first, and that ends `cat`.
    with far, subprocess.Popen(["cat"], stdin=far.fileno(), stdout=far.fileno()), near:
        return statistics.median(seconds(round_trip) for _ in range(10 * TRIES)) * 1e6
