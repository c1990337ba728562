"""Cell.register(), with threads and with asyncio: what it adds to lead(), and what it inherits."""

import asyncio
import contextlib
import inspect
import json
import queue
import signal
import threading
from concurrent.futures import Future

import pytest

import holdfast
import pages
from cell import Cell, own_address, wait_for
from holdfast import aio
from holdfast._locks import cell as cell_module

LONG = 60  # seconds that no test waits out; also the TTL, unless a test needs a loss
SOON = 20
FINAL = "register() has ended, and won't campaign again"
RETRIED = "the campaign failed, and will be retried"
POLL_S = 0.005


class Service:
    """A call of register() in its own thread. Its work runs the test's commands until finish()."""

    def __init__(self, form, client, key, value, ttl, threads):
        self.client, self.grant = client, None
        self._terms, self._commands = queue.Queue(), queue.Queue()
        self._is_stopped = threading.Event()
        self.outcome = threads(getattr(self, "_in_" + form), key, value, ttl)

    def expect_work(self):
        wait_for(lambda: not self._terms.empty() or self.outcome.done(), "the work starts", SOON)
        assert not self.outcome.done(), self.outcome.result()
        self.grant = self._terms.get()
        return self.grant.token

    def has_new_term(self):
        return not self._terms.empty()

    def expect_stop_signal(self):
        wait_for(lambda: self.grant.should_stop, "the work is told to stop", SOON)

    def publish(self, key, value):
        self._commands.put((lambda grant: grant.publish(key, value), future := Future()))
        return future

    def finish(self, failure=None):
        self._commands.put((None, failure))

    def stop(self):
        self._is_stopped.set()

    def _in_threads(self, key, value, ttl):
        def work(grant, _ending):
            self._terms.put(grant)
            while (command := self._commands.get())[0] is not None:
                with _reporting_to(command[1]):
                    command[0](grant)
            if command[1] is not None:
                raise command[1]
        self.client.register(key, value, work, stop=self._is_stopped, ttl=ttl)

    def _in_asyncio(self, key, value, ttl):
        async def run(call, future, grant):
            with _reporting_to(future):
                await call(grant)

        async def work(grant):
            self._terms.put(grant)
            tasks = []
            while True:
                while self._commands.empty():
                    with contextlib.suppress(asyncio.CancelledError):
                        await asyncio.sleep(POLL_S)
                call, argument = self._commands.get()
                if call is None:
                    break
                tasks.append(asyncio.create_task(run(call, argument, grant)))
            if argument is not None:
                raise argument

        async def main():
            stop = asyncio.Event()
            task = asyncio.create_task(
                aio.Cell(self.client).register(key, value, work, stop=stop, ttl=ttl))
            while not (await asyncio.wait([task], timeout=POLL_S))[0]:
                if self._is_stopped.is_set():
                    stop.set()
            task.result()
        asyncio.run(main())


@contextlib.contextmanager
def _reporting_to(future):
    try:
        yield
        future.set_result(None)
    except holdfast.Error as error:
        future.set_exception(error)


@pytest.fixture(name="cells")
def fixture_cells():
    with contextlib.ExitStack() as stack:
        yield stack


@pytest.fixture(name="register", params=["threads", "asyncio"])
def fixture_register(request, threads, cells):
    """It depends on `cells`, so that those outlive the services."""
    services = []

    def register(daemons, key, value="ready", ttl=LONG, timeout=LONG, client=None):
        client = client or holdfast.connect(daemons.endpoints, timeout=timeout)
        services.append(Service(request.param, client, key, value, ttl, threads))
        return services[-1]

    yield register
    for service in services:
        service.stop()
        service.finish()
    for service in services:
        service.outcome.exception(LONG)
        service.client.close()


@pytest.fixture(name="own")
def fixture_own(cells):
    """A cell that the test may harm."""
    running = cells.enter_context(Cell(nodes=1))
    running.wait_leader()
    return running


@pytest.fixture(name="reader")
def fixture_reader(own):
    with holdfast.connect(own.endpoints, timeout=LONG) as connection:
        yield connection


def warnings_of(caplog, words):
    return [each.getMessage() for each in caplog.records if words in each.getMessage()]


def expect_unregistered(cell, key):
    assert cell.get(key) is None and not cell.describe(key).holders


def force_release(cell, key):
    cell.force_release(key, cell.describe(key).holders[0].token, "a test", now=True)


def puts_of(cell, key):
    return [each.value for each in cell.history(key) if each.type == "put"]


@pytest.fixture(name="before_publish")
def fixture_before_publish(monkeypatch):
    """before_publish(call) calls back once, between an election and its publish."""
    def before_publish(call):
        calls, publish = [call], cell_module.Registration._publish

        def delayed(*args):
            if calls:
                calls.pop()()
            return publish(*args)
        monkeypatch.setattr(cell_module.Registration, "_publish", delayed)
    return before_publish


