"""Metrics and health checks, as a monitor sees them, and what else comes to an HTTP port."""

import contextlib
import http.client
import json
import re
import socket
import time

import pytest
from prometheus_client.parser import text_string_to_metric_families

import faults
from cell import Cell, preloading, wait_for
from cell_fixtures import cell_fixture
from shell import Shell
from watched_cell import WatchedCell

IO_ERROR = 74

# The metrics, with the labels that each has.
PROMISED = {
    "is_leader": (), "has_leader": (), "leader_changes_total": (), "ballot": (), "chosen_slot": (),
    "applied_slot": (), "recorded_slot": (), "proposals_total": (), "proposal_batch_commands": (),
    "commit_seconds": (), "log_fsync_seconds": (), "apply_seconds": (), "rpc_seconds": ("method",),
    "rpc_errors_total": ("code",), "leases": (), "locks": (), "holds": (), "waiters": (),
    "lease_renewals_total": (), "lease_expirations_total": (), "grants_total": ("mode",),
    "wait_seconds": (), "hold_seconds": (), "deadlocks_total": (), "watchers": (),
    "watch_lag_events": (), "peer_rtt_seconds": ("peer",), "peer_lag_slots": ("peer",),
    "db_bytes": ("db",), "history_events": (), "connections": (), "rejected_total": ("limit",),
    "key_bytes": (), "policies": (),
}
OF_THE_PROCESS = ["cpu_seconds_total", "open_fds", "max_fds", "virtual_memory_bytes",
                  "resident_memory_bytes", "start_time_seconds"]
ALSO = ["damaged_rows_total", "mending", "clock_odd", "clock_disagrees", "wall_clock_differs",
        "snapshot_received_bytes", "disk_free_bytes", "disk_space_low", "peer_connected",
        "disk_stalled", "build_info", "disk_size_bytes", "is_voter", "record_backlog_ratio",
        "snapshot_size_bytes", "verifications_total", "loop_turn_seconds", "loop_stalls_total",
        "oldest_hold_seconds", "new_leaders_total", "banned_connections_total"]

watched = cell_fixture(kind=WatchedCell, nodes=3, scope="module")


def bench(cell, *args):
    done = cell.lockctl("bench", "--duration", "1s", "--clients", "8", *args)
    assert done.returncode == 0, done.stderr


def family_of(families, name):
    """The parser, as OpenMetrics has it, takes _total off the names of counters."""
    return families.get(name) or families.get(name.removesuffix("_total"))


# -- metrics ---------------------------------------------------------------------------------------


def test_every_promised_metric_is_there_with_its_help_type_and_labels(watched):
    bench(watched)
    leader = watched.wait_leader()
    wait_for(lambda: watched.value(leader, "peer_rtt_seconds"), "its peers were asked")
    families = watched.metrics(leader)
    for name, labels in PROMISED.items():
        family = family_of(families, "holdfast_" + name)
        assert family is not None, f"{name} is missing"
        assert family.documentation and family.type in ("gauge", "counter", "histogram"), name
        assert (family.type == "counter") == name.endswith("_total"), name
        assert family.samples, f"{name} has no value"
        for sample in family.samples:
            assert set(sample.labels) - {"le"} == set(labels), name
    for name in OF_THE_PROCESS:
        assert family_of(families, "process_" + name).samples, name
    for name in ALSO:
        assert family_of(families, "holdfast_" + name).samples, name


def test_a_follower_has_all_of_them_too(watched):
    leader = watched.wait_leader()
    for i in set(watched.nodes) - {leader}:
        wait_for(lambda node=i: watched.value(node, "peer_rtt_seconds"), "its peers were asked")
        families = watched.metrics(i)
        for name in PROMISED:
            family = family_of(families, "holdfast_" + name)
            assert family is not None, name
            # How far the others are only a leader hears.
            assert family.samples or name == "peer_lag_slots", f"{name} has no value on node {i}"


def test_the_text_keeps_to_the_format(watched):
    """Strictly: families whole and once, HELP and TYPE first, buckets that only grow."""
    text = watched.ask(watched.wait_leader(), "/metrics")[1]
    assert text.endswith("\n")
    told = re.findall(r"^# TYPE (\S+) (\S+)$", text, re.MULTILINE)
    assert len(told) == len({name for name, _ in told})
    assert len(told) == len(re.findall(r"^# HELP \S+ \S.*$", text, re.MULTILINE))
    current, seen = None, set()
    for line in text.splitlines():
        if line.startswith("# HELP "):
            current = line.split()[2]
        elif not line.startswith("#"):
            assert line.startswith(current), f"{line} stands in the family {current}"
            series = line.rpartition(" ")[0]
            assert series not in seen, f"twice: {series}"
            seen.add(series)
    for family in text_string_to_metric_families(text):
        if family.type == "histogram":
            check_histogram(family)


