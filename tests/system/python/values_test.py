"""What the cell tells as values: fields that no other test looks at."""

import time

import pytest

import holdfast
from holdfast import aio


def is_now(moment):
    return abs(moment - time.time()) < 60


def test_the_status_of_a_quiet_cell(cell):
    """All nodes are whole, know each other, and have nothing to catch up with."""
    status = cell.status()
    assert status.level >= 2
    for node in status.nodes:
        assert node.level >= status.level
        assert (node.voter, node.damage, node.away, node.timer_trouble) == (True, "", "", "")
        assert node.ballot == status.nodes[0].ballot and node.ballot.count(".") == 1
        assert node.recorded <= node.applied <= node.chosen
        assert node.lag < 100 and node.waiting_for == ""
        assert node.log_bytes > 0 and node.state_bytes > 0
        assert 0 < node.disk_free <= node.disk_size and "is nearly full" not in node.disk_trouble
        assert (node.snapshot_from, node.snapshot_bytes, node.snapshot_total) == (0, 0, 0)
        assert (node.clock_trouble, node.clock_stands_back) == ("", False)
        assert is_now(node.wall_clock) and node.wall_clock_trouble == ""
        assert node.clock_ppm is None or abs(node.clock_ppm) <= 10_000 + node.clock_error_ppm


def test_a_holder_a_waiter_and_a_blocker_name_the_same_hold(session, other, cell, threads, name,
                                                            waits_for):
    grant = session.lock(name).acquire()
    waiting = threads(other.lock(name).acquire)
    waits_for(name)
    info = cell.describe(name)
    (blocker,) = cell.why(name).blockers[:1]
    assert blocker.holder == info.holders[0].holder and 0 <= blocker.age < 60
    assert info.waiters[0].holder > 0
    (lease,) = [lease for lease in cell.leases() if lease.lease == other.lease]
    assert lease.waits == 1 and is_now(lease.opened_at)
    grant.release()
    waiting.result(10).release()
    granted = [event for event in cell.history(name) if event.type == "grant"]
    assert granted[0].waited <= granted[1].waited < 60


def test_a_lock_tells_its_true_counts_and_its_drain(session, cell, name):
    with session.lock(name):
        cell.drain(name, "repairs")
        info = cell.describe(name)
        cell.undrain(name)
    assert (info.holder_count, info.waiter_count) == (1, 0) and "repairs" in info.drain


def test_each_grant_of_a_semaphore_has_the_lowest_free_numbers(session, other, cell, name):
    first = session.semaphore(name, 4).acquire()
    second = other.semaphore(name, 4, permits=2).acquire()
    first.release()
    third = aio.Grant(session.semaphore(name, 4, permits=2).acquire())
    numbers = [(0,), (1, 2), (0, 3)]
    assert [grant.permit_numbers for grant in (first, second, third)] == numbers
    assert [holder.permit_numbers for holder in cell.describe(name).holders] == numbers[1:]
    assert [event.permit_numbers for event in cell.history(name)
            if event.type == "grant"] == numbers
    with session.lock(name + "/lock") as grant:
        assert grant.permit_numbers == ()


def test_the_text_of_a_key_is_not_shown():
    tls = holdfast.TLS("ca.crt", "a.crt", "-----BEGIN PRIVATE KEY-----\nsecret")
    assert "secret" not in repr(tls) and "cert='a.crt'" in repr(tls)


def test_a_grant_changes_its_mode_in_place(session, other, name):
    grant = session.lock(name, mode="protected-write").acquire()
    assert grant.convert("concurrent-write") is True
    assert grant.mode == "concurrent-write"
    assert other.lock(name, mode="concurrent-write").try_acquire()
    assert grant.convert("exclusive", timeout=0.05) is False


def test_drains_and_quotas_tell_who_made_them_when_and_how_much(cell, name):
    cell.drain(name, "repairs")
    cell.set_quota(prefix=name, bytes=1, reason="small")
    (drain,) = [drain for drain in cell.drains() if drain.prefix == name]
    (quota,) = [quota for quota in cell.quotas() if quota.prefix == name]
    assert drain.by == quota.by != ""
    assert is_now(drain.since) and is_now(quota.since)
    assert (quota.limits.bytes, quota.used.bytes) == (1, 0)
    with pytest.raises(holdfast.ResourceExhausted) as refused:
        cell.put(name, b"much more than one")
    assert refused.value.limit == "quotaBytes"
    assert cell.undrain(name) and cell.end_quota(prefix=name)


def test_an_admission_lasts_until_its_block_ends(tmp_path):
    path = tmp_path / "guarded"
    path.touch()
    with holdfast.FileFence(path).admit("a", 1) as admission:
        assert isinstance(admission, holdfast.Admission)
