"""The logic of the recipes, as coroutines over `Calls`. _recipes.py says what each one promises."""

from __future__ import annotations

import secrets
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from holdfast._errors import InvalidArgument
from holdfast._keys import as_bytes
from holdfast._recipe_base import Deadline, Logic, whole_number

if TYPE_CHECKING:
    from holdfast._keys import Bytes, Compare, KeyValue, Operation
    from holdfast._recipe_calls import Calls


def _unique() -> str:
    return secrets.token_hex(8)


def _unchanged(key: str, seen: KeyValue | None) -> Compare:
    return "revision", key, "==", seen.revision if seen else 0


def _exists(key: str) -> Compare:
    return "create", key, ">", 0


class BarrierLogic(Logic):
    """The key "up" is there while the barrier stands."""

    kind = "barrier"

    async def create(self) -> bool:
        key = self._prefix + "up"
        return (await self._calls.txn([_unchanged(key, None)], [("put", key, b"")])).succeeded

    async def remove(self) -> bool:
        key = self._prefix + "up"
        return (await self._calls.txn([_exists(key)], [("delete", key)])).succeeded

    async def wait(self, timeout: float | None) -> bool:
        deadline, key = Deadline(timeout), self._prefix + "up"
        first = await self._calls.get(key)
        if first is None:
            return True
        created = first.create_revision

        # A barrier that is removed and created again is another one, with a turn of its own.
        async def removed() -> bool:
            now = await self._calls.get(key)
            return now is None or now.create_revision != created

        return await self._wait(f"turn/{created}", removed, key, deadline)


class LatchLogic(Logic):
    """The version of the key "count" counts, so a count-down is one put. Its value is `n`."""

    kind = "latch"

    def __init__(self, calls: Calls, name: str, n: int) -> None:
        super().__init__(calls, name)
        self._n = whole_number("the count of a latch", n, 0)
        self._key = self._prefix + "count"

    async def count_down(self) -> None:
        while await self.remaining():
            put: list[Operation] = [("put", self._key, str(self._n))]
            ours: list[Compare] = [("value", self._key, "==", str(self._n)),
                                   ("version", self._key, "<", self._n)]
            for compare in (ours, [_unchanged(self._key, None)]):
                if (await self._calls.txn(compare, put)).succeeded:
                    return

    async def remaining(self) -> int:
        count = await self._calls.get(self._key)
        if count is None:
            return self._n
        if count.value != b"%d" % self._n:
            raise InvalidArgument(f"the latch {self.name!r} counts from "
                                  f"{count.value.decode(errors='replace')}, not from {self._n}")
        return max(self._n - count.version, 0)

    async def wait(self, timeout: float | None) -> bool:
        async def at_zero() -> bool:
            return await self.remaining() == 0

        return await self._wait("turn", at_zero, self._key, Deadline(timeout))


class PartyLogic(Logic):
    """Each member has a key under "members/" that ends with its session."""

    kind = "party"

    def __init__(self, calls: Calls, name: str, value: Bytes) -> None:
        super().__init__(calls, name)
        self._value = as_bytes(value)
        self._key = f"{self._prefix}members/{_unique()}"

    async def join(self) -> None:
        try:
            await self._calls.txn([_unchanged(self._key, None)],
                                  [("put", self._key, self._value, self._calls.lease)])
        except BaseException as error:
            if not isinstance(error, Exception):  # interrupted or cancelled: it may have joined
                await self._undo([], [("delete", self._key)])
            raise

    async def leave(self) -> bool:
        return await self._insist([_exists(self._key)], [("delete", self._key)])

    async def members(self) -> list[bytes]:
        members = await self._calls.keys(self._prefix + "members/")
        return [each.value for each in sorted(members, key=lambda each: each.create_revision)]


class CounterLogic(Logic):
    """The key "value" has the number in decimal digits."""

    kind = "counter"

    async def get(self) -> int:
        return self._number(await self._calls.get(self._prefix + "value"))

    async def set(self, n: int) -> None:
        digits = str(whole_number("the value of a counter", n))
        await self._calls.txn([], [("put", self._prefix + "value", digits)])

    async def add(self, n: int) -> int:
        whole_number("the step of a counter", n)
        key = self._prefix + "value"
        # Without the turn, all but one of many clients would fail the compare, again and again.
        turn = await self._calls.acquire(self._prefix + "turn", None)
        try:
            while True:
                seen = await self._calls.get(key)
                total = self._number(seen) + n
                done = await self._calls.txn([_unchanged(key, seen)], [("put", key, str(total))])
                if done.succeeded:
                    return total
        finally:
            await self._pass_on(turn)

    def _number(self, seen: KeyValue | None) -> int:
        if seen is None:
            return 0
        try:
            return int(seen.value)
        except ValueError:
            raise InvalidArgument(f"the key {seen.key!r} has {seen.value[:40]!r}, which is no "
                                  "number: set() the counter") from None


