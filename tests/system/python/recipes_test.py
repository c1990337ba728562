"""The recipes: what they promise, also when members give up, are interrupted or die."""

import contextlib
import itertools
import threading
import time

import pytest

import holdfast
from cell import wait_for
from holdfast._recipes.base import Recipe
from holdfast.testing import LocalCell

LONG = 60  # seconds that no test waits out


@pytest.fixture(name="cell")
def fixture_cell(local):
    with holdfast.connect(local.endpoints, timeout=LONG) as cell:
        yield cell


@pytest.fixture(name="new")
def fixture_new(cell):
    """new() is another session. It ends with the test, and not earlier on a busy machine."""
    sessions = []

    def new():
        sessions.append(cell.session(ttl=600))
        return sessions[-1]

    return new


@pytest.fixture(name="session")
def fixture_session(new):
    return new()


@pytest.fixture(name="waiting")
def fixture_waiting(cell, name):
    """waiting(n) returns when n callers hold or wait for a turn of the test's recipe."""
    def count():
        return sum(len(lock.holders) + len(lock.waiters) for lock in cell.locks(name + "/"))

    return lambda n: wait_for(lambda: count() == n, lambda: f"{n} wait, not {count()}", LONG)


def nothing_locked(cell, name):
    """A call waits only a few seconds for its cleanup."""
    wait_for(lambda: not cell.locks(name + "/"), "the turn is given back", LONG)


def results(futures):
    return [future.result(LONG) for future in futures]


# -- all of them -----------------------------------------------------------------------------------

WAITS = {
    "barrier": lambda s, name, t: [s.barrier(name).create(), s.barrier(name).wait(t)][1],
    "double_barrier": lambda s, name, t: s.double_barrier(name, 2).enter(t),
    "latch": lambda s, name, t: s.latch(name, 1).wait(t),
    "queue": lambda s, name, t: s.queue(name).get(t),
}
each_wait = pytest.mark.parametrize("wait", WAITS.values(), ids=WAITS)


@each_wait
@pytest.mark.parametrize("timeout", [0, 0.3])
def test_a_wait_that_times_out_leaves_nothing_behind(session, cell, name, wait, timeout):
    began = time.monotonic()
    assert not wait(session, name, timeout)
    assert time.monotonic() - began >= timeout
    nothing_locked(cell, name)
    assert [key.key for key in cell.keys(name + "/") if not key.key.endswith("/up")] == []


@each_wait
def test_a_negative_timeout_is_an_invalid_argument(session, name, wait):
    with pytest.raises(holdfast.InvalidArgument, match="timeout"):
        wait(session, name, -1)


@each_wait
@pytest.mark.parametrize("end", ["expire", "close"])
def test_a_wait_ends_with_its_session(session, local, threads, waiting, name, wait, end):
    waiter = threads(wait, session, name, None)
    waiting(1)
    if end == "expire":
        local.expire(session)
    else:
        session.close()
    assert isinstance(waiter.exception(LONG), holdfast.LeaseLost)
    with pytest.raises(holdfast.LeaseLost):
        wait(session, name, 0)


def test_recipes_locks_and_keys_of_one_name_do_not_meet(session, cell, name):
    cell.put(name, "mine")
    with session.lock(name), session.party(name, b"member") as party:
        session.barrier(name).create()
        session.counter(name).add(5)
        session.queue(name).put(b"entry")
        session.queue(name + "/below").put(b"another")
        assert session.latch(name, 1).remaining() == 1
        assert session.double_barrier(name, 1).enter(0)
        assert party.members() == [b"member"] and session.counter(name).get() == 5
        assert [session.queue(name).get(0), session.queue(name).get(0)] == [b"entry", None]
    assert cell.get(name).value == b"mine"
    assert party.name == name and repr(party) == f"<holdfast.Party {name!r}>"


def test_a_quota_on_a_prefix_of_the_name_covers_the_recipe(session, cell, name):
    cell.set_quota(prefix=name + "/", bytes=1000, reason="test")
    queue = session.queue(name + "/jobs")
    queue.put(bytes(600))
    with pytest.raises(holdfast.ResourceExhausted):
        queue.put(bytes(600))
    with queue.take(0) as entry:
        assert entry == bytes(600)


