"""Delays IP packets in a Network. Unlike a proxy, this also delays TCP's handshakes and ACKs."""

import contextlib
import subprocess
import sys
from collections.abc import Iterable, Iterator

from cell import ROOT
from network import Network


@contextlib.contextmanager
def round_trip(net: Network, seconds: float, host: int | str,
               others: Iterable[int | str]) -> Iterator[None]:
    """Sets the round-trip time between `host` and each of `others`, once per network."""
    command = [*net.enter("router"), sys.executable, ROOT / "tests/bench/delay_line.py",
               net.address(host), *(f"{net.address(other)}={seconds / 2}" for other in others)]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as line:
        try:
            assert line.stdout and line.stdout.readline()
            yield
        finally:
            line.kill()