# -- the publish -----------------------------------------------------------------------------------


def test_published_keys_exist_exactly_while_the_work_runs(register, daemons, cell, name, caplog):
    service = register(daemons, name, b"\xff")
    service.expect_work()
    assert (cell.get(name).value, cell.get(name).version) == (b"\xff", 1)
    service.publish(name + "/load", "0.5").result(LONG)
    cell.put(name + "/checkpoint", "7", guard=service.grant.guard())
    with pytest.raises(holdfast.InvalidArgument, match="lease"):
        cell.put(name, "permanent")
    service.stop()
    service.expect_stop_signal()
    service.publish(name, "draining").result(LONG)
    assert [each.value for each in cell.keys(name)] == [b"draining", b"7", b"0.5"]
    service.finish()
    assert service.outcome.result(LONG) is None
    assert [each.value for each in cell.keys(name)] == [b"7"] and not warnings_of(caplog, "")


def test_a_term_that_is_lost_before_its_publish_starts_no_work(register, daemons, cell, name,
                                                               before_publish):
    before_publish(lambda: force_release(cell, name))
    token = register(daemons, name).expect_work()
    assert [each.token for each in cell.history(name) if each.type == "grant"][1:] == [token]
    assert puts_of(cell, name) == [b"ready"]


def test_a_shutdown_during_the_publish_starts_no_work(register, own, reader, before_publish):
    paused = threading.Event()
    before_publish(lambda: (own.pause(1), paused.set()))
    service = register(own, "worker")
    assert paused.wait(SOON)
    service.stop()
    assert service.outcome.result(SOON) is None and not service.has_new_term()
    own.resume(1)
    wait_for(lambda: not reader.leases(), "the session is closed", SOON)
    expect_unregistered(reader, "worker")


@pytest.mark.parametrize("key, value, kind, cause", [
    ("worker", "a" * 65537, holdfast.ResourceExhausted, "65536"),
    ("worker/", "", holdfast.InvalidArgument, "slash"),
    ("worker", 7, holdfast.InvalidArgument, "bytes or str"),
    (b"worker", "", TypeError, "'key'")], ids=["size", "name", "value", "key"])
def test_a_mistake_is_reported_without_a_cell(register, caplog, key, value, kind, cause):
    service = register(None, key, value, client=holdfast.connect(f"{own_address()}:7299"))
    with pytest.raises(kind, match=cause):
        service.outcome.result(SOON)
    (warning,) = warnings_of(caplog, FINAL)
    assert cause in warning


def test_a_rejected_publish_ends_the_registration(register, own, reader, caplog):
    reader.set_quota(prefix="workers/", bytes=100, reason="a test")
    service = register(own, "workers/a", bytes(200))
    with pytest.raises(holdfast.ResourceExhausted, match="quota"):
        service.outcome.result(SOON)
    assert warnings_of(caplog, FINAL) and not service.has_new_term()
    expect_unregistered(reader, "workers/a")


def test_a_guarded_put_of_the_registration_says_to_publish(register, daemons, cell, name):
    service = register(daemons, name)
    service.expect_work()
    guard, lease = service.grant.guard(), cell.get(name).lease
    with pytest.raises(holdfast.InvalidArgument, match=r"grant\.publish"):
        cell.put(name, "forgotten by the next term", guard=guard, lease=lease)
    cell.delete(name)
    with pytest.raises(holdfast.InvalidArgument, match=r"grant\.publish"):
        cell.txn([guard], [("put", name, "permanent")])
    assert cell.get(name) is None


def test_another_grant_says_how_to_publish(daemons, cell, name):
    advice = "register.*lease="
    with cell.lock(name) as grant, pytest.raises(holdfast.InvalidArgument, match=advice):
        grant.publish(name, "")

    async def work(grant):
        await grant.publish(name, "")
    with pytest.raises(holdfast.InvalidArgument, match=advice):
        asyncio.run(aio.Cell(cell).lead(name, b"", work))
    with pytest.raises(TypeError, match=r"use holdfast\.aio\.Cell\.register"):
        cell.register(name, "", work)


def test_register_has_the_keywords_of_lead():
    for kind in holdfast.Cell, aio.Cell:
        lead, register = (list(inspect.signature(each).parameters.values())[3:]
                          for each in (kind.lead, kind.register))
        assert lead == register


def test_a_publish_outlasts_the_timeout_and_is_applied_once_and_in_order(register, own, reader):
    service = register(own, "worker", timeout=0.3)
    service.expect_work()
    own.pause(1)
    writes = [service.publish("worker", str(n)) for n in range(5)]
    with pytest.raises(TimeoutError):
        writes[0].result(1.5)
    assert not writes[0].done()
    own.resume(1)
    for write in writes:
        write.result(LONG)
    assert puts_of(reader, "worker") == [b"ready", b"0", b"1", b"2", b"3", b"4"]


