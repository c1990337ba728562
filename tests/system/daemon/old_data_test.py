"""What earlier releases left on disk (tests/data) goes on with this one: a cell of one, the last
node of three, and a backup.
"""

import json
import tarfile

import pytest

from cell import FORCE_NOW, RESTORE_NOW, ROOT, Cell, wait_for

DATA = ROOT / "tests/data"
RELEASES = sorted({path.name.rsplit("-", 1)[0] for path in DATA.glob("*.tar.xz")})


def unpack(name, directory):
    directory.mkdir(parents=True, mode=0o700)
    with tarfile.open(DATA / f"{name}.tar.xz") as archive:
        archive.extractall(directory)


@pytest.fixture
def cell(tmp_path):
    with Cell(nodes=1, directory=tmp_path, start=False) as made:
        yield made


def key(cell, name):
    return cell.lockctl("key", "get", name).stdout.strip()


def check_lives(cell):
    assert key(cell, "billing/state") == "closed"
    assert cell.lockctl("key", "put", "new", "value").returncode == 0
    assert key(cell, "new") == "value"


@pytest.mark.parametrize("how", ["stopped", "killed"])
@pytest.mark.parametrize("release", RELEASES)
def test_a_cell_of_one_goes_on(cell, release, how):
    cell.nodes[1].address = "127.3.2.1:7442"  # as the data has it
    unpack(f"{release}-{how}", cell.nodes[1].data_dir)
    cell.start()
    cell.wait_leader()
    check_lives(cell)
    assert cell.lockctl("held", "billing/ledger").returncode == 0
    if how == "killed":
        assert key(cell, "last") == "not recorded"


@pytest.mark.parametrize("release", RELEASES)
def test_an_upgrade_numbers_the_permits_that_are_held(cell, release):
    cell.nodes[1].address = "127.3.2.1:7442"
    unpack(f"{release}-stopped", cell.nodes[1].data_dir)
    cell.start()
    cell.wait_leader()
    assert cell.lockctl("member", "upgrade").returncode == 0
    capacity = json.loads(cell.lockctl("-o", "json", "show", "pool").stdout)["capacity"]
    assert cell.lockctl("acquire", "pool", "--capacity", str(capacity)).returncode == 0
    assert cell.stop(1) == 0
    cell.start(1)
    cell.wait_leader()
    holders = json.loads(cell.lockctl("-o", "json", "show", "pool").stdout)["holders"]
    assert [holder["permitNumbers"] for holder in holders] == [[0, 1], [2]]


@pytest.mark.parametrize("release", RELEASES)
def test_the_last_node_of_three_goes_on_alone(cell, release):
    node = cell.nodes[1]
    node.id = 3
    unpack(f"{release}-node3", node.data_dir)
    cell.start(1, args=FORCE_NOW)
    cell.wait_leader()
    check_lives(cell)


@pytest.mark.parametrize("release", RELEASES)
def test_a_backup_is_restored(cell, release, tmp_path):
    unpack(f"{release}-backup", tmp_path / "backup")
    done = cell.lockctl(*RESTORE_NOW, tmp_path / "backup" / "cell.hf", "--data-dir",
                        cell.nodes[1].data_dir, "--cluster", cell.founders)
    assert done.returncode == 0, done.stderr
    cell.start()
    cell.wait_leader()
    check_lives(cell)
    wait_for(lambda: cell.lockctl("held", "billing/ledger").returncode == 1, "a lease outlived it")


@pytest.mark.parametrize("level", [2, 6])
def test_an_unrecorded_log_has_the_effects_that_it_had_in_its_release(cell, level, tmp_path):
    unpack(f"unrecorded/level{level}", tmp_path / "archive")
    (tmp_path / "archive/data").rename(cell.nodes[1].data_dir)
    cell.start()
    cell.wait_leader()
    wait_for(lambda: len(cell.change("-o", "json", "ls", "large/").splitlines()) == 1,
             "the large lease has ended")
    expected = json.loads((tmp_path / "archive/expected.json").read_text(encoding="utf-8"))
    for query, rows in expected.items():
        assert cell.change("-o", "json", "sql", query) == rows, query
    assert cell.status()["level"] == level
    for removed in 8, 9:
        refused = cell.lockctl("member", "add", f"{removed}=127.3.2.{removed}:7442")
        assert refused.returncode != 0 and "was a member before" in refused.stderr
