"""Makes what lies beside this file: data directories and a backup as a release leaves them, for the
releases after it to open (README.md). Run it with a build of that release, as root:

    HOLDFAST_BUILD=.../build/release unshare --uts /usr/bin/python3 -B make_old_data.py NAME
"""

import contextlib
import pathlib
import socket
import subprocess
import sys
import tarfile
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "harness"))

from cell import Cell, binary, wait_for  # noqa: E402


class FixedAddresses:
    """Those that are in the data, and that no test's own cells have."""

    def address(self, who):
        return "127.3.2.1" if who == "client" else f"127.3.2.{who}"

    def enter(self, _who):
        return []


def live(cell):
    """Something of everything that a record has."""
    def run(*args, **kwargs):
        done = cell.lockctl(*args, **kwargs)
        assert done.returncode == 0, (args, done.stderr)
        return dict(pair.split("=", 1) for pair in done.stdout.split() if "=" in pair)

    held = run("acquire", "billing/ledger", "--ttl", "24h", "--reason", "month's end")
    run("acquire", "billing/shared", "-s", "--ttl", "24h")
    run("acquire", "pool", "--permits", "2", "--capacity", "5", "--ttl", "24h")
    gone = run("acquire", "gone", "--ttl", "24h")
    run("release", "gone", "--lease", gone["lease"], "--token", gone["token"], "--close")
    taken = run("acquire", "taken", "--lease", held["lease"])
    run("release-force", "taken", "--token", taken["token"], "--reason", "it hangs")
    run("key", "put", "billing/state", "open")
    run("key", "put", "billing/state", "closed", "--if-held", "billing/ledger", "--token",
        held["token"])
    run("key", "put", "billing/temporary", "x", "--lease", held["lease"])
    run("key", "put", "jobs/", "rotate logs", "--sequential")
    run("key", "put", "large", "-", input="large " * 5000)
    run("drain", "old/", "--reason", "moved")
    run("quota", "set", "--prefix", "billing/", "--locks", "100", "--reason", "enough")
    run("semaphore", "set", "pool", "--capacity", "4", "--reason", "one is broken")
    run("acl", "set", "@billing", "billing/", "use")
    run("run", "cron/nightly", "--at-least", "24h", "--", "true")
    # One who waits, and whose program is gone by now.
    waits = "import holdfast; holdfast.connect().session(86400).lock('billing/ledger').acquire()"
    waiter = subprocess.Popen([sys.executable, "-B", "-c", waits], env={
        "PYTHONPATH": str(binary("bindings/python")), "HOLDFAST_ENDPOINTS": cell.endpoints})
    wait_for(lambda: cell.status()["nodes"][0]["waiters"] == 1, "nobody waits")
    waiter.kill()
    waiter.wait()


def record_all(cell):
    cell.wait_caught_up()
    wait_for(lambda: all(n["recorded"] == n["applied"] for n in cell.status()["nodes"]),
             "not all is recorded")


def pack(name, directory):
    """Everything but sockets, as no user's in particular."""
    def anybody(entry):
        entry.uid = entry.gid = entry.mtime = 0
        entry.uname = entry.gname = ""
        return entry if entry.isfile() or entry.isdir() else None

    with tarfile.open(HERE / f"{name}.tar.xz", "w:xz") as archive:
        archive.add(directory, arcname=".", filter=anybody)


def main(name):
    socket.sethostname("lock1")
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as running:
        where = pathlib.Path(directory)
        one = running.enter_context(Cell(1, directory=where / "one", network=FixedAddresses()))
        one.wait_leader()
        live(one)
        record_all(one)
        backup = where / "backup"
        backup.mkdir()
        assert one.lockctl("snapshot", "save", backup / "cell.hf").returncode == 0
        pack(f"{name}-backup", backup)
        assert one.stop(1) == 0
        pack(f"{name}-stopped", one.nodes[1].data_dir)
        one.start(1)
        one.wait_leader()
        assert one.lockctl("key", "put", "after", "the restart").returncode == 0
        record_all(one)
        assert one.lockctl("key", "put", "last", "not recorded").returncode == 0
        one.kill(1)
        pack(f"{name}-killed", one.nodes[1].data_dir)

        three = running.enter_context(Cell(3, directory=where / "three", network=FixedAddresses()))
        if three.wait_leader() == 3:
            assert three.lockctl("leader", "transfer", "1").returncode == 0
            wait_for(lambda: three.leader() == 1, "node 1 doesn't lead")
        live(three)
        record_all(three)
        three.kill(3)
        pack(f"{name}-node3", three.nodes[3].data_dir)


if __name__ == "__main__":
    main(sys.argv[1])