@pytest.mark.parametrize("call, said", [
    (lambda s: s.queue(""), "name"),
    (lambda s: s.queue("a//b"), "name"),
    (lambda s: s.queue(b"a"), "is a str"),
    (lambda s: s.queue("n" * 401), "at most 400 bytes"),
    (lambda s: s.queue("a/.queue/entries"), "for their own keys"),
    (lambda s: s.queue("a").put(7), "bytes or str"),
    (lambda s: s.party("a", 7), "bytes or str"),
    (lambda s: s.latch("a", -1), "from 0 to"),
    (lambda s: s.double_barrier("a", 0), "from 1 to"),
    (lambda s: s.counter("a").add(1.5), "whole number"),
    (lambda s: s.counter("a").set("7"), "whole number"),
])
def test_bad_arguments_are_refused_with_what_is_right(session, call, said):
    with pytest.raises(holdfast.InvalidArgument, match=said):
        call(session)


def test_the_longest_name_works(session):
    member = session.double_barrier("n" * 400, 1)
    assert member.enter(0) and member.leave(0)


def interrupt_at(monkeypatch, step):
    """Ctrl-C comes just before or after the step-th call that reads or writes keys."""
    steps = itertools.count()

    def interrupted(call):
        def wrapped(*args):
            if next(steps) == step:
                raise KeyboardInterrupt
            result = yield from call(*args)
            if next(steps) == step:
                raise KeyboardInterrupt
            return result
        return wrapped

    for method in ("_get", "_keys", "_txn"):
        monkeypatch.setattr(Recipe, method, interrupted(getattr(Recipe, method)))


def test_a_take_that_is_interrupted_at_any_step_keeps_the_entry(session, cell, name):
    queue = session.queue(name)
    for step in itertools.count():
        queue.put(b"entry")
        taken = None
        with pytest.MonkeyPatch.context() as patch:
            interrupt_at(patch, step)
            try:
                with queue.take(0) as taken:
                    patch.undo()
            except KeyboardInterrupt:
                pass
        if taken:
            break
        nothing_locked(cell, name)
        assert queue.get(LONG) == b"entry"
    assert step > 4


def test_an_enter_that_is_interrupted_at_any_step_does_not_count(session, cell, name):
    for step in range(12):
        with pytest.MonkeyPatch.context() as patch, pytest.raises(KeyboardInterrupt):
            interrupt_at(patch, step)
            session.double_barrier(name, 2).enter(LONG)
        nothing_locked(cell, name)
        assert not session.double_barrier(name, 2).enter(0)


# -- barrier ---------------------------------------------------------------------------------------


def test_a_barrier_holds_all_until_it_is_removed_and_only_one_watches(new, cell, threads, waiting,
                                                                      name):
    with new() as creator:
        assert creator.barrier(name).wait(0) and not creator.barrier(name).remove()
        assert creator.barrier(name).create() and not creator.barrier(name).create()
    waiters = [threads(new().barrier(name).wait) for _ in range(8)]
    waiting(8)
    assert [len(lock.holders) for lock in cell.locks(name + "/")] == [1]
    assert not any(waiter.done() for waiter in waiters)
    barrier = new().barrier(name)
    assert barrier.remove() and barrier.create()
    assert results(waiters) == [True] * 8
    assert not barrier.wait(0)


def test_waiters_go_on_when_the_one_that_watches_dies(new, local, threads, waiting, name):
    barrier, first = new().barrier(name), new()
    barrier.create()
    threads(first.barrier(name).wait)
    waiting(1)
    second = threads(barrier.wait)
    waiting(2)
    local.expire(first)
    barrier.remove()
    assert second.result(LONG)


# -- double barrier --------------------------------------------------------------------------------


def test_members_begin_and_end_each_round_together(new, cell, threads, name):
    log = []

    def work(member):
        for number in range(5):
            log.append((number, 0))
            assert member.enter(LONG)
            log.append((number, 1))
            assert member.leave(LONG)

    results([threads(work, new().double_barrier(name, 4)) for _ in range(4)])
    assert log == sorted(log) and len(log) == 40
    assert cell.keys(name + "/") == []


def test_a_member_that_gave_up_or_died_does_not_count(new, local, threads, waiting, name):
    first, dying = new().double_barrier(name, 3), new()
    entering = threads(first.enter)
    waiting(1)
    assert not new().double_barrier(name, 3).enter(0.1)
    threads(dying.double_barrier(name, 3).enter)
    waiting(2)
    local.expire(dying)
    waiting(1)
    second = threads(new().double_barrier(name, 3).enter)
    waiting(2)
    assert not entering.done()
    assert new().double_barrier(name, 3).enter(0)
    assert results([entering, second]) == [True, True]


