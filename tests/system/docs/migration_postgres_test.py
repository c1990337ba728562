"""docs/migration.md on PostgreSQL, which really finishes the request of a killed client."""

import re
import subprocess

import pytest

import pages
import postgres
from cell import ROOT, Cell
from postgres import sql, wait_blocked

PAGE = "docs/migration.md"
server = postgres.server

# Sends the request with a stop before its commit, which lasts while the test has lock 1.
SLOW = '#!/bin/bash\nexec ./sql "${1/COMMIT/SELECT pg_advisory_lock(1); COMMIT}"\n'


@pytest.fixture(name="env")
def fixture_env(server):
    with Cell(nodes=1) as cell:
        cell.wait_leader()
        env = pages.environment(HOLDFAST_ENDPOINTS=cell.endpoints, **server)
        sql("DROP TABLE IF EXISTS applied, price, fence", env)
        yield env


def steps():
    """The page's steps, with ./sql as it describes that for PostgreSQL."""
    psql = re.search("`(psql [^`]*)`", (ROOT / PAGE).read_text(encoding="utf-8"))[1]
    return [(f"printf '#!/bin/sh\\n{psql}\\n' >sql\n", ""), *pages.steps_of(PAGE)[1:]]


def test_the_page_prints_what_it_shows(env, tmp_path):
    pages.check_exactly(steps(), tmp_path, env)


@pytest.mark.parametrize(("version", "amount"), [(0, "50000"), (1, "500")],
                         ids=["twice without the fence", "once with it"])
def test_a_migration_that_is_killed_inside_its_transaction(version, amount, env, tmp_path):
    scripts = [step for step in steps() if step[0].startswith("cat >migrate")]
    pages.check_exactly([*steps(), scripts[version]], tmp_path, env)
    sql("DELETE FROM applied; UPDATE price SET amount = 5", env)
    (tmp_path / "slow").write_text(SLOW)
    (tmp_path / "slow").chmod(0o755)
    command = pages.blocks_of(PAGE, "sh")[0].split()
    with subprocess.Popen(["psql", "-qAt"], env=env, text=True, stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE) as gate:
        print("SELECT pg_advisory_lock(1);", file=gate.stdin, flush=True)
        gate.stdout.readline()
        with subprocess.Popen(command, cwd=tmp_path, env={**env, "SEND": "./slow"}) as first:
            try:
                wait_blocked(1, env)
            finally:
                first.kill()
        second = subprocess.Popen(command, cwd=tmp_path, env=env)
        wait_blocked(2, env)
    assert second.wait(60) == 0
    assert sql("SELECT amount FROM price", env) == amount
