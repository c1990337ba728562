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


def test_a_list_contains_every_change_up_to_its_revision(daemons, name, writer):
    def read_torn_list():
        done = daemons.lockctl("-v", "-o", "json", "key", "ls", "--anywhere", name + "/")
        first, *_, last = map(json.loads, done.stdout.splitlines())
        reported = int(re.search(r"as of revision (\d+)", done.stderr)[1])
        return int(last["revision"]) > int(first["revision"]) + 1 and (first, reported)

    first, reported = wait_for(read_torn_list, "a transaction falls between two pages", 120)
    assert [each for each in writer.stop() if int(first["revision"]) < each <= reported] == []


def test_the_events_of_an_earlier_watch_repair_a_torn_list(cell, name, writer):
    def read_torn_list():
        keys = cell.keys(name + "/")
        return keys[-1].revision > keys[0].revision + 1 and keys

    with cell.watch(name + "/") as watch:
        torn = wait_for(read_torn_list, "a transaction falls between two pages", 120)
        writer.stop()
        cell.delete(torn[1].key)
        end = cell.put(name + "/end", "").revision
        copy = {key.key: key.value for key in torn}
        while watch.revision < end:
            event = watch.next(60)
            if event.type == "put":
                copy[event.name] = event.value
            else:
                del copy[event.name]
    assert copy == {key.key: key.value for key in cell.keys(name + "/")}
