"""Grant.should_stop outside lead()."""

import pytest

import holdfast
from cell import wait_for


@pytest.fixture(name="cell")
def fixture_cell(local):
    with holdfast.connect(local.endpoints) as connection:
        yield connection


@pytest.mark.parametrize("end", ["release", "loss", "close"])
def test_it_is_true_once_the_grant_is_not_held(cell, local, name, end):
    grant = cell.lock(name).acquire()
    assert grant.should_stop is False
    {"release": grant.release, "loss": lambda: local.expire(grant), "close": cell.close}[end]()
    assert grant.should_stop is True


def test_it_stays_true_after_a_suspension_even_if_nobody_read_it_meanwhile(cell, local, name):
    with cell.session(ttl=3, ride_out=600) as session:
        read, unread = session.acquire_all([f"{name}/read", f"{name}/unread"])
        assert not (read.should_stop or unread.should_stop)
        local.kill(1)
        wait_for(lambda: session.suspended, "the session is suspended")
        assert read.should_stop
        local.start(1)
        assert read.wait_held(60) and unread.wait_held(60)
        assert read.should_stop and unread.should_stop
        with session.lock(name) as later:
            assert not later.should_stop
