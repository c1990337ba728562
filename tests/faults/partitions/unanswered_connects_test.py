"""Overlapping connects that nothing accepts: their descriptors, and their timing on a long link."""

import os
import subprocess
import sys
import time

import pytest

import network
from cell import Cell, binary, wait_for
from packet_delay import round_trip
from secured import holdfast

pytestmark = pytest.mark.needs("networks")

PORT = 7420
SERVER = """
import concurrent.futures, os, resource, holdfast

@holdfast.only_one("refresh")
def refresh():
    pass

resource.setrlimit(resource.RLIMIT_NOFILE, (1024, 1024))
most = 0
with concurrent.futures.ThreadPoolExecutor(50) as pool:
    calls = [pool.submit(refresh) for _ in range(50)]
    while concurrent.futures.wait(calls, 0.02).not_done:
        most = max(most, len(os.listdir("/proc/self/fd")))  # fails at the limit
assert all(isinstance(call.exception(), holdfast.Unavailable) for call in calls)
print(most)
"""


def test_an_outage_leaves_descriptors_for_a_program_with_50_clients(tmp_path, measured):
    with network.Network(1, 2, 3, "user") as net:
        net.isolate("user")
        hosts = tmp_path / "hosts"
        hosts.write_text("".join(f"{net.address(i)} locks.test\n" for i in (1, 2, 3)))
        most = subprocess.check_output(
            [*net.enter("user"), "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', hosts,
             sys.executable, "-c", SERVER], timeout=120,
            env={**os.environ, "RESOLV_MULTI": "on", "HOLDFAST_ENDPOINTS": f"locks.test:{PORT}",
                 "PYTHONPATH": str(binary("bindings/python/holdfast/__init__.py").parents[1])})
        measured(f"{int(most)} descriptors")


def add_service(net, address, routes):
    """NAT on the host "user", as in a Kubernetes Service. Its connections to `address` go to each
    of `routes` in turn, and it can't connect to the nodes directly."""
    targets = ", ".join(f"{i} : {to.replace(':', ' . ')}" for i, to in enumerate(routes))
    subprocess.run([*net.enter("user"), "nft", "-f", "-"], check=True, text=True, input=f"""
        add table ip service
        add chain ip service out {{ type nat hook output priority -100; }}
        add rule ip service out tcp dport != {PORT} drop
        add rule ip service out ip daddr {address} tcp dport {PORT} \
            dnat ip addr . port to numgen inc mod {len(routes)} map {{ {targets} }}
    """)
    return f"{address}:{PORT}"


@pytest.mark.needs("TUN devices")
def test_a_distant_holder_uses_the_only_reconnect_that_reaches_a_live_host():
    ttl = 20
    with (network.Network(1, 2, 3, "client", "service", "user") as net,
          Cell(network=net, args=["--election", "3s"]) as cell):
        cell.wait_caught_up()
        leader = cell.wait_leader()
        dying = leader % 3 + 1
        live, dead = cell.nodes[leader].address, cell.nodes[dying].address
        # The second reconnect is neither the oldest attempt nor the last.
        service = add_service(net, net.address("service"), [dead, dead, live] + [dead] * 50)
        with (round_trip(net, 0.7, "user", cell.nodes), net.inside("user"),
              holdfast.connect(service, timeout=20) as client):
            grant = client.lock("job", ttl=ttl).acquire(timeout=30)
            net.isolate(dying)
            until = time.monotonic() + ttl
            wait_for(lambda: not grant.held or time.monotonic() > until, "a TTL passes", 2 * ttl)
            assert grant.held
