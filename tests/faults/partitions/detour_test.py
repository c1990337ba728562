"""Clients lose the leader, and so do some followers. The other followers pass calls on (G11)."""

import pytest

import network
from cell import Cell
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
