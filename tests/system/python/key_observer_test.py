"""Cell.observe_keys(), with threads and with asyncio. long_lists_test.py has its transactions."""

import asyncio
import contextlib
import json
import signal

import pytest

import holdfast
from aio_same_test import Blocking
from cell import Cell, own_address, wait_for
from holdfast import aio
from holdfast._runtime import key_observer
from proxy import Proxy

LONG = 60  # seconds that no test waits out
SOON = 20  # less than a poll's 30 s
DAY_MS = 86_400_000


@pytest.fixture(name="connect", params=["threads", "asyncio"])
def fixture_connect(request):
    with contextlib.ExitStack() as stack:
        def connect(endpoints, timeout=LONG):
            if request.param == "threads":
                return stack.enter_context(holdfast.connect(endpoints, timeout=timeout))
            return stack.enter_context(Blocking(aio.connect(endpoints, timeout=timeout)))
        yield connect


@pytest.fixture(name="client")
def fixture_client(connect, daemons):
    return connect(daemons.endpoints)


@pytest.fixture(name="own")
def fixture_own():
    """A cell that the test may harm."""
    with Cell(nodes=1) as running:
        running.wait_leader()
        yield running


@pytest.fixture(name="writer")
def fixture_writer(own):
    with holdfast.connect(own.endpoints, timeout=LONG) as connection:
        yield connection


def names_of(keys):
    return [each.key for each in keys]


def fill(cell, names, value=b""):
    for start in range(0, len(names), 100):
        cell.txn(then=[("put", each, value) for each in names[start:start + 100]])


def test_it_reports_what_a_list_returns_after_each_change(client, cell, session, name):
    prefix = name + "/"
    changes = [lambda: cell.put(prefix + "b", bytes(range(256))),
               lambda: cell.put(prefix + "b", "again"),
               lambda: cell.put(prefix + "a", "", lease=session),
               lambda: fill(cell, [prefix + each for each in ("\U0001f600", "\uffee", "z")]),
               lambda: cell.txn(then=[("delete", prefix + "b"), ("put", prefix + "c", "")]),
               lambda: cell.put(prefix + "b", "created again"),
               session.close]
    with client.observe_keys(prefix) as observer:
        assert next(observer) == []
        for change in changes:
            change()
            reported = next(observer)
            assert reported == cell.keys(prefix)
            reported.clear()  # the list is the reader's own


def test_it_ignores_locks_other_keys_and_changes_that_cancel_out(client, cell, name):
    with client.observe_keys(name + "/1") as observer:
        assert next(observer) == []
        with cell.lock(name + "/1"):
            cell.put(name + "/2", "")
        cell.put(name + "/1", "")
        cell.delete(name + "/1")
        assert observer.next(0.3) is None
        put = cell.put(name + "/10", "")
        assert next(observer) == [put]


def test_a_backlog_of_several_pages_is_reported_as_one_state(client, cell, name):
    names = [f"{name}/{i:05}" for i in range(10_000)]
    fill(cell, names, bytes(50))
    with client.observe_keys(name + "/") as observer:
        assert names_of(next(observer)) == names
        fill(cell, names[:1500], b"changed")
        assert next(observer) == cell.keys(name + "/")


@pytest.mark.parametrize("prefix", ["/workers/", "a//b"])
def test_a_prefix_that_no_name_can_have_is_an_error(client, prefix):
    for call in (lambda: client.keys(prefix), lambda: next(client.observe_keys(prefix)),
                 lambda: client.watch(prefix).next(LONG)):
        with pytest.raises(holdfast.InvalidArgument):
            call()


@pytest.mark.parametrize("is_reachable", [True, False])
@pytest.mark.parametrize("closed", ["observer", "cell"])
def test_closing_ends_the_iteration_of_another_thread(connect, daemons, threads, name, closed,
                                                      is_reachable):
    client = connect(daemons.endpoints if is_reachable else f"{own_address()}:7299")
    observer = client.observe_keys(name)
    assert observer.next(LONG if is_reachable else 0.1) == ([] if is_reachable else None)
    assert observer.next(0.1) is None  # a request is in progress now
    rest = threads(list, observer)
    (observer if closed == "observer" else client).close()
    assert rest.result(SOON) == [] == list(observer)


