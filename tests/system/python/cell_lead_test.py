"""What only Python's lead() has. ecosystem/packages/lead_test.py has the shared scenarios."""

import asyncio
import signal
import threading
import time
from datetime import timedelta

import pytest

import holdfast
from cell import own_address
from holdfast import aio


class PolledEvent(threading.Event):
    def wait(self, timeout=None):
        pytest.fail("a signal handler's set() can deadlock with wait()")


def never(*_):
    pytest.fail("the work has started")


async def async_work(*_):
    never()


@pytest.fixture(name="unreachable")
def fixture_unreachable():
    with holdfast.connect(f"{own_address()}:7299", timeout=600) as cell:
        yield cell


@pytest.fixture(name="aio_lead")
def fixture_aio_lead(daemons, name):
    async def main(work, **options):
        async with aio.connect(daemons.endpoints) as cell:
            await cell.lead(name, b"", work, **options)
        assert asyncio.current_task().cancelling() == 0
    return lambda work, **options: asyncio.run(asyncio.wait_for(main(work, **options), 100))


def test_ending_times_out_until_stop_is_set_and_then_stays_set(cell, name):
    stop, endings = PolledEvent(), []

    def work(grant, ending):
        began = time.monotonic()
        assert not (ending.is_set() or ending.wait(0) or ending.wait(timedelta(seconds=0.12)))
        assert time.monotonic() - began >= 0.12
        threading.Timer(0.1, stop.set).start()
        assert ending.wait()
        stop.clear()
        assert ending.is_set() and grant.held
        endings.append(ending)
    cell.lead(name, b"", work, stop=stop, ttl=timedelta(minutes=1))
    assert [type(each) for each in endings] == [holdfast.Ending]
    with pytest.raises(TypeError, match="no public constructor"):
        holdfast.Ending()


def test_wrong_arguments_are_rejected_without_a_cell(unreachable):
    for work, words in (async_work, "holdfast.aio"), (None, "'work'"):
        with pytest.raises(TypeError, match=words):
            unreachable.lead("a", b"", work)
    for name, ttl in ("", 10), ("a", 0.001):
        with pytest.raises(holdfast.InvalidArgument):
            unreachable.lead(name, b"", never, ttl=ttl)


def test_an_async_def_behind_a_lambda_is_rejected(cell, name):
    with pytest.raises(TypeError, match="holdfast.aio"):
        cell.lead(name, b"", lambda *given: async_work(*given))
    assert not cell.describe(name).holders


def test_stop_interrupts_the_opening_of_a_session(unreachable, threads):
    stop = PolledEvent()
    threading.Timer(0.2, stop.set).start()
    assert threads(unreachable.lead, "a", b"", never, stop=stop).result(60) is None


def test_a_standby_makes_one_request(cell, other, name, threads, waits_for):
    stop = PolledEvent()
    with other.election(name).campaign():
        standby = threads(cell.lead, name, b"", never, stop=stop)
        waits_for(name)
        time.sleep(1.5)
        stop.set()
        standby.result(60)
        waits_for(name, 0)
    assert [event.type for event in cell.history(name)].count("queue") == 1


def test_a_closed_cell_is_not_retried(cell, name, threads):
    cell.close()
    with pytest.raises(holdfast.Unavailable, match="closed"):
        threads(cell.lead, name, b"", never).result(60)


def test_a_rejected_write_is_a_loss_and_each_term_has_its_own_session(cell, name, caplog):
    leases = []

    def work(grant, _):
        leases.append(cell.describe(name).holders[0].lease)
        if len(leases) == 1:
            cell.force_release(name, grant.token, "a test")
        cell.put(name, b"plan", guard=grant)
    cell.lead(name, b"", work, ttl=600)
    assert len(set(leases)) == 2 and "Conflict" in caplog.text
    assert not set(leases) & {each.lease for each in cell.leases()}


def test_ctrl_c_withdraws_a_standby_and_resigns_a_leader(python, cell, name, waits_for):
    program = f"""if True:
        import holdfast, signal
        signal.signal(signal.SIGINT, signal.default_int_handler)
        cell = holdfast.connect()
        try:
            cell.lead({name!r}, b"", lambda _, ending: print(flush=True) or ending.wait(), ttl=600)
        except KeyboardInterrupt:
            print("interrupted", flush=True)
            signal.pause()"""
    leader = python(program)
    assert leader.stdout.readline() == "\n"
    standby = python(program)
    waits_for(name)
    for process in standby, leader:
        process.send_signal(signal.SIGINT)
        assert process.stdout.readline() == "interrupted\n"
    assert not cell.describe(name).holders


def test_the_work_runs_in_the_calling_thread_and_no_thread_starts(cell, daemons, name):
    seen = []

    def note(*_):
        seen.append((threading.current_thread(), set(threading.enumerate())))

    async def main():
        async def work(_):
            assert asyncio.current_task() is not caller
            note()
        caller = asyncio.current_task()
        async with aio.connect(daemons.endpoints) as connection:
            cell.locks()
            await connection.locks()
            note()
            cell.lead(name, b"", note)
            await connection.lead(name, b"", work)
    asyncio.run(main())
    (caller, before), *terms = seen
    assert [(thread, running - before) for thread, running in terms] == [(caller, set())] * 2


