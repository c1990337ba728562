"""The tooz driver: tooz's own suite, and what that suite doesn't try."""

import os
import re
import select
import subprocess
import time
from datetime import timedelta

import pytest

import holdfast
import network
from cell import Cell, binary, wait_for

coordination = pytest.importorskip("tooz.coordination", reason="needs Debian's python3-tooz")

PACKAGE = binary("bindings/python/holdfast/__init__.py").parents[1]
# Leaves out test_lock_context_manager_acquire_argument. It replaces the driver's acquire() by a
# mock with wraps=True, and newer Pythons try to call that True.
NOT_BROKEN = "not acquire_argument or acquire_argument_"


@pytest.fixture(name="start")
def fixture_start(local, name):
    """start(member) is a started coordinator with the test's own prefix."""
    started = []

    def start(member):
        started.append(coordination.get_coordinator(
            f"holdfast://{local.endpoints}/{name}?timeout=600&request_timeout=60", member))
        started[-1].start()
        return started[-1]

    yield start
    for coordinator in started:
        coordinator.stop()


@pytest.mark.needs("networks")  # the suite dials localhost:1, so it gets a network of its own
def test_toozs_own_suite_passes(tmp_path):
    with network.Network(1, "client") as own, Cell(nodes=1, network=own) as cell:
        cell.wait_leader()
        url = f"holdfast://{cell.endpoints}?timeout=60&request_timeout=60"
        done = subprocess.run(
            [*own.enter("client"), "/usr/bin/python3", "-B", "-m", "pytest", "-q", "-rs", "-p",
             "no:cacheprovider", "--pyargs", "tooz.tests.test_coordination",
             "tooz.tests.test_partitioner::TestPartitioner", "-k", NOT_BROKEN],
            env={**os.environ, "PYTHONPATH": str(PACKAGE), "TOOZ_TEST_URL": url,
                 "XDG_CACHE_HOME": str(tmp_path)},
            cwd=tmp_path, capture_output=True, text=True, timeout=400, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    print(done.stdout)
    # One needs a private hook of some drivers, one a member that times out while it lives.
    assert re.search(r"\d\d passed, 2 skipped", done.stdout), done.stdout


def test_a_duration_may_be_a_timedelta(start, local, name):
    brief = timedelta(milliseconds=20)
    coordinator = coordination.get_coordinator(f"holdfast://{local.endpoints}/{name}", b"one",
                                               timeout=timedelta(minutes=10))
    assert coordinator._ttl == 600
    with start(b"two").get_lock(b"lock"):
        rival = start(b"three")
        assert not rival.get_lock(b"lock").acquire(brief)
        assert not rival.get_lock(b"lock").acquire(timeout=brief)
        assert rival.run_watchers(brief) == []


def test_a_coordinator_that_lost_its_lease_joins_again_and_does_not_keep_its_locks(start, local):
    coordinator, onlooker, elected = start(b"one"), start(b"two"), []
    coordinator.join_group_create(b"group", {"weight": 1})
    coordinator.update_capabilities(b"group", {"weight": 2}).get()
    coordinator.watch_elected_as_leader(b"group", elected.append)
    coordinator.run_watchers()
    coordinator.run_watchers()
    lock = coordinator.get_lock(b"lock")
    assert lock.acquire() and lock.is_still_owner() and lock.acquired and len(elected) == 1
    token = lock.token

    local.expire(coordinator._session)
    assert onlooker.get_members(b"group").get() == set()
    assert not lock.is_still_owner() and lock.token is None and not lock.release()
    coordinator.heartbeat()
    assert onlooker.get_member_capabilities(b"group", b"one").get() == {"weight": 2}
    assert lock.acquire() and lock.token > token
    coordinator.run_watchers()
    assert len(elected) == 2


def test_a_coordinator_rejoins_leads_and_runs_its_watchers_after_a_restore():
    with Cell(nodes=1) as cell:
        url = f"holdfast://{cell.endpoints}?timeout=600&request_timeout=60"
        one, two = (coordination.get_coordinator(url, member) for member in (b"one", b"two"))
        elected, joined = [], []
        one.start()
        one.join_group_create(b"group")
        one.watch_elected_as_leader(b"group", elected.append)
        one.watch_join_group(b"group", joined.append)
        one.run_watchers()
        cell.restore(cell.save_backup())
        assert one.get_members(b"group").get() == set()
        one.heartbeat()
        two.start()
        two.join_group(b"group").get()
        one.run_watchers()
        assert two.get_members(b"group").get() == {b"one", b"two"}
        assert len(elected) == 2 and [event.member_id for event in joined] == [b"two"]
        one.stop()
        two.stop()


@pytest.mark.parametrize("odd", ["text", "é/\n", b"\xff//", b"long" * 500],
                         ids=["str", "control", "no UTF-8", "long"])
@pytest.mark.parametrize("as_bytes", [False, True], ids=["as given", "as bytes"])
def test_any_id_comes_back_as_that_version_of_tooz_wants_it(start, monkeypatch, odd, as_bytes):
    monkeypatch.setattr("holdfast.tooz._IDS_ARE_BYTES", as_bytes)
    back = odd.encode() if as_bytes and isinstance(odd, str) else odd
    coordinator, other = start(odd), start(b"other")
    coordinator.join_group_create(odd, {"weight": 2})
    other.join_group(odd).get()
    assert coordinator.get_groups().get() == [back]
    assert coordinator.get_members(odd).get() == {back, b"other"}
    assert other.get_members_with_capabilities(odd).get() == {back: {"weight": 2}, b"other": None}
    with coordinator.get_lock(odd):
        assert not coordinator.get_lock(odd).acquire(blocking=False)
        assert coordinator.get_lock(odd + odd).acquire(blocking=False)


def test_a_stop_with_a_lock_held_warns_of_no_loss(python, name):
    process = python(f"""
from tooz import coordination
member = coordination.get_coordinator("holdfast:///{name}", b"one")
member.start()
assert member.get_lock(b"lock").acquire()
member.stop()
""")
    assert process.communicate(timeout=100) == ("", "")


def test_waiters_are_in_the_cells_queue(start, local, threads, name):
    with start(b"one").get_lock("lock"), holdfast.connect(local.endpoints, timeout=60) as cell:
        waiter = threads(start(b"two").get_lock(b"lock").acquire)
        wait_for(lambda: cell.describe(f"{name}/locks/lock").waiters, "it waits", timeout=60)
    assert waiter.result(60) is True


def test_a_thread_without_a_grant_does_not_release_one_of_several(start, threads):
    lock = start(b"one").get_lock(b"lock")
    for _ in range(2):
        assert threads(lock.acquire, shared=True).result(60)
    with pytest.raises(coordination.ToozError, match="several threads"):
        lock.release()


def test_a_thread_that_waits_for_its_own_lock_times_out_as_with_other_drivers(start):
    lock = start(b"one").get_lock(b"lock")
    with lock:
        began = time.monotonic()
        assert lock.acquire(blocking=0.2) is False
        assert time.monotonic() - began >= 0.2


def test_green_threads_of_eventlet_take_turns(python, daemons, tmp_path, monkeypatch):
    pytest.importorskip("eventlet", reason="needs Debian's python3-eventlet")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    process = python("""
import eventlet
eventlet.monkey_patch()
from tooz import coordination

def work(coordinator):
    with coordinator.get_lock(b"green"):
        print("in", end=" ")
        eventlet.sleep(0.05)
        print("out", end=" ")

coordinators = [coordination.get_coordinator("holdfast://?timeout=60", name) for name in "ab"]
for coordinator in coordinators:
    coordinator.start(start_heart=True)
    coordinator.join_group_create(b"green")
for thread in [eventlet.spawn(work, each) for each in coordinators * 2]:
    thread.wait()
for coordinator in coordinators:
    coordinator.stop()
""")
    out, err = process.communicate(timeout=100)
    assert (out, process.returncode) == ("in out " * 4, 0), err


def test_green_threads_of_eventlet_go_on_while_the_cell_is_silent(python, local, tmp_path,
                                                                  monkeypatch):
    pytest.importorskip("eventlet", reason="needs Debian's python3-eventlet")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    process = python(f"""
import eventlet
eventlet.monkey_patch()
from tooz import coordination

coordinator = coordination.get_coordinator(
    "holdfast://{local.endpoints}?timeout=600&request_timeout=600", b"one")
coordinator.start(start_heart=True)
print("started", flush=True)
input()
calls = [eventlet.spawn(lambda: coordinator.get_groups().get()),
         eventlet.spawn(coordinator.get_lock(b"silent").acquire)]
for _ in range(10):
    eventlet.sleep(0.01)
print("went on", flush=True)
print(calls[1].wait())
""", stdin=subprocess.PIPE)
    assert process.stdout.readline() == "started\n"
    local.pause(1)
    try:
        print(file=process.stdin, flush=True)
        assert select.select([process.stdout], [], [], 60)[0]
        assert process.stdout.readline() == "went on\n"
    finally:
        local.resume(1)
    assert process.stdout.readline() == "True\n"


def test_mistakes_are_toozs_errors(local):
    url = f"holdfast://{local.endpoints}"
    with pytest.raises(coordination.ToozError, match="number of seconds, not 'soon'"):
        coordination.get_coordinator(url + "?timeout=soon", b"one")
    with pytest.raises(coordination.ToozError, match="(?i)ttl|time to live"):
        coordination.get_coordinator(url + "?timeout=0.001&request_timeout=60", b"one").start()
    with pytest.raises(coordination.ToozError, match=r"call start\(\) first"):
        coordination.get_coordinator(url, b"one").get_lock(b"lock").acquire()
