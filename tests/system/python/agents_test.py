"""Agents: threads, tasks and greenlets that share lock objects, and pass grants to each other."""

import asyncio
import gc
import queue
import threading
import types
from concurrent.futures import ThreadPoolExecutor

import pytest

import holdfast
from cell import wait_for

# -- shared objects --------------------------------------------------------------------------------


def test_threads_that_share_an_object_are_served_in_the_cells_order(session, other, threads,
                                                                    waits_for, name):
    shared, order = session.lock(name), []

    def work(lock, who):
        with lock:
            order.append(who)

    with shared:
        waiting = []
        for who, lock in enumerate([shared, shared, other.lock(name), shared]):
            waiting.append(threads(work, lock, who))
            waits_for(name, who + 1)
        assert len({(each.lease, each.holder) for each in shared.info().waiters}) == 4
    for each in waiting:
        each.result(20)
    assert order == [0, 1, 2, 3]


@pytest.mark.parametrize("bare", [False, True], ids=["with", "bare"])
def test_threads_that_take_shared_objects_crosswise_are_refused(session, threads, waits_for, name,
                                                                bare):
    one, two = session.lock(name + "/1"), session.lock(name + "/2")
    grants = []  # both threads have this list: that is no handing over

    def two_then_one():
        with two, one:
            return len(grants)

    grants.append(one.acquire() if bare else one.__enter__())
    waiting = threads(two_then_one)
    waits_for(one.name)
    with pytest.raises(holdfast.Deadlock) as raised:
        two.acquire(timeout=20)
    assert [step.lock for step in raised.value.cycle] == [two.name, one.name]
    one.release()
    assert waiting.result(20) == 1


@pytest.mark.parametrize("make", [lambda session, name: session.semaphore(name, 4),
                                  holdfast.Session.shared_lock], ids=["semaphore", "shared"])
def test_a_shared_object_admits_several_threads_each_with_its_own_grant(session, threads, name,
                                                                        make):
    lock, inside = make(session, name), threading.Barrier(4, timeout=20)

    def work():
        grant = lock.acquire()
        inside.wait()
        assert lock.held and lock.token == grant.token
        inside.wait()
        lock.release()
        return grant.held

    assert [each.result(30) for each in [threads(work) for _ in range(4)]] == [False] * 4
    assert not lock.held and not lock.locked()


def test_a_thread_whose_grant_was_taken_does_not_release_its_successors(cell, threads, name):
    with cell.session() as session:
        lock = session.lock(name)
        taken = lock.acquire()
        cell.force_release(name, taken.token, "it hangs")
        successor = threads(lock.acquire).result(20)
        with pytest.raises(holdfast.LockLost):
            lock.release()
        assert cell.verify(name, successor.token)


# -- grants that are handed over -------------------------------------------------------------------


class Receiver:
    """Ways to pass a grant to a thread that releases it once somebody waits for the lock."""

    def __init__(self, waits_for, name):
        self.wait = lambda: waits_for(name)

    def finish(self, grant):
        self.wait()
        grant.release()

    def argument(self, grant, lock):
        threading.Thread(target=self.finish, args=(grant,)).start()

    def closure(self, grant, lock):
        threading.Thread(target=lambda: self.finish(grant)).start()

    def method(self, grant, lock):
        threading.Thread(target=lambda then: (self.wait(), then()), args=(grant.release,)).start()

    def method_of_the_lock(self, grant, lock):
        threading.Thread(target=lambda then: (self.wait(), then()), args=(lock.release,)).start()

    def job_in_a_queue(self, grant, lock):
        jobs = queue.Queue()
        jobs.put(types.SimpleNamespace(grant=grant))
        threading.Thread(target=lambda: (self.wait(), jobs.get().grant.release())).start()

    def job_for_a_late_thread(self, grant, lock):
        """The thread hasn't entered its function yet, so the grant lies deeper."""
        jobs = queue.Queue()
        jobs.put(types.SimpleNamespace(grant=grant))
        wait = self.wait

        class Late(threading.Thread):
            def run(self):
                wait()
                super().run()

        Late(target=lambda: jobs.get().grant.release()).start()

    def pool(self, grant, lock):
        pool = ThreadPoolExecutor(1)
        pool.submit(self.finish, grant)
        pool.shutdown(wait=False)

    def announced(self, grant, lock):
        self.grant = grant.hand_over()
        threading.Thread(target=lambda: (self.wait(), self.grant.release())).start()


@pytest.mark.parametrize("same_object", [True, False], ids=["same", "second"])
@pytest.mark.parametrize("way", [Receiver.argument, Receiver.closure, Receiver.method,
                                 Receiver.method_of_the_lock, Receiver.job_in_a_queue,
                                 Receiver.job_for_a_late_thread, Receiver.pool, Receiver.announced])
def test_a_thread_that_has_passed_its_grant_on_waits_for_it(session, waits_for, name, way,
                                                            same_object):
    lock, receiver = session.lock(name), Receiver(waits_for, name)
    first = lock.acquire()
    way(receiver, first, lock)
    assert (lock if same_object else session.lock(name)).acquire(timeout=20).token > first.token


@pytest.mark.parametrize("same_object", [True, False], ids=["same", "second"])
def test_a_producer_is_never_refused_however_fast_its_consumer_is(session, threads, name,
                                                                  same_object):
    lock, jobs = session.lock(name), queue.Queue()

    def consume():
        for _ in range(30):
            jobs.get(timeout=20).release()

    consumer = threads(consume)
    for _ in range(30):
        jobs.put((lock if same_object else session.lock(name)).acquire(timeout=20))
    consumer.result(20)


