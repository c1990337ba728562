"""As much of Kubernetes as the manifest needs: a StatefulSet controller and a kubelet.

A container runs the manifest's own script and the real daemon, in its own network, mount and PID
namespaces, with only the commands that the image has. stand_in_kubectl.py is the API in front.
"""

import contextlib
import hashlib
import http.client
import json
import os
import re
import runpy
import shutil
import signal
import subprocess
import threading
import time
import uuid

import guardian
from cell import ROOT, binary
from network import Network

IMAGE = runpy.run_path(str(ROOT / "packaging/make_image.py"))
OWN_IMAGE = re.search(r"image: (\S+)", (ROOT / "packaging/statefulset.yaml").read_text("utf-8"))[1]
PODS = range(5)
NAMESPACES = ("locks", "drill")
RESTART_DELAY_S = 2
ENTER_CONTAINER = """
mount -t tmpfs none /var/lib && mkdir /var/lib/holdfast && mount --bind "$1" /var/lib/holdfast
mount --bind "$2/hosts" /etc/hosts && mount -t tmpfs -o "size=$3" none /dev/shm
cd /var/lib/holdfast && PATH=$4 && shift 4 && exec "$@"
"""
# The first process of a PID namespace loses a signal that it gets before it has a handler.
ENTRYPOINT = ["tini", "--", "sh", "-c", 'echo entered && exec "$@" >&2', "sh"]
# lockctl looks for the image's socket only if it isn't root. The build may be private to root.
AS_USER = [shutil.which("setpriv"), f"--reuid={IMAGE['USER_ID']}", f"--regid={IMAGE['USER_ID']}",
           "--clear-groups", "--inh-caps=+dac_override", "--ambient-caps=+dac_override"]


def revision_of(pod_spec):
    return "holdfast-" + hashlib.sha256(json.dumps(pod_spec).encode()).hexdigest()[:10]


class Claim:
    def __init__(self, directory):
        self.uid = str(uuid.uuid4())
        self.path = directory / self.uid
        self.path.mkdir()
        os.chown(self.path, IMAGE["USER_ID"], IMAGE["USER_ID"])
        self.phase = "Bound"
        self.is_deleted = False


class Pod:
    def __init__(self, index, spec, directory):
        self.index, self.name, self.spec = index, f"holdfast-{index}", spec
        self.uid, self.revision = str(uuid.uuid4()), revision_of(spec)
        self.log = directory / f"{self.name}-{self.uid}.log"
        self.claim = None  # set when the pod is scheduled
        self.process = self.env = self.exit_code = None
        self.restart_at = 0
        self.is_deleted = False

    @property
    def has_daemon(self):
        return self.process is not None and not self.env.get("MAINTENANCE")


