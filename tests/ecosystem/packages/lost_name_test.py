"""However a lock is lost, the error of its release names it."""

import json

import pytest


@pytest.mark.parametrize("way", ["maximum hold", "forced release", "closed client"])
def test_the_error_of_a_lost_lock_names_it(start, cell, name, way):
    client = start(cell.endpoints)
    grant = client.hold(name, ttl=600_000, max_hold=1 if way == "maximum hold" else 0)
    if way == "maximum hold":
        grant.lost.result(60)
    elif way == "forced release":
        cell.change("release-force", name, "--token", grant.token, "--reason", "test")
    else:
        client.call("close").ok()
    reply = grant.release().reply()
    assert reply.kind == "lost" and json.dumps(name, ensure_ascii=False) in reply.text
