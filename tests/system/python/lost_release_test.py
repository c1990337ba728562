"""The errors about a lost lock name it exactly once."""

import pytest

import holdfast

LONG = 60


@pytest.mark.parametrize("cause", ["closed lease", "forced release"])
def test_a_lost_lock_is_named_once(daemons, name, cause):
    with holdfast.connect(daemons.endpoints, timeout=LONG) as cell:
        session = cell.session(ttl=LONG)
        grant = session.lock(name).acquire()
        lost = grant.lost
        if cause == "closed lease":
            assert daemons.lockctl("lease", "close", session.lease).returncode == 0
            with pytest.raises(holdfast.LeaseLost):
                session.renew()
        else:
            cell.force_release(name, grant.token, "a test")
            session.renew()
        assert str(lost.result(LONG)).count(name) == 1
        with pytest.raises(holdfast.LockLost) as raised:
            grant.release()
        assert str(raised.value).count(name) == 1
        assert raised.value.lock == name
