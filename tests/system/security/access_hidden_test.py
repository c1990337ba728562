"""A9: a name that a caller may not read is in no byte of any answer.

The name is put into every kind of row and event. The same reads by an administrator show it, which
proves that they would.
"""

import concurrent.futures
import contextlib
import http.client
import json
import re

import pytest

from cell import ROOT, wait_for
from secured import Ca, SecuredCell, flags, holdfast, lockctl
from shell import Shell
from wiretap import Wiretap

DENIED = 77
HIDDEN = "zebra"


def must(cell, *args):
    done = cell.lockctl("--timeout", "20s", *args)
    assert done.returncode == 0, done.stderr


def make_events(cell, owner, pool):
    """Things that have come and gone."""
    with owner.session(ttl=60, reason=HIDDEN) as one, owner.session(ttl=60) as two:
        grant = one.lock(f"{HIDDEN}/a").acquire()
        assert not two.lock(f"{HIDDEN}/a").acquire(timeout=0.2)
        grant.downgrade()
        owner.force_release(f"{HIDDEN}/a", grant.token, HIDDEN)
        leading = one.election(f"{HIDDEN}/leader")
        leading.campaign(HIDDEN.encode())
        leading.proclaim(HIDDEN.encode() * 2)
        owner.put(f"{HIDDEN}/gone", HIDDEN.encode(), lease=one)
    # A deadlock that is reported at a lock which the reader may read.
    with holdfast.connect(cell.socket(1)) as root, root.session(ttl=60) as session:
        def crosswise():
            with session.lock("open/b"), session.lock(f"{HIDDEN}/b", timeout=30):
                pass

        with session.lock(f"{HIDDEN}/b"):
            waiting = pool.submit(crosswise)
            wait_for(lambda: root.describe(f"{HIDDEN}/b").waiters, "one waits")
            with pytest.raises(holdfast.Deadlock):
                session.lock("open/b").acquire(timeout=30)
        waiting.result()
    dying = owner.session(ttl=60, lock_delay=60, reason=HIDDEN, renew=False)
    dying.lock(f"{HIDDEN}/delayed").acquire()
    dying.set_ttl(3)
    must(cell, "member", "add", f"2={HIDDEN}.localhost:{cell.first_port + 2}")
    must(cell, "member", "remove", "2")
    wait_for(lambda: dying.lease not in [each.lease for each in owner.leases()], "it has expired")


def make_rows(cell, owner):
    """Things that stay."""
    owner.put(f"{HIDDEN}/key", HIDDEN.encode())
    owner.put("closed/key", HIDDEN.encode())
    must(cell, "acquire", "closed/lock", "--ttl", "1h", "--reason", HIDDEN)
    must(cell, "drain", f"{HIDDEN}/drained/", "--reason", HIDDEN)
    must(cell, "quota", "set", "--prefix", f"{HIDDEN}/", "--locks", 99, "--reason", HIDDEN)
    must(cell, "quota", "set", "--owner", HIDDEN, "--locks", 99, "--reason", HIDDEN)
    # The reader may read the lock of this name, but this is a person's quota.
    must(cell, "quota", "set", "--owner", "open", "--locks", 99, "--reason", HIDDEN)
    must(cell, "semaphore", "set", f"{HIDDEN}/pool", "--capacity", 2, "--reason", HIDDEN)
    must(cell, "acl", "set", HIDDEN, "", "admin")
    must(cell, "acl", "set", f"@{HIDDEN}", "open/", "use")


def hold_and_wait(session):
    with session.lock("open/c"):
        session.lock(f"{HIDDEN}/held").acquire(timeout=300)


def event_types():
    schema = (ROOT / "rpc/holdfast.capnp").read_text()
    names = re.findall(r"^  (\w+) @", re.search(r"enum EventType \{(.*?)\}", schema, re.S)[1], re.M)
    return {re.sub("[A-Z]", lambda capital: "-" + capital[0].lower(), name) for name in names}


def shows_it(tap, read):
    tap.answers.clear()
    if isinstance(read, str):
        with contextlib.closing(http.client.HTTPConnection(tap.address, timeout=20)) as connection:
            connection.request("GET", "/v1/" + read)
            answer = connection.getresponse()
            assert answer.read() and answer.status in (200, 403), read
    else:
        done = lockctl("--endpoints", tap.address, "--timeout", "20s", *read)
        assert done.returncode in (0, 1, DENIED) and tap.answers, (read, done.stderr)
    return HIDDEN.encode() in tap.answers