def test_a_loss_leaves_the_task_uncancelled(aio_lead, cell, name):
    tokens = []

    async def work(grant):
        tokens.append(grant.token)
        if len(tokens) == 1:
            cell.force_release(name, grant.token, "a test")
            await asyncio.Event().wait()
    aio_lead(work, ttl=5)
    assert len(tokens) == 2


def test_a_task_group_may_fail_after_a_loss(aio_lead, cell, name):
    tokens = []

    async def write(grant):
        tokens.append(grant.token)
        if len(tokens) == 1:
            cell.force_release(name, grant.token, "a test")
        cell.put(name, b"plan", guard=grant.guard())

    async def work(grant):
        async with asyncio.TaskGroup() as group:
            group.create_task(write(grant))
    aio_lead(work, ttl=600)
    assert len(tokens) == 2


def caused(error, cause):
    error.__cause__ = cause
    return error


def circular():
    error = RuntimeError("circular")
    return caused(error, ExceptionGroup("circular", [error]))


OUTAGES = [holdfast.Unavailable("planted"), holdfast.Timeout("planted"),
           caused(RuntimeError(), ExceptionGroup("planted", [
               holdfast.Unavailable(), caused(OSError(), holdfast.Timeout())]))]
OTHER_FAILURES = [ConnectionError(), TimeoutError(), holdfast.LockTimeout(), holdfast.Conflict(),
                  ExceptionGroup("mixed", [holdfast.Unavailable(), OSError()]),
                  caused(holdfast.LockLost(), holdfast.Unavailable()), circular()]


@pytest.fixture(name="lead", params=["threads", "asyncio"])
def fixture_lead(request, cell, aio_lead, name):
    """Runs a function as the work of either form. Its argument is the `stop` event."""
    def lead(function):
        if request.param == "threads":
            stop = threading.Event()
            return cell.lead(name, b"", lambda *_: function(stop), stop=stop)

        async def work(_):
            function(event)
        event = asyncio.Event()
        return aio_lead(work, stop=event)
    return lead


def test_work_that_fails_with_an_outage_gets_a_new_term(lead, caplog):
    failures = list(OUTAGES)

    def work(stop):
        if failures:
            raise failures.pop(0)
        stop.set()
    lead(work)
    assert [record.exc_info[1] for record in caplog.records if record.exc_info] == OUTAGES
    assert "won't campaign again" not in caplog.text


@pytest.mark.parametrize("failure", OTHER_FAILURES, ids=repr)
def test_other_failures_end_lead(lead, failure):
    def work(_):
        raise failure
    with pytest.raises(type(failure)):
        lead(work)


@pytest.mark.parametrize("call", [
    lambda cell: cell.get("key"), lambda cell: cell.put("key", b""), holdfast.Cell.session,
    holdfast.Cell.watch, lambda cell: cell.lock("lock").acquire(),
    lambda cell: cell.lead("inner", b"", never)],
    ids=["get", "put", "session", "watch", "acquire", "lead"])
def test_the_error_of_another_closed_cell_ends_lead(cell, unreachable, name, call):
    unreachable.close()
    calls = [call, never]
    with pytest.raises(holdfast.Error, match="closed"):
        cell.lead(name, b"", lambda *_: calls.pop(0)(unreachable))


async def within_timeout(call):
    async with asyncio.timeout(0.05):
        await call


LIMITS = pytest.mark.parametrize(
    "limit", [within_timeout, lambda call: asyncio.wait_for(call, 0.05)],
    ids=["timeout", "wait_for"])


@LIMITS
def test_an_asyncio_timeout_of_a_request_is_an_outage(aio_lead, unreachable, limit):
    tokens = []

    async def work(grant):
        tokens.append(grant.token)
        if len(tokens) == 1:
            await limit(aio.Cell(unreachable).put("key", b""))
    aio_lead(work)
    assert len(tokens) == 2


@LIMITS
def test_an_asyncio_timeout_of_a_wait_for_a_lock_ends_lead(aio_lead, cell, other, name, limit):
    locks = [aio.Cell(cell).lock(name + "/held")]
    with other.lock(name + "/held"), pytest.raises(TimeoutError):
        aio_lead(lambda _: limit(locks.pop().acquire()))


def test_a_request_that_the_work_cancels_is_not_an_outage(aio_lead, unreachable):
    cells = [aio.Cell(unreachable)]

    async def work(_):
        asyncio.get_running_loop().call_soon(asyncio.current_task().cancel)
        await cells.pop().get("key")
    with pytest.raises(asyncio.CancelledError):
        aio_lead(work)


def test_an_outage_that_fails_the_cleanup_of_a_shutdown_is_raised(lead):
    def work(stop):
        stop.set()
        raise holdfast.Unavailable("planted")
    with pytest.raises(holdfast.Unavailable, match="planted"):
        lead(work)


def test_a_service_survives_an_outage_that_is_shorter_than_its_ttl(local, name):
    stop, tokens = threading.Event(), []

    def work(grant, _):
        tokens.append(grant.token)
        if len(tokens) > 1:
            return stop.set()
        local.pause(1)
        try:
            return cell.put(name, b"plan", guard=grant)
        finally:
            local.resume(1)
    with holdfast.connect(local.endpoints, timeout=2) as cell:
        cell.lead(name, b"", work, stop=stop, ttl=600)
    assert len(tokens) == 2
