"""The driver for tooz, OpenStack's coordination library. tooz finds it by an entry point.

    holdfast://host:port,host:port[/PREFIX][?timeout=10&request_timeout=5]

>>> from tooz import coordination
>>> coordinator = coordination.get_coordinator("holdfast://", b"worker-1")
>>> coordinator.start()
>>> coordinator.join_group_create(b"workers")
>>> with coordinator.get_lock(b"volume-7"):
...     coordinator.get_members(b"workers").get()
{b'worker-1'}
>>> coordinator.stop()

Without hosts it uses $HOLDFAST_ENDPOINTS. `timeout` is the TTL of the coordinator's lease, in
seconds. The names in the cell are below PREFIX, which is "tooz" by default:

    groups/GROUP            a key, while the group exists
    members/GROUP/MEMBER    a key under the member's lease, with its capabilities
    leaders/GROUP           an election
    locks/NAME              a lock
"""

# Versions of mypy differ in the ignores that they need.
# mypy: warn-unused-ignores=False

from __future__ import annotations

import contextlib
import datetime
import hashlib
import threading
import time
import urllib.parse
from collections.abc import Callable, Iterator
from typing import Any, Union

import tooz  # type: ignore[import]
from tooz import coordination, locking, utils

import holdfast
from holdfast._runtime.durations import Duration, in_seconds

__all__ = ["HoldfastDriver", "HoldfastLock"]

Id = Union[bytes, str]

_MOST_PART_CHARACTERS = 200  # a member's key has two parts, and a name at most 512 bytes
_POLL_EVERY = 0.05  # seconds
# tooz releases with type hints expect IDs as bytes. Older releases expect the type that was stored.
_IDS_ARE_BYTES = bool(coordination.CoordinationDriver.get_members.__annotations__)


def _part(name: Id) -> str:
    """Encodes an ID as one component of a name. A str and its UTF-8 bytes are the same ID."""
    if not isinstance(name, (bytes, str)) or not name:
        raise tooz.ToozError(f"an ID must be non-empty bytes or str, not {name!r}")
    part = urllib.parse.quote(name, safe=":@")
    if len(part) <= _MOST_PART_CHARACTERS:
        return part
    # A quoted ID never contains "#", so this can't collide with a short one.
    return f"{part[:100]}#{hashlib.sha256(part.encode()).hexdigest()}"


@contextlib.contextmanager
def _as_tooz_errors() -> Iterator[None]:
    try:
        yield
    except holdfast.Unavailable as error:
        raise coordination.ToozConnectionError(str(error), cause=error) from error
    except holdfast.Timeout as error:
        raise coordination.OperationTimedOut(str(error), cause=error) from error
    except holdfast.Error as error:
        raise tooz.ToozError(str(error), cause=error) from error


def _seconds(options: dict[str, Any], name: str, default: float) -> float:
    value = options.get(name, default)
    try:
        return float(value if isinstance(value, str) else in_seconds(name, value))
    except ValueError:
        raise tooz.ToozError(f"{name} must be a number of seconds, not {options[name]!r}") from None


def _returned(stored: Id) -> Id:
    """Converts a stored ID to the type that tooz expects."""
    return stored.encode() if _IDS_ARE_BYTES and isinstance(stored, str) else stored


