"""Nonsense as arguments: each is refused with words about it, and nothing is done."""

import datetime

import pytest

import holdfast
from cell import wait_for

NOT_UTF8 = "caf\udce9"  # as os.listdir() gives a name that is no UTF-8


@pytest.mark.parametrize("ask, says", [
    (lambda cell, session: session.lock(NOT_UTF8), "surrogates"),
    (lambda cell, session: session.lock(""), "name is empty"),
    (lambda cell, session: session.lock("a//b"), "empty path part"),
    (lambda cell, session: session.lock("x" * 513), "513 bytes"),
    (lambda cell, session: session.election(""), "name is empty"),
    (lambda cell, session: session.semaphore("a", capacity=2, permits=3), "3 permits"),
    (lambda cell, session: cell.session(reason="x" * 1025), "1025 bytes"),
    (lambda cell, session: session.acquire_all("abc"), "one lock, not several"),
    (lambda cell, session: session.acquire_all(["a", 5]), "^5 is neither"),
    (lambda cell, session: session.acquire_all([("a",)]), r"^\('a',\) is neither"),
    (lambda cell, session: session.acquire_all([("a", "exclusive", 1)]), "is neither a lock's"),
    (lambda cell, session: session.election("a").campaign(5), "bytes or str, not int"),
    (lambda cell, session: cell.get(NOT_UTF8), "surrogates"),
    (lambda cell, session: cell.put("k", b"", guard=5), "^5 is no compare"),
    (lambda cell, session: cell.txn(compare=["version"]), "^'version' is no compare"),
    (lambda cell, session: cell.watch(from_revision=-1), "^-1 is no revision"),
    (lambda cell, session: cell.history(since=-1), "^-1 is no revision"),
    (lambda cell, session: cell.history(since=1.5), "^1.5 is no revision"),
    (lambda cell, session: cell.history(since=datetime.timedelta(seconds=-1)), "an age can't be"),
])
def test_a_value_that_makes_no_sense_is_an_invalid_argument(cell, session, ask, says):
    with pytest.raises(holdfast.InvalidArgument, match=says):
        ask(cell, session)
    assert not cell.locks("a")


@pytest.mark.parametrize("name", [b"a", 5, None])
def test_a_name_that_is_no_str_is_a_type_error_in_plain_words(cell, session, name):
    for ask in session.lock, session.election, cell.describe, cell.get, cell.why, cell.watch:
        with pytest.raises(TypeError, match="is a str, not"):
            ask(name)


def test_a_compare_may_be_a_list_as_json_has_it(cell, name):
    assert cell.txn(compare=[["version", name, "==", 0]], then=[["put", name, "1"]]).succeeded


def test_no_time_ago_is_not_for_ever(cell, name):
    cell.put(name, b"")
    assert cell.history(name, since=datetime.timedelta(hours=1))
    wait_for(lambda: not cell.history(name, since=datetime.timedelta(0)), "it is some time ago")


def test_a_reason_may_be_as_long_for_a_session_as_for_a_lock(cell, name):
    with cell.session(reason="x" * 1024) as session, session.lock(name):
        assert cell.describe(name).holders[0].owner.reason == "x" * 1024
