"""A follower replaces its connection for HTTP requests if that is dropped, but not if it's slow."""

import concurrent.futures
import os
import subprocess

import pytest

import network
from cell import Cell, wait_for
from driver import LANGUAGES, Driver
from http_api import Api
from packet_delay import round_trip

pytestmark = pytest.mark.needs("networks", "ss")

IS_LONG = bool(os.environ.get("HOLDFAST_LONG"))


class Forwarding:
    """Go, Node and Java clients whose only endpoint is a follower."""

    def __init__(self, commands, stack, election, ttl_s, sysctl=None):
        programs = {language: commands(language)[0] for language in LANGUAGES}
        self.net = stack.enter_context(network.Network(1, 2, 3, "client"))
        if sysctl:
            for i in 1, 2, 3:
                subprocess.run([*self.net.enter(i), "sysctl", "-qw", sysctl], check=True)
        self.cell = stack.enter_context(Cell(network=self.net, args=["--election", election]))
        self.leader = self.cell.wait_leader(timeout=90)
        self.cell.wait_caught_up(60)
        self.follower = self.leader % 3 + 1
        self.peer_links = wait_for(self.all_ports, "the follower has connected to the leader")

        stack.enter_context(self.net.inside("client"))
        self.api = Api(self.cell.nodes[self.leader].address)
        self.ttl_ms = ttl_s * 1000
        endpoint = self.cell.nodes[self.follower].address
        self.drivers = {language: stack.enter_context(Driver(program, endpoint))
                        for language, program in programs.items()}
        self.grants = {language: driver.hold(language, ttl=self.ttl_ms)
                       for language, driver in self.drivers.items()}

    def all_ports(self):
        sockets = subprocess.check_output(
            [*self.net.enter(self.follower), "ss", "-Htn", "state", "established", "dst",
             self.cell.nodes[self.leader].address], text=True)
        return {line.split()[2].rpartition(":")[2] for line in sockets.splitlines()}

    def port(self):
        [port] = self.all_ports() - self.peer_links
        return port

    def add_waiters(self):
        self.api.open().hold("queue")
        for count, driver in enumerate(self.drivers.values(), 1):
            driver.lock("queue", ttl=self.ttl_ms)
            self.api.wait_waiters("queue", count)
        self.api.open().queue("queue")
        return self.waiters()

    def waiters(self):
        return [each["lease"] for each in self.api.get("lock", name="queue").ok()["waiters"]]

    def lost_within(self, seconds):
        concurrent.futures.wait([grant.lost for grant in self.grants.values()], seconds)
        return [language for language, grant in self.grants.items() if not grant.held()]


def test_holders_and_waiters_survive_a_silently_dropped_connection(commands, stack):
    scene = Forwarding(commands, stack, election="2s", ttl_s=10)
    waiters, port = scene.add_waiters(), scene.port()
    for end in "sport", "dport":
        scene.net.nft(f"add rule ip faults loss tcp {end} {port} drop")
    assert scene.lost_within(13) == []
    assert scene.port() != port
    assert scene.waiters() == waiters


@pytest.mark.needs("TUN devices")
@pytest.mark.skipif(not IS_LONG, reason="takes over a minute: run it with --long")
def test_the_connection_stays_when_packets_are_suddenly_delayed(commands, stack):
    scene = Forwarding(commands, stack, election="8s", ttl_s=60)
    port, followers = scene.port(), scene.cell.nodes.keys() - {scene.leader}
    with round_trip(scene.net, 3, scene.leader, followers):
        assert scene.lost_within(90) == []
        assert scene.port() == port


def test_the_connection_stays_while_the_leader_has_stopped_reading(commands, stack):
    small_windows = "net.ipv4.tcp_rmem=4096 16384 16384"  # which the renewals below can fill
    scene = Forwarding(commands, stack, election="20s", ttl_s=60, sysctl=small_windows)
    waiters, port = scene.add_waiters(), scene.port()
    follower = scene.cell.nodes[scene.follower].address
    renewals = [{"sessions": [scene.api.open().id] * 1000} for _ in range(40)]
    with concurrent.futures.ThreadPoolExecutor(len(renewals)) as pool:
        scene.cell.pause(scene.leader)
        for body in renewals:
            pool.submit(Api(follower, is_checked=False).once, "POST", "/v1/renew", body)
        assert scene.lost_within(10) == []
        assert port in scene.all_ports()
        scene.cell.resume(scene.leader)
    assert scene.lost_within(60 if IS_LONG else 1) == []
    assert scene.waiters() == waiters
