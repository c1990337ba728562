"""Watches, observers and recipes when the cell is restored, forced or bootstrapped again."""

import asyncio
import json
import subprocess

import pytest

import holdfast
from cell import FORCE_NOW, Cell, wait_for
from holdfast import aio
from shell import Shell

LONG = 60  # seconds that no test waits out
LOST = 76
DAY_MS = 86_400_000


@pytest.fixture(name="daemons")
def fixture_daemons():
    with Cell(nodes=1) as running:
        running.wait_leader()
        yield running


@pytest.fixture(name="cell")
def fixture_cell(daemons):
    with holdfast.connect(daemons.endpoints, timeout=LONG) as connection:
        yield connection


@pytest.fixture(name="backup")
def fixture_backup(daemons, cell):
    """A backup in which config/mode is "old"."""
    for value in ("older", "old"):
        cell.put("config/mode", value)
    return daemons.save_backup()


def bootstrap_again(daemons, _backup):
    """Replaces the cell with an unrelated one, whose revisions start at 1."""
    daemons.kill(1)
    daemons.wipe(1)
    daemons.start()
    daemons.wait_leader()


each_new_cell = pytest.mark.parametrize("replace", [Cell.restore, bootstrap_again])


def first_revision(daemons):
    with holdfast.connect(daemons.endpoints, timeout=LONG) as cell:
        return max((e.revision for e in cell.history() if e.cause == "new cell"), default=1)


def oldest_of(watch, timeout=LONG):
    """The `oldest` with which the watch fails before it delivers another event."""
    with pytest.raises(holdfast.Compacted, match="restored or replaced") as gap:
        watch.next(timeout)
    return gap.value.oldest


@each_new_cell
def test_an_idle_watch_fails_and_a_new_one_starts_at_oldest(daemons, cell, backup, replace):
    saved = cell.put("config/mode", "rolled back").revision
    watches = [cell.watch("config/"), cell.watch("config/"), cell.watch("config/", saved + 1)]
    cell.get("config/mode")  # a round trip, so that the last watch has reached the old cell
    replace(daemons, backup)
    oldest = first_revision(daemons)
    assert [oldest_of(watch, 20) for watch in watches] == [oldest] * 3  # before a poll's 30 s
    with cell.watch("config/") as from_now, cell.watch("config/", oldest) as from_oldest:
        put = cell.put("config/later", "1")
        assert from_now.next(LONG).revision == from_oldest.next(LONG).revision == put.revision


@each_new_cell
@pytest.mark.parametrize("transactions", [1, 50], ids=["some", "more than its queue holds"])
def test_a_watch_with_undelivered_events_fails_after_them(daemons, cell, backup, replace,
                                                          transactions):
    slow, quick = cell.watch("config/"), cell.watch("config/")
    for _ in range(transactions):
        cell.txn(then=[("put", f"config/{i}", "rolled back") for i in range(100)])
    sent = [quick.next(LONG) for _ in range(100 * transactions)]
    replace(daemons, backup)
    assert oldest_of(quick) == first_revision(daemons)
    cell.put("config/later", "1")
    delivered = []
    with pytest.raises(holdfast.Compacted) as gap:
        while event := slow.next(LONG):
            delivered.append(event)
    assert delivered == sent[:4096]
    assert gap.value.oldest == first_revision(daemons)


@each_new_cell
@pytest.mark.parametrize("has_noticed", [False, True])
def test_a_watch_from_the_old_cells_revision_fails(daemons, cell, backup, replace, has_noticed):
    saved = cell.put("config/mode", "rolled back").revision
    replace(daemons, backup)
    if has_noticed:
        cell.get("config/mode")
    assert oldest_of(cell.watch("config/", saved + 1)) == first_revision(daemons)


def test_a_new_client_rejects_the_revisions_that_each_restore_rolled_back(daemons, cell):
    saved = []
    for _ in range(2):
        backup = daemons.save_backup()
        saved.append(cell.put("config/mode", "rolled back").revision + 1)
        daemons.restore(backup)
        cell.get("config/mode")
    with holdfast.connect(daemons.endpoints, timeout=LONG) as new:
        reported = {oldest_of(new.watch("config/", each)) for each in saved}
    assert reported == {first_revision(daemons)}


def test_a_watch_from_a_revision_that_the_backup_contains_fails(daemons, cell, backup):
    """It would miss the ephemeral keys that the restore has deleted."""
    daemons.restore(backup)
    with holdfast.connect(daemons.endpoints, timeout=LONG) as new:
        for each in cell, new:
            last = each.get("config/mode").revision
            for revision in last, last + 1:
                assert oldest_of(each.watch("config/", revision)) == first_revision(daemons)