# -- double barrier --------------------------------------------------------------------------------


@dataclass(frozen=True)
class _Round:
    """One use of a double barrier, as the key "gate" has it."""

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


class DoubleBarrierLogic(Logic):
    """Members have leased keys under "members/ROUND/". The member that finds `n` opens the gate.

    Each member that comes or gives up also writes the gate, so a count is true as long as the gate
    is unchanged. Nobody joins a round without members. So a slow member still finds its own round
    over when fast ones have begun the next.
    """

    kind = "double-barrier"

    def __init__(self, calls: Calls, name: str, n: int) -> None:
        super().__init__(calls, name)
        self._n = whole_number("the size of a double barrier", n, 1)
        self._gate = self._prefix + "gate"
        self._id = _unique()
        self._round: _Round | None = None  # from the attempt to join until all have left
        self._inside = False

    async def enter(self, timeout: float | None) -> bool:
        deadline = Deadline(timeout)
        if self._inside:
            self._calls.check()
            return True
        try:
            joined = await self._join()
            await self._open_if_full(joined)

            async def opened() -> bool:
                gate = await self._calls.get(self._gate)
                if gate and (now := _Round.parse(gate)).id == joined.id:
                    return now.open
                await self._calls.renew()  # a round goes only when its members' leases have
                return False

            self._inside = (await self._wait(f"entering/{joined.id}", opened, self._gate, deadline)
                            or not await self._give_up(joined))
            return self._inside
        except BaseException:
            if tried := self._round:
                await self._undo(*self._withdrawal(tried))
                await self._undo([], [("delete", self._key(tried))])
            raise
        finally:
            if not self._inside:
                self._round = None

    async def leave(self, timeout: float | None) -> bool:
        deadline, joined = Deadline(timeout), self._round
        if joined is None:
            self._calls.check()
            return True
        await self._insist([], [("delete", self._key(joined))])
        self._inside = False
        members = self._members(joined)

        async def empty() -> bool:
            return not await self._calls.keys(members)

        if not await self._wait(f"leaving/{joined.id}", empty, members, deadline):
            return False
        await self._calls.txn([("value", self._gate, "==", replace(joined, open=True).text)],
                              [("delete", self._gate)])
        self._round = None
        return True

    def _members(self, of: _Round) -> str:
        return f"{self._prefix}members/{of.id}/"

    def _key(self, of: _Round) -> str:
        return self._members(of) + self._id

    async def _join(self) -> _Round:
        while True:
            gate = await self._calls.get(self._gate)
            members = await self._calls.keys(self._members(_Round.parse(gate))) if gate else []
            if gate and members:
                chosen = _Round.parse(gate)
                compare = [("value", self._gate, "==", gate.value), _exists(members[0].key)]
            else:
                chosen = _Round(_unique(), self._n, open=False)
                compare = [_unchanged(self._gate, gate)]
            if chosen.n != self._n:
                raise InvalidArgument(f"the members of the double barrier {self.name!r} wait for "
                                      f"{chosen.n}, not for {self._n}")
            self._round = chosen
            join: list[Operation] = [("put", self._key(chosen), b"", self._calls.lease),
                                     ("put", self._gate, chosen.text)]
            if (await self._calls.txn(compare, join)).succeeded:
                return chosen

    async def _open_if_full(self, joined: _Round) -> None:
        while not joined.open:
            gate = await self._calls.get(self._gate)
            if gate is None or _Round.parse(gate) != joined:
                return
            if len(await self._calls.keys(self._members(joined))) < self._n:
                return
            await self._calls.txn([_unchanged(self._gate, gate)],
                                  [("put", self._gate, replace(joined, open=True).text)])

    def _withdrawal(self, joined: _Round) -> tuple[list[Compare], list[Operation]]:
        gathering = replace(joined, open=False).text
        return ([("value", self._gate, "==", gathering)],
                [("delete", self._key(joined)), ("put", self._gate, gathering)])

    async def _give_up(self, joined: _Round) -> bool:
        """False: the gate opened first, and the others count on this member."""
        if not await self._insist(*self._withdrawal(joined)):
            # An attempt whose answer was lost may have removed the key.
            return await self._calls.get(self._key(joined)) is None
        gate = await self._calls.get(self._gate)
        if (gate and _Round.parse(gate) == joined
                and not await self._calls.keys(self._members(joined))):
            await self._calls.txn([_unchanged(self._gate, gate)], [("delete", self._gate)])
        return True


