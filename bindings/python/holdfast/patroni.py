"""Holdfast as the configuration store (DCS) of Patroni, version 3.0.2 or 4.

Patroni looks for stores only in its own directory, so link this file as patroni/dcs/holdfast.py.
Then add this section to Patroni's configuration:

    holdfast:
      hosts: lock1:7420,lock2:7420,lock3:7420

Patroni's keys are stored in the cell without their leading "/". The leader key and the member keys
are attached to their Patroni's lease. Patroni's loop renews it, so it expires `ttl` seconds after
that loop exits or hangs. The settings `cacert`, `cert` and `key` name the files for TLS.

With `drop_on_disconnect: true`, the lease expires 1.5 s after Patroni dies, instead of after `ttl`.
That is safe only if PostgreSQL stops first. So the option requires `data_dir`, PostgreSQL's data
directory: a guard process stops a primary there when Patroni dies or loses its lease.
"""

# Versions of mypy differ in the ignores that they need.
# mypy: warn-unused-ignores=False

from __future__ import annotations

import atexit
import collections
import contextlib
import json
import logging
import os
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from types import FrameType
from typing import Any

from patroni import dcs  # type: ignore[import]
from patroni.exceptions import DCSError, PatroniFatalException  # type: ignore[import]
from patroni.utils import parse_bool  # type: ignore[import]

import holdfast

__all__ = ["Holdfast", "HoldfastError"]

_log = logging.getLogger(__name__)

# Seconds that the guard gets to stop PostgreSQL before the lease is closed, as after a disconnect.
_TIME_TO_STOP = 1.5

# The guard's script. $0 is the data directory, and stdin closes when Patroni exits. It uses only
# builtins, to be fast. SIGQUIT is PostgreSQL's immediate shutdown. The pid file may be stale, so
# the process's working directory is checked.
_GUARD = """
trap "" HUP INT TERM
stop() {
  [ "$role" = primary ] && read -r pid <"$0/postmaster.pid" && [ "/proc/$pid/cwd" -ef "$0" ] &&
    kill -QUIT "$pid"
} 2>/dev/null
while read -r word; do
  if [ "$word" = lost ]; then stop; else role=$word; fi
done
stop
"""

# Keeps the sessions referenced, so that garbage-collecting a store doesn't close its lease.
_sessions: set[holdfast.Session] = set()


@atexit.register  # runs before the package's handler, which would close all sessions
def _leave_leases_to_expire() -> None:
    """Keeps the leases from being closed at exit. Patroni deletes the leader key itself if that is
    safe, so a key that remains must last until its `ttl` expires."""
    for session in list(_sessions):
        with contextlib.suppress(holdfast.Error):  # the session is over, or this is a forked child
            session._detach()


class HoldfastError(DCSError):  # type: ignore[misc]
    """A request to the cell failed. A primary that gets this error demotes itself."""


class _Guard:
    """A process that stops PostgreSQL if this Patroni leads and then dies or loses its lease."""

    def __init__(self, data_dir: str) -> None:
        self._data_dir = os.path.abspath(data_dir)
        real = _postgresql_data_dir()
        if real is not None and os.path.realpath(real) != os.path.realpath(data_dir):
            raise PatroniFatalException(
                f"holdfast.data_dir is {data_dir}, but postgresql.data_dir is {real}. They must be "
                "the same, because drop_on_disconnect uses that directory to stop PostgreSQL")
        self._is_confirmed = real is not None
        self._mutex = threading.Lock()
        self._role = "other"
        self._process = self._start()

    def check_may_lead(self) -> None:
        """If Patroni's data_dir couldn't be read, checks that ours at least has PostgreSQL data."""
        if not self._is_confirmed and not any(os.path.exists(os.path.join(self._data_dir, name))
                                              for name in ("PG_VERSION", "postmaster.pid")):
            raise PatroniFatalException(
                f"holdfast.data_dir is {self._data_dir}, which has no PostgreSQL data. It must be "
                "the same as postgresql.data_dir, because drop_on_disconnect uses that directory "
                "to stop PostgreSQL")

    def set_primary(self, primary: bool) -> None:
        self._role = "primary" if primary else "other"
        self._tell("")

    def lease_lost(self) -> None:
        self._tell("lost\n")
        self._role = "other"  # until it leads again

    def _start(self) -> subprocess.Popen[bytes]:
        return subprocess.Popen(["/bin/sh", "-c", _GUARD, self._data_dir], bufsize=0,
                                stdin=subprocess.PIPE, start_new_session=True)

    def _tell(self, more: str) -> None:
        with self._mutex:
            if self._process.poll() is not None:
                self._process = self._start()
            assert self._process.stdin is not None
            self._process.stdin.write(f"{self._role}\n{more}".encode())


