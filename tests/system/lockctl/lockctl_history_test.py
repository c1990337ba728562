"""What lockctl tells of the past, of what happens, of who waits and of who leads."""

import concurrent.futures
import contextlib
import json
import os
import re
import signal
import subprocess
import sys
import time

import pytest

from cell import Cell, binary, own_address, wait_for
from cell_fixtures import cell_fixture
from http_api import Api
from shell import Shell, children, error_of, guard_of, running
from terminal import Terminal

DONE, NO, USAGE, LOST, DENIED = 0, 1, 2, 76, 77
EVENT = {"revision", "type", "name", "value", "token", "lease", "owner", "cause", "at", "mode",
         "permits", "waitedMs", "heldMs", "note"}

cell = cell_fixture(nodes=3, scope="module")


class Lines:
    """The lines of a process that goes on."""

    def __init__(self, shell, *args):
        self.process = shell.start(*args, stdout=subprocess.PIPE, stderr=subprocess.PIPE)

    def object(self):
        line = self.process.stdout.readline()
        assert line, self.process.stderr.read()
        return json.loads(line)

    def end(self):
        self.process.send_signal(signal.SIGINT)
        return self.process.wait(timeout=10)


def watching(shell, *args):
    """A watch that has begun: what happens from here on is told."""
    lines = Lines(shell, "-o", "json", "-v", *args)
    assert "watching from revision" in lines.process.stderr.readline()
    return lines


def kinds(events):
    return [event["type"] for event in events]


# -- history ---------------------------------------------------------------------------------------


def test_history_tells_who_what_when_why_and_how_long(shell):
    shell.run("run", "h/one", "--reason", "the month's end", "--", "sleep", "0.2")
    grant, release = shell.objects("history", "h/one")
    assert set(grant) == EVENT == set(release)
    assert (grant["type"], grant["cause"], grant["note"]) == ("grant", "free", "the month's end")
    assert (release["type"], release["cause"]) == ("release", "released")
    assert grant["token"] == release["token"] and grant["mode"] == "exclusive"
    assert release["heldMs"] >= 200
    assert grant["owner"]["program"].startswith("lockctl run")
    table = shell.run("history", "h/one")
    assert table.returncode == DONE
    assert [line.split()[3] for line in table.stdout.splitlines()] == ["grant", "release"]


def test_history_tells_how_long_was_waited(shell):
    first = shell.start("run", "h/wait", "--", "cat", stdin=subprocess.PIPE)
    shell.wait_held("h/wait")
    second = shell.start("run", "h/wait", "--", "true")
    shell.wait_waiters("h/wait")
    time.sleep(0.05)  # the wait's length
    first.stdin.close()
    assert first.wait(timeout=10) == second.wait(timeout=10) == DONE
    events = shell.objects("history", "h/wait")
    assert kinds(events) == ["grant", "queue", "release", "grant", "release"]
    assert events[3]["cause"] == "waited" and events[3]["waitedMs"] >= 40


def test_history_from_a_revision_and_of_a_time(shell):
    shell.run("run", "h/since", "--", "true")
    grant, release = shell.objects("history", "h/since")
    assert shell.objects("history", "h/since", "--since", release["revision"]) == [release]
    assert shell.objects("history", "h/since", "--since", grant["revision"]) == [grant, release]
    assert shell.objects("history", "h/since", "--since", "1h") == [grant, release]
    assert shell.objects("history", "h/since", "--since", "1ms") == []
    bad = shell.run("history", "--since", "soon")
    assert bad.returncode == USAGE and "soon" in bad.stderr


def test_all_of_the_history_names_leases_too(shell):
    lease = shell.object("lease", "open", "--ttl", "1m")["lease"]
    shell.run("lease", "close", lease)
    mine = [event for event in shell.objects("history") if event["lease"] == lease]
    assert kinds(mine) == ["lease-open", "lease-close"]


def test_history_that_follows_goes_on_without_gap_or_repeat(shell):
    shell.run("run", "h/follow", "--", "true")
    following = Lines(shell, "-o", "json", "history", "h/follow", "-f")
    assert following.object()["type"] == "grant"
    assert following.object()["type"] == "release"
    shell.run("run", "h/follow", "--", "true")
    assert following.object()["type"] == "grant"
    assert following.object()["type"] == "release"
    assert following.end() == -signal.SIGINT


