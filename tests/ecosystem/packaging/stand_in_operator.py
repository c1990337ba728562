"""An operator's machine in front of the stand-in cluster: runs commands, and inspects the cell."""

import compileall
import contextlib
import functools
import json
import os
import shutil
import signal
import subprocess
import sys
import time

import pytest
import yaml  # type: ignore[import]

from cell import ROOT, binary, wait_for
from environment import IS_LONG
from stand_in_cluster import Cluster
from stand_in_kubectl import LEASE, Kubectl, index_of
from tools import run

NEEDS = [pytest.mark.needs("capabilities", "mounts", "namespaces", "networks"),
         pytest.mark.skipif(not (shutil.which("busybox") and shutil.which("tini")),
                            reason="needs busybox and tini")]
# These restores take minutes, which CI can't spare on a slow machine.
ONLY_LONG = pytest.mark.skipif(not IS_LONG, reason="only with ./dev test --long")
PLUGIN = ROOT / "packaging/kubectl-holdfast"
SHIPPED = (ROOT / "packaging/statefulset.yaml").read_text(encoding="utf-8")
SECURED = SHIPPED.replace(" #tls ", " ")
# As `install --no-tls` leaves it.
MANIFEST = SHIPPED.replace("#tls - {name: HOLDFASTD_TLS, value: required}",
                           '- {name: HOLDFASTD_TLS, value: "off"}')
PATIENCE_S = 120


def address_of(pod, namespace="locks"):
    return f"holdfast-{pod}.holdfast.{namespace}.svc:7420"


@functools.cache
def installed_plugin(directory):
    """A compiled copy. The plugin writes no bytecode, and the tests start it often."""
    compileall.compile_dir(shutil.copytree(PLUGIN.with_name("kubectl_holdfast"),
                                           directory / "kubectl_holdfast"), quiet=1)
    return shutil.copy(PLUGIN, directory)


@pytest.fixture(name="operator")
def operator_fixture(tmp_path):
    for name in "cluster", "home":
        (tmp_path / name).mkdir()
    with Cluster(tmp_path / "cluster") as cluster, Kubectl(cluster, tmp_path / "home") as kubectl:
        yield Operator(cluster, kubectl, tmp_path / "home")
        for pod in list(cluster.pods.values()):
            print(pod.name, pod.log.read_text()[-700:] if pod.log.exists() else "", sep="\n")
    assert not kubectl.errors, kubectl.errors[0]