def test_leaving_waits_for_the_living_only(new, local, threads, name):
    dying = new()
    one, two = new().double_barrier(name, 2), dying.double_barrier(name, 2)
    assert one.leave(0)  # it never entered
    assert results([threads(one.enter), threads(two.enter)]) == [True, True]
    assert one.enter(0) and not one.leave(0.1)
    leaving = threads(one.leave)
    local.expire(dying)
    assert leaving.result(LONG)


def test_a_latecomer_passes_only_while_a_member_is_inside(new, threads, name):
    sessions = [new(), new(), new()]
    one, two, late = (session.double_barrier(name, 2) for session in sessions)
    results([threads(one.enter), threads(two.enter)])
    with pytest.raises(holdfast.InvalidArgument, match="wait for 2, not for 3"):
        new().double_barrier(name, 3).enter(0)
    assert late.enter(0)
    for session in sessions:
        session.close()
    assert not new().double_barrier(name, 3).enter(0)


def test_members_whose_time_runs_out_as_the_gate_opens_agree(new, threads, name):
    one, two = new(), new()
    for attempt in range(30):
        entered = results([threads(session.double_barrier(f"{name}/{attempt}", 2).enter,
                                   attempt / 3000) for session in (one, two)])
        assert entered[0] == entered[1]


# -- latch, party, counter -------------------------------------------------------------------------


def test_a_latch_opens_at_the_last_count_and_stays_open(new, threads, waiting, name):
    latch = new().latch(name, 9)
    waiters = [threads(new().latch(name, 9).wait) for _ in range(3)]
    waiting(3)

    def count_down():
        with new() as session:
            session.latch(name, 9).count_down()

    results([threads(count_down) for _ in range(8)])
    assert latch.remaining() == 1 and not any(waiter.done() for waiter in waiters)
    with pytest.raises(holdfast.InvalidArgument, match="counts from 9, not from 2"):
        new().latch(name, 2).count_down()
    results([threads(count_down) for _ in range(3)])
    assert results(waiters) == [True] * 3
    assert latch.remaining() == 0 and latch.wait(0)
    assert new().latch(name + "/none", 0).wait(0)


def test_a_party_has_its_living_members_in_the_order_of_joining(session, new, local, name):
    dying = new()
    members = [session.party(name, b"z"), dying.party(name, "dying"), session.party(name, b"z"),
               session.party(name)]
    for member in members + members[:1]:
        member.join()
    onlooker = new().party(name)
    assert onlooker.members() == [b"z", b"dying", b"z", b""]
    local.expire(dying)
    assert members[0].leave() and not members[0].leave() and not onlooker.leave()
    assert onlooker.members() == [b"z", b""]


def test_64_clients_count_without_a_retry(new, threads, name, monkeypatch):
    failed, txn = [], Recipe._txn

    def counted(*args):
        succeeded = yield from txn(*args)
        failed.append(not succeeded)
        return succeeded

    monkeypatch.setattr(Recipe, "_txn", counted)
    monkeypatch.setattr("holdfast._recipes.turn._PATIENCE", LONG)  # a busy machine is no stall
    sums = results([threads(lambda counter: [counter.add() for _ in range(3)], new().counter(name))
                    for _ in range(64)])
    assert sorted(itertools.chain(*sums)) == list(range(1, 193))
    assert failed == [False] * 192


def test_a_counter_takes_any_whole_number(session, cell, name):
    counter = session.counter(name)
    assert counter.get() == 0 and counter.add(-3) == -3
    counter.set(2 ** 70)
    assert counter.add(0) == counter.get() == 2 ** 70
    cell.put(name + "/.counter/value", "many")
    with pytest.raises(holdfast.InvalidArgument, match="no number"):
        counter.add()
    nothing_locked(cell, name)


# -- queue -----------------------------------------------------------------------------------------


def test_entries_come_in_order_and_a_long_queue_is_listed_once(new, name, monkeypatch):
    entries = [b"", *(b"%d" % number for number in range(50)), bytes(64 * 1024)]
    with new() as producer:
        for entry in entries:
            producer.queue(name).put(entry)
    listed, keys = [], Recipe._keys
    monkeypatch.setattr(Recipe, "_keys",
                        lambda self, prefix: listed.append(prefix) or keys(self, prefix))
    consumer = new()
    assert [consumer.queue(name).get(0) for _ in entries] == entries
    assert sum(prefix.endswith("entries/") for prefix in listed) == 1


def test_consumers_are_served_in_the_order_in_which_they_came(new, threads, waiting, name):
    consumers = []
    for count in range(1, 6):
        consumers.append(threads(new().queue(name).get))
        waiting(count)
    queue = new().queue(name)
    assert queue.get(0) is None
    for number in range(5):
        queue.put(str(number))
    assert results(consumers) == [b"0", b"1", b"2", b"3", b"4"]