def test_history_of_a_prefix_tells_all_under_it(shell):
    for lock in "h/p", "h/p/a", "h/pb", "h/p/b/c":
        shell.run("run", lock, "--", "true")
    assert {event["name"] for event in shell.objects("history", "h/p")} == {"h/p"}
    events = shell.objects("history", "h/p/")
    assert [event["name"] for event in events] == ["h/p/a"] * 2 + ["h/p/b/c"] * 2
    following = Lines(shell, "-o", "json", "history", "h/p/", "-f")
    assert [following.object() for _ in events] == events
    for key in "h/pb", "h/p/key":
        shell.run("key", "put", key, "1")
    assert following.object()["name"] == "h/p/key"
    following.end()


def test_history_has_a_heading_on_a_terminal_alone(shell):
    shell.run("run", "h/heading", "--", "true")

    def shown(*args):
        command = shell.command("--no-pager", "--color", "never", "history", *args)
        with Terminal(shell.env, "sh", "-c", '"$@"; echo end', "sh", *command) as terminal:
            return terminal.expect("(?s)(.*)end\r\n")[1].splitlines()

    heading, grant, _ = shown("h/heading")
    assert heading.split()[:5] == ["REVISION", "TIME", "EVENT", "NAME", "TOKEN"]
    assert heading.index("EVENT") == grant.index("grant")
    assert heading.index("NAME") == grant.index("h/heading")
    assert shown("h/never") == [heading]
    assert kinds(map(json.loads, shown("h/heading", "-o", "json"))) == ["grant", "release"]
    assert "REVISION" not in shell.run("history", "h/heading").stdout


def test_history_shows_the_note_of_a_closed_lease_and_its_owner_once():
    with Cell(nodes=1, start=False) as one, Shell(f"unix:{one.directory}/socket") as shell:
        one.start(args=["--listen", one.endpoints, "--listen", shell.env["HOLDFAST_ENDPOINTS"]])
        one.wait_leader()
        for lock, endpoints in ("own", shell.env["HOLDFAST_ENDPOINTS"]), ("other", one.endpoints):
            lease = shell.words("--endpoints", endpoints, "acquire", lock, "--ttl", "1m")["lease"]
            assert shell.code("lease", "close", lease, "--reason", "exit 3") == DONE
        ends = [event for event in shell.objects("history") if event["cause"] == "closed"]
        assert kinds(ends) == ["lease-close", "release"] * 2
        assert all(re.fullmatch(r"exit 3 .* \[proven: unix:.*\]", end["note"]) for end in ends)
        lines = [line for line in shell.run("history").stdout.splitlines() if "exit 3" in line]
        assert ["[proven: unix:" in line for line in lines] == [False, False, True, True]


def test_a_forced_release_is_recorded_with_its_reason(shell):
    got = shell.object("acquire", "h/force", "--ttl", "1m")
    shell.run("release-force", "h/force", "--token", got["token"], "--reason", "stuck since noon")
    forced = shell.objects("history", "h/force")[-1]
    assert forced["type"] == "force" and "stuck since noon" in forced["note"]
    shell.run("lease", "close", got["lease"])


# -- watch -----------------------------------------------------------------------------------------


def test_a_watch_tells_what_happens_under_its_prefix(shell):
    watch = watching(shell, "watch", "w/a")
    for lock in "w/a", "w/b", "w/ab":
        shell.run("run", lock, "--", "true")
    told = [watch.object() for _ in range(4)]
    assert [event["name"] for event in told] == ["w/a", "w/a", "w/ab", "w/ab"]
    assert kinds(told) == ["grant", "release"] * 2
    revisions = [int(event["revision"]) for event in told]
    assert revisions == sorted(set(revisions))
    assert watch.end() == -signal.SIGINT


def test_a_watch_from_a_revision_begins_there(shell):
    shell.run("run", "w/from", "--", "true")
    grant, release = shell.objects("history", "w/from")
    watch = watching(shell, "watch", "w/from", "--from", grant["revision"])
    assert watch.object() == grant
    assert watch.object() == release
    watch.end()


