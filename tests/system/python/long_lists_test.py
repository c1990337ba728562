"""Lists of keys that take several pages, while transactions change the first and the last key."""

import json
import re
import threading

import pytest

import holdfast
from cell import wait_for


@pytest.fixture(name="names", params=[(1500, 1), (30, 50_000)], ids=["many keys", "large values"])
def fixture_names(request, cell, name):
    """The names of the keys, in order."""
    count, size = request.param
    names = [f"{name}/{i:04}" for i in range(count)]
    step = 100 if size == 1 else 1
    for start in range(0, count, step):
        cell.txn(then=[("put", key, bytes(size)) for key in names[start:start + step]])
    return names


class Writer:
    """Changes both keys in one transaction after another, until it is stopped."""

    def __init__(self, daemons, threads, first, last):
        self._stopped = threading.Event()
        self._revisions = threads(self._write, daemons.endpoints, first, last)

    def _write(self, endpoints, first, last):
        revisions = []
        with holdfast.connect(endpoints, timeout=60) as cell:
            while not self._stopped.is_set():
                done = cell.txn(then=[("put", key, str(len(revisions))) for key in (first, last)])
                revisions.append(done.results[0].revision)
        return revisions

    def stop(self):
        """Returns the revisions of the first key."""
        self._stopped.set()
        return self._revisions.result(60)


@pytest.fixture(name="writer")
def fixture_writer(daemons, threads, names):
    writer = Writer(daemons, threads, names[0], names[-1])
    yield writer
    writer.stop()


def expect_one_moment(keys):
    """`keys` are the first and the last one, as (value, revision, version, create_revision)."""
    (value, revision, version, _), (last_value, last_revision, last_version, created) = keys
    assert (last_value, last_revision, last_version) == (value, revision + 1, version)
    assert version == int(value) + 2 and created < revision


@pytest.mark.parametrize("how", [{}, {"stale": True}, {"anywhere": True}], ids=str)
def test_a_list_shows_one_moment(cell, name, names, writer, how):
    wait_for(lambda: cell.get(names[0], **how).version > 1, "the writer has begun", 60)
    for _ in range(20):
        keys = cell.keys(name + "/", **how)
        assert [each.key for each in keys] == names
        expect_one_moment([(each.value, each.revision, each.version, each.create_revision)
                           for each in (keys[0], keys[-1])])


def test_lockctl_lists_the_moment_that_it_reports(daemons, cell, name, names, writer):
    wait_for(lambda: cell.get(names[0]).version > 1, "the writer has begun", 60)
    listed = []
    for _ in range(10):
        done = daemons.lockctl("-v", "-o", "json", "key", "ls", "--anywhere", name + "/")
        first, *_, last = map(json.loads, done.stdout.splitlines())
        assert first["value"] == last["value"]
        listed.append((int(first["revision"]),
                       int(re.search(r"as of revision (\d+)", done.stderr)[1])))
    written = writer.stop()
    for revision, reported in listed:
        assert max(each for each in written if each <= reported) == revision


def test_a_list_follows_keys_that_move_between_its_pages(daemons, cell, name, names, threads):
    """Each transaction deletes a key at one end of the list, and creates one at the other."""
    ends, stopped = [name + "/!", name + "/~"], threading.Event()
    cell.put(ends[0], "")

    def move():
        with holdfast.connect(daemons.endpoints, timeout=60) as mover:
            while not stopped.is_set():
                mover.txn(then=[("delete", ends[0]), ("put", ends[1], "")])
                ends.reverse()

    moving = threads(move)
    try:
        for _ in range(20):
            (moved,) = [each for each in cell.keys(name + "/") if each.key[-1] in "!~"]
            assert (moved.version, moved.create_revision) == (1, moved.revision)
    finally:
        stopped.set()
        moving.result(60)


def test_an_observer_shows_no_part_of_a_transaction(cell, name, names, writer):
    wait_for(lambda: cell.get(names[0]).version > 1, "the writer has begun", 60)
    with cell.observe_keys(name + "/") as observer:
        revisions = []
        for _ in range(30):
            keys = observer.next(60)
            expect_one_moment([(each.value, each.revision, each.version, each.create_revision)
                               for each in (keys[0], keys[-1])])
            revisions.append(keys[0].revision)
        assert revisions == sorted(set(revisions))
        writer.stop()
        cell.put(name + "/end", "")
        latest = cell.keys(name + "/")
        wait_for(lambda: observer.next(60) == latest, "it reports the last state", 60)
