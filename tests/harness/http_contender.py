"""Clients that fight for a few locks over HTTP, and write down what they saw. They throw answers
away and repeat on other nodes. Ends on SIGTERM; with a traceback after what no fault explains.

usage: http_contender.py ENDPOINTS GUARDED [--clients N] [--locks N] [--ttl S] [--seed N]
"""

import argparse
import contextlib
import http.client
import itertools
import json
import os
import random
import signal
import sys
import threading
import time

import guarded
from recorder import Recorder, true_ns

HOLD_S = 0.03   # at most, and so long is the pause between two acquires
THROWN_AWAY = 0.15  # of the answers

_stopping = threading.Event()


class Lost(Exception):
    """The session's deadline has passed, or the cell says that its lease is gone."""


class Client:
    def __init__(self, options, index):
        self.options = options
        self.draw = random.Random(options.seed * 1000 + index)
        self.recorder = Recorder(f"http-{os.getpid()}-{index}")
        self.guarded = guarded.Client(options.guarded)
        self.ttl_ns = int(options.ttl * 1e9)
        self.path, self.lease, self.deadline, self.numbers = "", "", 0, itertools.count(1)

    def ask(self, method, path, body):
        """One attempt, on any node. The status is 503 if no answer was read."""
        node = self.draw.choice(self.options.endpoints.split(","))
        patience = (body or {}).get("waitMs", 0) / 1000 + self.options.ttl / 3
        with contextlib.closing(http.client.HTTPConnection(node, timeout=patience)) as connection:
            with contextlib.suppress(OSError, http.client.HTTPException):
                connection.request(method, path, body and json.dumps(body),
                                   {"Content-Type": "application/json"})
                if self.draw.random() >= THROWN_AWAY:
                    response = connection.getresponse()
                    return response.status, json.loads(response.read() or "{}")
        return 503, {}

    def send(self, method, path, body=None):
        """Repeats until an answer comes, and keeps the deadline as docs/http.md says."""
        while (sent := true_ns()) < self.deadline:
            status, answer = self.ask(method, path, body)
            if status == 410:
                raise Lost("leaseNotFound")
            if status != 503 and true_ns() < self.deadline:
                assert status in (200, 201, 204, 409, 423), answer
                if "validForMs" in answer:
                    self.deadline = sent + answer["validForMs"] * 1_000_000
                return status, answer
            time.sleep(0.01)
        raise Lost("timeout")

    def change(self, verb, **body):
        return self.send("POST", f"{self.path}/{verb}", {"seq": next(self.numbers), **body})

    def run(self):
        while not _stopping.is_set():
            if not self.open():
                continue
            try:
                while not _stopping.is_set():
                    self.contend()
                    _stopping.wait(self.draw.uniform(0, HOLD_S))
            except Lost as lost:
                now = str(true_ns())
                self.recorder.line({"client": self.recorder.client, "op": "leaseLost",
                                    "lease": self.lease, "start": now, "end": now,
                                    "deadline": str(self.deadline), "error": str(lost)})
            else:
                with contextlib.suppress(Lost):
                    self.send("DELETE", self.path)

    def open(self):
        start = true_ns()
        self.deadline = start + self.ttl_ns
        try:
            _, opened = self.send("POST", "/v1/sessions", {"ttlMs": self.ttl_ns // 1_000_000})
        except Lost as lost:
            self.recorder.unknown("open", start, str(lost))
            return False
        self.path, self.lease = "/v1/sessions/" + opened["session"], opened["lease"]
        self.numbers = itertools.count(1)
        self.recorder.over("open", start, True, lease=self.lease, ttl=self.ttl_ns)
        return True

    def contend(self):
        name = f"contend/{self.draw.randrange(self.options.locks)}"
        mode = "shared" if self.draw.random() < 0.25 else "exclusive"
        trying = self.draw.random() < 0.2
        timeout = 0 if trying else int(self.draw.uniform(0.1, 3.5) * 1e9)
        start = true_ns()
        what = {"lock": name, "mode": mode, "permits": 1, "lease": self.lease, "try": trying,
                "timeout": timeout}
        try:
            token = self.acquire({"name": name, "mode": mode}, trying, start + timeout)
        except Lost as lost:
            self.recorder.unknown("acquire", start, str(lost), **what)
            raise
        if token is None:
            self.recorder.over("acquire", start, False, "wouldBlock" if trying else "timeout",
                               **what)
            return
        self.recorder.over("acquire", start, True, token=token, **what)
        self.hold(mode, {"lock": name, "lease": self.lease, "token": token})

    def acquire(self, lock, trying, until):
        body = {"seq": next(self.numbers), "locks": [lock], "wait": not trying, "waitMs": 200}
        status, answer = self.send("POST", self.path + "/acquire", body)
        while status == 423 and true_ns() < until:
            status, answer = self.send("POST", self.path + "/acquire", body)
        if status == 423:
            status, answer = self.change("cancel")
        assert status == 200 or answer["error"]["code"] == "wouldBlock", answer
        return next((hold["token"] for hold in answer.get("holds", ())), None)

    def hold(self, mode, what):
        self.write(mode, what)
        time.sleep(self.draw.uniform(0, HOLD_S))
        last_held = true_ns()
        if last_held >= self.deadline:
            self.recorder.over("lost", self.deadline, None, **what)
            self.write(mode, what)  # as a program does that doesn't look
            raise Lost("timeout")
        try:
            status, answer = self.change("release", lock=what["lock"], token=what["token"])
        except Lost as lost:
            self.recorder.unknown("release", last_held, str(lost), **what)
            raise
        assert (status, answer.get("holds")) == (200, []), answer
        self.recorder.over("release", last_held, True, **what)

    def write(self, mode, what):
        start = true_ns()
        ok = self.guarded.write(what["lock"], mode, what["token"], self.recorder.client)
        self.recorder.over("write", start, ok, None if ok else "fenced", mode=mode,
                           held=true_ns() < self.deadline, **what)


def main():
    parser = argparse.ArgumentParser(description=__doc__.split("\n\n")[0])
    parser.add_argument("endpoints")
    parser.add_argument("guarded")
    parser.add_argument("--clients", type=int, default=2)
    parser.add_argument("--locks", type=int, default=2)
    parser.add_argument("--ttl", type=float, default=2.0)
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: _stopping.set())
    failures = []

    def note_failure(args):
        failures.append(args)
        sys.__excepthook__(*args[:3])
    threading.excepthook = note_failure
    threads = [threading.Thread(target=Client(options, i).run) for i in range(options.clients)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    sys.exit(1 if failures else 0)


if __name__ == "__main__":
    main()
