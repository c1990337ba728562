"""How a crowd of clients reaches a cell, and how its connections are counted."""

import contextlib
import pathlib
import re
import socket
import sys
from collections.abc import Callable, Iterator

from builds import CellOfBuild, leader_first
from own_network import connections_opened

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "ecosystem/packages"))
from balancers import balancer  # noqa: E402

STATS_PORT = 7199
Route = tuple[str, Callable[[], int]]  # the endpoints, and the clients' connections so far


@contextlib.contextmanager
def direct(cell: CellOfBuild) -> Iterator[Route]:
    yield leader_first(cell), connections_opened


@contextlib.contextmanager
def through_haproxy(cell: CellOfBuild) -> Iterator[Route]:
    """It passes TLS through, with the manual's settings. The kernel's count would include its
    health checks and its connections to the nodes."""
    host = cell.network.address("balancer")

    def accepted() -> int:
        with socket.create_connection((host, STATS_PORT), 30) as stats, stats.makefile() as reply:
            stats.sendall(b"show info\n")
            return int(re.findall(r"^CumConns: (\d+)", reply.read(), re.MULTILINE)[0])

    stats_socket = f"global\n  stats socket ipv4@{host}:{STATS_PORT}\n"
    with balancer("haproxy", cell, cell.directory, "tcp", stats_socket) as address:
        yield address, accepted
