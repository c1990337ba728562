"""A client has a different identity on each kind of endpoint, and a session belongs to only one."""

import pytest

from cell import wait_for
from http_api import Api
from locks_test import holders
from secured import Ca, SecuredCell, variables

TTL_MS = 600_000


@pytest.fixture(scope="module", name="ca")
def fixture_ca(tmp_path_factory):
    return Ca(tmp_path_factory.mktemp("ca"))


@pytest.fixture(scope="module", name="cell")
def fixture_cell(ca):
    with SecuredCell(ca, args=["--election", "3s"]) as cell:
        cell.change("acl", "set", "admin", "", "admin")
        cell.change("acl", "set", "*", "", "use")
        wait_for(lambda: cell.lockctl("acl", "enable").returncode == 0, "the rules are enabled")
        yield cell


@pytest.fixture(scope="module", name="files")
def fixture_files(ca):
    return variables(ca.client("app"))


@pytest.fixture(name="api")
def fixture_api(cell):
    return Api(cell.nodes[cell.wait_leader()].address, cell.admin)


def identity_of_holder(api, name):
    (holder,) = holders(api, name)
    return holder["owner"].get("name", "")


def test_a_client_with_a_certificate_ignores_a_socket_among_tcp_endpoints(
        start, cell, api, files, name):
    start(f"{cell.socket(1)},{cell.endpoints}", files).hold(name, ttl=TTL_MS)
    assert identity_of_holder(api, name) == "app"


@pytest.mark.parametrize("language", ["go", "node"])
def test_a_client_with_a_certificate_uses_sockets_if_it_has_no_other_address(
        start, cell, api, files, name):
    item = "cell:" + api.get("status").ok()["cell"]
    start(f"{cell.socket(1)},{cell.socket(2)},{item}", files).hold(name, ttl=TTL_MS)
    assert identity_of_holder(api, name).startswith("unix:")


@pytest.mark.parametrize("language", ["go", "node"])
def test_a_client_with_only_a_ca_stays_at_a_followers_socket(start, cell, api, ca, name):
    # With repeats, an attempt that is overdue on a busy machine doesn't cause a failover to TLS.
    client = start(",".join([cell.socket(cell.follower())] * 4 + [cell.endpoints]),
                   {"HOLDFAST_CACERT": ca.file})
    for _ in range(10):
        holder = client.hold(name, ttl=TTL_MS)
        assert identity_of_holder(api, name).startswith("unix:")
        waiter = client.lock(name, ttl=TTL_MS)
        wait_for(lambda waiter=waiter: waiter.is_over or api.get("lock", name=name).ok()["waiters"],
                 "it is queued")
        holder.release().ok()
        waiter.ok()
        waiter.release().ok()


def test_a_holder_with_a_certificate_keeps_its_lock_when_the_node_of_its_socket_dies(
        start, cell, api, files, name, stack):
    local = cell.follower()
    grant = start(f"{cell.socket(local)},{cell.endpoints}", files).hold(name, ttl=TTL_MS)
    cell.kill(local)
    stack.callback(cell.wait_caught_up)
    stack.callback(cell.start, local)
    grant.release().ok()
    assert not holders(api, name)
