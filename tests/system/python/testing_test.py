"""holdfast.testing.LocalCell, and the fixtures that pytest finds by their entry point."""

import asyncio
import contextlib
import os
import pathlib
import signal
import socket
import subprocess
import sys

import pytest

import holdfast
from cell import binary, wait_for
from holdfast import aio
from holdfast._runtime import sockets as _sockets
from holdfast.testing import LocalCell

PACKAGE = binary("bindings/python/holdfast/__init__.py").parents[1]


@pytest.fixture(name="local")
def fixture_local():
    with LocalCell(nodes=1) as local:
        yield local


def connect(local):
    return holdfast.connect(local.endpoints, timeout=60)


def address(endpoint):
    host, port = endpoint.split(":")
    return host, int(port)


def runs(pid):
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] != "Z"
    except (FileNotFoundError, ProcessLookupError):
        return False


def test_a_cell_serves_at_once_and_leaves_nothing_behind(tmp_path, monkeypatch):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    monkeypatch.setenv("HOLDFASTD_JOIN", "not meant for this cell")
    with LocalCell(1) as local, LocalCell(1) as second, connect(local) as cell:
        cell.put("key", "value")
        with connect(second) as apart:
            assert apart.get("key") is None
        pid = cell.status().nodes[0].pid
        assert local.endpoints in local.log(1) and local.endpoints in repr(local)
    assert not runs(pid) and not list(tmp_path.iterdir())
    local.close()
    with pytest.raises(holdfast.InvalidArgument, match="closed"):
        local.start(1)


def test_nodes_are_killed_paused_and_started_by_their_numbers():
    with LocalCell() as local, connect(local) as cell:
        assert {node.id: node.address for node in cell.status().nodes} == dict(
            enumerate(local.endpoints.split(","), 1))
        cell.put("key", "kept")
        killed = local.wait_leader()
        local.kill(killed)
        paused = local.wait_leader()
        assert paused != killed
        local.pause(paused)
        assert local.leader() is None
        with pytest.raises(holdfast.Unavailable, match="no node leads"):
            local.wait_leader(timeout=0)
        local.start(killed)
        assert local.wait_leader() != paused
        local.resume(paused)
        local.kill(killed)
        assert cell.get("key").value == b"kept"


def test_an_expired_session_is_lost_and_its_locks_and_keys_go(local, threads):
    with connect(local) as cell:
        session, other = cell.session(ttl=3600), cell.session(ttl=3600)
        grant = session.lock("a").acquire()
        lost = grant.lost
        cell.put("key", "", lease=session)
        waiting = threads(other.lock("a").acquire)
        local.expire(session)
        assert not session.alive and not grant.held and cell.get("key") is None
        assert isinstance(lost.result(30), holdfast.LeaseLost)
        assert waiting.result(30).token > grant.token
        local.expire(session)
        local.expire(other.lease)
        assert cell.leases() == []


# With a TTL of an hour, no regular renewal reveals the loss during a test.
HOLDERS = {
    "Cell.lock": lambda cell: cell.lock("a", ttl=3600).acquire(),
    "Cell.semaphore": lambda cell: cell.semaphore("a", 2, ttl=3600).acquire(),
    "Session.lock": lambda cell: cell.session(3600).lock("a").acquire(),
    "ride_out": lambda cell: cell.session(3600, ride_out=3600).lock("a").acquire(),
    "lock_delay": lambda cell: cell.session(3600, lock_delay=60).lock("a").acquire(),
    "election": lambda cell: cell.session(3600).election("a").campaign(),
}


@pytest.mark.parametrize("holder", HOLDERS)
@pytest.mark.parametrize("by", ["grant", "lease id"])
def test_a_holder_knows_of_its_loss_when_expire_returns(local, holder, by):
    with connect(local) as cell, connect(local) as other:
        kept = other.lock("b", ttl=3600).acquire()
        grant = HOLDERS[holder](cell)
        local.expire(grant if by == "grant" else other.describe("a").holders[0].lease)
        assert not grant.held and not other.describe("a").holders and kept.held
        assert isinstance(grant.lost.result(30), holdfast.Error)
        local.expire(grant)
        with pytest.raises(holdfast.LockLost):
            grant.release()


def test_a_holder_in_asyncio_knows_too(local):
    async def main():
        async with aio.connect(local.endpoints, timeout=60) as cell:
            session = await cell.session(3600)
            own = await cell.lock("a", ttl=3600).acquire()
            sessions = await session.lock("b").acquire()
            local.expire(own)
            assert not own.held and sessions.held
            local.expire(session)
            assert not sessions.held and not session.alive

    asyncio.run(main())


def test_a_holder_knows_also_if_client_toml_names_the_cell(local, tmp_path, monkeypatch):
    (tmp_path / "holdfast").mkdir()
    (tmp_path / "holdfast/client.toml").write_text(f'endpoints = ["{local.endpoints}"]')
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    with holdfast.connect(timeout=60) as cell:
        grant = cell.lock("a", ttl=3600).acquire()
        local.expire(grant)
        assert not grant.held


def test_expiring_a_grant_loses_the_grants_of_its_lease_and_no_others(local):
    with connect(local) as cell:
        lock = cell.shared_lock("a", ttl=3600)
        apart = cell.shared_lock("a", ttl=7200).acquire()
        grant, sibling = lock.acquire(), cell.lock("b", ttl=3600).acquire()
        local.expire(grant)
        assert not grant.held and not sibling.held and cell.verify("a", apart.token)
        with lock as again:
            local.expire(grant)
            assert again.held and apart.held