# -- queue -----------------------------------------------------------------------------------------

# Seconds that a consumer whose time is up still waits for the turn, while there are entries.
_GRACE = 0.5


@dataclass
class Taking:
    """One consumer's attempt to get an entry. It is filled in before the cell is asked, so that an
    interrupted attempt can be undone."""

    id: str
    key: str | None = None  # of the entry, under "taken/"
    value: bytes = b""

    @property
    def claim(self) -> str:
        return f"{self.key}.by"


class QueueLogic(Logic):
    """Entries wait as "entries/NUMBER". take() moves one to "taken/NUMBER" and puts a leased claim
    beside it. A taken entry without a claim has come back, and goes first. The key "head" has the
    next number, so that a consumer need not list a long queue.
    """

    kind = "queue"

    async def put(self, value: Bytes) -> None:
        await self._calls.txn([], [("put-sequential", self._prefix + "entries/", as_bytes(value))])

    async def get(self, timeout: float | None) -> bytes | None:
        taking = Taking(id="")
        return taking.value if await self._consume(taking, Deadline(timeout)) else None

    async def take(self, timeout: float | None) -> Taking | None:
        """The caller ends it with finish() or give_back()."""
        taking = Taking(_unique())
        try:
            return taking if await self._consume(taking, Deadline(timeout)) else None
        except BaseException:
            await self.give_back(taking)
            raise

    async def finish(self, taking: Taking) -> None:
        mine: list[Compare] = [("value", taking.claim, "==", taking.id)]
        if not await self._insist(mine, [("delete", str(taking.key)), ("delete", taking.claim)]):
            # Either an attempt whose answer was lost did it, or the claim ended with the lease.
            await self._calls.renew()

    async def give_back(self, taking: Taking) -> None:
        if taking.key is not None:
            await self._undo([("value", taking.claim, "==", taking.id)], [("delete", taking.claim)])

    async def _consume(self, taking: Taking, deadline: Deadline) -> bool:
        lock = self._prefix + "turn"
        turn = await self._calls.acquire(lock, deadline.left)
        if not turn:
            if await self._first() is None:
                return False
            # The consumers ahead are being served, and may leave an entry. If the turn doesn't come
            # even now, its holder is stopped or dead.
            turn = await self._calls.acquire(lock, _GRACE)
        try:
            return await self._watch_until(lambda: self._try(taking), self._prefix, deadline)
        finally:
            if turn:
                await self._pass_on(turn)

    async def _first(self) -> KeyValue | None:
        taken = await self._calls.keys(self._prefix + "taken/")
        names = {each.key for each in taken}
        for entry in taken:
            if not entry.key.endswith(".by") and entry.key + ".by" not in names:
                return entry
        head = await self._calls.get(self._prefix + "head")
        if head and (first := await self._calls.get(
                f"{self._prefix}entries/{head.value.decode()}")):
            return first
        # The queue is new or empty, or the cell's numbers have jumped.
        return next(iter(await self._calls.keys(self._prefix + "entries/")), None)

    async def _try(self, taking: Taking) -> bool:
        """Removes the first entry, or claims it if `taking` has an id. False: there is none."""
        while entry := await self._first():
            number = entry.key.rpartition("/")[2]
            taking.key, taking.value = f"{self._prefix}taken/{number}", entry.value
            came_back = entry.key == taking.key
            then: list[Operation] = []
            if not came_back:
                then.append(("put", self._prefix + "head", f"{int(number) + 1:010}"))
            if not (taking.id and came_back):
                then.append(("delete", entry.key))
            if taking.id and not came_back:
                then.append(("put", taking.key, entry.value))
            if taking.id:
                then.append(("put", taking.claim, taking.id, self._calls.lease))
            free = [_unchanged(entry.key, entry), _unchanged(taking.claim, None)]
            if (await self._calls.txn(free, then)).succeeded:
                return True
        return False
