"""One end of a WebSocket. The framing is that of python3-websockets, so it is independent of the
clients' and the node's own."""

import asyncio
import collections
import contextlib

import websockets.client
import websockets.server
from websockets.exceptions import ProtocolError
from websockets.frames import Opcode
from websockets.uri import parse_uri

try:
    from websockets.client import ClientProtocol
    from websockets.server import ServerProtocol
except ImportError:  # their names in Debian 12
    ClientProtocol = websockets.client.ClientConnection
    ServerProtocol = websockets.server.ServerConnection

PIECE_BYTES = 4096


async def at_once(*_):
    pass


class Peer:
    """Its methods run in the event loop. It awaits `pace(byte_count, is_input)` before it handles
    or writes each piece of the connection."""

    def __init__(self, protocol, reader, writer, pace=at_once):
        self.protocol, self._reader, self._writer, self._pace = protocol, reader, writer, pace
        self.pongs = []  # the payloads that it has received
        self._events, self._output = collections.deque(), asyncio.Queue()
        self._writing = asyncio.create_task(self._write())

    @classmethod
    def server(cls, reader, writer, pace):
        return cls(ServerProtocol(max_size=None), reader, writer, pace)

    @classmethod
    async def client(cls, address, path, context):
        """Sends the opening request. The first event is the response."""
        host, port = address.rsplit(":", 1)
        peer = cls(ClientProtocol(parse_uri(f"ws://{address}{path}"), max_size=None),
                   *await asyncio.open_connection(host, port, ssl=context))
        peer.protocol.send_request(peer.protocol.connect())
        peer.flush()
        return peer

    async def next_event(self):
        """Raises EOFError at the end of the connection, and ProtocolError for a malformed frame."""
        while not self._events:
            if isinstance(self.protocol.parser_exc, ProtocolError):
                raise self.protocol.parser_exc
            if not (data := await self._reader.read(PIECE_BYTES)):
                raise EOFError
            await self._pace(len(data), True)
            self.protocol.receive_data(data)
            self._events += self.protocol.events_received()
            self.flush()
        return self._events.popleft()

    async def receive(self):
        """The next binary message."""
        message = b""
        while True:
            frame = await self.next_event()
            if frame.opcode is Opcode.CLOSE:
                raise EOFError
            if frame.opcode is Opcode.TEXT:
                raise ProtocolError("a text message")
            if frame.opcode is Opcode.PONG:
                self.pongs.append(bytes(frame.data))
            elif frame.opcode is not Opcode.PING:
                message += frame.data
                if frame.fin:
                    return message

    def send(self, message, fragment_bytes=None):
        """With `fragment_bytes`, a ping and a pong precede each further fragment, of which the last
        is empty."""
        if self.protocol.close_sent:
            return
        if not fragment_bytes:
            self.protocol.send_binary(message)
        else:
            self.protocol.send_binary(message[:fragment_bytes], fin=False)
            for first in range(fragment_bytes, len(message) + fragment_bytes, fragment_bytes):
                self.protocol.send_ping(b"%d" % first)
                self.protocol.send_pong(b"unsolicited")
                self.protocol.send_continuation(message[first:first + fragment_bytes],
                                                fin=first >= len(message))
        self.flush()

    def ping(self, payload):
        if not self.protocol.close_sent:
            self.protocol.send_ping(payload)
            self.flush()

    def send_close(self, code):
        if not self.protocol.close_sent:
            self.protocol.send_close(code, "the proxy is restarting")
            self.flush()

    def flush(self):
        for data in self.protocol.data_to_send():
            self.write(data)

    def write(self, data):
        self._output.put_nowait(data)

    def close(self):
        """Closes the connection after what has been sent, without a close frame."""
        self.write(None)

    async def _write(self):
        with contextlib.closing(self._writer):
            while (data := await self._output.get()) is not None:
                for first in range(0, len(data), PIECE_BYTES):
                    piece = data[first:first + PIECE_BYTES]
                    await self._pace(len(piece), False)
                    if not self._writer.is_closing():
                        self._writer.write(piece)
