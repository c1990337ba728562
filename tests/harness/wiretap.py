"""A TCP relay that hands bytes on in small pieces, and keeps what it has carried."""

import asyncio
import contextlib
import itertools
import ssl
import threading

from cell import own_address

_ports = itertools.count(7100)


class Wiretap:
    """Listens at `address` and forwards to `target`, both HOST:PORT. A context manager.

    `pieces`: the sizes in which bytes are handed on, in turn. With `tls` it takes plain connections
    and makes TLS ones, so that `answers` has what that name was told.
    """

    def __init__(self, target, pieces=(65536,), tls=None):
        self.address = f"{own_address()}:{next(_ports)}"
        self.requests, self.answers = bytearray(), bytearray()
        self._target = target.rsplit(":", 1)
        self._pieces = pieces
        self._context = None
        if tls:
            self._context = ssl.create_default_context(cafile=tls.cacert)
            self._context.load_cert_chain(tls.cert, tls.key)
        self._listens = threading.Event()
        self._stop = None
        self._thread = threading.Thread(target=lambda: asyncio.run(self._serve()), daemon=True)

    def __enter__(self):
        self._thread.start()
        assert self._listens.wait(30)
        return self

    def __exit__(self, *_):
        self._stop()
        self._thread.join()

    async def _serve(self):
        loop, stopped = asyncio.get_running_loop(), asyncio.Event()
        self._stop = lambda: loop.call_soon_threadsafe(stopped.set)
        server = await asyncio.start_server(self._take, *self.address.rsplit(":", 1))
        self._listens.set()
        await stopped.wait()
        server.close()

    async def _take(self, source, sink):
        with contextlib.closing(sink), contextlib.suppress(OSError, asyncio.CancelledError):
            back, onward = await asyncio.open_connection(*self._target, ssl=self._context)
            await asyncio.gather(self._carry(source, onward, self.requests),
                                 self._carry(back, sink, self.answers))

    async def _carry(self, source, sink, carried):
        with contextlib.closing(sink), contextlib.suppress(OSError):
            for size in itertools.cycle(self._pieces):
                piece = await source.read(size)
                if not piece:
                    return
                carried += piece
                sink.write(piece)
                await sink.drain()
                # The pause makes the reader see each piece by itself.
                await asyncio.sleep(0.001 if len(piece) == size else 0)