def test_a_watch_survives_the_leader(cell, shell):
    watch = watching(shell, "watch", "w/leader")
    shell.run("run", "w/leader", "--", "true")
    assert kinds([watch.object(), watch.object()]) == ["grant", "release"]
    leader = cell.wait_leader()
    cell.kill(leader)
    shell.run("run", "w/leader", "--", "true")
    assert kinds([watch.object(), watch.object()]) == ["grant", "release"]
    cell.start(leader)
    watch.end()


def test_a_watch_runs_a_command_for_each_event(shell, tmp_path):
    seen = tmp_path / "seen"
    lines = Lines(shell, "-v", "watch", "w/run", "--", "sh", "-c", f"cat >> {seen}")
    assert "watching" in lines.process.stderr.readline()
    shell.run("run", "w/run", "--", "true")
    wait_for(lambda: seen.exists() and seen.read_text().count("\n") == 2, "two events were handled")
    assert kinds(map(json.loads, seen.read_text().splitlines())) == ["grant", "release"]
    lines.end()


@pytest.fixture
def handling(shell, tmp_path):
    """Gives the arguments of a watch whose handler is this script, and the pids that the script
    has appended to the file $0. The event is larger than a pipe, and no script reads it."""
    key, file = f"w/{tmp_path.name}", tmp_path / "pids"
    file.touch()
    revision = shell.object("key", "put", key, "x" * 65536)["revision"]

    def pids(number=0):
        wait_for(lambda: file.read_text().count("\n") >= number, "the handler runs")
        return [int(pid) for pid in file.read_text().split()]

    yield lambda *script: ("watch", key, "--from", revision, "--", *script, file), pids
    for pid in filter(running, pids()):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


# A child without an environment, an orphan in a session of its own, an orphan without an
# environment, and the handler. They ignore the hangup that follows the end of a terminal's session.
FAMILY = """trap '' HUP
env -i sleep 60 & echo $! >>"$0"
(setsid sleep 60 & echo $! >>"$0")
(env -i sleep 60 & echo $! >>"$0")
echo $$ >>"$0"; wait"""


def wait_for_a_look(guard):
    """The guard looks for orphans whenever it wakes up."""
    naps = set()

    def sleeps_again():
        with open(f"/proc/{guard}/status", encoding="utf-8") as file:
            status = dict(line.split(":\t", 1) for line in file)
        if status["State"][0] == "S":
            naps.add(status["voluntary_ctxt_switches"])
        return len(naps) > 2  # it may fall asleep while the two fields are read

    wait_for(sleeps_again, "the guard has looked")


@pytest.mark.parametrize("name", ["SIGTERM", "SIGINT", "SIGHUP", "SIGUSR1", "SIGKILL"])
def test_a_handler_and_all_that_it_started_end_with_the_watch(shell, handling, name):
    arguments, pids = handling
    watch = shell.start(*arguments("sh", "-c", FAMILY))
    family = pids(4)
    guard = wait_for(lambda: guard_of(watch, "holdfast-watch"), "the handler has its guard")
    if name == "SIGKILL":
        wait_for_a_look(guard)
    watch.send_signal(signal.Signals[name])
    assert watch.wait(timeout=20) == -signal.Signals[name]
    if name == "SIGKILL":
        wait_for(lambda: not running(guard), "the guard is done")
    assert not [*filter(running, [guard, *family])]


def test_a_handler_gets_sigterm_first_and_is_killed_if_it_stays(shell, handling):
    arguments, pids = handling
    script = """trap 'echo $$ >>"$0"' TERM; echo $$ >>"$0"; while :; do sleep 0.05; done"""
    watch = shell.start(*arguments("env", "-i", "sh", "-c", script))
    (handler,) = pids(1)
    watch.terminate()
    assert watch.wait(timeout=20) == -signal.SIGTERM
    assert pids() == [handler, handler] and not running(handler)


