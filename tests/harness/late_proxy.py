"""A TCP forwarder whose answers can be made late, and whose connections can die without a word."""

import asyncio
import contextlib
import socket
import threading

from cell import own_address


class LateProxy:
    """Listens at `address` and forwards to `target`, both HOST:PORT. A context manager."""

    def __init__(self, target: str) -> None:
        self.delay_s = 0.0  # of what the target sends from now on; it may only grow
        self.accepted = 0
        self._spared = 0  # so many of the first connections are never late or dead
        self._dead = 0  # so many of the first connections carry nothing
        self._target = target.rsplit(":", 1)
        self._listener = socket.create_server((own_address(), 0))
        self.address = f"{own_address()}:{self._listener.getsockname()[1]}"
        self._loop = asyncio.new_event_loop()
        self._ends = asyncio.Event()
        self._connections: set[asyncio.Task] = set()
        self._thread = threading.Thread(target=self._loop.run_until_complete, args=[self._serve()])

    def __enter__(self) -> "LateProxy":
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._loop.call_soon_threadsafe(self._ends.set)
        self._thread.join()
        self._loop.close()

    @property
    def open(self) -> int:
        return sum(not task.done() for task in list(self._connections))

    def spare_connections(self) -> None:
        """Later faults leave the connections so far alone, such as those between the nodes."""
        self._spared = self.accepted

    def forget_connections(self) -> None:
        """As a firewall does. New connections work."""
        self._dead = self.accepted

    def close_connections(self) -> None:
        """What is late is lost with them. New connections work."""
        for task in list(self._connections):
            self._loop.call_soon_threadsafe(task.cancel)

    async def _serve(self) -> None:
        server = await asyncio.start_server(self._accept, sock=self._listener)
        await self._ends.wait()
        server.close()
        for task in self._connections:
            task.cancel()
        await asyncio.gather(*self._connections, return_exceptions=True)

    def _accept(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.accepted += 1
        self._connections.add(self._loop.create_task(self._forward(self.accepted, reader, writer)))

    async def _forward(self, number: int, reader: asyncio.StreamReader,
                       writer: asyncio.StreamWriter) -> None:
        async def copy(source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
            with contextlib.suppress(OSError):
                while data := await source.read(65536):
                    if self._spared < number <= self._dead:
                        continue
                    if sink is writer and self.delay_s and number > self._spared:
                        self._loop.call_later(self.delay_s, sink.write, data)
                    else:
                        sink.write(data)
            if not self._spared < number <= self._dead:
                sink.close()

        with contextlib.closing(writer), contextlib.suppress(OSError):
            far_reader, far_writer = await asyncio.open_connection(*self._target)
            with contextlib.closing(far_writer):
                await asyncio.gather(copy(reader, far_writer), copy(far_reader, writer))
