"""The manual's procedures, typed as they stand there, on machines with the names that it has."""

import json
import os
import pathlib
import re
import shutil
import subprocess

import pytest

import guardian
import network
from cell import ROOT, binary, wait_for

pytestmark = pytest.mark.needs("networks")

MACHINES = [f"lock{i}" for i in range(1, 6)]
FOUNDERS = "1=lock1:7420,2=lock2:7420,3=lock3:7420"


def blocks(page, heading):
    """The commands shown in a section."""
    section = (ROOT / "docs" / page).read_text(encoding="utf-8").split(heading, 1)[1]
    found = re.findall(r"```(?:console|sh)\n(.*?) *```", section.split("\n##")[0], re.DOTALL)
    return [[line.strip().removeprefix("$ ") for line in block.replace("\\\n", "").splitlines()]
            for block in found]


class Machines:
    """Each has a name that all know, a network of its own, and its own /var/lib/holdfast."""

    def __init__(self, directory):
        self.directory = directory
        self.network = network.Network(*MACHINES)
        self.daemons = {}
        path = f"{binary('daemon/holdfastd').parent}:{binary('bindings/cli/lockctl').parent}"
        self.env = {**{k: v for k, v in os.environ.items() if not k.startswith("HOLDFAST")},
                    "PATH": f"{path}:{os.environ['PATH']}",
                    "HOLDFAST_ENDPOINTS": ",".join(f"{name}:7420" for name in MACHINES[:3])}

    def __enter__(self):
        self.network.__enter__()
        names = "127.0.0.1 localhost\n" + "".join(f"{self.network.address(name)} {name}\n"
                                                  for name in MACHINES)
        self.files = []
        for name in MACHINES:
            folder = pathlib.Path("/etc/netns") / self.network.namespace(name)
            made = guardian.undone_by(["rm", "-r", folder], do=["mkdir", "-p", folder])
            made.__enter__()
            self.files.append(made)
            (folder / "hosts").write_text(names, encoding="utf-8")
        return self

    def __exit__(self, *_):
        for name in list(self.daemons):
            self.kill(name)
        for made in self.files:
            made.__exit__(None, None, None)
        self.network.__exit__()

    def data_dir(self, name):
        return self.directory / name

    def command(self, name, line):
        return {"args": [*self.network.enter(name), "sh", "-c", "exec " + line],
                "cwd": self.directory,
                "env": {**self.env, "HOLDFASTD_DATA_DIR": str(self.data_dir(name))}}

    def start(self, name, line):
        with open(self.directory / f"{name}.log", "ab") as log:
            self.daemons[name] = subprocess.Popen(**self.command(name, line), stdout=log,
                                                  stderr=log, stdin=subprocess.DEVNULL)

    def log(self, name):
        return (self.directory / f"{name}.log").read_text(errors="replace")

    def stop(self, name):
        self.daemons[name].terminate()
        return self.daemons.pop(name).wait(20)

    def kill(self, name):
        self.daemons[name].kill()
        self.daemons.pop(name).wait()

    def run(self, name, line, timeout=60):
        return subprocess.run(**self.command(name, line), capture_output=True, text=True,
                              timeout=timeout, check=False)

    def type(self, line, at="lock1"):
        """One line of the manual: a daemon goes on running, all else must succeed."""
        prompt = re.match(r"(lock\d)\$ ", line)
        name, line = (prompt[1], line[prompt.end():]) if prompt else (at, line)
        if line.startswith("holdfastd"):
            return self.start(name, line)
        # A newcomer has to catch up first, as the text around says.
        tries = []
        wait_for(lambda: tries.append(self.run(name, line)) or tries[-1].returncode == 0,
                 lambda: f"{line}: {tries[-1].stdout}{tries[-1].stderr}", 40, interval=0.2)
        return tries[-1].stdout

    def found(self, *names):
        for i, name in enumerate(names, 1):
            self.start(name, f"holdfastd --id {i} --cluster {FOUNDERS} --tls off")
        self.type("lockctl leader")

    def members(self):
        return self.type("lockctl members")


@pytest.fixture(name="machines")
def machines_with_names(tmp_path):
    with Machines(tmp_path) as machines:
        yield machines


