"""Small keys, transactions over them, and what admins allow: Cell's calls for these."""

from __future__ import annotations

import weakref
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Literal, Protocol, Union

from holdfast._runtime.errors import InvalidArgument, failures_about
from holdfast._runtime.process import ProcessBound
from holdfast._runtime.steps import Steps, answer, blocking
from holdfast._runtime.values import make

if TYPE_CHECKING:
    from holdfast import _holdfast

Bytes = Union[bytes, bytearray, memoryview, str]  # str: as UTF-8
Relation = Literal["==", "!=", "<", ">"]
# Of a key: its value, version, revision or create revision. ("holds", lock, "==", token) is what
# Grant.guard() gives.
Compare = Union[
    tuple[Literal["value"], str, Relation, Bytes],
    tuple[Literal["version", "revision", "create", "holds"], str, Relation, int],
]
Operation = Union[
    tuple[Literal["get", "delete"], str],
    tuple[Literal["put", "put-sequential"], str, Bytes],
    tuple[Literal["put", "put-sequential"], str, Bytes, "Leased | str | None"],
]


class Leased(Protocol):
    """A Session."""

    @property
    def lease(self) -> str: ...


class Guarding(Protocol):
    """A Grant."""

    def guard(self) -> Compare: ...


# The grants of Cell.register(), by key and token.
registrations: weakref.WeakValueDictionary[tuple[str, int], Guarding] = (
    weakref.WeakValueDictionary())


@dataclass(frozen=True)
class KeyValue:
    """A key with its value and revisions."""

    key: str
    value: bytes
    create_revision: int  # when it came to be
    revision: int  # of its last change
    version: int  # changes since it came to be, that one included
    lease: str | None  # the key is deleted when it ends


@dataclass(frozen=True)
class TxnResult:
    """Of each operation: a put's KeyValue, a get's KeyValue or None, whether a delete deleted."""

    succeeded: bool  # the compares held: `then` was done, else `orelse`
    revision: int
    results: tuple[KeyValue | bool | None, ...]


@dataclass(frozen=True)
class Drain:
    """A prefix under which the cell grants no locks; see Cell.drain()."""

    prefix: str
    reason: str
    by: str
    since: float
    age: float = field(default=0.0, compare=False)


@dataclass(frozen=True)
class Limits:
    """Of a quota; 0 in a limit: none."""

    leases: int = 0
    locks: int = 0  # held or waited for
    waiters: int = 0  # waited for
    bytes: int = 0  # of keys and their values


@dataclass(frozen=True)
class Quota:
    """Limits what is under `prefix`, or what the leases of the user `owner` have."""

    prefix: str | None
    owner: str | None
    limits: Limits
    used: Limits
    reason: str
    by: str
    since: float
    age: float = field(default=0.0, compare=False)


