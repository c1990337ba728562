"""Real daemons on loopback, for tests: start, kill, stop, continue, wipe, and who leads.

    with Cell(nodes=3) as cell:
        leader = cell.wait_leader()
        cell.kill(leader)
        cell.wait_leader(other_than=leader)

Addresses are 127.x.y.z made from this process's id, so that test runs don't meet; network.py has
namespaces instead. The binaries are those of $HOLDFAST_BUILD (set by Meson), else of the newest
build/ directory of this tree.
"""

import contextlib
import itertools
import json
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile
import time

import guardian
import node_logs

ROOT = pathlib.Path(__file__).resolve().parents[2]
HARNESS = ROOT / "tests/harness"
UNPACKED = ROOT / "build/tools/usr/lib/python3/dist-packages"  # Patroni, without its service
FIRST_PORT = 7441  # 7420 to 7423 belong to people's own cells
_cells = itertools.count()
# A new cell that doesn't wait for the old one's leases.
RESTORE_NOW = ["snapshot", "restore", "--longest-ttl", "0s"]
FORCE_NOW = ["--force-new-cell", "--longest-ttl", "0s"]


def binary(path):
    """The built program at `path` below the build directory, such as "daemon/holdfastd"."""
    if "HOLDFAST_BUILD" in os.environ:
        return pathlib.Path(os.environ["HOLDFAST_BUILD"]) / path
    built = [p for p in ROOT.glob("build/*/" + path) if p.is_file()]
    if not built:
        raise FileNotFoundError(f"{path} isn't built: run ./dev test, or set HOLDFAST_BUILD")
    return max(built, key=lambda p: p.stat().st_mtime)


def preloading(path):
    """The variables that preload this built library. LD_PRELOAD would split a path at a space."""
    library = binary(path)
    folders = filter(None, [str(library.parent), os.environ.get("LD_LIBRARY_PATH")])
    return {"LD_PRELOAD": library.name, "LD_LIBRARY_PATH": ":".join(folders)}


def clocks(**how):
    """The environment of a process whose clocks run as skewed_clock.cc says."""
    return {**preloading("tests/harness/libskewed_clock.so"),
            **{name: str(value) for name, value in how.items()}}


def wait_for(condition, what, timeout=20.0, interval=0.01):
    """Waits until condition() is true, and returns what it returned. The longer that takes, the
    more seldom it asks: a question often starts a process, and other tests need the processor."""
    begun = time.monotonic()
    while True:
        result = condition()
        if result:
            return result
        waited = time.monotonic() - begun
        if waited > timeout:
            said = what() if callable(what) else what
            raise AssertionError(f"waited {timeout} s in vain: {said}")
        time.sleep(max(interval, min(waited / 5, 0.1)))


def own_address():
    """An address of loopback that no other live test process uses."""
    pid = os.getpid()
    return f"127.{64 + (pid >> 16) % 128}.{(pid >> 8) & 255}.{pid & 255}"


class Loopback:
    """Where everybody runs on one address, and nothing stands between them."""

    def address(self, _who):
        return own_address()

    def enter(self, _who):
        """What precedes a command that is to run there."""
        return []


def without_repeats(pairs):
    """A JSON object's fields; of two with one name, most programs would see only the last."""
    names = [name for name, _ in pairs]
    assert len(set(names)) == len(names), names
    return dict(pairs)


class Node:
    """One daemon: its process, its directory, its log."""

    def __init__(self, node_id, address, directory, enter=()):
        self.id = node_id
        self.address = address
        self.enter = list(enter)
        self.data_dir = directory / str(node_id)
        self.log_path = directory / f"{node_id}.log"
        self.env = {}  # besides the cell's
        self.program = "daemon/holdfastd"  # below the build directory
        self.joins = None  # endpoints of the cell that it joins; None: it is one of the founders
        self.listed = None  # its address in the founders' list, if it has moved since
        self.process = None
        self.earlier_errors = []  # those of a log that was cleared
        self._earlier_bytes = 0  # of the log: what earlier processes wrote

    @property
    def running(self):
        return self.process is not None and self.process.poll() is None

    def spawn(self, command, env):
        with open(self.log_path, "ab") as log:
            self._earlier_bytes = log.tell()
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log,
                                            stderr=log, env=env)

    def log(self, since_start=False):
        """The log lines so far, as objects; a line that isn't JSON (a crash's) as {"message"}."""
        if not self.log_path.exists():
            return []
        written = self.log_path.read_bytes()[self._earlier_bytes if since_start else 0:]
        if self.running:
            written = written[:written.rfind(b"\n") + 1]  # the rest is being written
        lines = []
        for line in written.decode(errors="replace").splitlines():
            try:
                lines.append(json.loads(line, object_pairs_hook=without_repeats))
            except json.JSONDecodeError:
                lines.append({"message": line, "level": "raw"})
        return lines

    def clear_log(self):
        """Forgets what was logged so far, so that only what comes now is found."""
        self.earlier_errors = self.errors()
        self._earlier_bytes = 0
        with contextlib.suppress(FileNotFoundError):
            os.truncate(self.log_path, 0)

    def errors(self):
        """All that no fault but a broken disk may bring about: errors, and the words of a crash."""
        return self.earlier_errors + [line for line in self.log()
                                      if line["level"] in ("error", "raw")]

    def logged(self, words, since_start=False):
        """The log lines that hold these words somewhere."""
        return [line for line in self.log(since_start)
                if words in " ".join(str(v) for v in line.values())]


