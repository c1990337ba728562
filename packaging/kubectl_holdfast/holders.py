"""The check that --longest-ttl covers the leases of the old cell's holders."""

from __future__ import annotations

import math
from collections.abc import Iterable
from dataclasses import dataclass

from .console import CannotFinish, say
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


def require_covered(holders: Iterable[Holder], longest_ttl_s: float) -> None:
    longer = sorted({each for each in holders if each.wait_ms > round(longest_ttl_s * 1000)},
                    key=lambda each: (-each.wait_ms, each.lease))
    if not longer:
        return
    say("These holders of locks or keys need a longer --longest-ttl"
        + (", and there may be more:" if len(longer) >= MOST_LISTED else ":"))
    for holder in longer[:MOST_LISTED]:
        say(f"  {holder}")
    raise CannotFinish(
        f"the holder of {longer[0]} could overlap the next one. Repeat the command with "
        f"--longest-ttl {math.ceil(longer[0].wait_ms / 1000)}s, or stop every such holder and add "
        "--holders-stopped")
