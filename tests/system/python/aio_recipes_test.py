"""The tests of the blocking recipes, run over holdfast.aio: both must mean the same."""

import inspect

import pytest

import recipes_test
from aio_same_test import Blocking
from holdfast import aio
from recipes_test import LONG, fixture_new, fixture_session, fixture_waiting

__all__ = ["fixture_new", "fixture_session", "fixture_waiting"]

# They reach into the blocking calls, or start programs and cells of their own.
ONLY_BLOCKING = {
    recipes_test.test_a_take_that_is_interrupted_at_any_step_keeps_the_entry,
    recipes_test.test_an_enter_that_is_interrupted_at_any_step_does_not_count,
    recipes_test.test_64_clients_count_without_a_retry,
    recipes_test.test_entries_come_in_order_and_a_long_queue_is_listed_once,
    recipes_test.test_the_entry_of_a_killed_taker_comes_back,
    recipes_test.test_a_change_of_leader_loses_and_doubles_nothing,
}


@pytest.fixture(name="cell")
def fixture_cell(local):
    with Blocking(aio.connect(local.endpoints, timeout=LONG)) as cell:
        yield cell


globals().update((name, test) for name, test in inspect.getmembers(recipes_test)
                 if name.startswith("test_") and test not in ONLY_BLOCKING)
