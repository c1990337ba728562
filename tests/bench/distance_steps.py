"""The client of `./dev bench --distance`:
distance_steps.py holdfast|etcd LOCKCTL COMMANDS LEADER FOLLOWER

For each line of input it prints the seconds of each step, as JSON. lockctl, the library and etcdctl
find the cell and their TLS files in the environment. The two addresses are for HTTP. COMMANDS is
a JSON object with the command of each client of languages.py, which exits when this process does.
"""

import http.client
import itertools
import json
import os
import ssl
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any

import holdfast
from languages import SteppedClient, warm_up

SAMPLES = 3
WARM_UP_S = 3  # when the latency jumps, a client may stop using the leader for a second
PAUSE_S = 11  # the clients close an idle session after its TTL of 10 s
Steps = dict[str, Callable[[], object]]


def program(*words: str) -> Callable[[], object]:
    return lambda: subprocess.run(words, check=True, stdout=subprocess.DEVNULL)


class Web:
    """One connection that stays open."""

    def __init__(self, address: str) -> None:
        self.connection = http.client.HTTPConnection(address)
        if "HOLDFAST_CACERT" in os.environ:
            context = ssl.create_default_context(cafile=os.environ["HOLDFAST_CACERT"])
            context.load_cert_chain(os.environ["HOLDFAST_CERT"], os.environ["HOLDFAST_KEY"])
            self.connection = http.client.HTTPSConnection(address, context=context)

    def ask(self, path: str, body: object = None, method: str = "POST") -> Any:
        self.connection.request(method, path, None if body is None else json.dumps(body).encode(),
                                {"content-type": "application/json"})
        answer = self.connection.getresponse()
        text = answer.read()
        if answer.status >= 300:
            raise RuntimeError(f"{method} {path}: {answer.status} {text!r}")
        return json.loads(text or b"null")


class HttpSession:
    def __init__(self, web: Web) -> None:
        self.web, self.seqs = web, itertools.count(1)
        self.path = "/v1/sessions/" + web.ask("/v1/sessions", {"ttlMs": 600_000})["session"]

    def acquire(self) -> object:
        asked = {"seq": next(self.seqs), "locks": [{"name": "x"}]}
        return self.web.ask(self.path + "/acquire", asked)["granted"][0]["token"]

    def pair(self) -> None:
        token = self.acquire()
        self.web.ask(self.path + "/release", {"seq": next(self.seqs), "lock": "x", "token": token})


def holdfast_steps(lockctl: str, leader: str, follower: str) -> Steps:
    web, session = Web(leader), holdfast.connect().session()
    cells = []  # closing them is no part of the step

    def first_lock() -> None:
        cells.append(holdfast.connect())
        cells[-1].lock(f"first/{len(cells)}").acquire()

    def pair() -> None:
        with session.lock("x"):
            pass

    def over_http() -> None:
        opened = HttpSession(web)
        opened.acquire()
        web.ask(opened.path, method="DELETE")

    return {"run": program(lockctl, "run", "x", "--", "true"),
            "put": program(lockctl, "key", "put", "k", "v"),
            "get": program(lockctl, "key", "get", "k"),
            "first": first_lock,
            "pair": pair, "http": over_http,
            "http-pair": HttpSession(web).pair, "http-follower": HttpSession(Web(follower)).pair}


def etcd_steps(leader: str, follower: str) -> Steps:
    def lock(web: Web, lease: str) -> str:
        return web.ask("/v3/lock/lock", {"name": "eA==", "lease": lease})["key"]

    def pair_at(web: Web) -> Callable[[], object]:
        lease = web.ask("/v3/lease/grant", {"TTL": 600})["ID"]
        return lambda: web.ask("/v3/lock/unlock", {"key": lock(web, lease)})

    def over_http() -> None:
        lease = web.ask("/v3/lease/grant", {"TTL": 10})["ID"]
        lock(web, lease)
        web.ask("/v3/lease/revoke", {"ID": lease})

    web = Web(leader)
    return {"run": program("etcdctl", "lock", "x", "true"),
            "put": program("etcdctl", "put", "k", "v"), "get": program("etcdctl", "get", "k"),
            "http": over_http, "http-pair": pair_at(web), "http-follower": pair_at(Web(follower))}


def seconds_of(step: Callable[[], object]) -> float:
    began = time.monotonic()
    step()
    return time.monotonic() - began


def occasional_pairs(clients: dict[str, SteppedClient]) -> dict[str, float]:
    """The seconds of a pair that must open a session. The clients share each pause."""
    samples = []
    for _ in range(SAMPLES):
        time.sleep(PAUSE_S)
        samples.append({name: seconds_of(client.pair) for name, client in clients.items()})
    return {f"{name}-occasional": statistics.median(each[name] for each in samples)
            for name in clients}


def main(service: str, lockctl: str, commands: str, *addresses: str) -> None:
    steps = etcd_steps(*addresses) if service == "etcd" else holdfast_steps(lockctl, *addresses)
    clients = {name: SteppedClient(command) for name, command in json.loads(commands).items()}
    steps = {name: client.pair for name, client in clients.items()} | steps
    for _ in sys.stdin:
        if clients:
            warm_up(list(clients.values()), WARM_UP_S)
        seconds = {name: statistics.median(seconds_of(step) for _ in range(SAMPLES))
                   for name, step in steps.items()}
        if clients:
            seconds |= occasional_pairs(clients)
        print(json.dumps(seconds), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
