"""Closing a Cell, or exiting, while the work of its lead() is running."""

import queue
import signal
import threading
import time

import pytest

import holdfast
from cell import wait_for

PATIENCE_S = 60
LONG_TTL = 600  # no expiry replaces a resignation
LEFT_TO_EXPIRE = "the work has not returned, so its lease is left to expire"
PRELUDES = pytest.mark.parametrize(
    "prelude", ["", "from gevent import monkey; monkey.patch_all()"], ids=["threads", "gevent"])


@pytest.fixture(name="client")
def fixture_client(daemons):
    with holdfast.connect(daemons.endpoints, timeout=PATIENCE_S) as client:
        yield client


def has_checkpointed_and_resigned(cell, name):
    return cell.get(name).value == b"checkpoint" and not cell.describe(name).holders


def test_closing_waits_for_the_checkpoint_of_each_lead(client, cell, name, threads, waits_for,
                                                       caplog):
    names, started = [name + "/a", name + "/b"], queue.Queue()

    def work(grant, ending):
        started.put(grant.lock)
        assert ending.wait(PATIENCE_S)
        time.sleep(0.2 * (1 + names.index(grant.lock)))
        client.put(grant.lock, b"checkpoint", guard=grant)
    leading = [threads(client.lead, each, b"", work, ttl=LONG_TTL) for each in names]
    assert sorted(started.get(timeout=PATIENCE_S) for _ in names) == names
    leading.append(threads(client.lead, names[0], b"", work, ttl=LONG_TTL))
    waits_for(names[0])
    client.close()
    assert all(has_checkpointed_and_resigned(cell, each) for each in names) and started.empty()
    for each in leading:
        with pytest.raises(holdfast.Unavailable, match="closed"):
            each.result(PATIENCE_S)
    assert not [record for record in caplog.records if record.name == "holdfast"]


def test_a_failure_during_the_close_is_raised(client, name, threads):
    def work(_, ending):
        threads(client.close)
        ending.wait(PATIENCE_S)
        raise OSError("planted failure")
    with pytest.raises(OSError, match="planted failure"):
        client.lead(name, b"", work)


def test_work_that_outlasts_the_wait_keeps_its_lease(client, cell, name, threads, caplog):
    """One wait serves a close from outside, and one from inside the work of another client."""
    grants, may_return = queue.Queue(), threading.Event()
    inner = holdfast.connect(client._endpoints)

    def work(grant, _):
        grants.put((grant, grant.lost))
        if grant.lock.endswith("inside"):
            inner.close()
        may_return.wait(PATIENCE_S)
    leading = [threads(each.lead, f"{name}/{where}", b"", work, ttl=LONG_TTL)
               for each, where in [(client, "outside"), (inner, "inside")]]
    terms = [grants.get(timeout=PATIENCE_S) for _ in leading]
    began = time.monotonic()
    client.close()
    assert time.monotonic() - began >= 10
    wait_for(lambda: all(lost.done() and not grant.held for grant, lost in terms), "both closed")
    may_return.set()
    for each in leading:
        with pytest.raises(holdfast.Unavailable, match="closed"):
            each.result(PATIENCE_S)
    assert len(cell.locks(name)) == caplog.text.count(LEFT_TO_EXPIRE) == 2


PROGRAM = """{prelude}
import holdfast, signal, sys, threading, time
cell, started = holdfast.connect(timeout=60), threading.Event()
def work(grant, ending):
    started.set()
    print("working", flush=True)
    {first}
    ending.wait()
    time.sleep({cleanup_s})
    cell.put(grant.lock, b"checkpoint", guard=grant)
def lead():
    try:
        cell.lead({name!r}, b"", work, ttl=600)
    except holdfast.Unavailable:
        pass
"""


def program(name, prelude="", first="", cleanup_s=0.2):
    return PROGRAM.format(name=name, prelude=prelude, first=first, cleanup_s=cleanup_s)


@PRELUDES
def test_the_work_may_close_its_own_client(python, cell, name, prelude):
    process = python(program(name, prelude, first="cell.close()") + """
other = cell.session()
lead()
while other.alive:
    time.sleep(0.01)""")
    assert process.communicate(timeout=PATIENCE_S) == ("working\n", "")
    assert has_checkpointed_and_resigned(cell, name)


@PRELUDES
def test_a_signal_handler_may_close_the_client(python, cell, name, prelude):
    process = python(program(name, prelude) + """
signal.signal(signal.SIGTERM, lambda *_: cell.close())
lead()""")
    assert process.stdout.readline() == "working\n"
    process.terminate()
    assert process.communicate(timeout=PATIENCE_S) == ("", "")
    assert has_checkpointed_and_resigned(cell, name)


@PRELUDES
@pytest.mark.parametrize("last", ["", "cell.close()"], ids=["exit", "close"])
def test_the_main_thread_waits_for_work_in_the_background(python, cell, name, prelude, last):
    process = python(program(name, prelude) + f"""
threading.Thread(target=lead, daemon=True).start()
started.wait()
{last}""")
    assert process.communicate(timeout=PATIENCE_S) == ("working\n", "")
    assert has_checkpointed_and_resigned(cell, name)


def test_an_interrupted_close_does_not_resign(python, cell, name):
    process = python(program(name, first="ending.wait(); print(flush=True)", cleanup_s=600) + """
signal.signal(signal.SIGINT, signal.default_int_handler)
threading.Thread(target=lead, daemon=True).start()
with cell:
    started.wait()""")
    assert [process.stdout.readline() for _ in range(2)] == ["working\n", "\n"]
    process.send_signal(signal.SIGINT)
    assert LEFT_TO_EXPIRE in process.communicate(timeout=PATIENCE_S)[1]
    assert cell.describe(name).holders


def test_an_exit_leaves_the_lease_of_a_stopped_event_loop_to_expire(python, cell, name):
    process = python(f"""if True:
        import asyncio, holdfast.aio
        async def work(_):
            loop.stop()
            await asyncio.Event().wait()
        loop = asyncio.new_event_loop()
        leading = loop.create_task(holdfast.aio.connect().lead({name!r}, b"", work, ttl=600))
        loop.run_forever()""")
    assert LEFT_TO_EXPIRE in process.communicate(timeout=PATIENCE_S)[1]
    assert cell.describe(name).holders


def test_a_forked_child_does_not_close_its_parents_term(python, cell, name):
    process = python(program(name, first="fork()") + """
import os
def fork():
    if (child := os.fork()) == 0:
        cell.close()
        print("child", cell._closed, flush=True)
        os._exit(0)
    os.waitpid(child, 0)
    cell.close()
cell.lock("reconnects in the child")
lead()""")
    assert process.communicate(timeout=PATIENCE_S) == ("working\nchild True\n", "")
    assert has_checkpointed_and_resigned(cell, name)
