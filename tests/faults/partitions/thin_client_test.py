"""A holder behind a thin link moves bulk: all of it arrives, and the lock stays held (G11).

A watch that catches up on such a link doesn't block the acquires of its client.
"""

import asyncio
import itertools
import os
import subprocess
import sys

import pytest

import network
from cell import HARNESS, Cell
from secured import Ca, SecuredCell, variables

pytestmark = pytest.mark.needs("networks")
THIN = ("tbf", "rate", "1mbit", "burst", "16kb", "latency", "50ms")
VALUE, VALUES, TTL = "x" * 60_000, 8, 4  # the values take the link as long as a lease lasts


async def write(cell):
    await cell.txn(then=[("put", f"copy/{i}", VALUE.encode()) for i in range(VALUES)])


async def read(cell):
    assert len(await cell.keys("bulk/")) == VALUES


async def hold_during(work):
    """The holder, in the client's namespace."""
    from holdfast import aio
    async with aio.connect(timeout=60) as cell, cell.session(ttl=TTL) as session:
        async with session.lock("job") as grant:
            await work(cell)
            assert grant.held


@pytest.mark.parametrize("work, mode, is_detour", [
    ("write", "off", False), ("read", "off", False), ("read", "required", True)])
def test_bulk_arrives_and_costs_no_lease(tmp_path, work, mode, is_detour):
    ca = Ca(tmp_path / "ca")
    with network.Network(1, 2, 3, "client") as net:
        files = ca.node(*map(net.address, (1, 2, 3)))
        with SecuredCell(ca, mode, files=files, network=net, args=["--election", "2s"]) as cell:
            for i in range(VALUES):
                assert cell.lockctl("key", "put", f"bulk/{i}", VALUE).returncode == 0
            if is_detour:
                net.refuse("client", cell.wait_leader())
            net.tc("add", "client", *THIN)
            subprocess.run([*net.enter("client"), "tc", "qdisc", "add", "dev", "eth0", "root",
                            *THIN], check=True)
            env = {**os.environ, **(variables(cell.admin) if cell.admin else {}),
                   "HOLDFAST_ENDPOINTS": cell.endpoints, "PYTHONPATH": str(HARNESS)}
            subprocess.run([*net.enter("client"), sys.executable, "-B", __file__, work], env=env,
                           timeout=90, check=True)


def test_an_acquire_does_not_wait_for_a_full_page_of_its_clients_watch() -> None:
    """Counts bytes instead of seconds. A full page has 512 KiB, and takes this link over 4 s."""
    import holdfast
    written = [(f"keys/{i}", b"x" * size) for i, size in enumerate([10] * 50 + [20_000] * 28)]
    with (network.Network(1, "client") as net, Cell(1, network=net) as cell, net.inside("client"),
          holdfast.connect(cell.endpoints, timeout=60) as client,
          client.session(ttl=60) as session):
        for key, value in written:
            client.put(key, value)
        net.tc("add", "client", *THIN)
        lock = session.lock("free")
        calls = itertools.cycle([lock.acquire, lock.release])
        seen: list[tuple[str, bytes]] = []
        with client.watch("keys/", from_revision=1) as watch:
            while len(seen) < len(written):
                next(calls)()
                arrived = 0
                while event := watch.next(0):
                    seen.append((event.name, event.value))
                    arrived += len(event.value)
                assert arrived < 480_000
        assert seen == written


if __name__ == "__main__":
    asyncio.run(hold_during({"write": write, "read": read}[sys.argv[1]]))
