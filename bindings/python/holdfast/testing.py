"""Runs real Holdfast daemons for the tests of your program.

>>> from holdfast.testing import LocalCell
>>> with LocalCell(nodes=1) as local, holdfast.connect(local.endpoints) as cell:
...     grant = cell.lock("ledger").acquire()
...     local.expire(grant)
...     grant.held
False

Under pytest, the fixtures `holdfast_cell` and `holdfast_cell3` give a LocalCell of one or three
nodes, and point $HOLDFAST_ENDPOINTS at it. Set `holdfast_cell_at_start`: see docs/your-tests.md.
"""

from __future__ import annotations

import contextlib
import json
import os
import pathlib
import re
import secrets
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import warnings
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import holdfast
from holdfast._runtime.durations import Duration, in_seconds
from holdfast._runtime.errors import failures_about
from holdfast._runtime.exit import open_cells
from holdfast._runtime.sockets import connections_of, hang_up
from holdfast._runtime.steps import answer, run

if TYPE_CHECKING:
    from holdfast import aio

__all__ = ["LocalCell"]

_PATIENCE = 60.0  # seconds; generous, because test machines can be very busy
_MOST_NODES = 7
# A script that leads the daemons' process group, and cleans up when its stdin closes, however the
# test process exits. It ignores the SIGHUP that the kernel then sends if a daemon is paused.
_CLEANER = 'trap "" HUP; read -r _; rm -rf -- "$0"; kill -KILL 0'
_CELL_ID = re.compile(r"\bcell[:=\s]+[0-9a-f]{16}\b", re.IGNORECASE)

# HOST:PORT of the nodes of every LocalCell that this process has started, including closed ones.
_local_addresses: set[str] = set()


