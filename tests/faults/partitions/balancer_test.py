"""Behind a real TCP load balancer, default leases survive one dead host or frozen node (G11)."""

import contextlib
import socket
import subprocess
import time

import pytest

import network
from cell import ROOT, Cell, wait_for
from pages import blocks_of
from secured import Ca, SecuredCell, holdfast

pytestmark = pytest.mark.needs("networks")

TTL = 10
LONG_POLL = 2
HOLDERS = 12
PORT = 7420
TOOLS = ROOT / "build/tools/usr"  # ./dev test unpacks the balancers there


def command_of(kind, cell, directory, first_routes):
    """The balancer, with the settings that the manual shows. nginx routes its first connections to
    the nodes in `first_routes`."""
    (settings,) = blocks_of("docs/clients.md", kind)
    servers = "".join(f"server lock{i}:7420;" for i in first_routes)
    settings = settings.replace("upstream holdfast {", "upstream holdfast {" + servers)
    for i, node in cell.nodes.items():
        health_port = cell.http_address(i).rpartition(":")[2]
        settings = settings.replace(f"lock{i}:7420 check port 7430",
                                    f"{node.address} check port {health_port}")
        settings = settings.replace(f"lock{i}:7420", node.address)
    file = directory / f"{kind}.conf"
    if kind == "haproxy":
        file.write_text(settings)
        return [TOOLS / "sbin/haproxy", "-db", "-f", file]
    file.write_text(f"load_module {TOOLS}/lib/nginx/modules/ngx_stream_module.so; daemon off; "
                    f"master_process off; pid {file}.pid; events {{}} {settings}")
    return [TOOLS / "sbin/nginx", "-e", f"{file}.log", "-c", file]


@contextlib.contextmanager
def behind_balancer(kind, mode, directory, first_routes=()):
    """Gives the network, the cell, and a function that connects a new client. The calling thread
    is on the host "user", which reaches nothing but the balancer."""
    ca = Ca(directory / "ca")
    with (network.Network(1, 2, 3, "client", "balancer", "user") as net,
          SecuredCell(ca, mode, files=ca.node(*map(net.address, (1, 2, 3, "balancer"))),
                      network=net) as cell):
        cell.wait_caught_up()
        net.isolate("user", *cell.nodes)
        address = net.address("balancer")

        def listens():
            with contextlib.suppress(OSError), socket.create_connection((address, PORT), 1):
                return True

        command = command_of(kind, cell, directory, first_routes)
        with (subprocess.Popen([*net.enter("balancer"), *command]) as lb,
              net.inside("user"), contextlib.ExitStack() as clients):
            clients.callback(lb.kill)
            wait_for(listens, f"{kind} listens")
            yield net, cell, lambda: clients.enter_context(
                holdfast.connect(f"{address}:{PORT}", tls=cell.admin))


def held_after_a_ttl(grants):
    until = time.monotonic() + 1.2 * TTL
    wait_for(lambda: time.monotonic() > until or not all(grant.held for grant in grants),
             "a TTL has passed", 3 * TTL, interval=0.1)
    return [grant.held for grant in grants]


@pytest.mark.parametrize("dying", ["follower", "leader"])
@pytest.mark.parametrize("mode", ["off", "required"])
@pytest.mark.parametrize("kind", ["nginx", "haproxy"])
def test_holders_survive_the_death_of_a_host(tmp_path, kind, mode, dying):
    with behind_balancer(kind, mode, tmp_path) as (net, cell, connect):
        # A client that connects through a follower takes a quarter of a second longer. That spreads
        # the renewals, so the death meets some holder at its worst moment.
        grants = [connect().lock(f"job-{i}", ttl=TTL).acquire(timeout=30) for i in range(HOLDERS)]
        net.isolate(cell.follower() if dying == "follower" else cell.wait_leader())
        assert held_after_a_ttl(grants) == [True] * HOLDERS


@pytest.mark.parametrize("mode, leader", [("off", 1), ("required", 3)])
def test_a_holder_survives_reconnects_that_are_routed_to_a_frozen_node(tmp_path, mode, leader):
    # Node 3 gets the check that nginx listens, the holder's connection, and two reconnects.
    with behind_balancer("nginx", mode, tmp_path, first_routes=[3] * 4) as (_, cell, connect):
        cell.change("leader", "transfer", leader)
        grant = connect().lock("job", ttl=TTL).acquire(timeout=30)
        cell.pause(3)
        assert held_after_a_ttl([grant]) == [True]


