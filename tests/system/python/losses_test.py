"""What holders and observers hear when a hold changes hands without its holder."""

import pytest

import holdfast

LONG = 60  # seconds that no test waits out


@pytest.mark.parametrize("taker", ["an admin", "a script"])
def test_a_loss_is_told_although_the_lease_has_as_many_holds(daemons, cell, name, taker):
    with cell.session(ttl=LONG) as session:
        kept, taken = session.lock(name + "/kept").acquire(), session.lock(name).acquire()
        assert daemons.lockctl("acquire", "--lease", session.lease, name + "/too").returncode == 0
        if taker == "an admin":
            cell.force_release(name, taken.token, "it hangs")
        else:
            daemons.lockctl("release", name, "--lease", session.lease, "--token", taken.token)
        session.renew()
        assert isinstance(taken.lost.result(LONG), holdfast.LockLost)
        assert kept.held and not taken.held


def test_a_loss_is_told_among_more_holds_than_an_answer_lists(cell, name):
    with cell.session(ttl=LONG) as session:
        grants = [grant for first in range(0, 2_560, 64) for grant in session.acquire_all(
            [f"{name}/{i:0400}" for i in range(first, first + 64)])]
        cell.force_release(f"{name}/{2_559:0400}", grants[-1].token, "it hangs")
        session.renew()
        assert isinstance(grants[-1].lost.result(LONG), holdfast.LockLost)
        assert all(grant.held for grant in grants[:-1])


def test_an_observer_follows_a_leader_that_adopts_its_lease(cell, other, name):
    first = cell.session(ttl=3)
    assert first.election(name).campaign(b"before")
    leaders = other.election(name).observe()
    assert next(leaders).value == b"before"
    with cell.session(lease=first.lease, secret=first.secret) as again:
        election = again.election(name)
        grant = election.campaign()
        assert next(leaders).token == grant.token
        election.proclaim(b"after")
        assert next(leaders).value == b"after"
        election.resign()
        assert next(leaders) is None
