"""Patroni on Holdfast: the store alone, and two PostgreSQL servers while a client writes."""

import contextlib
import glob
import importlib.util
import json
import os
import pathlib
import pwd
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time

import pytest

import holdfast
import network
from cell import UNPACKED, Cell, binary, wait_for
from holdfast.testing import LocalCell

sys.path.append(str(UNPACKED))
dcs = pytest.importorskip("patroni.dcs", reason="needs Debian's patroni")
psutil = pytest.importorskip("psutil", reason="needs Debian's patroni")
psycopg2 = pytest.importorskip("psycopg2", reason="needs Debian's patroni")

from holdfast.patroni import Holdfast, HoldfastError  # noqa: E402

PACKAGE = binary("bindings/python/holdfast/__init__.py").parents[1]
LONG = 120  # seconds that no test waits out
SERVERS = sorted(glob.glob("/usr/lib/postgresql/*/bin/postgres"))
TAKES_MPP = importlib.util.find_spec("patroni.postgresql.mpp") is not None  # since 3.3
with_servers = pytest.mark.skipif(not SERVERS, reason="needs Debian's postgresql")


# -- the store alone -------------------------------------------------------------------------------


def store(local, scope, member, **more):
    config = {"hosts": local.endpoints, "scope": scope, "name": member, "ttl": 600,
              "retry_timeout": LONG, "patronictl": True, **more}
    if not TAKES_MPP:
        return Holdfast(config)
    from patroni.postgresql.mpp import get_mpp
    citus = {"citus": {"group": more["group"], "database": "db"}} if "group" in more else {}
    return Holdfast(config, get_mpp(citus))


def test_one_member_leads_and_keeps_its_key_through_new_settings_and_a_restart(local, name):
    one, two = store(local, name, "one"), store(local, name, "two")
    assert one.initialize(sysid="42") and not two.initialize()
    assert one.touch_member({"role": "primary"}) and one.attempt_to_acquire_leader()
    assert not two.attempt_to_acquire_leader() and not two.take_leader()
    assert not two._update_leader() and not two._delete_leader()
    leases = [two.get_cluster().leader.session]

    one.reload_config({"loop_wait": 1, "ttl": 500, "retry_timeout": LONG + 1})
    assert one._update_leader()
    cluster = two.get_cluster()
    assert (cluster.initialize, cluster.leader.data) == ("42", {"role": "primary"})
    leases.append(cluster.leader.session)

    restarted = store(local, name, "one")
    assert restarted._update_leader()
    leases.append(two.get_cluster().leader.session)
    assert len(set(leases)) == 3
    local.expire(leases[-1])
    assert not restarted._update_leader() and two.attempt_to_acquire_leader()
    assert two._delete_leader() and two.get_cluster().leader is None


@pytest.mark.parametrize("before", [None, "one"], ids=["free", "its own of before"])
def test_a_member_does_not_overwrite_a_leader_that_came_after_its_look(local, name, before):
    one, two = store(local, name, "one"), store(local, name, "two")
    put = one._put
    if before:
        assert put(one.leader_path, before)

    def too_late(*args):
        assert two._delete(two.leader_path) and two.attempt_to_acquire_leader()
        return put(*args)

    one._put = too_late
    assert not one.attempt_to_acquire_leader()
    assert two.get_cluster().leader.name == "two"


@pytest.mark.parametrize("drops", [False, True], ids=["plain", "drop_on_disconnect"])
def test_the_leaders_key_ends_when_patronis_loop_hangs(local, tmp_path, name, drops):
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE, cwd=tmp_path) as postgres:
        (tmp_path / "postmaster.pid").write_text(f"{postgres.pid}\n")
        one = store(local, name, "one", ttl=3, patronictl=not drops, drop_on_disconnect=drops,
                    data_dir=str(tmp_path))
        two = store(local, name, "two")
        wait_for(one.attempt_to_acquire_leader, "it leads", LONG)
        wait_for(two.attempt_to_acquire_leader, "the other one takes over", LONG, 0.1)
        if drops:
            assert postgres.wait(LONG) == -signal.SIGQUIT
        assert not one._update_leader()


def test_the_keys_outlast_patronis_exit(local, name):
    program = f"""
import sys, types
sys.path[:] = {sys.path!r}
import patroni_test
one = patroni_test.store(types.SimpleNamespace(endpoints={local.endpoints!r}), {name!r}, "one")
assert one.touch_member({{}}) and one.attempt_to_acquire_leader()
"""
    subprocess.run([sys.executable, "-B", "-c", program], timeout=LONG, check=True)
    two = store(local, name, "two")
    assert [member.name for member in two.get_cluster().members] == ["one"]
    assert not two.attempt_to_acquire_leader()