def check_histogram(family):
    series = {}
    for sample in family.samples:
        labels = tuple(sorted((k, v) for k, v in sample.labels.items() if k != "le"))
        kind = sample.name.removeprefix(family.name)
        series.setdefault(labels, {}).setdefault(kind, []).append(sample)
    for parts in series.values():
        buckets = [(float(s.labels["le"]), s.value) for s in parts["_bucket"]]
        assert buckets == sorted(buckets) and buckets[-1][0] == float("inf")
        counts = [count for _, count in buckets]
        assert counts == sorted(counts) and counts[-1] == parts["_count"][0].value
        assert parts["_sum"][0].value >= 0


def test_the_values_tell_what_happened(watched):
    leader = watched.wait_leader()
    assert [watched.value(i, "is_leader") for i in watched.nodes].count(1) == 1
    assert watched.value(leader, "is_leader") == 1
    assert all(watched.value(i, "has_leader") == 1 for i in watched.nodes)

    def counted():
        names = ("log_fsync_seconds_count", "commit_seconds_count", "proposals_total",
                 "proposal_batch_commands_sum", "apply_seconds_count", "wait_seconds_count",
                 "hold_seconds_count", "applied_slot")
        counts = {name: watched.value(leader, name) for name in names}
        counts["grants"] = watched.value(leader, "grants_total", mode="exclusive")
        counts["acquires"] = watched.value(leader, "rpc_seconds_count", method="acquire")
        return counts

    before = counted()
    for _ in range(5):
        assert watched.lockctl("run", "counted", "--", "true").returncode == 0
    after = counted()
    assert after["grants"] == before["grants"] + 5
    assert after["acquires"] == before["acquires"] + 5
    assert after["wait_seconds_count"] == before["wait_seconds_count"] + 5
    assert after["hold_seconds_count"] == before["hold_seconds_count"] + 5
    assert all(after[name] >= before[name] + 5 for name in before)


def test_what_lives_is_shown_and_what_ends_by_time_is_counted():
    with WatchedCell(nodes=1) as cell:
        cell.wait_leader()
        held = cell.lockctl("-o", "json", "acquire", "shown", "--ttl", "1m")
        assert cell.value(1, "locks") == cell.value(1, "holds") == cell.value(1, "leases") == 1
        assert cell.value(1, "rpc_errors_total", code="wouldBlock") == 0
        assert cell.lockctl("run", "-n", "shown", "--", "true").returncode == 1
        assert cell.value(1, "rpc_errors_total", code="wouldBlock") == 1
        assert cell.lockctl("lease", "renew", json.loads(held.stdout)["lease"]).returncode == 0
        assert cell.value(1, "lease_renewals_total") == 1
        assert cell.value(1, "lease_expirations_total") == 0
        assert cell.lockctl("lease", "open", "--ttl", "3s").returncode == 0
        wait_for(lambda: cell.value(1, "lease_expirations_total") == 1, "it ends")
        assert cell.value(1, "leases") == 1


def test_who_waits_and_watches_and_what_is_kept_is_shown():
    with WatchedCell(nodes=1) as cell, Shell(cell.endpoints) as shell:
        cell.wait_leader()
        assert cell.value(1, "leader_changes_total") == cell.value(1, "is_voter") == 1
        events, connections = cell.value(1, "history_events"), cell.value(1, "connections")
        assert shell.code("acquire", "busy", "--ttl", "1m") == 0
        shell.start("watch", "busy")
        shell.start("run", "busy", "--", "true")
        wait_for(lambda: cell.value(1, "watchers") == cell.value(1, "waiters") == 1, "both wait")
        assert cell.value(1, "connections") == connections + 2
        wait_for(lambda: cell.value(1, "history_events") > events, "it is recorded")
        for file in ("log", "state"):
            size = cell.nodes[1].data_dir.joinpath(f"{file}.db").stat().st_size
            assert cell.value(1, "db_bytes", db=file) >= size > 0
        status = shell.object("status")["nodes"][0]
        assert int(status["applied"]) <= cell.value(1, "applied_slot") <= \
            cell.value(1, "chosen_slot")
        assert cell.value(1, "disk_free_bytes") > 0 == cell.value(1, "disk_space_low")
        assert cell.value(1, "disk_space_short") == 0