class KeyCalls(ProcessBound):
    """What a Cell can do with keys."""

    _native: _holdfast.Cell

    @blocking
    def get(self, key: str, *, stale: bool = False,
            anywhere: bool = False) -> Steps[KeyValue | None]:
        """The key, by the cell's word. `stale`: by whichever node's, also without a majority.
        `anywhere`: whichever node answers, but by the cell's word.
        """
        return (yield from self._get(key, stale, anywhere))[0]

    def _get(self, key: str, stale: bool = False,
             anywhere: bool = False) -> Steps[tuple[KeyValue | None, int]]:
        """The key, and the cell's revision when it was read."""
        self._check_process()
        with failures_about():
            row, revision = yield from answer(self._native.get(as_text("key", key), stale,
                                                               anywhere))
        return None if row is None else key_value(row), revision

    @blocking
    def keys(self, prefix: str = "", *, stale: bool = False,
             anywhere: bool = False) -> Steps[list[KeyValue]]:
        """The keys whose names begin with `prefix`, ascending, as they were at one moment."""
        self._check_process()
        with failures_about():
            rows = yield from answer(self._native.keys(as_text("prefix", prefix), stale, anywhere))
        return [key_value(row) for row in rows]

    @blocking
    def put(self, key: str, value: Bytes, *, lease: Leased | str | None = None,
            guard: Compare | Guarding | None = None, sequential: bool = False) -> Steps[KeyValue]:
        """Sets the key, and returns it as it is now.

        `lease`: a session, or a lease's id; the key is deleted when it ends. Every later put of
        that key needs a lease too. `guard`: it is put only if this compare holds, else Conflict; a
        grant, or its guard(), means "as long as I hold that lock". `sequential`: a ten-digit number
        is appended to the key, unique and growing under it.
        """
        self._check_process()
        guards = [] if guard is None else [_compare(guard)]
        operation = ("put", as_text("key", key), as_bytes(value), _lease(lease), sequential)
        _refuse_put_of_registration(guards, [operation])
        with failures_about():
            return key_value((yield from answer(self._native.put(guards, operation))))

    @blocking
    def delete(self, key: str) -> Steps[bool]:
        """False: there was no such key."""
        self._check_process()
        with failures_about():
            operation = "delete", as_text("key", key), b"", "", False
            row = yield from answer(self._native.txn([], [operation], []))
        return row["results"][0] is True

    @blocking
    def txn(self, compare: Sequence[Compare | Guarding] = (), then: Sequence[Operation] = (),
            orelse: Sequence[Operation] = ()) -> Steps[TxnResult]:
        """If all compares hold, does `then`, else `orelse`, all at once.

        Compares: ("value"|"version"|"revision"|"create", key, "=="|"!="|"<"|">", operand), or a
        grant's guard(). A key that isn't there has version, revision and create 0, and no value:
        compares of its value don't hold. Operations: ("get", key), ("delete", key), ("put", key,
        value) and ("put", key, value, session), whose key goes with the session;
        ("put-sequential", ...) appends a number to the key, as put() does.
        """
        self._check_process()
        rows = compare_rows(compare), operation_rows(then), operation_rows(orelse)
        _refuse_put_of_registration(rows[0], rows[1])
        with failures_about():
            row = yield from answer(self._native.txn(*rows))
        return make(TxnResult, row, results=tuple(
            key_value(each) if isinstance(each, dict) else each for each in row["results"]))

    @blocking
    def drain(self, prefix: str, reason: str) -> Steps[None]:
        """An admin's act: no lock under the prefix is granted any more, until undrain().

        What is held stays held. Tries fail, waits and upgrades wait, those from before too. The
        reason is told to whoever asks.
        """
        self._check_process()
        with failures_about():
            yield from answer(self._native.drain(as_text("prefix", prefix),
                                                 as_text("reason", reason)))

    @blocking
    def undrain(self, prefix: str) -> Steps[bool]:
        """Ends a drain: those who wait are served, in their order. False: there was none."""
        self._check_process()
        with failures_about():
            return (yield from answer(self._native.undrain(as_text("prefix", prefix))))

    @blocking
    def drains(self) -> Steps[list[Drain]]:
        """The prefixes under which the cell grants no new locks."""
        self._check_process()
        with failures_about():
            return [Drain(**row) for row in (yield from answer(self._native.drains()))]

    @blocking
    def set_quota(self, *, prefix: str | None = None, owner: str | None = None, leases: int = 0,
                  locks: int = 0, waiters: int = 0, bytes: int = 0, reason: str) -> Steps[None]:
        """An admin's act: limits what is under a prefix, or what a user has; 0: no limit.

        Whoever would go beyond it gets ResourceExhausted. What is there already stays. A quota of
        the same prefix or owner is replaced. `leases` can be limited for an owner only.
        """
        self._check_process()
        limits = (leases, locks, waiters, bytes)
        for limit in limits:
            if not isinstance(limit, int) or not 0 <= limit < 1 << 63:
                raise InvalidArgument("a quota limit must be a positive int, or 0 for no limit, "
                                      f"not {limit!r}")
        with failures_about():
            yield from answer(self._native.set_quota(*_subject(prefix, owner), limits,
                                                     as_text("reason", reason)))

    @blocking
    def end_quota(self, *, prefix: str | None = None, owner: str | None = None) -> Steps[bool]:
        """False: there was no such quota."""
        self._check_process()
        with failures_about():
            return (yield from answer(self._native.end_quota(*_subject(prefix, owner))))

    @blocking
    def quotas(self) -> Steps[list[Quota]]:
        """All quotas, and what is used of them."""
        self._check_process()
        with failures_about():
            rows = yield from answer(self._native.quotas())
        return [_quota(**row) for row in rows]


