"""The steps of a rolling upgrade."""

from cell import wait_for


def install(cell, i, program, timeout=30):
    """As an operator does it: stop, exchange, start, and wait until it is there again."""
    assert cell.stop(i, timeout) == 0
    cell.nodes[i].program = program
    cell.start(i)

    def back():
        member = (cell.members() or {}).get(i)
        return member and member["role"] != "unreachable" and member["lag"] < 100
    wait_for(back, lambda: f"node {i} isn't back: {cell.members()}", timeout)


def levels(cell):
    """That of the cell, and those of its nodes."""
    status = wait_for(cell.status, "a status")
    return status["level"], [node["level"] for node in status["nodes"]]
