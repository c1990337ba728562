"""Locks for the life of a program, and holds that no variable refers to."""

import asyncio
import gc
import inspect
import types
import weakref

import pytest

import holdfast
from cell import wait_for
from holdfast import _holdfast, aio
from holdfast.testing import LocalCell

LONG = 60  # seconds that no test waits out


def test_an_outage_loses_the_grant_and_neither_the_object_nor_its_waits(threads):
    with LocalCell(1) as local, holdfast.connect(local.endpoints, timeout=0.5) as cell:
        lock = cell.lock("ledger", ttl=2)

        def in_thread():
            with lock as grant:
                return grant.token

        async def in_task():
            async with aio.Cell(cell).lock("ledger", ttl=2) as grant:
                return grant.token

        first = lock.acquire(timeout=LONG)
        waiting = [threads(in_thread), threads(asyncio.run, in_task())]
        with holdfast.connect(local.endpoints, timeout=LONG) as patient:
            wait_for(lambda: len(patient.describe("ledger").waiters) == 2, "both wait", LONG)
        local.kill(1)
        first.lost.result(LONG)
        for timeout in 0, 0.1:
            with pytest.raises(holdfast.Unavailable):
                cell.lock("other", ttl=2).acquire(timeout=timeout)
        local.start(1)
        assert all(each.result(LONG) > first.token for each in waiting)
        assert not first.held and not lock.held
        with pytest.raises(holdfast.LockLost):
            lock.release()
        assert in_thread() > first.token


def test_locks_with_one_ttl_share_a_session_that_ends_with_the_cell(daemons, cell, name):
    with holdfast.connect(daemons.endpoints) as own:
        locks = [own.lock(name + "/a"), own.shared_lock(name + "/b"),
                 own.semaphore(name + "/c", 3, permits=2, ttl=30)]
        losses = [lock.acquire().lost for lock in locks]
        a, b, c = (lock.info().holders[0] for lock in locks)
        ttls = {each.lease: each.ttl for each in cell.leases()}
        assert (a.lease, ttls[a.lease], ttls[c.lease], c.permits) == (b.lease, 10, 30, 2)
        with pytest.raises(holdfast.Deadlock):
            own.lock(name + "/b").acquire(timeout=LONG)
        with pytest.raises(holdfast.InvalidArgument):
            own.lock(name, ttl=0.1)
    assert all(loss.cancelled() for loss in losses)
    wait_for(lambda: not cell.locks(name), "all are free")
    with pytest.raises(holdfast.LeaseLost):
        locks[0].acquire()


@pytest.mark.parametrize("method", ["lock", "shared_lock", "semaphore"])
def test_a_cell_takes_a_sessions_arguments_and_a_ttl(method):
    names = [*inspect.signature(getattr(holdfast.Session, method)).parameters, "ttl"][1:]
    assert list(inspect.signature(getattr(holdfast.Cell, method)).parameters)[1:] == names
    blocking = types.SimpleNamespace(**{method: lambda *args: list(args)})
    assert getattr(aio.Cell(blocking), method)(**dict(zip(names, names)))._inner == names


@pytest.mark.parametrize("method, more", [("lock", ()), ("shared_lock", ()), ("semaphore", (2,))])
def test_the_lease_has_the_locks_ttl(cell, name, method, more):
    with getattr(cell, method)(name, *more, ttl=37):
        (holder,) = cell.describe(name).holders
        assert [each.ttl for each in cell.leases() if each.lease == holder.lease] == [37]


def test_a_connection_that_no_variable_names_ends_with_its_last_hold(daemons, cell, name):
    with holdfast.connect(daemons.endpoints).lock(name, ttl=600):
        (holder,) = cell.describe(name).holders
    gc.collect()
    wait_for(lambda: holder.lease not in [each.lease for each in cell.leases()], "it is closed")


def test_a_forked_worker_hears_of_its_loss(python, name):
    process = python(f"""
import holdfast, os
lock = holdfast.connect().lock({name!r}, max_hold=0.2)
lock.acquire().lost.result()
if os.fork():
    os.wait()
else:
    print(type(lock.acquire().lost.result({LONG / 3})).__name__)
""")
    assert process.communicate(timeout=LONG) == ("LockLost\n", "")