def key_value(row: _holdfast.ResultRow) -> KeyValue:
    return make(KeyValue, row, lease=row["lease"] or None)


def _quota(of_owner: bool, name: str, **row: Any) -> Quota:
    return make(Quota, row, prefix=None if of_owner else name, owner=name if of_owner else None,
                limits=Limits(**row["limits"]), used=Limits(**row["used"]))


def compare_rows(compares: Sequence[Compare | Guarding]) -> list[_holdfast.CompareRow]:
    return [_compare(each) for each in compares]


def operation_rows(operations: Sequence[Operation]) -> list[_holdfast.OperationRow]:
    return [_operation(each) for each in operations]


def _refuse_put_of_registration(guards: list[_holdfast.CompareRow],
                                operations: list[_holdfast.OperationRow]) -> None:
    """The next term would forget the value, and a key that was deleted would become permanent."""
    for target, lock, _, token, _ in guards:
        if target == "holds" and (lock, token) in registrations and any(
                each[:2] == ("put", lock) and not each[4] for each in operations):
            raise InvalidArgument(f"{lock!r} is this grant's registration, so change it with "
                                  "grant.publish(key, value)")


def _subject(prefix: str | None, owner: str | None) -> tuple[bool, str]:
    """Whether it is an owner, and the name."""
    if prefix is not None and owner is None:
        return False, as_text("prefix", prefix)
    if owner is not None and prefix is None:
        return True, as_text("owner", owner)
    raise InvalidArgument("a quota needs exactly one of the arguments 'prefix' and 'owner'")


def as_bytes(value: object) -> bytes:
    if isinstance(value, str):
        return value.encode()
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value)
    raise InvalidArgument(f"a value must be bytes or str, not {type(value).__name__}")


def as_text(argument: str, value: object) -> str:
    """The extension module checks the type too, but can't tell which argument is wrong."""
    if not isinstance(value, str):
        raise TypeError(f"argument {argument!r} has the wrong type: the expected value is a str, "
                        f"not {type(value).__name__}")
    return value


def _lease(lease: object) -> str:
    if lease is None:
        return ""
    known = lease if isinstance(lease, str) else getattr(lease, "lease", None)
    if isinstance(known, str):
        if (anchor := getattr(lease, "_anchor", None)) is not None:  # of a session
            anchor()
        return known
    raise InvalidArgument("a lease must be given as a Session or a lease ID (str), not "
                          f"{type(lease).__name__}")


def _compare(compare: Compare | Guarding) -> _holdfast.CompareRow:
    guard = getattr(compare, "guard", None)  # of a grant
    parts: Any = compare if guard is None else guard()
    match parts:
        case (target, str(key), relation, operand):
            pass
        case _:
            raise InvalidArgument(f"{compare!r} is no compare condition: pass a (target, key, "
                                  "operator, operand) tuple or grant.guard()")
    if target not in ("value", "version", "revision", "create", "holds"):
        raise InvalidArgument(f"unknown comparison target {target!r}: use 'value', 'version', "
                              "'revision' or 'create', or pass grant.guard()")
    if relation not in ("==", "!=", "<", ">"):
        raise InvalidArgument(f"unknown comparison operator {relation!r}: use ==, !=, < or >")
    if target == "value":
        return target, key, relation, 0, as_bytes(operand)
    if not isinstance(operand, int) or not 0 <= operand < 1 << 64:
        raise InvalidArgument(f"the operand of a {target!r} comparison must be an int from 0 to "
                              f"2^64 - 1, not {operand!r}")
    return target, key, relation, operand, b""


def _operation(operation: Operation) -> _holdfast.OperationRow:
    parts: tuple[object, ...] = operation
    match parts:
        case ("get" | "delete" as kind, str(key)):
            return kind, key, b"", "", False
        case ("put" | "put-sequential" as kind, str(key), value):
            return "put", key, as_bytes(value), "", kind == "put-sequential"
        case ("put" | "put-sequential" as kind, str(key), value, lease):
            return "put", key, as_bytes(value), _lease(lease), kind == "put-sequential"
    raise InvalidArgument(f"invalid transaction operation {operation!r}: use ('get', key), "
                          "('delete', key) or ('put' or 'put-sequential', key, value[, session])")