def test_an_idle_observer_of_a_closed_cell_ends(client, name):
    observer = client.observe_keys(name)
    assert next(observer) == []
    client.close()
    assert list(observer) == []


def test_a_cancelled_task_leaves_its_state_to_the_next(daemons, cell, name):
    async def main():
        async with aio.connect(daemons.endpoints) as client, client.observe_keys(name) as observer:
            assert await anext(observer) == []
            with pytest.raises(TimeoutError):
                await asyncio.wait_for(anext(observer), 0.1)
            put = cell.put(name, "")
            async for keys in observer:
                assert keys == [put]
                observer.close()
    asyncio.run(asyncio.wait_for(main(), LONG))


def test_an_interruption_loses_no_change(cell, name, monkeypatch):
    put = cell.put(name, "")
    with cell.observe_keys(name) as observer:
        with monkeypatch.context() as patched, pytest.raises(KeyboardInterrupt):
            patched.setattr(key_observer, "key_value",
                            lambda _: signal.default_int_handler(signal.SIGINT, None))
            next(observer)
        assert observer.next(LONG) == [put]


def test_a_forked_child_cannot_read_its_parents_observer(python, name):
    child = python(f"""if True:
        import os, holdfast
        with holdfast.connect().observe_keys({name!r}) as observer:
            next(observer)
            if os.fork() == 0:
                try:
                    next(observer)
                except holdfast.Forked:
                    print("forked")
            else:
                os.wait()""")
    assert child.communicate(timeout=LONG) == ("forked\n", "")


def test_a_slow_reader_does_not_download_the_states_that_it_skips(connect, own, writer):
    with Proxy(own.endpoints) as proxy:
        own.stop(1)  # the node must name the proxy as its address, or the client bypasses it
        own.nodes[1].listed = proxy.address
        own.wipe(1)
        own.start()
        own.wait_leader()
        writer.put("config/routes", bytes(60_000))
        client = connect(proxy.address)
        observer = client.observe_keys("config/")
        next(observer)
        writer.close()
        before = proxy.downloaded
        assert before > 60_000
        with holdfast.connect(own.endpoints, timeout=LONG) as busy:
            for n in range(100):
                last = busy.put("config/routes", bytes([n]) * 60_000)
        assert next(observer) == [last]
        assert 60_000 < proxy.downloaded - before < 1_000_000
        client.close()


# -- faults ----------------------------------------------------------------------------------------


def test_an_outage_fails_a_list_but_not_an_observer(connect, own, writer):
    client, first = connect(own.endpoints, timeout=0.3), writer.put("config/a", "")
    early = client.observe_keys("config/")
    assert early.next(LONG) == [first]
    own.kill(1)
    late = client.observe_keys("config/")
    assert early.next(0) is None and late.next(1) is None
    with pytest.raises(holdfast.Unavailable):
        client.keys("config/")
    own.start()
    assert late.next(LONG) == [first]
    second = writer.put("config/b", "")
    assert early.next(LONG) == late.next(LONG) == [first, second]


def test_an_observer_warns_once_that_it_cannot_reach_the_cell(connect, caplog):
    observer = connect(f"{own_address()}:1", timeout=0.1).observe_keys("config/")

    def warnings():
        return [each for each in caplog.messages if "observer of keys is waiting" in each]

    wait_for(lambda: observer.next(0.1) or warnings(), "a warning")
    assert observer.next(1) is None and len(warnings()) == 1


def test_the_observers_types_are_public(cell, name):
    with cell.observe_keys(name) as observer:
        assert isinstance(observer, holdfast.KeyObserver)
    assert isinstance(aio.Cell(cell).observe_keys(name), aio.KeyObserver)