def test_a_hold_that_no_variable_names_lasts_until_the_process_ends(python, cell, name):
    process = python(f"""
import gc, holdfast
assert holdfast.connect().lock({name!r}, ttl=600).try_acquire()
gc.collect()
print(holdfast.connect().lock({name!r}).acquire(timeout=0.2))
""")
    assert process.communicate(timeout=LONG) == ("False\n", "")
    wait_for(lambda: not cell.locks(name), "the lock is free")


def test_a_forked_child_uses_the_object_and_has_nothing_of_its_parents_hold(python, name):
    process = python(f"""
import holdfast, os, sys
cell, unused = holdfast.connect(), holdfast.connect()
lock = cell.lock({name!r}, reentrant=True)
with lock as grant:
    if child := os.fork():
        while not lock.info().waiters and not os.waitpid(child, os.WNOHANG)[0]:
            pass
        assert cell.verify(lock.name, grant.token)
    else:
        print(lock.held, lock.try_acquire(), unused.lock(lock.name).try_acquire())
        own = lock.acquire()
if child:
    os.wait()
else:
    print(lock.held, cell.verify(lock.name, own.token))
""")
    assert process.communicate(timeout=LONG) == ("False False False\nTrue True\n", "")


@pytest.mark.parametrize("package", ["holdfast", "holdfast.aio"])
def test_a_hold_keeps_its_session_and_cell_until_the_process_ends(python, cell, name, package):
    process = python(f"""
import asyncio, gc, inspect, {package}
async def done(result):
    return await result if inspect.isawaitable(result) else result
async def hold():
    new = lambda: done({package}.connect().session(ttl=600))
    await done((await new()).lock("{name}/lock").acquire())
    await done((await new()).acquire_all(["{name}/all"]))
    await done((await new()).election("{name}/election").campaign())
asyncio.run(hold())
gc.collect()
print(len(holdfast.connect().locks({name!r})))
""")
    assert process.communicate(timeout=LONG) == ("3\n", "")
    wait_for(lambda: not cell.locks(name), "the locks are free")


@pytest.mark.parametrize("package", ["holdfast", "holdfast.aio"])
def test_an_ephemeral_key_keeps_its_session_until_the_process_ends(python, cell, name, package):
    process = python(f"""
import asyncio, gc, inspect, {package}
async def done(result):
    return await result if inspect.isawaitable(result) else result
async def attach():
    new = lambda: done({package}.connect().session(ttl=600))
    cell = {package}.connect()
    await done((await new()).party("{name}/party").join())
    await done(cell.put("{name}/put", b"", lease=await new()))
    await done(cell.txn(then=[("put", "{name}/txn", b"", await new())]))
asyncio.run(attach())
gc.collect()
print(len(holdfast.connect().keys({name!r})))
""")
    assert process.communicate(timeout=LONG) == ("3\n", "")
    wait_for(lambda: not cell.keys(name), "the keys are deleted")


@pytest.mark.parametrize("use", ["key", "queue"])
def test_neither_a_closed_sessions_key_nor_a_queue_keeps_the_session(cell, name, use):
    session = cell.session(ttl=600)
    if use == "key":
        cell.put(name, b"", lease=session)
        session.close()
    else:
        session.queue(name).put(b"entry")
        assert session.queue(name).get() == b"entry"
    find = weakref.ref(session)
    del session
    gc.collect()
    assert find() is None


@pytest.mark.parametrize("ending", ["release", "close"])
def test_a_session_is_freed_once_it_holds_nothing(cell, name, ending):
    session = cell.session(ttl=600)
    grant, lease, find = session.lock(name).acquire(), session.lease, weakref.ref(session)
    (grant.release if ending == "release" else session.close)()
    del session, grant
    gc.collect()
    assert find() is None
    wait_for(lambda: lease not in [each.lease for each in cell.leases()], "the lease is closed")


@pytest.mark.parametrize("source", ["cell", "session"])
def test_grants_that_are_left_to_their_max_hold_do_not_pile_up(request, threads, name, source):
    lock = request.getfixturevalue(source).lock(name, max_hold=0.001)

    def kept():
        gc.collect()
        return sum(isinstance(part, (_holdfast.Grant, holdfast.Error))
                   for each in gc.get_objects() for part in gc.get_referents(each))

    before = kept()
    for _ in range(100):
        threads(lambda: lock.acquire().lost.result(LONG)).result(LONG)
    assert kept() - before < 50
