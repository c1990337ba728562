"""A temporary PostgreSQL server for the manual's examples."""

import glob
import os
import pathlib
import subprocess
import tempfile

import pytest

from cell import wait_for

SERVERS = sorted(glob.glob("/usr/lib/postgresql/*/bin"))


@pytest.fixture(scope="module")
def server():
    """A server that listens only on a socket in its own folder; the variables that lead there."""
    if not SERVERS:
        pytest.skip("needs Debian's postgresql")
    user = {"user": "nobody"} if os.geteuid() == 0 else {}
    with tempfile.TemporaryDirectory() as folder:
        pathlib.Path(folder).chmod(0o777)
        subprocess.run([f"{SERVERS[-1]}/initdb", "--no-sync", "--auth=trust", "--locale=C", "-U",
                        "admin", "data"], cwd=folder, check=True, **user)
        with subprocess.Popen([f"{SERVERS[-1]}/postgres", "-D", "data", "-F", "-h", "", "-k",
                               folder], cwd=folder, **user) as process:
            try:
                env = {"PGHOST": folder, "PGUSER": "admin", "PGDATABASE": "postgres"}
                wait_for(lambda: subprocess.run([f"{SERVERS[-1]}/pg_isready", "-q"], env=env,
                                                check=False).returncode == 0, "PostgreSQL")
                yield env
            finally:
                process.terminate()


def sql(text, env):
    return subprocess.run(["psql", "-qAt", "-c", text], env=env, capture_output=True, text=True,
                          timeout=60, check=True).stdout.strip()


def wait_blocked(count, env):
    wait_for(lambda: sql("SELECT count(*) FROM pg_locks WHERE NOT granted", env) == str(count),
             f"{count} blocked transactions")