def test_a_cancelled_publish_does_not_overtake_the_next(own, reader):
    async def work(grant):
        own.pause(1)
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(grant.publish("worker", "cancelled"), 0.1)
        own.kill(1)
        own.start()
        await grant.publish("worker", "last")
    asyncio.run(aio.Cell(reader).register("worker", "ready", work, ttl=LONG))
    assert puts_of(reader, "worker") == [b"ready", b"cancelled", b"last"]


# -- the outcome of the work -----------------------------------------------------------------------


@pytest.mark.parametrize("failure, cause", [(None, "the work returned"),
                                            (OSError("planted"), "planted")])
def test_work_that_finishes_unregisters_and_is_logged(register, daemons, cell, name, caplog,
                                                      failure, cause):
    service = register(daemons, name)
    service.expect_work()
    service.finish(failure)
    assert service.outcome.exception(LONG) is failure
    expect_unregistered(cell, name)
    (warning,) = warnings_of(caplog, FINAL)
    assert cause in warning
    with pytest.raises(holdfast.NotHeld, match="released"):
        getattr(service.grant, "_inner", service.grant).publish(name, "late")


def test_a_standby_waits_and_leaves_the_key_alone(register, daemons, cell, name, waits_for):
    first = register(daemons, name, "first")
    first.expect_work()
    before, leaving = cell.get(name), register(daemons, name, "leaving")
    waits_for(name)
    leaving.stop()
    assert leaving.outcome.result(LONG) is None and not leaving.has_new_term()
    second = register(daemons, name, "second")
    waits_for(name)
    assert cell.get(name) == before
    first.finish()
    second.expect_work()
    first.outcome.result(LONG)
    assert cell.get(name).value == b"second"


# -- closing the cell ------------------------------------------------------------------------------


def test_closing_waits_for_the_work_while_the_cell_still_works(register, daemons, cell, name,
                                                               threads, waits_for, caplog):
    service = register(daemons, name)
    service.expect_work()
    standby = register(daemons, name, client=service.client)
    waits_for(name)
    closing = threads(service.client.close)
    service.expect_stop_signal()
    for refused in standby, register(daemons, name + "/late", client=service.client):
        with pytest.raises(holdfast.Unavailable, match="closed"):
            refused.outcome.result(LONG)
    service.publish(name, "last").result(LONG)
    assert cell.get(name).value == b"last" and not closing.done()
    service.finish()
    closing.result(LONG)
    with pytest.raises(holdfast.Unavailable, match="closed"):
        service.outcome.result(LONG)
    expect_unregistered(cell, name)
    assert not warnings_of(caplog, "")


def test_closing_leaves_the_lease_of_unfinished_work_to_expire(register, daemons, cell, name,
                                                               caplog, monkeypatch):
    monkeypatch.setattr(cell_module, "CLOSE_WAIT_S", 0.1)
    service = register(daemons, name)
    service.expect_work()
    service.client.close()
    assert warnings_of(caplog, "its lease is left to expire") and not service.grant.held
    service.finish()
    with pytest.raises(holdfast.Unavailable, match="closed"):
        service.outcome.result(LONG)
    assert cell.get(name).value == b"ready" and cell.describe(name).holders


# -- losses ----------------------------------------------------------------------------------------


@pytest.mark.parametrize("loss", ["force", "close"])
def test_it_returns_with_the_last_value_that_was_not_rejected(register, own, reader, caplog, loss):
    reader.set_quota(prefix="workers/", bytes=100, reason="a test")
    service = register(own, "workers/a")
    token = service.expect_work()
    service.publish("workers/a", "draining").result(LONG)
    service.publish("workers/a/other", "other").result(LONG)
    with pytest.raises(holdfast.ResourceExhausted):
        service.publish("workers/a", bytes(200)).result(LONG)
    if loss == "force":
        force_release(reader, "workers/a")
    else:
        own.change("lease", "close", reader.get("workers/a").lease)
    for value in "rejected by the guard", "not sent":
        lost = service.publish("workers/a", value).exception(LONG)
        assert isinstance(lost, holdfast.LockLost) and service.grant.should_stop
    service.finish(lost)
    for _ in range(2):  # the value also survives a term that doesn't change it
        assert service.expect_work() > token and not warnings_of(caplog, FINAL)
        assert [each.value for each in reader.keys("workers/")] == [b"draining"]
        force_release(reader, "workers/a")
        service.finish()


