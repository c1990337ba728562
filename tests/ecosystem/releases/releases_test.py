"""This build beside the released commits, built from git: mixed cells, the way back, old clients.

Releases before the previous one need ./dev test --long releases_test.py
"""

import concurrent.futures
import json
import os
import re
import subprocess

import pytest

from cell import ROOT, Cell, binary, wait_for
from http_api import Api, acquiring
from load import Load
from network import Network
from packet_delay import round_trip
from released import LEVELS, PREVIOUS, build_of
from slow_disks import FOR_EVER, cell_with_disks, set_sync_ms
from upgrades import install, levels

NEWER = "daemon/holdfastd"
FIRST_HTTP_LEVEL = 5

PROGRAM = """
import sys, holdfast
cell = holdfast.connect(sys.argv[1])
with cell.session(ttl=30) as session, session.lock("python") as grant:
    with session.semaphore("pool", capacity=2):
        print(grant.token, len(cell.describe("python").holders))
"""


@pytest.fixture(name="commit", params=LEVELS)
def released_commit(request):
    return request.param


@pytest.fixture(name="release")
def released_build(commit):
    """The commit's build directory."""
    if commit == PREVIOUS:
        return build_of(PREVIOUS)
    folder = ROOT / f"build/releases/{commit}-quick"
    if not os.environ.get("HOLDFAST_LONG"):
        pytest.skip("only with ./dev test --long")
    if not (folder / "built").exists():
        pytest.skip("this release needs the git history, and Cap'n Proto 0.9")
    return folder / "build"


def newest_level():
    table = (ROOT / "docs/compatibility.md").read_text(encoding="utf-8")
    return max(map(int, re.findall(r"^\| (\d+) \|", table, re.MULTILINE)))


