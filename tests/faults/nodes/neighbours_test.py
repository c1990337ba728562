"""One client reaches a limit. Its neighbour keeps its lock, and the cell keeps its leader."""

import concurrent.futures
import fcntl
import itertools
import os
import signal
import subprocess
import sys

import pytest

from cell import binary, wait_for
from shell import Shell
from watched_cell import WatchedCell

sys.path.insert(0, str(binary("bindings/python")))
import holdfast  # noqa: E402

USAGE, LIMIT = 2, 73
PATIENCE = 60  # seconds


@pytest.fixture(name="busy", scope="module")
def fixture_busy():
    """A cell that a busy machine alone costs no leader."""
    with WatchedCell(nodes=3, args=["--election", "4s"]) as cell:
        cell.wait_leader(timeout=PATIENCE)
        yield cell


@pytest.fixture(name="client")
def fixture_client(busy):
    """A connection that holds a lock all the while."""
    leader = busy.wait_leader()
    changes = busy.value(leader, "leader_changes_total")
    client = holdfast.connect(busy.endpoints, timeout=PATIENCE)
    with client.session(ttl=10) as session, session.lock("innocent") as grant:
        yield client
        assert grant.held
    client.close()
    assert busy.value(leader, "leader_changes_total") == changes
    assert busy.value(leader, "rejected_total", limit="unreadAnswers") == 0


def test_many_large_listings_at_once_are_all_answered(client):
    for i in range(14):
        client.put(f"listed/{i}", bytes(60_000))
    with concurrent.futures.ThreadPoolExecutor(200) as threads:
        counts = list(threads.map(lambda _: len(client.keys("listed/")), range(200)))
    assert counts == [14] * 200


def test_many_large_transactions_at_once_are_all_done(client):
    def write(i):
        return client.txn(then=[("put", f"large/{i % 8}/{k}", bytes(60_000)) for k in range(7)])
    with concurrent.futures.ThreadPoolExecutor(100) as threads:
        assert all(result.succeeded for result in threads.map(write, range(100)))


@pytest.mark.parametrize("call", [
    lambda client, text: client.put("key", text.encode()),
    lambda client, text: client.get(text),
    lambda client, text: client.locks(text),
    lambda client, text: client.describe(text),
    lambda client, text: client.txn(compare=[("value", "key", "==", text.encode())]),
])
def test_a_request_that_is_too_large_is_refused_before_it_is_sent(busy, client, call):
    with pytest.raises((holdfast.ResourceExhausted, holdfast.InvalidArgument), match="bytes"):
        call(client, "x" * 20_000_000)
    assert busy.value(busy.wait_leader(), "rejected_total", limit="messageBytes") == 0


def test_sql_has_limits_of_memory_and_functions(busy, client):
    greedy = """with recursive n(i) as (select 1 union all select i + 1 from n where i < 100000)
                select count(distinct zeroblob(500000) || i) from n"""
    done = busy.lockctl("--timeout", PATIENCE, "sql", greedy, timeout=2 * PATIENCE)
    assert done.returncode == LIMIT and "ask for less" in done.stderr, done
    done = busy.lockctl("sql", "select fts3_tokenizer('simple')")
    assert done.returncode == USAGE and "is not allowed; these are: " in done.stderr, done
    assert client.locks("innocent")


def test_questions_without_a_gap_let_the_wal_begin_anew():
    """Three ask at once, so the node always has a question that reads its record."""
    slow = """with recursive n(i) as (select count(*) from keys union all
                                      select i + 1 from n where i < 150000) select max(i) from n"""
    with (WatchedCell(nodes=1) as cell, concurrent.futures.ThreadPoolExecutor(3) as threads,
          holdfast.connect(cell.endpoints, timeout=PATIENCE) as client):
        cell.wait_leader()
        answers = [threads.submit(cell.lockctl, "--timeout", PATIENCE, "sql", slow,
                                  timeout=2 * PATIENCE) for _ in range(16)]
        beginnings = set()
        for answer in answers[:-3]:
            assert answer.result().returncode == 0, answer.result().stderr
            for _ in range(3):
                client.txn(then=[("put-sequential", "k/", bytes(60_000))] * 8)
            with open(cell.nodes[1].data_dir / "state.db-wal", "rb") as wal:
                beginnings.add(wal.read(24)[16:])  # SQLite draws this salt at each beginning
    assert len(beginnings) > 1


def test_a_lock_with_more_holders_than_an_answer_takes_is_counted_truly(busy, client):
    with client.session(ttl=PATIENCE) as session, Shell(busy.endpoints) as shell:
        with concurrent.futures.ThreadPoolExecutor(100) as threads:
            assert all(threads.map(lambda _: session.shared_lock("read").acquire(), range(5_000)))
        shown = shell.object("show", "read")
        assert 1_000 < len(shown["holders"]) < shown["holderCount"] == 5_000
        assert shell.run("ls", "read").stdout.splitlines()[1].split()[2] == "5000"


def test_a_lease_with_many_holds_is_counted_truly_and_ends_in_slices(busy, client):
    session = client.session(ttl=PATIENCE)
    for first in range(0, 6_400, 64):
        assert session.acquire_all([(f"many/{i:0400}", "exclusive")
                                    for i in range(first, first + 64)])
    with Shell(busy.endpoints) as shell:
        lease = shell.object("lease", "show", session.lease)
        assert len(lease["holds"]) < lease["holdCount"] == 6_400
        left_out = 6_400 - len(lease["holds"])
        assert shell.run("lease", "show", session.lease).stdout.endswith(f"and {left_out} more\n")

        assert shell.code("lease", "close", session.lease, "--reason", "it hangs") == 0
        wait_for(lambda: not client.locks("many/"), "the holds are gone", PATIENCE)
    (closed,) = [event for event in client.history(name=f"many/{0:0400}") if event.type != "grant"]
    assert closed.note.startswith("it hangs (") and f"@{os.uname().nodename}" in closed.note


def test_a_log_that_nobody_reads_loses_lines_and_stops_nothing(tmp_path):
    """Each SIGHUP makes it log the mistake in its configuration, which is a long one."""
    file = tmp_path / "holdfastd.toml"
    file.write_text("")
    unread, log = os.pipe()
    fcntl.fcntl(log, fcntl.F_SETPIPE_SZ, 4096)
    with WatchedCell(nodes=1, start=False) as cell, open(unread, "rb") as reader:
        node = cell.nodes[1]
        node.process = subprocess.Popen(
            [binary(node.program), "--config", file, "--listen", node.address, "--http",
             cell.http_address(1), "--data-dir", node.data_dir], stderr=log)
        os.close(log)
        assert cell.lockctl("--timeout", "20s", "ls").returncode == 0
        file.write_text(f'log-level = "{"x" * 50_000}"\n')

        def drops():
            node.process.send_signal(signal.SIGHUP)
            return cell.value(1, "log_lines_dropped_total") > 0
        wait_for(drops, "lines are dropped", PATIENCE)
        assert cell.lockctl("--timeout", "20s", "run", "x", "--", "true").returncode == 0

        # It says so with a later line, once its queue is half empty: so read more than it adds.
        adds_one = itertools.cycle([True, False])
        while b"lines of the log were dropped" not in (line := reader.readline()):
            assert line
            if b"xxx" in line and next(adds_one):
                node.process.send_signal(signal.SIGHUP)
        assert cell.stop(1) == 0