def test_a_holder_survives_connects_that_are_forwarded_to_a_dead_host():
    with (network.Network(1, 2, 3, "client", "service", "user") as net,
          Cell(network=net) as cell):
        cell.wait_caught_up()
        leader = cell.wait_leader()
        dead = leader % 3 + 1
        service = net.address("service")
        # NAT, as in a Kubernetes Service. The holder's connection and three reconnects go to the
        # host that dies.
        first, later = (cell.nodes[i].address.replace(":", " . ") for i in (dead, leader))
        net.nft(f"""
            add chain ip faults service {{ type nat hook prerouting priority dstnat; }}
            add rule ip faults service ip saddr {net.address("user")} ip daddr != {service} drop
            add rule ip faults service ip daddr {service} tcp dport {PORT} \
                dnat ip addr . port to numgen inc mod 100 map {{ 0-3 : {first}, 4-99 : {later} }}
        """)
        with net.inside("user"), holdfast.connect(f"{service}:{PORT}") as client:
            grant = client.lock("job", ttl=TTL).acquire(timeout=30)
            # Only the replies are dropped. If the router dropped a SYN, it would forget the
            # connection, and choose another node for the retransmission.
            net.cut(dead, "user")
            cell.pause(dead)
            assert held_after_a_ttl([grant]) == [True]


def test_a_release_succeeds_when_the_host_of_its_relay_has_died(tmp_path):
    with behind_balancer("haproxy", "off", tmp_path) as (net, cell, connect):
        # The balancer takes turns, so each node has one of these clients.
        grants = [connect().lock(f"job-{i}", ttl=60).acquire(timeout=30) for i in cell.nodes]
        time.sleep(LONG_POLL + 1)  # a poll left from the first search would cause a ping anyway
        net.isolate(cell.follower())
        for grant in grants:
            grant.release()
        assert not any(connect().describe(f"job-{i}").holders for i in cell.nodes)


@pytest.mark.parametrize("kind, mode, cut_off", [
    ("nginx", "off", "follower"), ("nginx", "required", "leader"),
    ("haproxy", "required", "follower"), ("haproxy", "off", "leader")])
def test_holders_leave_a_node_that_is_cut_off_from_its_peers(tmp_path, kind, mode, cut_off):
    with behind_balancer(kind, mode, tmp_path) as (net, cell, connect):
        # The balancer takes turns, so each node has one of these clients.
        grants = [connect().lock(f"job-{i}", ttl=TTL).acquire(timeout=30) for i in cell.nodes]
        node = cell.follower() if cut_off == "follower" else cell.wait_leader()
        net.isolate(node, *(i for i in cell.nodes if i != node))
        assert held_after_a_ttl(grants) == [True] * len(grants)


def test_new_clients_leave_a_node_that_waits_to_join(tmp_path):
    with behind_balancer("nginx", "off", tmp_path) as (_, cell, connect):
        cell.change("leader", "transfer", 1)
        cell.kill(3)
        cell.join(4, address=cell.nodes[3].address, host=3)
        cell.wait_logged(4, "serving HTTP")
        for i in range(3):  # one turn of the balancer
            assert connect().lock(f"job-{i}").try_acquire()


# One handshake replaces a lost connection. With a long TTL, the probes follow after at least 1, 3,
# 7 and 15 s. With the default, up to eight fit before the deadline.
@pytest.mark.parametrize("ttl, most", [(60, 5), (TTL, 9)])
def test_a_real_outage_costs_few_handshakes(tmp_path, measured, ttl, most):
    outage_s = 16
    with behind_balancer("nginx", "required", tmp_path) as (net, cell, connect):
        def handshakes():
            with net.inside("client"):
                return cell.value(3, "tls_handshakes_total", result="done")

        cell.change("leader", "transfer", 1)
        grants = [connect().lock(f"job-{i}", ttl=ttl).acquire(timeout=30) for i in range(HOLDERS)]
        before = handshakes()
        cell.kill(1)
        cell.kill(2)
        time.sleep(outage_s)
        each = (handshakes() - before) / HOLDERS
        measured(f"{each:.1f} handshakes per client in {outage_s} s")
        assert 1 <= each <= most
        assert [grant.held for grant in grants] == [ttl > outage_s] * HOLDERS
        cell.start(1, 2)  # so that the clients can close their leases