class LocalCell:
    """A cell of daemons on this machine. It has a leader when the constructor returns.

    Nodes are numbered from 1. Each cell has its own loopback address and temporary directory, and
    ignores the machine's configuration. The daemons are killed and their data is removed by
    close(), at the end of a `with` block, or when this process exits.

    >>> with LocalCell(nodes=3) as local:
    ...     first = local.wait_leader()
    ...     local.kill(first)
    ...     local.wait_leader() != first
    True
    """

    def __init__(self, nodes: int = 3) -> None:
        if not isinstance(nodes, int) or not 1 <= nodes <= _MOST_NODES:
            raise holdfast.InvalidArgument(f"a cell must have 1 to {_MOST_NODES} nodes, not "
                                           f"{nodes!r}")
        self._holdfastd = _program("holdfastd", "daemon")
        self._pid = os.getpid()
        self._addresses = dict(enumerate(_free_addresses(nodes), 1))
        _local_addresses.update(map(self._endpoint, self._addresses))
        self._daemons: dict[int, subprocess.Popen[bytes]] = {}
        self._paused: set[int] = set()
        self._directory = pathlib.Path(tempfile.mkdtemp(prefix="holdfast-cell-"))
        self._cleaner = subprocess.Popen(
            ["/bin/sh", "-c", _CLEANER, self._directory], stdin=subprocess.PIPE,
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, process_group=0)
        try:
            (self._directory / "empty.toml").touch()
            for node in self._addresses:
                self.start(node)
            self.wait_leader()
        except BaseException:
            self.close()
            raise

    @property
    def endpoints(self) -> str:
        """The addresses of all nodes, in order, as a string for holdfast.connect()."""
        return ",".join(map(self._endpoint, self._addresses))

    def leader(self) -> int | None:
        """Returns the leader's node number, or None during an election or without a majority."""
        awake = [node for node in self._addresses if self._runs(node) and node not in self._paused]
        if 2 * len(awake) <= len(self._addresses):
            return None
        with (contextlib.suppress(holdfast.Unavailable, holdfast.Timeout),
              holdfast.connect(map(self._endpoint, awake), timeout=2.0) as cell):
            leader = cell.status().leader
            return leader if leader in awake else None
        return None

    def wait_leader(self, timeout: Duration = _PATIENCE) -> int:
        """Waits for a leader, and returns its node number. Raises Unavailable on timeout."""
        return self._wait(self.leader, "no node leads the cell", in_seconds("timeout", timeout))

    def log(self, node: int) -> str:
        """Returns everything that the node has logged, across restarts."""
        self._check(node)
        return (self._directory / f"{node}.log").read_text(errors="replace")

    # -- faults ------------------------------------------------------------------------------------

    def kill(self, node: int) -> None:
        """Kills the node with SIGKILL, if it is running. Its data is kept."""
        self._check(node)
        self._paused.discard(node)
        if daemon := self._daemons.pop(node, None):
            daemon.kill()
            daemon.wait()

    def start(self, node: int) -> None:
        """Starts the node, unless it is running, and waits until it accepts connections."""
        self._check(node)
        if self._runs(node):
            return
        founders = ",".join(f"{each}={self._endpoint(each)}" for each in self._addresses)
        with open(self._directory / f"{node}.log", "ab") as log:
            self._daemons[node] = subprocess.Popen(
                [self._holdfastd, "--config", "empty.toml", "--id", str(node), "--cluster",
                 founders, "--listen", self._endpoint(node), "--data-dir", str(node)],
                cwd=self._directory, env=_environment(), stdin=subprocess.DEVNULL, stdout=log,
                stderr=log, process_group=self._cleaner.pid)
        self._wait(lambda: _listens(self._addresses[node]), f"node {node} is not listening")

    def pause(self, node: int) -> None:
        """Pauses the node with SIGSTOP. Its connections stay open, but it doesn't respond."""
        daemon = self._running(node)
        daemon.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, daemon.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        self._paused.add(node)

    def resume(self, node: int) -> None:
        """Resumes a paused node."""
        self._running(node).send_signal(signal.SIGCONT)
        self._paused.discard(node)

    def drop_connections(self, node: int) -> None:
        """Breaks all client connections to this node. The clients may reconnect at once.

        This needs permission to ptrace a child process. Without it, as in Docker by default, the
        method warns and breaks only the calling process's connections.
        """
        daemon, address = self._running(node), self._addresses[node]
        with contextlib.ExitStack() as copies:
            try:
                accepted = connections_of(daemon.pid, copies)
                of_nodes = {local for other in self._addresses if self._runs(other)
                            for local, _ in connections_of(self._daemons[other].pid, copies)}
                chosen = [copy for (local, remote), copy in accepted.items()
                          if local == address and remote not in of_nodes]
            except OSError as error:
                warnings.warn("can't access the node's sockets, so only this process's connections "
                              f"are dropped: {error}", stacklevel=2)
                chosen = [copy for (_, remote), copy in connections_of(os.getpid(), copies).items()
                          if remote == address]
            for copy in chosen:
                hang_up(copy)

    def expire(self, session: holdfast.Session | holdfast.Grant | aio.Session | aio.Grant | str
               ) -> None:
        """Expires a lease now, as if its TTL had passed. Takes a session, a grant or a lease ID.

        The lease's locks become available after its lock-delay, and its keys are deleted. Locks
        from one Cell's lock() share a lease if they have the same `ttl`. The history shows a closed
        lease, with this method as the reason.

        When this returns, `held` is false for the lease's grants in this process, provided that
        their Cell can reach the nodes. Callbacks and `grant.lost` follow on another thread. Other
        processes learn of the loss at their next renewal.

        Does nothing for a lease that no longer exists, or for a grant that is released or lost.
        Raises NotHeld if the grant reports `held`, but this cell doesn't have it.
        """
        target: Any = getattr(session, "_inner", session)  # unwraps a holdfast.aio object
        reason = "LocalCell.expire()"
        with holdfast.connect(self.endpoints, timeout=_PATIENCE) as cell:
            if (lease := self._lease_of(target, cell)) is None:
                return
            # Release by force first, because that starts the lock-delay and a close doesn't.
            for hold in self._holds_with_delay(cell, lease):
                with contextlib.suppress(holdfast.NotHeld):
                    cell.force_release(hold.lock, hold.token, reason, now=True)
        self._lockctl("lease", "close", lease, "--reason", reason)
        self._notify_holders(lease)

    # -- closing -----------------------------------------------------------------------------------

    def close(self) -> None:
        """Kills the daemons and removes their data. Idempotent, and a no-op in a forked child."""
        if os.getpid() != self._pid or self._cleaner.returncode is not None:
            return
        for node in list(self._daemons):
            self.kill(node)
        self._cleaner.communicate(b"\n")

    def __enter__(self) -> LocalCell:
        return self

    def __exit__(self, *raised: object) -> None:
        self.close()

    def __repr__(self) -> str:
        return f"<holdfast.testing.LocalCell at {self.endpoints}>"

    def _endpoint(self, node: int) -> str:
        return "%s:%d" % self._addresses[node]

    def _check(self, node: int) -> None:
        if self._cleaner.returncode is not None:
            raise holdfast.InvalidArgument("this LocalCell is closed")
        if node not in self._addresses:
            raise holdfast.InvalidArgument(f"there is no node {node!r}: the nodes are numbered "
                                           f"from 1 to {len(self._addresses)}")

    def _runs(self, node: int) -> bool:
        return node in self._daemons and self._daemons[node].poll() is None

    def _running(self, node: int) -> subprocess.Popen[bytes]:
        self._check(node)
        if not self._runs(node):
            raise holdfast.InvalidArgument(f"node {node} is not running: call start({node}) first")
        return self._daemons[node]

    def _wait(self, look: Callable[[], int | None], failure: str,
              timeout: float = _PATIENCE) -> int:
        deadline = time.monotonic() + timeout
        while not (found := look()):
            for node, daemon in self._daemons.items():
                if daemon.poll() is not None:
                    raise holdfast.Unavailable(f"node {node} ended with status {daemon.returncode}"
                                               f":\n{self.log(node)[-2000:]}")
            if time.monotonic() >= deadline:
                raise holdfast.Unavailable(f"{failure} after {timeout} s")
            time.sleep(0.01)
        return found

    def _lease_of(self, target: holdfast.Session | holdfast.Grant | str,
                  cell: holdfast.Cell) -> str | None:
        """Returns the target's lease ID, or None for a grant that is released or lost."""
        if isinstance(target, str):
            return target
        if isinstance(target, holdfast.Session):
            return target.lease
        if not isinstance(target, holdfast.Grant):
            raise TypeError("argument 'session' must be a session, a grant or a lease's id, not "
                            f"{type(target).__name__}")
        # Two new cells issue the same tokens, so ignore a grant from another LocalCell.
        if not self._is_for_another(target._holdings._cell):
            for holder in cell.describe(target.lock).holders:
                if holder.token == target.token:
                    return holder.lease
        if target.held:
            raise holdfast.NotHeld(f"token {target.token} doesn't hold {target.lock!r} in {self!r}",
                                   lock=target.lock, token=target.token)
        return None

    def _notify_holders(self, lease: str) -> None:
        """Makes this process renew the lease, and so find out that it no longer exists."""
        cells = [cell for cell in open_cells() if not self._is_for_another(cell)]
        renewals = [session._native.renew for cell in cells for session in list(cell._sessions)
                    if session.lease == lease]
        if not renewals:
            # The library doesn't expose the sessions behind Cell.lock(), but can renew all at once.
            renewals = [cell._native.renew for cell in cells if cell._holdings]
        for renew in renewals:
            # The test may have cut a client off on purpose.
            with contextlib.suppress(holdfast.Error), failures_about():
                run(answer(renew()))

    def _is_for_another(self, cell: Any) -> bool:
        """Whether the holdfast.Cell was given the endpoints of another LocalCell."""
        return _is_local(cell._endpoints) and _addresses_in(cell._endpoints).isdisjoint(
            map(self._endpoint, self._addresses))

    def _holds_with_delay(self, cell: holdfast.Cell, lease: str) -> tuple[holdfast.Hold, ...]:
        # Only state.db shows a lease's lock-delay, and it lags, so retry until the row appears.
        while holds := next((each.holds for each in cell.leases() if each.lease == lease), ()):
            query = f"SELECT lock_delay_ms FROM lease WHERE lease = 0x{lease}"
            if row := self._lockctl("sql", query):
                return holds if int(json.loads(row)["lock_delay_ms"]) else ()
        return ()

    def _lockctl(self, *arguments: str) -> str | None:
        """Runs lockctl and returns its output, or None if the lease doesn't exist."""
        done = subprocess.run(
            [_program("lockctl", "bindings/cli"), "--endpoints", self.endpoints, "--timeout",
             f"{_PATIENCE:.0f}s", "-o", "json", *arguments],
            env=_environment(), capture_output=True, text=True, check=False)
        if done.returncode == 0:
            return done.stdout
        if done.returncode == 76:
            return None
        error = holdfast.InvalidArgument if done.returncode == 2 else holdfast.Unavailable
        raise error(f"lockctl {' '.join(arguments)}: {done.stderr.strip()}")