def test_a_grant_in_a_body_stays_its_threads_although_others_look_at_it(session, threads, name):
    lock, over = session.lock(name), threading.Event()
    with lock as grant:
        watching = threads(lambda: over.wait(20) and grant.token)
        with pytest.raises(holdfast.AlreadyHeld):
            lock.acquire(timeout=20)
        over.set()
        assert watching.result(20) == grant.token


def test_the_receiver_of_a_grant_is_part_of_its_deadlocks(session, other, threads, waits_for, name):
    handed = threads(session.lock(name + "/1").acquire).result(20)

    def two_then_one():
        with other.lock(name + "/2"), other.lock(name + "/1") as grant:
            return grant.held

    with handed:
        waiting = threads(two_then_one)
        waits_for(name + "/1")
        with pytest.raises(holdfast.Deadlock):
            session.lock(name + "/2").acquire(timeout=20)
    assert waiting.result(20)


def test_a_grant_that_nobody_can_release_any_more_is_warned_of(session, name):
    gc.collect()
    with pytest.warns(ResourceWarning, match=f"'{name}' was dropped without a release"):
        session.lock(name).acquire()
    assert session.lock(name).locked()


# -- tasks and greenlets ---------------------------------------------------------------------------


def test_tasks_that_block_their_thread_own_their_grants_but_cannot_wait_for_each_other(session,
                                                                                       name):
    lock, seats = session.lock(name, reentrant=True), session.semaphore(name + "/seats", 2)

    async def second():
        assert lock.try_acquire() is False
        with pytest.raises(holdfast.Deadlock):
            lock.acquire(timeout=20)
        with seats as seat:
            return seats.token == seat.token

    async def first():
        with lock, seats:
            return await asyncio.create_task(second())

    assert asyncio.run(first())


GREENLETS = """
{patch}
import gevent, holdfast, os
cell = holdfast.connect()
session = cell.session(on_lost=print)
name = {name!r}
lock = session.lock(name)

def until(condition):
    while not condition():
        gevent.sleep(0.005)

def work(who):
    with lock:
        order.append(who)

order = []
with lock:
    workers = []
    for who in range(3):
        workers.append(gevent.spawn(work, who))
        until(lambda: len(lock.info().waiters) == who + 1)
    workers.pop(1).kill()
    until(lambda: len(lock.info().waiters) == 2)
gevent.joinall(workers, raise_error=True)
print("served", order)

def twice():
    with lock:
        try:
            session.lock(name).acquire()
        except holdfast.Deadlock:
            return "refused"
print(gevent.spawn(twice).get())

def finish(grant):
    until(lambda: lock.info().waiters)
    grant.release()
gevent.spawn(finish, lock.acquire())
print("handed", lock.acquire().held)

with cell.watch(name + "/key") as watch:
    reader = gevent.spawn(watch.next)
    gevent.sleep(0)
    cell.put(name + "/key", b"news")
    print(reader.get().value, watch.next(0.01))

def wait_in_both():
    try:
        return bool(session.lock(name).acquire())
    except holdfast.Forked:
        return "forked"
waiter = gevent.spawn(wait_in_both)
until(lambda: lock.info().waiters)
child = gevent.fork()
if child == 0:
    print(waiter.get(), holdfast.connect().describe(name).name == name, flush=True)
    os._exit(0)
from posix import waitpid  # gevent's misses a first child that exits before fork() returns
waitpid(child, 0)
lock.release()
print(waiter.get())
cell.close()
"""


@pytest.mark.parametrize("patch", ["", "from gevent import monkey; monkey.patch_all()"],
                         ids=["plain", "patched"])
def test_greenlets_wait_while_the_others_go_on(python, name, patch):
    program = "import sys; sys.stdout.reconfigure(line_buffering=True)\n" + GREENLETS
    out, err = python(program.format(patch=patch, name=name)).communicate(timeout=60)
    assert (out.splitlines(), err) == (
        ["served [0, 2]", "refused", "handed True", "b'news' None", "forked True", "True"], "")


def test_a_greenlet_hears_of_a_loss(python, cell, name):
    program = f"""
from gevent import monkey; monkey.patch_all()
import holdfast
session = holdfast.connect().session(ttl=60)
grant = session.lock({name!r}).acquire()
loss = grant.lost
while not loss.done():
    session.renew()
print(type(loss.result()).__name__)
"""
    process = python(program)
    (holder,) = wait_for(lambda: cell.describe(name).holders, "it holds", timeout=60)
    cell.force_release(name, holder.token, "a test")
    assert process.communicate(timeout=60) == ("LockLost\n", "")


FENCED_GREENLETS = """
import gevent, holdfast
fence = holdfast.FileFence({file!r})

def write(token):
    try:
        with fence.admit("lock", token):
            print("admitted", token, flush=True)
    except holdfast.Fenced:
        print("fenced", token, flush=True)

with fence.admit("lock", 2):
    waiting = gevent.spawn(write, 1)
    gevent.sleep(0)
waiting.get()
write(3)
"""


def test_a_greenlet_waits_for_a_fence_while_the_admitted_one_goes_on(python, tmp_path):
    program = python(FENCED_GREENLETS.format(file=str(tmp_path / "file")))
    assert program.communicate(timeout=60)[0].splitlines() == ["fenced 1", "admitted 3"]