def test_a_handler_that_cleans_up_sees_the_end_of_its_orphan(shell, handling):
    arguments, pids = handling
    script = """orphan=$(sleep 60 >/dev/null & echo $!)
                trap 'while kill -0 $orphan; do sleep 0.01; done; echo $$ >>"$0"; exit' TERM
                echo $orphan >>"$0"; while :; do sleep 0.05; done"""
    watch = shell.start(*arguments("sh", "-c", script))
    pids(1)
    watch.terminate()
    assert watch.wait(timeout=20) == -signal.SIGTERM
    assert len(pids()) == 2


def test_a_handler_has_the_terminal_and_ctrl_c_ends_its_children_too(shell, handling):
    arguments, pids = handling
    command = shell.command(*arguments("sh", "-c", "read line </dev/tty\n" + FAMILY))
    with Terminal(shell.env, *command) as terminal:
        terminal.type("go\n")
        family = pids(4)
        terminal.type("\x03")
        assert terminal.wait() == -signal.SIGINT
        assert not [*filter(running, family)]


def test_what_a_finished_handler_has_left_outlives_the_watch(shell, handling):
    """Also an orphan that it makes while the next handler runs."""
    arguments, pids = handling
    script = """if [ -s "$0" ]; then echo $$ >>"$0"; exec sleep 60; fi
                (until [ $(wc -l <"$0") = 2 ]; do sleep 0.02; done
                 orphan=$(sleep 60 >/dev/null & echo $!); echo $orphan >>"$0"; exec sleep 60) &
                echo $! >>"$0" """
    typed = arguments("env", "-i", "sh", "-c", script)
    watch = shell.start(*typed)
    shell.run("key", "del", typed[1])
    server, handler, orphan = pids(3)
    watch.terminate()
    watch.wait(timeout=20)
    assert running(server) and running(orphan) and not running(handler)


@pytest.mark.parametrize("then", ["exit", "exec sleep 60"])
def test_a_watch_keeps_no_zombies(shell, handling, then):
    """To `kill -0` a zombie looks alive, so a script that stops a server would wait for ever."""
    arguments, pids = handling
    script = f"""echo $(sleep 60 >/dev/null & echo $!) $$ | tr ' ' '\\n' >>"$0"; {then}"""
    watch = shell.start(*arguments("sh", "-c", script))
    server, handler = pids(2)
    if then == "exit":
        wait_for(lambda: not os.path.exists(f"/proc/{handler}"), "the handler is over")
    assert server in children(watch)
    os.kill(server, signal.SIGKILL)
    wait_for(lambda: not os.path.exists(f"/proc/{server}"), "the server is reaped")


def test_a_command_that_is_not_there_ends_the_watch(shell):
    shell.run("run", "w/none", "--", "true")
    revision = shell.objects("history", "w/none")[0]["revision"]
    assert shell.code("watch", "w/none", "--from", revision, "--", "/no/such/command") == 127


# -- why and waits ---------------------------------------------------------------------------------


def ageless(locks):
    """Locks as JSON shows them, but for what grows while one looks."""
    for lock in locks:
        for claim in lock["holders"] + lock["waiters"]:
            del claim["ageMs"]
    return locks


def without_ages(text):
    return re.sub(r"\b\d+ (ms|s)\b", "a while", text)


def test_why_follows_the_chain_of_who_waits_for_whom(shell):
    inner = shell.start("run", "y/inner", "--reason", "restoring", "--", "sleep", "60")
    shell.wait_held("y/inner")
    outer = shell.object("acquire", "y/outer", "--ttl", "1m")
    waiter = shell.start("acquire", "y/inner", "--lease", outer["lease"])
    shell.wait_waiters("y/inner")
    why = shell.object("why", "--lease", outer["lease"])
    (blocker,) = why["blockers"]
    assert (blocker["kind"], blocker["lock"]) == ("holder", "y/inner")
    assert blocker["owner"]["reason"] == "restoring" and int(blocker["token"]) > 0
    assert "restoring" in why["text"] and "y/inner" in why["text"]
    of_lock = shell.object("why", "y/inner")
    assert [b["kind"] for b in of_lock["blockers"]] == ["holder", "waiter"]
    assert re.findall('(holds|waits for) "y/inner"', of_lock["text"]) == ["holds", "waits for"]
    assert without_ages(shell.run("why", "y/inner").stdout) == without_ages(of_lock["text"])
    table = shell.run("waits", "y/").stdout.splitlines()
    assert len(table) == 2 and outer["lease"] in table[1]
    assert ageless(shell.objects("waits", "y/")) == ageless(shell.objects("ls", "y/inner"))
    for process in waiter, inner:
        process.terminate()
        process.wait(timeout=10)
    shell.run("lease", "close", outer["lease"])


