"""However a lock or its session is lost, the error names the lock."""

import json

import pytest


def check_names(reply, name):
    assert json.dumps(name, ensure_ascii=False) in reply.text, reply
    assert reply.text.count("holdfast:") <= 1, reply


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
    assert reply.kind == "lost"
    check_names(reply, name)


def test_each_call_in_a_lost_session_names_its_lock(start, api, language, name):
    client, taken = start(api.address), name + "2"
    api.open().hold(taken)
    client.call("session_open", endpoint=api.address).ok()
    token = client.call("session_acquire", name=name, timeout=60_000).ok()
    waiter = client.call("session_acquire", name=taken, timeout=60_000)
    api.wait_waiters(taken)
    client.call("session_close").ok()
    for lock, call in [(taken, waiter),
                       (name, client.call("session_release", name=name, token=token)),
                       (name, client.call("session_acquire", name=name, timeout=60_000))]:
        assert call.reply().kind == ("failed" if language == "java" else "lost")  # Java: Refused
        check_names(call.reply(), lock)