def _is_local(endpoints: str) -> bool:
    """Whether all endpoints are nodes that a LocalCell of this process has started."""
    addresses = _addresses_in(endpoints)
    return bool(addresses) and addresses <= _local_addresses


def _addresses_in(endpoints: str) -> set[str]:
    items = _CELL_ID.sub("", endpoints).replace(",", " ").split()
    return {item.removeprefix("http://").removesuffix("/") for item in items}


def _program(name: str, built_in: str) -> str:
    """Finds a program that was built or installed with this package, or else on the PATH."""
    package = pathlib.Path(__file__).resolve().parent
    in_wheel, in_build, in_prefix = "bin", f"../../../{built_in}", "../../../../bin"
    path = [*(f"{package}/{way}" for way in (in_wheel, in_build, in_prefix)), *os.get_exec_path()]
    found = shutil.which(name, path=os.pathsep.join(path))
    if found is None:
        raise FileNotFoundError(f"a LocalCell needs {name}: install it, or put it on the PATH")
    return os.path.abspath(found)


def _environment() -> dict[str, str]:
    """Returns the environment without the settings for another cell or for a service manager."""
    return {name: value for name, value in os.environ.items()
            if not name.startswith(("HOLDFAST_", "HOLDFASTD_", "NOTIFY_SOCKET", "WATCHDOG_"))}


def _free_addresses(count: int) -> list[tuple[str, int]]:
    """Picks ports on a random loopback address, so that they stay free while a node is down."""
    # Avoid `random`: tests seed it, and two test runs would then choose the same address.
    host = "127." + ".".join(str(1 + secrets.randbelow(254)) for _ in range(3))
    with contextlib.ExitStack() as stack:
        found = [stack.enter_context(socket.create_server((host, 0))).getsockname()
                 for _ in range(count)]
    return found


def _listens(address: tuple[str, int]) -> bool:
    with socket.socket() as probe:
        probe.settimeout(1.0)
        return probe.connect_ex(address) == 0