def test_it_survives_compaction(connect, own, writer):
    """The early observer began in a new cell, whose cursor 0 never causes `compacted`."""
    client = connect(own.endpoints)
    early, late = client.observe_keys("config/"), client.observe_keys("config/")
    assert next(early) == []
    fill(writer, ["config/deleted", "config/kept"])
    assert len(next(late)) == 2
    writer.txn(then=[("put", "config/created", ""), ("delete", "config/deleted")])
    for days in 14, 0:  # the second restart drops the events in the node's memory
        own.wait_recorded()
        own.stop(1)
        noted = own.nodes[1].data_dir / "cell-time"
        clock, cell_id, slot, ms, at_ns = noted.read_text().split()
        noted.write_text(f"{clock} {cell_id} {slot} {int(ms) + days * DAY_MS:020} {at_ns}\n")
        own.start()
        writer.put("elsewhere", "")  # the node prunes its history when it writes
    with pytest.raises(holdfast.Compacted):
        writer.history(since=3)
    assert early.next(LONG) == late.next(LONG) == writer.keys("config/")


@pytest.mark.parametrize("is_restored", [True, False], ids=["restored", "unrelated"])
def test_it_lists_again_in_another_cell(connect, own, writer, is_restored):
    writer.put("config/mode", "backed up")
    writer.put("config/ephemeral", "", lease=writer.session())
    backup = own.save_backup()
    fill(writer, ["config/mode", "config/rolled-back"])
    client = connect(own.endpoints)
    polling, idle = client.observe_keys("config/"), client.observe_keys("config/")
    assert len(next(polling)) == len(next(idle)) == 3 and polling.next(0.1) is None
    if is_restored:
        own.restore(backup)
    else:
        own.kill(1)
        own.wipe(1)
        own.start()
    expected = [b"backed up"] if is_restored else []
    for observer in polling, idle:
        assert [each.value for each in observer.next(SOON)] == expected
    client.put("config/new", "")
    assert polling.next(SOON) == idle.next(SOON) == client.keys("config/")


def test_a_long_stale_list_needs_no_quorum():
    with Cell(nodes=3) as daemons, holdfast.connect(daemons.endpoints, timeout=LONG) as cell:
        names = [f"config/{i:04}" for i in range(2500)]
        fill(cell, names)
        daemons.wait_caught_up()
        survivor = min(daemons.nodes.keys() - {daemons.wait_leader()})
        for i in daemons.nodes.keys() - {survivor}:
            daemons.kill(i)
        with holdfast.connect(daemons.nodes[survivor].address, timeout=LONG) as client:
            assert names_of(client.keys("config/", stale=True)) == names


# -- access rules ----------------------------------------------------------------------------------


@pytest.fixture(name="admin")
def fixture_admin(own, tmp_path):
    """Runs lockctl as an administrator. Other clients may read config/, except config/us/."""
    socket = f"unix:{tmp_path}/socket"
    own.args = ["--listen", own.endpoints, "--listen", socket]
    own.stop(1)
    own.start(1)

    def admin(*args):
        return own.change(*args, endpoints=socket)

    admin("acl", "set", json.loads(admin("-o", "json", "whoami"))["name"], "", "admin")
    admin("acl", "set", "*", "config/", "read")
    admin("acl", "set", "*", "config/us/", "none")
    admin("acl", "enable")
    for region in "eu", "us":
        admin("key", "put", f"config/{region}/1", "")
    return admin


@pytest.mark.parametrize("is_polling", [True, False])
def test_it_follows_the_access_rules(connect, own, admin, is_polling):
    client = connect(own.endpoints)
    for call in (lambda: client.keys("secret/"), lambda: next(client.observe_keys("secret/")),
                 lambda: client.watch("secret/", 1).next(LONG)):
        with pytest.raises(holdfast.PermissionDenied):
            call()
    observer = client.observe_keys("config/")
    assert names_of(next(observer)) == ["config/eu/1"]

    def change_rule(*args):
        assert not is_polling or observer.next(0.1) is None
        admin("acl", *args)

    change_rule("rm", "*", "config/us/")
    assert names_of(observer.next(SOON)) == ["config/eu/1", "config/us/1"]
    change_rule("set", "*", "config/eu/", "none")
    assert names_of(observer.next(SOON)) == ["config/us/1"]
    change_rule("set", "*", "config/", "none")
    with pytest.raises(holdfast.PermissionDenied):
        observer.next(SOON)
