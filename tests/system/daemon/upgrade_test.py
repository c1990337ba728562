"""A cell is upgraded node by node while clients contend for locks, goes back to the older build,
and up again; and what is new is used when all nodes know it, and not before.

The older build is holdfastd at feature level 1 (older_holdfastd.cc). What it doesn't know is the
adoption of leases.
"""

import os
import subprocess
import sys

import pytest

from cell import Cell, binary, wait_for
from load import Load
from upgrades import install, levels

OLDER, NEWER = "tests/harness/older_holdfastd", "daemon/holdfastd"
TOO_OLD = 78

# Nobody renews the lease before it is adopted, so it is opened only after Python has started.
ADOPT = """
import json, subprocess, sys, holdfast
endpoints, lockctl = sys.argv[1:]
cell = holdfast.connect(endpoints)
opened = json.loads(subprocess.check_output(
    [lockctl, "--endpoints", endpoints, "--timeout", "30s", "-o", "json",
     "lease", "open", "--ttl", "4s"]))
try:
    cell.session(lease=opened["lease"], secret=opened["secret"]).close()
except holdfast.Error as error:
    print(error.code, error)
"""


@pytest.fixture(name="cell")
def older_cell():
    with Cell(start=False) as cell:
        for node in cell.nodes.values():
            node.program = OLDER
        cell.start()
        cell.wait_leader()
        yield cell


def adopt(cell):
    """Another process adopts a lease: why it can't, or ""."""
    package = binary("bindings/python/holdfast/__init__.py").parents[1]
    return subprocess.run(
        [sys.executable, "-B", "-c", ADOPT, cell.endpoints, binary("bindings/cli/lockctl")],
        env={**os.environ, "PYTHONPATH": str(package)}, stdout=subprocess.PIPE, text=True,
        timeout=60, check=True).stdout


def test_up_and_down_and_up_again_under_load(cell):
    with Load(cell) as load:
        assert levels(cell) == (1, [1, 1, 1])
        for i in (1, 2, 3):
            install(cell, i, NEWER)
            load.wait_grants(20)
            if i == 3:
                break
            for said in adopt(cell), cell.lockctl("member", "upgrade").stderr:
                assert "node 3 knows level 1" in said
        assert levels(cell) == (1, [7, 7, 7])
        assert "lockctl member upgrade" in adopt(cell)
        assert "lockctl member upgrade" in cell.lockctl("status").stdout
        for i in (2, 3, 1):
            install(cell, i, OLDER)
            load.wait_grants(20)
        assert levels(cell) == (1, [1, 1, 1])
        for i in (3, 1, 2):
            install(cell, i, NEWER)
            load.wait_grants(20)
        done = cell.lockctl("member", "upgrade")
        assert done.returncode == 0 and "feature level 7" in done.stdout, done.stderr
        assert levels(cell) == (7, [7, 7, 7])
        assert adopt(cell) == ""
        load.wait_grants(20)

        # There is no way back any more: whoever tries it is told, and nothing is lost.
        cell.stop(2)
        cell.nodes[2].program = OLDER
        cell.start(2)
        assert cell.wait_exit(2) == TOO_OLD
        assert cell.nodes[2].logged("uses feature level 7, and this holdfastd knows 1")
        cell.nodes[2].program = NEWER
        cell.start(2)
        load.wait_grants(20)
        load.finish(broken=[2])
    cell.wait_caught_up()
    assert cell.lockctl("check", "--deep").returncode == 0


def test_an_older_node_that_comes_late_is_refused_and_let_in_when_it_is_upgraded(cell):
    for i in (1, 2, 3):
        install(cell, i, NEWER)
    cell.kill(3)
    refused = wait_for(lambda: cell.lockctl("member", "upgrade").stderr, "a refusal")
    assert "node 3 isn't connected" in refused
    cell.start(3)
    wait_for(lambda: cell.lockctl("member", "upgrade").returncode == 0, "the upgrade ends", 20)
    # One that wants to join, and one that was away when the level was raised.
    cell.join(4, OLDER)
    cell.wait_logged(4, "node 4 knows feature level 1, and the cell uses 7")
    cell.stop(4)
    cell.nodes[4].program = NEWER
    cell.start(4)
    cell.wait_learner(4)
    cell.wait_caught_up()
