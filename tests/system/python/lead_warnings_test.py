"""When Python's lead() warns, and that no logger can change its outcome."""

import asyncio
import contextlib
import logging
import sys
import threading

import pytest

import holdfast
from cell import wait_for
from holdfast import aio

ENDED = "won't campaign again"
OVERDUE = "the work has not returned"
TTL = 2


@pytest.fixture(name="cell")
def fixture_cell(local):
    with holdfast.connect(local.endpoints) as connection:
        yield connection


@contextlib.contextmanager
def log_filter(function):
    logging.getLogger("holdfast").addFilter(function)
    try:
        yield
    finally:
        logging.getLogger("holdfast").removeFilter(function)


def raising(error):
    def call(*_):
        raise error
    return call


def test_the_record_of_a_failure_carries_the_exception(cell, name, caplog):
    failure = OSError("planted failure")
    with pytest.raises(OSError):
        cell.lead(name, b"", raising(failure))
    (record,) = caplog.records
    assert (record.name, record.levelname) == ("holdfast", "WARNING")
    assert record.exc_info[1] is failure and "raise error" in caplog.text


@pytest.mark.parametrize("error, is_logged", [
    (KeyboardInterrupt(), False), (SystemExit(), False), (SystemExit(1), True)])
def test_ctrl_c_and_a_clean_exit_are_shutdowns(cell, name, caplog, error, is_logged):
    with pytest.raises(type(error)):
        cell.lead(name, b"", raising(error))
    assert caplog.text.count(ENDED) == is_logged


def test_an_exit_of_a_background_thread_is_logged(cell, name, caplog, threads):
    leading = threads(cell.lead, name, b"", lambda *_: sys.exit())
    assert isinstance(leading.exception(60), SystemExit)
    assert caplog.text.count(ENDED) == 1


def test_a_logger_that_raises_changes_no_outcome(cell, name):
    with log_filter(raising(RuntimeError("the logger is broken"))):
        cell.lead(name, b"", lambda *_: None)
        with pytest.raises(OSError):
            cell.lead(name, b"", raising(OSError()))


def test_a_logger_that_blocks_does_not_delay_the_resignation(cell, name, threads):
    is_blocked, may_continue = threading.Event(), threading.Event()
    with log_filter(lambda _: is_blocked.set() or may_continue.wait()):
        leading = threads(cell.lead, name, b"", lambda *_: None)
        try:
            assert is_blocked.wait(60) and not cell.describe(name).holders
        finally:
            may_continue.set()
        leading.result(60)


def test_work_that_blocks_the_event_loop_is_reported_as_overdue(local, name, caplog):
    async def main():
        async def work(grant):
            local.expire(grant)
            wait_for(lambda: OVERDUE in caplog.text, "the warning", 60)
            stop.set()
        stop = asyncio.Event()
        async with aio.connect(local.endpoints) as cell:
            await cell.lead(name, b"", work, stop=stop, ttl=TTL)
    before = set(threading.enumerate())
    asyncio.run(main())
    assert caplog.text.count(OVERDUE) == 1
    wait_for(lambda: set(threading.enumerate()) <= before, "no new thread stays listed")


@pytest.mark.parametrize("prelude", ["", "from gevent import monkey; monkey.patch_all()",
                                     "import eventlet; eventlet.monkey_patch()"],
                         ids=["threads", "gevent", "eventlet"])
def test_a_forked_child_should_stop_but_is_not_overdue(python, name, prelude):
    if "eventlet" in prelude:
        pytest.importorskip("eventlet", reason="needs Debian's python3-eventlet")
    process = python(f"""if True:
        {prelude}
        import holdfast, os, threading, time
        def work(grant, _):
            time.sleep(0.1)  # a watching greenlet starts
            if (child := os.fork()) == 0:
                time.sleep({TTL + 1})
                print("child", grant.should_stop, flush=True)
                os._exit(0)
            os.waitpid(child, 0)
            print("parent", grant.should_stop)
            stop.set()
        stop = threading.Event()
        holdfast.connect().lead({name!r}, b"", work, stop=stop, ttl={TTL})""")
    printed, logged = process.communicate(timeout=60)
    assert printed == "child True\nparent False\n" and "Traceback" not in logged, logged
    assert OVERDUE not in logged


def test_killing_the_greenlet_is_a_shutdown(python, name):
    process = python(f"""if True:
        from gevent import monkey; monkey.patch_all()
        import gevent, holdfast, threading
        started, cell = threading.Event(), holdfast.connect()
        leading = gevent.spawn(cell.lead, {name!r}, b"", lambda _, end: started.set() or end.wait())
        started.wait()
        leading.kill()
        print(len(cell.describe({name!r}).holders))""")
    assert process.communicate(timeout=60) == ("0\n", "")