class Cluster:
    """Hold `lock` to use the attributes."""

    def __init__(self, directory):
        self.directory, self.lock = directory, threading.RLock()
        self.namespace = NAMESPACES[0]
        self.stateful_set, self.config_maps, self.pods, self.claims = None, {}, {}, {}
        self.secrets = set()  # their names; the files are in the directory tls
        self.dead_machines = set()  # pod indexes; their pods neither run nor finish terminating
        self._images = {}  # name -> the directory of its programs
        self.is_cordoned = False  # only shown to the plugin
        self.shared_memory = "64m"
        self.daemon_events = []  # (time, "start" or "stop")
        self.network = Network(*PODS)
        self._closing, self._stack = threading.Event(), contextlib.ExitStack()

    def __enter__(self):
        self._stack.enter_context(self.network)
        self._mounts = self._stack.enter_context(contextlib.ExitStack())
        self._write_files()
        self.add_image(OWN_IMAGE, binary("daemon/holdfastd").parents[1])
        controller = threading.Thread(target=self._control)
        controller.start()
        self._stack.callback(self._kill_all)
        self._stack.callback(controller.join)
        self._stack.callback(self._closing.set)
        return self

    def __exit__(self, *_):
        self._stack.close()

    def add_image(self, image, build):
        programs = self._images[image] = self.directory / f"bin-{len(self._images)}"
        programs.mkdir()
        for name in "busybox", *IMAGE["SHELL_COMMANDS"]:
            (programs / name).symlink_to(shutil.which("busybox"))
        for path in build / "daemon/holdfastd", build / "bindings/cli/lockctl":
            (programs / path.name).symlink_to(path.resolve())
        (programs / "tini").symlink_to(shutil.which("tini"))

    def _write_files(self):
        (self.directory / "holdfastd.toml").write_text(
            IMAGE["TEXT_FILES"]["/etc/holdfast/holdfastd.toml"])
        (self.directory / "hosts").write_text("".join(
            f"{self.network.address(pod)} holdfast-{pod}.holdfast{suffix}\n" for pod in PODS
            for suffix in ("", *(f".{namespace}.svc" for namespace in NAMESPACES))))

    def add_small_claim(self, index, size):
        claim = self.claims[index] = Claim(self.directory)
        self._mounts.enter_context(guardian.undone_by(
            ["umount", claim.path],
            do=["mount", "-t", "tmpfs", "-o", f"size={size},uid={IMAGE['USER_ID']},mode=700",
                "none", claim.path]))

    # -- the controller ----------------------------------------------------------------------------

    def _control(self):
        while not self._closing.wait(0.05):
            self.reconcile()

    def reconcile(self):
        with self.lock:
            replicas = self.stateful_set["spec"]["replicas"] if self.stateful_set else 0
            for pod in list(self.pods.values()):
                if pod.index >= replicas:
                    self.delete_pod(pod.index)
                if pod.index not in self.dead_machines:
                    self._tend(pod)
            # The successor comes first, as it may in Kubernetes. It then finds no claim.
            for index in set(range(replicas)) - self.pods.keys():
                if index not in self.claims:
                    self.claims[index] = Claim(self.directory)
                self.pods[index] = Pod(index, self.stateful_set["spec"]["template"]["spec"],
                                       self.directory)
            for index, claim in list(self.claims.items()):
                if claim.is_deleted and all(pod.claim is not claim for pod in self.pods.values()):
                    del self.claims[index]

    def delete_pod(self, index):
        pod = self.pods.get(index)
        if pod and not pod.is_deleted:
            pod.is_deleted = True
            self._signal(pod, signal.SIGTERM)

    # -- the kubelet -------------------------------------------------------------------------------

    def _tend(self, pod):
        if pod.process and pod.process.poll() is not None:
            if pod.has_daemon:
                self.daemon_events.append((time.monotonic(), "stop"))
            pod.exit_code, pod.process = pod.process.returncode, None
            pod.restart_at = time.monotonic() + RESTART_DELAY_S
        claim = self.claims.get(pod.index)
        if pod.process:
            return
        if pod.is_deleted:
            del self.pods[pod.index]
        elif pod.claim or (claim and not claim.is_deleted):
            pod.claim = pod.claim or claim
            secrets = {volume["secret"]["secretName"] for volume in pod.spec.get("volumes", [])}
            if time.monotonic() >= pod.restart_at and secrets <= self.secrets:
                self._start(pod)

    def restart_exited_containers(self):
        with self.lock:
            self.reconcile()
            for pod in self.pods.values():
                pod.restart_at = 0
            self.reconcile()

    def _environment(self, pod):
        env = dict(each.split("=") for each in IMAGE["RUNTIME"]["Env"])
        env |= {"PATH": str(self._images[pod.spec["containers"][0]["image"]]),
                guardian.MARK: os.environ[guardian.MARK],
                "HOLDFASTD_CONFIG": str(self.directory / "holdfastd.toml")}
        env |= self.config_maps.get("holdfast-ids", {}).get("data", {})
        fields = {"metadata.name": pod.name, "metadata.namespace": self.namespace}
        for each in pod.spec["containers"][0]["env"]:
            value = each.get("value") or fields[each["valueFrom"]["fieldRef"]["fieldPath"]]
            env[each["name"]] = expand(value, env).replace("/tls/", f"{self.directory}/tls/")
        return env

    def _start(self, pod):
        pod.env = self._environment(pod)
        command = [expand(word, pod.env) for word in pod.spec["containers"][0]["args"]]
        if not pod.env.get("MAINTENANCE"):
            self.daemon_events.append((time.monotonic(), "start"))
        with open(pod.log, "wb") as log:
            pod.process = subprocess.Popen(
                ["nsenter", f"--net=/run/netns/{self.network.namespace(pod.index)}", "unshare",
                 "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-ec", ENTER_CONTAINER,
                 "sh", pod.claim.path, self.directory, self.shared_memory, pod.env["PATH"],
                 *AS_USER, *ENTRYPOINT, *command],
                env=pod.env | {"PATH": os.environ["PATH"]}, stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE, stderr=log, start_new_session=True)
        with pod.process.stdout as output:
            assert output.readline() == b"entered\n", pod.log.read_text()

    def _signal(self, pod, number):
        if pod.process and pod.process.poll() is None:
            os.killpg(pod.process.pid, number)

    def _kill_all(self):
        for pod in self.pods.values():
            self._signal(pod, signal.SIGKILL)
            if pod.process:
                pod.process.wait()

    def kill_machine(self, index):
        with self.lock:
            self.dead_machines.add(index)
            self._signal(self.pods[index], signal.SIGKILL)
            self.pods[index].process.wait()

    def spawn_in(self, index, command, **streams):
        """None if the container isn't running."""
        with self.lock:
            pod = self.pods.get(index)
            if not pod or not pod.process or pod.process.poll() is not None:
                return None
            namespaces = f"/proc/{pod.process.pid}/ns"
            return subprocess.Popen(
                [shutil.which("nsenter"), f"--net={namespaces}/net", f"--mount={namespaces}/mnt",
                 f"--pid={namespaces}/pid_for_children", f"--wd={pod.claim.path}",
                 *AS_USER, *command], env=pod.env, **streams)

    def is_ready(self, pod):
        if not pod.has_daemon:
            return False
        with (self.network.inside(pod.index),
              contextlib.closing(http.client.HTTPConnection("127.0.0.1", 7430, 5)) as probe):
            try:
                probe.request("GET", "/readyz")
                return probe.getresponse().status == 200
            except (OSError, http.client.HTTPException):
                return False


def expand(text, env):
    """As Kubernetes treats $(NAME) and $$."""
    return re.sub(r"\$\$|\$\((\w+)\)", lambda found: env.get(found[1], found[0]) if found[1]
                  else "$", text)
