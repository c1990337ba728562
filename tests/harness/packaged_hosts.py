"""Debian hosts for the manual's commands, each with its own network, /etc, /usr, /var and /run.

The package's init script, configuration and user, and the modes of files are real. Small scripts
stand in for apt, ssh, scp, sudo and systemctl.
"""

import contextlib
import os
import pathlib
import subprocess
from collections.abc import Iterator

import guardian
from cell import ROOT, binary
from network import Network

# Process 1 of a host. It reaps orphans, and ends the host when its input is closed.
BOOT = """
mount -t tmpfs -o mode=755 none /run
for dir in etc usr var; do
  mkdir /run/$dir.upper /run/$dir.work
  mount -t overlay -o lowerdir=/$dir,upperdir=/run/$dir.upper,workdir=/run/$dir.work none /$dir
done
rm -rf /etc/holdfast /etc/hosts /var/lib/holdfast /var/log/holdfastd.log /usr/sbin/policy-rc.d
echo "$1" >/etc/hosts
mkdir -p /run/home/root
read -r pid _ </proc/self/stat
mount -t proc none /proc
echo "$pid"
exec perl -e '$SIG{CHLD} = "IGNORE"; <STDIN>'
"""
STAND_INS = {
    "sudo": 'exec "$@"',
    "apt": """
install "$BUILD/bindings/cli/lockctl" /usr/bin
[ ! -e "$BUILD/bindings/cpp/libholdfast.so.1" ] ||
  install "$BUILD/bindings/cpp/libholdfast.so.1" /usr/lib
case $* in *holdfastd_*) ;; *) exit ;; esac
install "$BUILD/daemon/holdfastd" /usr/bin
install "$SOURCE/debian/holdfastd.init" /etc/init.d/holdfastd
install -D -m 644 -t /etc/holdfast "$SOURCE/packaging/holdfastd.toml"
systemd-sysusers - <"$SOURCE/packaging/holdfast.sysusers"
service holdfastd start
""",
    "ssh": """
user=${1%@*} pid=$(cat "$HOSTS/${1#*@}.pid")
shift
exec nsenter --target="$pid" --mount --net --pid setpriv --reuid="$user" --regid="$user" \\
  --clear-groups env -u HOLDFAST_ENDPOINTS -u HOLDFAST_CACERT -u HOLDFAST_CERT -u HOLDFAST_KEY \\
  -C "/run/home/$user" HOME="/run/home/$user" sh -c "$*"
""",
    "scp": """
for target; do :; done
for file; do
  case $file in -r | "$target") continue ;; esac
  tar -C "${file%/*}" -c "${file##*/}" | ssh "${target%:*}" tar -x -C "./${target#*:}"
done
""",
    "systemctl": """
case $* in
  "start holdfastd" | "stop holdfastd" | "restart --no-block holdfastd") service holdfastd "$1" ;;
  "enable --now "*) grep -q ^WantedBy= "$SOURCE/packaging/$3"; touch "/run/$3" ;;
  "start "*)
    unit=$(sed -z 's/\\\\\\n//g; s/@bindir@/\\/usr\\/bin/g; s/%%/%/g; s/\\$\\$/$/g' \\
      "$SOURCE/packaging/$2")
    value() { echo "$unit" | sed -n "s/^$1=//p"; }
    export STATE_DIRECTORY="/var/lib/$(value StateDirectory)"
    install -d -o "$(value User)" "$STATE_DIRECTORY"
    runuser -u "$(value User)" -- sh -c "$(value ExecStart)" ;;
  *) exit 1 ;;
esac
""",
}


class Hosts:
    def __init__(self, directory: pathlib.Path) -> None:
        self.env = {"PATH": f"{directory}:/usr/sbin:/usr/bin:/sbin:/bin", "HOSTS": str(directory),
                    "SOURCE": str(ROOT), "BUILD": str(binary("daemon/holdfastd").parents[1]),
                    guardian.MARK: os.environ[guardian.MARK]}

    def attempt(self, script: str, host: str = "workstation") -> subprocess.CompletedProcess[str]:
        """Runs it as root, until a command fails."""
        return subprocess.run(["ssh", f"root@{host}", 'bash -ec "$SCRIPT"'], text=True, timeout=300,
                              env=self.env | {"SCRIPT": script}, stdin=subprocess.DEVNULL,
                              capture_output=True, check=False)

    def run(self, script: str, host: str = "workstation") -> str:
        done = self.attempt(script, host)
        assert done.returncode == 0, script + done.stdout + done.stderr
        return done.stdout


@contextlib.contextmanager
def empty_hosts(directory: pathlib.Path, *names: str) -> Iterator[Hosts]:
    """These hosts, and a workstation from which ssh reaches them."""
    for name, script in STAND_INS.items():
        (directory / name).write_text("#!/bin/sh -e\n" + script, encoding="utf-8")
        (directory / name).chmod(0o755)
    with Network("workstation", *names) as network, contextlib.ExitStack() as booted:
        for name in network.hosts:
            # Debian gives a host's own name this address.
            known = "".join(f"{'127.0.1.1' if each == name else network.address(each)} {each}\n"
                            for each in names)
            # The workstation must see the others' processes, to enter them.
            own_pids = ["--pid", "--fork"] if name in names else []
            first = booted.enter_context(subprocess.Popen(
                [*network.enter(name), "unshare", "--mount", *own_pids, "sh", "-ec", BOOT, "sh",
                 known], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, umask=0o022))
            assert first.stdout
            (directory / f"{name}.pid").write_text(str(int(first.stdout.readline())), "ascii")
        yield Hosts(directory)
