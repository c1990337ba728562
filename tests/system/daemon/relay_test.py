"""How long a follower keeps the connections that it relays for a client, and how many."""

import contextlib
import socket
import subprocess

import pytest

from cell import Cell, binary, wait_for

pytestmark = pytest.mark.needs("ss")

MAX_CONNECTIONS = 16


class Relayed:
    """One client of a follower, driven through tests/harness/relay_client.cc."""

    def __init__(self, cell, process, relay):
        self.cell, self.process, self.relay = cell, process, relay
        self.leader = cell.wait_leader()
        self.other = next(i for i in cell.nodes if i not in (self.leader, relay))

    def say(self, *words):
        print(*words, file=self.process.stdin, flush=True)
        return self.process.stdout.readline().strip()

    def ask(self, member):
        return self.say("ask", self.cell.nodes[member].address)

    def works(self, *numbers):
        return [self.say("use", number) != "closed" for number in numbers]

    def dialled(self, member):
        """The number of connections that the relay has opened to that member."""
        listed = subprocess.check_output(
            ["ss", "-Htnp", "state", "established", "dst", self.cell.nodes[member].address],
            text=True)
        return listed.count(f"pid={self.cell.nodes[self.relay].process.pid},")

    def admits_another(self, stack):
        """Whether the relay serves one more client. That client then stays connected."""
        host, port = self.cell.nodes[self.relay].address.split(":")
        other = stack.enter_context(socket.create_connection((host, int(port))))
        with contextlib.suppress(OSError):
            other.sendall(b"GET /v1/openapi.json HTTP/1.1\r\nHost: localhost\r\n\r\n")
            if other.recv(4096).startswith(b"HTTP/1.1 200"):
                return True
            other.shutdown(socket.SHUT_WR)
            while other.recv(4096):  # until the relay has closed its side too
                pass
        return False

    def fill(self, stack):
        """Other clients take all free connections of the relay. Returns their number."""
        return next(n for n in range(MAX_CONNECTIONS) if not self.admits_another(stack))


@pytest.fixture(name="client")
def client_of_a_follower():
    with Cell(args=["--election", "3s", "--max-connections", str(MAX_CONNECTIONS)]) as cell:
        leader = cell.wait_leader()
        cell.wait_caught_up()
        relay = next(i for i in cell.nodes if i != leader)
        with subprocess.Popen([binary("tests/harness/relay_client"), cell.nodes[relay].address],
                              stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
            yield Relayed(cell, process, relay)


@pytest.mark.parametrize("dropped", [0, 1])
def test_a_connection_stays_open_until_the_client_drops_it(client, dropped):
    before = client.dialled(client.leader)
    both = [client.ask(client.leader), client.ask(client.leader)]
    assert client.works(*both) == [True, True]
    client.say("drop", both.pop(dropped))
    wait_for(lambda: client.dialled(client.leader) == before + 1, "one connection is closed")
    assert client.works(*both) == [True]


def test_at_the_bound_the_newest_connection_is_replaced(client):
    before = client.dialled(client.leader)
    numbers = [client.ask(client.leader) for _ in range(5)]
    assert client.works(*numbers) == [True, True, False, False, True]
    assert client.dialled(client.leader) == before + 3


def test_a_full_node_replaces_a_connection_but_never_the_leaders_for_another_member(client):
    to_leader, to_other = client.ask(client.leader), client.ask(client.other)
    with contextlib.ExitStack() as stack:
        client.fill(stack)
        second = client.ask(client.leader)
        assert client.works(to_leader, to_other, second) == [True, False, True]
        third = client.ask(client.leader)
        assert client.works(to_leader, second, third) == [True, False, True]
        assert "as many connections as it may have" in client.ask(client.other)
        assert client.works(to_leader, third) == [True, True]


def test_a_dropped_connection_frees_its_slot_for_another_client(client):
    number = client.ask(client.leader)
    with contextlib.ExitStack() as stack:
        client.fill(stack)
        client.say("drop", number)
        wait_for(lambda: client.admits_another(stack), "another client is served")


def test_broken_connections_free_their_slots_although_the_client_keeps_them(client):
    numbers = [client.ask(client.other) for _ in range(3)]
    with contextlib.ExitStack() as stack:
        client.fill(stack)
        client.cell.kill(client.other)
        for _ in numbers:
            wait_for(lambda: client.admits_another(stack), "another client is served")
        assert client.works(*numbers) == [False] * 3
