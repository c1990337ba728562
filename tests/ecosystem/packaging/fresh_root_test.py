"""What users do, in a fresh Debian: packages with and without systemd, the wheel, the image.

It needs root, the Debian mirror, and HOLDFAST_LONG=1: ./dev test --long fresh_root_test.py
"""

import json
import os
import re
import shlex
import shutil

import pytest

from cell import ROOT
from containers import ALONE, SOCKET_ONLY, Container, Image
from roots import APT, Root
from tools import LOCAL_CELL, SINGLE_NODE, run, version

pytestmark = [
    pytest.mark.skipif(not os.environ.get("HOLDFAST_LONG"), reason="only with ./dev test --long"),
    pytest.mark.needs("namespaces")]

SERVICE = "./new/holdfastd_*.deb ./new/lockctl_*.deb ./new/libholdfast1_*.deb"
OLDER = "./old/holdfastd_*.deb ./new/lockctl_*.deb ./new/libholdfast1_*.deb"
FIRST_LOCK = "lockctl --endpoints unix:/run/holdfast/holdfast.sock run demo -- echo hi"
CLUSTER = "1=127.0.0.1:7441,2=127.0.0.1:7442,3=127.0.0.1:7443"
LOCKCTL = "lockctl --endpoints 127.0.0.1:7441,127.0.0.1:7442,127.0.0.1:7443 --timeout 60s"


def dev(command):
    """The files that it made."""
    lines = run(ROOT / "dev", command, timeout=5000).splitlines()
    return [line for line in lines if line.startswith(str(ROOT)) and os.path.isfile(line)]


@pytest.fixture(name="debs", scope="module")
def fixture_debs():
    return dev("deb")


@pytest.fixture(name="root")
def fixture_root(tmp_path):
    (tmp_path / "root").mkdir()
    yield Root(tmp_path / "root")
    shutil.rmtree(tmp_path / "root")


def put_older_daemon(root):
    """The same package under a lower version, in /old."""
    root.run("""mkdir old; dpkg-deb --raw-extract new/holdfastd_*.deb unpacked
                sed -i 's/^Version: .*/Version: 0.0.1/' unpacked/DEBIAN/control
                dpkg-deb -Znone --build unpacked old""")


def check_removal(root):
    assert "data stays in /var/lib/holdfast" in root.run(f"{APT} remove holdfastd")
    assert root.attempt("lockctl --timeout 1s status").returncode == 69
    root.run("test -s /var/lib/holdfast/log.db")
    assert "deleting the node's data" in root.run(f"{APT} purge holdfastd")
    root.run("test ! -e /var/lib/holdfast")
    assert root.run("ls -A /etc/holdfast") == "client.toml\n"  # the user's own, from SINGLE_NODE


def test_without_an_init_system(root, debs):
    root.put(debs, "new")
    root.download("./new/*.deb autopkgtest dpkg-dev g++ pkgconf")
    with root.without_init():
        put_older_daemon(root)
        assert "lockctl init" in root.run(f"{APT} install {OLDER}")
        root.run(SINGLE_NODE.replace("systemctl restart holdfastd", "service holdfastd start"))
        assert root.run(FIRST_LOCK) == "hi\n"
        held = json.loads(root.run("lockctl -o json acquire kept --ttl 1h"))
        before = root.run("cat /run/holdfastd.pid")
        root.run(f"{APT} install ./new/*.deb g++ pkgconf")
        assert root.run("cat /run/holdfastd.pid") != before
        root.run(f"lockctl --timeout 60s verify kept {held['token']}")
        # The program against -dev and the Python package are among these.
        shutil.copytree(ROOT / "debian", root.path / "source/debian")
        root.run(f"{APT} install autopkgtest dpkg-dev")
        said = root.run("autopkgtest --no-built-binaries /source -- null")
        assert len(set(re.findall(r"^(\S+) +PASS", said, re.MULTILINE))) == 3, said
        check_removal(root)


def leader(root):
    return int(json.loads(root.run(f"{LOCKCTL} -o json status"))["leader"])


def main_pid(root):
    return int(root.run("systemctl show --value --property MainPID holdfastd"))


