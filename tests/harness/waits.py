"""Waits for a node's log under load. cell.py has the waits for a whole cell."""

from cell import wait_for


def applied(cell, i):
    status = cell.node_status(i)
    return int(status["applied"]) if status else 0


def wait_slots(cell, i, more):
    """Until node i has applied so many slots more than now."""
    wanted = wait_for(lambda: applied(cell, i), f"node {i} says nothing") + more
    wait_for(lambda: applied(cell, i) >= wanted, f"node {i} doesn't get to slot {wanted}", 300,
             interval=0.2)


def wait_trimmed(cell, i):
    """Under load, until the log of node i no longer reaches back to now (1000 slots). It may keep
    four times the setting for a follower, and all that isn't recorded."""
    now = wait_for(lambda: applied(cell, i), f"node {i} says nothing")
    wait_for(lambda: int(cell.node_status(i).get("recorded", 0)) >= now + 4200,
             f"node {i} doesn't record what comes after slot {now}", 300, interval=0.2)
    wait_slots(cell, i, 100)  # rows go with a write that is made anyway