def test_why_follows_nested_jobs(shell):
    culprit = shell.object("acquire", "nested/schema", "--ttl", "5m")
    step = shell.command("run", "nested/schema", "--", "true")
    middle = shell.command("run", "nested/step", "--", *step)
    job = shell.start("run", "nested/ledger", "--", *middle)
    shell.wait_waiters("nested/schema")
    why = shell.object("why", "nested/ledger")
    (outer,) = why["blockers"]
    assert [each["lease"] for each in outer["blockers"]] == [culprit["lease"]]
    assert re.findall('holds "(.*?)"', why["text"]) == ["nested/ledger", "nested/schema"]
    (step_holder,) = shell.holders("nested/step")
    (waiter,) = shell.object("show", "nested/schema")["waiters"]
    chain = [(lock, str(claim["owner"]["pid"]), claim["lease"])
             for lock, claim in (("nested/step", step_holder), ("nested/schema", waiter))]
    for text in why["text"], shell.run("why", "--lease", outer["lease"]).stdout:
        assert re.findall(r'nested job for "(.*)": .*pid (\d+) \(lease (\w+)\)', text) == chain
        assert re.search(r'\)\n *that process is itself waiting.*\n.* holds "nested/schema"', text)
    shell.run("lease", "close", culprit["lease"])
    assert job.wait(30) == 0


def test_why_of_a_free_lock_and_of_nonsense(shell):
    assert shell.run("why", "y/free").stdout == "nothing is in the way\n"
    assert shell.object("why", "y/free")["blockers"] == []
    assert shell.code("why") == USAGE
    assert shell.code("why", "y/free", "--lease", "1") == USAGE
    assert shell.code("why", "--lease", "ffffff") == LOST


# -- sql -------------------------------------------------------------------------------------------


def test_sql_asks_the_record_and_changes_nothing(cell, shell):
    got = shell.object("acquire", "s/one", "--ttl", "1m")
    query = f"SELECT lock, token, mode FROM hold WHERE lease = {int(got['lease'], 16)}"
    for node in cell.nodes.values():  # whatever its role
        rows = shell.objects("--endpoints", node.address, "sql", query)
        assert rows == [{"lock": "s/one", "token": got["token"], "mode": "exclusive"}]
    # What was done just before is there, again and again.
    for number in range(5):
        shell.object("acquire", f"sql/{number}")
        assert shell.object("sql", "SELECT count(*) AS held FROM hold WHERE lock LIKE 'sql/%'") == {
            "held": str(number + 1)}
    assert shell.object("sql", "SELECT 1.5 AS x, NULL AS n") == {"x": 1.5, "n": None}
    secret = shell.object("sql", "SELECT secret FROM lease LIMIT 1")
    assert secret == {"secret": None}
    refused = shell.run("-o", "json", "sql", "DELETE FROM hold")
    assert refused.returncode == DENIED and error_of(refused)["code"] == "permissionDenied"
    assert shell.code("sql", "SELECT * FROM nothing") == USAGE
    shell.run("lease", "close", got["lease"])


def test_sql_fails_without_a_leader_unless_stale_rows_are_accepted():
    with Cell(nodes=3) as own, Shell(own.endpoints) as shell:
        leader = own.wait_leader()
        survivor, other = (each for each in own.nodes if each != leader)
        sql = ["--endpoints", own.nodes[survivor].address, "sql", "SELECT key FROM keys"]
        assert shell.code("key", "put", "kept", "1") == DONE
        assert shell.object(*sql) == {"key": "kept"}
        own.kill(leader)
        own.kill(other)
        assert shell.object(*sql, "--stale") == {"key": "kept"}
        refused = shell.run("--timeout", "3s", *sql)
        assert (refused.returncode, refused.stdout) == (69, "") and "--stale" in refused.stderr


