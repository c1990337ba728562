"""What the cell tells, as values. Wall times are seconds since 1970, as time.time() gives them.

They are read from the clock of the node that led then. An `age` is counted by the cell itself: so
many seconds something has been held, has waited or is open, whatever any wall clock shows.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from holdfast._runtime.steps import T

if TYPE_CHECKING:
    from holdfast import _holdfast


@dataclass(frozen=True)
class Owner:
    """The process behind a lease, as it described itself."""

    host: str
    pid: int
    boot_id: str
    program: str
    user: str
    reason: str
    version: str  # of its client library
    started_at: float
    name: str = field(default="*", compare=False)  # what its connection proved; "*": nothing


@dataclass(frozen=True)
class Holder:
    """One hold of a lock, with its token and its owner."""

    lease: str
    holder: int  # tells the holds of one lease apart
    mode: str
    permits: int
    token: int
    acquired_at: float
    owner: Owner
    age: float = field(default=0.0, compare=False)
    # Seconds until its max_hold, or the end of `lockctl run --at-least`.
    ends_in: float | None = field(default=None, compare=False)
    kept: bool = field(default=False, compare=False)  # its session has ended; `--at-least` keeps it
    permit_numbers: tuple[int, ...] = field(default=(), compare=False)  # of a semaphore


@dataclass(frozen=True)
class Waiter:
    """One request in a lock's queue."""

    lease: str
    holder: int
    mode: str
    permits: int
    position: int  # from 1
    waiting_since: float
    owner: Owner
    age: float = field(default=0.0, compare=False)
    converts: int = field(default=0, compare=False)  # an upgrade: its hold's token; else 0


@dataclass(frozen=True)
class LockInfo:
    """A lock, also a free one."""

    name: str
    kind: str  # lock, semaphore, election
    mode: str  # of the holders; empty when free
    capacity: int
    holders: tuple[Holder, ...]  # in grant order
    waiters: tuple[Waiter, ...]  # in queue order, upgrades first
    delay_remaining: float  # how long a lock-delay or a forced release keeps it closed
    value: bytes | None
    revision: int
    # The true numbers: the cell cuts both lists where its answer would be too large.
    holder_count: int = field(default=0, compare=False)
    waiter_count: int = field(default=0, compare=False)
    drain: str = field(default="", compare=False)  # why a drain keeps it closed; empty: none does
    as_of: int = field(default=0, compare=False)  # the cell's revision when it was read


@dataclass(frozen=True)
class Event:
    """One thing that happened."""

    revision: int
    type: str  # grant, release, expire, force, queue, cancel, convert, delay, value, put, ...
    name: str  # of the lock or key; empty for a lease
    value: bytes | None
    token: int | None
    lease: str
    owner: Owner
    cause: str
    at: float
    mode: str = ""  # of a hold or wait
    permits: int = 0
    waited: float = 0.0  # a grant, conversion or cancel: seconds in the queue
    held: float = 0.0  # a hold's end: how many seconds it lasted
    note: str = ""  # what for; why it was forced, and by whom
    permit_numbers: tuple[int, ...] = field(default=(), compare=False)  # of a semaphore's hold


@dataclass(frozen=True)
class Leader:
    """The leader of an election: the value that it published, and its token, the term."""

    value: bytes
    token: int
    owner: Owner


@dataclass(frozen=True)
class Blocker:
    """One who keeps somebody waiting."""

    lock: str  # where it is in the way
    kind: str  # holder, waiter, delay, drain
    lease: str
    holder: int
    mode: str
    permits: int
    token: int  # of a holder
    position: int  # of a waiter, from 1
    age: float  # held, or waiting, for so many seconds
    remaining: float  # of a delay; of a holder: until its lease ends if it isn't renewed
    owner: Owner
    seen: bool  # what keeps it waiting is told elsewhere
    blockers: tuple[Blocker, ...]  # what keeps it waiting
    kept: bool = field(default=False, compare=False)  # as Holder.kept


@dataclass(frozen=True)
class Why:
    """The answer of Cell.why(): the holders and waiters that block a lock."""

    name: str
    text: str  # all of it in words
    blockers: tuple[Blocker, ...]
    truncated: bool = field(default=False, compare=False)  # there are more than 200 blockers


@dataclass(frozen=True)
class Hold:
    """A lock that a lease holds, and the token of that hold."""

    lock: str
    token: int


@dataclass(frozen=True)
class LeaseInfo:
    """A lease, as Cell.leases() lists it."""

    lease: str
    ttl: float
    remaining: float  # by the leader's clock
    opened_at: float
    owner: Owner
    holds: tuple[Hold, ...]
    waits: int
    age: float = field(default=0.0, compare=False)
    hold_count: int = field(default=0, compare=False)  # the true number: `holds` may be cut


