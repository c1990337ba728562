"""The benchmark's Python client. languages.py describes its arguments and its output."""

import concurrent.futures
import json
import os
import sys
import threading
import time

import holdfast


def load(workers: int, warm_up_s: int, seconds: int) -> None:
    pairs, stopping = [0] * workers, threading.Event()

    def work(worker: int) -> None:
        with cell.session(ttl=60) as session:
            lock = session.lock(f"bench/{os.getpid()}/{worker}")
            while not stopping.is_set():
                with lock:
                    pass
                pairs[worker] += 1

    with holdfast.connect() as cell, concurrent.futures.ThreadPoolExecutor(workers) as threads:
        running = threads.map(work, range(workers))
        try:
            time.sleep(warm_up_s)
            before, cpu, began = sum(pairs), time.process_time(), time.monotonic()
            time.sleep(seconds)
            counted = sum(pairs) - before
            print(json.dumps({"pairs_s": counted / (time.monotonic() - began),
                              "cpu_us": (time.process_time() - cpu) * 1e6 / counted}))
        finally:
            stopping.set()
        list(running)  # raises a worker's exception


if __name__ == "__main__":
    load(*map(int, sys.argv[1:]))
