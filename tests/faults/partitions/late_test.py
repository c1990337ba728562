"""A connection to a living leader suddenly answers late, or dies without a word (G11)."""

import contextlib
import os
import subprocess
import time

import pytest

from cell import Cell, wait_for
from late_proxy import LateProxy
from secured import Ca, SecuredCell, holdfast

TTL = 10


@pytest.fixture(name="proxy")
def node_behind_a_proxy():
    with Cell(nodes=1, start=False) as cell, LateProxy(cell.nodes[1].address) as proxy:
        cell.nodes[1].listed = proxy.address
        cell.start(1, args=["--advertise", proxy.address])
        cell.wait_leader()
        yield proxy


def hold_for(grant, seconds):
    until = time.monotonic() + seconds
    wait_for(lambda: not grant.held or time.monotonic() > until, "the time is over", 2 * seconds)


def test_a_holder_keeps_its_lock_when_answers_begin_to_take_four_seconds(proxy):
    with holdfast.connect(proxy.address, timeout=30) as client:
        grant = client.lock("job", ttl=TTL).acquire()
        proxy.delay_s = 4
        hold_for(grant, 2 * TTL)
        assert grant.held
        assert proxy.accepted > 1  # it has dialled anew, in vain


def test_a_dead_connection_costs_no_lock_and_no_release(proxy):
    """The second reconnect can take half a fresh lease plus a ping, which is over 5 s."""
    with holdfast.connect(proxy.address, timeout=0.8 * TTL) as client:
        grant = client.lock("job", ttl=TTL).acquire()
        proxy.forget_connections()
        hold_for(grant, TTL)
        assert grant.held
        earlier = grant.deadline
        wait_for(lambda: grant.deadline > earlier + 1, "the next renewal")
        proxy.forget_connections()
        grant.release()
        assert not client.describe("job").holders


@pytest.mark.parametrize("delay_s", [2, 5])
def test_a_relayed_holder_keeps_its_lock_when_the_leader_responds_late(tmp_path, delay_s):
    """In a cell with TLS, the user of a unix socket reaches the leader only through that node."""
    cell = SecuredCell(Ca(tmp_path), args=["--election", "3s"])
    with contextlib.ExitStack() as stack:
        proxies = {i: stack.enter_context(LateProxy(cell.nodes[i].address)) for i in cell.nodes}
        for i, proxy in proxies.items():
            cell.nodes[i].listed = proxy.address
            cell.more_args[i] = ["--advertise", proxy.address]
        stack.enter_context(cell)
        cell.wait_caught_up()
        to_leader = proxies[cell.wait_leader()]
        to_leader.spare_connections()
        with holdfast.connect(cell.socket(cell.follower()), timeout=30) as client:
            grant = client.lock("job", ttl=TTL).acquire()
            accepted, to_leader.delay_s = to_leader.accepted, delay_s
            hold_for(grant, 2 * TTL)
            assert grant.held
            assert to_leader.accepted > accepted  # the relay was asked for a new connection


@pytest.mark.needs("ss")
def test_a_holder_connects_to_a_restarted_follower_before_it_needs_that_node():
    with Cell(nodes=3, args=["--election", "5s"]) as cell:
        leader = cell.wait_leader()
        follower = next(i for i in cell.nodes if i != leader)
        with holdfast.connect(cell.endpoints) as client, client.lock("job", ttl=TTL):
            cell.kill(follower)
            cell.start(follower)
            sockets = ["ss", "-Htnp", "state", "established", "dst", cell.nodes[follower].address]
            wait_for(lambda: f"pid={os.getpid()}," in subprocess.check_output(sockets, text=True),
                     "the client is connected")
