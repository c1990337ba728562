"""Many clients must not keep a cell down: each opens few connections in an outage, and those with
TLS start at different nodes."""

import itertools
import socket
import ssl
import time

import pytest

from cell import wait_for
from driver import Driver
from gateway import UNAVAILABLE, Gateway
from http_api import Api
from secured import Ca, SecuredCell, variables

LANGUAGES = "go", "node", "java"
TTL_MS = 4000
OUTAGE_S = 15
# The renewals of a lease need about 23 connections until it expires, whatever its TTL.
MOST_CONNECTIONS = {"holder": 40, "waiter": 55, "observer": 18}
DISTANT_S = 0.3
MOST_CLIENTS = 25  # that all of them pick the same one of two nodes has a chance of 1 in 2 ** 24


def reject_slowly(_):
    """As a node without a leader does."""
    time.sleep(3)
    return UNAVAILABLE


def reject_and_close(gateway):
    """As HAProxy does without a server. The response is still sent."""
    gateway.serving.connection.shutdown(socket.SHUT_RD)
    return 503, b"no server is available"


@pytest.mark.parametrize("outage", [Gateway.hang, reject_slowly, reject_and_close],
                         ids=lambda outage: outage.__name__)
def test_a_client_opens_few_connections_in_an_outage(commands, api, stack, name, outage):
    gateways, clients, waiters = {}, {}, []
    for language, role in itertools.product(LANGUAGES, MOST_CONNECTIONS):
        gateway = stack.enter_context(Gateway(api.address, names_cell=True))
        gateways[language, role] = gateway
        clients[language, role] = stack.enter_context(
            Driver(commands(language)[0], gateway.address))
    # A runtime's slow first request would open duplicate sessions, whose closes would count too.
    for client in clients.values():
        client.call("describe", name=name).ok()
    for language in LANGUAGES:
        election = f"{name}/{language}"
        clients[language, "holder"].campaign(election, "first", ttl=TTL_MS).ok()
        waiters.append(clients[language, "waiter"].campaign(election, "second", ttl=TTL_MS))
        clients[language, "observer"].observe(election).next()
        wait_for(lambda election=election: api.get("lock", name=election).ok()["waiterCount"],
                 "the waiter is queued", 60)

    before = {who: len(gateway.connections) for who, gateway in gateways.items()}
    for gateway in gateways.values():
        gateway.rule = lambda *_, gateway=gateway: outage(gateway)
    time.sleep(OUTAGE_S)
    opened = {who: len(gateway.connections) - before[who] for who, gateway in gateways.items()}
    for gateway in gateways.values():
        gateway.rule = lambda _, forward: forward()
    print(opened)
    # After a proxy's own 503, a single renewal tests whether it only rejects batches.
    probes = 25 if outage is reject_and_close else 0
    assert not {(language, role): count for (language, role), count in opened.items()
                if count > MOST_CONNECTIONS[role] + (role != "observer") * probes}
    for waiter in waiters:
        waiter.ok()


def test_clients_with_tls_start_at_each_near_node(commands, language, stack, name, tmp_path):
    cell = stack.enter_context(SecuredCell(Ca(tmp_path), nodes=1))
    serving = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    serving.load_cert_chain(cell.files.cert, cell.files.key)
    tls = serving, Api(None, cell.admin).context
    distant, *near = (stack.enter_context(Gateway(cell.endpoints, names_cell=True, tls=tls))
                      for _ in range(3))
    distant.rule = lambda _, forward: time.sleep(DISTANT_S) or forward()
    endpoints = ",".join(gateway.address for gateway in (distant, *near))
    for number in range(MOST_CLIENTS):
        with Driver(commands(language)[0], endpoints, variables(cell.admin)) as client:
            client.hold(f"{name}/{number}", ttl=60_000)
            wait_for(lambda: all("renew" in gateway.steps for gateway in near if gateway.changes),
                     "the renewer connects to the chosen node")
        assert not distant.changes
        if all(gateway.changes for gateway in near):
            break
    assert all(gateway.changes for gateway in near)
