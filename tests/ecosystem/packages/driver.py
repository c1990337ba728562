"""Runs one package through its program in drivers/.

A command is a line `ID VERB NAME=VALUE...`, and all commands run at the same time. Its answer is
`ID KIND TEXT`, with the kind ok, busy, cancelled, lost or failed. A grant that is lost says
`ID/lost ok`. Times are in ms.

With DRIVER_LOGGER, the client's logger says `log ok TEXT`. The variable's value is what the logger
does: prints, throws or hangs.
"""

import collections
import concurrent.futures
import itertools
import os
import subprocess
import threading

PATIENCE_S = 90
Reply = collections.namedtuple("Reply", "kind text")


class Call:
    """A command that is under way. After a lock it stands for the grant."""

    def __init__(self, driver, number):
        self.driver, self.id = driver, str(number)

    def reply(self, timeout=PATIENCE_S):
        return self.driver.future(self.id).result(timeout)

    def ok(self):
        assert self.reply().kind == "ok", self.reply()
        return self.reply().text

    @property
    def token(self):
        return self.ok().split()[0]

    @property
    def permit_numbers(self):
        return [int(word) for word in self.ok().split()[1:]]

    @property
    def lost(self):
        return self.driver.future(self.id + "/lost")

    def held(self):
        return self.driver.call("held", of=self.id).ok() == "true"

    def release(self):
        return self.driver.call("release", of=self.id)

    def cancel(self):
        self.driver.call("cancel", of=self.id).ok()


class Driver:
    def __init__(self, command, endpoints, env=None):
        self.process = subprocess.Popen(
            command, encoding="utf-8", stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            env={**os.environ, "LC_ALL": "C.UTF-8", "HOLDFAST_ENDPOINTS": endpoints, **(env or {})})
        self.logged = []
        self._numbers = itertools.count(1)
        self._futures = collections.defaultdict(concurrent.futures.Future)
        self._mutex, self._writing = threading.Lock(), threading.Lock()
        threading.Thread(target=self._read, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def future(self, key):
        with self._mutex:
            return self._futures[key]

    def call(self, verb, **given):
        call = Call(self, next(self._numbers))
        words = [call.id, verb, *(f"{name}={value}" for name, value in given.items())]
        with self._writing:
            print(*words, file=self.process.stdin, flush=True)
        return call

    def lock(self, name, **options):
        return self.call("lock", name=name, **options)

    def hold(self, name, **options):
        call = self.lock(name, **options)
        call.ok()
        return call

    def _read(self):
        for line in self.process.stdout:
            key, kind, text = (line.rstrip("\n").split(" ", 2) + [""])[:3]
            if key == "log":
                self.logged.append(text)
            else:
                self.future(key).set_result(Reply(kind, text))
