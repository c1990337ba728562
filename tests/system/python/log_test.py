"""The logger holdfast.client and HOLDFAST_LOG: what is logged, and that logging blocks nothing."""

import fcntl
import importlib.util
import logging
import os
import re
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import holdfast
from cell import own_address, wait_for
from shell import Shell

LONG = 60

# A program's beginning. lose() loses one lock by its max_hold, and waits until it is told.
LOSING = """
import holdfast, logging, os, sys, threading
cell = holdfast.connect(timeout=60)
def lose(name):
    grant = cell.lock(name, max_hold=0.01).acquire()
    grant.lost.result(60)
"""


def records(caplog, level):
    return [each.getMessage() for each in caplog.records
            if each.name == "holdfast.client" and each.levelno == level]


def close_from_outside(daemons, session):
    daemons.lockctl("lease", "close", session.lease)
    with pytest.raises(holdfast.LeaseLost, match="expired or was closed"):
        session.renew()


def finish(process):
    out, err = process.communicate(timeout=LONG)
    assert process.returncode == 0, err
    return out, err


# -- what is logged --------------------------------------------------------------------------------

def test_a_healthy_client_logs_only_how_it_connects(local, caplog):
    caplog.set_level(logging.DEBUG, "holdfast.client")
    with holdfast.connect(local.endpoints, timeout=LONG) as cell:
        cell.put("first", "call")
        wait_for(lambda: "the leader is node" in caplog.text, "the leader is logged")
        with cell.session(ttl=LONG) as session:
            for _ in range(50):
                with session.lock("job"):
                    session.renew()
    assert {each.levelno for each in caplog.records} == {logging.DEBUG}
    assert len(caplog.records) < 20


@pytest.mark.parametrize("told_by, level", [
    ("nothing", logging.WARNING), ("future", logging.WARNING), ("callback", logging.INFO)])
def test_a_loss_is_a_warning_unless_it_reaches_on_lost(daemons, name, caplog, told_by, level):
    caplog.set_level(logging.DEBUG, "holdfast.client")
    on_lost = (lambda reason: None) if told_by == "callback" else None
    with holdfast.connect(daemons.endpoints, timeout=LONG) as cell:
        session = cell.session(ttl=LONG, on_lost=on_lost)
        grant = session.election(name).campaign("a private value")
        if told_by == "future":
            assert not grant.lost.done()
        cell.put(name, "a private value")
        close_from_outside(daemons, session)
        wait_for(lambda: any("lost" in each for each in records(caplog, level)), "it is logged")
        assert (f"lost lease {session.lease} with '{name}': the cell says that the lease is not "
                "there any more (it expired or was closed)") in records(caplog, level)
        assert session.secret not in caplog.text and "private" not in caplog.text


def test_a_program_that_configures_nothing_prints_nothing(python, name):
    assert finish(python(LOSING + f"lose({name!r})")) == ("", "")


def test_a_loss_just_before_the_exit_is_logged(python, name):
    _, err = finish(python(LOSING + f"logging.basicConfig(); lose({name!r})"))
    assert re.fullmatch(f"WARNING:holdfast.client:lost '{name}' with token .*max_hold\n", err)


@pytest.mark.parametrize("value, levels", [
    ("warning", {"warning"}), ("INFO", {"warning"}), ("debug", {"debug", "warning"})])
def test_the_variable_writes_to_stderr(local, python, monkeypatch, name, value, levels):
    monkeypatch.setenv("HOLDFAST_LOG", value)
    program = LOSING + f"cell = holdfast.connect({local.endpoints!r}); lose({name!r})"
    _, err = finish(python(program))
    line = r"20\d\d-\d\d-\d\dT\d\d:\d\d:\d\d\.\d\d\dZ holdfast (\w+): .+"
    assert {re.fullmatch(line, each)[1] for each in err.splitlines()} == levels


def test_lockctl_logs_too_and_warns_of_a_wrong_level(daemons):
    with Shell(daemons.endpoints, HOLDFAST_LOG="debug") as shell:
        done = shell.run("ls")
        assert done.returncode == 0 and "holdfast debug: the leader is node" in done.stderr
    with Shell(daemons.endpoints, HOLDFAST_LOG="loud") as shell:
        done = shell.run("ls")
        assert done.returncode == 0 and "write warning, info or debug" in done.stderr


