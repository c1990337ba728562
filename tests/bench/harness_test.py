"""The benchmark must measure each build with its own programs, in turns, and judge as it says."""

import json
import math
import os
import pathlib
import runpy
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time

import pytest

from builds import Build, age_s
from cell import wait_for
from cpu_limit import cpu_clock, limited
from crowds import Helpers, judge, restarts
from election_crowds import FREEZE, KILL, Terms, Times, through_fault
from fault_trials import misses_target, summarize
from holdfast_service import HoldfastService
from keys import Moment, largest_lag_s, measure_observer
from own_network import connections_opened, own_network
from peer_service import PeerService
from report import Result, as_json, figure, table
from rows import ROWS
from workers import answers

RUN = pathlib.Path(__file__).with_name("run")
ROW = {row.name: row for row in ROWS}
plan = runpy.run_path(str(RUN))["plan"]


def result(name, commit="d46a1d6", **samples):
    made = Result(ROW[name], commit)
    made.samples.update(samples)
    return made


def test_two_builds_take_turns_and_a_peer_takes_its_rounds_between_them():
    rows = [ROW[name] for name in ("acquire-1-p50", "acquire-1-p99", "run", "transfer")]
    stages = plan(rows, 2, 1, ("holdfast", "against", "zk"))
    pairs, run, transfer = rows[:2], rows[2:3], rows[3:]
    assert stages == [
        [("holdfast", pairs), ("against", pairs), ("holdfast", run), ("against", run)],
        [("zk", pairs), ("zk", pairs)],
        [("against", pairs), ("holdfast", pairs), ("against", run), ("holdfast", run)],
        [("holdfast", transfer), ("against", transfer)]]


def test_etcd_through_its_leader_has_its_own_stage_without_failovers():
    run, kill, stop = ([ROW[name]] for name in ("run", "failover-kill", "failover-stop"))
    assert plan(run + kill + stop, 1, 1, ("etcd", "etcdLeader")) == [
        [("etcd", run), ("etcd", kill), ("etcd", stop)], [("etcdLeader", run)]]


def test_etcd_through_its_leader_has_a_ratio_but_no_target():
    renewals = result("renew-64", holdfast=[100], etcd=[20], etcdLeader=[200])
    row = json.loads(as_json([renewals], [], {}))["rows"][0]
    assert (row["etcdRatio"], row["etcdTarget"]) == (5, 2)
    assert (row["etcdLeaderRatio"], row["etcdLeaderTarget"], row["pass"]) == (0.5, None, True)


@pytest.mark.parametrize("column, endpoints, leader_flags", [
    ("etcd", "a:1,c:3,b:2", 0), ("etcdLeader", "b:2", 1)])
def test_etcds_clients_get_the_endpoints_of_their_column(column, endpoints, leader_flags, tmp_path,
                                                         monkeypatch):
    service = PeerService(column, "etcd", tmp_path, 1)
    (service.directory / "data/etcd").mkdir(parents=True)
    (service.directory / "data/etcd/eps").write_text("a:1,b:2,c:3\n", encoding="utf-8")
    driver = service.directory / "etcdbench"
    driver.write_text("""#!/bin/sh\nprintf '{"arguments": "%s"}' "$*"\n""", encoding="utf-8")
    driver.chmod(0o755)
    monkeypatch.setattr("peer_service.etcd_leads", lambda host, _: host == "b")
    assert service.endpoints() == endpoints
    assert service.figures("renew-64")["arguments"].split().count("-leader") == leader_flags


@pytest.mark.parametrize("name, commit, ours, theirs, verdict", [
    ("fleet-64", "d46a1d6", 131, 100, "PASS"),
    ("fleet-64", "d46a1d6", 129, 100, "MISS d46a1d6"),
    ("fleet-64", "e322ce8", 95, 100, "PASS"),  # the aims are against one commit only
    ("run", "d46a1d6", 15, 32, "PASS"),  # less time is better
    ("run", "d46a1d6", 64, 32, "MISS d46a1d6"),
    ("pairs-64", "d46a1d6", 85, 100, "MISS d46a1d6"),  # no aim, but worse than it was
    ("memory-100000", "d46a1d6", 81, 100, "MISS limit"),
    ("acquire-1-p50", "d46a1d6", 9, 2, "MISS d46a1d6"),
    ("acquire-1-p99", "d46a1d6", 9, 2, ""),  # that is the disk's
    ("tls-go-64", "51942ad", 199, 100, "MISS 51942ad"),
    ("tls-go-64", "0059cf4", 95, 100, "PASS"),
    ("tls-java-64", "51942ad", 199, 100, "MISS 51942ad"),
    ("fleet-64", "51942ad", 95, 100, "PASS"),
    ("node-failover-stop", "51942ad", 900, 650, "MISS 51942ad"),
])
def test_a_row_is_judged_by_its_aim_and_its_limit(name, commit, ours, theirs, verdict):
    assert result(name, commit, holdfast=[ours], against=[theirs]).verdict_text() == verdict


