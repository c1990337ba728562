"""Crowds at a cell that requires TLS: idle clients, rude ones, and all of them after a failover."""

import contextlib
import os
import pathlib
import resource
import socket
import ssl
import struct
import time

from builds import wait_until_old
from holdfast_service import resident_mb
from timing import p99, seconds
from workers import running

IDLE, RUDE, RETURNING = 10_000, 1000, 5000
PROCESSES = 10  # of the returning clients: each client has a thread and several descriptors
RETURNING_TTL = 30
CALLS = 3000
# The shortest first message of Cap'n Proto RPC, Bootstrap: a node closes a silent connection.
BOOTSTRAP = struct.pack("<IIQQQQQ", 0, 5, 0x0001_0001_0000_0000, 8, 0x0001_0001_0000_0000, 0, 0)


def connect(endpoints, tls):
    from secured import holdfast  # needs the built Python package
    return holdfast.connect(endpoints, tls=holdfast.TLS(*tls), timeout=RETURNING_TTL)


def files_of(cell):
    return cell.admin.cacert, cell.admin.cert, cell.admin.key


def context_of(tls):
    context = ssl.create_default_context(cafile=tls[0])
    context.load_cert_chain(*tls[1:])
    return context


def dial(address):
    host, port = address.split(":")
    connection = socket.create_connection((host, int(port)), timeout=30)
    connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


def dial_tls(address, context):
    return context.wrap_socket(dial(address), server_hostname=address.split(":")[0])


# -- idle and rude connections ---------------------------------------------------------------------

@contextlib.contextmanager
def idle_connections(cell, node):
    """Yields all the memory of the node with them, and what they added."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    if most < IDLE + 500:
        raise RuntimeError(f"{IDLE} connections need a higher `ulimit -Hn` than {most}")
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    context, before = context_of(files_of(cell)), resident_mb(node.process.pid)
    with contextlib.ExitStack() as connections:
        for _ in range(IDLE):
            connection = connections.enter_context(dial_tls(node.address, context))
            connection.sendall(BOOTSTRAP)
            connection.recv(4096)
        after = resident_mb(node.process.pid)
        yield after, after - before
        if cell.value(node.id, "connections") < IDLE:
            raise RuntimeError("the node has closed idle connections")


def be_rude(pipe, address, tls):
    """Keeps RUDE connections, a quarter of each kind, and makes each anew once a second."""
    context = context_of(tls)
    outgoing = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), outgoing, server_hostname="any").do_handshake()
    first_words = [b"", os.urandom(1000), outgoing.read()]  # silence, garbage, half a handshake
    deaf = [dial_tls(address, context) for _ in range(RUDE // 4)]
    others = [dial(address) for _ in range(RUDE - len(deaf))]
    pipe.send("ready")
    for turn in range(100 * len(others)):
        began, i = time.monotonic(), turn % len(others)
        others[i].close()
        others[i] = dial(address)
        with contextlib.suppress(OSError):  # the node may hang up
            others[i].sendall(first_words[i % 3])
            question = BOOTSTRAP[:32] + struct.pack("<QQ", turn, 0)
            deaf[turn % len(deaf)].sendall(question)
        time.sleep(max(0, 1 / len(others) - (time.monotonic() - began)))


def beside_rude(cell, node):
    """By kind of call: its p99 in ms without the rude ones, and with them."""
    with connect(cell.endpoints, files_of(cell)) as good, good.session(ttl=60) as session:
        def pair():
            with session.lock("bench/good"):
                pass

        def measure():
            calls = {"renewal": session.renew, "pair": pair}
            taken = [[seconds(call) for call in calls.values()] for _ in range(CALLS)]
            return dict(zip(calls, (p99(times) * 1000 for times in zip(*taken))))

        usual = measure()
        with running(be_rude, node.address, files_of(cell)) as rude:
            rude.recv()
            return {call: (usual[call], beside) for call, beside in measure().items()}


# -- a failover ------------------------------------------------------------------------------------

def hold_and_return(pipe, endpoints, tls):
    # Nodes have machines of their own. Here thousands of threads would leave them no processor,
    # unless the kernel schedules this process as one, and last.
    os.setsid()
    with contextlib.suppress(OSError):
        pathlib.Path("/proc/self/autogroup").write_text("19", encoding="ascii")
    lost, clients = [], []
    for i in range(RETURNING // PROCESSES):
        client = connect(endpoints, tls)
        session = client.session(ttl=RETURNING_TTL, on_lost=lost.append)
        clients.append((client, session, session.lock(f"bench/{os.getpid()}/{i}").acquire()))
    pipe.send("ready")
    pipe.recv()
    pipe.send(len(lost))
    pipe.recv()  # until it is killed: a return would free each session, with a warning


def after_failover(cell):
    """Kills the leader. Returns the elections, and the leases lost."""
    def round_of_leader():
        leader, = (node for node in cell.status()["nodes"] if node["role"] == "leader")
        return int(leader["ballot"].split(".")[0])

    with contextlib.ExitStack() as processes:
        pipes = [processes.enter_context(running(hold_and_return, cell.endpoints, files_of(cell)))
                 for _ in range(PROCESSES)]
        for pipe in pipes:
            pipe.recv()
        wait_until_old(cell)
        before = round_of_leader()
        cell.kill(cell.wait_leader())
        time.sleep(1.2 * RETURNING_TTL)  # then a lease that wasn't renewed has ended
        for pipe in pipes:
            pipe.send("count")
        return round_of_leader() - before, sum(pipe.recv() for pipe in pipes)
