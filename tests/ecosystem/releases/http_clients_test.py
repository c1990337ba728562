"""The one-file clients that people copied from an earlier release still wait, renew, survive a
failover, and know their deadline. All three run side by side, because that takes several TTLs."""

import contextlib
import os
import select
import subprocess
import time

import pytest

from cell import ROOT, Cell, wait_for
from http_api import Api, apis

COPIED_FROM = "d46a1d6:bindings/http"
TTL_S = 10  # of their examples


@pytest.fixture(scope="module", name="commands")
def fixture_commands(tmp_path_factory):
    built = tmp_path_factory.mktemp("clients")
    for name in "holdfast.go", "holdfast.mjs", "Holdfast.java":
        shown = subprocess.run(["git", "-C", ROOT, "show", f"{COPIED_FROM}/{name}"],
                               capture_output=True, check=False)
        if shown.returncode != 0:
            pytest.skip(f"needs a clone that has {COPIED_FROM}")
        (built / name).write_bytes(shown.stdout)
    for command in ["go", "build", "holdfast.go"], ["javac", "Holdfast.java"]:
        subprocess.run(command, check=True, timeout=600, cwd=built,
                       env={**os.environ, "GOPROXY": "off"})
    return {"go": [built / "holdfast"], "java": ["java", "-cp", built, "Holdfast"],
            "node": ["node", built / "holdfast.mjs"]}


@contextlib.contextmanager
def started(commands, nodes):
    """The clients by the names of their locks."""
    urls = ",".join("http://" + api.address for api in nodes)
    with contextlib.ExitStack() as stack:
        clients = {}
        for language, command in commands.items():
            name = f'{language}/"token":"1"'
            clients[name] = stack.enter_context(subprocess.Popen(
                [*command, urls, name], text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                stderr=subprocess.PIPE))
            stack.callback(clients[name].kill)
        yield clients


def token_of(client):
    assert select.select([client.stdout], [], [], 120)[0]
    line = client.stdout.readline()
    assert line.startswith("held "), client.stderr.read()
    return line.split()[1]


@pytest.mark.parametrize("fault", ["kill", "pause"])
def test_they_wait_and_keep_their_locks_through_a_failover(cell, commands, fault):
    nodes = apis(cell)
    blocker, api = nodes[1].open(), nodes[1]
    for language in commands:
        blocker.hold(f'{language}/"token":"1"')
    with started(commands, nodes) as clients:
        wait_for(lambda: len(api.get("waits").ok()["items"]) == len(clients), "all wait", 120, 0.2)
        blocker.close()
        tokens = {name: token_of(client) for name, client in clients.items()}
        getattr(cell, fault)(next(i for i, node in cell.nodes.items()
                                  if node.address == nodes[0].address))
        time.sleep(1.5 * TTL_S)  # a lease that nobody renews is gone by then
        for name, client in clients.items():
            assert api.get("verify", name=name, token=tokens[name]).status == 200, name
            assert client.communicate(timeout=60) == ("", "") and client.returncode == 0, name
            assert not api.get("lock", name=name).ok()["holders"]


def test_they_stop_when_a_lock_is_forced_and_at_their_deadline(commands):
    with Cell(nodes=1) as cell:
        cell.wait_leader(timeout=60)
        nodes = [Api(cell.nodes[1].address)]
        for loss in "forced", "silence":
            with started(commands, nodes) as clients:
                tokens = {name: token_of(client) for name, client in clients.items()}
                if loss == "silence":
                    cell.pause(1)
                for name, token in tokens.items() if loss == "forced" else ():
                    done = cell.lockctl("release-force", name, "--token", token, "--reason", loss)
                    assert done.returncode == 0, done.stderr
                for name, client in clients.items():
                    assert client.wait(3 * TTL_S) == 1, name
                    assert "the lock was lost" in client.stderr.read(), name