def test_only_the_history_can_start_at_the_oldest_event_of_a_pruned_backup(daemons, cell):
    cell.put("config/mode", "pruned")
    daemons.wait_recorded()
    daemons.stop(1)
    noted = daemons.nodes[1].data_dir / "cell-time"
    clock, cell_id, slot, ms, at_ns = noted.read_text().split()
    noted.write_text(f"{clock} {cell_id} {slot} {int(ms) + 14 * DAY_MS:020} {at_ns}\n")
    daemons.start()
    kept = cell.put("config/mode", "kept")  # the node prunes its history when it writes
    daemons.restore(daemons.save_backup())
    with pytest.raises(holdfast.Compacted) as gap:
        cell.history(since=2)
    assert cell.history("config/mode", since=gap.value.oldest)[0].revision == kept.revision
    assert oldest_of(cell.watch("config/", gap.value.oldest)) == first_revision(daemons)


def test_a_watch_that_is_opened_during_a_restore_fails(daemons, cell, backup):
    """Nothing is rolled back, but ephemeral keys are deleted without an event."""
    last = cell.get("config/mode").revision
    daemons.pause(1)
    watch = cell.watch("config/", last + 1)
    daemons.restore(backup)
    assert oldest_of(watch) == first_revision(daemons)


def test_the_whole_history_of_a_restored_cell_can_still_be_replayed(daemons, cell, backup):
    daemons.restore(backup)
    old = cell.get("config/mode").revision
    cell.put("config/mode", "new")
    with cell.watch("config/", from_revision=1) as watch:
        assert [watch.next(LONG).value for _ in range(3)] == [b"older", b"old", b"new"]
    assert [e.value for e in cell.history("config/mode", since=old)] == [b"old", b"new"]


@pytest.mark.parametrize("is_restored", [False, True])
def test_a_watch_from_a_future_revision_waits_for_it(daemons, cell, backup, is_restored):
    if is_restored:
        daemons.restore(backup)
        cell.get("config/mode")
    newest = cell.put("config/mode", "0").revision
    with cell.watch("config/", newest + 2) as watch:
        cell.get("config/mode")  # a round trip, so that the watch starts before the puts
        puts = [cell.put("config/mode", value) for value in "12"]
        assert watch.next(LONG).revision == puts[1].revision


def test_a_watch_survives_restarts_but_not_a_forced_cell():
    with Cell(nodes=3) as daemons, holdfast.connect(daemons.endpoints, timeout=LONG) as cell:
        watch = cell.watch("config/")
        for restarted in ([daemons.wait_leader()], daemons.nodes):
            for i in restarted:
                daemons.kill(i)
            daemons.start()
            assert cell.put("config/mode", "kept").revision == watch.next(LONG).revision
        for i in daemons.nodes:
            daemons.kill(i)
        daemons.start(1, args=FORCE_NOW)
        assert oldest_of(watch) == first_revision(daemons)


def test_a_thousand_watches_survive_a_restart_and_notice_a_restore(daemons, cell, backup):
    """They all read the node's record at once, which exceeds its limit of such reads."""
    watches = [cell.watch(f"config/{i}/") for i in range(1000)]
    cell.put("elsewhere", "1")
    daemons.stop(1)
    daemons.start(1)
    for i, watch in enumerate(watches):
        assert cell.put(f"config/{i}/mode", "1").revision == watch.next(LONG).revision
    daemons.restore(backup)
    assert {oldest_of(watch) for watch in watches} == {first_revision(daemons)}


def test_oldest_is_exact_for_a_client_that_may_not_read_the_first_event(daemons, cell, tmp_path):
    socket = f"unix:{tmp_path}/socket"
    daemons.args = ["--listen", daemons.endpoints, "--listen", socket]
    daemons.stop(1)
    daemons.start(1)
    administrator = json.loads(daemons.change("-o", "json", "whoami", endpoints=socket))["name"]
    for command in (("set", administrator, "", "admin"), ("set", "*", "config/", "use"),
                    ("enable",)):
        daemons.change("acl", *command, endpoints=socket)
    watch = cell.watch("config/")
    daemons.restore(daemons.save_backup(endpoints=socket))
    cell.get("config/mode")
    cell.put("config/mode", "new")
    with holdfast.connect(socket, timeout=LONG) as unrestricted:
        (first,) = [e for e in unrestricted.history() if e.cause == "new cell"]
    assert oldest_of(watch) == first.revision


