"""Builds and runs the players. Each runs a real client with a fake clock, jitter and transport.

A player reads one JSON command per line. It runs the client until nothing is left to do at that
virtual time, and prints one line: a JSON list of reports, each with `action` and `atMs`.

    `do`       fields                      the player
    connect    endpoints, hosts            replaces its client, and sets the clock to 0
    confirm    cell                        starts the survey that binds the client to this cell
    start      requests                    starts these requests in order, below the public API
    lock       names, ttlMs                calls the public API for each name
    release    name                        releases the grant of that call
    leader     name, election              reads that election's leader with the public API
    cancel     name                        cancels that request or call
    close                                  starts to close the client
    rotate                                 gives the client new TLS files, and reviews its streams
    resolve    hosts                       delivers new results of DNS lookups
    advance    toMs                        runs the timers up to and including this time
    connected  stream                      reports that a dial has its TCP connection
    receive    stream, message             delivers one message, as text
    bytes      stream                      reports that a part of a message has arrived
    refuse     stream, status, cell, body  ends a dial with this HTTP response instead of an upgrade
    fail       stream, error               ends a connection with "reset" or "tls"

    `action`  fields
    dial      stream, host                 the player numbers the streams
    send      stream, message
    close     stream                       ignored after `refuse` or `fail`
    finish    name, result
    lose      name

Each of the `requests` has a name, kind, path, ttlMs, waitMs and padding. A `read` is a GET. Other
kinds are POSTs of a change whose `reason` has `padding` characters. An `open` is sent as a
session's opening is, and a `renew` as a renewal. The result is "ok", the code of a node's
rejection, or "failed". For the public API it is "ok" or "failed".
"""

import json
import os
import pathlib
import re
import shutil
import subprocess

HERE = pathlib.Path(__file__).resolve().parent
BINDINGS = HERE.parents[1] / "bindings"
HOSTS = {"xy.invalid": ["127.99.0.24", "127.99.0.25"]}  # the addresses of the nodes x and y
# A short-lived JVM spends more CPU time on its optimizing compiler than that saves.
SHORT_JVM = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]


def build_go(directory):
    for path in [*BINDINGS.glob("go/*.go"), BINDINGS / "go/go.mod", HERE / "player_test.go"]:
        shutil.copy(path, directory)
    subprocess.run(["go", "test", "-c", "-vet=off", "-o", "player"], cwd=directory,
                   env={**os.environ, "GOPROXY": "off", "CGO_ENABLED": "0"}, check=True)
    return [directory / "player", "-test.run=TestPlay"]


def build_node(_directory):
    return ["node", HERE / "player.js", BINDINGS / "node/src"]


def java_sources():
    """The player's classes replace those of the package that have the same names."""
    paths = [*BINDINGS.glob("java/src/**/*.java"), *HERE.glob("java/*.java")]
    return sorted({path.name: path for path in paths}.values())


def build_java(directory):
    subprocess.run(["javac", *(f"-J{option}" for option in SHORT_JVM), "-d", directory,
                    *java_sources()], check=True)
    return ["java", *SHORT_JVM, "-cp", directory, "holdfast.Player"]


# Each builds in an empty directory, and returns the player's command line.
BUILDERS = {"go": build_go, "node": build_node, "java": build_java}
# The command that prints each toolchain's version, and the oldest version that its client supports.
TOOLCHAINS = {"go": ("go version", (1, 19)), "node": ("node --version", (26,)),
              "java": ("javac -version", (17,))}


def why_not(language):
    """Empty if this machine can build the language's player."""
    command, oldest = TOOLCHAINS[language]
    program, *arguments = command.split()
    if shutil.which(program):
        done = subprocess.run([program, *arguments], capture_output=True, text=True, check=False)
        version = re.search(r"\d+(\.\d+)*", done.stdout)
        if version and tuple(map(int, version[0].split("."))) >= oldest:
            return ""
    return f"needs {program} {'.'.join(map(str, oldest))} or later, which isn't installed"


class Player:
    """A player's process, as a context manager."""

    def __init__(self, command):
        self._process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                         text=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        with self._process:
            self._process.kill()

    def obey(self, do, **fields):
        """Returns the reports."""
        print(json.dumps({"do": do, **fields}), file=self._process.stdin, flush=True)
        line = self._process.stdout.readline()
        if not line.startswith("["):
            raise RuntimeError(f"the player crashed at {do} {fields}: {line}")
        return json.loads(line)
