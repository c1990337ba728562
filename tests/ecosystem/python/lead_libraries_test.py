"""asyncio's lead() around libraries that swallow a cancellation, or leave one behind."""

import asyncio
import contextlib
import time

import aiohttp
import async_timeout
import httpx
import pytest

from cell import own_address
from holdfast import aio

PATIENCE_S = 60
TTL = 5  # a renewal reveals a forced release within a third of this


async def respond(reader, writer):
    """Never responds to a request for /hang."""
    with contextlib.closing(writer):
        if b"/hang" in await reader.readuntil(b"\r\n\r\n"):
            await reader.read()
        writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")


async def use_httpx(url):
    async with httpx.AsyncClient(trust_env=False) as client:
        assert (await client.get(url)).status_code == 200


async def use_aiohttp(url):
    async with aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=0.1)) as client:
        with pytest.raises(TimeoutError):
            await client.get(f"{url}hang")


async def use_async_timeout(_):
    with pytest.raises(TimeoutError):
        async with async_timeout.timeout(0.01):
            await asyncio.Event().wait()


async def use_task_group(_):
    async def fail():
        raise OSError

    with pytest.raises(ExceptionGroup):
        async with asyncio.TaskGroup() as group:
            group.create_task(fail())


LIBRARIES = pytest.mark.parametrize(
    "use", [use_httpx, use_aiohttp, use_async_timeout, use_task_group])


class Service:
    """Its work uses a library, and loses its first term. The second term sets `stop`."""

    def __init__(self, use):
        self.use, self.stop, self.terms = use, asyncio.Event(), 0

    async def lead(self, endpoints, name, has_stop):
        async def work(grant):
            self.terms += 1
            if self.terms > 1:
                self.stop.set()
                return
            await self.use("http://%s:%d/" % server.sockets[0].getsockname())
            assert not grant.should_stop
            await cell.force_release(name, grant.token, "a test")
            await asyncio.Event().wait()

        server = await asyncio.start_server(respond, own_address(), 0)
        async with server, aio.connect(endpoints) as cell:
            leading = asyncio.create_task(
                cell.lead(name, b"", work, stop=self.stop if has_stop else None, ttl=TTL))
            assert (await asyncio.wait([leading], timeout=PATIENCE_S))[0]
            return "cancelled" if leading.cancelled() else leading.result()


@LIBRARIES
@pytest.mark.parametrize("has_stop", [True, False])
def test_a_loss_is_followed_by_a_new_term(local, name, caplog, use, has_stop):
    service = Service(use)
    assert asyncio.run(service.lead(local.endpoints, name, has_stop)) is None
    assert service.terms == 2
    assert "the work failed" not in caplog.text
    assert caplog.text.count("campaign again") == (not has_stop)  # the second term's work returns


@pytest.mark.parametrize("has_stop, event", [
    (True, "loss"), (True, "stop"), (True, "cancel"), (False, "loss"), (False, "cancel")])
def test_should_stop_ends_work_that_takes_a_backlog_with_wait_for(local, name, has_stop, event):
    async def main():
        stop, started, ended = asyncio.Event(), asyncio.Future(), asyncio.Event()

        async def work(grant):
            if started.done():
                return
            jobs = asyncio.Queue()
            started.set_result(grant)
            try:
                while not grant.should_stop:
                    jobs.put_nowait("a job")
                    await asyncio.wait_for(jobs.get(), PATIENCE_S)
                    time.sleep(0.06)  # longer than lead's polling interval
            finally:
                ended.set()

        async with aio.connect(local.endpoints) as cell:
            leading = asyncio.create_task(
                cell.lead(name, b"", work, stop=stop if has_stop else None, ttl=TTL))
            grant = await started
            if event == "loss":
                await cell.force_release(name, grant.token, "a test")
            else:
                {"stop": stop.set, "cancel": leading.cancel}[event]()
            await asyncio.wait_for(ended.wait(), PATIENCE_S)
            assert (await asyncio.wait([leading], timeout=PATIENCE_S))[0]
            assert leading.cancelled() if event == "cancel" else leading.result() is None
            assert not (await cell.describe(name)).holders
    asyncio.run(main())
