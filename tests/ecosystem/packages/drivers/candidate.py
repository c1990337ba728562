"""The Python library behind the commands of driver.py that an election needs."""

import os
import sys
import threading

import holdfast

CELL = holdfast.connect()
TERMS = {}  # a session and its grant, by the ID of the campaign


def say(key, reply):
    os.write(1, f"{key} {reply}\n".encode())


def campaign(key, name, value, ttl):
    session = CELL.session(ttl=int(ttl) / 1000)
    TERMS[key] = session, session.election(name).campaign(value.encode())
    return TERMS[key][1].token


def held(_, of):
    return "true" if TERMS[of][1].held else "false"


def release(_, of):
    session, grant = TERMS[of]
    with session:
        grant.release()


def observe(key, name):
    for count, leader in enumerate(CELL.session(ttl=600).election(name).observe(), 1):
        say(f"{key}/{count}", "ok vacant" if leader is None else
            f"ok {leader.token} x{leader.value.hex()} x{leader.value.hex()} "
            f"{leader.owner.host} {leader.owner.pid}")


def run(key, verb, *words):
    command = {each.__name__: each for each in (campaign, held, release, observe)}[verb]
    try:
        say(key, f"ok {command(key, **dict(word.split('=', 1) for word in words))}")
    except holdfast.Error as error:
        say(key, f"failed {error!r}")


for line in sys.stdin:
    threading.Thread(target=run, args=line.split(), daemon=True).start()