# -- logging blocks nothing ------------------------------------------------------------------------

BLOCKED = """
blocked = threading.Event()
class Blocked(logging.Handler):
    def emit(self, record):
        blocked.set()
        threading.Event().wait()
logging.getLogger().addHandler(Blocked())
"""


def test_a_blocked_handler_delays_no_renewal_no_notification_and_no_exit(python, name):
    program = LOSING + BLOCKED + f"""
lose({name!r})
blocked.wait()
def lose_many(thread):
    for i in range(125):
        lose(f"{name}/{{thread}}/{{i}}")
threads = [threading.Thread(target=lose_many, args=[n]) for n in range(16)]  # more than all queues
[each.start() for each in threads]
[each.join() for each in threads]
grant = cell.lock({name!r}).acquire()
renewed_from = grant.deadline
while grant.deadline == renewed_from and grant.held:
    threading.Event().wait(0.05)
print(grant.held)
"""
    assert finish(python(program)) == ("True\n", "")


def test_dropped_records_are_counted(local, name):
    go_on, texts = threading.Event(), []

    class Slow(logging.Handler):
        def emit(self, record):
            go_on.wait(LONG)
            texts.append(record.getMessage())

    def counted():
        notices = [re.match(r"dropped (\d+) ", each) for each in list(texts)]
        return sum(int(each[1]) if each else 1 for each in notices)

    losses = 2500
    logger, handler = logging.getLogger("holdfast.client"), Slow()
    logger.addHandler(handler)
    try:
        with holdfast.connect(local.endpoints, timeout=LONG) as cell:
            with ThreadPoolExecutor(16) as pool:
                grants = list(pool.map(lambda i: cell.lock(f"{name}/{i}", max_hold=0.001).acquire(),
                                       range(losses)))
            for grant in grants:
                grant.lost.result(LONG)
            go_on.set()
            wait_for(lambda: counted() == losses, "each loss is logged or counted")
    finally:
        logger.removeHandler(handler)
    assert len(texts) < losses


@pytest.fixture(name="full_pipe")
def fixture_full_pipe():
    """The writing end of a pipe that nobody reads."""
    reading, writing = os.pipe()
    os.write(writing, b"x" * fcntl.fcntl(writing, fcntl.F_SETPIPE_SZ, 4096))
    yield writing
    os.close(reading)
    os.close(writing)


def test_a_full_pipe_blocks_no_program(python, monkeypatch, name, full_pipe):
    monkeypatch.setenv("HOLDFAST_LOG", "debug")
    process = python(LOSING + f"lose({name!r}); print('told')", stderr=full_pipe)
    assert finish(process)[0] == "told\n"


def test_a_full_pipe_doesnt_delay_a_jobs_termination(daemons, cell, name, full_pipe, tmp_path):
    job = f"trap 'touch {tmp_path}/terminated; exit' TERM; touch {tmp_path}/began; sleep 600 & wait"
    with Shell(daemons.endpoints, HOLDFAST_LOG="debug") as shell:
        lockctl = shell.start("run", name, "--", "sh", "-c", job, stderr=full_pipe)
        wait_for((tmp_path / "began").exists, "the job runs")
        cell.force_release(name, cell.describe(name).holders[0].token, "a test")
        wait_for((tmp_path / "terminated").exists, "the job is terminated")
        assert lockctl.wait(LONG) == 76


def test_a_closed_pipe_kills_no_program(python, monkeypatch, name):
    monkeypatch.setenv("HOLDFAST_LOG", "debug")
    reading, writing = os.pipe()
    os.close(reading)
    start = "import signal; signal.signal(signal.SIGPIPE, signal.SIG_DFL)"
    process = python(start + LOSING + f"lose({name!r})", stderr=writing)
    os.close(writing)
    finish(process)


