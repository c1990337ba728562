"""asyncio's lead(): how a shutdown and a loss reach the work's task."""

import asyncio
import contextvars
import functools
import threading

import pytest

import holdfast
from cell import own_address
from holdfast import aio

PATIENCE_S = 60
SEVERAL_POLLS_S = 0.2


def in_loop(test):
    """Runs an async test, which must leave no task behind."""
    @functools.wraps(test)
    def run(**fixtures):
        async def main():
            try:
                async with asyncio.timeout(PATIENCE_S):
                    await test(**fixtures)
            finally:
                if "work" in fixtures:  # after a failure, asyncio.run() would wait for it forever
                    fixtures["work"].may_return.set()
            await asyncio.sleep(0)  # a cancelled task ends at its next step
            assert asyncio.all_tasks() == {asyncio.current_task()}
        asyncio.run(main())
    return run


async def never(_):
    pytest.fail("the work has started")


class StubbornWork:
    """Swallows every cancellation, and returns only once `may_return` is set."""

    def __init__(self):
        self.grants, self.cancellations = asyncio.Queue(), asyncio.Queue()
        self.may_return = asyncio.Event()

    async def __call__(self, grant):
        self.grants.put_nowait(grant)
        while not self.may_return.is_set():
            try:
                await self.may_return.wait()
            except asyncio.CancelledError:
                self.cancellations.put_nowait(grant.should_stop)

    async def expect_one_cancellation(self):
        assert await self.cancellations.get(), "should_stop was false"
        await asyncio.sleep(SEVERAL_POLLS_S)
        assert self.cancellations.empty()


@pytest.fixture(name="connection")
def fixture_connection(local):
    connection = aio.connect(local.endpoints)
    yield connection
    asyncio.run(connection.close())


@pytest.fixture(name="work")
def fixture_work():
    return StubbornWork()


@pytest.fixture(name="stop")
def fixture_stop():
    return asyncio.Event()


@pytest.fixture(name="lead")
def fixture_lead(connection, name, stop):
    return lambda work, ttl=600: asyncio.create_task(
        connection.lead(name, b"", work, stop=stop, ttl=ttl))


@in_loop
async def test_stop_cancels_once_and_waits_for_the_work(lead, work, stop, connection, name, caplog):
    leading = lead(work)
    grant = await work.grants.get()
    await asyncio.sleep(0)
    assert not grant.should_stop
    stop.set()
    stop.clear()
    await work.expect_one_cancellation()
    assert grant.should_stop and grant.held and not leading.done()
    work.may_return.set()
    assert await leading is None
    assert not (await connection.describe(name)).holders and not caplog.records


@in_loop
async def test_each_cancellation_of_the_caller_is_passed_on(lead, work, stop, connection, name,
                                                            caplog):
    leading = lead(work)
    grant = await work.grants.get()
    for _ in range(3):
        leading.cancel()
        await work.expect_one_cancellation()
        assert grant.held and not leading.done()
    stop.set()
    await asyncio.sleep(SEVERAL_POLLS_S)
    assert work.cancellations.empty()
    work.may_return.set()
    await asyncio.wait([leading])
    assert leading.cancelled()
    assert not (await connection.describe(name)).holders and not caplog.records


@in_loop
async def test_a_loss_and_a_later_stop_each_cancel_once(lead, work, stop, local):
    leading = lead(work)
    local.expire(await work.grants.get())
    await work.expect_one_cancellation()
    stop.set()
    await work.expect_one_cancellation()
    work.may_return.set()
    assert await leading is None and work.grants.empty()


@in_loop
async def test_stop_does_not_cancel_the_cleanup_of_work_that_polls_often(lead, stop):
    cleaned = []

    async def work(grant):
        asyncio.get_running_loop().call_soon(stop.set)
        try:
            while not grant.should_stop:
                await asyncio.sleep(0.02)
        finally:
            await asyncio.sleep(SEVERAL_POLLS_S)
            cleaned.append(grant.held)
    await lead(work)
    assert cleaned == [True]


@in_loop
async def test_work_that_sets_stop_itself_has_shut_down(lead, stop, caplog):
    async def work(grant):
        stop.set()
        assert grant.should_stop
    await lead(work)
    assert not caplog.records


@in_loop
async def test_an_event_that_is_already_set_starts_no_campaign(lead, stop, connection, name):
    stop.set()
    await lead(never)
    assert not await connection.history(name)


@in_loop
async def test_stop_ends_a_campaign_during_an_outage(stop, caplog):
    async with aio.connect(f"{own_address()}:7299", timeout=600) as unreachable:
        asyncio.get_running_loop().call_later(SEVERAL_POLLS_S, stop.set)
        await unreachable.lead("a", b"", never, stop=stop)
    assert "campaign again" not in caplog.text


@in_loop
async def test_a_threading_event_is_rejected(connection, name):
    with pytest.raises(TypeError, match="must be an asyncio.Event, not threading.Event"):
        await connection.lead(name, b"", never, stop=threading.Event())


@pytest.mark.parametrize("is_standby", [False, True])
def test_an_event_of_an_earlier_loop_is_reported(connection, name, stop, is_standby, caplog):
    async def bind():
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(stop.wait(), 0.01)

    async def main():
        async with connection.session() as rival, asyncio.timeout(PATIENCE_S):
            if is_standby:
                await rival.election(name).campaign()
            with pytest.raises(RuntimeError, match="different event loop"):
                await connection.lead(name, b"", never, stop=stop)
    asyncio.run(bind())
    asyncio.run(main())
    assert caplog.text.count("won't campaign again") == 1


