"""The PostgreSQL fence of docs/fences.md rejects stale writers, including concurrent ones."""

import contextlib
import os
import subprocess

import pytest

import pages
import postgres
from cell_fixtures import cell_fixture
from postgres import sql, wait_blocked

SCHEMA, WRITE = pages.blocks_of("docs/fences.md", "postgresql")
UNCOMMITTED = WRITE.removesuffix("COMMIT;\n")
OK, STALE, RETRY, READ_ONLY = "", "LF001", "40001", "25006"
server = postgres.server
cell = cell_fixture(nodes=1)


@pytest.fixture(name="env")
def fixture_env(server):
    env = {"PATH": os.environ["PATH"], **server}
    sql("DROP SCHEMA public CASCADE; CREATE SCHEMA public; CREATE TABLE entry (note text);"
        + SCHEMA, env)
    return env


@pytest.fixture(name="send")
def fixture_send(env):
    """Sends a script on a new connection, which stays open until finish()."""
    def send(token, script=WRITE):
        writer = stack.enter_context(subprocess.Popen(
            ["psql", "-XqAt", "-v", f"token={token}", "-v", "VERBOSITY=sqlstate"], env=env,
            text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE))
        stack.callback(writer.kill)
        print(script, file=writer.stdin, flush=True)
        return writer

    with contextlib.ExitStack() as stack:
        yield send


def admitted(writer):
    assert writer.stdout.readline() == "\n"  # the result of admit()
    return writer


def finish(writer, script=""):
    """The SQLSTATE of the first error. Like a careless program, psql continues after errors."""
    _, errors = writer.communicate(script, timeout=60)
    return errors.partition("\n")[0].rpartition(" ")[2]


def entries(env):
    return int(sql("SELECT count(*) FROM entry", env))


@pytest.mark.parametrize("old", [3, 2**62])
def test_a_token_is_admitted_until_a_newer_one_of_its_lock_is(old, send, env):
    assert [finish(send(token)) for token in (old, old, old + 1, old)] == [OK, OK, OK, STALE]
    assert entries(env) == 3
    assert finish(send(old, WRITE.replace("billing/ledger", "other"))) == OK


def test_a_missing_token_is_rejected(send, env):
    assert finish(send("NULL")) != OK
    assert entries(env) == 0


@pytest.mark.parametrize("marked", [False, True], ids=["first use", "later use"])
@pytest.mark.parametrize(("isolation", "error"), [
    ("READ COMMITTED", STALE), ("REPEATABLE READ", RETRY), ("SERIALIZABLE", RETRY)])
def test_stale_writers_that_overlap_the_new_holder_are_rejected(isolation, error, marked, send,
                                                                env):
    if marked:
        sql("SELECT admit('billing/ledger', 1)", env)
    script = WRITE.replace("BEGIN", f"BEGIN ISOLATION LEVEL {isolation}")
    holder = admitted(send(9, UNCOMMITTED))
    stale = [send(token, script) for token in (1, 2)]
    wait_blocked(2, env)
    assert finish(holder, "COMMIT;") == OK
    assert [finish(writer) for writer in stale] == [error, error]
    assert finish(send(2, script)) == STALE
    assert entries(env) == 1


@pytest.mark.parametrize("token", [3, 9], ids=["same holder", "new holder"])
def test_a_holder_waits_for_an_admitted_transaction(token, send, env):
    assert finish(send(3)) == OK
    former = admitted(send(3, UNCOMMITTED))
    holder = send(token)
    wait_blocked(1, env)
    assert finish(former, "COMMIT;") == OK
    assert finish(holder) == OK
    assert entries(env) == 3


def test_the_idle_timeout_rolls_back_a_paused_writer(send, env):
    admitted(send(3, UNCOMMITTED + "SET idle_in_transaction_session_timeout = 100;"))
    assert finish(send(9)) == OK
    assert entries(env) == 1


def test_with_autocommit_a_former_holder_writes_after_the_new_one(send, env):
    _, admit, insert, _ = WRITE.splitlines()
    former = admitted(send(3, admit))
    assert finish(send(9)) == OK
    assert finish(former, insert) == OK
    assert entries(env) == 2


def test_admit_fails_in_a_read_only_transaction(send):
    _, admit, *_ = WRITE.splitlines()
    assert finish(send(3, "BEGIN READ ONLY;" + admit)) == READ_ONLY


def test_a_rejected_psql_job_fails_only_with_on_error_stop(cell, server, env, tmp_path):
    def status(line):
        return subprocess.run(["sh", "-c", line], cwd=tmp_path, timeout=60, check=False, env=(
            pages.environment(HOLDFAST_ENDPOINTS=cell.endpoints, **server))).returncode

    (job,) = pages.blocks_of("docs/fences.md", "sh")
    (tmp_path / "close.sql").write_text(WRITE, encoding="utf-8")
    assert status(job) == 0
    sql("SELECT admit('billing/ledger', 1000000)", env)
    assert status(job) == 3
    assert status(job.replace("-v ON_ERROR_STOP=1", "")) == 0
    assert entries(env) == 1