def test_each_update_of_a_member_renews_its_lease(local, name):
    one = store(local, name, "one")
    assert one.touch_member({}) and one.attempt_to_acquire_leader()
    for update in (lambda: one.touch_member({}), one._update_leader):
        before = one._session.deadline
        assert update() and one._session.deadline > before


def test_a_data_dir_that_is_not_postgresqls_is_refused(local, tmp_path, monkeypatch, name):
    section = {"drop_on_disconnect": True, "data_dir": str(tmp_path)}
    with pytest.raises(dcs.PatroniFatalException, match="has no PostgreSQL"):
        store(local, name, "one", patronictl=False, **section).attempt_to_acquire_leader()
    # In place of the link in Patroni's folder: for 3.0.2, and for 4.
    monkeypatch.setitem(sys.modules, "patroni.dcs.holdfast", holdfast.patroni)
    monkeypatch.setattr(dcs, "dcs_modules", lambda: ["patroni.dcs.holdfast"], raising=False)
    monkeypatch.setattr(dcs, "iter_dcs_classes", lambda config: [("holdfast", Holdfast)],
                        raising=False)
    with pytest.raises(dcs.PatroniFatalException, match="postgresql.data_dir is /elsewhere"):
        dcs.get_dcs({"scope": name, "name": "one", "postgresql": {"data_dir": "/elsewhere"},
                     "holdfast": {"hosts": local.endpoints, **section}})


def test_the_section_names_the_files_for_tls(local, monkeypatch, name):
    given = []
    monkeypatch.setattr(holdfast, "connect", lambda hosts, timeout, tls: given.append(tls))
    store(local, name, "one", cacert="ca.crt", cert="a.crt", key="a.key").set_retry_timeout(7)
    assert given == [holdfast.TLS("ca.crt", "a.crt", "a.key")] * 2


def test_writes_with_a_version_fail_after_anothers_write(local, name):
    one = store(local, name, "one")
    assert one.set_config_value('{"ttl": 30}') and one.set_sync_state_value('{"leader": "one"}')
    assert one.manual_failover("one", "two") and one.set_history_value("[[1, 2, 3]]")
    one.write_leader_optime(77)
    one.write_failsafe({"one": "url"})
    seen = one.get_cluster()
    assert (seen.config.data, seen.sync.leader, seen.failover.candidate, seen.history.lines) == (
        {"ttl": 30}, "one", "two", [[1, 2, 3]])
    assert getattr(seen, "status", seen).last_lsn == 77 and seen.failsafe == {"one": "url"}
    for write, version in ((one.set_config_value, seen.config[0]),
                           (one.set_sync_state_value, seen.sync[0]),
                           (one.set_failover_value, seen.failover[0])):
        assert write("{}", version) and write("{}", version) is False
    assert not one.delete_sync_state(seen.sync[0]) and one.delete_sync_state()
    assert one.initialize() and one.cancel_initialization() and one.initialize()
    assert one.delete_cluster() and one.get_cluster().config is None


def test_a_citus_coordinator_sees_its_workers(local, name):
    worker, coordinator = store(local, name, "w", group=1), store(local, name, "c", group=0)
    assert worker.attempt_to_acquire_leader() and coordinator.attempt_to_acquire_leader()
    cluster = coordinator.get_cluster()
    assert (cluster.leader.name, cluster.workers[1].leader.name) == ("c", "w")


def test_a_replica_is_woken_when_the_leader_changes(local, name):
    replica, leader = store(local, name, "two", patronictl=False), store(local, name, "one")
    wait_for(lambda: leader.take_leader() and leader._delete_leader() and replica.watch(None, 0.1),
             "the replica is woken", LONG)


def test_a_replica_is_woken_by_a_restore_and_by_later_changes(name):
    with Cell(nodes=1) as cell:
        replica, leader = store(cell, name, "two", patronictl=False), store(cell, name, "one")
        wait_for(lambda: leader.set_config_value("{}") and replica.watch(None, 0.1),
                 "the replica watches", LONG)
        assert leader.attempt_to_acquire_leader()
        backup = cell.save_backup()
        cell.stop(1)
        replica.watch(None, 0)
        cell.restore(backup)
        assert replica.watch(None, LONG) and replica.get_cluster().leader is None
        assert replica.attempt_to_acquire_leader() and replica.watch(None, LONG)
        assert leader.get_cluster().leader.name == "two" and not leader._update_leader()


def test_without_the_cell_a_leader_gets_the_error_that_demotes_it(name):
    with LocalCell(1) as gone:
        one = store(gone, name, "one", retry_timeout=0.2)
        gone.kill(1)
        for call in (one.get_cluster, one._update_leader, one.attempt_to_acquire_leader):
            with pytest.raises(HoldfastError):
                call()
        assert not one.touch_member({}) and not one.set_config_value("{}")