def test_the_table_names_a_feature_that_the_other_commit_lacks():
    http = result("http-64", holdfast=[1000, 9000, 2000])
    http.lacking.add("against")
    assert table([http], {"holdfast": "Holdfast", "against": "d46a1d6"}, "markdown")[2] == (
        "| http-64 | the same over HTTP | 2 000/s |  |  | lacks it |  |  |  |  |")


def test_a_crowd_may_cost_eleven_times_as_much_and_no_lease_in_any_round():
    assert judge("grows", [1, 2, 9], [22])["pass"] is True
    assert judge("grows", [2], [23])["pass"] is False
    assert judge("grows", [2], [])["pass"] is False
    assert judge("zero", [0], [0, 0, 0])["pass"] is True
    assert judge("zero", [0], [0, 0, 1])["pass"] is False


def test_a_crowd_under_rules_has_one_thread_and_counts_its_losses(tmp_path):
    service = HoldfastService(tmp_path, seconds=0)
    with Helpers() as crowd:
        crowd.callback(service.stop)
        service.start(setting="secured")
        cell = service.cell
        assert "permission" in cell.lockctl("-o", "json", "acquire", "elsewhere").stderr
        crowd.start(service, "tests/bench/crowd", 20)
        crowd.answers()
        pid = crowd.processes[0].pid
        assert len(os.listdir(f"/proc/{pid}/task")) == 1
        assert len(os.listdir(f"/proc/{pid}/fd")) > 3 * 20
        for lost in 0, 20:  # the second kill leaves no quorum
            cell.kill(cell.wait_leader())
            assert int(crowd.ask()[0][0]) == lost


def test_a_trial_with_a_restarted_follower_names_the_winner(tmp_path, monkeypatch):
    monkeypatch.setattr("builds.OLD_S", 0)
    monkeypatch.setattr("crowds.RESTART_TRIALS", 1)
    service = HoldfastService(tmp_path, seconds=0)
    try:
        service.start(setting="secured")
        cell = service.cell
        pids = {node.process.pid for node in cell.nodes.values()}
        wins, lossy_trials, lost = (value for _, value in restarts(service, 4))
        has_restarted = cell.nodes[cell.wait_leader()].process.pid not in pids
        assert (wins, lossy_trials, lost) == (has_restarted, 0, 0)
    finally:
        service.stop()


def test_a_crowd_must_recover_within_30_s_in_every_round():
    assert judge("soon", None, [0, 30])["pass"] is True
    assert judge("soon", None, [1, 1, 31])["pass"] is False
    assert judge("soon", None, [])["pass"] is False
    never = judge("soon", None, [1, 1, math.inf])
    assert (figure(never["all"], "s"), never["pass"]) == ("not recovered", False)


def test_elections_have_recovered_only_since_the_last_gap_in_any():
    terms = Terms(["a", "b"])
    for now, (line, since) in enumerate([
            ("leads a 1", math.inf), ("leads b 2", 1), ("leads a 3", 1), ("lost a 1", 1),
            ("lost b 2", math.inf), ("leads b 4", 5)]):
        terms.note(line, now)
        assert terms.complete_since == since, line


def test_a_loss_counts_once_whether_the_client_or_the_cell_reports_it():
    before = {"kept": 1, "by-client": 2, "by-both": 3, "replaced": 4, "freed": 5}
    terms = Terms(list(before))
    for name, token in before.items():
        terms.note(f"leads {name} {token}", 0)
    terms.note("lost by-client 2", 1)
    terms.note("lost by-both 3", 1)
    assert terms.count_lost(before, {"kept": 1, "by-client": 2, "replaced": 6}) == 4


