"""The six clients behind one interface. Each has several workers, which hold one lock at a time.

A library runs in one process from drivers/. Unlike the drivers of the `packages` suite, these keep
nothing of a finished command, so any growth is the library's. A command is a line, and its response
is `WORKER ok RESULT` or `WORKER failed MESSAGE`:

    WORKER lock NAME WAIT_MS    the token, or `busy`
    WORKER held                 `true` or `false`
    WORKER release
    WORKER observe NAME         responds only if the observation stops
    WORKER heap                 live bytes after a garbage collection; in Python, live blocks

Go, Node and Java also have these:

    WORKER put KEY VALUE        writes through the worker's grant
    WORKER publish KEY VALUE
    WORKER register KEY         responds only if the registration stops
    WORKER follow PREFIX        observes keys, and responds only if that stops
    WORKER state                the list that `follow` reported last, as `KEY=VALUE...`
"""

import contextlib
import os
import queue
import select
import subprocess
import sys
import threading

from cell import ROOT, binary

sys.path.insert(0, str(ROOT / "tests/ecosystem/packages"))
import installed  # noqa: E402

DRIVERS = ROOT / "tests/soak/drivers"
PATIENCE_S = 180
NOT_ACQUIRED = 3


class RequestFailed(Exception):
    """The client reported an error, which a fault may explain."""


def build_drivers(directory):
    """Returns the command of each library's driver."""
    package = binary("bindings/python/holdfast/__init__.py").parents[1]
    commands = {
        "cpp": [binary("tests/soak/holder")],
        "python": ["env", f"PYTHONPATH={package}", sys.executable, "-B", DRIVERS / "holder.py"]}
    # Without a limit, the JVM sizes its heap by the machine's memory.
    for language, source, options in [("go", "holder.go", []),
                                      ("node", "holder.mjs", ["--expose-gc"]),
                                      ("java", "SoakHolder.java", ["-Xmx64m"])]:
        (directory / language).mkdir()
        driver, _ = installed.install(language, directory / language)
        program, *arguments = installed.beside(driver, DRIVERS / source)
        commands[language] = [program, *options, *arguments]
    return commands


def _spawn(command, env, log, stdout=subprocess.PIPE):
    with open(log, "ab") as stderr:
        return subprocess.Popen(command, stdin=subprocess.PIPE, stdout=stdout, stderr=stderr,
                                env={**os.environ, **env})


def _send(process, *words):
    """One short write to a pipe is atomic, so threads need no mutex."""
    os.write(process.stdin.fileno(), " ".join(map(str, words)).encode() + b"\n")


class Library:
    def __init__(self, name, command, env, log):
        self.name = name
        self._process = _spawn(command, env, log)
        self._responses = {"observer": queue.SimpleQueue()}
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self):
        for line in self._process.stdout:
            worker, kind, text = line.decode().rstrip("\n").split(" ", 2)
            self._responses[worker].put((kind, text))
        for responses in list(self._responses.values()):
            responses.put(("exited", ""))

    def _call(self, worker, *words):
        responses = self._responses.setdefault(worker, queue.SimpleQueue())
        _send(self._process, worker, *words)
        try:
            kind, text = responses.get(timeout=PATIENCE_S)
        except queue.Empty:
            raise AssertionError(f"{self.name} did not respond to {words}") from None
        assert kind != "exited", f"{self.name} has exited"
        if kind != "ok":
            raise RequestFailed(f"{words[0]}: {text}")
        return text

    def lock(self, worker, name, wait_ms):
        result = self._call(worker, "lock", name, wait_ms)
        return None if result == "busy" else int(result)

    def held(self, worker):
        return self._call(worker, "held") == "true"

    def release(self, worker):
        self._call(worker, "release")

    def observe(self, name):
        _send(self._process, "observer", "observe", name)

    def put(self, worker, key, value):
        self._call(worker, "put", key, value)

    def publish(self, worker, key, value):
        self._call(worker, "publish", key, value)

    def register(self, key):
        _send(self._process, "observer", "register", key)

    def follow(self, prefix):
        _send(self._process, "observer", "follow", prefix)

    def state(self):
        return dict(pair.split("=") for pair in self._call("checker", "state").split())

    def observer_error(self):
        responses = self._responses["observer"]
        return None if responses.empty() else responses.get()

    def heap(self):
        return int(self._call("sampler", "heap"))

    def long_lived_pids(self):
        return {self.name: self._process.pid}

    def close(self):
        self._process.kill()
        self._process.wait()


class Lockctl:
    """Each hold is a `lockctl run`, and lasts as long as its job responds."""

    name = "lockctl"

    def __init__(self, env, log):
        self._env, self._log = env, log
        self._processes = {}  # by worker

    def _start(self, worker, *args, **options):
        command = [binary("bindings/cli/lockctl"), *map(str, args)]
        self._processes[worker] = _spawn(command, self._env, self._log, **options)

    def _read_line(self, worker):
        output = self._processes[worker].stdout
        assert select.select([output], [], [], PATIENCE_S)[0], "lockctl did not respond"
        return output.readline()

    def _finish(self, worker, expected_status):
        process = self._processes[worker]
        process.communicate(timeout=PATIENCE_S)
        if process.returncode != expected_status:
            raise RequestFailed(f"exit status {process.returncode}")

    def lock(self, worker, name, wait_ms):
        self._start(worker, "run", "-q", "-w", f"{wait_ms}ms", "-E", NOT_ACQUIRED, name, "--",
                    "sh", DRIVERS / "holder.sh")
        if token := self._read_line(worker):
            return int(token)
        self._finish(worker, NOT_ACQUIRED)
        return None

    def held(self, worker):
        with contextlib.suppress(BrokenPipeError):
            _send(self._processes[worker], "held")
        return bool(self._read_line(worker))

    def release(self, worker):
        self._finish(worker, 0)

    def observe(self, name):
        self._start("observer", "observe", name, stdout=subprocess.DEVNULL)

    def observer_error(self):
        status = self._processes["observer"].poll()
        return None if status is None else f"exit status {status}"

    def heap(self):
        return None

    def long_lived_pids(self):
        return {"lockctl run": self._processes["keeper"].pid,
                "lockctl observe": self._processes["observer"].pid}

    def close(self):
        for process in self._processes.values():
            process.kill()
            process.wait()
