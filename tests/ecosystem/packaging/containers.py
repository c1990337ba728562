"""Runs the image as an engine would: read-only, as its user, and as process 1 of its namespaces."""

import contextlib
import hashlib
import json
import os
import pathlib
import signal
import subprocess
import sys
import tarfile

import guardian
from cell import ROOT, wait_for
from tools import PYTHON, attempt, run

sys.path.insert(0, str(ROOT / "tests/ecosystem/releases"))
import released  # noqa: E402

# Runs the rest of a command in a network namespace with nothing but loopback.
ALONE = ["unshare", "-n", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
# The environment of install.md's single node.
SOCKET_ONLY = {"HOLDFASTD_LISTEN": "unix:/var/lib/holdfast/holdfast.sock"}
# $1 the root, $2 a volume, $3 its place, $4 the file of hosts; then the command.
MOUNTS = """
mount --bind "$1" "$1"
mount --bind "$2" "$1$3"
mount --bind "$4" "$1/etc/hosts"
mount -t proc none "$1/proc"
mount -t tmpfs none "$1/dev"
for device in null urandom; do touch "$1/dev/$device"; mount --bind /dev/$device "$1/dev/$device"
done
mount -o remount,bind,ro "$1"
shift 4
exec "$@"
"""


def previous_release():
    """Its sources, which have its build in `build`."""
    return released.build_of(released.PREVIOUS).parent


def make_image(source, build, directory):
    """Returns the archive."""
    run("install", "--strip", "-Dt", directory / "bin", build / "daemon/holdfastd",
        build / "bindings/cli/lockctl", build / "bindings/cpp/libholdfast.so.1")
    run(PYTHON, "-B", source / "packaging/make_image.py", directory, directory / "image.tar")
    return directory / "image.tar"


class Image:
    """An OCI archive, unpacked below a directory."""

    def __init__(self, archive, directory):
        self.root = directory / "root"
        with tarfile.open(archive) as layout:
            def blob(descriptor):
                file = layout.extractfile("blobs/" + descriptor["digest"].replace(":", "/"))
                content = file.read()
                assert "sha256:" + hashlib.sha256(content).hexdigest() == descriptor["digest"]
                assert len(content) == descriptor["size"]
                file.seek(0)
                return file

            manifest = json.load(blob(json.load(layout.extractfile("index.json"))["manifests"][0]))
            self.config = json.load(blob(manifest["config"]))["config"]
            for layer in manifest["layers"]:
                with tarfile.open(fileobj=blob(layer), mode="r|gz") as files:
                    files.extractall(self.root, numeric_owner=True)


class Container:
    """`enter` is the start of a command that runs the rest in a network namespace."""

    def __init__(self, image, directory, enter, hosts="", command=None, environment=()):
        self.config = config = image.config
        self.environment = dict(each.split("=", 1) for each in config["Env"]) | dict(environment)
        self.environment[guardian.MARK] = os.environ[guardian.MARK]
        user, group = config["User"].split(":")
        self.as_user = [f"--setuid={user}", f"--setgid={group}"]
        volume = directory / "volume"
        (volume / "lost+found").mkdir(parents=True, mode=0o700)  # as on a new disk
        os.chown(volume, int(user), int(group))
        (directory / "hosts").write_text(hosts, encoding="utf-8")
        (directory / "hosts").chmod(0o644)
        self.log = directory / "log"
        with self.log.open("wb") as log:
            self.process = subprocess.Popen(
                [*enter, "unshare", "-mpf", "sh", "-ec", MOUNTS, "sh", image.root, volume,
                 *config["Volumes"], directory / "hosts", "unshare", f"--root={image.root}",
                 f"--wd={config['WorkingDir']}", *self.as_user, *config["Entrypoint"],
                 *(command or config["Cmd"])],
                env=self.environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.pid = wait_for(self._first_process, self.log.read_text, timeout=60)

    def _first_process(self):
        pid = self.process.pid
        with contextlib.suppress(OSError, ValueError):
            child = int(pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text("ascii"))
            name = pathlib.Path(f"/proc/{child}/comm").read_text("ascii").strip()
            return child if self.config["Entrypoint"][0].endswith(name) else None

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop(signal.SIGKILL)

    def stop(self, how=signal.SIGTERM):
        """Returns the exit status."""
        if self.process.poll() is None:
            os.kill(self.pid, how)
        return self.process.wait(60)

    def exec(self, *command):
        return attempt("nsenter", f"--target={self.pid}", "--all", "--root", "--wd", *self.as_user,
                       *command, env=self.environment)

    def is_healthy(self):
        return self.exec(*self.config["Healthcheck"]["Test"][1:]).returncode == 0

    def wait_healthy(self):
        wait_for(self.is_healthy, self.log.read_text, timeout=60, interval=0.1)

    def check_main_job(self):
        self.wait_healthy()
        done = self.exec("lockctl", "--timeout", "60s", "run", "demo", "--", "echo", "hi")
        assert (done.returncode, done.stdout) == (0, "hi\n")
