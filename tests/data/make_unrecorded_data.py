"""Makes the archives in `unrecorded` (README.md). Run it with a build of the release, as root:

    HOLDFAST_BUILD=.../build unshare --uts /usr/bin/python3 -B make_unrecorded_data.py
"""

import contextlib
import json
import shutil
import socket
import sqlite3
import subprocess
import sys
import tarfile
import tempfile
import threading
from pathlib import Path

from make_old_data import HERE, Cell, FixedAddresses, binary, pack, record_all, wait_for

sys.path.insert(0, str(binary("bindings/python")))
import holdfast  # noqa: E402

DAY = 86400
# A leader ends at most 1024 holds in one batch, from feature level 3 on.
LARGE_LEASE_HOLDS = 1500
QUERIES = [
    "SELECT lease, ttl_ms, ended FROM leases ORDER BY lease",
    "SELECT lock, lease, token, mode, permits, permit_numbers FROM holds ORDER BY token",
    "SELECT lock, lease, queued FROM waiters ORDER BY queued",
    "SELECT type, count(*), sum(revision), sum(revision * token) FROM events GROUP BY type",
]


def start(directory, port):
    cell = Cell(1, directory=directory, network=FixedAddresses(), start=False)
    cell.nodes[1].address, cell.nodes[1].listed = f"127.3.2.1:{port}", "127.3.2.1:7442"
    cell.start()
    cell.wait_leader()
    return cell


def remove_a_member(cell, i):
    cell.change("member", "add", f"{i}=127.3.2.{i}:7442")
    cell.change("member", "remove", i)


def wait_in_background(cell, acquire):
    def wait():
        with contextlib.suppress(holdfast.Error):  # its node is killed
            acquire()

    before = cell.status()["nodes"][0]["waiters"]
    threading.Thread(target=wait, daemon=True).start()
    wait_for(lambda: cell.status()["nodes"][0]["waiters"] > before, "nobody waits")


@contextlib.contextmanager
def stalled_record(node):
    (state,) = node.data_dir.glob("state*.db")
    command = ["strace", "-f", "-o", "/dev/null", "-p", str(node.process.pid), "-P", f"{state}-wal",
               "-e", "inject=pwrite64:delay_enter=60s"]
    with subprocess.Popen(command, stderr=subprocess.PIPE) as strace:
        assert b"attached" in strace.stderr.readline()
        yield
        strace.kill()


def change_and_kill(cell):
    """Returns the last slot that was recorded."""
    client = holdfast.connect(cell.endpoints)
    large, first, second, heir = (client.session(ttl=DAY) for _ in range(4))
    held = [large.lock(f"large/{i}").acquire() for i in range(LARGE_LEASE_HOLDS)]
    wait_in_background(cell, heir.lock(f"large/{LARGE_LEASE_HOLDS - 1}").acquire)
    held.append(second.semaphore("b", capacity=1).acquire())
    wait_in_background(cell, lambda: (first.semaphore("a", capacity=1).acquire(),
                                      first.semaphore("b", capacity=1).acquire()))
    remove_a_member(cell, 8)  # log.db has this configuration
    record_all(cell)
    recorded = int(cell.status()["nodes"][0]["recorded"])

    with stalled_record(cell.nodes[1]):
        with contextlib.suppress(holdfast.Deadlock):
            second.semaphore("a", capacity=1).acquire(timeout=10)
            raise AssertionError("there was no deadlock")
        large.close()
        remove_a_member(cell, 9)
        cell.nodes[1].process.kill()
    cell.wait_exit(1)
    return recorded


def make(level, base, where):
    with tarfile.open(HERE / f"{base}-stopped.tar.xz") as archive:
        archive.extractall(where / "1")
    with start(where, 7442) as cell:
        recorded = change_and_kill(cell)
    made = shutil.copytree(where / "1", where / "made/data")
    (state,) = (where / "1").glob("state*.db")
    with sqlite3.connect(state) as database:
        (applied,) = database.execute("SELECT applied FROM meta").fetchone()
    assert applied == recorded

    shutil.copytree(made, where / "again/1")
    with start(where / "again", 7443) as cell:  # where this process's client doesn't find it
        wait_for(lambda: len(cell.change("-o", "json", "ls", "large/").splitlines()) == 1,
                 "only the waiter's lock remains")
        expected = {query: cell.change("-o", "json", "sql", query) for query in QUERIES}
    (where / "made/expected.json").write_text(json.dumps(expected), encoding="utf-8")
    pack(f"unrecorded/level{level}", where / "made")


if __name__ == "__main__":
    socket.sethostname("lock1")
    for each in (2, "log4-state9"), (6, "log4-state13"):
        with tempfile.TemporaryDirectory() as temporary:
            make(*each, Path(temporary))