def make_cell_of_three(root):
    """The packaged node has been a cell of one so far."""
    root.run(f"""echo 'cluster = "{CLUSTER}"' >/etc/holdfast/holdfastd.toml
                 systemctl stop holdfastd; holdfastd --give-up-cell
                 systemctl --no-block restart holdfastd
                 for id in 2 3; do
                   systemd-run --unit node$id holdfastd --id $id --data-dir /srv/$id
                 done""")
    root.wait_until(f"{LOCKCTL} run demo -- true")
    root.wait_until("systemctl is-active holdfastd")
    root.run("test -d /var/lib/holdfast/gave-way-*")


def check_backup_timer(root):
    assert root.attempt("systemctl is-enabled holdfast-backup.timer").stdout == "disabled\n"
    root.run("""test ! -e /var/lib/holdfast-backup
                systemctl enable --now holdfast-backup.timer
                systemctl start holdfast-backup.service
                lockctl snapshot inspect /var/lib/holdfast-backup/cell-???.hf""")


def test_under_systemd(root, debs):
    root.put(debs, "new")
    root.download(f"systemd-sysv {SERVICE}")
    with root.without_init():
        root.run(f"{APT} install systemd-sysv")
        put_older_daemon(root)
    with root.booted():
        root.wait_until("systemctl is-active multi-user.target")
        assert "lockctl init" in root.run(f"{APT} install {OLDER}")
        root.run("! systemctl is-failed holdfastd && test ! -e /var/lib/holdfast/log.db")
        assert root.run(SINGLE_NODE) == "hi\n"
        root.run("systemctl is-enabled holdfastd; systemctl reload holdfastd")
        root.wait_until("journalctl -u holdfastd | grep 'reread the configuration'")
        assert root.attempt("runuser -u nobody -- lockctl --timeout 1s ls").returncode != 0

        check_backup_timer(root)
        make_cell_of_three(root)
        if leader(root) != 1:
            root.wait_until(f"{LOCKCTL} leader transfer 1")
        root.run(f"systemd-run --unit job {LOCKCTL} run kept --ttl 30s -- sleep 3600")
        root.wait_until(f"{LOCKCTL} held kept")
        token = json.loads(root.run(f"{LOCKCTL} -o json show kept"))["holders"][0]["token"]
        before = main_pid(root)
        root.run(f"{APT} install {SERVICE}")
        root.wait_until(f"! test -e /proc/{before} && systemctl is-active holdfastd")
        assert leader(root) != 1
        root.run(f"{LOCKCTL} verify kept {token}; systemctl is-active job")

        # Without a majority the node never becomes ready, and apt must not wait for that.
        root.run("systemctl stop job; systemctl stop node2 node3")
        root.run(f"{APT} install --reinstall {SERVICE}", timeout=300)
        root.wait_until("systemctl status holdfastd | grep 'no leader, and is waiting for'")
        check_removal(root)


def configure(root, *lines):
    text = shlex.quote("\n".join(lines))
    root.run(f"echo {text} >/etc/holdfast/holdfastd.toml")


def start_node(root, node_id, port, *more):
    """A node beside the packaged one, which doesn't read that one's file."""
    root.run(f"systemd-run --unit node{node_id} holdfastd --config /dev/null --id {node_id} "
             f"--data-dir /srv/{node_id} --listen 127.0.0.1:{port} {' '.join(more)}")


def restart(root):
    root.run("systemctl --no-block restart holdfastd")


def check_serves(root):
    restart(root)
    root.wait_until("systemctl is-active holdfastd")
    assert root.run(f"{LOCKCTL} key get kept") == "value\n"


def check_refused(root, words):
    restart(root)
    root.wait_until("systemctl show --property ExecMainStatus holdfastd | grep =78")
    root.wait_until(f"journalctl -u holdfastd | grep '{words}'")


def check_giving_up(root):
    root.run(SINGLE_NODE)
    configure(root, f'cluster = "{CLUSTER}"')
    check_refused(root, "give-up-cell")
    root.run("holdfastd --give-up-cell; systemctl --no-block restart holdfastd")
    for node_id in (2, 3):
        start_node(root, node_id, 7440 + node_id, "--cluster", CLUSTER)
    root.wait_until(f"{LOCKCTL} key put kept value")


def check_replacing(root):
    root.run("systemctl stop holdfastd; find /var/lib/holdfast -mindepth 1 -delete")
    configure(root, "id = 4", 'listen = "127.0.0.1:7441"', 'join = "127.0.0.1:7442,127.0.0.1:7443"')
    root.wait_until(f"{LOCKCTL} member remove 1")
    check_serves(root)
    root.wait_until(f"{LOCKCTL} member promote 4")