def test_a_cell_of_one_node_is_kept_and_grows(machines):
    machines.start("lock1", "holdfastd --listen 127.0.0.1:7420")
    machines.type("lockctl --endpoints 127.0.0.1:7420 key put kept value")
    machines.stop("lock1")
    machines.start("lock1", f"holdfastd --id 1 --cluster {FOUNDERS}")
    assert machines.daemons.pop("lock1").wait(20) == 78
    assert "From one node to three" in machines.log("lock1")
    (steps,) = blocks("install.md", "### From one node to three")
    for line in steps:
        machines.type(line)
    assert machines.type("lockctl key get kept")
    # "From then on all three may be started with the same --cluster."
    for name in MACHINES[:3]:
        machines.stop(name)
    machines.found(*MACHINES[:3])
    assert machines.members().count(" yes ") == 3


def test_a_dead_node_is_replaced(machines):
    machines.found(*MACHINES[:3])
    machines.kill("lock2")
    (steps,) = blocks("membership.md", "### Replace node 2")
    for line in steps:
        machines.type(line)
    assert "lock4:7420" in machines.members() and "lock2:7420" not in machines.members()


def test_three_nodes_become_five(machines):
    machines.found(*MACHINES[:3])
    for line in blocks("membership.md", "### Grow from three nodes to five")[0]:
        machines.type(line)
    assert machines.members().count(" yes ") == 5


def test_a_backup_is_restored(machines):
    machines.found(*MACHINES[:3])
    machines.type("lockctl key put kept value")
    machines.type("lockctl snapshot save cell.hf")
    machines.type("lockctl key put lost value")
    for name in MACHINES[:3]:
        machines.stop(name)
    machines.type("lockctl snapshot inspect cell.hf")
    put_in_place(machines, blocks("backup.md", "## Restoring")[0])
    assert machines.type("lockctl key get kept")
    assert machines.run("lock1", "lockctl key get lost").returncode == 1


def test_a_compressed_backup_is_restored(machines):
    machines.found(*MACHINES[:3])
    machines.type("lockctl key put kept value")
    for line in blocks("backup.md", "## Backing up")[0]:
        machines.type(line)
    machines.type("mv cell-*.hf.gz cell.hf.gz")
    for name in MACHINES[:3]:
        machines.stop(name)
    put_in_place(machines, blocks("backup.md", "### A compressed backup")[0])
    assert machines.type("lockctl key get kept")


def put_in_place(machines, restoring):
    """Makes the directories, moves each to its machine, and starts all."""
    for line in restoring:
        machines.type(line)
    for i, name in enumerate(MACHINES[:3], 1):
        shutil.rmtree(machines.data_dir(name))
        (machines.directory / "new" / str(i)).rename(machines.data_dir(name))
    machines.found(*MACHINES[:3])


def test_a_cell_that_lost_its_majority_becomes_three_again(machines):
    machines.found(*MACHINES[:3])
    machines.type("lockctl key put kept value")
    wait_for(lambda: len(set(applied_slots(machines))) == 1, "a node lags")
    for name in MACHINES[:3]:
        machines.kill(name)
    for name in ("lock2", "lock3"):
        shutil.rmtree(machines.data_dir(name))
    machines.start("lock1", f"holdfastd --id 1 --cluster {FOUNDERS} --tls off --force-new-cell")
    machines.type("lockctl leader")
    machines.stop("lock1")
    machines.found("lock1")
    (steps,) = blocks("backup.md", "## Losing the majority")
    for line in steps:
        machines.type(line)
    machines.kill("lock1")
    assert machines.type("lockctl key get kept") == "value\n"


def applied_slots(machines):
    status = json.loads(machines.type("lockctl -o json status"))
    return [node.get("applied") for node in status["nodes"]]


def test_what_an_old_cell_knew_is_brought_back(machines):
    """Node 1 was forced by mistake, and the others went on without it for a while."""
    machines.found(*MACHINES[:3])
    for name in MACHINES[:3]:
        machines.stop(name)
    machines.start("lock1", f"holdfastd --id 1 --cluster {FOUNDERS} --tls off --force-new-cell")
    machines.type("lockctl --endpoints lock1:7420 leader")
    machines.stop("lock1")
    machines.found("lock1", "lock2", "lock3")
    for name in ("lock2", "lock3"):
        assert machines.daemons.pop(name).wait(20) == 78
        assert "has ended" in machines.log(name)
    machines.stop("lock1")
    (restoring,) = blocks("backup.md", "## When an old cell comes back")
    record = str(machines.data_dir("lock2"))
    put_in_place(machines, [line.replace("/var/lib/holdfast", record) for line in restoring])
