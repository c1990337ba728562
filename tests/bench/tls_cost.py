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


def measure_tls(directory, rounds, seconds, output):
    """Prints the figures, and returns the exit status."""
    from secured import Ca, SecuredCell  # needs the built Python package
    services = {name: HoldfastService(directory / name, seconds) for name in ("plain", "tls")}
    with contextlib.ExitStack() as running:
        for service in services.values():
            running.callback(service.stop)
        services["plain"].start()
        place = services["tls"].directory
        shutil.rmtree(place, ignore_errors=True)
        cell = services["tls"].cell = SecuredCell(Ca(place / "ca"), directory=place).__enter__()
        leader = cell.nodes[cell.wait_leader()]
        with idle_connections(cell, leader) as (total_mb, added_mb):
            beside = beside_rude(cell, leader)
        found = ratios(services, rounds)
        elections, lost = after_failover(cell)
    rows = [{"row": name, "plain": plain, "tls": tls, "ratio": ratio, "atLeast": AT_LEAST[name],
             "met": ratio >= AT_LEAST[name]} for name, (plain, tls, ratio) in found.items()]
    idle = {"connections": IDLE, "residentMb": total_mb, "addedMb": added_mb,
            "atMostMb": IDLE_AT_MOST_MB, "met": total_mb < IDLE_AT_MOST_MB}
    rude = [{"call": call, "usualMs": usual, "besideMs": slowed,
             "met": slowed <= BESIDE_RUDE_AT_MOST * usual}
            for call, (usual, slowed) in beside.items()]
    failover = {"clients": RETURNING, "elections": elections, "lost": lost,
                "met": (elections, lost) == (1, 0)}
    if output == "json":
        print(json.dumps({"rows": rows, "idle": idle, "rude": rude, "failover": failover}))
    else:
        print(f"{'':10}{'plain 1/s':>12}{'TLS 1/s':>12}{'ratio':>8}{'at least':>10}")
        for row in rows:
            print(f"{row['row']:10}{row['plain']:12.0f}{row['tls']:12.0f}{row['ratio']:8.2f}"
                  f"{row['atLeast']:10.2f}{'' if row['met'] else '  missed'}")
        print(f"a node with {IDLE} idle TLS connections: {total_mb:.0f} MB, "
              f"{added_mb:.0f} MB of it for them; at most {IDLE_AT_MOST_MB}"
              f"{'' if idle['met'] else '  missed'}")
        for row in rude:
            print(f"p99 of a {row['call']} beside them: {row['usualMs']:.2f} ms; with {RUDE} rude "
                  f"ones too: {row['besideMs']:.2f} ms{'' if row['met'] else '  missed'}")
        print(f"{RETURNING} clients after kill -9 of the leader: "
              f"elections: {elections}, leases lost: {lost}{'' if failover['met'] else '  missed'}")
    return 0 if all(each["met"] for each in [*rows, idle, *rude, failover]) else 1