class Cell:
    def __init__(self, nodes=3, args=(), env=None, directory=None, start=True, network=None):
        guardian.start()
        self._at_the_end = contextlib.ExitStack()
        self.directory = pathlib.Path(directory or tempfile.mkdtemp(prefix="holdfast-cell-"))
        if directory is None:
            self._at_the_end.enter_context(guardian.undone_by(["rm", "-rf", self.directory]))
        self.directory.mkdir(parents=True, exist_ok=True)
        node_logs.on_open(self.directory)
        self.network = network or Loopback()
        port = self.first_port = FIRST_PORT + 10 * next(_cells)
        self.nodes = {
            i: Node(i, f"{self.network.address(i)}:{port + i}", self.directory,
                    self.network.enter(i))
            for i in range(1, nodes + 1)
        }
        self.args = list(args)
        self.log_format = "json"
        chosen = {} if network is None else {"HOLDFASTD_TLS": "off"}  # beyond loopback, it must be
        self.env = {**os.environ, **chosen, **(env or {})}
        if start:
            try:
                self.start()
            except BaseException:
                self.close()
                raise

    def __enter__(self):
        return self

    def __exit__(self, failed, *_):
        if failed and "PYTEST_CURRENT_TEST" not in os.environ:  # tests/conftest.py reports those
            print(self.last_log_lines())
        self.close()

    def last_log_lines(self):
        """For the report of a test that failed."""
        lines = []
        for node in self.nodes.values():
            lines.append(f"--- log of node {node.id}")
            lines += (" ".join(f"{k}={v}" for k, v in line.items()) for line in node.log()[-40:])
        return "\n".join(lines)

    def close(self):
        for node in self.nodes.values():
            if node.running:
                node.process.kill()
                node.process.wait()
        node_logs.before_close(self.directory)
        self._at_the_end.close()

    # -- addresses ---------------------------------------------------------------------------------

    @property
    def founders(self):
        return ",".join(f"{n.id}={n.listed or n.address}"
                        for n in self.nodes.values() if n.joins is None)

    @property
    def endpoints(self):
        return ",".join(n.address for n in self.nodes.values())

    # -- processes ---------------------------------------------------------------------------------

    def start(self, *ids, args=()):
        """Starts these nodes, or all that don't run."""
        for node in [self.nodes[i] for i in ids] or self.nodes.values():
            if node.running:
                continue
            belongs = (["--cluster", self.founders] if node.joins is None else
                       ["--join", node.joins, "--listen", node.address])
            if node.listed:
                belongs += ["--listen", node.address]
            command = [*node.enter, str(binary(node.program)), "--id", str(node.id),
                       *belongs, "--data-dir", str(node.data_dir),
                       "--log-format", self.log_format, *self.args, *args]
            node.spawn(command, {**self.env, **node.env})

    def join(self, i, program="daemon/holdfastd", address=None, host=None):
        """Starts another node, which asks the cell to take it in."""
        address = address or f"{self.network.address(i)}:{self.first_port + i}"
        node = self.nodes[i] = Node(i, address, self.directory, self.network.enter(host or i))
        node.joins = ",".join(n.address for n in self.nodes.values() if n.running)
        node.program = program
        self.start(i)

    def kill(self, i):
        """SIGKILL: nothing is finished."""
        self.nodes[i].process.kill()
        self.nodes[i].process.wait()

    def stop(self, i, timeout=20):
        """SIGTERM: returns the exit status."""
        self.nodes[i].process.terminate()
        return self.nodes[i].process.wait(timeout)

    def pause(self, i):
        self.nodes[i].process.send_signal(signal.SIGSTOP)

    def resume(self, i):
        self.nodes[i].process.send_signal(signal.SIGCONT)

    def wipe(self, i):
        """Empties the data directory of a node that doesn't run."""
        assert not self.nodes[i].running
        if self.nodes[i].data_dir.exists():  # a node that was killed at its start may have none
            shutil.rmtree(self.nodes[i].data_dir)

    def save_backup(self, endpoints=None):
        """Returns the path of a backup, which the next call overwrites."""
        path = self.directory / "saved.hf"
        self.change("snapshot", "save", path, endpoints=endpoints)
        return path

    def restore(self, backup):
        """Replaces a cell of one node with one that is restored from the backup."""
        (node,) = self.nodes.values()
        self.kill(node.id)
        self.wipe(node.id)
        self.change(*RESTORE_NOW, backup, "--data-dir", node.data_dir,
                    "--cluster", self.founders)
        self.start()
        self.wait_leader()

    def wait_exit(self, i, timeout=20):
        return self.nodes[i].process.wait(timeout)

    # -- what is going on --------------------------------------------------------------------------

    def wait_logged(self, i, words, timeout=20):
        """Waits until the node's latest process has said so; returns those lines."""
        node = self.nodes[i]
        return wait_for(lambda: node.logged(words, since_start=True),
                        lambda: f"node {i} never said '{words}' but {node.log()[-10:]}", timeout)

    def lockctl(self, *args, input=None, timeout=30, endpoints=None):
        """Runs lockctl against this cell; returns the finished process, with text output."""
        return subprocess.run(
            [*self.network.enter("client"), str(binary("bindings/cli/lockctl")),
             "--endpoints", endpoints or self.endpoints, *map(str, args)],
            input=input, capture_output=True, text=True, timeout=timeout, check=False)

    def change(self, *args, endpoints=None):
        """A change of members or of the leader that must succeed; returns what lockctl printed.
        It is refused while the leader hasn't heard of a node that is slow, so it is asked again.
        The leader also hears of a learner's progress later than the learner's own status shows it.
        """
        def succeeds():
            done = self.lockctl(*args, timeout=60, endpoints=endpoints)
            is_early = any(words in done.stderr for words in (
                "does not answer", "take over in time", "can be promoted once"))
            assert done.returncode == 0 or is_early, f"{args}: {done.stderr}"
            return done.returncode == 0 and done
        return wait_for(succeeds, f"{args} succeeds", 30).stdout

    def status(self, i=None):
        """`lockctl status` of node i, or of the cell; None if it can't be had."""
        endpoints = self.nodes[i].address if i else None
        with contextlib.suppress(subprocess.TimeoutExpired, json.JSONDecodeError):
            done = self.lockctl("-o", "json", "--timeout", "1s", "status", endpoints=endpoints)
            return json.loads(done.stdout) if done.returncode == 0 else None

    def node_status(self, i):
        """What the cell's status says of node i, if it can be had and i answers; else nothing."""
        nodes = (self.status() or {"nodes": []})["nodes"]
        return next((n for n in nodes if int(n["id"]) == i and n["role"] != "unreachable"), {})

    def members(self):
        """`lockctl members` by id; None if it can't be had, or the cell isn't founded yet."""
        with contextlib.suppress(subprocess.TimeoutExpired, json.JSONDecodeError):
            done = self.lockctl("-o", "json", "--timeout", "1s", "members")
            if done.returncode == 0 and (told := json.loads(done.stdout)).get("cell"):
                return {m["id"]: m for m in told["members"]}
        return None

    def leader(self, other_than=None):
        """The node that leads by its own log, or None. The newest of several that think so."""
        found = None
        for node in self.nodes.values():
            turns = [line for line in node.log(since_start=True)
                     if line["message"] in ("leading", "no longer leading")]
            if not node.running or not turns or turns[-1]["message"] != "leading":
                continue
            if node.id != other_than and (found is None or turns[-1]["time"] > found[0]):
                found = (turns[-1]["time"], node.id)
        return found[1] if found else None

    def wait_leader(self, other_than=None, timeout=20):
        return wait_for(lambda: self.leader(other_than),
                        lambda: f"nobody leads: {[n.log()[-5:] for n in self.nodes.values()]}",
                        timeout)

    def wait_learner(self, i):
        """`members` lists a node as soon as it answers, before the cell has taken it in."""
        wait_for(lambda: (self.members() or {}).get(i, {}).get("role") == "learner",
                 lambda: f"node {i} never joined: {self.members()}")

    def wait_caught_up(self, timeout=20):
        """Waits until all nodes answer, and then until each has applied what the foremost had.
        Under load they may never be at the same slot: a deferred follower is always behind."""
        def slots():
            nodes = (self.status() or {"nodes": []})["nodes"]
            applied = [int(n["applied"]) for n in nodes if n["role"] != "unreachable"]
            return applied if len(applied) == len(self.nodes) else []
        first = wait_for(slots, lambda: f"not all answer: {self.status()}", timeout)
        if min(first) < max(first):
            wait_for(lambda: min(slots(), default=0) >= max(first),
                     lambda: f"not all have slot {max(first)}: {self.status()}", timeout)

    def wait_recorded(self, timeout=60):
        """Waits until all nodes have recorded everything: nothing is going on any more."""
        def quiet():
            nodes = (self.status() or {"nodes": []})["nodes"]
            slots = {n.get(k) for n in nodes for k in ("chosen", "applied", "recorded")}
            return len(nodes) == len(self.nodes) and len(slots) == 1 and None not in slots
        wait_for(quiet, lambda: f"something is still going on: {self.status()}", timeout, 0.2)

    def check_nobody_leads(self, *ids, seconds=1.5):
        """For a while these nodes run on, and no node leads."""
        until = time.monotonic() + seconds
        while time.monotonic() < until:
            for i in ids:
                assert self.nodes[i].running, f"node {i} has ended: {self.nodes[i].log()[-5:]}"
            assert self.leader() is None
            time.sleep(0.05)
