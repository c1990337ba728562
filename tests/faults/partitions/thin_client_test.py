"""A holder behind a thin link moves bulk: all of it arrives, and the lock stays held (G11)."""

import asyncio
import os
import subprocess
import sys

import pytest

import network
from cell import HARNESS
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


if __name__ == "__main__":
    asyncio.run(hold_during({"write": write, "read": read}[sys.argv[1]]))
