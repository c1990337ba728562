"""The commands for containers in cron.md and install.md, on a real Docker engine.

./dev test --long docker_test.py

The job's image includes the libraries of the lockctl under test. portable_test.py checks that the
archive's lockctl needs only the C and C++ runtimes.
"""

import concurrent.futures
import contextlib
import re
import shutil

import pytest

from cell import ROOT, binary, wait_for
from containers import make_image, previous_release
from engine_host import ADDRESS, NEEDS, EngineHost
from environment import IS_LONG
from pages import blocks_of, steps_of
from tools import build_under_test, run, version

pytestmark = [
    pytest.mark.skipif(not IS_LONG, reason="only with ./dev test --long"),
    *NEEDS]

(DOCKERFILE,) = blocks_of("docs/cron.md", "dockerfile")
COPYING, MOUNTED = blocks_of("docs/cron.md", "sh")
BUILD, COPIED = COPYING.split("\n", 1)
GUIDE_ENDPOINTS = "-e HOLDFAST_ENDPOINTS=lock1,lock2,lock3"
GUIDE_OPTIONS = "-q -n -E 0 --ttl 10m --at-least 5m --max-hold 2h"
# The form that the guide warns of. It proves that these tests would notice an overlap.
OUTSIDE = (f"./lockctl run {GUIDE_OPTIONS} jobs/nightly -- "
           "docker run --rm --entrypoint /usr/local/bin/nightly my-app")
# The kernel holds the file lock until all of a job's processes have exited.
JOB = """#!/bin/sh
trap '' TERM
exec 9>/shared/resource
if flock -n 9; then echo alone; else echo overlap; fi >>/shared/runs
sleep "${1-0}"
"""

safe_forms = pytest.mark.parametrize("form", [COPIED, MOUNTED], ids=["copied", "mounted"])
all_forms = pytest.mark.parametrize(
    "form, second_run", [(COPIED, "alone"), (MOUNTED, "alone"), (OUTSIDE, "overlap")],
    ids=["copied", "mounted", "outside"])


def import_application(host):
    """Creates the image my-app, which has an entrypoint and an unprivileged user."""
    root = host.directory / "my-app"
    programs = ["/bin/sh", "/usr/bin/flock", "/usr/bin/sleep"]
    linked = run("ldd", *programs, binary("bindings/cli/lockctl"))
    files = {program: program for program in programs}
    for soname, file in re.findall(r"^\t(?:(\S+) => )?(/.*) \(0x", linked, re.MULTILINE):
        files[f"/usr/lib/{soname}" if soname else file] = file
    (host.directory / "nightly").write_text(JOB)
    files["/usr/local/bin/nightly"] = host.directory / "nightly"
    for path, file in files.items():
        run("install", "-D", file, f"{root}{path}")
    run("tar", "-C", root, "-cf", f"{root}.tar", ".")
    host.run("docker", "import", "--change", "USER 1000", "--change", 'ENTRYPOINT ["sleep"]',
             f"{root}.tar", "my-app")


@pytest.fixture(name="host", scope="module")
def fixture_host(tmp_path_factory):
    with EngineHost(tmp_path_factory.mktemp("docker")) as host:
        host.env |= {"DOCKER_HOST": "unix:///run/test-engine.sock", "HOLDFAST_ENDPOINTS": ADDRESS,
                     "LD_LIBRARY_PATH": str(binary("bindings/cpp"))}
        # In the unpacked Debian package, docker-init is a dangling link.
        host.start("dockerd", "--host", host.env["DOCKER_HOST"], "--init-path=/usr/bin/tini-static")
        host.wait_until("docker", "info")
        import_application(host)
        context = host.directory / "context"
        context.mkdir()
        (context / "Dockerfile").write_text(DOCKERFILE)
        run("install", binary("bindings/cli/lockctl"), context)
        host.run("sh", "-ec", BUILD, cwd=context)
        yield host
    shutil.rmtree(host.directory / "var")


class Deployment:
    """A single-node cell, and containers that record their runs in one directory."""

    def __init__(self, host, directory, pool):
        self.host, self.directory, self.pool = host, directory, pool
        self.shared = directory / "shared"
        run("install", "-d", "-o", "1000", self.shared)
        run("install", binary("bindings/cli/lockctl"), directory)

    def shell(self, script):
        return self.host.run("sh", "-ec", script, cwd=self.directory)

    @contextlib.contextmanager
    def node(self, options=""):
        """The cell is reachable only within this block. Its data survives the block."""
        self.shell(f"""'{binary("daemon/holdfastd")}' --data-dir data --listen {ADDRESS}:7420 \\
                         --listen unix:/run/node.sock {options} >>node.log 2>&1 &
                       echo $! >node.pid""")
        try:
            self.shell("./lockctl --endpoints unix:/run/node.sock --timeout 60s ls")
            yield
        finally:
            self.shell("kill -KILL $(cat node.pid); flock data/lock true")

    def start(self, form, options=GUIDE_OPTIONS, seconds=0):
        """Returns a future of the finished command."""
        assert GUIDE_OPTIONS in form
        command = (form.strip().replace(GUIDE_OPTIONS, options)
                   .replace(GUIDE_ENDPOINTS, f"-e HOLDFAST_ENDPOINTS={ADDRESS}")
                   .replace("docker run", f"docker run -v '{self.shared}:/shared'"))
        return self.pool.submit(self.host.attempt, "sh", "-c", f"{command} {seconds}",
                                cwd=self.directory, timeout=180)

    def runs(self):
        log = self.shared / "runs"
        return log.read_text().split() if log.exists() else []


