"""A client has a different identity on each kind of endpoint, and a session belongs to only one."""

import pytest

from cell import wait_for
from gateway import Gateway
from http_api import Api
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


@pytest.mark.parametrize("kind", ["socket", "plaintext"])
def test_free_and_contended_locks_work_with_a_follower_before_the_tls_endpoints(
        start, cell, files, name, stack, kind):
    follower = cell.follower()
    api, first = Api(cell.nodes[follower].address, cell.admin), cell.socket(follower)
    if kind == "plaintext":  # a sidecar with its own certificate
        sidecar = stack.enter_context(Gateway(api.address, True, tls=(None, api.context)))
        sidecar.leaders = {node.address: node.address for node in cell.nodes.values()}
        first = f"http://{sidecar.address}"
    # With repeats, an attempt that is overdue on a busy machine doesn't cause a failover to TLS.
    client = start(",".join([first] * 4 + [cell.endpoints]), files)
    for _ in range(10):
        holder = client.hold(name, ttl=TTL_MS)
        waiter = client.lock(name, ttl=TTL_MS)
        wait_for(lambda waiter=waiter: waiter.is_over or api.get("lock", name=name).ok()["waiters"],
                 "it is queued")
        holder.release().ok()
        waiter.ok()
        waiter.release().ok()
