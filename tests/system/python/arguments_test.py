"""Durations may be timedeltas, a wrong type is named, and acquire(5) is rejected."""

import asyncio
import inspect
import re
import types
from datetime import timedelta
from decimal import Decimal
from fractions import Fraction

import pytest

import holdfast
from holdfast import aio, testing

BRIEF = timedelta(milliseconds=20)
MINUTE = timedelta(minutes=1)


async def done(result):
    return await result if inspect.isawaitable(result) else result


async def then(first, call):
    return await done(call(await done(first)))


async def take(it, duration):
    taking = it.session.queue(it.name).take(duration)
    if it.package is aio:
        async with taking as entry:
            return entry
    with taking as entry:
        return entry


async def leave(it, duration):
    members = [it.session.double_barrier(it.name, 1) for _ in range(2)]
    for member in members:
        assert await done(member.enter(MINUTE))
    return await done(members[0].leave(duration))


async def upgrade(it, call):
    lock = it.session.shared_lock(it.name)
    return await done(call(lock, await done(lock.acquire())))


# Each of these would wait forever without its timeout: a rival holds `it.name` in shared mode.
WAITS = {
    "acquire": lambda it, t: it.cell.lock(it.name).acquire(timeout=t),
    "Cell.lock": lambda it, t: it.cell.lock(it.name, timeout=t).acquire(),
    "Session.lock": lambda it, t: it.session.lock(it.name, timeout=t).acquire(),
    "acquire_all": lambda it, t: it.session.acquire_all([it.name], t),
    "Lock.upgrade": lambda it, t: upgrade(it, lambda lock, grant: lock.upgrade(t)),
    "Grant.upgrade": lambda it, t: upgrade(it, lambda lock, grant: grant.upgrade(t)),
    "convert": lambda it, t: upgrade(it, lambda lock, grant: grant.convert("exclusive", t)),
    "campaign": lambda it, t: it.session.election(it.name + "/led").campaign(timeout=t),
    "Watch.next": lambda it, t: then(it.cell.watch(it.name + "/no"), lambda watch: watch.next(t)),
    "Barrier.wait": lambda it, t: it.session.barrier(it.name).wait(t),
    "Latch.wait": lambda it, t: it.session.latch(it.name, 1).wait(t),
    "enter": lambda it, t: it.session.double_barrier(it.name, 2).enter(t),
    "leave": leave,
    "get": lambda it, t: it.session.queue(it.name).get(t),
    "take": take,
}
OTHERS = {
    "connect timeout": lambda it, t: it.package.connect("unix:none", timeout=t).close(),
    "session ttl": lambda it, t: it.cell.session(ttl=t),
    "session lock_delay": lambda it, t: it.cell.session(lock_delay=t),
    "session ride_out": lambda it, t: it.cell.session(ride_out=t),
    "set_ttl seconds": lambda it, t: it.session.set_ttl(t),
    "lock ttl": lambda it, t: it.cell.lock(it.name, ttl=t),
    "lock max_hold": lambda it, t: it.cell.lock(it.name, max_hold=t),
    "semaphore ttl": lambda it, t: it.cell.semaphore(it.name, 2, ttl=t),
    "semaphore max_hold": lambda it, t: it.session.semaphore(it.name, 2, max_hold=t),
    "wait_held timeout": lambda it, t: upgrade(it, lambda lock, grant: grant.wait_held(t)),
    "only_one wait": lambda it, t: holdfast.only_one(it.name, wait=t),
}


@pytest.fixture(name="call", params=[holdfast, aio], ids=["blocking", "aio"])
def fixture_call(request, local):
    """call(function, value) awaits function(it, value), where `it` has a cell and a session."""
    name = re.sub(r"\W+", "-", request.node.name)

    async def call(function, value):
        cell = request.param.connect(local.endpoints, timeout=60)
        try:
            it = types.SimpleNamespace(package=request.param, cell=cell, name=name,
                                       session=await done(cell.session(600)))
            return await done(function(it, value))
        finally:
            await done(cell.close())

    with holdfast.connect(local.endpoints, timeout=60) as cell, cell.session(600) as rival:
        rival.barrier(name).create()
        with rival.shared_lock(name), rival.election(name + "/led").campaign():
            yield lambda function, value: asyncio.run(call(function, value))


@pytest.mark.parametrize("wait", WAITS)
def test_a_timedelta_limits_a_wait(call, wait):
    assert not call(WAITS[wait], BRIEF)


@pytest.mark.parametrize("wait", WAITS)
def test_a_timeout_of_a_wrong_type_is_named(call, wait):
    with pytest.raises(TypeError, match="'timeout' must be a number of seconds or a timedelta, "
                                        "not str"):
        call(WAITS[wait], "5")


@pytest.mark.parametrize("case", OTHERS)
def test_another_duration_may_be_a_timedelta_and_not_a_string(call, case):
    call(OTHERS[case], MINUTE)
    with pytest.raises(TypeError, match=f"'{case.split()[1]}' must be a number of seconds"):
        call(OTHERS[case], "60")


