"""The clients of `./dev bench --faults`: fault_clients.py ENDPOINTS HOLDERS LOAD

Each holder has its own connections, and a lock under a lease of 10 s. The last one is also the busy
client: it takes and releases other locks, and runs LOAD beside that.

Prints "ready", and gets busy at a line of input. Then it prints "grant" for each grant, "lost" for
each lost lock, and "done N" for N keys of the load. peers/etcd/faults/main.go does the same.
"""

import asyncio
import contextlib
import itertools
import sys
from collections.abc import Awaitable, Callable
from typing import Literal

import holdfast
from holdfast import aio

TIMEOUT_S = 30  # of the busy client's requests
PAUSE_S = 0.05
BATCH, BATCHES = 100, 12  # of keys with 1 kB each
PUTS, PUT_BYTES = 250, 60_000


class BusyClient:
    def __init__(self, endpoints: list[str]) -> None:
        self.endpoints = endpoints
        self.cell = aio.connect(endpoints, timeout=TIMEOUT_S)
        self.names = (f"busy/{number}" for number in itertools.count())
        self.batches = self.deleted = 0

    async def add_keys(self) -> None:
        await self.cell.txn(then=[("put", f"keys/{self.batches}/{i}", b"x" * 1000)
                                  for i in range(BATCH)])
        self.batches += 1

    async def prepare(self, load: str) -> None:
        while load in ("list", "watch") and self.batches < BATCHES:
            await self.add_keys()
        # The first refusals pass, when the node has trimmed its log.
        refusals = 0
        while load == "delete" and refusals < 3 / PAUSE_S:
            try:
                await self.add_keys()
                refusals = 0
            except holdfast.Error:
                refusals += 1
                await asyncio.sleep(PAUSE_S)

    async def pair(self, session: aio.Session) -> None:
        grant = await session.lock(next(self.names)).acquire()
        assert grant
        print("grant")
        await grant.release()

    async def pairs(self, session: aio.Session) -> None:
        async def one() -> None:
            nonlocal session
            if not session.alive:
                session = await self.cell.session()
            await self.pair(session)
        await repeat(one)

    # -- the loads ---------------------------------------------------------------------------------

    async def connect(self) -> None:
        async with aio.connect(self.endpoints, timeout=TIMEOUT_S) as cell:
            await self.pair(await cell.session())

    async def list(self) -> None:
        print("done", len(await self.cell.keys("keys/")))

    async def watch(self) -> None:
        async with self.cell.watch("keys/", from_revision=1) as events:
            for _ in range(BATCH * BATCHES):
                await events.next()
                print("done 1")

    async def put(self) -> None:
        async def one(number: int) -> None:
            with contextlib.suppress(holdfast.Error):
                await self.cell.put(f"keys/{number}", b"x" * PUT_BYTES)
                print("done 1")
        await asyncio.gather(*map(one, range(PUTS)))

    async def delete(self) -> None:
        while self.deleted < self.batches:
            await self.cell.txn(then=[("delete", f"keys/{self.deleted}/{i}") for i in range(BATCH)])
            self.deleted += 1
            print("done", BATCH)


async def repeat(step: Callable[[], Awaitable[None]]) -> None:
    while True:
        with contextlib.suppress(holdfast.Error):
            await step()
        await asyncio.sleep(PAUSE_S)


async def report_loss(grant: aio.Grant | Literal[False]) -> None:
    while grant and grant.held:
        await asyncio.sleep(PAUSE_S)
    print("lost")


async def main(endpoints: list[str], holders: int, load: str) -> None:
    busy = BusyClient(endpoints)
    cells = [*(aio.connect(endpoints) for _ in range(holders - 1)), busy.cell]
    sessions = [await cell.session() for cell in cells]
    grants = [await session.lock(f"held/{i}").acquire() for i, session in enumerate(sessions)]
    await busy.prepare(load)
    print("ready")
    await asyncio.to_thread(sys.stdin.readline)
    work = [report_loss(grant) for grant in grants]
    if load != "connect":
        work.append(busy.pairs(sessions[-1]))
    if load != "none":
        work.append(repeat(getattr(busy, load)))
    await asyncio.gather(*work)


if __name__ == "__main__":
    asyncio.run(main(sys.argv[1].split(","), int(sys.argv[2]), sys.argv[3]))
