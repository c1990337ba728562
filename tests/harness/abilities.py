"""What this process may do to the machine. Uid 0 doesn't tell: root in a container may not mount.

A test says what it needs by `@pytest.mark.needs("mounts", "other users")`, and is skipped with the
reason where a trial of that fails. It names the programs of TOOLS in the same way.
"""

import functools
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import tempfile

# The programs of a build with conda-forge load their libraries from below a user's home.
CONDA = pathlib.Path(__file__).resolve().parents[2] / "build/conda"
LIBRARIES = CONDA.resolve() if CONDA.exists() else "/"
# Each is a script for sh, and runs in an empty folder. Namespaces make sure that it leaves nothing.
TRIALS = {
    "other users": "chown 65534 . && setpriv --reuid=65534 --regid=65534 --clear-groups "
                   f"ls {shlex.quote(str(LIBRARIES))}",
    "capabilities": "setpriv --bounding-set=-kill --reuid=65534 --inh-caps=+dac_override "
                    "--ambient-caps=+dac_override true",
    "devices": "mknod null c 1 3",
    "tracing": "strace -o /dev/null true",
    "mounts": "unshare --mount mount -t tmpfs none .",
    "overlays": "mkdir top && unshare --mount sh -ec 'mount -t tmpfs none top; cd top; mkdir u w; "
                "mount -t overlay -o lowerdir=/etc,upperdir=u,workdir=w none /etc'",
    "loop devices": "truncate -s 1M disk && /sbin/mkfs.ext4 -q disk && "
                    "unshare --mount mount -o loop disk .",
    "namespaces": "unshare --net --uts --pid --fork --mount-proc ip link set lo up",
    "choice of pids": "unshare --pid --fork --mount-proc sh -c "
                      "'echo 2 >/proc/sys/kernel/ns_last_pid'",
    "networks": "unshare --net --mount sh -ec 'mount -t sysfs none /sys; ip link add type veth; "
                "sysctl -w net.ipv4.ip_forward=1; nft add table ip trial'",
    "TUN devices": "unshare --net ip tuntap add mode tun",
}
# No right makes up for a kernel or a container that lacks these.
FILES = {"loop devices": "/dev/loop-control", "TUN devices": "/dev/net/tun",
         "choice of pids": "/proc/sys/kernel/ns_last_pid"}
# Debian has these programs, and packaging/environment.yml doesn't.
TOOLS = {"faketime", "mandoc", "ss"}
DENIED = "needs root"  # how the reason for a failed trial begins, also in doctest's cases
# The reasons for a skip that ./dev can't remove. debian-packages.txt says why PostgreSQL is one.
NOT_INSTALLABLE = (DENIED, "this machine has no", "needs a clone", "needs the git history",
                   "needs writable cgroup", "needs threadsanitizer", "postgresql")
CAP_NET_ADMIN, CAP_SYS_PTRACE, CAP_SYS_ADMIN = 12, 19, 21


@functools.cache
def why_not(ability: str) -> str:
    """Empty if this process has the ability."""
    if ability in TOOLS:
        return "" if shutil.which(ability) else f"needs {ability}, which isn't installed"
    if not os.path.exists(FILES.get(ability, "/")):
        return f"needs {ability}: this machine has no {FILES[ability]}"
    with tempfile.TemporaryDirectory() as folder:
        tried = subprocess.run(["sh", "-c", TRIALS[ability]], cwd=folder, capture_output=True,
                               stdin=subprocess.DEVNULL, text=True, check=False)
    said = tried.stderr.strip().rpartition("\n")[2]
    return f"{DENIED}'s rights, for {ability}: {said}" if tried.returncode else ""


def lacks_program(skip: str) -> bool:
    """Whether a line `CASE: REASON` reports a missing program or library, which ./dev installs."""
    is_missing = re.search(r": needs |(is not|isn't) installed| is missing", skip)
    return bool(is_missing) and not any(words in skip.lower() for words in NOT_INSTALLABLE)


def is_privileged() -> bool:
    """Whether every trial should succeed. CI asks, so that a broken trial can't hide tests."""
    status = pathlib.Path("/proc/self/status").read_text(encoding="utf-8")
    held = int(re.findall(r"CapEff:\s*(\w+)", status)[0], 16)
    # In a user namespace, capabilities count for little.
    users = pathlib.Path("/proc/self/uid_map")
    is_nested = users.exists() and users.read_text().split() != ["0", "0", str(2**32 - 1)]
    return not is_nested and all(
        held >> bit & 1 for bit in (CAP_NET_ADMIN, CAP_SYS_PTRACE, CAP_SYS_ADMIN))
