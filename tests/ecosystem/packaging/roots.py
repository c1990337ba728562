"""Throw-away systems: Debian from the mirror that this machine's apt uses, and the oldest libraries
that the archive and the wheels support.
"""

import contextlib
import os
import pathlib
import shutil
import signal
import subprocess

import guardian
from cell import ROOT, wait_for
from environment import PROXIES
from tools import attempt, run

BASES = ROOT / "build/fresh-root"  # kept: they have nothing of Holdfast
ENVIRONMENT = ["PATH=/usr/sbin:/usr/bin", "HOME=/root", "DEBIAN_FRONTEND=noninteractive"]
APT = "apt-get -q -y --no-install-recommends"
GLIBC = """ld-linux-x86-64.so.2 libc.so.6 libdl.so.2 libm.so.6 libpthread.so.0 libresolv.so.2
           librt.so.1 libutil.so.1"""
# $1 the root; then the command.
MOUNTS = """
mount --bind "$1" "$1"
mount -t proc none "$1/proc"
mount --rbind /dev "$1/dev"
exec chroot "$@"
"""


def make_base(base, wanted):
    """Of the suite `wanted`, or else of this machine's."""
    sources = run("apt-get", "indextargets", "--format", "deb $(REPO_URI) $(CODENAME) main",
                  "Origin: Debian", "Identifier: Packages", "Component: main").splitlines()
    assert sources, "apt knows no Debian mirror: run apt-get update"
    suite = min((source.split()[2] for source in sources), key=len)
    if wanted:
        mirror = next(source.split()[1] for source in sources if source.split()[2] == suite)
        suite, sources = wanted, [f"deb {mirror} {wanted} main"]
    # How this machine reaches the mirror.
    settings = [f"--aptopt={line}" for line in run("apt-config", "dump").splitlines()
                if line.lower().startswith(("acquire::check-", "acquire::http"))]
    base.parent.mkdir(parents=True, exist_ok=True)
    unfinished = base.with_name("unfinished.tar")
    run("mmdebstrap", "--variant=apt", "--skip=cleanup/apt/lists", *settings,
        "--dpkgopt=force-unsafe-io", suite, unfinished, *sorted(set(sources)),
        env=os.environ | PROXIES)
    unfinished.rename(base)


class Root:
    """A minimal Debian. Only download() has a network; daemons have a loopback of their own."""

    def __init__(self, directory, suite=None):
        base = BASES / f"{suite or 'base'}.tar"
        if not base.exists():
            make_base(base, suite)
        self.path = directory
        run("tar", "-C", directory, "-xf", base)
        # An installer or a container's runtime writes this file, and no package does.
        (directory / "etc/hosts").write_text("127.0.0.1 localhost\n", "ascii")
        self.enter = None

    def put(self, files, folder):
        (self.path / folder).mkdir(exist_ok=True)
        for file in files:
            shutil.copy(file, self.path / folder)

    def download(self, packages):
        """Fetches what `apt install PACKAGES` will need."""
        run("unshare", "-mpf", "sh", "-ec", MOUNTS, "sh", self.path, "env", "-i", *ENVIRONMENT,
            "sh", "-ec", f"apt-get -q update; {APT} install --download-only {packages}")

    def attempt(self, script, **options):
        return attempt(*self.enter, "sh", "-ec", script, **options)

    def run(self, script, **options):
        return run(*self.enter, "sh", "-ec", script, **options)

    def wait_until(self, script):
        wait_for(lambda: self.attempt(script).returncode == 0, script, timeout=120, interval=0.2)

    def without_init(self):
        """As a container: its process 1 only reaps."""
        return self._contained("perl", "-e", "$SIG{CHLD} = 'IGNORE'; sleep")

    def _contained(self, *first):
        return self._running(first[0], signal.SIGKILL, [
            "unshare", "-mnpf", "sh", "-ec", "ip link set lo up" + MOUNTS, "sh", self.path, *first])

    def booted(self):
        """With systemd as process 1. It must have been installed."""
        # Only a systemd on this machine could give it a unit of its own.
        unit = [] if pathlib.Path("/run/systemd/system").exists() else ["--keep-unit"]
        return self._running("systemd", signal.SIGRTMIN + 4, [
            "systemd-nspawn", "--quiet", "--boot", "--register=no", *unit,
            "--private-network", "--link-journal=no", "--machine=holdfast-test",
            f"--directory={self.path}"])

    @contextlib.contextmanager
    def _running(self, name, ending, command):
        log = self.path.with_suffix(".log")
        with log.open("wb") as file:
            outer = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=file, stderr=file)
        pid = wait_for(lambda: child_named(outer.pid, name), log.read_text, timeout=120)
        self.enter = ["nsenter", f"--target={pid}", "--all", "--root", "--wd", "env", "-i",
                      *ENVIRONMENT]
        try:
            with guardian.undone_by(["kill", f"-{int(ending)}", str(pid)]):
                yield self
        finally:
            outer.wait(120)


def conda_environment(name, *arguments):
    """From conda-forge, and kept."""
    prefix = BASES / name
    if not (prefix / "complete").exists():
        shutil.rmtree(prefix, ignore_errors=True)
        run("micromamba", "create", "--yes", "--prefix", prefix, "--override-channels", "--channel",
            "conda-forge", *arguments, env=os.environ | PROXIES)
        (prefix / "complete").touch()
    return prefix


class Floor(Root):
    """Only glibc 2.34, GCC 11's runtime and BusyBox."""

    def __init__(self, directory):
        self.path = directory
        oldest = conda_environment("floor", "--no-deps", "sysroot_linux-64=2.34",
                                   "libstdcxx-ng=11.2", "libgcc-ng=11.2")
        for folder in "dev", "etc", "lib64", "proc", "root", "tmp", "usr/bin":
            (directory / folder).mkdir(parents=True)
        directory.chmod(0o755)
        (directory / "tmp").chmod(0o1777)
        (directory / "bin").symlink_to("usr/bin")
        (glibc,) = oldest.glob("*/sysroot/lib64")
        self.put([*(glibc / name for name in GLIBC.split()), oldest / "lib/libstdc++.so.6",
                  oldest / "lib/libgcc_s.so.1"], "lib64")
        self.put(["/bin/busybox"], "usr/bin")
        for command in set(run("/bin/busybox", "--list").split()) - {"busybox"}:
            (directory / "usr/bin" / command).symlink_to("busybox")
        (directory / "etc/passwd").write_text("root:x:0:0::/root:/bin/sh\n", "ascii")
        (directory / "etc/group").write_text("root:x:0:\n", "ascii")

    def without_init(self):
        return self._contained("ash", "-c", "while :; do sleep 1000; done")


def child_named(pid, name):
    with contextlib.suppress(OSError):
        for child in pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text("ascii").split():
            if pathlib.Path(f"/proc/{child}/comm").read_text("ascii").strip() == name:
                return int(child)
    return None