def check_losing_the_majority(root):
    root.run("systemctl stop node2 node3 holdfastd")
    root.run("systemd-run --unit forced holdfastd --force-new-cell")  # as root
    root.wait_until(f"{LOCKCTL} leader")
    root.run("systemctl stop forced")
    check_serves(root)
    for node_id, port in ((5, 7442), (6, 7443)):
        start_node(root, node_id, port, "--join 127.0.0.1:7441")
        root.wait_until(f"{LOCKCTL} member promote {node_id}")


def check_booting_without_a_leader(root):
    root.run("systemctl stop node5 node6 holdfastd")
    root.run("systemctl stop multi-user.target; systemctl start multi-user.target", timeout=60)
    root.wait_until("systemctl status holdfastd | grep 'no leader, and is waiting for'")


def check_restoring_onto_another_disk(root):
    root.run("""systemctl stop holdfastd
                install -d -o holdfast -g holdfast -m 700 /srv/disk
                lockctl snapshot restore /var/lib/holdfast --data-dir /srv/disk \\
                  --cluster 1=127.0.0.1:7441
                mkdir /etc/systemd/system/holdfastd.service.d
                printf '[Service]\\nReadWritePaths=/srv\\n' \\
                  >/etc/systemd/system/holdfastd.service.d/disk.conf
                systemctl daemon-reload""")
    configure(root, 'listen = "127.0.0.1:7441"', 'data-dir = "/srv/disk"')
    check_serves(root)
    root.run("systemctl stop holdfastd; mv /srv/disk /srv/unmounted")
    check_refused(root, "Mount the disk")
    root.run("mv /srv/unmounted /srv/disk")
    check_serves(root)
    assert "data stays in /srv/disk" in root.run(f"{APT} purge holdfastd")
    root.run("test -s /srv/disk/log.db")


def test_the_procedures_on_a_packaged_machine(root, debs):
    """Root types them, and the service is another user. Each goes on where the last one ended."""
    root.put(debs, "new")
    root.download(f"systemd-sysv {SERVICE}")
    with root.without_init():
        root.run(f"{APT} install systemd-sysv")
    with root.booted():
        root.wait_until("systemctl is-active multi-user.target")
        root.run(f"{APT} install {SERVICE}")
        check_giving_up(root)
        check_replacing(root)
        check_losing_the_majority(root)
        check_booting_without_a_leader(root)
        check_restoring_onto_another_disk(root)


def test_the_wheel(root):
    root.put(dev("wheel"), "wheel")
    root.download("python3-venv")
    with root.without_init():
        root.run(f"{APT} install python3-venv; python3 -m venv venv\n"
                 "venv/bin/pip install --no-index wheel/*.whl")
        advice = root.attempt("venv/bin/python -c 'import holdfast'").stdout
        libraries = re.search(r"\nImportError: .* apt install (.*)", advice)[1]
        root.download(libraries)
        root.run(f"{APT} install {libraries}; venv/bin/python -c {shlex.quote(LOCAL_CELL)}")


def test_the_image_of_the_packages(tmp_path):
    (archive,) = dev("image")
    for kind in ("oci-archive", "docker-archive"):
        config = json.loads(run("skopeo", "inspect", "--config", "--raw", f"{kind}:{archive}"))
        assert config["config"]["Healthcheck"]["Test"][-1].endswith("/readyz")
    run("skopeo", "copy", f"oci-archive:{archive}", f"oci:{tmp_path}/layout:{version()}")
    run("umoci", "unpack", "--image", f"{tmp_path}/layout:{version()}", tmp_path / "bundle")
    assert (tmp_path / "bundle/rootfs/usr/bin/holdfastd").is_file()
    assert (tmp_path / "bundle/rootfs/var/lib/dpkg/status.d/libstdc++6").is_file()
    with Container(Image(archive, tmp_path), tmp_path, ALONE, environment=SOCKET_ONLY) as container:
        container.check_main_job()


def test_compose_takes_its_file():
    said = run("docker-compose", "-f", ROOT / "packaging/compose.yaml", "config", "--services")
    assert said.split() == ["lock1", "lock2", "lock3"]
