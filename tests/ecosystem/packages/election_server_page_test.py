"""The servers of docs/election.md: a standby is ready, and no process stays up without lead()."""

import contextlib
import functools
import http.client
import os
import signal
import socket
import subprocess

import pytest

import installed
import pages
from cell import own_address, wait_for
from cell_fixtures import cell_fixture
from election_page_test import NAME, in_template

cell = cell_fixture(nodes=1)
PATIENCE_S = 60
PYTHON = "/usr/bin/python3"

# In both languages, the work ends once the file `fail` or `return` exists.
PYTHON_WORK = """
import asyncio, os

async def work(grant):
    try:
        while not grant.should_stop and not os.path.exists("return"):
            if os.path.exists("fail"):
                raise OSError("the database is down")
            await asyncio.sleep(0.05)
    finally:
        await asyncio.sleep(0.2)
        print("cleaned up, and still leading:", grant.held, flush=True)
"""
JAVA_PAUSE = "Thread.sleep(1000);"
JAVA_WORK = """
    if (new java.io.File("fail").exists()) throw new java.io.IOException("the database is down");
    if (new java.io.File("return").exists()) return;
    Thread.sleep(50);
"""


@pytest.fixture(scope="module", name="java_server")
def fixture_java_server(commands, tmp_path_factory):
    @functools.cache
    def build():
        folder = tmp_path_factory.mktemp("server")
        scheduler, server = pages.blocks_of("docs/election.md", "java")
        assert JAVA_PAUSE in scheduler and "(8080)" in server
        server = server.replace("(8080)", "(args[0], Integer.parseInt(args[1]))")
        for name, source in (("Scheduler.java", scheduler.replace(JAVA_PAUSE, JAVA_WORK)),
                             ("LeadingServer.java", in_template("LeadingServer.java", server))):
            (folder / name).write_text(source, encoding="utf-8")
            command = installed.beside(commands("java")[0], folder / name)
        return command
    return build


class Replica:
    def __init__(self, command_at, log, endpoints, stack):
        with socket.create_server((own_address(), 0)) as unused:
            self._host, self._port = unused.getsockname()
        self._log = log
        with log.open("wb") as output:
            self.process = subprocess.Popen(
                command_at(self._host, str(self._port)), cwd=log.parent, stdout=output,
                stderr=output, env=pages.environment(HOLDFAST_ENDPOINTS=endpoints),
                start_new_session=True)
        stack.callback(self._kill)

    @property
    def log(self):
        return self._log.read_text(encoding="utf-8")

    def status_of(self, path):
        with contextlib.suppress(ConnectionRefusedError), contextlib.closing(
                http.client.HTTPConnection(self._host, self._port, PATIENCE_S)) as connection:
            connection.request("GET", path)
            return connection.getresponse().status
        return None

    def _kill(self):
        if self.process.returncode is None:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()
        print(self.log)


@pytest.fixture(name="replica")
def fixture_replica(cell, java_server, stack, tmp_path):
    """replica(server): a running server that responds to requests."""
    blocks = pages.blocks_of("docs/election.md", "python")
    (app,) = (block for block in blocks if "FastAPI" in block)
    (tmp_path / "service.py").write_text(app, encoding="utf-8")
    (tmp_path / "billing.py").write_text(PYTHON_WORK, encoding="utf-8")
    commands = {
        "java": lambda host, port: [*java_server(), host, port],
        "uvicorn": lambda host, port: [PYTHON, "-B", "-m", "uvicorn", "--host", host, "--port",
                                       port, "service:app"],
        "gunicorn": lambda host, port: [PYTHON, "-B", "-m", "gunicorn", "--bind", f"{host}:{port}",
                                        "--workers", "2", "--preload", "--worker-class",
                                        "uvicorn.workers.UvicornWorker", "service:app"]}

    def replica(server):
        log = tmp_path / f"{len(list(tmp_path.glob('*.log')))}.log"
        started = Replica(commands[server], log, cell.endpoints, stack)
        path, status = ("/ready", 204) if server == "java" else ("/openapi.json", 200)
        assert wait_for(lambda: started.status_of(path), "a response", PATIENCE_S) == status
        return started
    return replica


def leader_pids(api):
    return [holder["owner"]["pid"] for holder in api.get("lock", name=NAME).ok()["holders"]]


def wait_leader(api):
    return wait_for(lambda: leader_pids(api), "a leader", PATIENCE_S)[0]


@pytest.mark.parametrize("server", ["uvicorn", "java"])
def test_a_standby_is_ready_and_takes_over_at_a_shutdown(replica, api, server):
    leader = replica(server)
    assert wait_leader(api) == leader.process.pid
    standby = replica(server)
    api.wait_waiters(NAME)
    leader.process.terminate()
    leader.process.wait(PATIENCE_S)
    assert leader_pids(api) == [standby.process.pid]
    assert "won't campaign again" not in leader.log
    assert server == "java" or "cleaned up, and still leading: True" in leader.log


@pytest.mark.parametrize("server", ["uvicorn", "java"])
@pytest.mark.parametrize("end, cause", [("fail", "the database is down"),
                                        ("return", "the work returned")])
def test_the_process_exits_when_lead_ends(replica, api, tmp_path, server, end, cause):
    leader = replica(server)
    wait_leader(api)
    (tmp_path / end).touch()
    leader.process.wait(PATIENCE_S)
    (warning,) = (line for line in leader.log.splitlines() if "won't campaign again" in line)
    assert NAME in warning and cause in warning
    assert not leader_pids(api)


def test_gunicorn_replaces_the_workers_whose_lead_has_ended(replica, api, tmp_path):
    server = replica("gunicorn")
    api.wait_waiters(NAME)
    assert wait_leader(api) != server.process.pid
    (tmp_path / "fail").touch()
    wait_for(lambda: server.log.count("won't campaign again") >= 2, "both fail", PATIENCE_S)
    (tmp_path / "fail").unlink()
    api.wait_waiters(NAME)
    assert server.log.count("Booting worker") >= 4
    server.process.terminate()
    assert server.process.wait(PATIENCE_S) == 0
    assert not leader_pids(api)