def test_it_returns_from_an_outage_with_the_value_sent_in_it(register, own, reader, caplog):
    service = register(own, "worker", ttl=2, timeout=0.5)
    token = service.expect_work()
    own.kill(1)
    write = service.publish("worker", "draining")
    oversized = service.publish("worker", bytes(65537))
    assert isinstance(write.exception(SOON), holdfast.LockLost)
    assert isinstance(oversized.exception(SOON), holdfast.ResourceExhausted)
    service.finish()
    wait_for(lambda: warnings_of(caplog, RETRIED), "it warns", SOON)
    own.start()
    assert service.expect_work() > token and reader.get("worker").value == b"draining"


def test_a_lost_lease_is_closed_once_the_cell_responds(register, own, reader, caplog):
    """The restarted node extends the lease, which would block the next term until it expires."""
    service = register(own, "worker", ttl=5, timeout=0.5)
    service.expect_work()
    lease = reader.get("worker").lease
    own.kill(1)
    service.expect_stop_signal()
    service.finish()
    wait_for(lambda: warnings_of(caplog, RETRIED), "it warns", SOON)
    own.start()
    service.expect_work()
    assert [each.type for each in reader.history()
            if each.lease == lease and not each.name] == ["lease-open", "lease-close"]


def test_it_spares_the_lease_with_its_id_in_another_cell(register, own, reader):
    service = register(own, "worker", ttl=1)
    service.expect_work()
    lease = reader.get("worker").lease
    own.kill(1)
    own.wipe(1)
    service.expect_stop_signal()
    own.start()
    with holdfast.connect(own.endpoints, timeout=LONG) as new, new.session(LONG) as session:
        assert session.lease == lease
        service.client.get("worker")  # the client switches cells
        service.finish()
        service.expect_work()
        session.renew()
        assert new.get("worker").value == b"ready"


def test_it_returns_after_a_restore(register, own, reader):
    service = register(own, "worker", ttl=1)
    service.expect_work()
    own.restore(own.save_backup())
    service.expect_stop_signal()
    service.finish()
    service.expect_work()
    assert reader.get("worker").value == b"ready"


def test_it_waits_for_room_in_a_quota_of_leases(register, own, reader, caplog):
    with reader.session() as session:
        (owner,) = {each.owner.user for each in reader.leases()}
        reader.set_quota(owner=owner, leases=1, reason="a test")
        service = register(own, "worker")
        (warning, *_) = wait_for(lambda: warnings_of(caplog, RETRIED), "it warns", SOON)
        assert "quota" in warning and session.alive
    service.expect_work()


def test_a_deposed_process_spares_its_successors_key(register, daemons, cell, name, waits_for,
                                                     caplog):
    deposed = register(daemons, name, "first", ttl=2)
    deposed.expect_work()
    successor = register(daemons, name, "second")
    waits_for(name)
    force_release(cell, name)
    successor.expect_work()
    wait_for(lambda: warnings_of(caplog, "but the work has not returned"), "it warns", SOON)
    deposed.finish()
    waits_for(name)
    assert cell.get(name).value == b"second"
    successor.finish()
    deposed.expect_work()
    assert cell.get(name).value == b"first"


def test_a_revoked_right_ends_it(register, own, tmp_path):
    socket = f"unix:{tmp_path}/socket"
    own.args = ["--listen", own.endpoints, "--listen", socket]
    own.stop(1)
    own.start(1)
    administrator = json.loads(own.change("-o", "json", "whoami", endpoints=socket))["name"]
    for rule in ("set", administrator, "", "admin"), ("set", "*", "workers/", "use"), ("enable",):
        own.change("acl", *rule, endpoints=socket)
    service = register(own, "workers/a", ttl=2)
    service.expect_work()
    with pytest.raises(holdfast.PermissionDenied):
        service.publish("config/a", "").result(LONG)
    own.change("acl", "set", "*", "workers/", "read", endpoints=socket)
    service.expect_stop_signal()
    service.finish()
    with pytest.raises(holdfast.PermissionDenied):
        service.outcome.result(SOON)
    assert service.client.get("workers/a") is None


# -- the manual ------------------------------------------------------------------------------------


@pytest.mark.parametrize("example", [each for each in pages.blocks_of("docs/keys.md", "python")
                                     if "SIGTERM" in each], ids=["threads", "asyncio"])
def test_the_manuals_checkpoint_saves_the_batch_that_sigterm_interrupts(python, cell, example):
    cell.delete("jobs/checkpoint")
    saved = 0
    for _ in range(2):
        importer = python(example)
        assert importer.stdout.readline() == f"importing {saved + 1}\n"
        importer.send_signal(signal.SIGTERM)
        saved += 1 + len(importer.stdout.readlines())
        assert (importer.wait(LONG), importer.stderr.read()) == (0, "")
        assert int(cell.get("jobs/checkpoint").value) == saved < 5