# -- health ----------------------------------------------------------------------------------------


def test_the_cell_the_oldest_wait_and_the_last_backup_are_shown(tmp_path):
    with WatchedCell(nodes=1) as cell, Shell(cell.endpoints) as shell:
        cell.wait_leader()
        assert cell.value(1, "cell_info", cell=cell.status()["cell"]) == 1
        assert cell.value(1, "rejected_total", limit="waitersPerLock") == 0
        assert cell.value(1, "oldest_wait_seconds") == 0
        assert shell.code("acquire", "--ttl", "5m", "x") == 0
        shell.start("acquire", "x")
        wait_for(lambda: 0.5 < cell.value(1, "oldest_wait_seconds") < 60, "the wait grows older")

        assert shell.code("snapshot", "save", "/dev/full") != 0  # fails after the last piece
        assert cell.value(1, "last_backup_age_seconds") == float("inf")
        assert shell.code("snapshot", "save", tmp_path / "backup") == 0
        assert cell.value(1, "last_backup_age_seconds") < 60


def test_a_node_answers_while_its_file_system_does_not(tmp_path):
    delay_ms = tmp_path / "delay"
    with WatchedCell(nodes=1, start=False) as cell:
        cell.nodes[1].env = {**preloading("tests/harness/libslow_disk.so"),
                             "SLOW_STATVFS": str(delay_ms)}
        cell.start()
        cell.wait_leader()
        delay_ms.write_text("60000")
        try:
            for _ in range(5):  # meanwhile the disk watch begins to hang
                time.sleep(0.1)
                assert cell.value(1, "disk_size_bytes") >= cell.value(1, "disk_free_bytes") > 0
        finally:
            delay_ms.unlink()


def test_a_node_is_ready_as_long_as_a_majority_is_up():
    with WatchedCell(nodes=3, start=False) as cell:
        cell.start(1)
        cell.wait_logged(1, "serving HTTP")
        assert cell.ask(1, "/livez") == (200, "ok\n")
        status, why = cell.ask(1, "/readyz")
        assert status == 503 and "isn't founded yet: waiting for" in why

        cell.start(2, 3)
        cell.wait_leader()
        for i in cell.nodes:
            wait_for(lambda node=i: cell.ask(node, "/readyz") == (200, "ok\n"), f"{i} is ready")
        assert "leader: ok\n" in cell.ask(1, "/readyz?verbose")[1]

        cell.kill(2)
        cell.kill(3)
        wait_for(lambda: cell.ask(1, "/readyz")[0] == 503, "it notices")
        assert cell.ask(1, "/readyz")[1].startswith("node 1 reaches no leader")
        assert "disk: ok\n" in cell.ask(1, "/readyz?verbose")[1]
        assert cell.value(1, "has_leader") == cell.value(1, "is_leader") == 0
        assert cell.ask(1, "/livez")[0] == 200
        cell.start(2)
        wait_for(lambda: cell.ask(1, "/readyz")[0] == 200, "a majority is back")


@pytest.mark.needs("loop devices")
def test_a_disk_that_stalls_is_shown(tmp_path):
    with contextlib.ExitStack() as stack:
        disk = stack.enter_context(faults.disk_of_its_own(tmp_path / "1"))
        cell = stack.enter_context(WatchedCell(nodes=1, directory=tmp_path))
        shell = stack.enter_context(Shell(cell.endpoints))
        cell.wait_leader()
        assert cell.value(1, "disk_stalled") == 0 and cell.ask(1, "/readyz")[0] == 200
        with faults.frozen(disk):
            waiting = shell.start("--timeout", "1m", "lease", "open", "--ttl", "1m")
            wait_for(lambda: cell.value(1, "disk_stalled") == 1, "it notices")
            status, why = cell.ask(1, "/readyz")
            assert status == 503 and "a write to the disk takes too long" in why
        assert waiting.wait(60) == 0
        wait_for(lambda: cell.ask(1, "/readyz")[0] == 200, "the disk goes on")
        assert cell.value(1, "disk_stalled") == 0
        assert cell.value(1, "disk_space_low") == 0  # it is small, but empty


# -- what else comes to a port ---------------------------------------------------------------------


def connect(cell, i):
    host, port = cell.http_address(i).split(":")
    return socket.create_connection((host, int(port)), timeout=20)


