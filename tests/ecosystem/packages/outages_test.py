"""All three packages, directly and behind each balancer, while nodes stop, die and restart. Holders
must keep their locks. Contenders fight for one lock meanwhile, and torture's checker judges them.
Each client also takes and releases locks in bursts, so that it has many changes in flight.
"""

import concurrent.futures
import io
import itertools
import os
import random
import resource
import threading
import time

import history
from balancers import balancer
from cell import wait_for
from driver import LANGUAGES, Driver
from http_api import apis
from recorder import Recorder, true_ns
from watched_cell import WatchedCell

IS_LONG = bool(os.environ.get("HOLDFAST_LONG"))
HOLDERS = 67 if IS_LONG else 20  # of each language, on each way to the cell
SILENCE_S = 40 if IS_LONG else 12
TTL_S = 10


def contend(client, recorder, stopping):
    """The times are taken outside the driver, so a recorded hold lies within the true one."""
    draw = random.Random(recorder.client)
    has_held = False
    while not stopping.wait(draw.uniform(0, 0.2)) or not has_held:
        shared = {"shared": 1} if draw.random() < 0.3 else {}
        what = {"lock": "contended", "mode": "shared" if shared else "exclusive", "lease": None}
        start, call = true_ns(), client.lock("contended", **shared)
        try:
            call.reply(draw.choice([0, 0.005, 0.05, 3, 3, 3]))
        except concurrent.futures.TimeoutError:
            call.cancel()
        if call.reply().kind == "cancelled":
            recorder.unknown("acquire", start, "cancelled", **what)
            continue
        recorder.over("acquire", start, True, token=call.token, **what)
        time.sleep(draw.uniform(0, 0.02))
        has_held, last_held = True, true_ns()
        assert call.held(), recorder.client
        reply = call.release().reply()
        assert reply.kind != "lost", reply
        # Java's close() says nothing of a release that wasn't answered.
        recorder.unknown("release", last_held, reply.kind, token=call.token, **what)


def take_in_bursts(client, who, stopping):
    """The pauses leave CPU time for the nodes, which share this machine with nine clients."""
    draw = random.Random(who)
    while not stopping.wait(draw.uniform(0, 6)):
        with client.together():
            calls = [client.lock(f"{who}/burst/{n}") for n in range(12)]
        assert all(call.token and call.held() for call in calls), who
        with client.together():
            releases = [call.release() for call in calls]
        for release in releases:
            assert release.reply().kind != "lost", (who, release.reply())


def outages(cell):
    for role in "follower", "leader":
        leader = cell.wait_leader()
        silent = leader if role == "leader" else next(i for i in cell.nodes if i != leader)
        cell.pause(silent)
        time.sleep(SILENCE_S)  # longer than a lease that nobody renews
        cell.resume(silent)
        wait_ready(cell)
        yield f"a stopped {role}"
    killed = cell.wait_leader()
    cell.kill(killed)
    time.sleep(SILENCE_S / 4)
    cell.start(killed)
    wait_ready(cell)
    yield "a killed leader"
    for i in cell.nodes:
        assert cell.stop(i, timeout=60) == 0
        cell.start(i)
        wait_ready(cell)
    time.sleep(TTL_S)
    yield "a rolling restart"


def wait_ready(cell):
    """A resumed node reports ready until it notices that it lags. If the next outage began then,
    two of the three nodes would be impaired at once."""
    for i in cell.nodes:
        cell.wait_logged(i, "serving HTTP", 60)
        wait_for(lambda i=i: cell.ask(i, "/readyz")[0] == 200, f"node {i} is ready", 60)
    cell.wait_caught_up(60)


def test_no_healthy_holder_loses_its_lock(commands, stack, tmp_path):
    resource.setrlimit(resource.RLIMIT_NOFILE, [resource.getrlimit(resource.RLIMIT_NOFILE)[1]] * 2)
    drivers = {language: commands(language)[0] for language in LANGUAGES}
    cell = stack.enter_context(WatchedCell(nodes=3))
    wait_ready(cell)
    ways = {kind: stack.enter_context(balancer(kind, cell, tmp_path))
            for kind in ("nginx", "haproxy")} | {"direct": cell.endpoints}
    clients, grants = {}, {}
    for language, way in itertools.product(drivers, ways):
        who = f"{language}/{way}"
        # Linux may share the CPUs between sessions first. In this test's session, the many threads
        # of nine runtimes would starve the nodes, which have their own machines in production.
        clients[who] = stack.enter_context(Driver(["setsid", *drivers[language]], ways[way]))
        calls = {f"{who}/{n}": clients[who].lock(f"{who}/{n}") for n in range(HOLDERS)}
        grants |= {name: call for name, call in calls.items() if call.token}

    written, stopping = io.StringIO(), threading.Event()
    with concurrent.futures.ThreadPoolExecutor(2 * len(clients)) as pool:
        contenders = [pool.submit(contend, client, Recorder(who, written), stopping)
                      for who, client in clients.items()]
        contenders += [pool.submit(take_in_bursts, client, who, stopping)
                       for who, client in clients.items()]
        try:
            for outage in outages(cell):
                lost = [name for name, grant in grants.items() if grant.lost.done()]
                assert not lost, (outage, len(lost), {name.rpartition("/")[0] for name in lost},
                                  grants[lost[0]].release().reply())
        finally:
            stopping.set()
    for contender in contenders:
        contender.result()

    api = apis(cell)[0]
    for name, grant in grants.items():
        assert grant.held() and api.get("verify", name=name, token=grant.token).status == 200, name
    holds = history.check(history.read(written.getvalue().splitlines(keepends=True)))
    assert {hold.client for hold in holds} == set(clients)
    print(f"{len(grants)} holders kept their locks; contenders had {len(holds)} grants")
