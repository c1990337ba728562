"""A test gets another try after a stall of the machine, and for no other reason."""

import time

import pytest

import stalls


def test_a_failure_without_a_stall_is_final(monkeypatch, tmp_path):
    monkeypatch.setattr(stalls, "longest_stall", lambda *_: stalls.STALL_S / 2)
    results = [False, True]
    with pytest.raises(AssertionError, match="not true: it holds"):
        stalls.unless_stalled(lambda: results.pop(0), "it holds", tmp_path)
    assert results == [True]


def test_a_failure_during_a_stall_of_the_disk_gets_another_try(monkeypatch, tmp_path):
    monkeypatch.setattr("os.fdatasync", lambda _: time.sleep(2 * stalls.STALL_S))
    results = [None, "held"]
    assert stalls.unless_stalled(lambda: results.pop(0), "it holds", tmp_path) == "held"
    with pytest.raises(AssertionError, match="not true"):
        stalls.unless_stalled(lambda: None, "it holds", tmp_path)
