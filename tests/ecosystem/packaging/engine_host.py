"""An isolated host for a container engine, such as dockerd or a kubelet.

    with EngineHost(tmp_path) as host:
        host.start("dockerd")
        host.wait_until("docker", "info")

It has its own namespaces and cgroups, no route to the outside, and no write access to the kernel's
global settings. All of its processes are killed when the block or the test process exits.
"""

import contextlib
import os
import pathlib
import shlex
import subprocess
import uuid

import pytest

import tools
from cell import ROOT, wait_for
from guardian import undone_by

ADDRESS = "10.200.0.1"  # also the name server in its resolv.conf
CGROUPS = pathlib.Path("/sys/fs/cgroup")
NAMESPACES = ["--cgroup", "--ipc", "--mount", "--net", "--uts"]
UNPACKED_ROOT = ROOT / "build/tools"
# For a module's pytestmark.
NEEDS = [pytest.mark.needs("namespaces", "networks", "overlays"),
         pytest.mark.skipif(not os.access(CGROUPS / "cpu/cpu.shares", os.W_OK),
                            reason="needs writable cgroup v1 hierarchies")]


def own_cgroups():
    """The directory of this process in each mounted hierarchy."""
    for line in pathlib.Path("/proc/self/cgroup").read_text(encoding="utf-8").splitlines():
        _, controllers, path = line.split(":", 2)
        hierarchy = CGROUPS / (controllers.removeprefix("name=") or "unified")
        if hierarchy.exists():
            yield hierarchy / path.lstrip("/")


class EngineHost(contextlib.ExitStack):
    def __init__(self, directory):
        super().__init__()
        self.directory = directory
        self.env = {"HOME": str(directory), "PATH": ":".join([
            f"{UNPACKED_ROOT}/usr/bin", f"{UNPACKED_ROOT}/usr/sbin", os.environ["PATH"]])}
        self._prefix = []
        self._started = []

    def __enter__(self):
        try:
            self._boot()
        except BaseException:
            self.close()
            raise
        return self

    def _create_cgroups(self):
        """They are below this process's cgroups, whose limits therefore still apply."""
        name = f"holdfast-{uuid.uuid4().hex[:8]}"
        groups = [parent / name for parent in own_cgroups()]
        self.enter_context(undone_by(["find", *groups, "-depth", "-type", "d", "-delete"],
                                     do=["mkdir", *groups]))
        for group in groups:
            for file in (group / "cpuset.cpus", group / "cpuset.mems"):
                if file.exists():
                    file.write_bytes((group.parent / file.name).read_bytes())
            # By default, the whole host would get the CPU time of a single process.
            if (group / "cpu.shares").exists():
                (group / "cpu.shares").write_text("8192")
        return groups

    def _boot(self):
        files = shlex.join(str(group / "cgroup.procs") for group in self._create_cgroups())
        in_cgroups = ["sh", "-ec", f'for file in {files}; do echo $$ >"$file"; done; exec "$@"',
                      "sh"]
        self.callback(self._reap)
        unshare = self.enter_context(subprocess.Popen(
            [*in_cgroups, "unshare", *NAMESPACES, "--pid", "--kill-child", "--mount-proc",
             pathlib.Path(__file__).with_suffix(".sh"), ADDRESS],
            cwd=self.directory, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        assert unshare.stdout.readline() == b"ready\n"
        self._prefix = [*in_cgroups, "nsenter", f"--target={unshare.pid}", *NAMESPACES,
                        f"--pid=/proc/{unshare.pid}/ns/pid_for_children"]

    def _reap(self):
        for process in self._started:
            process.wait()

    def command(self, *command, cwd=None):
        """The command line that runs `command` on this host."""
        return [*self._prefix, "env", "-i", "-C", str(cwd or self.directory),
                *(f"{name}={value}" for name, value in self.env.items()), *command]

    def attempt(self, *command, cwd=None, **options):
        return tools.attempt(*self.command(*command, cwd=cwd), **options)

    def run(self, *command, cwd=None, **options):
        return tools.run(*self.command(*command, cwd=cwd), **options)

    def start(self, program, *arguments):
        """Starts a server, which logs to PROGRAM.log in the host's directory."""
        with open(self.directory / f"{os.path.basename(program)}.log", "ab") as log:
            self._started.append(subprocess.Popen(
                self.command(program, *arguments), stdin=subprocess.DEVNULL, stdout=log,
                stderr=log))

    def wait_until(self, *command):
        """Retries the command until it succeeds."""
        wait_for(lambda: self.attempt(*command).returncode == 0,
                 lambda: f"{command}: {self.attempt(*command).stdout}", 300, 1)