def test_a_hidden_name_is_in_no_answer_from_memory_or_from_the_record(tmp_path):
    ca = Ca(tmp_path)
    reader, theirs = ca.client("reader"), ca.client(HIDDEN)
    with (concurrent.futures.ThreadPoolExecutor(1) as pool, SecuredCell(ca, nodes=1) as cell,
          Wiretap(cell.endpoints, tls=reader) as of_reader,
          Wiretap(cell.endpoints, tls=cell.admin) as of_admin,
          holdfast.connect(cell.endpoints, tls=theirs, timeout=30) as owner,
          holdfast.connect(cell.socket(1), timeout=30) as root, root.session(ttl=600) as blocked):
        make_events(cell, owner, pool)
        make_rows(cell, owner)
        named = root.session(ttl=600, reason=HIDDEN)
        must(cell, "acl", "set", "admin", "", "admin")
        must(cell, "acl", "set", "reader", "open", "read")
        must(cell, "acl", "set", "*", HIDDEN, "use")
        must(cell, "acl", "enable", "--force")
        # Anybody may ask for a lease without a name by its id.
        taken = lockctl("--endpoints", cell.endpoints, "--cacert", ca.file, "-o", "json",
                        "acquire", f"{HIDDEN}/held", "--ttl", "1h")
        unnamed = json.loads(taken.stdout)["lease"]
        # The holder of a lock that the reader may read waits for one that it may not.
        pool.submit(hold_and_wait, blocked)
        wait_for(lambda: root.describe(f"{HIDDEN}/held").waiters, "it waits")
        must(cell, "acl", "rm", "*", HIDDEN)
        refused = lockctl("--endpoints", cell.endpoints, *flags(ca.client("outsider")), "key",
                          "put", f"{HIDDEN}/refused", "x")
        assert refused.returncode == DENIED
        assert {e.type for e in root.history() if HIDDEN in repr(e)} == event_types()

        reads = [["ls"], ["waits"], ["why", "open/c"], ["why", "--lease", blocked.lease],
                 ["show", "closed/lock"], ["why", "closed/lock"], ["history", "closed/lock"],
                 ["lease", "ls"], ["lease", "show", unnamed], ["lease", "show", named.lease],
                 ["key", "ls"], ["key", "get", "closed/key"], ["key", "ls", "--stale"],
                 ["drain", "--ls"], ["quota", "ls"], ["semaphore", "ls"], ["acl", "ls"],
                 ["history"], ["history", "--since", "3"], ["history", "open/b"],
                 ["sql", "SELECT name FROM event"], ["snapshot", "save", tmp_path / "cell.hf"],
                 "locks", "leases", "waits", "policies", "keys", "events?after=1",
                 "why?name=open/c"]
        for source in "memory", "the record":
            assert [read for read in reads if not shows_it(of_admin, read)] == [], source
            assert [read for read in reads if shows_it(of_reader, read)] == [], source
            assert "open/b" in lockctl("--endpoints", of_reader.address, "history").stdout
            assert HIDDEN not in cell.ask(1, "/metrics")[1]
            # After a start no earlier event is in memory.
            cell.wait_recorded()
            cell.restart(1, "required")


def test_why_omits_a_hidden_lock_that_a_nested_job_waits_for(tmp_path):
    ca = Ca(tmp_path / "ca")
    with SecuredCell(ca, nodes=1) as cell, Shell(cell.socket(1)) as root:
        must(cell, "acl", "set", "admin", "", "admin")
        must(cell, "acl", "set", "reader", "open", "read")
        must(cell, "acl", "enable", "--force")
        root.object("acquire", HIDDEN, "--ttl", "5m")
        root.start("run", "open", "--", *root.command("run", HIDDEN, "--", "true"))
        root.wait_waiters(HIDDEN)
        assert root.object("why", "open")["blockers"][0]["blockers"][0]["lock"] == HIDDEN
        read = lockctl("--endpoints", cell.endpoints, *flags(ca.client("reader")), "-o", "json",
                       "why", "open")
        assert [each["blockers"] for each in json.loads(read.stdout)["blockers"]] == [[]]

        root.object("acquire", "open/last", "--ttl", "5m")
        inner = root.command("run", "open/last", "--", "true")
        root.start("run", "open/first", "--", *root.command("run", HIDDEN + "2", "--", *inner))
        root.wait_waiters("open/last")
        assert HIDDEN in root.run("why", "open/first").stdout
        read = lockctl("--endpoints", cell.endpoints, *flags(ca.client("reader")), "why",
                       "open/first")
        assert 'nested job for "open/last"' in read.stdout and HIDDEN not in read.stdout