class HoldfastLock(locking.Lock):  # type: ignore[misc]
    """Created by get_lock(). It extends tooz's interface with `token`, the fencing token."""

    def __init__(self, driver: HoldfastDriver, name: Id) -> None:
        super().__init__(name)
        self._driver = driver
        self._key = driver._name("locks", name)
        self._mutex = threading.Lock()
        self._grants: list[tuple[threading.Thread, holdfast.Grant]] = []  # with their acquirers

    def acquire(self, blocking: bool | Duration = True, shared: bool = False,
                timeout: Duration | None = None) -> bool:
        """`blocking` may be a number of seconds to wait, or a timedelta."""
        if isinstance(blocking, datetime.timedelta):
            blocking = blocking.total_seconds()
        waits, seconds = utils.convert_blocking(blocking)
        limit = 0 if not waits else timeout if seconds is None else seconds
        until = None if limit is None else time.monotonic() + in_seconds("timeout", limit)
        with _as_tooz_errors():
            grant = self._acquire(shared, until)
        if grant is None:
            return False
        with self._mutex:
            self._grants.append((threading.current_thread(), grant))
        return True

    def _acquire(self, shared: bool, until: float | None) -> holdfast.Grant | None:
        polls = False
        while True:
            left = None if until is None else max(until - time.monotonic(), 0)
            lock = self._driver._live_session().lock(self._key, "shared" if shared else "exclusive")
            try:
                if grant := lock.acquire(timeout=0 if polls else left):
                    return grant
            except holdfast.Deadlock:
                # tooz has no deadlock error, and another thread may yet release the lock, so poll.
                polls = True
            if until is not None and time.monotonic() >= until:
                return None
            time.sleep(_POLL_EVERY)

    def release(self) -> bool:
        """Releases the lock. Returns False if it was not held, or was lost."""
        with self._mutex:
            if not self._grants:
                return False
            _, grant = self._grants.pop(self._own())
        with _as_tooz_errors():
            try:
                grant.release()
            except (holdfast.NotHeld, holdfast.LeaseLost):
                return False
        return True

    def break_(self) -> bool:
        """Releases all holds of the lock by force. Returns False if there were none."""
        with _as_tooz_errors():
            cell = self._driver._connection()
            holders = cell.describe(self._key).holders
            for holder in holders:
                with contextlib.suppress(holdfast.NotHeld):
                    cell.force_release(self._key, holder.token, "broken through tooz", now=True)
        return bool(holders)

    def is_still_owner(self) -> bool:
        """Asks the cell whether this object still holds the lock."""
        token = self.token
        with _as_tooz_errors():
            return token is not None and self._driver._connection().verify(self._key, token)

    @property
    def acquired(self) -> bool:
        """Whether the lock is guaranteed to be held now, according to the local deadline."""
        return self.token is not None

    @property
    def token(self) -> int | None:
        """The fencing token, or None if the lock isn't held."""
        with self._mutex:
            grant = self._grants[self._own()][1] if self._grants else None
        return grant.token if grant and grant.held else None

    def _own(self) -> int:
        """The index of the calling thread's newest grant, else of the only one."""
        thread = threading.current_thread()
        own = [at for at, (each, _) in enumerate(self._grants) if each is thread]
        if not own and len(self._grants) > 1:
            raise tooz.ToozError(f"can't release or check {self.name!r} from a thread that didn't "
                                 "acquire it, because several threads hold it through this lock "
                                 "object: call get_lock() in each thread")
        return own[-1] if own else 0