@pytest.fixture(name="jobs")
def fixture_jobs(host, tmp_path):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        yield Deployment(host, tmp_path, pool)
        for container in host.run("docker", "ps", "--quiet").split():
            host.attempt("docker", "kill", container)


def check_exit(job, status):
    assert job.result().returncode == status, job.result().stdout


@safe_forms
def test_one_of_three_containers_runs_the_job(jobs, form):
    with jobs.node():
        for job in [jobs.start(form) for _ in range(3)]:
            check_exit(job, 0)
            assert job.result().stdout == ""
    assert jobs.runs() == ["alone"]


@safe_forms
def test_a_container_reads_its_tls_settings_from_a_mounted_directory(jobs, form):
    jobs.shell(f"./lockctl init --out cell {ADDRESS}; chown -R 1000 cell/admin")
    with jobs.node(f"--config cell/{ADDRESS}/holdfastd.toml --tls required"):
        mount = '-v "$PWD/cell/admin:/etc/holdfast:ro"'
        check_exit(jobs.start(form.replace(GUIDE_ENDPOINTS, mount)), 0)
    assert jobs.runs() == ["alone"]


@all_forms
def test_jobs_overlap_after_an_outage_only_with_lockctl_outside(jobs, form, second_run):
    with jobs.node():
        first = jobs.start(form, "", seconds=600)
        wait_for(jobs.runs, "the first job runs", 60)
        second = jobs.start(form, "--ttl 10m")
        wait_for(lambda: "jobs/nightly" in jobs.shell("./lockctl waits"), "a waiter", 60, 0.2)
    check_exit(first, 76)
    with jobs.node():
        check_exit(second, 0)
    assert jobs.runs() == ["alone", second_run]


@all_forms
def test_jobs_overlap_after_max_hold_only_with_lockctl_outside(jobs, form, second_run):
    with jobs.node():
        first = jobs.start(form, "--ttl 10m --max-hold 10s", seconds=600)
        wait_for(jobs.runs, "the first job runs", 60)
        check_exit(jobs.start(form, "--ttl 10m"), 0)
        check_exit(first, 76)
    assert jobs.runs() == ["alone", second_run]


@pytest.fixture(name="engine")
def fixture_engine(host, tmp_path):
    """The host, with Holdfast's image."""
    host.run("docker", "load", "-i", make_image(ROOT, build_under_test(), tmp_path / "current"))
    yield host
    host.run("sh", "-ec", "docker ps -aq | xargs -r docker rm -f; docker volume prune -f; "
                          "docker network prune -f")


def test_the_first_node_of_the_install_page_is_closed_and_the_second_serves_containers(engine):
    image = f"localhost/holdfast:{version()}"
    refused = engine.attempt("docker", "run", "--rm", image)
    assert refused.returncode == 78 and "`tls`" in refused.stdout
    outputs = [engine.run("sh", "-ec", command) for command, _ in steps_of("docs/install.md")
               if command.startswith("docker") and "docker load" not in command]
    assert outputs.count("hi\n") == 2
    address = engine.run("docker", "inspect", "-f", "{{.NetworkSettings.IPAddress}}",
                         "lock").strip()
    neighbour = ["docker", "run", "--rm", image]
    engine.run(*neighbour, "wget", "-qO-", f"http://{address}:7430/livez")
    assert "refused" in engine.attempt(*neighbour, "wget", "-qO-",
                                       f"http://{address}:7420/v1/locks").stdout


@pytest.mark.parametrize("settings", ["", "-e HOLDFASTD_TLS=off"], ids=["unset", "off"])
def test_a_node_of_the_previous_image_keeps_its_holder_under_the_new_one(engine, tmp_path,
                                                                         settings):
    source = previous_release()
    old = engine.run("docker", "load", "-qi",
                     make_image(source, source / "build", tmp_path / "previous")).split()[-1]
    node = "docker run -d --name lock --network locks --read-only -v lock:/var/lib/holdfast"
    engine.run("sh", "-ec", f"""
        docker network create locks
        {node} {old}
        docker run -d --name holder --network locks -e HOLDFAST_ENDPOINTS=lock {old} \\
          lockctl run --ttl 1m job -- sh -c 'until [ -e /tmp/done ]; do sleep 0.1; done'""")
    engine.wait_until("docker", "exec", "lock", "lockctl", "held", "job")
    engine.run("sh", "-ec", f"""
        docker stop lock; docker rm lock
        {node} {settings} localhost/holdfast:{version()}
        docker exec lock lockctl held job
        docker restart lock
        docker exec lock lockctl held job
        docker exec holder sh -c ': >/tmp/done'""")
    assert engine.run("docker", "wait", "holder") == "0\n"
    status = engine.attempt("docker", "exec", "lock", "lockctl", "-o", "json", "status")
    assert ("tls_unset" in status.stdout) == (not settings)
