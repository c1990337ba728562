"""The check that --longest-ttl covers the leases of the old cell's holders."""

from __future__ import annotations

import math
from collections.abc import Iterable
from dataclasses import dataclass

from .console import TtlTooShort, say
from .kubectl import Json

# Selects what `lockctl snapshot inspect` lists as longestHolders, beside the number of all leases.
# The join gives the result a row even if there is no holder.
QUERY = """
SELECT (SELECT count(*) FROM leases) AS leases, longest.* FROM (SELECT 1) LEFT JOIN (
  SELECT printf('%x', lease) AS lease, ttl_ms AS ttlMs, lock_delay_ms AS lockDelayMs, host, pid,
    program
  FROM leases AS each
  WHERE ended = 0 AND each.lease IN (SELECT lease FROM holds UNION SELECT lease FROM keys)
  ORDER BY ttl_ms + lock_delay_ms DESC LIMIT 20) AS longest
""".strip()
# The waits that protect holders whose leases may be gone. See lockcore/base/restore_wait.h.
DELAY_QUERY = """
SELECT reason, name, until_ms - (SELECT cell_time_ms FROM meta) AS remainingMs FROM (
  SELECT 'the lock-delay of' AS reason, name, delay_until_ms AS until_ms FROM locks
  UNION ALL SELECT 'the forced release of', lock, max(until_ms, delay_until_ms) FROM forced_hold
  UNION ALL SELECT 'the wait after the last restore', '', leases FROM policy WHERE name = '/restore'
  UNION ALL SELECT '', '', 0)
ORDER BY until_ms DESC LIMIT 20
""".strip()
MOST_LISTED = 20


@dataclass(frozen=True)
class Holder:
    """A lease that has a lock or a key."""

    lease: str
    ttl_ms: int
    lock_delay_ms: int
    process: str

    @staticmethod
    def of(row: Json) -> Holder:
        return Holder(row["lease"], int(row["ttlMs"]), int(row["lockDelayMs"]),
                      f"{row['host']}:{row['pid']} {row['program']}".strip())

    @property
    def wait_ms(self) -> int:
        return self.ttl_ms + self.lock_delay_ms

    def __str__(self) -> str:
        delay = f" and a lock-delay of {self.lock_delay_ms / 1000:g}s" if self.lock_delay_ms else ""
        return f"lease {self.lease} ({self.process}) with a TTL of {self.ttl_ms / 1000:g}s{delay}"


@dataclass(frozen=True)
class Delay:
    """A time for which the old cell would still have withheld a lock, because of a lost holder."""

    cause: str
    wait_ms: int

    @staticmethod
    def of(row: Json) -> Delay:
        return Delay(f"{row['reason']} {row['name']}".strip(), int(row["remainingMs"]))

    def __str__(self) -> str:
        return f"{self.cause}, with up to {math.ceil(self.wait_ms / 1000)}s left"


def require_covered(holders: Iterable[Holder | Delay], longest_ttl_s: float) -> None:
    longer = sorted({each for each in holders if each.wait_ms > round(longest_ttl_s * 1000)},
                    key=lambda each: (-each.wait_ms, str(each)))
    if not longer:
        return
    say("These holders of locks or keys need a longer --longest-ttl"
        + (", and there may be more:" if len(longer) >= MOST_LISTED else ":"))
    for holder in longer[:MOST_LISTED]:
        say(f"  {holder}")
    subject = (f"the holder of {longer[0]}" if isinstance(longer[0], Holder)
               else f"a former holder ({longer[0]})")
    needed_s = math.ceil(longer[0].wait_ms / 1000)
    raise TtlTooShort(
        f"{subject} could overlap the next one. Repeat the command with --longest-ttl {needed_s}s, "
        "or stop every such holder and add --holders-stopped", needed_s)