@pytest.mark.parametrize("ttl", [timedelta(days=1) - timedelta(seconds=0.5), Fraction(172799, 2),
                                 Decimal("86399.5")], ids=repr)
def test_a_duration_keeps_its_value(cell, ttl):
    with cell.session(ttl) as session:
        assert session.ttl == 86399.5


def test_a_timedelta_has_the_limits_of_a_number(session, name):
    with pytest.raises(holdfast.InvalidArgument, match="a timeout can't be -1.0;"):
        session.lock(name).acquire(timeout=timedelta(seconds=-1))
    with pytest.raises(holdfast.InvalidArgument, match="max_hold is at least"):
        session.lock(name, max_hold=timedelta(0))
    session.lock(name).acquire(timeout=timedelta.max).release()


def test_a_lock_timeout_shows_a_timedelta_in_seconds(session, other, name):
    with other.lock(name), pytest.raises(holdfast.LockTimeout, match=r"within 0\.02 s"):
        with session.lock(name, timeout=BRIEF):
            pass


def test_only_one_waits_for_a_timedelta(cell, other, name):
    job = holdfast.only_one(name, wait=BRIEF, cell=cell)(lambda: "ran")
    with other.lock(name):
        assert job() is None
    assert job() == "ran"


def test_a_local_cell_waits_for_a_timedelta():
    with testing.LocalCell(1) as local:
        local.kill(1)
        with pytest.raises(holdfast.Unavailable, match=r"after 0\.02 s"):
            local.wait_leader(BRIEF)
        with pytest.raises(TypeError, match="'timeout'"):
            local.wait_leader("1")


def test_no_public_function_is_annotated_to_take_only_a_float():
    exported = [getattr(module, name) for module in (holdfast, aio, testing)
                for name in module.__all__]
    methods = [method for kind in exported if inspect.isclass(kind)
               for name, method in inspect.getmembers(kind, inspect.isfunction) if name[0] != "_"]
    annotations = [(function.__qualname__, str(each.annotation))
                   for function in [*methods, *filter(inspect.isfunction, exported)]
                   for each in inspect.signature(function).parameters.values()]
    assert ("Lock.acquire", "Duration | None") in annotations
    assert not [each for each in annotations if each[1].startswith("float")]


@pytest.mark.parametrize("argument, ask", [
    ("endpoints", lambda cell: holdfast.connect(7420)),
    ("endpoints", lambda cell: holdfast.connect([("host", 7420)])),
    ("ttl", lambda cell: cell.lock("a", ttl=None)),
    ("name", lambda cell: cell.lock(b"a")),
    ("name", lambda cell: cell.semaphore(5, 2)),
    ("name", lambda cell: cell.describe(None)),
    ("name", lambda cell: cell.session().election(5)),
    ("key", lambda cell: cell.put(5, "value")),
    ("key", lambda cell: cell.get(None)),
    ("key", lambda cell: cell.delete(5)),
    ("prefix", lambda cell: cell.keys(5)),
    ("prefix", lambda cell: cell.watch(5)),
    ("capacity", lambda cell: cell.semaphore("a", "2")),
    ("capacity", lambda cell: cell.set_capacity("a", 2.0, "a test")),
    ("permits", lambda cell: cell.semaphore("a", 2, None)),
    ("reason", lambda cell: cell.lock("a", reason=5)),
    ("reason", lambda cell: cell.semaphore("a", 2, reason=5)),
    ("reason", lambda cell: cell.session(reason=5)),
    ("reason", lambda cell: cell.force_release("a", 1, None)),
    ("reason", lambda cell: cell.set_capacity("a", 2, None)),
    ("reason", lambda cell: cell.drain("a", None)),
    ("reason", lambda cell: cell.set_quota(prefix="a", locks=1, reason=None)),
    ("lease", lambda cell: cell.session(lease=5, secret="00")),
    ("secret", lambda cell: cell.session(lease="05", secret=b"00")),
])
def test_another_argument_of_a_wrong_type_is_named(cell, argument, ask):
    with pytest.raises(TypeError, match=f"argument '{argument}'"):
        ask(cell)


@pytest.mark.parametrize("package", [holdfast, aio])
def test_a_duration_in_place_of_blocking_is_rejected(daemons, name, package):
    async def main():
        cell = package.connect(daemons.endpoints, timeout=60)
        lock = cell.lock(name)
        for value in 5, 0.5, -1, float("nan"), Decimal(2), Fraction(1, 2), MINUTE:
            with pytest.raises(TypeError, match=re.escape(f"acquire(timeout={value!r})")):
                await done(lock.acquire(value))
        for value in True, False, 0, 1, 0.0, 1.0, None:
            grant = await done(lock.acquire(value))
            await done(grant.release())
        await done(cell.close())
    asyncio.run(main())
