"""A hold that was released by force blocks others until its program has let go."""

import time

import pytest

import holdfast

LONG = 60


@pytest.fixture(name="forced")
def fixture_forced(cell, name):
    """A grant whose library has noticed the forced release."""
    with cell.session(ttl=LONG) as session:
        grant = session.lock(name).acquire()
        cell.force_release(name, grant.token, "a test")
        session.renew()
        grant.lost.result(LONG)
        yield session, grant


def is_free(other, name):
    lock = other.lock(name)
    grant = lock.acquire(blocking=False)
    if grant:
        lock.release()
    return bool(grant)


def test_the_program_lets_go_and_learns_of_its_loss(forced, other, name):
    _, grant = forced
    assert not is_free(other, name)
    with pytest.raises(holdfast.LockLost):
        grant.release()
    assert is_free(other, name)


def test_closing_the_session_ends_the_wait(forced, other, name):
    session, _ = forced
    assert not is_free(other, name)
    session.close()
    assert is_free(other, name)


def test_now_ends_a_wait_that_has_begun(forced, cell, other, name):
    _, grant = forced
    with pytest.raises(holdfast.NotHeld):
        cell.force_release(name, grant.token, "again")
    assert not is_free(other, name)
    cell.force_release(name, grant.token, "it is powered off", now=True)
    assert is_free(other, name)
    assert "it is powered off" in [e for e in cell.history(name) if e.type == "delay"][0].note


def test_why_names_the_former_holder(forced, cell, name):
    session, grant = forced
    why = cell.why(name)
    [blocker] = why.blockers
    assert (blocker.kind, blocker.token, blocker.lease) == ("delay", grant.token, session.lease)
    assert 0 < blocker.remaining <= LONG
    assert "released by force" in why.text


def test_a_program_that_never_lets_go_blocks_others_for_one_ttl(cell, other, name):
    with cell.session(ttl=3) as session:
        grant = session.lock(name).acquire()
        began = time.monotonic()
        cell.force_release(name, grant.token, "a test")
        assert other.lock(name).acquire(timeout=LONG)
        assert time.monotonic() - began >= 0.98 * 3
        assert not grant.held
