"""The exceptions. Every one can be pickled: what it says lies in args and in plain attributes."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from holdfast import _holdfast


class Error(Exception):
    """Whatever Holdfast raises. `code` is the error's name in RPC, C++ and JSON."""

    code: str = "internal"
    lock: str | None
    token: int | None

    def __init__(self, message: str = "", *, code: str | None = None, lock: str | None = None,
                 token: int | None = None) -> None:
        super().__init__(message)
        if code is not None:
            self.code = code
        self.lock = lock
        self.token = token


class LockError(Error):
    """About one lock: `lock` is its name, `token` the grant's where there was one."""


class LockTimeout(LockError, TimeoutError):
    """The lock was not acquired in time, and will not be later."""

    code = "timeout"


class NotHeld(LockError):
    """The lock is not held through this object."""

    code = "notHeld"


class LockLost(NotHeld):
    """The hold ended before it was released: its lease did, or somebody ended it."""


class AlreadyHeld(LockError):
    """This thread or task holds the lock through this very object, which is not reentrant."""

    code = "alreadyHeld"


@dataclass(frozen=True)
class CycleStep:
    """A wait: for `lock`, which `lease` holds with `token`, or waits for ahead (token 0)."""

    lock: str
    lease: str
    token: int
    owner: str = ""  # the process behind the lease, in words


class Deadlock(LockError):
    """The wait could never have ended. `cycle`: who would have waited for whom."""

    code = "deadlock"
    cycle: tuple[CycleStep, ...] = ()


class Cancelled(LockError):
    """The wait was ended by cancel()."""

    code = "cancelled"


class LockDelay(LockError):
    """The lock stays closed for `remaining` seconds after its last holder was lost."""

    code = "lockDelay"
    remaining: float = 0.0


class LeaseLost(Error):
    """The session is over: its lease ended, its local deadline passed, or it was closed."""

    code = "leaseNotFound"


class Fenced(Error):
    """A write came with a token that is older than one seen before."""

    code = "fenced"


class Conflict(Error):
    """A guard did not hold."""

    code = "conflict"


class Compacted(Error):
    """Events are missing: the history no longer has them, or the cell was restored or replaced.

    `oldest`: the first revision from which a watch can start.
    """

    code = "compacted"
    oldest: int = 0


class Forked(Error):
    """The object belongs to the parent process."""

    code = "forked"


class Unavailable(Error, ConnectionError):
    """No majority or no leader answered in time. What became of a change is unknown."""

    code = "unavailable"
    _is_closure = False  # the program has closed the Cell, so this is not an outage


class Timeout(Error, TimeoutError):
    """A leader was reached, but it did not answer in time."""

    code = "timeout"


class PermissionDenied(Error, PermissionError):
    """The caller may not do this, or did not say who it is."""

    code = "permissionDenied"


class InvalidArgument(Error, ValueError):
    """A name or a value is out of range."""

    code = "invalidArgument"


class ResourceExhausted(Error):
    """A limit was reached: its name, such as "valueBytes", and its value."""

    code = "resourceExhausted"
    limit: str = ""
    value: int = 0


def _cycle(detail: Sequence[tuple[str, str]]) -> tuple[CycleStep, ...]:
    """Four entries a step, in this order."""
    columns = ([value for name, value in detail if name == wanted]
               for wanted in ("lock", "lease", "token", "owner"))
    return tuple(CycleStep(lock, lease, int(token), owner)
                 for lock, lease, token, owner in zip(*columns))


def with_cause(message: str, cause: str) -> str:
    return f"{message}: {cause}" if cause else message


def closure(message: str, lock: str | None, token: int | None = None) -> Unavailable:
    """The error of a call that failed because its Cell was closed."""
    error = Unavailable(message, lock=lock, token=token)
    error._is_closure = True
    return error


def from_native(failure: _holdfast.FailureArgs, lock: str | None = None,
                token: int | None = None) -> Error:
    """The exception for what the extension module tells of a failure."""
    kind, code, message, detail = failure
    if lock is None:
        lock = next((value for name, value in detail if name == "lock"), None)
    facts = dict(detail)
    if kind == "Cancelled" and "connection" in facts:  # nobody called cancel()
        return closure(message, lock, token)
    error: Error = globals()[kind](message, code=code, lock=lock, token=token)
    if isinstance(error, Deadlock):
        error.cycle = _cycle(detail)
    elif isinstance(error, LockDelay):
        error.remaining = int(facts.get("remainingMs", 0)) / 1e3
    elif isinstance(error, Compacted):
        error.oldest = int(facts.get("oldest", 0))
    elif isinstance(error, ResourceExhausted):
        error.limit, error.value = facts.get("limit", ""), int(facts.get("value", 0))
    return error


class failures_about:
    """Turns the extension module's failures in its body into exceptions about this lock."""

    __slots__ = ("_lock", "_token")

    def __init__(self, lock: str | None = None, token: int | None = None) -> None:
        self._lock = lock
        self._token = token

    def __enter__(self) -> None:
        pass

    def __exit__(self, exc_type: object, exc: BaseException | None, traceback: object) -> None:
        if isinstance(exc, _holdfast.Failure):
            raise from_native(exc.args, self._lock, self._token) from None
