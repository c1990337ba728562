"""Host names and addresses as machines have them: several, silent, late, or on loopback only."""

import contextlib
import os
import socket
import subprocess
import sys
import time

import pytest

import network
from cell import Cell, binary, wait_for

pytestmark = pytest.mark.needs("networks")

UNREACHABLE = 69
# A look-up at the silent name server takes a minute. What doesn't wait for it takes far less.
RESOLVER = "nameserver {}\noptions timeout:30 attempts:2\n"
LONG_BEFORE_THE_RESOLVER = 20
OWN_FILES = """
for file in hosts resolv.conf nsswitch.conf; do mount --bind "$0/$file" "/etc/$file" || exit; done
exec "$@"
"""


class Machines(network.Network):
    """Each has an /etc/hosts of its own. The name server is the host "void", which is silent."""

    def __init__(self, directory):
        super().__init__(1, 2, 3, "client", "void")
        self.directory = directory
        for host in self.hosts:
            files = directory / str(host)
            files.mkdir()
            (files / "resolv.conf").write_text(RESOLVER.format(self.address("void")))
            (files / "nsswitch.conf").write_text("hosts: files dns\n")
            (files / "hosts").write_text("127.0.0.1 localhost\n::1 localhost\n")

    def enter(self, host):
        files = self.directory / str(host)
        own_files = ["sh", "-c", OWN_FILES, str(files)] if host in self.hosts else []
        return super().enter(host) + own_files

    def name(self, host, name, *addresses):
        """On this host the name means these addresses from now on."""
        with open(self.directory / str(host) / "hosts", "a", encoding="ascii") as hosts:
            hosts.writelines(f"{address} {name}\n" for address in addresses)

    def run(self, host, *command, **env):
        return subprocess.run([*self.enter(host), *map(str, command)], env={**os.environ, **env},
                              capture_output=True, text=True, timeout=100, check=False)


@pytest.fixture(name="machines")
def fixture_machines(tmp_path):
    with Machines(tmp_path) as machines:
        machines.isolate("void")
        yield machines


@contextlib.contextmanager
def named_cell(machines, nodes=3):
    """Not started yet. Node 1 is known as lock1, and so on."""
    with Cell(nodes=nodes, network=machines, start=False) as cell:
        for node in cell.nodes.values():
            node.address = f"lock{node.id}:{cell.first_port}"
        yield cell


@contextlib.contextmanager
def at_once():
    began = time.monotonic()
    yield
    assert time.monotonic() - began < LONG_BEFORE_THE_RESOLVER


def grants(cell, endpoints=None):
    done = cell.lockctl("--timeout", "15s", "run", "x", "--", "true", endpoints=endpoints)
    return done.returncode == 0


def test_machines_whose_own_names_mean_loopback_meet(machines):
    """Debian's installer writes "127.0.1.1 HOSTNAME" into /etc/hosts."""
    for host in (1, 2, 3, "client"):
        for i in (1, 2, 3):
            machines.name(host, f"lock{i}", "127.0.1.1" if i == host else machines.address(i))
    with named_cell(machines) as cell:
        cell.start()
        cell.wait_leader()
        assert grants(cell)
        assert cell.nodes[1].logged("listens on all interfaces")


def test_a_joiner_whose_own_name_means_loopback_says_so(machines):
    machines.name(1, "lock1", "127.0.1.1")
    with named_cell(machines, nodes=1) as cell:
        cell.nodes[1].joins = "127.0.0.1:7400"
        cell.start()
        cell.wait_logged(1, "lock1 means 127.0.1.1")


