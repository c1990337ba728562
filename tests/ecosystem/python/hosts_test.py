"""The package inside the programs that embed Python or fork its workers."""

import contextlib
import http.client
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile

import pytest

from cell import ROOT, binary, own_address, wait_for
from holdfast.testing import LocalCell

PYTHON = "/usr/bin/python3"
LONG = 60

APACHE = """
ServerName test
Listen {address}
PidFile pid
DefaultRuntimeDir .
ErrorLog output
LoadModule mpm_event_module {modules}/mod_mpm_event.so
LoadModule authz_core_module {modules}/mod_authz_core.so
LoadModule wsgi_module {modules}/mod_wsgi.so
User nobody
Group nogroup
StartServers 1
WSGIRestrictEmbedded On
WSGISocketPrefix {directory}/socket
WSGIDaemonProcess site threads=1 maximum-requests=2
WSGIProcessGroup site
WSGIScriptAlias / {directory}/hosted_app.py
"""


def unpacked(pattern):
    found = sorted((ROOT / "build/tools/usr").glob(pattern))
    assert found, f"there is no {pattern}: ./dev test hosts_test.py unpacks it"
    return found[0]


class Host:
    """Runs hosted_app.py in one worker at a time, and replaces the worker after two jobs."""

    def __init__(self, *options):
        self.options = options

    @contextlib.contextmanager
    def running(self, directory, endpoints):
        self.directory = directory
        with socket.create_server((own_address(), 0)) as server:
            self.address = "%s:%d" % server.getsockname()
        env = {**os.environ, "PYTHONPATH": str(directory), "LD_LIBRARY_PATH": str(directory),
               "PATH": "/usr/bin:/bin",  # an embedded Python finds its library by this
               "HOLDFAST_ENDPOINTS": endpoints, "HOLDFAST_LOG": "debug"}
        with open(directory / "output", "ab") as output, subprocess.Popen(
                self.command(), cwd=directory, env=env, stdin=subprocess.PIPE, stdout=output,
                stderr=output, start_new_session=True) as self.process:
            try:
                yield
            finally:
                self.stop()
                print(self.read("output"), self.read("log"), sep="--- log\n")

    def stop(self):
        os.killpg(self.process.pid, signal.SIGKILL)

    def read(self, file):
        return (self.directory / file).read_text()

    def submit(self, job):
        def request():
            with contextlib.suppress(ConnectionRefusedError), contextlib.closing(
                    http.client.HTTPConnection(self.address, timeout=LONG)) as connection:
                connection.request("GET", f"/?{job}")
                return connection.getresponse().status

        return wait_for(request, "the host listens", LONG)

    def run(self, job):
        """Returns the process ID of the job's worker."""
        self.submit(job)
        return wait_for(lambda: re.search(rf"(\d+) app: finished {job}\n", self.read("log")),
                        f"job {job} finishes", LONG)[1]


class Uwsgi(Host):
    def command(self):
        return [unpacked("bin/uwsgi-core"), "--plugin", unpacked("lib/uwsgi/plugins/python3*.so"),
                "--http-socket", self.address, "--wsgi-file", "hosted_app.py",
                "--max-requests", "2", "--min-worker-lifetime", "0", *self.options]


class ModWsgi(Host):
    def command(self):
        settings = APACHE.format(address=self.address, directory=self.directory,
                                 modules=unpacked("lib/apache2/modules"))
        (self.directory / "apache.conf").write_text(settings + "\n".join(self.options))
        return [unpacked("sbin/apache2"), "-DFOREGROUND", "-d", self.directory, "-f", "apache.conf"]

    def stop(self):
        self.process.terminate()  # after SIGKILL, its System V semaphores would remain


class Gunicorn(Host):
    def command(self):
        return [PYTHON, "-m", "gunicorn", "--preload", "--bind", self.address, "--timeout", "0",
                "--max-requests", "2", "hosted_app"]


class Celery(Host):
    def command(self):
        (self.directory / "data_in").mkdir()
        (self.directory / "data_out").mkdir()
        return [PYTHON, "-m", "celery", "-A", "hosted_app", "worker", "--pool", "prefork",
                "--concurrency", "1", "--max-tasks-per-child", "2"]

    def submit(self, job):
        import celery

        with contextlib.chdir(self.directory), celery.Celery(broker="filesystem://") as app:
            app.send_task("work", [job])
        # The worker could read an incomplete message if it were written in place.
        (message,) = (self.directory / "data_out").glob("*.celery.msg")
        message.rename(self.directory / "data_in" / message.name)


class Multiprocessing(Host):
    def command(self):
        return [PYTHON, "hosted_app.py"]

    def submit(self, job):
        os.write(self.process.stdin.fileno(), f"{job}\n".encode())


HOSTS = {
    "uwsgi": Uwsgi("--master"),  # has no threads on Debian 12; they are the default from 2.0.27 on
    "uwsgi-threads": Uwsgi("--master", "--enable-threads"),
    "mod_wsgi": ModWsgi("WSGIApplicationGroup %{GLOBAL}"),
    "gunicorn": Gunicorn(),
    "celery": Celery(),
    "multiprocessing": Multiprocessing(),
}


@pytest.fixture(name="local", scope="module")
def fixture_local():
    with LocalCell() as local:
        yield local


@pytest.fixture(name="directory")
def fixture_directory():
    """Holds a copy of the package, because Apache's workers may be unable to read the checkout."""
    with tempfile.TemporaryDirectory(prefix="holdfast-host-", dir="/tmp") as name:
        directory = pathlib.Path(name)
        shutil.copytree(binary("bindings/python/holdfast/__init__.py").parent,
                        directory / "holdfast", ignore=shutil.ignore_patterns("*.p"))
        shutil.copy(binary("bindings/cpp/libholdfast.so.1"), directory)
        shutil.copy(pathlib.Path(__file__).with_name("hosted_app.py"), directory)
        subprocess.run(["chmod", "-R", "a+rX", directory], check=True)
        (directory / "log").touch()
        (directory / "log").chmod(0o666)
        yield directory


@pytest.mark.parametrize("host", HOSTS.values(), ids=HOSTS)
def test_an_application_survives_a_leader_restart_and_a_recycled_worker(host, local, directory):
    with host.running(directory, local.endpoints):
        first = host.run(1)
        leader = local.wait_leader()
        local.kill(leader)
        local.start(leader)
        assert host.run(2) == first
        second = host.run(3)
        assert second != first
        wait_for(lambda: "holdfast debug: the leader is node" in host.read("output"),
                 "HOLDFAST_LOG works", LONG)
        if "Python threads support is disabled" in host.read("output"):
            assert "holdfast.client" not in host.read("log")
        else:
            wait_for(lambda: f"{second} holdfast.client: the leader is node" in host.read("log"),
                     "the new worker logs the client's records", LONG)


def test_a_single_uwsgi_process_logs_the_records_of_its_import(local, directory):
    host = Uwsgi("--enable-threads")
    with host.running(directory, local.endpoints):
        wait_for(lambda: "holdfast.client" in host.read("log"), "a record is logged", LONG)


def test_mod_wsgis_default_interpreter_runs_the_application_or_names_the_remedy(local, directory):
    host = ModWsgi()
    with host.running(directory, local.endpoints):
        if sys.version_info >= (3, 12):
            host.run(1)
        else:
            assert host.submit(1) == 500
            wait_for(lambda: re.search("ImportError: .*WSGIApplicationGroup %{GLOBAL}",
                                       host.read("output")), "the error is logged", LONG)
