"""Reads the summary of a backup on this machine, where it is needed before any pod exists.

A backup and a node's state database have the same format. lockctl, in a pod, does the verification.
"""

from __future__ import annotations

import contextlib
import time
from dataclasses import dataclass
from pathlib import Path

from .console import Failure

SQLITE_HEADER = b"SQLite format 3\0"
UNSIGNED = (1 << 64) - 1  # SQLite's integers are signed


@dataclass(frozen=True)
class Summary:
    cell: str  # empty if the backup doesn't record it
    revision: int
    changed_at_s: float
    enforces_rules: bool

    @property
    def age(self) -> str:
        minutes = max(0, int(time.time() - self.changed_at_s)) // 60
        days, hours = divmod(minutes // 60, 24)
        return f"{days}d{hours}h" if days else f"{hours}h{minutes % 60}m"


def summarize(path: Path) -> Summary:
    try:
        import sqlite3  # some builds of Python lack it, and the other commands don't need it
    except ImportError:
        raise Failure("this command needs a Python that has the module sqlite3") from None
    try:
        with contextlib.closing(sqlite3.connect(f"{path.resolve().as_uri()}?immutable=1",
                                                uri=True)) as database:
            # With this, SQLite before 3.37 tolerates the STRICT tables. The file stays read-only.
            database.execute("PRAGMA writable_schema = ON")
            database.row_factory = sqlite3.Row
            meta = dict(database.execute("SELECT * FROM meta").fetchone())
            tables = {table["name"] for table in database.execute("SELECT name FROM sqlite_master")}
            row = "cell" in tables and database.execute("SELECT cell FROM cell").fetchone()
        return Summary(f"{row[0] & UNSIGNED:016x}" if row else "", meta["revision"] & UNSIGNED,
                       meta["wall_ms"] / 1000, bool(meta.get("rules_enabled")))
    except (sqlite3.Error, KeyError, TypeError) as error:
        raise Failure(f"{path} can't be restored, because it is corrupt or not a backup: "
                      f"{error}") from None