@pytest.mark.needs("networks")
def test_connections_count_unless_they_are_refused():
    with own_network():
        with socket.create_server(("127.0.0.1", 0)) as never_accepts:
            address = never_accepts.getsockname()
            socket.create_connection(address).close()
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(address)
        assert connections_opened() == 1


def test_the_age_of_a_process_counts_from_its_start():
    began = time.monotonic()
    with subprocess.Popen(["true"]) as process:
        assert 0 <= age_s(process.pid) < time.monotonic() - began + 0.02  # two ticks of /proc


@pytest.mark.parametrize("language, compiler, fault, lost", [
    ("go", "go", FREEZE, 2), ("node", "node", KILL, 0), ("java", "javac", KILL, 0)])
def test_candidates_report_their_losses_and_recover(language, compiler, fault, lost, tmp_path,
                                                    monkeypatch):
    if not shutil.which(compiler):
        pytest.skip(f"{compiler} is not installed")
    monkeypatch.setattr("builds.OLD_S", 0)
    service = HoldfastService(tmp_path, seconds=0)
    try:
        service.start(setting="secured")
        outcome = through_fault(fault, service, language, 4, 0.5, Times(watch=1, stable=1))
    finally:
        service.stop()
    assert (outcome.lost, outcome.leaderless) == (lost, 0)
    assert 0 < outcome.recovery_s < math.inf if lost else outcome.recovery_s == 0


def test_a_put_that_an_observer_skips_arrives_with_the_next_state():
    puts = [Moment(5, 10), Moment(6, 11), Moment(9, 15)]
    assert largest_lag_s(puts, [Moment(4, 9), Moment(6, 13), Moment(9, 16)]) == 3


@pytest.mark.parametrize("language, compiler", [("go", "go"), ("node", "node"), ("java", "javac")])
def test_observers_report_their_states_and_their_heap(language, compiler, tmp_path):
    if not shutil.which(compiler):
        pytest.skip(f"{compiler} is not installed")
    service = HoldfastService(tmp_path, seconds=0)
    try:
        service.start()
        figures = measure_observer(service.client(language, "keys"), service.client_environment(),
                                   service.cell.nodes[1].address, 0.1, 0.2, keys=150)
    finally:
        service.stop()
    assert figures["lag_ms"] > 0 and figures["changes_s"] > 0


def test_a_limited_process_gets_only_its_share_and_runs_again_afterwards():
    with subprocess.Popen([sys.executable, "-c", "while True: pass"]) as busy:
        try:
            clock, began = cpu_clock(busy.pid), time.monotonic()
            with limited([busy.pid], 0.05):
                before_s = time.clock_gettime(clock)
                wait_for(lambda: time.clock_gettime(clock) > before_s + 0.1, "it makes progress")
                wait_for(lambda: state_of(busy.pid) == "T", "it is paused", interval=0.001)
            # A late check lets it overdraw, so this allows three times its share.
            assert time.monotonic() - began > 0.1 / 0.15
            assert state_of(busy.pid) != "T"
        finally:
            busy.kill()


def state_of(pid):
    return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0]


@pytest.mark.parametrize("arguments", [
    ["--node-cpu", "0.1"], ["--crowds", "leases", "--node-cpu", "0.1"],
    ["--crowds", "--node-cpu", "0"], ["--crowds", "--node-cpu", "9"]])
def test_node_cpu_needs_a_share_and_a_failover_of_clients(arguments):
    done = subprocess.run([sys.executable, RUN, *arguments], capture_output=True, text=True)
    assert done.returncode == 2
    assert "error: --node-cpu" in done.stderr


def test_a_gap_in_grants_ends_with_the_fault_but_a_later_loss_counts():
    said = [(1, "grant"), (11, "grant"), (12, "done 7"), (13, "grant"), (31, "done 1"),
            (32, "lost"), (34, "grant")]
    assert summarize(said, 10, 30) == {"lost": 1, "gapSeconds": 17, "keys": 7}
    assert summarize([], 10, 30)["gapSeconds"] == 20