def test_each_entry_goes_to_one_of_many_consumers_that_do_not_wait(session, new, threads, name):
    for number in range(80):
        session.queue(name).put(str(number))

    def take(queue):
        with queue.take(0) as entry:
            return entry

    def consume(queue):
        return [entry for _ in range(10) for entry in (queue.get(0), take(queue))]

    got = results([threads(consume, new().queue(name)) for _ in range(4)])
    assert sorted(map(int, itertools.chain(*got))) == list(range(80))


def test_a_stopped_consumer_does_not_hide_the_entries(session, new, name):
    with new().lock(name + "/.queue/turn"):
        session.queue(name).put(b"entry")
        assert session.queue(name).get(0) == b"entry"


def test_a_taken_entry_is_hidden_and_comes_back_first_if_the_body_raises(session, cell, name):
    queue = session.queue(name)
    for entry in (b"one", b"two", b"three"):
        queue.put(entry)
    for expected in (b"two", None):
        with pytest.raises(KeyError), queue.take() as entry:
            assert entry == b"one"
            if expected:
                assert queue.get(0) == expected
            raise KeyError
    for expected in (b"one", b"three", None):
        with queue.take(0) as entry:
            assert entry == expected
    assert [key.key for key in cell.keys(name + "/")] == [name + "/.queue/head"]


def test_an_entry_that_always_fails_is_known_by_its_attempts(session, name):
    queue, seen = session.queue(name), []
    queue.put(b"poison")
    queue.put(b"good")
    for _ in range(5):
        taking = queue.take(0)
        with contextlib.suppress(KeyError), taking as entry:
            seen.append((entry, taking.attempts))
            if entry == b"poison" and taking.attempts < 3:
                raise KeyError
    assert seen == [(b"poison", 1), (b"poison", 2), (b"poison", 3), (b"good", 1), (None, 0)]


def test_the_size_counts_members_and_waiting_entries(session, name):
    queue, party = session.queue(name), session.party(name)
    assert queue and party and (queue.size(), party.size()) == (0, 0)
    for entry in (b"one", b"two", b"three"):
        queue.put(entry)
    with pytest.raises(KeyError), party, queue.take():
        assert (queue.size(), party.size()) == (2, 1)
        raise KeyError
    assert (queue.size(), party.size()) == (3, 0)
    if isinstance(queue, holdfast.Queue):
        assert (len(queue), len(party)) == (3, 0)


def test_a_taker_that_lost_its_session_does_not_remove_anothers_entry(new, local, threads, waiting,
                                                                      name):
    taker, queue, taken, done = new(), new().queue(name), threading.Event(), threading.Event()

    def take_and_fail():
        with queue.take():
            taken.set()
            done.wait(LONG)
            raise KeyError

    queue.put(b"entry")
    with pytest.raises(holdfast.LeaseLost), taker.queue(name).take():
        second = threads(take_and_fail)
        waiting(1)
        local._lockctl("lease", "close", taker.lease, "--reason", "a test")  # unknown to the taker
        assert taken.wait(LONG)
    done.set()
    assert isinstance(second.exception(LONG), KeyError) and queue.get(0) == b"entry"


def test_the_entry_of_a_killed_taker_comes_back(daemons, python, name):
    with holdfast.connect(daemons.endpoints, timeout=LONG) as cell, cell.session(600) as session:
        session.queue(name).put(b"entry")
        taker = python(f"""
import os, holdfast
while True:
    try:
        with holdfast.connect().session(ttl=2).queue({name!r}).take() as entry:
            print(entry.decode(), flush=True)
            os.kill(os.getpid(), 9)
    except (holdfast.LeaseLost, holdfast.Unavailable):
        pass  # a busy machine
""")
        assert taker.stdout.readline() == "entry\n"
        assert session.queue(name).get(LONG) == b"entry"


def test_a_change_of_leader_loses_and_doubles_nothing(threads):
    with LocalCell() as local, holdfast.connect(local.endpoints, timeout=LONG) as cell:
        session = cell.session(ttl=600)
        queue, counter = session.queue("jobs"), session.counter("done")

        def consume():
            for _ in range(20):
                with queue.take() as entry:
                    counter.add(int(entry))

        consumers = [threads(consume) for _ in range(2)]
        for number in range(40):
            queue.put(str(number))
            if number == 20:
                local.kill(local.wait_leader())
        results(consumers)
        assert counter.get() == sum(range(40)) and queue.get(0) is None
