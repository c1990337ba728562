"""A fixed number of pairs over HTTP, for `./dev bench --cost`:
counted_http.py HOST:PORT http|batch CLIENTS

It reads and prints what counted_load does. Each client has its own session and lock, and all take
each step together: with `http` on their own connections, and with `batch` in one POST /v1/batch.
With HOLDFAST_CERT in the environment it speaks TLS.
"""

import itertools
import json
import os
import socket
import ssl
import sys
from typing import Any

Fields = dict[str, Any]


class Client:
    def __init__(self, address: str, name: str) -> None:
        host, _, port = address.rpartition(":")
        self.socket = socket.create_connection((host, int(port)))
        if "HOLDFAST_CERT" in os.environ:
            context = ssl.create_default_context(cafile=os.environ["HOLDFAST_CACERT"])
            context.load_cert_chain(os.environ["HOLDFAST_CERT"], os.environ["HOLDFAST_KEY"])
            self.socket = context.wrap_socket(self.socket, server_hostname=host)
        self.answers = self.socket.makefile("rb")
        self.address, self.name = address, name
        self.post("/v1/sessions", {"ttlMs": 3_600_000})
        self.session = self.answer()["session"]

    def post(self, path: str, fields: Fields) -> None:
        body = json.dumps(fields, separators=(",", ":"))
        self.socket.sendall(f"POST {path} HTTP/1.1\r\nHost: {self.address}\r\n"
                            f"Content-Type: application/json\r\nContent-Length: {len(body)}\r\n"
                            f"\r\n{body}".encode())

    def answer(self) -> Fields:
        status, length = self.answers.readline(), 0
        while line := self.answers.readline().strip():
            if line.startswith(b"Content-Length:"):
                length = int(line.split(b":")[1])
        body = self.answers.read(length)
        if not status.startswith(b"HTTP/1.1 20"):
            sys.exit(f"counted_http: {status!r} {body!r}")
        fields: Fields = json.loads(body)
        return fields


def send_singly(clients: list[Client], verb: str, changes: list[Fields]) -> list[Fields]:
    for client, change in zip(clients, changes):
        client.post(f"/v1/sessions/{client.session}/{verb}", change)
    return [client.answer() for client in clients]


def send_batch(clients: list[Client], verb: str, changes: list[Fields]) -> list[Fields]:
    clients[0].post("/v1/batch", {"changes": [{"session": client.session, verb: change}
                                              for client, change in zip(clients, changes)]})
    results = clients[0].answer()["results"]
    if failed := [result for result in results if result["status"] != 200]:
        sys.exit(f"counted_http: {failed[0]}")
    return [result["body"] for result in results]


def main(address: str, workload: str, count: str) -> None:
    # A batch never waits for a lock.
    send, wait = {"http": (send_singly, {"waitMs": 5000}), "batch": (send_batch, {})}[workload]
    clients = [Client(address, f"bench/counted/{i}") for i in range(int(count))]
    seqs = itertools.count(1, 2)
    for line in sys.stdin:
        for seq in itertools.islice(seqs, int(line)):
            answers = send(clients, "acquire", [
                {"seq": seq, "locks": [{"name": client.name}], **wait} for client in clients])
            send(clients, "release", [
                {"seq": seq + 1, "lock": client.name, "token": answer["granted"][0]["token"]}
                for client, answer in zip(clients, answers)])
        print("done", flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