def test_a_fault_misses_its_target_with_a_lost_lock_or_too_long_a_gap():
    def misses(fault, lost, gap, service="Holdfast"):
        return misses_target({"fault": fault, "service": service, "lost": lost, "gapSeconds": gap})

    assert misses("thin-watch", 0, 1.5) and misses("stall-all", 1, 0.1)
    assert not misses("thin-watch", 0, 1.4) and not misses("stall-all", 0, 20)
    assert not misses("thin-watch", 5, 9, service="etcd")


def worker_that(does):
    if does == "dies":
        signal.raise_signal(signal.SIGKILL)
    if does == "misses SIGTERM":
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        threading.Thread(target=threading.Event().wait).start()
    return does, os.getpid()


def test_trials_end_though_a_worker_dies_or_misses_sigterm():
    deaf, dead, last = answers(worker_that, ["misses SIGTERM", "dies", "answers"], at_once=2)
    assert (deaf[0], dead, last[0]) == ("misses SIGTERM", None, "answers")
    assert deaf[1] != last[1] and not os.path.exists(f"/proc/{deaf[1]}")


@pytest.mark.needs("networks", "TUN devices", "tracing")
def test_the_faults_reach_the_disks_and_the_links(tmp_path):
    done = subprocess.run([sys.executable, RUN, "--faults", "--only", "stall-all,far", "--seconds",
                           "2", "--directory", tmp_path, "-o", "json"],
                          capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    assert [row["gapSeconds"] > 1.5 for row in json.loads(done.stdout)["rows"]] == [True, True]
    assert not list(tmp_path.iterdir())


def test_a_client_gets_its_own_builds_package_and_the_leader_last(tmp_path, monkeypatch):
    source = tmp_path / "other"
    for path, text in {
        "build/meson-info/meson-info.json": json.dumps({"directories": {"source": str(source)}}),
        "bindings/node/src/client.js": "the other package",
        "node": '#!/bin/sh\necho "$(cat "${1%/*}/node_modules/holdfast/src/client.js")" '
                '"$HOLDFAST_ENDPOINTS" >&2; exit 1',
    }.items():
        (source / path).parent.mkdir(parents=True, exist_ok=True)
        (source / path).write_text(text, encoding="utf-8")
    (source / "node").chmod(0o755)
    monkeypatch.setenv("PATH", str(source), prepend=":")
    for part in "bindings", "daemon":
        (source / "build" / part).symlink_to(Build.own().directory / part)
    service = HoldfastService(tmp_path, 1, Build(source / "build", "other"))
    assert [service.lacks(ROW[name]) for name in ("node-64", "go-64")] == ["", "go client"]
    assert service.lacks(ROW["node-observer-lag"]) == "keys in its node client"
    try:
        service.start()
        cell = service.cell
        if cell.wait_leader() != 1:
            cell.change("leader", "transfer", 1)
        wait_for(lambda: cell.leader() == 1, "node 1 leads")
        endpoints = ",".join(cell.nodes[node].address for node in (2, 3, 1))
        with pytest.raises(RuntimeError, match=f"the other package {endpoints}$"):
            service.measure(ROW["node-64"])
    finally:
        service.stop()


def test_the_other_build_runs_its_own_programs_and_a_failed_row_spares_the_rest(tmp_path):
    own, other = Build.own(), Build(tmp_path / "other")
    for name in ("daemon", "lockctl"):
        script = pathlib.Path(getattr(other, name))
        script.parent.mkdir(parents=True)
        script.write_text(f'#!/bin/sh\necho {name} "$@" >>"{tmp_path}/calls"\n'
                          f'exec "{getattr(own, name)}" "$@"\n', encoding="utf-8")
        script.chmod(0o755)
    done = subprocess.run(
        [sys.executable, RUN, "--against", other.directory, "--only", "run,python", "--rounds", "1",
         "--seconds", "1", "--directory", tmp_path / "data", "-o", "json"],
        capture_output=True, text=True, check=False)
    run, python = json.loads(done.stdout)["rows"]
    assert run["holdfast"] > 0 and run["against"] > 0 and not run["failed"]
    calls = (tmp_path / "calls").read_text(encoding="utf-8")
    assert "daemon --id 3" in calls and "run x -- true" in calls
    # The other build has no library, and this tree's must not stand in for it.
    assert python["holdfast"] > 0 and python["against"] is None
    assert "libholdfast.so.1 isn't built" in python["failed"]["against"]
    assert python["pass"] is False and done.returncode == 1