class Operator:
    def __init__(self, cluster, kubectl, home):
        self.cluster, self.kubectl, self.home = cluster, kubectl, home
        self.manifest = home / "statefulset.yaml"
        self.manifest.write_text(MANIFEST)
        self.deleted_claims = []
        kubectl.before = self.check_claim_deletion

    # -- commands ----------------------------------------------------------------------------------

    def start(self, *command, **variables):
        env = {**os.environ, "PATH": f"{self.home}:{os.environ['PATH']}", "STABLE_SECONDS": "1"}
        return subprocess.Popen(command, cwd=self.home, env=env | variables, text=True,
                                stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                stderr=subprocess.STDOUT, start_new_session=True)

    def finish(self, process, answer=""):
        output = process.communicate(answer, timeout=10 * PATIENCE_S)[0]
        print(time.strftime("%X $"), *process.args[1:], "\n" + output)
        assert not self.kubectl.errors, self.kubectl.errors[0]
        assert "Traceback" not in output
        return output

    def start_plugin(self, words, **variables):
        return self.start(sys.executable, "-S", installed_plugin(self.home.parents[1]),
                          f"--timeout={PATIENCE_S}s", *words.split(), **variables)

    def plugin(self, words, status=0, answer=""):
        process = self.start_plugin(words)
        output = self.finish(process, answer)
        assert process.returncode == status, output
        return output

    def changes_nothing(self, words, status=0, answer=""):
        first, manifest = len(self.kubectl.calls), self.manifest.read_bytes()
        output = self.plugin(words, status, answer)
        assert [call.words for call in self.kubectl.calls[first:] if call.is_change] == []
        assert self.manifest.read_bytes() == manifest
        return output

    def refuses(self, words, because):
        assert because in self.changes_nothing(words + " --yes", status=1).splitlines()[-1]

    def interrupt(self, words, is_last):
        """Kills the plugin after the first call that `is_last`. False if it finished before.

        Its lease is then removed, which saves the next command the wait for its expiry.
        """
        def after(call):
            if is_last(call):
                os.killpg(process.pid, signal.SIGKILL)

        self.kubectl.after = after
        process = self.start_plugin(words + " --yes")
        output = self.finish(process)
        self.kubectl.after = lambda call: None
        with self.cluster.lock:
            self.cluster.config_maps.pop(LEASE, None)
        assert process.returncode in (0, -signal.SIGKILL), output
        return process.returncode != 0

    def interrupt_after_each_step(self, words, between=lambda: None, until=lambda: False):
        """Kills each run after the first change that no earlier run made. Returns their number."""
        seen = set()

        def is_new_change(call):
            with self.cluster.lock:
                # A pod may be deleted several times, but is then at a different step.
                data = call.verb == "delete" and self.config_maps() | {LEASE: None}
            step = repr((call.verb, call.targets, call.command, call.options.replicas, data,
                         (call.options.p or {}).get("data"), call.created))
            is_new = call.is_change and step not in seen
            if is_new:
                seen.add(step)
            return is_new

        while not until() and self.interrupt(words, is_new_change):
            assert len(seen) < 50
            self.cluster.restart_exited_containers()
            between()
        return len(seen)

    @contextlib.contextmanager
    def wrapped_kubectl(self, script):
        """Replaces kubectl with a Bash script, in which `plain` is the stand-in."""
        program = self.home / "kubectl"
        program.rename(self.home / "plain")
        program.write_text(f"#!/bin/bash\n{script}\n")
        program.chmod(0o755)
        yield
        (self.home / "plain").replace(program)

    def check_claim_deletion(self, call):
        """Every test checks that only the recorded claim of a removed member is deleted."""
        if (call.verb, call.targets[:1]) == ("delete", ["pvc"]):
            index = index_of(call.targets[1])
            uid = self.cluster.claims[index].uid
            assert uid in json.dumps(self.config_maps()["holdfast-progress"])
            assert not any(each["address"].startswith(f"holdfast-{index}.") and (
                each["voter"] or each["role"] == "unreachable") for each in self.members(index))
            if call.options.interactive or not self.kubectl.has_kuberc:
                self.deleted_claims.append(uid)

    # -- the cell ----------------------------------------------------------------------------------

    def attempt_lockctl(self, pod, *words):
        process = self.cluster.spawn_in(pod, ["lockctl", "--timeout", "20s", *words], text=True,
                                        stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        output, errors = process.communicate() if process else ("", "no container")
        return process is not None and process.returncode == 0, output, errors

    def lockctl(self, words, pod=0):
        succeeded, output, errors = self.attempt_lockctl(pod, *words.split())
        assert succeeded, errors
        return output.strip()

    def view(self, other_than=None):
        """`lockctl members` in a pod that knows the leader."""
        def ask():
            for pod in {0, 1, 2} - {other_than}:
                succeeded, output, _ = self.attempt_lockctl(pod, "-o", "json", "members")
                if succeeded and json.loads(output)["leader"]:
                    return json.loads(output)
            return None
        return wait_for(ask, "the cell has no leader", PATIENCE_S, 0.2)

    def members(self, other_than=None):
        return self.view(other_than)["members"]

    def voters(self):
        """Their IDs, in the order of their pods. The cell must have no other members."""
        members = sorted(self.members(), key=lambda each: each["address"])
        assert all(each["voter"] for each in members), members
        assert [each["address"].partition(".")[0] for each in members] == [
            f"holdfast-{pod}" for pod in range(len(members))]
        return [each["id"] for each in members]

    @contextlib.contextmanager
    def holder(self):
        """The lock must still be held by the same lease afterwards."""
        lease = json.loads(self.lockctl("-o json acquire job --ttl 1h"))["lease"]
        yield
        assert [each["lease"] for each in json.loads(self.lockctl("-o json show job"))["holders"]
                ] == [lease]

    # -- the cluster -------------------------------------------------------------------------------

    def config_maps(self):
        with self.cluster.lock:
            return {name: dict(each["data"]) for name, each in self.cluster.config_maps.items()}

    def progress(self):
        return json.loads(self.config_maps().get("holdfast-progress", {}).get("restore", "{}"))

    def daemons(self):
        with self.cluster.lock:
            return [pod.index for pod in self.cluster.pods.values() if pod.has_daemon]

    def set_ids(self, **ids):
        with self.cluster.lock:
            self.cluster.config_maps.setdefault("holdfast-ids", {
                "metadata": {"name": "holdfast-ids"}, "data": {}})["data"].update(ids)

    def uids(self, kind):
        with self.cluster.lock:
            return {index: each.uid for index, each in getattr(self.cluster, kind).items()}

    def wait_until(self, condition, what):
        def check():
            with self.cluster.lock:
                return condition()
        wait_for(check, what, PATIENCE_S, 0.1)

    def wait_until_ready(self, count):
        cluster = self.cluster
        self.wait_until(lambda: len(cluster.pods) == count and all(
            cluster.is_ready(pod) and not pod.is_deleted for pod in cluster.pods.values()),
            f"there aren't {count} ready pods")

    def apply(self, manifest, replicas=3):
        (found,) = (each for each in yaml.load_all(manifest, yaml.CSafeLoader)
                    if each["kind"] == "StatefulSet")
        found["spec"]["replicas"] = replicas
        with self.cluster.lock:
            self.cluster.stateful_set = found
            self.cluster.reconcile()

    def deploy(self, manifest=MANIFEST, has_ids=True):
        """Without the plugin."""
        self.manifest.write_text(manifest)
        self.apply(manifest)
        self.wait_until_ready(3)
        if has_ids:
            self.set_ids(ID_OF_POD_0="1")

    def create_secret(self):
        tls, lockctl = self.cluster.directory / "tls", binary("bindings/cli/lockctl").resolve()
        tls.mkdir()
        run(lockctl, "cert", "ca", cwd=tls)
        run(lockctl, "cert", "node", *(f"holdfast-{pod}.holdfast{suffix}" for pod in range(5)
                                       for suffix in ("", ".locks.svc")), cwd=tls)
        for suffix in "crt", "key":
            (tls / f"node-holdfast-0.holdfast.{suffix}").rename(tls / f"tls.{suffix}")
        run(lockctl, "cert", "client", "backup", cwd=tls)
        with self.cluster.lock:
            self.cluster.secrets.add("holdfast-tls")

    def deploy_secured(self):
        """With mTLS, and with access rules that give the nodes' certificate no rights."""
        self.create_secret()
        self.deploy(SECURED)
        assert self.attempt_lockctl(0, "acl", "set", "admin", "", "admin")[0]
        self.lockctl("acl enable --force")

    def restart(self, *pods):
        before = self.uids("pods")
        with self.cluster.lock:
            for pod in pods:
                self.cluster.delete_pod(pod)
        self.wait_until(lambda: not any(self.uids("pods").get(pod) == before[pod] for pod in pods),
                        "the pods weren't deleted")

    def lose_volumes(self, *pods):
        """The pods come back with new, empty claims."""
        with self.cluster.lock:
            for pod in pods:
                self.cluster.claims[pod].is_deleted = True
        self.restart(*pods)
        self.restart(*pods)  # the first successor finds no claim
        self.wait_until(lambda: all(self.cluster.pods[pod].claim for pod in pods),
                        "the pods weren't scheduled")

    def volume(self, pod):
        return self.cluster.claims[pod].path