def test_an_address_is_kept_while_no_name_server_says_that_it_is_gone(machines):
    """With "dns files" a dead name server looks as if it didn't know the name."""
    files = machines.directory / "client"
    (files / "nsswitch.conf").write_text("hosts: dns files\n")
    (files / "resolv.conf").write_text("nameserver 127.0.0.53\n")  # nobody listens there
    machines.name("client", "lock1", machines.address(1))
    with Cell(nodes=1, network=machines) as cell:
        cell.wait_leader()
        endpoint = "lock1:" + cell.nodes[1].address.split(":")[1]
        command = [*machines.enter("client"), binary("bindings/cli/lockctl"), "--endpoints",
                   endpoint, "--timeout", "30s", "run", "x", "--ttl", "60s", "--", "cat"]
        with subprocess.Popen(command, stdin=subprocess.PIPE) as holder:
            wait_for(lambda: cell.lockctl("held", "x").returncode == 0, "the lock isn't taken")
            (files / "hosts").write_text("127.0.0.1 localhost\n")
            assert cell.stop(1) == 0
            cell.start(1)
            cell.wait_leader()
        assert holder.returncode == 0
        assert cell.lockctl("held", "x").returncode == 1, "its release never arrived"


def test_a_silent_first_address_cuts_nobody_off(machines):
    for host in (1, 2, 3, "client"):
        for i in (1, 2, 3):
            machines.name(host, f"lock{i}", machines.address("void"), machines.address(i))
    with named_cell(machines) as cell:
        cell.start()
        cell.wait_leader()
        assert grants(cell)


def test_names_without_an_answer_delay_no_other(machines):
    with Cell(nodes=1, network=machines) as cell:
        machines.name("client", "living", machines.address(1))
        port = cell.nodes[1].address.split(":")[1]
        dead = [f"dead{i}.test:{port}" for i in range(6)]
        assert grants(cell, ",".join([*dead, f"living:{port}"]))


def test_timeouts_and_signals_do_not_wait_for_a_silent_name_server(machines):
    with at_once():
        done = machines.run("client", binary("bindings/cli/lockctl"), "--timeout", "1s",
                            "--endpoints", "lock1.test:7441", "ls")
    assert done.returncode == UNREACHABLE, done
    program = "import holdfast; holdfast.connect('lock1.test:7441', timeout=1).locks()"
    with at_once():
        done = machines.run("client", sys.executable, "-c", program,
                            PYTHONPATH=str(binary("bindings/python")))
    assert "Unavailable" in done.stderr, done
    machines.name(1, "lock1", machines.address(1))
    with named_cell(machines) as cell:
        cell.start(1)
        cell.wait_logged(1, "founding the cell: waiting")
        assert cell.stop(1, timeout=LONG_BEFORE_THE_RESOLVER) == 0


def test_a_name_and_an_address_that_come_late_are_waited_for(machines):
    late = "10.84.0.1"
    (machines.directory / "1" / "nsswitch.conf").write_text("hosts: files\n")
    with named_cell(machines, nodes=1) as cell:
        cell.start()
        cell.wait_logged(1, "can't be looked up")
        machines.name(1, "lock1", late)
        cell.wait_logged(1, "Cannot assign requested address")
        assert machines.run(1, "ip", "address", "add", late, "dev", "lo").returncode == 0
        done = machines.run(1, binary("bindings/cli/lockctl"), "--timeout", "15s", "--endpoints",
                            cell.endpoints, "run", "x", "--", "true")
        assert done.returncode == 0, done


def has_ipv6():
    with contextlib.suppress(OSError), socket.socket(socket.AF_INET6) as probe:
        probe.bind(("::1", 0))
        return True
    return False


@pytest.mark.skipif(not has_ipv6(), reason="this machine has no IPv6")
@pytest.mark.parametrize("listen", ["localhost:7500", "0.0.0.0:7500,[::]:7500"])
def test_both_families_are_listened_on(machines, listen):
    with Cell(nodes=1, network=machines, args=["--listen", listen]):
        for endpoint in ("127.0.0.1:7500", "[::1]:7500"):
            done = machines.run(1, binary("bindings/cli/lockctl"), "--timeout", "15s",
                                "--endpoints", endpoint, "ls")
            assert done.returncode == 0, done
