"""Renewals through a follower that needs more than 3 s to get the leader's responses."""

import concurrent.futures

import pytest

from cell import Cell
from driver import LANGUAGES, Driver
from http_api import JSON, Api
from late_proxy import LateProxy

TTL_S = 15
DELAY_S = 1.7  # /v1/renew needs two responses from the leader


@pytest.fixture(name="route")
def fixture_route(stack):
    """(a follower's address, the proxy through which it forwards requests to the leader)"""
    cell = Cell(nodes=3, args=["--election", "3s"], start=False)
    proxies = {i: stack.enter_context(LateProxy(node.address)) for i, node in cell.nodes.items()}
    stack.enter_context(cell)
    for i, proxy in proxies.items():
        cell.nodes[i].listed = proxy.address
    for i, proxy in proxies.items():
        cell.start(i, args=["--advertise", proxy.address])
    cell.wait_caught_up()
    leader = cell.wait_leader()
    proxies[leader].spare_connections()
    return cell.nodes[leader % 3 + 1].address, proxies[leader]


def test_holders_keep_their_locks(commands, route, stack):
    follower, to_leader = route
    drivers = {language: stack.enter_context(Driver(commands(language)[0], follower))
               for language in LANGUAGES}
    grants = {language: driver.hold(language, ttl=TTL_S * 1000)
              for language, driver in drivers.items()}
    to_leader.delay_s = DELAY_S
    concurrent.futures.wait([grant.lost for grant in grants.values()], TTL_S)
    assert [language for language, grant in grants.items() if not grant.held()] == []


def test_only_a_client_that_asks_waits_longer(route):
    follower, to_leader = route
    session = Api(follower).open()
    to_leader.delay_s = 2 * DELAY_S  # the renewal of a single session needs only one
    requests = [(f"/v1/sessions/{session.id}/renew", {}), ("/v1/renew", {"sessions": [session.id]})]
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        calls = [pool.submit(Api(follower).once, "POST", *request, headers=JSON | more)
                 for more in ({}, {"Holdfast-Timeout-Ms": "30000"}) for request in requests]
    assert [call.result().status for call in calls] == [503, 503, 200, 200]
