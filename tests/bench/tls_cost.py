"""`./dev bench --tls`: a cell that requires TLS beside one without, measured in turns."""

import contextlib
import json
import resource
import shutil
import socket
import ssl
import statistics
import struct

from holdfast_service import HoldfastService, resident_mb
from rows import ROWS

# Row: the least that TLS must reach, as a part of plain.
AT_LEAST = {"pairs-1": 0.93, "pairs-64": 0.9, "pairs-512": 0.9, "renew-64": 0.85}
IDLE_CONNECTIONS, IDLE_AT_MOST_MB = 10_000, 300
# The shortest first message of Cap'n Proto RPC, Bootstrap: a node closes a silent connection.
BOOTSTRAP = struct.pack("<IIQQQQQ", 0, 5, 0x0001_0001_0000_0000, 8, 0x0001_0001_0000_0000, 0, 0)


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


def idle_mb(cell):
    """All the memory of a follower with so many idle connections, and what they added."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    if most < IDLE_CONNECTIONS + 500:
        raise RuntimeError(f"{IDLE_CONNECTIONS} connections need a higher `ulimit -Hn` than {most}")
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    context = ssl.create_default_context(cafile=cell.admin.cacert)
    context.load_cert_chain(cell.admin.cert, cell.admin.key)
    node = cell.nodes[cell.follower()]
    host, port = node.address.split(":")
    before = resident_mb(node.process.pid)
    with contextlib.ExitStack() as connections:
        for _ in range(IDLE_CONNECTIONS):
            plain = socket.create_connection((host, int(port)), timeout=30)
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            connection = connections.enter_context(context.wrap_socket(plain, server_hostname=host))
            connection.sendall(BOOTSTRAP)
            connection.recv(4096)
        if cell.value(node.id, "connections") < IDLE_CONNECTIONS:
            raise RuntimeError("the node has closed idle connections")
        after = resident_mb(node.process.pid)
    return after, after - before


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
        services["tls"].cell = SecuredCell(Ca(place / "ca"), directory=place).__enter__()
        total_mb, added_mb = idle_mb(services["tls"].cell)
        found = ratios(services, rounds)
    rows = [{"row": name, "plain": plain, "tls": tls, "ratio": ratio, "atLeast": AT_LEAST[name],
             "met": ratio >= AT_LEAST[name]} for name, (plain, tls, ratio) in found.items()]
    idle = {"connections": IDLE_CONNECTIONS, "residentMb": total_mb, "addedMb": added_mb,
            "atMostMb": IDLE_AT_MOST_MB, "met": total_mb < IDLE_AT_MOST_MB}
    if output == "json":
        print(json.dumps({"rows": rows, "idle": idle}))
    else:
        print(f"{'':10}{'plain 1/s':>12}{'TLS 1/s':>12}{'ratio':>8}{'at least':>10}")
        for row in rows:
            print(f"{row['row']:10}{row['plain']:12.0f}{row['tls']:12.0f}{row['ratio']:8.2f}"
                  f"{row['atLeast']:10.2f}{'' if row['met'] else '  missed'}")
        print(f"a node with {IDLE_CONNECTIONS} idle TLS connections: {total_mb:.0f} MB, "
              f"{added_mb:.0f} MB of it for them; at most {IDLE_AT_MOST_MB}"
              f"{'' if idle['met'] else '  missed'}")
    return 0 if all(each["met"] for each in [*rows, idle]) else 1
