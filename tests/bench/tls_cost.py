"""`./dev bench --tls`: a cell that requires TLS beside one without, measured in turns."""

import contextlib
import json
import shutil
import statistics

from holdfast_service import HoldfastService
from rows import ROWS
from tls_crowds import IDLE, RETURNING, RUDE, after_failover, beside_rude, idle_connections

# Row: the least that TLS must reach, as a part of plain.
AT_LEAST = {"pairs-1": 0.93, "pairs-64": 0.9, "pairs-512": 0.9, "renew-64": 0.85}
IDLE_AT_MOST_MB = 300
BESIDE_RUDE_AT_MOST = 2  # times the usual p99


def ratios(services, rounds):
    """By row: the median of each service, and the median of the rounds' ratios."""
    found = {}
    for row in (row for row in ROWS if row.name in AT_LEAST):
        taken = []
        for number in range(rounds):
            # Neither is always the first.
            rates = {name: services[name].measure(row)[0]
                     for name in sorted(services, reverse=number % 2 == 1)}
            taken.append((rates["plain"], rates["tls"], rates["tls"] / rates["plain"]))
        found[row.name] = [statistics.median(each) for each in zip(*taken)]
    return found


def judged(figure, text):
    """The figure, and its line for people."""
    return figure, text + ("" if figure["met"] else "  missed")


def of_throughput(services, rounds):
    for name, (plain, tls, ratio) in ratios(services, rounds).items():
        yield judged({"row": name, "plain": plain, "tls": tls, "ratio": ratio,
                      "met": ratio >= AT_LEAST[name]},
                     f"{name}: {plain:.0f}/s plain, {tls:.0f}/s with TLS; "
                     f"ratio {ratio:.2f}, at least {AT_LEAST[name]}")


def of_crowds(cell):
    leader = cell.nodes[cell.wait_leader()]
    with idle_connections(cell, leader) as (total_mb, added_mb):
        yield judged({"row": "idle", "connections": IDLE, "residentMb": total_mb,
                      "addedMb": added_mb, "met": total_mb < IDLE_AT_MOST_MB},
                     f"a node with {IDLE} idle TLS connections: {total_mb:.0f} MB, "
                     f"{added_mb:.0f} MB of it for them; at most {IDLE_AT_MOST_MB}")
        for call, (usual, beside) in beside_rude(cell, leader).items():
            yield judged({"row": f"rude-{call}", "usualMs": usual, "besideMs": beside,
                          "met": beside <= BESIDE_RUDE_AT_MOST * usual},
                         f"p99 of a {call} beside them: {usual:.2f} ms; "
                         f"with {RUDE} rude ones too: {beside:.2f} ms")
    elections, lost = after_failover(cell)
    yield judged({"row": "failover", "clients": RETURNING, "elections": elections, "lost": lost,
                  "met": (elections, lost) == (1, 0)},
                 f"{RETURNING} clients after kill -9 of the leader: "
                 f"elections: {elections}, leases lost: {lost}")


def figures(directory, rounds, seconds):
    """The crowds get a cell of their own: the two that are compared must have had the same life."""
    from secured import Ca, SecuredCell  # needs the built Python package

    def secured(place):
        shutil.rmtree(place, ignore_errors=True)
        return SecuredCell(Ca(place / "ca"), directory=place)

    services = {name: HoldfastService(directory / name, seconds) for name in ("plain", "tls")}
    with contextlib.ExitStack() as running:
        for service in services.values():
            running.callback(service.stop)
        services["plain"].start()
        services["tls"].cell = secured(services["tls"].directory).__enter__()
        yield from of_throughput(services, rounds)
    with secured(directory / "crowds") as cell:
        yield from of_crowds(cell)


def measure_tls(directory, rounds, seconds, output):
    """Prints each figure as it is measured, and returns the exit status."""
    all_met = True
    for figure, line in figures(directory, rounds, seconds):
        print(json.dumps(figure) if output == "json" else line, flush=True)
        all_met &= figure["met"]
    return 0 if all_met else 1
