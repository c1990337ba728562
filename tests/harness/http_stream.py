"""A blocking client of the HTTP API's stream, which can also send wrong frames or stop reading."""

import http.client
import itertools
import json
import struct

from http_api import Answer, check_against_openapi, open_socket, parsed

BINARY, CLOSE, FINAL = 2, 8, 0x80
UPGRADE = {"Upgrade": "websocket", "Connection": "Upgrade", "Sec-WebSocket-Version": "13",
           "Sec-WebSocket-Key": "AAECAwQFBgcICQoLDA0ODw=="}


class Rejected(Exception):
    """The node has not switched protocols. The argument is its Answer."""


class Closed(Exception):
    """The node has sent a close frame. The arguments are its code and its reason."""


def frame(payload, first=FINAL | BINARY):
    """With a mask of zeros."""
    if len(payload) < 126:
        return bytes([first, 0x80 | len(payload), 0, 0, 0, 0]) + payload
    return struct.pack("!BBQI", first, 0xff, len(payload), 0) + payload


class Stream:
    def __init__(self, api, headers=None):
        host = "localhost" if api.address.startswith("unix:") else api.address.rsplit(":", 1)[0]
        self.socket = open_socket(api.address)
        if api.context:
            self.socket = api.context.wrap_socket(self.socket, server_hostname=host)
        lines = [f"{name}: {value}\r\n"
                 for name, value in {"Host": host, **UPGRADE, **(headers or {})}.items()]
        self.socket.sendall(f"GET /v1/stream HTTP/1.1\r\n{''.join(lines)}\r\n".encode())
        self._response = http.client.HTTPResponse(self.socket)
        self._response.begin()
        if self._response.status != 101:
            with self:
                raise Rejected(parsed(self._response))
        self._ids, self._responses, self.states = itertools.count(1), {}, []
        self.next_state()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._response.close()
        self.socket.close()

    def encode(self, method, target, body=None):
        """The ID of a new request, and its frame. `body` is bytes, or a value for JSON."""
        number = next(self._ids)
        data = body if isinstance(body, bytes) else json.dumps(body).encode() if body else b""
        return number, frame(f"{number} {method} {target}\n".encode() + data)

    def start(self, *request):
        number, data = self.encode(*request)
        self.socket.sendall(data)
        return number

    def send(self, text):
        self.socket.sendall(frame(text.encode()))

    def has_response(self, number):
        return number in self._responses

    def response(self, number):
        while number not in self._responses:
            self._receive()
        return self._responses.pop(number)

    def call(self, method, target, body=None):
        answer = self.response(self.start(method, target, body))
        check_against_openapi(method, target, answer)
        return answer

    def next_state(self):
        count = len(self.states)
        while len(self.states) == count:
            self._receive()
        return self.states[-1]

    def ping(self):
        self.send("0 PING\n")
        return self.next_state()

    def _receive(self):
        read = self._response.fp.read
        first, size = read(2)
        if size >= 126:
            size = int.from_bytes(read(2 if size == 126 else 8), "big")
        payload = read(size)
        if first == FINAL | CLOSE:
            raise Closed(int.from_bytes(payload[:2], "big"), payload[2:].decode())
        assert first == FINAL | BINARY
        line, _, body = payload.partition(b"\n")
        number, status = map(int, line.split())
        if number == 0:
            self.states.append(json.loads(body))
        else:
            self._responses[number] = Answer(status, json.loads(body) if body else None, None)
