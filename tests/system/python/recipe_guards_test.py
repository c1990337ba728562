"""Each guard of the recipes, with the turn taken away: an intruder acts just before a change."""

import itertools

import pytest

import holdfast
from holdfast._recipes.base import Recipe
from holdfast._recipes.turn import Turn
from recipes_test import LONG, fixture_cell, fixture_new, fixture_session

__all__ = ["fixture_cell", "fixture_new", "fixture_session"]


@pytest.fixture(name="intrude")
def fixture_intrude(monkeypatch):
    """intrude(recipe, act, at) calls act() before the recipe's at-th transaction from now on."""
    def granted(turn, deadline):
        yield from ()
        return True

    monkeypatch.setattr(Turn, "take", granted)
    unused = []

    def intrude(recipe, act, at=1):
        counts = itertools.count(1)
        unused.append(act)

        def txn(*args):
            if next(counts) == at:
                unused.remove(act)
                act()
            return Recipe._txn(recipe, *args)

        recipe._txn = txn
        return recipe

    yield intrude
    assert not unused


def take(queue):
    with queue.take(0) as entry:
        return entry


def fill(queue, come_back):
    queue.put(b"one")
    queue.put(b"two")
    if come_back:
        with pytest.raises(KeyError), queue.take(0):
            raise KeyError


each_consumer = pytest.mark.parametrize("consume", [take, lambda queue: queue.get(0)],
                                        ids=["take", "get"])


@each_consumer
@pytest.mark.parametrize("come_back", [False, True], ids=["new", "come back"])
def test_an_entry_that_another_consumer_has_removed_is_not_delivered(session, intrude, name,
                                                                     consume, come_back):
    other, got = session.queue(name), []
    fill(other, come_back)
    got.append(consume(intrude(session.queue(name), lambda: got.append(other.get(0)))))
    assert got == [b"one", b"two"] and other.get(0) is None


@each_consumer
def test_an_entry_that_an_older_client_has_claimed_is_not_delivered(session, cell, intrude, name,
                                                                    consume):
    """Such a client doesn't write the entry again."""
    fill(session.queue(name), come_back=True)
    (taken,) = cell.keys(name + "/.queue/taken/")
    queue = intrude(session.queue(name), lambda: cell.put(taken.key + ".by", "id", lease=session))
    assert consume(queue) == b"two"


@pytest.mark.parametrize("raised", [None, KeyError()], ids=["finishes", "fails"])
def test_a_taker_whose_claim_is_gone_leaves_the_next_claim_alone(session, cell, name, raised):
    queue = session.queue(name)
    queue.put(b"entry")
    late = queue.take(0)
    late.__enter__()
    cell.delete(cell.keys(name + "/.queue/taken/")[1].key)
    with queue.take(0) as entry:
        before = cell.keys(name + "/")
        late.__exit__(None, raised, None)
        assert entry == b"entry" and cell.keys(name + "/") == before


def test_an_interrupted_get_does_not_put_back_what_another_consumer_got(session, intrude, name):
    other = session.queue(name)
    other.put(b"entry")

    def get_and_interrupt():
        assert other.get(0) == b"entry"
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        intrude(session.queue(name), get_and_interrupt).get(0)
    assert other.get(0) is None


@pytest.mark.parametrize("start", [0, 5])
def test_an_addition_between_reading_and_writing_counts(session, intrude, name, start):
    other = session.counter(name)
    if start:
        other.set(start)
    assert intrude(session.counter(name), lambda: other.add(10)).add() == start + 11


def test_an_open_latch_is_not_counted_further(session, cell, intrude, name):
    other = session.latch(name, 2)
    other.count_down()
    intrude(session.latch(name, 2), other.count_down).count_down()
    assert cell.get(name + "/.latch/count").version == 2


def test_a_foreign_value_in_a_latchs_key_is_escaped_in_the_error(cell, session, name):
    session.latch(name, 2).count_down()
    (count,) = [each for each in cell.keys() if name in each.key and each.key.endswith("count")]
    cell.put(count.key, "two\nlines")
    with pytest.raises(holdfast.InvalidArgument, match=r"counts from b'two\\nlines'"):
        session.latch(name, 2).remaining()


@pytest.mark.parametrize("at", [1, 2])
def test_a_latch_that_another_count_has_begun_is_left_alone(session, intrude, name, at):
    other = session.latch(name, 3)
    with pytest.raises(holdfast.InvalidArgument, match="counts from 3"):
        intrude(session.latch(name, 2), other.count_down, at).count_down()
    assert other.remaining() == 2


def test_two_first_members_of_a_double_barrier_join_one_round(new, cell, intrude, name):
    other = new().double_barrier(name, 1)
    assert intrude(new().double_barrier(name, 1), other.enter).enter(0)
    assert not other.leave(0)


def test_nobody_joins_a_round_whose_members_are_gone(new, intrude, threads, name):
    sessions = [new(), new()]
    for each in [threads(session.double_barrier(name, 2).enter) for session in sessions]:
        assert each.result(LONG)
    late = intrude(new().double_barrier(name, 2), lambda: [each.close() for each in sessions])
    assert not late.enter(0)


def gathering(cell, session, name, n, members):
    """A round with members that only wait. Returns the gate's key and the members' keys."""
    gate = cell.put(f"{name}/.double-barrier/gate", f"round {n} gathering").key
    return gate, [cell.put(f"{name}/.double-barrier/members/round/{each}", b"", lease=session).key
                  for each in range(members)]


def test_a_member_that_joins_late_does_not_close_the_gate_again(session, cell, intrude, name):
    gate, _ = gathering(cell, session, name, 3, 1)
    member = intrude(session.double_barrier(name, 3), lambda: cell.put(gate, "round 3 open"))
    assert member.enter(0)


def test_the_gate_stays_closed_if_a_counted_member_has_given_up(session, cell, intrude, name):
    gate, (first,) = gathering(cell, session, name, 2, 1)

    def give_up():
        cell.txn([], [("delete", first), ("put", gate, "round 2 gathering")])

    assert not intrude(session.double_barrier(name, 2), give_up, at=2).enter(0)


def test_a_member_cannot_give_up_once_the_gate_is_open(session, cell, name):
    gate, _ = gathering(cell, session, name, 3, 1)
    member = session.double_barrier(name, 3)
    give_up = member._give_up
    member._give_up = lambda joined: cell.put(gate, "round 3 open") and give_up(joined)
    assert member.enter(0) and cell.get(gate).value == b"round 3 open"


@pytest.mark.parametrize("n, at", [(1, 3), (2, 2)], ids=["leaves", "gives up"])
def test_the_last_member_does_not_remove_the_next_rounds_gate(session, cell, intrude, name, n, at):
    member = intrude(session.double_barrier(name, n), lambda: gathering(cell, session, name, n, 1),
                     at)
    assert member.enter(0) == (n == 1) and member.leave(0)
    assert cell.get(f"{name}/.double-barrier/gate").value == b"round %d gathering" % n
