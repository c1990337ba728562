"""The benchmark's clients in Go, Node, Java and Python, each with the package of a given build.

They find the cell and their TLS files in the environment, and have two modes:

    PROGRAM WORKERS WARM_UP_SECONDS SECONDS
        The workers share one client, and each acquires and releases its own lock. Prints JSON with
        `pairs_s`, and with `cpu_us`, the CPU time of the whole process for one pair. Go adds an
        acquire's `p50_ms` and `p99_ms`, and the `allocations` of a pair.

    PROGRAM
        For each line of input, acquires and releases a lock, and prints "acquired" and "released".
        Exits at the end of the input, without waiting for the cell. Python lacks this mode.
"""

import contextlib
import functools
import os
import pathlib
import select
import shutil
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence

from builds import Build

HERE = pathlib.Path(__file__).resolve().parent
# The clients that use HTTP, and a file of each, below bindings/, that older commits lack.
HTTP_CLIENTS = {"go": "go/client.go", "node": "node/src/client.js",
                "java": "java/src/main/java/holdfast/Client.java"}
KEYS_APIS = {"go": "go/keys.go", "node": "node/src/keys.js",
             "java": "java/src/main/java/holdfast/Keys.java"}
WARM_UP_S = {"go": 1, "python": 1, "node": 3, "java": 15}  # the last two compile while they run
PATIENCE_S = 60


def has_client(build: Build, language: str) -> bool:
    return language == "python" or (build.source / "bindings" / HTTP_CLIENTS[language]).exists()


def has_keys(build: Build, language: str) -> bool:
    return (build.source / "bindings" / KEYS_APIS[language]).exists()


def program(name: str) -> str:
    if path := shutil.which(name):
        return path
    raise RuntimeError(f"{name} is not in PATH")


@functools.cache
def client_command(build: Build, language: str, directory: pathlib.Path,
                   kind: str = "pairs") -> list[str]:
    """Builds the program below the directory. It needs `build.environment()` to run.

    The other kinds are "leaders", which election_crowds.py describes, and "keys", in keys.py.
    """
    if language == "python":
        return [sys.executable, "-B", str(HERE / "python_pairs.py")]
    package = build.source / "bindings" / language
    folder = directory / build.title / f"{language}-{kind}"
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    if language == "go":
        subprocess.run([program("go"), "build", "-o", folder, HERE / f"go_{kind}.go"],
                       check=True, cwd=package, env={**os.environ, "GOPROXY": "off"})
        return [str(folder / f"go_{kind}")]
    if language == "node":
        shutil.copytree(package, folder / "node_modules/holdfast")
        flags = ["--expose-gc"] if kind == "keys" else []
        return [program("node"), *flags, str(shutil.copy(HERE / f"node_{kind}.mjs", folder))]
    main = f"Java{kind.title()}"
    subprocess.run([program("javac"), "-encoding", "UTF-8", "-d", folder, HERE / f"{main}.java",
                    *package.glob("src/main/java/holdfast/*.java")], check=True)
    # A crowd is short-lived, and the optimizing compiler would take a third of its CPU time.
    flags = ["-XX:TieredStopAtLevel=1"] if kind == "leaders" else []
    return [program("java"), *flags, "-cp", str(folder), main]


class SteppedClient(contextlib.AbstractContextManager):
    """A client that makes one pair at a time, on request."""

    def __init__(self, command: Sequence[str], env: Mapping[str, str] | None = None) -> None:
        self.name = command[-1]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        bufsize=0, env=env)

    def __exit__(self, *exception: object) -> None:
        self.process.kill()
        self.process.__exit__(*exception)

    def pair(self) -> float:
        """Returns the seconds that the acquire took."""
        began = time.monotonic()
        self.process.stdin.write(b"\n")
        self._expect("acquired")
        took = time.monotonic() - began
        self._expect("released")
        return took

    def _expect(self, word: str) -> None:
        output = self.process.stdout
        if not select.select([output], [], [], PATIENCE_S)[0] or (
                output.readline() != f"{word}\n".encode()):
            raise RuntimeError(f"{self.name} has not {word} its lock")


def warm_up(clients: Sequence[SteppedClient], seconds: float) -> None:
    """Gives the clients time to connect and to find the leader, not counting their startup."""
    for client in clients:
        client.pair()
    until = time.monotonic() + seconds
    while time.monotonic() < until:
        for client in clients:
            client.pair()
