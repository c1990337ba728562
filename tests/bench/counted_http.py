"""A fixed number of pairs over HTTP, for `./dev bench --cost`: counted_http.py HOST:PORT CLIENTS

It reads and prints what counted_load does. Each client has its own connection, session and lock,
and all take each step together. With HOLDFAST_CERT in the environment it speaks TLS.
"""

import json
import os
import socket
import ssl
import sys
from typing import Any


class Client:
    def __init__(self, address: str, name: str) -> None:
        host, _, port = address.rpartition(":")
        self.socket = socket.create_connection((host, int(port)))
        if "HOLDFAST_CERT" in os.environ:
            context = ssl.create_default_context(cafile=os.environ["HOLDFAST_CACERT"])
            context.load_cert_chain(os.environ["HOLDFAST_CERT"], os.environ["HOLDFAST_KEY"])
            self.socket = context.wrap_socket(self.socket, server_hostname=host)
        self.answers = self.socket.makefile("rb")
        self.address, self.name, self.seq = address, name, 0
        self.post("/v1/sessions", {"ttlMs": 3_600_000})
        self.path = "/v1/sessions/" + self.answer()["session"]

    def post(self, path: str, fields: dict[str, Any]) -> None:
        body = json.dumps(fields, separators=(",", ":"))
        self.socket.sendall(f"POST {path} HTTP/1.1\r\nHost: {self.address}\r\n"
                            f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n"
                            f"\r\n{body}".encode())

    def change(self, verb: str, **fields: Any) -> None:
        self.seq += 1
        self.post(f"{self.path}/{verb}", {"seq": self.seq, **fields})

    def answer(self) -> dict[str, Any]:
        status, length = self.answers.readline(), 0
        while line := self.answers.readline().strip():
            if line.startswith(b"Content-Length:"):
                length = int(line.split(b":")[1])
        body = self.answers.read(length)
        if not status.startswith(b"HTTP/1.1 20"):
            sys.exit(f"counted_http: {status!r} {body!r}")
        fields: dict[str, Any] = json.loads(body)
        return fields


def main(address: str, count: str) -> None:
    clients = [Client(address, f"bench/counted/{i}") for i in range(int(count))]
    for line in sys.stdin:
        for _ in range(int(line)):
            for client in clients:
                client.change("acquire", locks=[{"name": client.name}], waitMs=5000)
            tokens = [client.answer()["granted"][0]["token"] for client in clients]
            for client, token in zip(clients, tokens):
                client.change("release", lock=client.name, token=token)
            for client in clients:
                client.answer()
        print("done", flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