@pytest.mark.parametrize("setting, said", [
    ({"drop_on_disconnect": True}, "needs holdfast.data_dir"),
    ({"drop_on_disconnect": "perhaps"}, "true or false"),
    ({"hosts": ""}, "holdfast.hosts"),
    ({"cacert": "/no/such/ca.crt"}, "/no/such/ca.crt"),
])
def test_wrong_settings_stop_patroni_with_what_is_right(local, setting, said):
    with pytest.raises(dcs.PatroniFatalException, match=said):
        store(local, "scope", "one", patronictl=False, **setting)


# -- with PostgreSQL -------------------------------------------------------------------------------


class Pair:
    """The members "a" and "b", each on a host of its own, and a client that writes to both."""

    def __init__(self, directory, hosts, cell, drops):
        self.directory, self.hosts, self.cell, self.drops = directory, hosts, cell, drops
        self.user = pwd.getpwnam("nobody")
        self.patronis = {}
        self.writes = {"a": [], "b": []}  # of the confirmed ones: when they began and ended
        self.done = threading.Event()
        self.writers = [threading.Thread(target=self.write_on, args=name) for name in "ab"]
        # The build tree may be closed to that user, and the machine's Patroni stays as it is.
        lib = directory / "lib"
        shutil.copytree(PACKAGE / "holdfast", lib / "holdfast",
                        ignore=shutil.ignore_patterns("*.p"))
        for library in (PACKAGE.parent / "cpp").glob("libholdfast.so.[0-9]"):
            shutil.copy(library, lib)
        shutil.copytree(pathlib.Path(dcs.__file__).parents[1], lib / "patroni")
        (lib / "patroni/dcs/holdfast.py").unlink(missing_ok=True)
        (lib / "patroni/dcs/holdfast.py").symlink_to(lib / "holdfast/patroni.py")
        subprocess.run(["chown", "-R", "nobody", directory], check=True)
        for writer in self.writers:
            writer.start()

    def config(self, name):
        address, data = self.hosts.address(name), str(self.directory / name)
        return {
            "scope": "pair", "name": name,
            "holdfast": {"hosts": self.cell.endpoints, "drop_on_disconnect": self.drops,
                         "data_dir": data},
            "restapi": {"listen": f"{address}:8008", "connect_address": f"{address}:8008"},
            "bootstrap": {"dcs": {"ttl": 8, "loop_wait": 1, "retry_timeout": 3},
                          "initdb": ["no-sync", {"auth": "trust"}, {"locale": "C"}],
                          "pg_hba": ["host all all all trust",
                                     "host replication all all trust"]},
            "postgresql": {
                "listen": f"{address}:{self.port(name)}", "data_dir": data,
                "connect_address": f"{address}:{self.port(name)}",
                "bin_dir": os.path.dirname(SERVERS[-1]), "pgpass": f"{data}.pgpass",
                "authentication": {"superuser": {"username": "admin"},
                                   "replication": {"username": "admin"}},
                "basebackup": ["no-sync", {"checkpoint": "fast"}],
                # A busy machine can cause a failover of its own; the old primary must come back.
                "remove_data_directory_on_diverged_timelines": True,
                "parameters": {"unix_socket_directories": str(self.directory), "fsync": "off",
                               "shared_buffers": "8MB"}},
        }

    @staticmethod
    def port(name):
        return 5500 + ord(name)

    def launch(self, name, module, *arguments):
        lib = str(self.directory / "lib")
        with open(self.directory / f"{name}.log", "a") as log:
            return subprocess.Popen(
                [*self.hosts.enter(name), "setpriv", f"--reuid={self.user.pw_uid}",
                 f"--regid={self.user.pw_gid}", "--clear-groups", "/usr/bin/python3", "-c", module,
                 *arguments],
                env={**os.environ, "PYTHONPATH": lib, "LD_LIBRARY_PATH": lib,
                     "HOME": str(self.directory)},
                cwd=self.directory, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def start(self, name):
        (self.directory / f"{name}.yml").write_text(json.dumps(self.config(name)))
        (self.directory / f"{name}.yml").chmod(0o644)
        self.patronis[name] = self.launch(name, "from patroni.__main__ import main; main()",
                                          f"{name}.yml")

    def patronictl(self, *arguments):
        self.launch("a", "from patroni.ctl import ctl; ctl()", "-c", "a.yml", *arguments).wait(LONG)

    def kill_patroni(self, name):
        self.patronis[name].kill()
        self.patronis[name].wait()

    def postmaster(self, name):
        """Its pid, if it runs."""
        with contextlib.suppress(OSError, IndexError):
            pid = int((self.directory / name / "postmaster.pid").read_text().split()[0])
            if os.path.samefile(f"/proc/{pid}/cwd", self.directory / name):
                return pid
        return None

    def kill_postgres(self, name):
        def gone():
            if pid := self.postmaster(name):
                with contextlib.suppress(ProcessLookupError):
                    os.kill(pid, signal.SIGQUIT)
            return not pid

        wait_for(gone, "PostgreSQL ends", LONG, 0.1)

    @contextlib.contextmanager
    def hanging_postgres(self, name):
        """All its processes stand still, as on a dead disk."""
        def signal_all(number):
            for process in (postmaster, *postmaster.children()):
                with contextlib.suppress(psutil.NoSuchProcess):
                    process.send_signal(number)

        postmaster = psutil.Process(self.postmaster(name))
        try:
            postmaster.suspend()  # first, so that it starts no more children
            signal_all(signal.SIGSTOP)
            yield
        finally:
            signal_all(signal.SIGCONT)

    def sql(self, name, query):
        """Its rows; None: the server is down, or refuses."""
        with contextlib.suppress(psycopg2.Error), contextlib.closing(psycopg2.connect(
                host=str(self.directory), port=self.port(name), user="admin", dbname="postgres",
                connect_timeout=LONG)) as connection:
            connection.autocommit = True
            cursor = connection.cursor()
            cursor.execute(query)
            return cursor.fetchall()
        return None

    def write_on(self, name):
        while not self.done.wait(0.1):
            began = time.monotonic_ns()
            if self.sql(name, "CREATE TABLE IF NOT EXISTS writes (began bigint); "
                              f"INSERT INTO writes VALUES ({began}) RETURNING began"):
                self.writes[name].append((began, time.monotonic_ns()))

    def settle(self):
        """Waits until one server streams the writes of the other. Returns primary and replica."""
        def roles():
            for primary, replica in ("ab", "ba"):
                mine = [began for began, _ in self.writes[primary] if began > since]
                if mine and self.sql(replica, f"SELECT 1 FROM writes WHERE began >= {mine[0]} "
                                              "AND pg_is_in_recovery()"):
                    return primary, replica

        since = time.monotonic_ns()
        return wait_for(roles, "a primary and its replica", LONG, 0.2)

    def check_takes_over(self, new, old, since):
        """`new` confirms writes, and `old` confirms none that began after the first of them."""
        def taken():
            return [ended for began, ended in self.writes[new] if began > since]

        wait_for(lambda: len(taken()) >= 10, f"{new} takes writes", LONG, 0.1)
        assert not [began for began, _ in self.writes[old] if began > taken()[0]]
        print(f"{new} took writes after {(taken()[0] - since) / 1e9:.1f} s")

    def close(self):
        self.done.set()
        for name in self.patronis:
            self.kill_patroni(name)
            self.kill_postgres(name)
            print(f"--- {name}\n{(self.directory / f'{name}.log').read_text()[-6000:]}")
        for writer in self.writers:
            writer.join()


@contextlib.contextmanager
def running_pair(drops):
    with (tempfile.TemporaryDirectory(ignore_cleanup_errors=True) as directory,
          network.Network(1, "client", "a", "b") as hosts, Cell(nodes=1, network=hosts) as cell,
          contextlib.closing(Pair(pathlib.Path(directory), hosts, cell, drops)) as pair):
        cell.wait_leader()
        pair.start("a")
        pair.start("b")
        yield pair


@with_servers
@pytest.mark.needs("networks", "other users")
def test_bootstrap_switchover_and_a_postgresql_that_hangs():
    with running_pair(drops=False) as pair:
        old, new = pair.settle()
        since = time.monotonic_ns()

        def switched():
            if pair.writes[new] and pair.writes[new][-1][0] > since:
                return True
            # Patroni refuses until the members' keys show that the replica has caught up.
            pair.patronictl("switchover", "--candidate", new, "--force")

        wait_for(switched, "the switchover", LONG, 1.0)
        pair.check_takes_over(new, old, since)
        kept = {began for began, in wait_for(lambda: pair.sql(new, "SELECT * FROM writes"), "rows")}
        assert {began for began, _ in pair.writes[old] if began > since} <= kept

        old, new = pair.settle()
        since = time.monotonic_ns()
        with pair.hanging_postgres(old):
            pair.check_takes_over(new, old, since)


@with_servers
@pytest.mark.needs("networks", "other users")
def test_with_drop_on_disconnect_postgresql_stops_before_the_other_takes_writes():
    with running_pair(drops=True) as pair:
        old, new = pair.settle()
        since = time.monotonic_ns()
        pair.kill_patroni(old)
        pair.check_takes_over(new, old, since)
        if not os.environ.get("HOLDFAST_LONG"):
            return

        pair.kill_postgres(old)
        shutil.rmtree(pair.directory / old)
        pair.start(old)
        old, new = pair.settle()
        since = time.monotonic_ns()
        pair.hosts.isolate(old)
        pair.check_takes_over(new, old, since)