def output(*command, **env):
    # Meson's library path would give each release's clients the library of this build.
    done = subprocess.run(command, env={**os.environ, "LD_LIBRARY_PATH": "", **env},
                          capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def use_clients(build, cell):
    """That build's lockctl and Python package take locks, write keys and read the history."""
    lockctl = [build / "bindings/cli/lockctl", "--endpoints", cell.endpoints, "--timeout", "60s"]
    token = output(*lockctl, "run", "shell", "--", "printenv", "HOLDFAST_TOKEN").strip()
    output(*lockctl, "key", "put", "last", token)
    assert output(*lockctl, "key", "get", "last").strip() == token
    assert f'"{token}"' in output(*lockctl, "-o", "json", "history", "shell")
    assert len(json.loads(output(*lockctl, "-o", "json", "status"))["nodes"]) == 3
    later, holders = output("/usr/bin/python3", "-B", "-c", PROGRAM, cell.endpoints,
                            PYTHONPATH=str(build / "bindings/python")).split()
    assert int(later) > int(token) and holders == "1"


def test_up_and_back_under_load_with_each_version_as_the_leader(commit, release):
    this = binary(NEWER).parents[1]
    with Cell(start=False) as cell:
        for node in cell.nodes.values():
            node.program = release / NEWER
        cell.start()
        cell.wait_leader()
        level = LEVELS[commit]
        with Load(cell) as load:
            use_clients(this, cell)  # all nodes are old
            for program in NEWER, release / NEWER:
                for i in (1, 2, 3):
                    install(cell, i, program)
                    for leader in (1, 3):
                        cell.change("leader", "transfer", leader)
                        load.wait_grants(20)
                        use_clients(release, cell)
                        use_clients(this, cell)
                assert levels(cell)[0] == level
            load.finish()
        cell.wait_caught_up()
        assert cell.lockctl("check").returncode == 0


def test_a_leader_of_the_previous_release_refuses_a_change_that_needs_a_hung_disk():
    with cell_with_disks(3, "--election", "2s") as (cell, _, _):
        install(cell, 1, build_of(PREVIOUS) / NEWER)
        cell.change("leader", "transfer", 1)
        cell.wait_recorded()
        set_sync_ms(cell, [2], FOR_EVER)
        wait_for(lambda: "disk_stalled" in cell.lockctl("-o", "json", "status").stdout,
                 "node 2 reports its disk", 60, 0.5)
        cell.kill(3)  # the quorum check before the change now needs a new response from node 2
        done = cell.lockctl("-o", "json", "member", "remove", 3, timeout=60)
        error = json.loads(done.stderr)["error"]
        assert error["code"] == "conflict" and "stalled disk" in error["message"]


def test_waits_are_listed_under_an_older_leader(release):
    with Cell(start=False) as cell:
        for node in cell.nodes.values():
            node.program = release / NEWER
        cell.start()
        cell.wait_leader()
        lockctl = [binary("bindings/cli/lockctl"), "--endpoints", cell.endpoints, "-o", "json"]
        for name in "idle", "wanted":
            output(*lockctl, "acquire", name, "--ttl", "10m")
        with subprocess.Popen([*lockctl, "acquire", "wanted"]) as waiter:
            try:
                shown = wait_for(lambda: output(*lockctl, "waits"), "the wait is listed")
            finally:
                waiter.terminate()
        assert json.loads(shown)["name"] == "wanted"


def test_old_clients_use_a_new_cell_and_back_it_up(release, cell, tmp_path):
    cell.wait_leader()
    wait_for(lambda: levels(cell)[0] == newest_level(), "the cell is at the newest level")
    use_clients(release, cell)
    use_clients(binary(NEWER).parents[1], cell)  # they write what only this level has
    backup = tmp_path / "backup"
    output(release / "bindings/cli/lockctl", "--endpoints", cell.endpoints, "--timeout", "60s",
           "snapshot", "save", backup)
    for build in release, binary(NEWER).parents[1]:
        lockctl = build / "bindings/cli/lockctl"
        output(lockctl, "snapshot", "inspect", backup)
        with Cell(nodes=1, start=False) as restored:
            node = restored.nodes[1]
            output(lockctl, "snapshot", "restore", backup, "--data-dir", node.data_dir,
                   "--cluster", restored.founders)
            node.program = build / NEWER
            restored.start()
            restored.wait_leader()
            last = restored.lockctl("--timeout", "20s", "key", "get", "last").stdout
            assert last == cell.lockctl("key", "get", "last").stdout != ""


def test_an_upgraded_cell_keeps_its_holds_and_refuses_the_old_daemon(commit, release):
    with Cell(start=False) as cell:
        for node in cell.nodes.values():
            node.program = release / NEWER
        cell.start()
        cell.wait_leader()
        held = json.loads(output(release / "bindings/cli/lockctl", "--endpoints", cell.endpoints,
                                 "-o", "json", "acquire", "kept", "--capacity", "2", "--ttl", "1h"))
        for i in (1, 2, 3):
            install(cell, i, NEWER)
        wait_for(lambda: cell.lockctl("member", "upgrade").returncode == 0, "the upgrade ends", 60)
        assert cell.lockctl("verify", "kept", held["token"]).returncode == 0
        cell.wait_recorded()
        cell.stop(2)
        cell.nodes[2].program = release / NEWER
        cell.start(2)
        if LEVELS[commit] < newest_level():  # else the old daemon may go on
            assert cell.wait_exit(2) != 0
            cell.nodes[2].program = NEWER
            cell.start(2)
        cell.wait_caught_up()
        assert cell.lockctl("check").returncode == 0


@pytest.mark.parametrize("leader", [1, 2], ids=["older", "newer"])
def test_http_sessions_work_through_a_follower_of_the_other_release(commit, release, leader):
    if LEVELS[commit] < FIRST_HTTP_LEVEL:
        pytest.skip("this release has no HTTP API")
    with Cell(start=False, args=["--election", "3s"]) as cell:
        cell.nodes[1].program = release / NEWER
        cell.start()
        if cell.wait_leader(timeout=60) != leader:
            cell.change("leader", "transfer", leader)
        api = Api(cell.nodes[3 - leader].address, is_checked=False)
        holder, waiter, closed = api.open(), api.open(), api.open()
        closed.close().ok()
        token = holder.hold("a")
        assert holder.holds() == {"a": token}
        assert holder.post("txn", then=[["put", "k", "v"]]).ok()["succeeded"]
        assert closed.post("txn", then=[["put", "k", "w"]]).status == 410
        waiter.queue("a")
        assert waiter.post("cancel").ok()["holds"] == []
        if leader == 1 or commit == PREVIOUS:  # the first HTTP APIs have no batches
            results = api.batch(acquiring(waiter, "a"), acquiring(closed, "b"),
                                acquiring(api.open(), "b"), acquiring(api.open(), "a", wait=False))
            assert [each.status for each in results] == [423, 410, 200, 409]
            waiter.post("cancel").ok()  # or wait_waiters() below would count this acquire
        with concurrent.futures.ThreadPoolExecutor() as pool:
            waiting = pool.submit(waiter.hold, "a")
            api.wait_waiters("a")
            assert holder.post("release", lock="a", token=token).ok()["holds"] == []
            assert int(waiting.result()) > int(token)


def test_a_follower_forwards_to_a_leader_that_is_upgraded_and_then_downgraded():
    older = build_of(PREVIOUS) / NEWER
    with Cell(args=["--election", "3s"]) as cell:
        cell.wait_leader(timeout=60)
        api = Api(cell.nodes[2].address, is_checked=False)
        session = api.open()
        # Their list is truncated, so the follower or the leader must add each new grant to it.
        for first in range(0, 2048, 64):
            session.acquire(*(f"{i:0512}" for i in range(first, first + 64))).ok()
        for step, program in enumerate([older, NEWER, older]):
            install(cell, 1, program)
            cell.change("leader", "transfer", 1)
            result = session.acquire(f"new/{step}").ok()
            assert result["holdCount"] == 2049 + step > len(result["holds"])
            assert result["holds"][-1] == result["granted"][0]


@pytest.mark.needs("networks", "TUN devices")
def test_a_follower_completes_changes_at_a_distant_leader_of_the_previous_release():
    """The node's timeout of 3 s allows the two round trips that each change needs, but not four."""
    with Network(1, 2, 3, "client") as network, Cell(
            start=False, network=network, args=["--election", "10s"]) as cell:
        cell.nodes[1].program = build_of(PREVIOUS) / NEWER
        cell.start()
        if cell.wait_leader(timeout=60) != 1:
            cell.change("leader", "transfer", 1)
        with network.inside("client"):
            api = Api(cell.nodes[2].address, is_checked=False)
            holder, other = api.open(), api.open()
            token = holder.hold("a")
            with round_trip(network, 0.8, 1, [2, 3]):
                holder.post("release", lock="a", token=token).ok()
                other.acquire("a", wait=False).ok()
