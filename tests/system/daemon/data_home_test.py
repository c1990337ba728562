"""A packaged node serves from its configured directory or not at all, and root may help it."""

import contextlib
import json
import os
import re
import shutil
import subprocess

import pytest

from cell import FORCE_NOW, Cell, binary, wait_for

pytestmark = pytest.mark.needs("mounts", "other users")

REFUSED = 78
NOBODY = 65534
AS_NOBODY = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
# $0 has the machine's own /var/lib, and what its /etc has in addition.
MOUNTS = """
mount --bind "$0/lib" /var/lib
mount -t overlay overlay -o "lowerdir=$0/etc:/etc" /etc
exec "$@"
"""


class Machine:
    """One node, with a /var/lib/holdfast and an /etc/holdfast of its own."""

    def __init__(self, cell):
        self.cell = cell
        self.node = cell.nodes[1]
        self.root = cell.directory
        self.root.chmod(0o755)
        self.default = self.root / "lib/holdfast"
        self.etc = self.root / "etc/holdfast"
        self.disk = self.root / "disk/holdfast"
        self.default.mkdir(parents=True)
        self.etc.mkdir(parents=True)
        self.enter = ["unshare", "-m", "sh", "-ec", MOUNTS, str(self.root)]
        # The build may lie where only root can look.
        self.daemon = shutil.copy(binary("daemon/holdfastd"), self.root)
        self.configure()

    def configure(self, data_dir=None):
        text = f'listen = "{self.node.address}"\nlog-format = "json"\n'
        text += f'cluster = "1={self.node.address}"\n'
        text += f'data-dir = "{data_dir}"\n' if data_dir else ""
        (self.etc / "holdfastd.toml").write_text(text)

    def spawn(self, *args, user=(), as_service=True):
        env = {**os.environ, **({"STATE_DIRECTORY": "/var/lib/holdfast"} if as_service else {})}
        self.node.spawn([*self.enter, *user, self.daemon, *args], env)

    @contextlib.contextmanager
    def serving(self, *args, **how):
        self.spawn(*args, **how)
        self.cell.wait_logged(1, "leading")
        yield
        assert self.cell.stop(1) == 0

    def refusal(self, *args, **how):
        self.spawn(*args, **how)
        assert self.cell.wait_exit(1) == REFUSED
        last = self.node.log()[-1]
        return last.get("reason", last["message"])

    def follow(self, advice, words):
        """Runs the command that the advice has for one case."""
        command = re.search(words + r".*?, run: (.*?)(?: \. |$)", advice)[1]
        subprocess.run([*self.enter, "sh", "-ec", f"PATH={self.root}:$PATH; {command}"], check=True)

    def lockctl(self, *args):
        done = self.cell.lockctl(*args)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def token(self):
        return int(self.lockctl("run", "x", "--", "sh", "-c", "echo $HOLDFAST_TOKEN"))


@pytest.fixture(name="machine")
def fixture_machine():
    with Cell(nodes=1, start=False) as cell:
        yield Machine(cell)


def test_tokens_continue_in_another_directory_and_a_missing_disk_founds_no_cell(machine):
    with machine.serving():
        before = machine.token()
    machine.spawn("--give-up-cell")
    assert machine.cell.wait_exit(1) == 0
    machine.configure(machine.disk)
    with machine.serving():
        assert machine.token() > before
        held = json.loads(machine.lockctl("-o", "json", "acquire", "held", "--ttl", "1h"))
    assert (machine.disk / "log.db").exists() and not (machine.default / "log.db").exists()

    machine.disk.rename(machine.root / "unmounted")
    for as_service in (True, False):
        assert "Mount the disk" in machine.refusal(as_service=as_service)
    assert "has no data" in machine.refusal("--give-up-cell")
    assert "has no data" in machine.refusal("--force-new-cell")
    assert not machine.disk.exists()
    machine.configure()
    assert f'Set data-dir = "{machine.disk}"' in machine.refusal()

    (machine.root / "unmounted").rename(machine.disk)
    machine.configure(machine.disk)
    with machine.serving():
        machine.lockctl("verify", "held", held["token"])

    shutil.rmtree(machine.disk)
    machine.follow(machine.refusal(), "To begin without")
    with machine.serving():
        assert machine.cell.lockctl("held", "held").returncode == 1


