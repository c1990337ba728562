"""docs/migration.md on PostgreSQL, which really finishes the request of a killed client."""

import glob
import os
import pathlib
import re
import subprocess
import tempfile

import pytest

import pages
from cell import ROOT, Cell, wait_for

PAGE = "docs/migration.md"
SERVERS = sorted(glob.glob("/usr/lib/postgresql/*/bin"))
pytestmark = pytest.mark.skipif(not SERVERS, reason="needs Debian's postgresql")

# Sends the request with a stop before its commit, which lasts while the test has lock 1.
SLOW = '#!/bin/bash\nexec ./sql "${1/COMMIT/SELECT pg_advisory_lock(1); COMMIT}"\n'


@pytest.fixture(name="server", scope="module")
def fixture_server():
    """A server that listens only on a socket in its own folder; the variables that lead there."""
    user = {"user": "nobody"} if os.geteuid() == 0 else {}
    with tempfile.TemporaryDirectory() as folder:
        pathlib.Path(folder).chmod(0o777)
        subprocess.run([f"{SERVERS[-1]}/initdb", "--no-sync", "--auth=trust", "--locale=C", "-U",
                        "admin", "data"], cwd=folder, check=True, **user)
        with subprocess.Popen([f"{SERVERS[-1]}/postgres", "-D", "data", "-F", "-h", "", "-k",
                               folder], cwd=folder, **user) as server:
            try:
                env = {"PGHOST": folder, "PGUSER": "admin", "PGDATABASE": "postgres"}
                wait_for(lambda: subprocess.run([f"{SERVERS[-1]}/pg_isready", "-q"], env=env,
                                                check=False).returncode == 0, "PostgreSQL")
                yield env
            finally:
                server.terminate()


@pytest.fixture(name="env")
def fixture_env(server):
    with Cell(nodes=1) as cell:
        cell.wait_leader()
        env = pages.environment(HOLDFAST_ENDPOINTS=cell.endpoints, **server)
        sql("DROP TABLE IF EXISTS applied, price, fence", env)
        yield env


def sql(text, env):
    return subprocess.run(["psql", "-qAt", "-c", text], env=env, capture_output=True, text=True,
                          timeout=60, check=True).stdout.strip()


def steps():
    """The page's steps, with ./sql as it describes that for PostgreSQL."""
    psql = re.search("`(psql [^`]*)`", (ROOT / PAGE).read_text(encoding="utf-8"))[1]
    return [(f"printf '#!/bin/sh\\n{psql}\\n' >sql\n", ""), *pages.steps_of(PAGE)[1:]]


def test_the_page_prints_what_it_shows(env, tmp_path):
    pages.check_exactly(steps(), tmp_path, env)


@pytest.mark.parametrize(("version", "amount"), [(0, "50000"), (1, "500")],
                         ids=["twice without the fence", "once with it"])
def test_a_migration_that_is_killed_inside_its_transaction(version, amount, env, tmp_path):
    def wait_blocked(count):
        wait_for(lambda: sql("SELECT count(*) FROM pg_locks WHERE NOT granted", env) == str(count),
                 f"{count} blocked transactions")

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
                wait_blocked(1)
            finally:
                first.kill()
        second = subprocess.Popen(command, cwd=tmp_path, env=env)
        wait_blocked(2)
    assert second.wait(60) == 0
    assert sql("SELECT amount FROM price", env) == amount
