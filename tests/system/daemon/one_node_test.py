"""Finding the cell, and reaching it through one node."""

import json
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest

import network
from cell import binary, wait_for
from secured import Ca, SecuredCell, flags, holdfast, lockctl


@pytest.fixture(name="cell", scope="module")
def fixture_cell(tmp_path_factory):
    ca = Ca(tmp_path_factory.mktemp("ca"))
    # It refuses plain TCP, so a client of a unix socket has no other way to the leader.
    with SecuredCell(ca) as cell:
        cell.ca = ca
        yield cell


def test_a_followers_socket_gives_the_same_name_at_the_leader(cell):
    with holdfast.connect(cell.socket(cell.follower())) as local, local.session() as session:
        assert session.lock("a").try_acquire()
        me = local.whoami()  # by now the leader answers
    with holdfast.connect(cell.socket(cell.wait_leader())) as at_leader:
        assert me == at_leader.whoami() and me.via == "unix" and me.local_admin


def test_operators_need_only_one_node(cell, tmp_path):
    socket = cell.socket(cell.follower())
    status = json.loads(lockctl("-o", "json", "--endpoints", socket, "status").stdout)
    assert sorted(node["role"] for node in status["nodes"]) == ["follower", "follower", "leader"]
    for verb in ["check"], ["snapshot", "save", tmp_path / "backup"]:
        done = lockctl("--endpoints", socket, "--timeout", "30s", *verb)
        assert done.returncode == 0, done.stderr
    cell.change("--timeout", "30s", "leader", "transfer", endpoints=socket)


def test_holds_and_waits_outlast_a_failover_behind_the_node(cell):
    leader = cell.wait_leader()
    socket = cell.socket(cell.follower())
    with holdfast.connect(socket, timeout=30) as local, local.session(ttl=30) as session:
        grant = session.lock("b").acquire()
        with subprocess.Popen([binary("bindings/cli/lockctl"), "--endpoints", socket, "run",
                               "--ttl", "30s", "b", "--", "true"]) as waiter:
            wait_for(lambda: local.describe("b").waiters, "the other one waits")
            cell.kill(leader)
            session.renew()
            assert local.verify("b", grant.token)
            grant.release()
            assert waiter.wait(30) == 0
    cell.start(leader)
    cell.wait_caught_up()


def test_a_lease_drops_with_the_connection_to_the_node_in_between(cell):
    program = ("import holdfast, sys, time\n"
               "s = holdfast.connect(sys.argv[1]).session(ttl=600, drop_on_disconnect=True)\n"
               "grant = s.lock('c').acquire(); s.renew(); print(flush=True); time.sleep(600)")
    with subprocess.Popen([sys.executable, "-B", "-c", program, cell.socket(cell.follower())],
                          cwd=binary("bindings/python"), stdout=subprocess.PIPE) as holder:
        try:
            assert holder.stdout.readline()
        finally:
            holder.kill()
    assert cell.lockctl("run", "-w", "20s", "c", "--", "true").returncode == 0


@pytest.mark.needs("ss")
def test_the_node_in_between_stops_cleanly_while_a_call_waits_in_it(tmp_path):
    """The call to the frozen node keeps the client's connection to the leader until the end."""
    with SecuredCell(Ca(tmp_path)) as cell, ThreadPoolExecutor() as pool:
        leader = cell.wait_leader()
        relay, frozen = (node for node in cell.nodes.values() if node.id != leader)

        def connections():
            listed = subprocess.check_output(["ss", "-Htnp", "dst", frozen.address], text=True)
            return listed.count(f"pid={relay.process.pid},")

        with holdfast.connect(cell.socket(relay.id), timeout=30) as local:
            local.put("k", "v")
            cell.wait_caught_up()
            cell.pause(frozen.id)
            before, asked = connections(), pool.submit(local.status)
            wait_for(lambda: connections() > before or asked.done(), "the frozen node is dialled")
            assert cell.stop(relay.id) == 0
        assert not relay.errors()