def test_a_child_has_a_log_of_its_own_while_its_parents_handler_is_blocked(
        python, monkeypatch, name):
    monkeypatch.setenv("HOLDFAST_LOG", "warning")
    program = LOSING + BLOCKED + f"""
lose("{name}/first")
blocked.wait()
lose("{name}/queued")
if os.fork() == 0:
    logging.basicConfig(stream=sys.stdout, force=True)
    lose("{name}/child")
else:
    assert os.wait()[1] == 0
"""
    out, err = finish(python(program))
    assert re.findall(r"lost '.*/(\w+)'", out) == ["child"]
    assert sorted(re.findall(r"lost '.*/(\w+)'", err)) == ["child", "first", "queued"]


def test_no_thread_runs_before_the_first_request_or_after_close(python, name):
    program = f"""
import holdfast, os, time
def threads(): return len(os.listdir("/proc/self/task"))
cell = holdfast.connect(timeout=60)
lock = cell.lock({name!r})
print(threads())
lock.acquire().release()
cell.close()
while threads() > 1:
    time.sleep(0.01)
"""
    assert finish(python(program)) == ("1\n", "")


def test_a_program_can_still_join_all_threads_and_block_signals(python, name):
    program = LOSING + f"""
import queue, signal
import logging.handlers
logged = queue.Queue()
logging.getLogger().addHandler(logging.handlers.QueueHandler(logged))
grant = cell.lock({name!r}, max_hold=0.01).acquire()
logged.get()
for thread in set(threading.enumerate()) - {{threading.main_thread()}}:
    thread.join()
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
os.kill(os.getpid(), signal.SIGTERM)
print(signal.sigwait([signal.SIGTERM]).name)
"""
    assert finish(python(program)) == ("SIGTERM\n", "")


PATCHES = {"gevent": "from gevent import monkey; monkey.patch_all()",
           "eventlet": "import eventlet; eventlet.monkey_patch()"}


@pytest.fixture(name="patched", params=PATCHES)
def fixture_patched(request):
    if not importlib.util.find_spec(request.param):
        pytest.skip(f"needs Debian's python3-{request.param}")
    return PATCHES[request.param] + LOSING


def test_handlers_may_use_green_locks_and_queues(python, name, patched):
    program = patched + f"""
import logging.handlers, queue
logged = queue.Queue()
logging.getLogger().addHandler(logging.handlers.QueueHandler(logged))
for _ in range(3):
    grant = cell.lock({name!r}, max_hold=0.1).acquire()
    print("max_hold" in logged.get(timeout=60).getMessage())
"""
    assert finish(python(program))[0] == "True\n" * 3


def test_a_green_program_that_never_yields_logs_its_loss_at_exit(python, name, patched):
    program = patched + f"""
logging.basicConfig()
grant = cell.lock({name!r}, max_hold=0.01).acquire()
while grant.held:
    pass
try:
    grant.__enter__()  # asks the library for the cause, and doesn't yield
except holdfast.LockLost:
    pass
"""
    assert "max_hold" in finish(python(program))[1]


@pytest.mark.skipif(not importlib.util.find_spec("gevent"), reason="needs Debian's python3-gevent")
def test_the_log_keeps_no_gevent_hub_running(python):
    program = PATCHES["gevent"] + LOSING + "cell.get('key'); import gevent; print(gevent.wait())"
    assert finish(python(program)) == ("True\n", "")


# -- causes ----------------------------------------------------------------------------------------

@pytest.mark.parametrize("timeout", [None, 0, 0.001, 2])
def test_unavailable_names_each_address_and_its_error(timeout):
    addresses = [f"{own_address()}:1", f"{own_address()}:2"]
    with (holdfast.connect(addresses, timeout=3) as cell,
          pytest.raises(holdfast.Unavailable) as raised):
        cell.lock("job").acquire(timeout=timeout)
    for address in addresses:
        assert re.search(f"{address}[^;]*refused", str(raised.value))


def test_every_error_of_a_lost_grant_says_why(daemons, cell, name):
    session = cell.session(ttl=LONG)
    grant = session.lock(name).acquire()
    close_from_outside(daemons, session)
    for call in (grant.__enter__, grant.wait_held, grant.downgrade, lambda: grant.release(),
                 grant.release, session.renew, lambda: session.lock(name),
                 lambda: session.counter(name).add(1)):
        with pytest.raises((holdfast.LockLost, holdfast.LeaseLost), match="expired or was closed"):
            call()
