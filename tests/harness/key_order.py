"""Decides whether what clients saw of one key is linearizable. Every change has a revision, that is
told to whoever made it and to whoever reads it: so the order is known, and only has to fit in with
real time, with every value that was read, and with every compare that held or failed.

It imports nothing but Python's library: history.py calls it.
"""

import collections
import dataclasses


@dataclasses.dataclass(frozen=True)
class Seen:
    """That a key was at a revision, at some moment between start and end; 0: it wasn't there."""
    revision: int
    value: object
    start: int
    end: int
    wrote: bool      # this operation put it there
    after: object    # of a write: the revision that its compare demanded; None: it demanded none
    operation: dict  # for people


class Wrong(Exception):
    pass


def number(text):
    return int(text or 0)


def demanded(txn):
    """The revision of its only compare, if it is one: ["revision", key, "==", revision]."""
    compares = txn["compare"]
    return number(compares[0][3]) if len(compares) == 1 and compares[0][0] == "revision" else None


def seen_by(operation):
    """What it tells of its key; None: nothing."""
    start, end = int(operation["start"]), number(operation["end"])
    if operation["ok"] is not True:
        return None
    if operation["op"] == "get":
        return Seen(number(operation["revision"]), operation["value"], start, end, False, None,
                    operation)
    if operation["op"] == "put":
        return Seen(number(operation["revision"]), operation["value"], start, end, True, None,
                    operation)
    (result,) = operation["results"]
    wrote = operation["succeeded"]
    if not wrote and result is not None and number(result["revision"]) == demanded(operation):
        raise Wrong(f"a compare failed that holds: {operation}")
    return Seen(number(result and result["revision"]), result and result["value"], start, end,
                wrote, demanded(operation) if wrote else None, operation)


def value_put(operation):
    """Of a put, or a transaction that would put; None: it puts nothing."""
    if operation["op"] == "put":
        return operation["value"]
    return operation["then"][0][2] if operation["op"] == "txn" else None


def check_values(seen, operations, lost_writers):
    """One value a revision, and one that somebody put, not before it was asked for."""
    asked = {value_put(o): int(o["start"]) for o in operations if value_put(o) is not None}
    values = {0: None}
    for each in seen:
        if values.setdefault(each.revision, each.value) != each.value:
            raise Wrong(f"revision {each.revision} has two values: {values[each.revision]!r}, and "
                        f"{each.operation}")
        if each.value is None or any(each.value.startswith(lost) for lost in lost_writers):
            continue
        if asked.get(each.value, each.end + 1) > each.end:
            raise Wrong(f"a value is read before anybody asked to put it: {each.operation}")
    for value, count in collections.Counter(values.values()).items():
        if count > 1:
            raise Wrong(f"{value!r} was put once and has {count} revisions")


def check_time(seen):
    """Revisions only grow: who asks after an answer sees no older one, and writes a newer one."""
    answered = sorted(seen, key=lambda each: each.end)
    newest, upto = None, 0  # of those answered before the present one was asked
    for each in sorted(seen, key=lambda each: each.start):
        while answered[upto].end < each.start:
            if newest is None or answered[upto].revision > newest.revision:
                newest = answered[upto]
            upto += 1
        if newest is None or newest.revision < each.revision:
            continue
        if newest.revision > each.revision or each.wrote:
            raise Wrong(f"an older state came later: {newest.operation}, and only then "
                        f"{each.operation}")


def check_compares(seen):
    """Nothing came between what a transaction compared and what it wrote."""
    revisions = sorted({each.revision for each in seen})
    place = {revision: i for i, revision in enumerate(revisions)}
    for each in seen:
        if each.after is None:
            continue
        before = revisions[place[each.revision] - 1] if place[each.revision] > 0 else None
        if each.revision <= each.after or (before is not None and before > each.after):
            raise Wrong(f"a compare held that doesn't: {each.operation}; revision {before} is "
                        "between")


def check(operations, lost_writers=()):
    """Raises Wrong. `lost_writers`: beginnings of values whose writers were killed, so that not all
    that they asked for is known."""
    seen = [each for each in map(seen_by, operations) if each is not None]
    check_values(seen, operations, lost_writers)
    check_time(seen)
    check_compares(seen)
