"""The error of a lost grant says which lock it is about."""

import holdfast
from holdfast.testing import LocalCell


def test_each_grant_of_a_lost_session_names_its_own_lock():
    with LocalCell(nodes=1) as local, holdfast.connect(local.endpoints, timeout=60) as cell:
        session = cell.session(ttl=600)
        early, late = session.acquire_all(["ledger", "report"])
        assert not early.lost.done()  # only this future exists before the loss
        local.expire(session)
        for grant in early, late:
            error = grant.lost.result(60)
            assert isinstance(error, holdfast.LeaseLost) and error.lock == grant.lock
            assert str(error).count(grant.lock) == 1
