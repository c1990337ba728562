"""A signal's handler may raise at any moment. Nothing stays locked, and tokens stay true."""

import gc
import itertools
import os
import sys

import pytest

import holdfast
from cell import wait_for

OURS = holdfast.__path__[0]


class Alarm(Exception):
    pass


def every_moment(call, stride=3):
    """Runs call() again and again, and yields after each time. An Alarm comes at the first moment,
    then at the second, and so on. Python runs handlers when a function begins or goes on after a
    `yield`, and when a function of C returns. A quick run tries only every stride-th moment."""
    for moment in itertools.count(1, 1 if os.environ.get("HOLDFAST_LONG") else stride):
        left = moment

        def on_event(frame, event, _):
            nonlocal left
            if event in ("call", "c_return") and frame.f_code.co_filename.startswith(OURS):
                left -= 1
                if left == 0:
                    raise Alarm

        gc.disable()  # an exception in a finalizer goes nowhere
        sys.setprofile(on_event)
        try:
            call()
            assert left > 0, "the exception was swallowed"
        except Alarm:
            pass
        finally:
            sys.setprofile(None)
            gc.enable()
        yield
        if left > 0:
            assert moment > 10
            return


@pytest.fixture(name="nothing_left")
def fixture_nothing_left(cell, name):
    return lambda: wait_for(lambda: not cell.locks(name), lambda: f"{cell.locks(name)} is free")


def test_with_lock_leaves_nothing_locked(session, name, nothing_left):
    lock = session.lock(name)

    def body():
        with lock:
            pass

    for _ in every_moment(body):
        assert not lock.held
        nothing_left()


def test_an_inner_with_of_a_reentrant_lock_leaves_the_outer_one(session, name):
    lock = session.lock(name, reentrant=True)

    def body():
        with lock:
            pass

    with lock as grant:
        for _ in every_moment(body):
            assert grant.held
    assert not grant.held


@pytest.mark.parametrize("acquire", [
    lambda session, name: [session.lock(name).acquire()],
    lambda session, name: session.acquire_all([name + "/1", name + "/2"]),
    lambda session, name: [session.election(name).campaign()],
], ids=["lock", "all", "election"])
def test_an_acquire_returns_its_grants_or_leaves_none(session, name, nothing_left, acquire):
    grants = []
    for _ in every_moment(lambda: grants.extend(acquire(session, name))):
        while grants:
            grants.pop().release()
        nothing_left()


def test_an_interrupted_release_is_made_or_can_be_repeated(session, name, nothing_left):
    lock = session.lock(name)
    lock.acquire()
    for _ in every_moment(lock.release):
        if lock.held:
            lock.release()
        nothing_left()
        lock.acquire()


def test_after_an_interrupted_upgrade_the_token_is_the_cells(session, cell, name):
    lock = session.shared_lock(name)
    lock.acquire()
    for _ in every_moment(lock.upgrade):
        token = lock.token
        assert [holder.token for holder in cell.describe(name).holders] == [token]
        lock.downgrade()


def test_the_end_of_a_sessions_body_closes_it(cell, name, nothing_left):
    def holding():
        session = cell.session()
        return session, session.lock(name).acquire()

    session, grant = holding()
    for _ in every_moment(lambda: session.__exit__(None, None, None)):
        assert not grant.held
        nothing_left()
        session, grant = holding()


def test_a_recipes_body_leaves_no_claim_and_no_member(session, cell, name, nothing_left):
    queue, party = session.queue(name), session.party(name)

    def body():
        with party, queue.take(0):
            pass

    queue.put(b"entry")
    for _ in every_moment(body, stride=13):
        nothing_left()
        wait_for(lambda: not any(key.lease for key in cell.keys(name)), "no leased key is left")
        if not len(queue):
            queue.put(b"entry")


def test_real_signals_leave_nothing_locked(python, name):
    program = f"""
import holdfast, random, signal, time
class Alarm(BaseException):
    pass
def ring(*_):
    raise Alarm
signal.signal(signal.SIGALRM, ring)
cell = holdfast.connect()
lock = cell.session().lock({name!r})
random.seed(1)
for _ in range(150):
    try:
        signal.setitimer(signal.ITIMER_REAL, random.uniform(1e-5, 5e-3))
        while True:
            with lock:
                pass
    except Alarm:
        assert not lock.held
while cell.locks({name!r}):
    time.sleep(0.01)
"""
    assert python(program).communicate(timeout=100) == ("", "")
