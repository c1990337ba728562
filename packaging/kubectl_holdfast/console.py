"""Errors and output. Names, logs and messages from the cluster may contain control characters."""

import sys
from collections.abc import Sequence


class Failure(Exception):
    """The command can't continue. The message says why, and what to do."""


class NotYet(Failure):
    """A failure that may pass. Inside `wait`, the attempt is retried."""


class CannotFinish(Failure):
    """Repeating the unfinished `restore` or `recover` as it is would fail again."""


class TtlTooShort(CannotFinish):
    """The old cell's holders need a longer --longest-ttl."""

    def __init__(self, message: str, needed_s: int) -> None:
        super().__init__(message)
        self.needed_s = needed_s


class CannotAbort(Failure):
    """`abort` would refuse."""


class MustStartOver(CannotFinish, CannotAbort):
    """Only a new restore can help."""


class Busy(Failure):
    """Another command has the lease."""


def printable(text: str) -> str:
    """Escapes what a terminal would act on or hide, including line breaks."""
    return "".join(char if char.isprintable() else ascii(char)[1:-1] for char in text)


def one_line(output: bytes) -> str:
    return " ".join(output.decode(errors="replace").split())


def say(line: str) -> None:
    print(printable(line), flush=True)


def complain(line: str) -> None:
    print(f"kubectl holdfast: {printable(line)}", file=sys.stderr, flush=True)


def print_table(rows: Sequence[Sequence[str]]) -> None:
    escaped = [[printable(field) for field in row] for row in rows]
    widths = [max(map(len, column)) for column in zip(*escaped)]
    for row in escaped:
        say("  ".join(field.ljust(width) for field, width in zip(row, widths)).rstrip())
