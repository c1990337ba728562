"""All six clients use a secured cell while its nodes are upgraded, killed and frozen.

docs/internals/testing.md describes the checks, the duration and the output.
"""

import contextlib
import os
import random
import shutil
import sys
import time

import pytest

import environment
import upgrades
from cell import ROOT, binary, wait_for
from exclusion import Exclusion
from holders import PATIENCE_S, Library, Lockctl, build_drivers
from report import Report
from sampler import node_metrics, sampling
from secured import SecuredCell, variables
from workload import PREFIX, Workload

sys.path.insert(0, str(ROOT / "tests/ecosystem/releases"))
import released  # noqa: E402

DURATION_S = 60 * float(os.environ.get("HOLDFAST_SOAK_MINUTES", 4))
CALM_S = min(max(DURATION_S / 100, 10), 60)  # docs/upgrade.md asks for 10 s between restarts
SAMPLE_S = max(DURATION_S / 240, 5)
FULL_HISTORY = 1_000_000
TTL_S = 10  # every client's default
SURVIVOR = 1  # the node that is upgraded first, and then left running


def enable_acls(cell):
    cell.change("acl", "set", "admin", "", "admin")
    cell.change("acl", "set", "@soak", PREFIX, "use")
    cell.change("acl", "enable")


def fill_history(cell):
    def add_events():
        cell.lockctl("bench", "--clients", 512, "--duration", "3s", timeout=PATIENCE_S)
        return all(node_metrics(cell, i).get("history_events", 0) >= FULL_HISTORY
                   for i in cell.nodes)
    wait_for(add_events, "the history is full", 1800)


def start_clients(cell, ca, drivers, directory, stack):
    def settings(name):
        tls = variables(ca.client(name, "--group", "soak"))
        return {"HOLDFAST_ENDPOINTS": cell.endpoints, **tls}, directory / f"{name}.log"
    clients = [Lockctl(*settings("lockctl")),
               *(Library(name, command, *settings(name)) for name, command in drivers.items())]
    return [stack.enter_context(contextlib.closing(client)) for client in clients]


class Operator:
    """Disrupts one node at a time. In between, the cell is healthy and the survivor leads."""

    def __init__(self, cell, workload, report, seed):
        self._cell, self._workload, self._report = cell, workload, report
        self._draw = random.Random(seed)

    def _make_leader(self, i):
        def leads():
            if node_metrics(self._cell, i).get("is_leader"):
                return True
            return self._cell.lockctl("leader", "transfer", i, timeout=PATIENCE_S).returncode == 0
        wait_for(leads, f"node {i} leads", PATIENCE_S, 1)

    def _recover(self):
        self._cell.wait_caught_up(PATIENCE_S)
        self._make_leader(SURVIVOR)
        self._report.event("recovered")
        self._workload.run_for(CALM_S)

    def upgrade(self, i):
        self._report.event("upgrade", node=i)
        upgrades.install(self._cell, i, "daemon/holdfastd", PATIENCE_S)
        self._recover()

    def disrupt(self, fault, i, as_leader):
        """The node returns only after every client has made progress without it."""
        begin, end = {"kill": (self._cell.kill, self._cell.start),
                      "freeze": (self._cell.pause, self._cell.resume)}[fault]
        if as_leader:
            self._make_leader(i)
            self._workload.wait_progress()
        assert self._cell.nodes[i].running, f"node {i} has exited"
        self._report.event(fault, node=i, leader=as_leader)
        begin(i)
        self._workload.run_for(self._draw.uniform(1, TTL_S))
        self._workload.wait_progress()
        self._report.event("return", node=i)
        end(i)
        self._recover()

    def run(self):
        """Completes the upgrade and each kind of fault, even if that exceeds the duration."""
        until = time.monotonic() + DURATION_S
        faults = [(fault, as_leader) for as_leader in (True, False) for fault in ("kill", "freeze")]
        self._recover()
        self.disrupt("kill", 2, as_leader=True)
        self.upgrade(2)
        self.disrupt("freeze", 3, as_leader=True)
        self.upgrade(3)
        count = 0
        while count < len(faults) or time.monotonic() < until:
            fault, as_leader = faults[count % len(faults)]
            self.disrupt(fault, self._draw.choice([2, 3]), as_leader)
            count += 1


def unexplained(losses, report):
    """The TTL must be ten times the fsync latency (docs/ttl.md), so only a stall of the machine
    beyond that excuses a lost lock."""
    stalls, since = [], 0
    for row in report.samples()["test"]:
        if row["stall_s"] > TTL_S / 10:
            stalls.append((since, row["s"] + TTL_S))
        since = row["s"]
    return [loss for loss in losses if not any(begin <= loss["s"] <= end for begin, end in stalls)]


def test_soak(ca, tmp_path, measured):
    previous = released.build_of(released.PREVIOUS)
    drivers = build_drivers(tmp_path)
    seed = environment.seed()
    report = Report(binary("daemon/holdfastd").parents[1] / "soak")
    measured(f"HOLDFAST_SEED={seed}, output in {report.directory}")
    cell = SecuredCell(ca)
    for node in cell.nodes.values():
        node.program = previous / "daemon/holdfastd"
    with cell, contextlib.ExitStack() as stack:
        for i, node in cell.nodes.items():
            stack.callback(shutil.copy, node.log_path, report.directory / f"holdfastd-{i}.log")
        enable_acls(cell)
        fill_history(cell)
        # The Go, Node and Java clients need one node that serves streams.
        upgrades.install(cell, SURVIVOR, "daemon/holdfastd", PATIENCE_S)
        clients = start_clients(cell, ca, drivers, report.directory, stack)
        with Workload(clients, report, seed) as workload:
            workload.wait_progress()
            report.event("start", seed=seed, duration_s=DURATION_S)
            with sampling(cell, workload, report, SAMPLE_S):
                Operator(cell, workload, report, seed).run()
                workload.wait_progress()
        for line in report.summary():
            measured(line)
        for client in clients:
            measured(f"{client.name}: {dict(workload.totals(client))}")
        assert not unexplained(workload.losses, report)
        for client in clients:
            assert client.observer_error() is None, client.name
        for node in cell.nodes.values():
            assert node.running and not node.errors(), node.id


def test_the_check_finds_an_overlap_and_a_token_that_does_not_increase():
    exclusion = Exclusion(["a"])
    exclusion.acquire("a", lambda: 5)
    # A response may be delayed until after the next grant.
    assert exclusion.held("a", 5, lambda: bool(exclusion.acquire("a", lambda: 7)))
    assert not exclusion.held("a", 5, lambda: False)
    with pytest.raises(AssertionError):
        exclusion.held("a", 5, lambda: True)
    with pytest.raises(AssertionError):
        exclusion.acquire("b", lambda: 6)
    with pytest.raises(AssertionError):
        exclusion.acquire("a", lambda: exclusion.acquire("a", lambda: 8))
