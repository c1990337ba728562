"""A client whose endpoint is a host name gets past a frozen node at the name's first address."""

import subprocess
import sys

import pytest

import network
from cell import binary
from secured import Ca, SecuredCell, flags

pytestmark = pytest.mark.needs("networks")

PORT = 7420
FIRST_ADDRESS = "import socket; print(socket.getaddrinfo('locks.test', 0)[0][4][0])"


@pytest.mark.parametrize("mode", ["off", "required"])
def test_the_next_address_is_tried_after_a_timeout(tmp_path, mode):
    ca, hosts = Ca(tmp_path / "ca"), tmp_path / "hosts"
    with network.Network(1, 2, 3, "client") as net:
        # In this order, the first address is also the second in sorted order.
        nodes = {net.address(i): i for i in (2, 3, 1)}
        hosts.write_text("".join(f"{address} locks.test\n" for address in nodes))
        on_client = [*net.enter("client"), "env", "RESOLV_MULTI=on",
                     "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', hosts]
        first = subprocess.check_output([*on_client, sys.executable, "-c", FIRST_ADDRESS])
        frozen = nodes[first.decode().strip()]
        with SecuredCell(ca, mode, files=ca.node("locks.test", *nodes), network=net,
                         args=["--listen", f"0.0.0.0:{PORT}"]) as cell:
            cell.wait_caught_up()
            cell.pause(frozen)
            cell.wait_leader(other_than=frozen)
            lockctl = [*on_client, binary("bindings/cli/lockctl"), "--timeout", "20s",
                       "--endpoints", f"locks.test:{PORT}",
                       *(flags(cell.admin) if cell.admin else [])]
            # A status call doesn't search for the leader, so it reconnects by other means.
            with (subprocess.Popen([*lockctl, "key", "put", "a", "b"]) as write,
                  subprocess.Popen([*lockctl, "status"]) as status):
                assert (write.wait(), status.wait()) == (0, 0)
