"""Reads over HTTP at the followers of a cell with mTLS, whose round trips take 0.6 s."""

import concurrent.futures
import time

import pytest

import network
from cell import wait_for
from http_api import Api
from packet_delay import round_trip
from secured import Ca, SecuredCell

pytestmark = pytest.mark.needs("networks", "TUN devices")

KEY_READS = ["key?name=a", "keys"]
OTHER_READS = ["lock?name=a", "locks", "waits", "why?name=a", "leases", "policies", "events",
               "whoami", "status"]


@pytest.fixture(scope="module", name="ca")
def fixture_ca(tmp_path_factory):
    return Ca(tmp_path_factory.mktemp("ca"))


@pytest.fixture(scope="module", name="cell")
def fixture_cell(ca):
    with network.Network(1, 2, 3, "client") as net:
        files = ca.node(*map(net.address, (1, 2, 3)))
        with SecuredCell(ca, files=files, network=net) as cell, net.inside("client"):
            cell.change("key", "put", "a", "1")
            leader = cell.wait_leader()
            followers = cell.nodes.keys() - {leader}
            # The followers are near each other, so a sudden delay would make them elect a leader.
            for follower in followers:
                net.isolate(follower, *followers)
            with round_trip(net, 0.6, leader, followers):
                api = Api(cell.nodes[cell.follower()].address, cell.admin)
                wait_for(lambda: api.get("key", name="a").ok(), "the cell has settled")
                yield cell


def test_the_first_attempt_of_every_read_succeeds(cell, ca):
    """Each identity needs a new connection to the leader."""
    address, reads = cell.nodes[cell.follower()].address, KEY_READS + OTHER_READS
    apis = [Api(address, ca.client(f"reader{i}")) for i in range(len(reads))]
    with concurrent.futures.ThreadPoolExecutor(len(reads)) as pool:
        bodies = list(pool.map(lambda api, read: api.once("GET", "/v1/" + read).ok(), apis, reads))
    roles = {node["id"]: node["role"] for node in bodies[-1]["nodes"]}
    assert roles[cell.leader()] == "leader"


def test_later_reads_of_keys_do_not_starve_earlier_ones(cell):
    api, reads = Api(cell.nodes[cell.follower()].address, cell.admin), []
    with concurrent.futures.ThreadPoolExecutor(80) as pool:
        for read in KEY_READS * 40:  # for longer than a node retries a read
            reads.append(pool.submit(api.once, "GET", "/v1/" + read))
            time.sleep(0.05)
    assert {each.result().status for each in reads} == {200}


def test_lockctl_sql_reads_at_a_follower(cell):
    follower = cell.nodes[cell.follower()].address
    done = cell.lockctl("sql", "SELECT key FROM keys", endpoints=follower)
    assert done.returncode == 0, done.stderr