def test_expiring_a_session_renews_no_other(local):
    with connect(local) as cell, cell.lock("a"):
        manual = cell.session(3600, renew=False)
        deadline = manual.deadline
        local.expire(cell.session(3600))
        assert manual.deadline == deadline


def test_expire_leaves_the_clients_of_another_local_cell_alone(local):
    with LocalCell(1) as second, connect(local) as cell, connect(second) as apart:
        grant, twin = (each.lock("a", ttl=3600).acquire() for each in (cell, apart))
        deadline = twin.deadline
        with pytest.raises(holdfast.NotHeld, match="doesn't hold 'a'"):
            local.expire(twin)
        assert grant.held and grant.token == twin.token
        local.expire(grant)
        assert twin.deadline == deadline


def test_a_lock_delay_follows_an_expiry(local):
    with connect(local) as cell:
        session = cell.session(ttl=3600, lock_delay=60)
        session.lock("a").acquire()
        local.expire(session)
        info = cell.describe("a")
        assert not info.holders and info.delay_remaining > 0


@pytest.mark.parametrize("may_trace", [True, False])
@pytest.mark.filterwarnings("ignore:only this process")  # where the kernel refuses in any case
def test_dropped_connections_end_and_the_session_goes_on(local, monkeypatch, may_trace):
    def refuse(pid, fd):
        raise PermissionError("as in a container")

    with connect(local) as cell, socket.create_connection(address(local.endpoints), 30) as plain:
        grant = cell.session(ttl=3600).lock("a").acquire()
        with connect(local) as later:
            later.get("key")  # the node has accepted the earlier connections by now
        if may_trace:
            local.drop_connections(1)
        else:
            monkeypatch.setattr(_sockets, "_take", refuse)
            with pytest.warns(UserWarning, match="only this process"):
                local.drop_connections(1)
        with contextlib.suppress(ConnectionResetError):
            assert plain.recv(1) == b""
        assert cell.verify("a", grant.token) and grant.held


def test_wrong_calls_say_what_is_right(local):
    for nodes in (0, 8, "3"):
        with pytest.raises(holdfast.InvalidArgument, match="1 to 7 nodes"):
            LocalCell(nodes)
    with pytest.raises(holdfast.InvalidArgument, match="numbered from 1 to 1"):
        local.kill(0)
    with pytest.raises(holdfast.InvalidArgument):
        local.expire("no id")
    with pytest.raises(TypeError, match="a session, a grant or a lease's id, not bool"):
        local.expire(False)
    local.kill(1)
    with pytest.raises(holdfast.InvalidArgument, match=r"start\(1\) first"):
        local.pause(1)


def test_a_daemon_that_can_not_start_is_reported_with_its_log(tmp_path, monkeypatch):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    with LocalCell(1) as local:
        local.kill(1)
        next(tmp_path.glob("*/empty.toml")).write_text("nonsense = 1\n")
        with pytest.raises(holdfast.Unavailable, match="(?s)node 1 ended with status 78.*nonsense"):
            local.start(1)


def test_the_daemons_outlive_a_forked_child_and_not_a_killed_test(python, tmp_path):
    process = python(f"""
import os, sys, tempfile, holdfast.testing
tempfile.tempdir = {str(tmp_path)!r}
with holdfast.testing.LocalCell(1) as local:
    if os.fork() == 0:
        sys.exit()
    os.wait()
    pid = holdfast.connect(local.endpoints, timeout=60).status().nodes[0].pid
    local.pause(1)
    print(pid, flush=True)
    input()
""", stdin=subprocess.PIPE)
    pid = int(process.stdout.readline())
    assert runs(pid)
    process.send_signal(signal.SIGKILL)
    wait_for(lambda: not runs(pid) and not list(tmp_path.iterdir()), "the cell is gone", timeout=60)


USERS_TEST = """
from importlib import metadata
import holdfast

def test_metadata():
    assert metadata.version("holdfast") == holdfast.__version__
    assert "holdfast" in metadata.entry_points(group="tooz.backends").names

def test_one(holdfast_cell):
    assert [node.address for node in holdfast.connect(timeout=60).status().nodes] == [
        holdfast_cell.endpoints]

def test_three(holdfast_cell3):
    assert len(holdfast.connect(timeout=60).status().nodes) == 3
"""


@pytest.fixture(name="environment", params=["built", "installed"])
def fixture_environment(request, tmp_path):
    """Leads to the package and to nothing else: the daemon isn't on the PATH."""
    environment = {**os.environ, "PATH": "/usr/bin:/bin", "PYTHONPATH": str(PACKAGE)}
    if request.param == "installed":
        root = tmp_path / "root"
        subprocess.run(["meson", "install", "-C", PACKAGE.parents[1], "--no-rebuild", "--destdir",
                        root], capture_output=True, timeout=200, check=True)
        environment["PYTHONPATH"] = str(next(root.rglob("holdfast/__init__.py")).parents[1])
        environment["LD_LIBRARY_PATH"] = str(next(root.rglob("libholdfast.so")).parent)
    return environment


def test_pytest_finds_the_fixtures_by_the_packages_metadata(environment, tmp_path):
    (tmp_path / "test_users.py").write_text(USERS_TEST)
    done = subprocess.run([sys.executable, "-B", "-m", "pytest", "-q", "test_users.py"],
                          cwd=tmp_path, env=environment, capture_output=True, text=True,
                          timeout=200, check=False)
    assert "3 passed" in done.stdout, done