def exchange(cell, i, request):
    """What comes back for these bytes, until the node hangs up."""
    with connect(cell, i) as client:
        answer = b""
        try:
            client.sendall(request)
            client.shutdown(socket.SHUT_WR)
        except OSError:
            pass  # it had read enough, and hung up
        while True:
            try:
                part = client.recv(65536)
            except ConnectionResetError:
                return answer
            if not part:
                return answer
            answer += part


def test_other_paths_and_methods_are_refused_in_words(watched):
    status, why = watched.ask(1, "/")
    assert status == 404 and "/metrics, /livez and /readyz" in why
    for method in ("POST", "DELETE", "OPTIONS", "BREW"):
        assert watched.ask(1, "/metrics", method=method)[0] == 405, method
    assert watched.ask(1, "/metrics", method="HEAD") == (200, "")


def test_nonsense_is_refused_and_disturbs_nobody(watched):
    """In a number, or without a word where nobody could make anything of one."""
    for request, status in [
            (b"\0\1\2\3\r\n\r\n", b""), (b"GET\r\n\r\n", b""),
            (b"GET /metrics HTTP/9.9\r\n\r\n", b"505"),
            (b"GET /" + b"x" * 100_000 + b" HTTP/1.1\r\nHost: x\r\n\r\n", b"414"),
            (b"GET / HTTP/1.1\r\nHost: x\r\nX: " + b"y" * 100_000 + b"\r\n\r\n", b"431"),
            (b"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 9999999999\r\n\r\n", b"405"),
            (b"GET / HTTP/1.1\r\nHost: x\r\nContent-Length: 4\r\n\r\nbody", b""),
            (b"GET / HTTP/1.1\r\nHost: x\r\nContent-Length: -4\r\n\r\n", b"400"),
    ]:
        answer = exchange(watched, 1, request)
        assert answer.split()[1:2] == status.split(), (request[:40], answer[:80])
    assert watched.ask(1, "/livez")[0] == 200


def test_silent_and_many_connections_neither_stay_nor_disturb(watched, measured):
    """Those who say nothing, or half a request, are hung up on; meanwhile locks go on."""
    leader = watched.wait_leader()
    crowd = []
    try:
        for i in range(200):
            client = connect(watched, leader)
            client.sendall([b"", b"GET /metr", b"GET /metrics HTTP/1.1\r\nHost:"][i % 3])
            crowd.append(client)
        began = time.monotonic()
        bench(watched)
        assert watched.lockctl("run", "in/spite", "--", "true").returncode == 0
        wait_for(lambda: answers(watched, leader), "the silent ones are hung up on", timeout=30)
        measured(f"answered again after {time.monotonic() - began:.1f} s")
        for client in crowd:
            client.settimeout(60)
            with contextlib.suppress(ConnectionResetError):
                while client.recv(4096):  # what some are told
                    pass
    finally:
        for client in crowd:
            client.close()


def test_a_probe_gets_through_a_crowd_and_after_it_has_left_together(watched):
    for _ in range(3):
        with contextlib.ExitStack() as crowd:
            for _ in range(300):  # more than the HTTP library is allowed to keep
                crowd.enter_context(connect(watched, 1))
            assert watched.ask(1, "/livez")[0] == 200
        assert watched.ask(1, "/livez")[0] == 200


def answers(cell, i):
    try:
        return cell.ask(i, "/livez", timeout=10)[0] == 200
    except (OSError, http.client.HTTPException):
        return False


def test_a_port_in_use_is_an_error_that_names_it():
    with WatchedCell(nodes=1) as first:
        first.wait_leader()
        taken = first.http_address(1)
        with Cell(nodes=1, args=["--http", taken]) as second:
            assert second.wait_exit(1) == IO_ERROR
            assert second.nodes[1].logged(taken)
        assert first.ask(1, "/livez")[0] == 200


def test_without_the_flag_nothing_is_served():
    with Cell(nodes=1) as cell:
        cell.wait_leader()
        assert not cell.nodes[1].logged("serving HTTP")


def test_the_gauges_of_the_limits_follow_keys_and_policies():
    with WatchedCell(nodes=1) as cell:
        for words, key_bytes, policies in [
                ("key put name value", 9, 0), ("key put name v", 5, 0), ("key del name", 0, 0),
                ("drain a/ --reason r", 0, 1), ("quota set --prefix b/ --locks 1 --reason r", 0, 2),
                ("drain --end a/", 0, 1)]:
            assert cell.lockctl(*words.split()).returncode == 0
            assert (cell.value(1, "key_bytes"), cell.value(1, "policies")) == (key_bytes, policies)
