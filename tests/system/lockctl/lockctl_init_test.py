"""lockctl init: the folders that it writes, and what it refuses."""

import os
import resource
import subprocess
import tomllib

import pytest

import pages
from cell import binary, own_address
from shell import Shell


@pytest.fixture(name="lockctl")
def lockctl_in_an_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    with Shell(own_address() + ":7440") as shell:
        yield shell


def contents(folder):
    return {path: path.is_file() and path.read_bytes() for path in folder.rglob("*")}


LONG = ".".join(["n" * 56] * 4) + ".nn"


@pytest.mark.parametrize("typed, folder, address, listens, metrics", [
    ("lock1", "lock1", "lock1:7420", "[::]:7420", "[::]:7430"),
    ("Lock1.example:7430", "Lock1.example", "Lock1.example:7430", "[::]:7430", "[::]:7431"),
    ("10.0.0.1:7500", "10.0.0.1", "10.0.0.1:7500", "10.0.0.1:7500", "10.0.0.1:7430"),
    ("fd00::1", "fd00::1", "[fd00::1]:7420", "[fd00::1]:7420", "[fd00::1]:7430"),
    ("[fd00::1]", "fd00::1", "[fd00::1]:7420", "[fd00::1]:7420", "[fd00::1]:7430"),
    ("[::1]:7500", "::1", "[::1]:7500", "[::1]:7500", "[::1]:7430"),
    pytest.param(LONG, LONG, LONG + ":7420", "[::]:7420", "[::]:7430", id="longest"),
])
def test_the_daemon_takes_a_moved_folder(lockctl, typed, folder, address, listens, metrics):
    assert lockctl.code("init", "a", typed, "c") == 0
    os.rename(f"holdfast-cell/{folder}", "moved")
    os.rename("holdfast-cell", "gone")
    read = subprocess.run([binary("daemon/holdfastd"), "--config", "moved/holdfastd.toml",
                           "--check-config"], capture_output=True, text=True, check=False)
    assert (read.returncode, read.stderr) == (0, "")
    config = tomllib.loads(read.stdout)
    assert (config["id"], config["tls"]) == (2, "required")
    assert config["cluster"] == ["1=a:7420", f"2={address}", "3=c:7420"]
    assert listens in config["listen"] and config["http"] == metrics
    assert "unix:" not in str(config["listen"]), "a plain user can't write to /run"


@pytest.mark.parametrize("nodes, admin, out", [(3, "admin", "cell"), (1, 'O\'Neil "$x"', "-a b/")])
def test_the_printed_commands_start_a_cell_on_loopback(lockctl, tmp_path, nodes, admin, out):
    own = own_address().split(".", 2)[2]
    hosts = [f"127.{200 + i}.{own}:7440" for i in range(nodes)]
    said = lockctl.run("init", *hosts, "--admin", admin, f"--out={out}").stdout
    commands = "".join(line for line in said.splitlines(True) if line.startswith("  "))
    pages.check_steps([
        (f"set -e; {{\n{commands}}} >&2\n", ""),
        ('mv "${HOLDFAST_KEY%/*}" holdfast; unset ${!HOLDFAST_C*} HOLDFAST_{KEY,ENDPOINTS}\n', ""),
        ("XDG_CONFIG_HOME=$PWD lockctl run job -- echo held\n", "held\n"),
        (f"lockctl --endpoints {hosts[0]} --cacert holdfast/ca.crt run job -- true || echo $?\n",
         "77\n")], tmp_path, pages.environment(), compared=str)


@pytest.mark.parametrize("typed, words", [
    ([], "HOST"),
    *((list("abcdefg"[:count]), "1, 3 or 5") for count in (2, 4, 7)),
    *(([one, "b", other], "same host") for one, other in [
        ("a", "a"), ("a", "A:7420"), ("a:1", "a:2"), ("fd00::1", "[FD00:0::01]:7"),
        ("localhost", "127.0.0.1")]),
    *((["a", "b", host], "HOST") for host in [
        "", ".", "..", "../x", "/x", "x/y", ".x", "x.", "x..y", "x-", "x y", "x\ny", "x,y", "1=x",
        "x:", "x:0", "x:65536", "x:y", ":7420", "7420", "10.0.0.256", "127.1", "0x7f.0x1",
        "0.0.0.0", "::", "[::1", "fd00:::1", "[fe80::1%lo]", "*.x.y", "unix:/x", "https://x",
        "root@x", "é", "n" * 64, LONG + "n", "ca", "CA:7420", "admin"]),
    (["alice", "--admin", "Alice"], "--admin"),
    *((["a", f"--admin={name}"], "--admin") for name in [
        "", "ca", ".", "..", "../x", "x/y", "-x", "*", "@x", "unix:x", "holdfast-node", "n" * 65]),
    (["a", "--out", ""], "--out"),
])
def test_a_bad_argument_is_refused_before_anything_is_written(lockctl, typed, words):
    done = lockctl.run("init", *typed)
    assert (done.returncode, done.stdout) == (2, "") and words in done.stderr
    assert not os.listdir()


@pytest.mark.parametrize("name", ["ca", "c", "admin"])
@pytest.mark.parametrize("make", [os.mkdir, os.mknod, lambda name: os.symlink("nowhere", name)])
def test_nothing_is_overwritten(lockctl, name, make):
    make(name)
    done = lockctl.run("init", "a", "b", "c", "--out", ".")
    assert done.returncode == 1 and f"{name}' exists" in done.stderr
    assert os.listdir() == [name]


@pytest.mark.parametrize("umask", [0, 0o077, 0o777])
def test_the_keys_are_private_whatever_the_umask(lockctl, tmp_path, umask):
    assert lockctl.code("init", "a", "--out", ".", umask=umask) == 0
    assert {str(path.relative_to(tmp_path)): path.stat().st_mode & 0o777
            for path in contents(tmp_path)} == {
        "ca": 0o700, "ca/ca.crt": 0o644, "ca/ca.key": 0o600,
        "a": 0o755, "a/ca.crt": 0o644, "a/node-a.crt": 0o644, "a/node-a.key": 0o600,
        "a/holdfastd.toml": 0o644, "a/install.sh": 0o755,
        "admin": 0o755, "admin/ca.crt": 0o644, "admin/admin.crt": 0o644, "admin/admin.key": 0o600,
        "admin/client.toml": 0o644}


@pytest.mark.parametrize("out", [".", "new/er"])
@pytest.mark.parametrize("size", [100, 1500])  # too small for the first key; for install.sh
def test_a_failure_half_way_leaves_nothing(lockctl, tmp_path, out, size):
    (tmp_path / "mine").write_text("kept", encoding="utf-8")
    before = contents(tmp_path)
    # Python ignores SIGXFSZ, and so does lockctl then.
    done = lockctl.run("init", "a", "b", "c", "--out", out, restore_signals=False,
                       preexec_fn=lambda: resource.setrlimit(resource.RLIMIT_FSIZE, (size, size)))
    assert done.returncode == 74 and "can't write" in done.stderr
    assert contents(tmp_path) == before
    assert lockctl.code("init", "a", "b", "c", "--out", out) == 0
