"""Watches and the history: every event once and in order, whoever leads."""

import contextlib
import datetime
import gc
import time

import pytest

import holdfast
from cell import Cell, wait_for
from faults import fill, small_disk


def use(session, name, times=1):
    for _ in range(times):
        session.lock(name).acquire().release()


def test_a_watch_tells_what_happens_from_now_on(cell, session, name):
    use(session, name)
    with cell.watch(name) as watch:
        grant = session.lock(name).acquire()
        event = next(watch)
        assert (event.type, event.name, event.token) == ("grant", name, grant.token)
        assert event.revision == grant.token and event.lease == session.lease
        assert event.owner.pid > 0 and abs(event.at - time.time()) < 10
        grant.release()
        assert next(watch).type == "release"
        assert watch.next(timeout=0.05) is None


def test_a_watch_from_a_revision_is_inclusive(cell, session, name):
    use(session, name, 2)
    events = cell.history(name)
    with cell.watch(name, from_revision=events[1].revision) as watch:
        assert [next(watch) for _ in range(3)] == events[1:]


def test_two_watches_of_one_name_each_hear_everything(cell, session, name):
    with cell.watch(name) as one, cell.watch(name) as other:
        use(session, name, 3)
        assert [next(one) for _ in range(6)] == [next(other) for _ in range(6)]


@pytest.mark.needs("mounts")
def test_a_watcher_hears_that_the_history_was_trimmed_as_root(tmp_path):
    with (small_disk(tmp_path / "1", "96m"), Cell(nodes=1, directory=tmp_path) as daemons,
          holdfast.connect(daemons.endpoints, timeout=60) as cell):
        def put():
            # Until it has recorded a large write, the node assumes the worst of their size.
            with contextlib.suppress(holdfast.ResourceExhausted):
                return cell.put("large", bytes(60_000)).revision

        revisions = [wait_for(put, "room", 60) for _ in range(230)]  # over an eighth of the disk
        daemons.wait_recorded()
        fill(tmp_path / "1" / "filler", leave=5_000_000)
        wait_for(lambda: "nearly full" in daemons.lockctl("status").stdout, "the node notices")
        cell.delete("large")  # the node trims its history when it writes
        daemons.wait_recorded()
        (tmp_path / "1" / "filler").unlink()
        daemons.stop(1)  # it has the latest events in memory too
        daemons.start(1)
        with cell.watch("large", from_revision=revisions[0]) as watch:
            with pytest.raises(holdfast.Compacted) as gone:
                watch.next(60)
        oldest = gone.value.oldest
        with cell.watch("large", from_revision=oldest) as watch:
            assert revisions[0] < next(watch).revision == oldest


def test_a_slow_reader_misses_nothing(cell, session, name):
    rounds = 3000  # more events than a watch keeps for its reader
    with cell.watch(name) as watch:
        use(session, name, rounds)
        told = [next(watch) for _ in range(2 * rounds)]
    assert told == cell.history(name)


def test_whoever_watches_needs_nothing_else(daemons, session, name):
    """The connection, which nobody else refers to, is open as long as somebody watches."""
    watch = holdfast.connect(daemons.endpoints).watch(name)
    leaders = holdfast.connect(daemons.endpoints).session().election(name + "/led").observe()
    gc.collect()
    use(session, name)
    assert next(watch).type == "grant" and next(leaders) is None


def test_close_from_another_thread_ends_the_iteration(cell, name, threads):
    with cell.watch(name) as watch:
        told = threads(list, watch)
        time.sleep(0.05)
        watch.close()
    assert told.result(timeout=10) == []
    with pytest.raises(StopIteration):
        next(watch)


def test_closing_the_cell_ends_its_watches(daemons, name, threads):
    cell = holdfast.connect(daemons.endpoints)
    told = threads(list, cell.watch(name))
    cell.close()
    assert told.result(timeout=10) == []


def test_a_watch_goes_on_after_the_leader_is_gone():
    with Cell(nodes=3) as daemons, holdfast.connect(daemons.endpoints) as cell:
        daemons.wait_leader()
        with cell.session() as session, cell.watch("x") as watch:
            use(session, "x", 5)
            leader = daemons.wait_leader()
            daemons.kill(leader)
            use(session, "x", 5)
            told = [next(watch) for _ in range(20)]
            assert [event.type for event in told] == ["grant", "release"] * 10
            assert told == cell.history("x")


def test_the_history_since_a_revision_or_a_time(cell, session, name):
    use(session, name)
    grant, release = cell.history(name)
    assert release.held >= 0 and release.cause == "released" and grant.cause == "free"
    assert cell.history(name, since=release.revision) == [release]
    assert cell.history(name, since=datetime.timedelta(hours=1)) == [grant, release]
    time.sleep(0.02)
    assert cell.history(name, since=datetime.timedelta(milliseconds=1)) == []
    assert cell.history(name + "/below") == []


def test_why_names_who_is_in_the_way(cell, session, other, name, threads, waits_for):
    grant = other.lock(name, reason="restoring").acquire()
    waiting = threads(session.lock(name).acquire)
    waits_for(name)
    why = cell.why(name)
    holder, waiter = why.blockers
    assert (holder.kind, holder.token, holder.lease) == ("holder", grant.token, other.lease)
    assert holder.owner.reason == "restoring" and "restoring" in why.text
    assert (waiter.kind, waiter.position, waiter.lease) == ("waiter", 1, session.lease)
    grant.release()
    waiting.result(timeout=10).release()
    assert cell.why(name).blockers == () and "nothing" in cell.why(name).text