@pytest.mark.parametrize("choice, is_kept", [("To go on", True), ("To begin without", False)])
def test_a_used_cell_is_left_behind_only_as_the_operator_says(machine, choice, is_kept):
    with machine.serving():
        machine.lockctl("key", "put", "k", "v")
    machine.configure(machine.disk)
    advice = machine.refusal()
    assert "has no data, but /var/lib/holdfast has" in advice
    machine.follow(advice, choice)
    with machine.serving():
        assert machine.cell.lockctl("key", "get", "k").returncode == (0 if is_kept else 1)


def test_tokens_go_on_after_a_cell_that_was_discarded_as_advised(machine):
    with machine.serving():
        last = [machine.token() for _ in range(3)][-1]
    machine.configure(machine.disk)
    machine.follow(machine.refusal(), "To discard")
    with machine.serving():
        assert machine.token() > last


def test_what_can_t_be_seen_is_not_taken_for_missing(machine):
    machine.etc.chmod(0o700)
    assert "holdfastd.toml: can't be read: Permission" in machine.refusal(user=AS_NOBODY)
    (machine.root / "link").symlink_to(machine.root / "nowhere")
    machine.configure(machine.root / "link/holdfast")
    assert "leads nowhere" in machine.refusal()
    (machine.etc / "holdfastd.toml").unlink()
    (machine.etc / "holdfastd.toml").symlink_to("nowhere")
    assert "leads nowhere" in machine.refusal()
    shutil.rmtree(machine.etc)
    machine.etc.symlink_to("nowhere")
    assert "leads nowhere" in machine.refusal()


def test_what_root_does_by_hand_leaves_files_that_the_service_can_open(machine):
    def check_service():
        assert {path.stat().st_uid for path in machine.default.rglob("*")} == {NOBODY}
        with machine.serving(user=AS_NOBODY):
            machine.token()

    os.chown(machine.default, NOBODY, NOBODY)
    with machine.serving(user=AS_NOBODY, as_service=False):  # its user means its directory
        machine.token()
    machine.spawn("--give-up-cell", as_service=False)
    assert machine.cell.wait_exit(1) == 0
    check_service()

    with machine.serving(user=AS_NOBODY):
        machine.cell.join(2)
        machine.cell.wait_learner(2)
        machine.cell.kill(2)
    machine.spawn(*FORCE_NOW, as_service=False)
    wait_for(lambda: machine.cell.leader() == 1, "the forced node doesn't lead")
    machine.cell.kill(1)
    check_service()
    assert len(list(machine.default.glob("state*.db"))) == 1


@pytest.mark.parametrize("listen", ["", 'listen = "0.0.0.0:7420"\n'], ids=["as shipped", "listens"])
def test_an_unconfigured_service_starts_nothing_and_has_not_failed(machine, listen):
    (machine.etc / "holdfastd.toml").write_text(listen)
    machine.enter.insert(1, "-n")  # a wrong start would listen on the default port
    machine.spawn()
    assert machine.cell.wait_exit(1) == 0
    assert machine.node.logged("lockctl init") and not list(machine.default.iterdir())


def test_a_service_without_cluster_serves_its_data_or_reports_its_loss(machine):
    with machine.serving():
        machine.lockctl("key", "put", "k", "v")
    (machine.etc / "holdfastd.toml").write_text(f'listen = "{machine.node.address}"\n')
    with machine.serving():
        assert machine.lockctl("key", "get", "k") == "v\n"
    (machine.default / "log.db").unlink()
    assert "log.db" in machine.refusal()