@dataclass(frozen=True)
class NodeStatus:
    """The role, progress and health of one node."""

    id: int
    name: str
    address: str
    role: str  # leader, follower, candidate, probing, learner, founding, unreachable
    pid: int
    version: str
    ballot: str  # "round.node"
    chosen: int
    applied: int
    recorded: int
    lag: int
    waiting_for: str  # while founding: whom for
    leases: int
    locks: int
    holds: int
    waiters: int
    log_bytes: int
    state_bytes: int
    clock_ppm: int | None  # faster than the leader's by so many millionths; None: not known yet
    clock_error_ppm: int  # give or take so many
    clock_trouble: str  # whose clocks run otherwise than its own
    clock_stands_back: bool  # a majority's do, so it doesn't lead
    snapshot_from: int  # the node that sends it a snapshot; 0: none does
    snapshot_bytes: int  # of it are stored
    snapshot_total: int  # its size; 0: not known yet
    level: int  # the feature level that its version knows
    # What it showed when it was asked; 0: an older version doesn't say.
    wall_clock: float = field(default=0.0, compare=False)
    wall_clock_trouble: str = ""  # whose differ from it by more than a second
    disk_free: int = field(default=0, compare=False)  # bytes, where its data directory is
    disk_size: int = 0  # 0: not known
    disk_trouble: str = ""  # that it fills up, or is slow
    voter: bool = False
    away: str = ""  # why the other nodes have no link with it; empty: they have
    damage: str = ""  # what the last check of its databases found; empty: nothing
    damaged: int = 0  # rows found damaged since it started
    verifications: int = 0  # how often all of its databases were checked
    mends_through: int = 0  # it doesn't vote until it has learned this slot; 0: it is whole
    digest_slot: int = 0  # the slot of the last `lockctl check`; 0: none
    digest: int = 0  # of its record at that slot; 0: the record is damaged
    timer_trouble: str = ""  # the nodes whose timers don't fit its own
    certificate: str = ""  # "cert:" and the fingerprint; empty: it has none


@dataclass(frozen=True)
class Finding:
    """Something that is wrong. docs/troubles.md has a heading for each code."""

    code: str
    severity: str  # critical, warning, note
    node: int | None  # the faulty node; None: it is the cell's own
    message: str
    advice: str


@dataclass(frozen=True)
class CellStatus:
    """The answer of Cell.status(): the cell's leader, nodes and findings."""

    cell: str
    leader: int | None  # a node's id
    revision: int
    nodes: tuple[NodeStatus, ...]
    level: int  # the feature level that the cell uses
    others: tuple[CellStatus, ...] = ()  # the endpoints name more than one cell
    config_version: int = 0  # grows by 1 with each change of the membership
    may_fail: int = 0  # how many more voters may fail while the cell serves on
    findings: tuple[Finding, ...] = ()  # the gravest first


# -- from the extension module's dicts, whose keys are the names of the fields ---------------------


def make(kind: Callable[..., T], row: _holdfast.ResultRow, **converted: object) -> T:
    """The dataclass with the fields of `row`, but for those that are given."""
    return kind(**row | converted)


def _holder(row: _holdfast.ResultRow) -> Holder:
    return make(Holder, row, owner=Owner(**row["owner"]), ends_in=row["ends_in"] or None,
                permit_numbers=tuple(row["permit_numbers"]))


def _waiter(row: _holdfast.ResultRow) -> Waiter:
    return make(Waiter, row, owner=Owner(**row["owner"]))


def lock_info(row: _holdfast.ResultRow) -> LockInfo:
    return make(LockInfo, row, holders=tuple(map(_holder, row["holders"])),
                waiters=tuple(map(_waiter, row["waiters"])), value=row["value"] or None)


def event(row: _holdfast.ResultRow) -> Event:
    has_value = row["value"] or row["type"] in ("value", "put")
    return make(Event, row, value=row["value"] if has_value else None, token=row["token"] or None,
                owner=Owner(**row["owner"]), permit_numbers=tuple(row["permit_numbers"]))


def leader(row: _holdfast.ResultRow | None) -> Leader | None:
    return None if row is None else make(Leader, row, owner=Owner(**row["owner"]))


def _blocker(row: _holdfast.ResultRow) -> Blocker:
    return make(Blocker, row, owner=Owner(**row["owner"]),
                blockers=tuple(map(_blocker, row["blockers"])))


def why(row: _holdfast.ResultRow) -> Why:
    return make(Why, row, blockers=tuple(map(_blocker, row["blockers"])))


def lease_info(row: _holdfast.ResultRow) -> LeaseInfo:
    return make(LeaseInfo, row, owner=Owner(**row["owner"]),
                holds=tuple(Hold(lock, token) for lock, token in row["holds"]))


def cell_status(row: _holdfast.ResultRow) -> CellStatus:
    nodes = tuple(NodeStatus(**node) for node in row["nodes"])
    findings = tuple(make(Finding, each, node=each["node"] or None) for each in row["findings"])
    return make(CellStatus, row, nodes=nodes, others=tuple(map(cell_status, row["others"])),
                findings=findings,
                leader=next((node.id for node in nodes if node.role == "leader"), None))