@pytest.mark.needs("networks")
@pytest.mark.parametrize("mode", ["off", "required"])
def test_a_firewall_may_let_only_one_follower_through(tmp_path, mode):
    ca = Ca(tmp_path / "ca")
    with (network.Network(1, 2, 3, "client") as net,
          SecuredCell(ca, mode, files=ca.node(*map(net.address, (1, 2, 3))), network=net) as cell):
        leader, reached = cell.wait_leader(), cell.follower()
        net.isolate("client", *(i for i in cell.nodes if i != reached))

        def through(*args):
            done = cell.lockctl("-o", "json", "--timeout", "20s", *args,
                                endpoints=cell.nodes[reached].address)
            assert done.returncode == 0, done.stderr
            return json.loads(done.stdout)
        held = through("acquire", "--ttl", "60s", "a")
        cell.kill(leader)
        through("lease", "renew", held["lease"])
        assert through("verify", "a", held["token"])["valid"]


# -- where the cell is -----------------------------------------------------------------------------

def write_client_file(directory, text):
    """Returns the environment in which it counts."""
    (directory / "holdfast").mkdir(exist_ok=True)
    (directory / "holdfast/client.toml").write_text(text)
    return {"XDG_CONFIG_HOME": str(directory), "HOLDFAST_ENDPOINTS": ""}


def test_a_file_says_where_the_cell_is_and_who_one_is(cell, tmp_path, monkeypatch):
    cell.ca.client("alice")
    (tmp_path / "certs").symlink_to(cell.ca.directory)
    env = write_client_file(tmp_path, f"""
        endpoints = {json.dumps(cell.endpoints.split(","))}
        cacert = "{cell.ca.file}"
        cert = "../certs/alice.crt"
        key = "../certs/alice.key"
        """)
    done = lockctl("status", "-v", env=env)
    assert done.returncode == 0 and f"come from {tmp_path}/holdfast/client.toml" in done.stderr
    for name, value in env.items():
        monkeypatch.setenv(name, value)
    with holdfast.connect() as found:
        assert found.whoami().name == "alice"
    assert lockctl(*flags(cell.admin), "whoami").stdout.startswith("admin")
    # The file's certificate is for the file's cell.
    done = lockctl("status", "-v", env={"HOLDFAST_ENDPOINTS": cell.endpoints})
    assert done.returncode == 77 and "come from HOLDFAST_ENDPOINTS" in done.stderr


@pytest.mark.parametrize("text, words", [
    ('endpoint = "a:1"', "client.toml:1: unknown key 'endpoint': did you mean 'endpoints'?"),
    ("\nendpoints = []", "client.toml:2: endpoints: write"), ("endpoints = [", "not valid TOML"),
    ('endpoints = ["a", 1]', "endpoints: write"), ('endpoints = "https://a"', "the cell's CA"),
    ('endpoints = ["a", "Cell"]', "cell:ID"), ('endpoints = "a cell 3ec47da2"', "cell:ID"),
    ('endpoints = "http://a"\ncacert = "ca.crt"', "write https://"),
    ('endpoints = ["no:port"]', "endpoints:"), ("cacert = 1", 'write cacert = "FILE"')])
def test_a_bad_file_is_an_error_and_no_reason_to_use_the_local_cell(cell, tmp_path, text, words):
    env = write_client_file(tmp_path, text)
    done = lockctl("ls", env=env)
    assert done.returncode == 78 and words in done.stderr
    assert lockctl("--endpoints", cell.socket(1), "whoami", env=env).returncode == 0


@pytest.mark.needs(*(["mounts"] if os.geteuid() == 0 else []))
def test_local_means_this_machines_socket(cell, tmp_path):
    env = write_client_file(tmp_path, "not TOML") | {"XDG_RUNTIME_DIR": str(tmp_path)}
    (tmp_path / "holdfast/holdfast.sock").symlink_to(cell.socket(1).removeprefix("unix:"))
    # Root looks in /run, so it gets one of its own.
    own_run = ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /run && exec "$@"', tmp_path]
    done = subprocess.run(
        [*(own_run if os.geteuid() == 0 else []), binary("bindings/cli/lockctl"), "--local",
         "whoami"], env={**os.environ, **env, "HOLDFAST_ENDPOINTS": cell.endpoints},
        capture_output=True, text=True, timeout=60, check=False)
    assert done.stdout.startswith("unix:"), done.stderr
