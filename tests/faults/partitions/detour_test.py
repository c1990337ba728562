"""Clients lose the leader, and so do some followers. The other followers pass calls on (G11)."""

import contextlib
import os
import subprocess

import pytest

import network
from cell import Cell, binary, wait_for
from secured import holdfast

pytestmark = pytest.mark.needs("networks")


@pytest.mark.parametrize("nodes, fault", [(3, "isolate"), (5, "isolate"), (5, "refuse")])
def test_a_holder_finds_a_follower_that_reaches_the_leader(nodes, fault):
    with (network.Network(*range(1, nodes + 1), "client") as net,
          Cell(nodes=nodes, network=net, args=["--election", "2s"]) as cell):
        leader = cell.wait_leader()
        cell.wait_caught_up()
        cut_off = [i for i in cell.nodes if i != leader][-(nodes // 2):]
        with (net.inside("client"), holdfast.connect(cell.endpoints, timeout=30) as holder,
              holder.lock("job") as grant):
            for host in (*cut_off, "client"):
                getattr(net, fault)(leader, host)
            holder.put("state", b"1", guard=grant)
            with holdfast.connect(cell.endpoints) as new:
                assert not new.lock("job").try_acquire()
            assert grant.held


def test_a_job_that_must_stop_soon_wastes_no_time_on_a_dead_connection_to_the_new_leader(tmp_path):
    """The lease has time for a renewal on that connection, but the job doesn't. Whether so short a
    deadline is met depends on the machine's speed, so this checks the order of the steps."""
    with (network.Network(1, 2, 3, "client", "without2", "without3") as net,
          Cell(network=net) as cell, contextlib.ExitStack() as jobs):
        cell.wait_caught_up()
        cell.change("leader", "transfer", 1)
        logs = {i: tmp_path / f"{i}.log" for i in (2, 3)}
        for i, log in logs.items():
            job = jobs.enter_context(subprocess.Popen(
                [*net.enter(f"without{i}"), binary("bindings/cli/lockctl"),
                 "--endpoints", cell.endpoints, "run", "--ttl", "6s", "--kill-grace", "3s",
                 "--ride-out", "1m", f"job-{i}", "--", "sh", "-c", "echo && exec sleep 60"],
                env={**os.environ, "HOLDFAST_LOG": "debug"}, stdout=subprocess.PIPE,
                stderr=jobs.enter_context(log.open("w"))))
            jobs.callback(job.kill)
            assert job.stdout.readline()
        for i in logs:
            net.isolate(f"without{i}", i)
        cell.kill(1)
        leader = cell.wait_leader()
        changed = f"the leader has changed from node 1 to node {leader}"
        wait_for(lambda: changed in logs[leader].read_text(), "the job finds the leader")
        before = logs[leader].read_text().partition(changed)[0]
        assert f"connected to {cell.nodes[leader].address} through another node" in before
