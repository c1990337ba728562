"""Party: tracks the live members of a group."""

from __future__ import annotations

from dataclasses import dataclass

from holdfast import _holdfast
from holdfast._recipes.base import Recipe, exists, insist, unchanged, undo, unique
from holdfast._recipes.host import Session
from holdfast._runtime.entering import entering
from holdfast._runtime.keys import Bytes, as_bytes
from holdfast._runtime.steps import Steps, blocking, run, steps_of


@dataclass
class _Membership:
    """One join and its leave. Each has a new key, so a late removal can't delete the next one."""

    key: str
    removal: _holdfast.Cleanup
    has_begun: bool = False
    is_over: bool = False


class Party(Recipe):
    """Created by Session.party(). One member of a group, until it leaves or its session ends.

    >>> party = session.party("workers", b"host-a:8080")
    >>> with party:
    ...     party.members()
    [b'host-a:8080']
    >>> party.members()
    []
    """

    # Each member has a key under "members/", attached to its session's lease.
    _kind = "party"

    def __init__(self, session: Session, name: str, value: Bytes) -> None:
        super().__init__(session, name)
        self._value = as_bytes(value)
        self._membership = self._new_membership()

    @blocking
    def join(self) -> Steps[None]:
        """Joins the party. Idempotent. If the first call raises, the member has not joined."""
        if self._membership.is_over:
            self._membership.removal.start()
            self._membership = self._new_membership()
        own = self._membership
        try:
            yield from self._txn([unchanged(own.key, None)],
                                 [("put", own.key, self._value, self._session)], own.removal)
            own.has_begun = True
        except BaseException as raised:
            if not own.has_begun:
                own.is_over = True
                yield from undo(own.removal, raised)
            raise

    @blocking
    def leave(self) -> Steps[bool]:
        """Leaves the party. Returns False if this object was not a member."""
        self._check()
        own = self._membership
        was_over, own.is_over = own.is_over, True
        return (yield from insist(own.removal)) and not was_over

    @blocking
    def members(self) -> Steps[list[bytes]]:
        """Returns all members' values, in the order of joining. The caller needn't be a member."""
        members = yield from self._keys(self._prefix + "members/")
        return [each.value for each in sorted(members, key=lambda each: each.create_revision)]

    @blocking
    def size(self) -> Steps[int]:
        """Returns the number of members, as len() does."""
        return len((yield from self._keys(self._prefix + "members/")))

    def __len__(self) -> int:
        return self.size()

    def _new_membership(self) -> _Membership:
        key = f"{self._prefix}members/{unique()}"
        return _Membership(key, self._cleanup([exists(key)], [("delete", key)]))

    def _leave_body(self, raised: BaseException | None) -> Steps[None]:
        if raised is not None:
            self._membership.is_over = True
            yield from undo(self._membership.removal, raised)
        elif not self._session._foreign:
            yield from steps_of(Party.leave)(self)

    def _enter(self, note: list[object]) -> Party:
        self.join()
        return self

    def _exit(self, note: list[object], kind: object, raised: BaseException | None,
              traceback: object) -> None:
        run(self._leave_body(raised))

    def _leave_anyway(self, note: list[object]) -> None:
        self._membership.is_over = True
        self._membership.removal.start()

    __enter__ = entering(_enter, _leave_anyway)
    __exit__ = _holdfast.guarded(_exit, _leave_anyway)
