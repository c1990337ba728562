"""The Python client behind the commands that holders.py describes."""

import collections
import gc
import os
import sys
from concurrent.futures import ThreadPoolExecutor

import holdfast

CELL = holdfast.connect()
GRANTS = {}


def run(worker, verb, name="", wait_ms="0"):
    if verb == "lock":
        grant = GRANTS[worker] = CELL.lock(name).acquire(timeout=int(wait_ms) / 1000)
        return grant.token if grant else "busy"
    if verb == "held":
        return "true" if GRANTS[worker].held else "false"
    if verb == "release":
        return GRANTS.pop(worker).release()
    if verb == "observe":
        for _ in CELL.session(ttl=600).election(name).observe():
            pass
        return ""
    gc.collect()
    return sys.getallocatedblocks()


def respond(worker, *words):
    try:
        response = f"ok {run(worker, *words)}"
    except holdfast.Error as error:
        response = f"failed {error!r}"
    os.write(1, f"{worker} {response}\n".encode())


threads = collections.defaultdict(lambda: ThreadPoolExecutor(1))
for command in map(str.split, sys.stdin):
    threads[command[0]].submit(respond, *command)
