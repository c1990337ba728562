"""The tests of the blocking package, run over holdfast.aio: both must mean the same."""

import asyncio
import inspect
import weakref

import pytest

import acquire_test
import election_test
import keys_test
import modes_test
import release_test
import watch_test
from holdfast import _holdfast, aio
from holdfast._aio.steps import Facade
from holdfast._runtime import agent

ONLY_BLOCKING = {
    # About threads.
    acquire_test.test_each_job_of_a_pool_is_an_agent_of_its_own,
    acquire_test.test_others_go_on_while_one_waits,
    acquire_test.test_tasks_that_use_threads_exclude_each_other,
    # Slow, and about the library below both packages.
    watch_test.test_a_slow_reader_misses_nothing,
}
SPECIAL = {"__enter__": "__aenter__", "__exit__": "__aexit__", "__next__": "__anext__"}


def in_task(call):
    """What call() gives, awaited if need be. All tasks of one thread are one agent here."""
    async def task():
        setattr(asyncio.current_task(), agent._AGENT, _holdfast.this_thread())
        result = call()
        results.append(await result if inspect.isawaitable(result) and not hasattr(result, "done")
                       else result)

    results = []
    asyncio.run(task())
    return outside(results.pop())


def outside(value):
    if isinstance(value, Facade):
        return vars(value).get("blocking", lambda: None)() or Blocking(value)
    return tuple(map(outside, value)) if type(value) is tuple else value


def inside(value):
    if type(value) in (list, tuple):
        return type(value)(map(inside, value))
    return value.facade if isinstance(value, Blocking) else value


class Blocking:
    """An object of holdfast.aio, for tests that don't await."""

    def __init__(self, facade):
        self.facade = facade
        facade.blocking = weakref.ref(self)

    def __getattr__(self, name):
        member = in_task(lambda: getattr(self.facade, SPECIAL.get(name, name)))
        if not callable(member):
            return member
        return lambda *args, **kwargs: in_task(
            lambda: member(*args, **{key: inside(value) for key, value in kwargs.items()}))

    def __repr__(self):
        return repr(self.facade).replace("<holdfast.aio.", "<holdfast.")

    def __enter__(self):
        return self.__getattr__("__enter__")()

    def __exit__(self, *raised):
        return self.__getattr__("__exit__")(*raised)

    def __iter__(self):
        return self

    def __next__(self):
        try:
            return self.__getattr__("__next__")()
        except StopAsyncIteration:
            raise StopIteration from None


@pytest.fixture(name="cell")
def fixture_cell(daemons):
    with Blocking(aio.connect(daemons.endpoints)) as connection:
        yield connection


@pytest.fixture(name="other")
def fixture_other(daemons):
    with Blocking(aio.connect(daemons.endpoints)) as connection, connection.session() as opened:
        yield opened


for module in acquire_test, election_test, keys_test, modes_test, release_test, watch_test:
    for test_name, test in vars(module).items():
        if test_name.startswith("test_") and test not in ONLY_BLOCKING:
            if {"cell", "session"} & set(inspect.signature(test).parameters):
                assert test_name not in globals()
                globals()[test_name] = test
del test
