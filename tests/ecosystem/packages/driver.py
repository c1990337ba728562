"""Runs one package through its program in drivers/.

A command is a line `ID VERB NAME=VALUE...`, and all commands run at the same time. Its answer is
`ID KIND TEXT`, with the kind ok, busy, cancelled, lost or failed. A grant that is lost says
`ID/lost ok`. Times are in ms.

`campaign` is answered like `lock`, and `leader` with a state: `vacant`, or the token, the value's
bytes, the value as the client decodes it, and the owner's host and pid. Both values are in hex,
after an `x`. `observe` says `ID/1 ok STATE`, `ID/2 ok STATE` and so on, and is answered when the
observation is over. With `step=1`, it blocks after each state until it gets `next of=ID`.

With DRIVER_LOGGER, the client's logger says `log ok TEXT`. The variable's value is what the logger
does: prints, throws or hangs.
"""

import collections
import concurrent.futures
import contextlib
import itertools
import os
import subprocess
import threading

PATIENCE_S = 90
# DRIVER_LANGUAGES=go selects one client, even in the keys tests that run all three at once.
LANGUAGES = os.environ.get("DRIVER_LANGUAGES", "go,node,java").split(",")
Reply = collections.namedtuple("Reply", "kind text")
Leader = collections.namedtuple("Leader", "token value text host pid")


def leader_in(state):
    """None for a vacancy."""
    if state == "vacant":
        return None
    token, value, text, host, pid = state.split(" ")
    return Leader(token, bytes.fromhex(value[1:]), bytes.fromhex(text[1:]).decode(errors="replace"),
                  host, int(pid))


class Call:
    """A command that is under way. After a lock it stands for the grant."""

    def __init__(self, driver, number):
        self.driver, self.id = driver, str(number)

    def reply(self, timeout=PATIENCE_S):
        return self.driver.future(self.id).result(timeout)

    def ok(self):
        assert self.reply().kind == "ok", (self.driver, self.reply())
        return self.reply().text

    @property
    def is_over(self):
        return self.driver.future(self.id).done()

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


class Observation(Call):
    parse = staticmethod(leader_in)

    def __init__(self, driver, number):
        super().__init__(driver, number)
        self._taken = 0

    def _state(self, number):
        return self.driver.future(f"{self.id}/{number}")

    def states(self):
        """All that it has yielded so far."""
        futures = map(self._state, itertools.count(1))
        arrived = itertools.takewhile(lambda each: each.done(), futures)
        return [self.parse(each.result().text) for each in arrived]

    def next(self, timeout=PATIENCE_S):
        """Waits for the first state that next() hasn't returned yet."""
        self._taken += 1
        return self.wait_for_state(self._taken, timeout)

    def wait_for_state(self, number, timeout=PATIENCE_S):
        state = self._state(number)
        concurrent.futures.wait([state, self.driver.future(self.id)], timeout,
                                concurrent.futures.FIRST_COMPLETED)
        assert state.done(), (self.driver, self.reply() if self.is_over else
                              f"nothing after {self.states()[-5:]!r:.2000}")
        return self.parse(state.result().text)


class Driver:
    def __init__(self, command, endpoints, env=None):
        self.process = subprocess.Popen(
            command, encoding="utf-8", stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            env={**os.environ, "LC_ALL": "C.UTF-8", "HOLDFAST_ENDPOINTS": endpoints, **(env or {})})
        self.logged = []
        self._numbers = itertools.count(1)
        self._futures = collections.defaultdict(concurrent.futures.Future)
        self._mutex, self._writing = threading.Lock(), threading.RLock()
        self._flushes = True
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
            print(*words, file=self.process.stdin, flush=self._flushes)
        return call

    @contextlib.contextmanager
    def together(self):
        """The commands of this block reach the driver at its end, so that they begin together."""
        with self._writing:
            self._flushes = False
            try:
                yield
            finally:
                self._flushes = True
                self.process.stdin.flush()

    def lock(self, name, **options):
        return self.call("lock", name=name, **options)

    def hold(self, name, **options):
        call = self.lock(name, **options)
        call.ok()
        return call

    def campaign(self, name, value, **options):
        return self.call("campaign", name=name, value=value, **options)

    def leader(self, name):
        return leader_in(self.call("leader", name=name).ok())

    def observe(self, name, **options):
        return Observation(self, self.call("observe", name=name, **options).id)

    def _read(self):
        for line in self.process.stdout:
            key, kind, text = (line.rstrip("\n").split(" ", 2) + [""])[:3]
            if key == "log":
                self.logged.append(text)
            else:
                self.future(key).set_result(Reply(kind, text))
