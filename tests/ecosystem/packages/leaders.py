"""Runs lead() in all its forms at once, each in its own process and its own election.

A program in drivers/ takes the election's name, the value, and the TTL in seconds. SIGTERM shuts
lead() down. The program then keeps its client open, because closing would hide a missing
resignation.

It prints `ready`, then `working TOKEN` when the work starts, and `told` when the work is told to
stop. The work continues until it reads a command: return, fail, forge (fail with control
characters in the message), panic, cancel (throw the language's cancellation error) or resign. The
command `close` closes the client. The last event is the outcome of lead(): returned, cancelled,
failed MESSAGE, panicked, or an error's code. Before it, the program logs `lead is over`.

In Go, Node and Java, the work can also make one last call, and fails if that does: close-inside,
put (an unguarded write), stall (a request with a short timeout), or wait (for the held lock
NAME/held, with a short timeout). With expire, it fails with a timeout that isn't the client's.
"""

import os
import queue
import subprocess
import sys
import threading

import installed
from cell import binary, wait_for
from driver import PATIENCE_S

PYTHON_FORMS = ("python", "gevent", "asyncio", "asyncio-without-stop")
HTTP_FORMS = ("go", "node", "java")
FORMS = (*PYTHON_FORMS, *HTTP_FORMS)
CANCELLED_FORMS = ("asyncio-without-stop", "java")  # their lead() throws after a shutdown
SOURCES = {"go": "leading.go", "node": "leading.mjs", "java": "Leading.java"}


def python_command():
    package = binary("bindings/python/holdfast/__init__.py").parents[1]
    return ["env", f"PYTHONPATH={package}", sys.executable, "-B"]


def build(form, commands):
    if form in SOURCES:
        return installed.beside(commands(form)[0], installed.DRIVERS / SOURCES[form])
    patching = ["-m", "gevent.monkey"] if form == "gevent" else []
    return [*python_command(), "-u", *patching, installed.DRIVERS / "leading.py", form]


class Candidate:
    def __init__(self, form, command, name, ttl, env):
        self.form, self.name, self.token, self.log = form, name, 0, []
        self.events = queue.Queue()
        self.process = subprocess.Popen(
            [*command, name, form, str(ttl)], encoding="utf-8", env={**os.environ, **env},
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        for source in (self.process.stdout, self.events.put), (self.process.stderr, self._on_log):
            threading.Thread(target=self._read, args=source, daemon=True).start()

    def expect(self, expected):
        """The next event begins with these words."""
        wait_for(self.events.qsize, f"{self.form} says {expected!r}", PATIENCE_S)
        event = self.events.get()
        assert event.startswith(expected), f"{self.form} said {event!r}, not {expected!r}"
        if expected == "working":
            earlier, self.token = self.token, int(event.split()[1])
            assert self.token > earlier

    def logged(self, words):
        return [line for line in self.log if words in line]

    def _on_log(self, line):
        self.log.append(line)
        print(f"{self.form}: {line}")

    @staticmethod
    def _read(pipe, take):
        for line in pipe:
            take(line.rstrip("\n"))


class Candidates(list):
    """Each method applies to all candidates."""

    def of(self, *forms):
        return Candidates(each for each in self if each.form in forms)

    def send(self, command):
        for each in self:
            print(command, file=each.process.stdin, flush=True)

    def terminate(self):
        for each in self:
            each.process.terminate()
        self.wait_logged("got SIGTERM")

    def kill(self):
        for each in self:
            each.process.kill()
            each.process.wait()

    def expect(self, event):
        for each in self:
            each.expect(event)

    def expect_shutdown(self):
        for each in self:
            each.expect("cancelled" if each.form in CANCELLED_FORMS else "returned")

    def expect_nothing(self):
        assert not {each.form: each.events.get() for each in self if each.events.qsize()}

    def expect_final_warning(self, cause):
        """lead() has ended with one warning that has this cause, or with none if it is None."""
        self.wait_logged("lead is over")
        for each in self:
            over = each.log.index(each.logged("lead is over")[0])
            warnings = [line for line in each.log[:over] if "won't campaign again" in line]
            assert len(warnings) == (cause is not None), (each.form, warnings)
            assert all(each.name in line and cause in line for line in warnings), warnings

    def wait_logged(self, words, count=1):
        def missing():
            return [each.form for each in self if len(each.logged(words)) < count]
        wait_for(lambda: not missing(), lambda: f"{missing()} log {words!r}", PATIENCE_S)