class HoldfastDriver(coordination.CoordinationDriverCachedRunWatchers,  # type: ignore[misc]
                     coordination.CoordinationDriverWithExecutor):  # type: ignore[misc]
    """Locks, groups and leaders in a Holdfast cell. Its methods are those of tooz's interface.

    The library renews the lease, whether or not the program calls heartbeat(). If the lease is
    lost, so are its locks and leaderships. The next heartbeat(), or the next call that needs a
    lease, opens a new one and joins the groups again.
    """

    # NON_TIMEOUT_BASED, like the ZooKeeper driver: a live member doesn't need to call heartbeat().
    CHARACTERISTICS = tuple(coordination.Characteristics[name] for name in (
        "DISTRIBUTED_ACROSS_THREADS", "DISTRIBUTED_ACROSS_PROCESSES", "DISTRIBUTED_ACROSS_HOSTS",
        "NON_TIMEOUT_BASED", "LINEARIZABLE", "SEQUENTIAL", "CAUSAL", "SERIALIZABLE"))

    def __init__(self, member_id: Id, parsed_url: urllib.parse.SplitResult,
                 options: dict[str, Any]) -> None:
        super().__init__(_returned(member_id), parsed_url, options)
        self._endpoints = parsed_url.netloc or None
        self._prefix = parsed_url.path.strip("/") or "tooz"
        self._ttl = _seconds(self._options, "timeout", 10.0)
        self._request_timeout = _seconds(self._options, "request_timeout", 5.0)
        self._mutex = threading.RLock()
        self._cell: holdfast.Cell | None = None
        self._session: holdfast.Session | None = None
        self._memberships: dict[str, tuple[Id, bytes]] = {}  # key -> (group ID, value)
        self._leading: dict[str, holdfast.Grant] = {}  # keyed by election name

    # -- the connection ----------------------------------------------------------------------------

    def _start(self) -> None:
        try:
            with _as_tooz_errors():
                self._cell = holdfast.connect(self._endpoints, timeout=self._request_timeout)
                self._live_session()
        except BaseException:
            self._stop()
            self._executor.stop()
            raise

    def _stop(self) -> None:
        with self._mutex:
            cell = self._cell
            self._cell = self._session = None
            self._memberships.clear()
        if cell is not None:
            with _as_tooz_errors():
                cell.close()

    def heartbeat(self) -> float:
        with _as_tooz_errors():
            self._live_session()
        return self._ttl

    def _connection(self) -> holdfast.Cell:
        if self._cell is None:
            raise tooz.ToozError("the coordinator is not started: call start() first")
        return self._cell

    def _live_session(self) -> holdfast.Session:
        with self._mutex:
            if self._session is None or not self._session.alive:
                cell = self._connection()
                session = cell.session(self._ttl, reason="tooz member " + _part(self._member_id))
                for key, (group_id, value) in self._memberships.items():
                    # The key may still be there, under a lease that this coordinator has lost.
                    old = cell.get(key)
                    if not (old and old.value == value
                            and self._put_member(session, group_id, value, old.revision)):
                        self._put_member(session, group_id, value, 0)
                self._session = session
            return self._session

    def _name(self, kind: str, *ids: Id) -> str:
        return "/".join([self._prefix, kind, *map(_part, ids)])

    def _submit(self, work: Callable[[holdfast.Cell], object]) -> Any:
        return coordination.CoordinatorResult(
            self._executor.submit(lambda: work(self._connection())), _as_tooz_errors)

    # -- groups ------------------------------------------------------------------------------------

    def _group(self, group_id: Id) -> holdfast.KeyValue:
        group = self._connection().get(self._name("groups", group_id))
        if group is None:
            raise coordination.GroupNotCreated(group_id)
        return group

    def _members(self, group_id: Id) -> list[holdfast.KeyValue]:
        return self._connection().keys(self._name("members", group_id) + "/")

    def _member(self, group_id: Id, member_id: Id) -> holdfast.KeyValue:
        member = self._connection().get(self._name("members", group_id, member_id))
        if member is None:
            self._group(group_id)
            raise coordination.MemberNotJoined(group_id, member_id)
        return member

    def create_group(self, group_id: Id) -> Any:
        def create(cell: holdfast.Cell) -> None:
            key = self._name("groups", group_id)
            if not cell.txn([("create", key, "==", 0)],
                            [("put", key, utils.dumps(group_id))]).succeeded:
                raise coordination.GroupAlreadyExist(group_id)

        return self._submit(create)

    def delete_group(self, group_id: Id) -> Any:
        def delete(cell: holdfast.Cell) -> None:
            while True:
                group = self._group(group_id)
                if self._members(group_id):
                    raise coordination.GroupNotEmpty(group_id)
                if cell.txn([("revision", group.key, "==", group.revision)],
                            [("delete", group.key)]).succeeded:
                    return

        return self._submit(delete)

    def get_groups(self) -> Any:
        return self._submit(lambda cell: [_returned(utils.loads(group.value))
                                          for group in cell.keys(self._name("groups") + "/")])

    def _put_member(self, session: holdfast.Session, group_id: Id, value: bytes,
                    revision: int) -> bool:
        """Writes the member's key. False: the group is gone, or the key isn't at `revision`."""
        group = self._name("groups", group_id)
        key = self._name("members", group_id, self._member_id)
        # Also write the group's key, so that a concurrent delete_group() checks the members again.
        return self._connection().txn(
            [("create", group, ">", 0), ("revision", key, "==", revision)],
            [("put", key, value, session), ("put", group, utils.dumps(group_id))]).succeeded

    def join_group(self, group_id: Id, capabilities: object = b"") -> Any:
        def join(cell: holdfast.Cell) -> None:
            key = self._name("members", group_id, self._member_id)
            value = utils.dumps({"id": self._member_id, "capabilities": capabilities,
                                 "created_at": time.time(), "updated_at": time.time()})
            with self._mutex:
                while not self._put_member(self._live_session(), group_id, value, 0):
                    self._group(group_id)
                    if cell.get(key):
                        raise coordination.MemberAlreadyExist(group_id, self._member_id)
                self._memberships[key] = group_id, value
                self._joined_groups.add(group_id)

        return self._submit(join)

    def leave_group(self, group_id: Id) -> Any:
        def leave(cell: holdfast.Cell) -> None:
            key = self._name("members", group_id, self._member_id)
            with self._mutex:
                self._memberships.pop(key, None)
                self._joined_groups.discard(group_id)
                if not cell.delete(key):
                    self._group(group_id)
                    raise coordination.MemberNotJoined(group_id, self._member_id)

        return self._submit(leave)

    def update_capabilities(self, group_id: Id, capabilities: object) -> Any:
        def update(cell: holdfast.Cell) -> None:
            with self._mutex:
                while True:
                    session = self._live_session()
                    member = self._member(group_id, self._member_id)
                    value = utils.dumps({**utils.loads(member.value), "capabilities": capabilities,
                                         "updated_at": time.time()})
                    if self._put_member(session, group_id, value, member.revision):
                        self._memberships[member.key] = group_id, value
                        return
                    self._group(group_id)

        return self._submit(update)

    def get_members(self, group_id: Id) -> Any:
        def members(cell: holdfast.Cell) -> set[Id]:
            self._group(group_id)
            return {_returned(utils.loads(member.value)["id"])
                    for member in self._members(group_id)}

        return self._submit(members)

    def get_members_with_capabilities(self, group_id: Id) -> Any:
        def members(cell: holdfast.Cell) -> dict[Id, object]:
            self._group(group_id)
            found = [utils.loads(member.value) for member in self._members(group_id)]
            # b"" is what join_group() stores for a member without capabilities.
            return {_returned(each["id"]): None if each["capabilities"] == b""
                    else each["capabilities"] for each in found}

        return self._submit(members)

    def get_member_capabilities(self, group_id: Id, member_id: Id) -> Any:
        return self._submit(
            lambda cell: utils.loads(self._member(group_id, member_id).value)["capabilities"])

    def get_member_info(self, group_id: Id, member_id: Id) -> Any:
        def info(cell: holdfast.Cell) -> dict[str, object]:
            member = utils.loads(self._member(group_id, member_id).value)
            return {"capabilities": member["capabilities"],
                    "created_at": datetime.datetime.fromtimestamp(member["created_at"]),
                    "updated_at": datetime.datetime.fromtimestamp(member["updated_at"])}

        return self._submit(info)

    # -- leaders and locks -------------------------------------------------------------------------

    def run_watchers(self, timeout: Duration | None = None) -> list[object]:
        seconds = None if timeout is None else in_seconds("timeout", timeout)
        results: list[object] = super().run_watchers(seconds)
        self.run_elect_coordinator()
        return results

    def run_elect_coordinator(self) -> None:
        for group_id, hooks in list(self._hooks_elected_leader.items()):
            name = self._name("leaders", group_id)
            with self._mutex, _as_tooz_errors():
                if name in self._leading and self._leading[name].held:
                    continue
                election = self._live_session().election(name)
                grant = election.campaign(utils.dumps(self._member_id), timeout=0)
                if not grant:
                    continue
                self._leading[name] = grant
            hooks.run(coordination.LeaderElected(group_id, self._member_id))

    def stand_down_group_leader(self, group_id: Id) -> bool:
        with self._mutex, _as_tooz_errors():
            grant = self._leading.pop(self._name("leaders", group_id), None)
            if grant is not None:
                with contextlib.suppress(holdfast.NotHeld, holdfast.LeaseLost):
                    grant.release()
                    return True
        return False

    def get_leader(self, group_id: Id) -> Any:
        def leader(cell: holdfast.Cell) -> object:
            found = self._live_session().election(self._name("leaders", group_id)).leader()
            return found and _returned(utils.loads(found.value))

        return self._submit(leader)

    def get_lock(self, name: Id) -> HoldfastLock:
        return HoldfastLock(self, name)
