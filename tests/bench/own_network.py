"""A network namespace for a cell and its clients, in which the kernel counts their connections."""

import contextlib
import ctypes
import pathlib
import subprocess
import sys
from collections.abc import Iterator

CLONE_NEWNET = 0x40000000
PORT_RANGE = pathlib.Path("/proc/sys/net/ipv4/ip_local_port_range")


@contextlib.contextmanager
def own_network() -> Iterator[None]:
    """Moves the calling thread, and so the processes that it starts, to a new loopback device."""
    libc = ctypes.CDLL(None)
    with open("/proc/thread-self/ns/net", "rb") as previous:
        if libc.unshare(CLONE_NEWNET) != 0:
            print("bench: can't create a network namespace, which needs root, so the connections "
                  "of other programs count too", file=sys.stderr)
            yield
            return
        try:
            subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
            with contextlib.suppress(OSError):  # /proc/sys is read-only in many containers
                PORT_RANGE.write_text("10000 65535", encoding="ascii")  # the clients share them
            yield
        finally:
            libc.setns(previous.fileno(), CLONE_NEWNET)


def connections_opened() -> int:
    """The TCP connections so far, including those to a paused process, but not refused ones."""
    lines = pathlib.Path("/proc/thread-self/net/snmp").read_text(encoding="ascii").splitlines()
    tcp = dict(zip(*(line.split() for line in lines if line.startswith("Tcp:")), strict=True))
    return int(tcp["ActiveOpens"]) - int(tcp["AttemptFails"])
