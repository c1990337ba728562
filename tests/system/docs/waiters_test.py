"""The manual's ways to remove a waiter, on a program with cell.lock() and on lockctl run."""

import os
import signal
import subprocess
import sys

import pytest

import pages
from cell import wait_for
from cell_fixtures import cell_fixture
from secured import Ca, SecuredCell, holdfast, variables

cell = cell_fixture(nodes=1, scope="module")
PYTHON = [sys.executable, "-c", "import holdfast; holdfast.connect().lock('report').acquire()"]
LOCKCTL = ["lockctl", "run", "report", "--", "true"]


@pytest.fixture(name="client")
def fixture_client(cell):
    with holdfast.connect(cell.endpoints, timeout=30) as client, client.lock("report", ttl=60):
        yield client


@pytest.fixture(name="waiter")
def fixture_waiter(request, cell, client):
    with subprocess.Popen(request.param,
                          env=pages.environment(HOLDFAST_ENDPOINTS=cell.endpoints)) as waiter:
        wait_for(lambda: client.describe("report").waiters, "it waits", 60)
        yield waiter
        waiter.send_signal(signal.SIGINT)
    wait_for(lambda: not client.describe("report").waiters, "its wait has ended", 60)


@pytest.mark.parametrize("waiter", [PYTHON, LOCKCTL], indirect=True, ids=["python", "lockctl"])
def test_a_waiter_goes_with_its_process(cell, client, waiter):
    assert f":{waiter.pid} " in cell.lockctl("show", "report").stdout
    os.kill(waiter.pid, signal.SIGTERM)
    wait_for(lambda: not client.describe("report").waiters, "its wait has ended", 60)


def close_its_lease(cell, client):
    (waiting,) = client.describe("report").waiters
    assert cell.lockctl("lease", "close", waiting.lease).returncode == 0


@pytest.mark.parametrize("waiter", [LOCKCTL], indirect=True, ids=["lockctl"])
def test_lockctl_run_ends_with_its_lease(cell, client, waiter):
    close_its_lease(cell, client)
    assert waiter.wait(60) == 76


@pytest.mark.parametrize("waiter", [PYTHON], indirect=True, ids=["python"])
def test_cell_lock_queues_again(cell, client, waiter):
    close_its_lease(cell, client)
    wait_for(lambda: client.describe("report").waiters, "it waits again", 60)
    assert waiter.poll() is None


@pytest.mark.parametrize("command", [PYTHON, LOCKCTL], ids=["python", "lockctl"])
def test_a_rule_ends_the_wait_for_good(command, tmp_path):
    ca = Ca(tmp_path)
    with SecuredCell(ca, nodes=1) as ruled:
        for words in (["set", "admin", "", "admin"], ["set", "worker", "", "use"], ["enable"]):
            assert ruled.lockctl("acl", *words).returncode == 0
        files = variables(ca.client("worker"))
        env = pages.environment(HOLDFAST_ENDPOINTS=ruled.endpoints, **files)
        with (holdfast.connect(ruled.endpoints, tls=ruled.admin, timeout=30) as admin,
              admin.lock("report", ttl=60), subprocess.Popen(command, env=env) as waiter):
            wait_for(lambda: admin.describe("report").waiters, "it waits", 60)
            assert ruled.lockctl("acl", "set", "worker", "report", "read").returncode == 0
            assert waiter.wait(60) != 0