@each_new_cell
def test_an_observer_reads_the_leader_again(daemons, cell, backup, replace, threads):
    def next_of(observer):
        leader = threads(next, observer).result(LONG)
        return leader and leader.value

    with holdfast.connect(daemons.endpoints, timeout=LONG) as candidates:
        old = candidates.session(ttl=600).election("led").campaign("old")
        led, vacant = (cell.session().election(name).observe() for name in ("led", "vacant"))
        assert (next_of(led), next_of(vacant)) == (b"old", None)
        replace(daemons, backup)
        assert next_of(led) is None
        wait_for(lambda: not old.held, "the old leader notices", LONG)
        with candidates.session(ttl=600) as session:
            with session.election("led").campaign("new"), session.election("vacant").campaign("1"):
                assert (next_of(led), next_of(vacant)) == (b"new", b"1")
            assert (next_of(led), next_of(vacant)) == (None, None)


def test_asyncio_watches_fail_and_observers_continue(daemons, backup):
    async def main():
        async with aio.connect(daemons.endpoints, timeout=LONG) as cell:
            election = (await cell.session(ttl=600)).election("led")
            old = await election.campaign("old")
            watch, leaders = await cell.watch("config/"), await election.observe()
            assert (await anext(leaders)).token == old.token
            await asyncio.to_thread(daemons.restore, backup)
            with pytest.raises(holdfast.Compacted) as gap:
                await anext(watch)
            assert await anext(leaders) is None
            new = await (await cell.session(ttl=600)).election("led").campaign("new")
            assert (await anext(leaders)).token == new.token
            return gap.value.oldest

    assert asyncio.run(asyncio.wait_for(main(), LONG)) == first_revision(daemons)


def test_recipes_report_their_lost_session_and_work_in_a_new_one(daemons, cell, threads):
    def start_waits(session):
        waits = [threads(session.barrier("r").wait), threads(session.latch("r", 1).wait),
                 threads(session.queue("r").get)]
        wait_for(lambda: len(cell.locks("r/")) == len(waits), "each has its turn", LONG)
        return waits

    old = cell.session(ttl=600)
    old.barrier("r").create()
    waits = start_waits(old)
    daemons.restore(daemons.save_backup())
    for wait in waits:
        assert isinstance(wait.exception(LONG), holdfast.LeaseLost)
    with cell.session(ttl=600) as new:
        waits = start_waits(new)
        new.barrier("r").remove()
        new.latch("r", 1).count_down()
        new.queue("r").put(b"job")
        assert all(wait.result(LONG) for wait in waits)


def test_lockctl_stops_following_events_but_keeps_observing(daemons, cell, backup):
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with Shell(daemons.endpoints) as shell:
        old = cell.session(ttl=600).election("led").campaign("old")
        saved = cell.put("config/mode", "rolled back").revision
        resume = ("watch", "config/", "--from", saved)
        followers = [shell.start(*args, **pipes) for args in (
            resume, (*resume, "--", "cat"), ("history", "config/", "--since", saved, "-f"))]
        observer = shell.start("observe", "led", **pipes)
        assert all("config/mode" in each.stdout.readline() for each in followers)
        assert f"token {old.token}," in observer.stdout.readline()
        daemons.restore(backup)
        for follower in [*followers, shell.start(*resume, **pipes)]:
            output, errors = follower.communicate(timeout=LONG)
            assert (follower.returncode, output) == (LOST, "")
            assert f"begins with revision {first_revision(daemons)}" in errors
        assert observer.stdout.readline() == "vacant\n"
        shell.start("elect", "led", "--value", "new", "--", "cat", stdin=subprocess.PIPE)
        assert "value new" in observer.stdout.readline()


def test_a_history_listing_fails_if_the_cell_is_bootstrapped_again_between_pages(daemons, cell):
    for _ in range(25):
        cell.txn(then=[("put", f"config/{i}", "x") for i in range(100)])
    with Shell(daemons.endpoints) as shell:
        listing = shell.start("-o", "json", "history", stdout=subprocess.PIPE,
                              stderr=subprocess.PIPE)
        listing.stdout.readline()  # the rest of the first page is more than the pipe holds
        bootstrap_again(daemons, None)
        _, errors = listing.communicate(timeout=LONG)
    assert listing.returncode == LOST and "restored or replaced" in errors