def test_sql_reports_the_time_limit_unless_the_timeout_is_shorter(shell):
    # Each step is slow, so the query runs out of time before it runs out of steps.
    endless = ("WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) "
               "SELECT sum(length(hex(zeroblob(10000 + i % 2)))) FROM n")
    done = shell.run("-o", "json", "sql", endless)
    assert done.returncode == 73 and "sqlSeconds" in done.stderr, done.stderr
    assert "in time" in shell.run("--timeout", "500ms", "sql", endless).stderr


# -- elections -------------------------------------------------------------------------------------


def test_one_leads_and_the_next_follows(shell):
    observer = Lines(shell, "-o", "json", "observe", "e/one")
    assert observer.object() == {"name": "e/one", "leader": None}
    first = shell.start("elect", "e/one", "--value", "host-1", stdout=subprocess.PIPE)
    leader = observer.object()["leader"]
    assert leader["value"] == "host-1" and leader["owner"]["program"] == "lockctl"
    assert f"token={leader['token']}" in first.stdout.readline()
    assert shell.object("show", "e/one")["value"] == "host-1"
    second = shell.start("elect", "e/one", "--value", "host-2", "--", "sleep", "60")
    shell.wait_waiters("e/one")
    first.terminate()
    assert first.wait(timeout=10) == -signal.SIGTERM
    following = observer.object()["leader"]  # without a vacancy: it was waiting
    assert following["value"] == "host-2" and int(following["token"]) > int(leader["token"])
    wait_for(lambda: "sleep" in children(second).values(), "its command runs")
    second.terminate()
    assert second.wait(timeout=10) == 128 + signal.SIGTERM
    assert observer.object()["leader"] is None
    observer.end()


def test_the_holder_of_a_plain_lock_is_not_observed_as_a_leader(shell):
    held = shell.words("acquire", "e/plain", "--ttl", "1m")
    observer = Lines(shell, "-o", "json", "observe", "e/plain")
    assert observer.object()["leader"] is None
    assert shell.code("lease", "close", held["lease"]) == DONE
    assert shell.code("run", "e/plain", "--", "true") == DONE
    leading = shell.start("elect", "e/plain", stdout=subprocess.PIPE)
    assert f"token={observer.object()['leader']['token']} " in leading.stdout.readline()
    observer.end()


def test_elect_runs_a_command_with_the_term(shell):
    done = shell.run("elect", "e/run", "--", "sh", "-c", 'echo "$HOLDFAST_LOCK $HOLDFAST_TOKEN"')
    name, token = done.stdout.split()
    assert done.returncode == DONE and name == "e/run" and token.isdecimal()
    assert shell.code("elect", "e/run", "--", "sh", "-c", "exit 3") == 3


def test_who_is_not_elected_is_told(shell):
    leading = shell.start("elect", "e/busy", "--", "sleep", "60")
    shell.wait_held("e/busy")
    assert shell.code("elect", "-n", "e/busy", "--", "true") == NO
    assert shell.code("elect", "-w", "100ms", "e/busy", "--", "true") == NO
    assert shell.code("run", "-n", "e/busy", "--", "true") == USAGE  # an election is no lock
    leading.terminate()
    leading.wait(timeout=10)


# -- top and torture -------------------------------------------------------------------------------


def test_waits_says_when_a_queue_is_truncated():
    long, count = "long\u202e", 1000  # with these reasons, more than fit in a response
    with Cell(nodes=1) as own, Shell(own.endpoints) as shell:
        api = Api(own.nodes[own.wait_leader()].address)
        api.open().acquire(long, "short").ok()
        api.open().queue("short")

        def wait(_):
            api.open().queue(long, reason="r" * 1024)

        with concurrent.futures.ThreadPoolExecutor(32) as pool:
            list(pool.map(wait, range(count)))
        done = shell.run("waits")
        shown = sum(line.startswith("long") for line in done.stdout.splitlines())
        assert done.returncode == DONE and 0 < shown < count
        assert len(done.stdout.splitlines()) == 1 + shown + 1  # with the header and `short`
        said = (rf"the queue of 'long\u202e' is truncated: only the first {shown} of its {count} "
                "waiters are shown")
        assert done.stderr == f"lockctl: {said}\n"
        in_json = shell.run("-q", "-o", "json", "waits", "long")
        assert len(json.loads(in_json.stdout)["waiters"]) == shown
        assert json.loads(in_json.stderr) == {"note": {"message": said}}
        assert shell.run("waits", "short").stderr == ""


