"""The manual's HTTP load balancers preserve the nodes' browser protection."""

import pytest

from balancers import balancer
from http_api import Api
from outages_test import wait_ready
from watched_cell import WatchedCell


@pytest.fixture(scope="module", name="cell")
def fixture_cell():
    with WatchedCell(nodes=3, args=["--http-hosts", "listed.test"]) as cell:
        wait_ready(cell)
        yield cell


@pytest.mark.parametrize("kind", ["nginx", "haproxy"])
def test_the_nodes_check_the_host_and_origin_that_the_client_sent(cell, kind, tmp_path):
    with balancer(kind, cell, tmp_path) as address:
        api = Api(address)

        def read_as(host):
            return api.send("GET", "/v1/locks", headers={"Host": host})
        for host in address, "[::1]:7420", "balancer", "listed.test:7420":
            read_as(host).ok()
        for host in "other.test", "other.test:7420":
            assert read_as(host).status == 421
        origin = {"Origin": "http://other.test"}
        assert api.send("POST", "/v1/sessions", {}, headers=origin).status == 403
