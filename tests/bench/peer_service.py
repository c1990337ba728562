"""etcd or ZooKeeper under measurement, through tests/bench/peers/peers."""

import contextlib
import http.client
import json
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import sys

from builds import Build, folder_in_memory
from holdfast_service import HTTP_CLIENTS, PYTHON_PROBES, binary
from timing import command_ms

PEERS = pathlib.Path(__file__).resolve().parent / "peers" / "peers"


def etcd_leads(host, port):
    connection = http.client.HTTPConnection(host, port, timeout=10)
    connection.request("POST", "/v3/maintenance/status", "{}")
    status = json.load(connection.getresponse())
    connection.close()
    return status.get("leader") == status["header"]["member_id"]


def zookeeper_leads(host, port):
    with socket.create_connection((host, port), timeout=10) as connection:
        connection.sendall(b"srvr")
        return b"Mode: leader" in connection.makefile("rb").read()


class PeerService:
    def __init__(self, column, title, directory, seconds):
        self.column = column  # a key of PEER_TITLES
        self.is_leader_only = column == "etcdLeader"
        self.name = "etcd" if self.is_leader_only else column
        self.title = title
        self.directory = directory / "peers"
        self.seconds = seconds
        self.is_up = False
        self.is_hurt = False  # by a failover
        self.setting = ""  # see Row
        self.variables = {}  # of that setting, for the script
        self.cleanup = contextlib.ExitStack()
        self.has_driver = False

    def setup(self):
        self.peers("setup", self.name)
        self.has_driver = True

    def version(self):
        if self.name == "etcd":
            return self.etcd_version()
        packages = "zookeeper", "python3-kazoo"
        return ", ".join(subprocess.check_output(
            ["dpkg-query", "-W", "-f", "${Package} ${source:Upstream-Version}\n", *packages],
            text=True).splitlines())

    def etcd_version(self) -> str:
        """As a running server reports it. Its clients may be of another release."""
        try:
            self.peers("start", "etcd", "1")
            status = json.loads((self.directory / "data/etcd/status.json").read_bytes())
        finally:
            self.stop()
        server = status[0]["Status"]["version"]
        etcdctl = subprocess.check_output(["etcdctl", "version"], text=True).split()[2]
        parts = [f"server {server}", f"etcdctl {etcdctl}"]
        if self.has_driver:
            parts.append("clientv3 " + subprocess.check_output(
                [self.directory / "etcdbench", "-mode", "version"], text=True).strip())
        if [int(number) for number in server.split(".")[:2]] < [3, 5]:
            parts.append("but the aims are for 3.5 or later: put such an etcd first in PATH")
        return ", ".join(parts)

    def make_certificates(self) -> pathlib.Path:
        """Of the same kind as Holdfast's."""
        build, folder = Build.own(), self.directory / "data" / self.name / "certs"
        folder.mkdir(parents=True)
        build.certificate(folder, "", "ca")
        for name, *whom in (("node", "node", "127.0.0.1"), ("root", "client", "root"),
                            ("bench", "client", "bench")):
            made = build.certificate(folder, "", *whom)
            os.rename(made["_CERT"], folder / f"{name}.crt")
            os.rename(made["_KEY"], folder / f"{name}.key")
        return folder

    def start(self, warm, setting=""):
        self.stop()
        self.setting = setting
        if setting == "secured":
            self.variables["PEERS_CERTS"] = str(self.make_certificates())
        elif setting == "tmpfs":
            self.variables["PEERS_DATA"] = str(self.cleanup.enter_context(folder_in_memory()))
        self.peers("up" if warm else "start", self.name, "3")
        self.is_up, self.is_hurt = True, False

    def stop(self):
        self.peers("down", self.name)
        self.end_strays()
        self.cleanup.close()
        self.variables = {}
        self.is_up = False

    def measure(self, row, shared):
        work = row.workload(self.column)
        if not self.is_up or self.is_hurt or self.setting != row.setting:
            # A stopped leader is noticed by a timeout, so a cold JVM does as well.
            self.start(warm=work != "failover-stop", setting=row.setting)
        if work not in shared:
            shared[work] = self.figures(work)
        self.is_hurt = work.startswith("failover")
        value = float(shared[work][row.metric])
        if value <= 0:
            raise RuntimeError(f"the driver has no figure: {shared[work]}")
        return [value]

    def figures(self, work):
        if work == "gateway":
            return {"pairs_s": subprocess.check_output(
                [binary("tests/bench/http_pairs"), "etcd", self.endpoints(), str(HTTP_CLIENTS),
                 str(self.seconds)])}
        if work == "etcdctl":
            return {"ms": command_ms(
                ["etcdctl", "--endpoints", self.endpoints(), "lock", "x", "true"], self.seconds)}
        if work == "kazoo":
            return {"us": subprocess.check_output(
                [sys.executable, "-B", PYTHON_PROBES, "kazoo_pair", self.endpoints(),
                 str(self.seconds)])}
        options = ["-leader"] if self.is_leader_only else []
        figures = json.loads(self.peers("bench", self.name, work, "1", *options))
        if figures.get("pairs_s"):
            figures["p50_ms"] = figures["acq_p50_us"] / 1000
            figures["p99_ms"] = figures["acq_p99_us"] / 1000
            figures["cpu_us"] = figures["drv_cpu_s"] * 1e6 / (figures["pairs_s"] * figures["secs"])
        return figures

    def endpoints(self) -> str:
        """The leader is the last or the only one. The drivers in peers/ find it themselves."""
        leads = {"etcd": etcd_leads, "zk": zookeeper_leads}[self.name]
        addresses = (self.directory / "data" / self.name / "eps").read_text().strip().split(",")
        for address in addresses:
            host, port = address.split(":")
            if leads(host, int(port)):
                followers = [other for other in addresses if other != address]
                return address if self.is_leader_only else ",".join([*followers, address])
        raise RuntimeError(f"no node of {self.title} leads")

    def peers(self, *args):
        """Runs the script in a group of its own, so that all of it can be ended."""
        env = {**os.environ, "PEERS": str(self.directory), "SECONDS_EACH": str(self.seconds),
               **self.variables}
        log = self.directory / "stderr.log"
        self.directory.mkdir(parents=True, exist_ok=True)
        with open(log, "ab") as errors, subprocess.Popen(
                [str(PEERS), *args], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                stderr=errors, env=env, text=True, start_new_session=True) as process:
            try:
                output, _ = process.communicate()
            except BaseException:
                os.killpg(process.pid, signal.SIGKILL)
                raise
        if process.returncode != 0:
            last = log.read_text(errors="replace").splitlines()[-5:]
            raise RuntimeError(f"peers {' '.join(args)} failed; the end of {log}: {last}")
        return output

    def end_strays(self):
        """Servers whose pid wasn't written yet when the script was ended: they name our data."""
        data = os.fsencode(self.directory.resolve() / "data" / self.name)
        for entry in pathlib.Path("/proc").iterdir():
            try:
                if entry.name.isdigit() and data in (entry / "cmdline").read_bytes():
                    os.kill(int(entry.name), signal.SIGKILL)
            except OSError:
                continue  # it has ended, or is somebody else's
        shutil.rmtree(self.directory / "data" / self.name, ignore_errors=True)