def test_top_shows_who_waits_and_who_holds(shell):
    holding = shell.start("run", "t/busy", "--", "sleep", "60")
    shell.wait_held("t/busy")
    waiting = shell.start("run", "t/busy", "--", "true")
    shell.wait_waiters("t/busy")

    def busy(rows):  # other tests' locks may be contended too
        return [row for row in rows if row["lock"] == "t/busy"]

    view = wait_for(lambda: busy((seen := shell.object("top", "--times", "1"))["waits"]) and seen,
                    "the record has the waiter")
    assert [lock["waiters"] for lock in busy(view["contended"])] == [1]
    assert view["owners"][0]["holds"] >= 1 and len(view["status"]["nodes"]) == 3
    text = shell.run("top", "--times", "2", "--every", "200ms").stdout
    assert text.count("most contended locks") == 2 and "t/busy" in text
    holding.terminate()
    assert waiting.wait(timeout=10) == DONE


def test_torture_says_that_a_sound_cell_keeps_its_promises(shell, tmp_path):
    history = tmp_path / "history"

    def with_grants():  # one slow write to the disk can leave so short a run with none
        run = shell.run("-o", "json", "torture", "--duration", "1s", "--clients", "6",
                        "--history", history)
        assert run.returncode != NO, run.stderr
        return run.returncode == DONE and (told := json.loads(run.stdout))["grants"] > 10 and told

    done = wait_for(with_grants, "grants")
    assert done["passed"] is True and done["violations"] == 0
    header, *operations = map(json.loads, history.read_text().splitlines())
    assert header["holdfastHistory"] == 1
    granted = [each for each in operations if each["op"] == "acquire" and each["ok"]]
    assert len(granted) == done["grants"]
    assert len({each["token"] for each in granted}) == len(granted)
    assert int(header["seed"]) > 0 and all(each["seq"] for each in operations)
    opened = {each["lease"]: each for each in operations if each["op"] == "open"}
    assert {each["lease"] for each in operations if each["op"] == "close"} == set(opened)
    for each in granted:
        lease = opened[each["lease"]]
        assert int(lease["end"]) <= int(each["start"]) and int(each["timeout"]) < 500_000_000
        assert int(lease["deadline"]) <= int(lease["end"]) + int(lease["ttl"])


# Ends holds that their holders count on.
FOUL_PLAY = """
import contextlib, holdfast
with holdfast.connect() as cell:
    cell.locks("holdfast-torture/")
    print("ready", flush=True)
    while True:
        for lock in cell.locks("holdfast-torture/"):
            for holder in lock.holders if lock.waiters else ():
                with contextlib.suppress(holdfast.NotHeld):
                    cell.force_release(lock.name, holder.token, "to see whether it is noticed",
                                       now=True)
"""


def test_torture_notices_that_a_promise_is_broken(shell):
    package = binary("bindings/python/holdfast/__init__.py").parents[1]
    with subprocess.Popen([sys.executable, "-B", "-c", FOUL_PLAY], stdout=subprocess.PIPE,
                          env={**shell.env, "PYTHONPATH": str(package)}) as spoiler:
        try:
            assert spoiler.stdout.readline() == b"ready\n"
            # On a busy machine the spoiler can come too late for every hold of one run. Or its
            # victim is only fenced, which fails the run without showing two holders.
            for _ in range(20):
                done = shell.run("-o", "json", "torture", "--duration", "2s", "--clients", "6")
                if done.returncode not in (0, NO) or "at once: tokens" in done.stderr:
                    break
            assert spoiler.poll() is None
        finally:
            spoiler.kill()
    assert done.returncode == NO and json.loads(done.stdout)["passed"] is False
    assert "hold holdfast-torture/" in done.stderr and "at once: tokens" in done.stderr


def test_torture_without_a_cell_passes_nothing(shell):
    assert shell.code("--endpoints", own_address() + ":7440", "--timeout", "300ms", "torture",
                      "--duration", "1s", "--clients", "2") == 69