@in_loop
async def test_a_wait_for_stop_that_fails_in_a_term_stops_the_work_first(connection, name, work):
    class BrokenEvent(asyncio.Event):
        async def wait(self):
            await work.grants.get()
            raise OSError("planted failure")
    leading = asyncio.create_task(connection.lead(name, b"", work, stop=BrokenEvent()))
    await work.expect_one_cancellation()
    assert (await connection.describe(name)).holders
    work.may_return.set()
    with pytest.raises(OSError, match="planted failure"):
        await leading
    assert not (await connection.describe(name)).holders


@in_loop
async def test_without_stop_a_cancellation_of_the_caller_sets_should_stop(connection, name, work):
    leading = asyncio.create_task(connection.lead(name, b"", work))
    await work.grants.get()
    leading.cancel()
    await work.expect_one_cancellation()
    work.may_return.set()
    await asyncio.wait([leading])
    assert leading.cancelled()


@pytest.mark.parametrize("order", [["close"], ["close", "stop"], ["stop", "close"]], ids=str)
@in_loop
async def test_closing_is_a_shutdown_and_cancels_once(lead, work, stop, connection, order):
    leading = lead(work)
    grant = await work.grants.get()
    for step in order:
        if step == "stop":
            stop.set()
        else:
            closing = asyncio.create_task(connection.close())
        await asyncio.sleep(SEVERAL_POLLS_S)
    await work.expect_one_cancellation()
    assert grant.held and not closing.done()
    work.may_return.set()
    await closing
    (outcome,) = await asyncio.gather(leading, return_exceptions=True)
    assert outcome is None if "stop" in order else isinstance(outcome, holdfast.Unavailable)


@in_loop
async def test_closing_does_not_cancel_the_checkpoint_of_busy_work(lead, connection, local, name):
    started = asyncio.Event()

    async def work(grant):
        started.set()
        try:
            while not grant.should_stop:
                await asyncio.sleep(0)
        finally:
            await asyncio.sleep(SEVERAL_POLLS_S)
            await connection.put(name, b"checkpoint", guard=grant)
    leading = lead(work)
    await started.wait()
    await connection.close()
    with pytest.raises(holdfast.Unavailable, match="closed"):
        await leading
    with holdfast.connect(local.endpoints) as cell:
        assert cell.get(name).value == b"checkpoint" and not cell.describe(name).holders


@in_loop
async def test_a_cancelled_close_does_not_resign(lead, work, connection, local, name):
    leading = lead(work)
    grant = await work.grants.get()
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(connection.close(), SEVERAL_POLLS_S)
    assert not grant.held
    work.may_return.set()
    with pytest.raises(holdfast.Unavailable, match="closed"):
        await leading
    await connection.close()
    with holdfast.connect(local.endpoints) as cell:
        assert cell.describe(name).holders


@in_loop
async def test_work_that_closes_its_own_client_is_not_cancelled(lead, connection, local, name):
    async def work(grant):
        await connection.close()
        assert grant.should_stop and grant.held
        await asyncio.sleep(SEVERAL_POLLS_S)
        await connection.put(name, b"checkpoint", guard=grant)
    with pytest.raises(holdfast.Unavailable, match="closed"):
        await lead(work)
    with holdfast.connect(local.endpoints) as cell:
        assert cell.get(name).value == b"checkpoint" and not cell.describe(name).holders


@in_loop
async def test_each_term_has_a_new_task_with_a_copy_of_the_context(connection, name, stop, local):
    variable, seen = contextvars.ContextVar("variable"), []

    async def work(grant):
        seen.append((asyncio.current_task(), variable.get()))
        variable.set("the work's")
        if len(seen) == 1:
            local.expire(grant)
    variable.set("the caller's")
    await connection.lead(name, b"", work, stop=stop)
    tasks, values = zip(*seen)
    assert len({asyncio.current_task(), *tasks}) == 3
    assert [*values, variable.get()] == ["the caller's"] * 3


@in_loop
async def test_a_timeout_around_lead_resigns_and_is_reported(connection, name, stop):
    async def work(_):
        timeout.reschedule(0)
        await asyncio.Event().wait()
    with pytest.raises(TimeoutError):
        async with asyncio.timeout(None) as timeout:
            await connection.lead(name, b"", work, stop=stop)
    assert not (await connection.describe(name)).holders


@in_loop
async def test_a_failure_survives_a_simultaneous_cancellation(lead):
    async def work(_):
        leading.cancel()
        raise holdfast.Conflict("planted failure")
    leading = lead(work)
    with pytest.raises(holdfast.Conflict):
        await leading


def test_the_end_of_asyncio_run_cancels_the_work_once_and_resigns(lead, local, name):
    cleaned = []

    async def main():
        async def work(grant):
            started.set()
            try:
                await asyncio.Event().wait()
            finally:
                await asyncio.sleep(SEVERAL_POLLS_S)
                cleaned.append(grant.held)
        started = asyncio.Event()
        lead(work)
        await started.wait()
    asyncio.run(main())
    with holdfast.connect(local.endpoints) as cell:
        assert cleaned == [True] and not cell.describe(name).holders