def _postgresql_data_dir() -> str | None:
    """Reads postgresql.data_dir from get_dcs()'s frame: a store gets only its own section."""
    frame: FrameType | None = sys._getframe()
    while frame is not None:
        if frame.f_code is dcs.get_dcs.__code__:
            found = (frame.f_locals.get("config", {}).get("postgresql") or {}).get("data_dir")
            return str(found) if found else None
        frame = frame.f_back
    return None


def _tls(config: dict[str, Any]) -> holdfast.TLS:
    """A file that the section doesn't name comes from the environment, as for every client."""
    readable = parse_bool(config.get("key_may_be_readable", False))
    if readable is None:
        raise PatroniFatalException("holdfast.key_may_be_readable must be true or false, not "
                                    f"{config['key_may_be_readable']!r}")
    return holdfast.TLS(config.get("cacert") or "", config.get("cert"), config.get("key"), readable)


def _key(path: str) -> str:
    return path.lstrip("/")


def _json_object(text: str | None) -> dict[str, Any] | None:
    with contextlib.suppress(ValueError):
        value = json.loads(text or "")
        if isinstance(value, dict):
            return value
    return None


class Holdfast(dcs.AbstractDCS):  # type: ignore[misc]
    """Patroni's AbstractDCS. The `index` of 3.0.2, later `version`, is the revision of a key."""

    def __init__(self, config: dict[str, Any], *mpp: object) -> None:
        super().__init__(config, *mpp)
        self._hosts = config.get("hosts")
        self._tls = _tls(config)
        self._ttl = int(config.get("ttl") or 30)
        self._mutex = threading.Lock()
        self._session: holdfast.Session | None = None
        self._session_is_outdated = False
        self._retired: list[holdfast.Session] = []
        # Used only with a guard: when the loop last renewed, and the session given up after a hang.
        self._updated_at = time.monotonic()
        self._given_up: holdfast.Session | None = None
        self._guard = None if self._ctl else self._guard_for(config)
        self._retry_timeout = config.get("retry_timeout") or 10
        try:
            self._cell = holdfast.connect(self._hosts, timeout=self._retry_timeout, tls=self._tls)
        except holdfast.InvalidArgument as error:
            raise PatroniFatalException("invalid setting in holdfast.hosts, cacert, cert or key: "
                                        f"{error}") from error
        if self._guard is not None:
            threading.Thread(target=self._give_up_when_loop_hangs, args=(self._guard,),
                             name="holdfast-loop", daemon=True).start()
        if not self._ctl:
            threading.Thread(target=self._wake_on_changes, name="holdfast-watch",
                             daemon=True).start()

    @staticmethod
    def _guard_for(config: dict[str, Any]) -> _Guard | None:
        drops = parse_bool(config.get("drop_on_disconnect", False))
        if drops is None:
            raise PatroniFatalException("holdfast.drop_on_disconnect must be true or false, not "
                                        f"{config['drop_on_disconnect']!r}")
        if drops and not config.get("data_dir"):
            raise PatroniFatalException(
                "holdfast.drop_on_disconnect needs holdfast.data_dir, to stop PostgreSQL before "
                "the lease expires. Set it to the value of postgresql.data_dir")
        return _Guard(config["data_dir"]) if drops else None

    # -- settings and the lease --------------------------------------------------------------------

    @property
    def ttl(self) -> int:
        return self._ttl

    def set_ttl(self, ttl: int) -> bool:
        changed, self._ttl = int(ttl) != self._ttl, int(ttl)
        self._session_is_outdated |= changed
        return changed

    def set_retry_timeout(self, retry_timeout: int) -> None:
        if retry_timeout != self._retry_timeout:
            # The old connection closes itself when its last user is gone.
            self._cell = holdfast.connect(self._hosts, timeout=retry_timeout, tls=self._tls)
            self._retry_timeout = retry_timeout
            self._session_is_outdated = True

    def _renewed_session(self) -> holdfast.Session:
        """Renews the lease or opens a new one. Only Patroni's loop calls this, so the lease expires
        if the loop hangs."""
        self._updated_at = time.monotonic()
        with self._mutex:
            if self._session is not None and self._session.alive:
                if self._session is self._given_up:
                    raise holdfast.LeaseLost("the lease was given up, because Patroni's loop hung")
                with contextlib.suppress(holdfast.LeaseLost):
                    self._session.renew()
            if self._session is None or not self._session.alive or self._session_is_outdated:
                new = self._cell.session(self._ttl, reason=f"Patroni member {self._name}",
                                         on_lost=self._on_lost, renew=self._guard is not None,
                                         drop_on_disconnect=self._guard is not None)
                _sessions.difference_update([old for old in list(_sessions) if not old.alive])
                _sessions.add(new)
                if self._session is not None:
                    self._retired.append(self._session)
                self._session, self._session_is_outdated = new, False
            # Move an old lease's keys before closing it, because the primary is still running.
            while self._retired:
                old = self._retired[-1]
                for path in (self.leader_path, self.member_path):
                    seen = self._cell.get(_key(path))
                    if seen is not None and seen.lease == old.lease:
                        self._put(path, seen.value, seen.revision, self._session)
                self._retired.pop().close()
            return self._session

    def _give_up_when_loop_hangs(self, guard: _Guard) -> None:
        """Closes the lease if the loop hangs. With a guard, the library would keep renewing."""
        while True:
            time.sleep(0.5)
            session = self._session
            if session is None or not session.alive:
                continue
            if time.monotonic() - self._updated_at >= self._ttl:
                self._given_up = session
                guard.lease_lost()
                _log.error("Patroni's loop has hung for %s s; giving up its lease", self._ttl)
                time.sleep(_TIME_TO_STOP)
                with contextlib.suppress(holdfast.Error):
                    session.close()

    def _on_lost(self, reason: holdfast.Error) -> None:
        if self._guard is not None:
            self._guard.lease_lost()
        _log.error("this Patroni member lost its Holdfast lease, and will open a new one: %s",
                   reason)
        self.event.set()

    def _set_primary(self, primary: bool) -> None:
        if self._guard is not None:
            # Nobody takes over in a paused cluster, and Patroni leaves PostgreSQL alone there.
            cluster = self.cluster
            paused = cluster and cluster.config and parse_bool(cluster.config.data.get("pause"))
            self._guard.set_primary(primary and not paused)

    # -- reading -----------------------------------------------------------------------------------

    def _load_cluster(self, path: str, loader: Callable[[str], object]) -> object:
        try:
            return loader(path)
        except holdfast.Error as error:
            raise HoldfastError(f"can't read the cluster from Holdfast: {error}") from error

    def _below(self, path: str) -> dict[str, holdfast.KeyValue]:
        prefix = _key(path)
        return {each.key.removeprefix(prefix): each for each in self._cell.keys(prefix)}

    def _postgresql_cluster_loader(self, path: str) -> Any:
        return self._cluster_of(self._below(path))

    def _mpp_cluster_loader(self, path: str) -> dict[int, Any]:
        groups: dict[int, dict[str, holdfast.KeyValue]] = collections.defaultdict(dict)
        for name, each in self._below(path).items():
            group, _, rest = name.partition("/")
            if group.isdecimal() and rest:
                groups[int(group)][rest] = each
        return {group: self._cluster_of(keys) for group, keys in groups.items()}

    # Patroni 3.0.2 calls the loaders by these names.
    _cluster_loader = _postgresql_cluster_loader
    _citus_cluster_loader = _mpp_cluster_loader

    def _cluster_of(self, keys: dict[str, holdfast.KeyValue]) -> Any:
        texts = {name: each.value.decode(errors="replace") for name, each in keys.items()}

        def parsed(kind: Any, name: str) -> Any:
            return kind.from_node(keys[name].revision, texts[name]) if name in keys else None

        members = [dcs.Member.from_node(each.revision, name.removeprefix(self._MEMBERS), each.lease,
                                        texts[name])
                   for name, each in keys.items() if name.startswith(self._MEMBERS)]
        leader = None
        if held := keys.get(self._LEADER):
            member = next((each for each in members if each.name == texts[self._LEADER]),
                          dcs.Member(-1, texts[self._LEADER], None, {}))
            leader = dcs.Leader(held.revision, held.lease, member)
        sync = parsed(dcs.SyncState, self._SYNC)
        fields = {
            "initialize": texts.get(self._INITIALIZE),
            "config": parsed(dcs.ClusterConfig, self._CONFIG),
            "leader": leader,
            "members": members,
            "failover": parsed(dcs.Failover, self._FAILOVER),
            "sync": dcs.SyncState.from_node(None, None) if sync is None else sync,
            "history": parsed(dcs.TimelineHistory, self._HISTORY),
            "failsafe": _json_object(texts.get(self._FAILSAFE)),
            "workers": {},
        }
        if "status" in dcs.Cluster._fields:
            fields["status"] = dcs.Status.from_node(texts.get(self._STATUS))
        else:
            status = _json_object(texts.get(self._STATUS)) or {}
            fields |= {"last_lsn": int(status.get(self._OPTIME) or 0), "slots": status.get("slots")}
        return dcs.Cluster(*(fields[name] for name in dcs.Cluster._fields))

    def watch(self, leader_version: object, timeout: float) -> bool:
        try:
            return bool(self.event.wait(timeout))
        finally:
            self.event.clear()

    def _wake_on_changes(self) -> None:
        """Wakes Patroni's loop, so that a replica can take over without waiting `loop_wait`."""
        urgent = {_key(path) for path in (self.leader_path, self.config_path, self.failover_path)}
        may_have_missed_changes = False
        while True:
            with (contextlib.suppress(holdfast.Error),
                  self._cell.watch(_key(self.client_path(""))) as watch):
                if may_have_missed_changes:  # a restore deletes the leader's key without an event
                    self.event.set()
                for event in watch:
                    if event.name in urgent:
                        self.event.set()
            may_have_missed_changes = True
            time.sleep(1)

    # -- writing -----------------------------------------------------------------------------------

    def _put(self, path: str, value: bytes | str, revision: int | None = None,
             session: holdfast.Session | None = None) -> int:
        """Returns the key's new revision, or 0 if it wasn't at `revision` (0 means absent)."""
        key = _key(path)
        done = self._cell.txn([] if revision is None else [("revision", key, "==", revision)],
                              [("put", key, value, session)])
        written = done.results[0] if done.succeeded else None
        return written.revision if isinstance(written, holdfast.KeyValue) else 0

    def _write(self, path: str, value: str, revision: int | None = None) -> int:
        """Like _put(), but also returns 0 if the request fails. Patroni retries later."""
        try:
            return self._put(path, value, revision)
        except holdfast.Error as error:
            _log.error("can't write %s to Holdfast: %s", path, error)
            return 0

    def _delete(self, path: str, *compare: Any) -> bool:
        try:
            return self._cell.txn(compare, [("delete", _key(path))]).succeeded
        except holdfast.Error as error:
            _log.error("can't delete %s in Holdfast: %s", path, error)
            return False

    def touch_member(self, data: dict[str, Any]) -> bool:
        value = json.dumps(data, separators=(",", ":"), sort_keys=True).encode()
        try:
            session, seen = self._renewed_session(), self._cell.get(_key(self.member_path))
            if seen is None or (seen.value, seen.lease) != (value, session.lease):
                self._put(self.member_path, value, None, session)
            return True
        except holdfast.Error as error:
            _log.error("can't write the member's key to Holdfast: %s", error)
            return False

    def attempt_to_acquire_leader(self) -> bool:
        return self._lead(create=True)

    def take_leader(self) -> bool:
        try:
            return self._lead(create=True)
        except HoldfastError as error:
            _log.error("%s", error)
            return False

    def _update_leader(self, leader: object = None) -> bool:
        return self._lead(create=False)

    def _lead(self, create: bool) -> bool:
        """Returns True if the leader key names this member, under a lease that was just renewed."""
        if self._guard is not None:
            self._guard.check_may_lead()
        try:
            session = self._renewed_session()
            seen = self._cell.get(_key(self.leader_path))
            if not (create if seen is None else seen.value == self._name.encode()):
                return False
            # The key has another lease after a restart of Patroni.
            if seen is None or seen.lease != session.lease:
                if not self._put(self.leader_path, self._name, seen.revision if seen else 0,
                                 session):
                    return False
            self._set_primary(True)
            # The guard ignores a lease lost before _set_primary(), so check the session again.
            return session.alive and session is not self._given_up
        except holdfast.LeaseLost:
            return False
        except holdfast.Error as error:
            raise HoldfastError(f"can't write the leader's key to Holdfast: {error}") from error

    def _delete_leader(self, leader: object = None) -> bool:
        self._set_primary(False)  # Patroni has stopped the primary by now
        return self._delete(self.leader_path, ("value", _key(self.leader_path), "==", self._name))

    def initialize(self, create_new: bool = True, sysid: str = "") -> bool:
        return bool(self._write(self.initialize_path, sysid, 0 if create_new else None))

    def cancel_initialization(self) -> bool:
        return self._delete(self.initialize_path)

    def delete_cluster(self) -> bool:
        try:
            keys = self._below(self.client_path("")).values()
        except holdfast.Error as error:
            _log.error("can't read the cluster from Holdfast: %s", error)
            return False
        return all(self._delete(each.key) for each in keys)

    def set_failover_value(self, value: str, index: int | None = None,
                           version: int | None = None) -> bool:
        return bool(self._write(self.failover_path, value, index or version))

    def set_config_value(self, value: str, index: int | None = None,
                         version: int | None = None) -> bool:
        return bool(self._write(self.config_path, value, index or version))

    def set_sync_state_value(self, value: str, index: int | None = None,
                             version: int | None = None) -> int | bool:
        return self._write(self.sync_path, value, index or version) or False

    def delete_sync_state(self, index: int | None = None, version: int | None = None) -> bool:
        revision = index or version
        compare = [("revision", _key(self.sync_path), "==", revision)] if revision else []
        return self._delete(self.sync_path, *compare)

    def set_history_value(self, value: str) -> bool:
        return bool(self._write(self.history_path, value))

    def _write_status(self, value: str) -> bool:
        return bool(self._write(self.status_path, value))

    def _write_failsafe(self, value: str) -> bool:
        return bool(self._write(self.failsafe_path, value))

    def _write_leader_optime(self, last_lsn: str) -> bool:
        return bool(self._write(self.leader_optime_path, last_lsn))
