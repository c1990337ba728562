"""DoubleBarrier: makes a group of members start together and finish together.

Each member has a leased key under "members/ROUND/". The member that counts `n` of them marks the
key "gate" as open.

A member that joins or withdraws also writes the gate, so a count stays valid while the gate is
unchanged. Nobody joins a round that has no members. So a slow member still sees that its own round
is over after fast ones have started the next.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from holdfast import _holdfast
from holdfast._recipes.base import Recipe, exists, insist, unchanged, undo, unique, whole_number
from holdfast._recipes.host import Session
from holdfast._runtime.durations import Deadline, Duration
from holdfast._runtime.errors import InvalidArgument
from holdfast._runtime.keys import Compare, KeyValue, Operation
from holdfast._runtime.steps import Steps, blocking


@dataclass(frozen=True)
class _Round:
    """One use of a double barrier, as stored in the key "gate"."""

    id: str
    n: int
    open: bool

    @classmethod
    def parse(cls, gate: KeyValue) -> _Round:
        round_id, n, state = gate.value.decode().split()
        return cls(round_id, int(n), state == "open")

    @property
    def text(self) -> str:
        return f"{self.id} {self.n} {'open' if self.open else 'gathering'}"


class DoubleBarrier(Recipe):
    """Created by Session.double_barrier(). One of `n` members that start and finish together.

    Each member needs its own object. Once all have left, they may enter again.

    >>> member = session.double_barrier("step", 1)
    >>> if member.enter(timeout=60):
    ...     print("all are here")
    ...     member.leave(timeout=60)
    all are here
    True
    """

    _kind = "double-barrier"

    def __init__(self, session: Session, name: str, n: int) -> None:
        super().__init__(session, name)
        self._n = whole_number("the size of a double barrier", n, 1)
        self._gate = self._prefix + "gate"
        self._id = ""  # new for each enter(), so that a late cleanup can't undo the next one
        self._round: _Round | None = None  # from the attempt to join until all have left
        self._unjoin: _holdfast.Cleanup | None = None  # undoes the attempt to join
        self._inside = False

    @blocking
    def enter(self, timeout: Duration | None = None) -> Steps[bool]:
        """Waits until `n` members have entered. A latecomer passes while any of them is inside.

        Returns False on timeout, and the member then no longer counts. Neither does a member whose
        session has ended. Raises InvalidArgument if the others use a different `n`.
        """
        deadline = Deadline(timeout)
        if self._inside:
            self._check()
            return True
        self._id, self._unjoin = unique(), None
        try:
            joined = yield from self._join()
            yield from self._open_if_full(joined)

            def opened() -> Steps[bool]:
                gate = yield from self._get(self._gate)
                if gate and (now := _Round.parse(gate)).id == joined.id:
                    return now.open
                yield from self._renew()  # the round ended without us, so this raises LeaseLost
                return False

            self._inside = (
                (yield from self._wait(f"entering/{joined.id}", opened, self._gate, deadline))
                or not (yield from self._give_up(joined)))
            return self._inside
        except BaseException as raised:
            yield from undo(self._unjoin, raised)
            raise
        finally:
            if not self._inside:
                self._round = None

    @blocking
    def leave(self, timeout: Duration | None = None) -> Steps[bool]:
        """Leaves, and waits until all members have left or lost their sessions.

        Returns False on timeout. The member has left anyway, and can call this again to wait.
        """
        deadline, joined = Deadline(timeout), self._round
        self._check()
        if joined is None:
            return True
        self._inside = False
        yield from insist(self._cleanup([], [("delete", self._key(joined))]))
        members = self._members(joined)

        def empty() -> Steps[bool]:
            return not (yield from self._keys(members))

        if not (yield from self._wait(f"leaving/{joined.id}", empty, members, deadline)):
            return False
        yield from self._txn([("value", self._gate, "==", replace(joined, open=True).text)],
                             [("delete", self._gate)])
        self._round = None
        return True

    def _members(self, of: _Round) -> str:
        return f"{self._prefix}members/{of.id}/"

    def _key(self, of: _Round) -> str:
        return self._members(of) + self._id

    def _join(self) -> Steps[_Round]:
        while True:
            gate = yield from self._get(self._gate)
            members = (yield from self._keys(self._members(_Round.parse(gate)))) if gate else []
            if gate and members:
                chosen = _Round.parse(gate)
                compare = [("value", self._gate, "==", gate.value), exists(members[0].key)]
            else:
                chosen = _Round(unique(), self._n, open=False)
                compare = [unchanged(self._gate, gate)]
            if chosen.n != self._n:
                raise InvalidArgument(f"all members of the double barrier {self.name!r} must pass "
                                      f"the same n: the others wait for {chosen.n}, not for "
                                      f"{self._n}")
            self._round = chosen
            self._unjoin = self._cleanup(*self._withdrawal(chosen), [("delete", self._key(chosen))])
            join: list[Operation] = [("put", self._key(chosen), b"", self._session),
                                     ("put", self._gate, chosen.text)]
            if (yield from self._txn(compare, join, self._unjoin)):
                return chosen

    def _open_if_full(self, joined: _Round) -> Steps[None]:
        while not joined.open:
            gate = yield from self._get(self._gate)
            if gate is None or _Round.parse(gate) != joined:
                return
            if len((yield from self._keys(self._members(joined)))) < self._n:
                return
            yield from self._txn([unchanged(self._gate, gate)],
                                 [("put", self._gate, replace(joined, open=True).text)])

    def _withdrawal(self, joined: _Round) -> tuple[list[Compare], list[Operation]]:
        gathering = replace(joined, open=False).text
        return ([("value", self._gate, "==", gathering)],
                [("delete", self._key(joined)), ("put", self._gate, gathering)])

    def _give_up(self, joined: _Round) -> Steps[bool]:
        """Withdraws from the round. False: the gate opened first, so this member must enter."""
        if not (yield from insist(self._cleanup(*self._withdrawal(joined)))):
            # An earlier attempt, whose response was lost, may have deleted the key.
            return (yield from self._get(self._key(joined))) is None
        gate = yield from self._get(self._gate)
        if (gate and _Round.parse(gate) == joined
                and not (yield from self._keys(self._members(joined)))):
            yield from self._txn([unchanged(self._gate, gate)], [("delete", self._gate)])
        return True
