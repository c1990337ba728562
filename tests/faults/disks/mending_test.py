"""Disks that rot (P11): bytes of a node's databases are overwritten, while it is down and while it
runs. What is damaged is named, never used, and mended from the other nodes.
"""

import contextlib
import json
import sqlite3

import pytest

from cell import FORCE_NOW, Cell, wait_for
from damage import PAGE, damage_record, database, lose_rows, overwrite_each
from load import bench_load
from waits import wait_slots, wait_trimmed
from watched_cell import WatchedCell

REFUSED = 78


def kill_amid_writes(cell, victim, *others):
    """Kills these nodes under load, and returns the slot and value of the victim's newest row.
    If the load had paused, that row is recorded already, and it tries again."""
    node = cell.nodes[victim]

    def unrecorded():
        cell.start()
        with bench_load(cell):
            wait_slots(cell, victim, 100)
            for i in (victim, *others):
                cell.kill(i)
        with database(node, "log.db") as db:
            slot, value = db.execute("SELECT slot, value FROM log ORDER BY slot DESC").fetchone()
            name = db.execute("SELECT state_file FROM meta").fetchone()[0]
        with database(node, name) as db:
            return slot > db.execute("SELECT applied FROM meta").fetchone()[0] and (slot, value)

    return wait_for(unrecorded, "a kill that leaves a row unrecorded", 120)


def damage_last_row(cell, victim, *others):
    """Kills these nodes, and flips bytes of the victim's newest row, which isn't recorded, and of
    those that end as it does. Its slot.
    """
    slot, value = kill_amid_writes(cell, victim, *others)
    node = cell.nodes[victim]
    # A checkpoint may just have copied that page last. Damage there looks like a lost WAL, and is
    # refused (docs/internals/storage.md, The mark). Without this row the node doesn't compare
    # the page.
    with database(node, "log.db") as db, db:
        db.execute("DELETE FROM wal")
    assert overwrite_each([node.data_dir / "log.db"], value[-16:], b"rubbish, rubbish") > 0
    return slot


def state_of(node, table):
    """All rows of a table of a stopped node's record."""
    with contextlib.closing(sqlite3.connect(node.data_dir / "log.db")) as db:
        name = db.execute("SELECT state_file FROM meta").fetchone()[0]
    with contextlib.closing(sqlite3.connect(node.data_dir / name)) as db:
        return db.execute(f"SELECT * FROM {table} ORDER BY 1, 2").fetchall()


def check(cell, *args):
    done = cell.lockctl("-o", "json", "check", *args, timeout=120)
    assert done.stdout, done.stderr
    return done.returncode, json.loads(done.stdout)


def followers(cell):
    leader = cell.wait_leader()
    return [i for i in cell.nodes if i != leader]


def test_a_row_of_the_log_that_was_damaged_while_the_node_was_down_is_mended(cell):
    away = followers(cell)[0]
    slot = damage_last_row(cell, away)
    with bench_load(cell):
        cell.start(away)
        said = cell.wait_logged(away, "neither promises nor accepts")[-1]
        assert said["level"] == "error" and "the row of slot" in said["message"]
        assert said["message"].endswith(f"through slot {slot}")
        cell.wait_logged(away, "is mended: what was chosen through slot")
        wait_slots(cell, away, 100)
    cell.wait_recorded()
    assert cell.node_status(away)["mendsThrough"] == "0"
    status, result = check(cell, "--deep")
    assert status == 0 and result["complete"] and result["agrees"], result


def test_a_recorded_row_that_was_damaged_while_the_node_was_down_is_named_once(cell):
    """The node can do without it, but people must hear that the disk rots."""
    away = followers(cell)[0]
    node = cell.nodes[away]
    assert cell.lockctl("key", "put", "k", "a value that is whole").returncode == 0
    cell.wait_recorded()
    cell.stop(away)
    with database(node, "log.db") as db:
        (slot,) = db.execute("SELECT slot FROM log WHERE instr(value, ?)", [b"is whole"]).fetchone()
    assert overwrite_each([node.data_dir / "log.db"], b"is whole", b"is wrong") > 0
    for _ in range(2):
        cell.start(away)
        cell.wait_caught_up()
        assert cell.stop(away) == 0
    (said,) = node.errors()
    assert (said["event"], int(said["slot"])) == ("damage_found", slot)


def test_a_row_of_an_idle_cell_is_mended_too(cell):
    """Nothing is chosen any more: the leader has to see to it."""
    away, other = followers(cell)
    slot = damage_last_row(cell, away, *(cell.nodes.keys() - {away}))
    cell.start(away)
    cell.wait_logged(away, f"was chosen, through slot {slot}")
    cell.start(other)
    cell.start()
    cell.wait_leader()
    cell.wait_logged(away, "is mended: what was chosen through slot")
    cell.wait_recorded()
    status, result = check(cell, "--deep")
    assert status == 0 and result["complete"] and result["agrees"], result


def test_the_last_node_of_a_lost_majority_goes_on_without_a_damaged_row(cell):
    """Nobody is left to mend it; all that is recorded goes on."""
    last = followers(cell)[0]
    node = cell.nodes[last]
    damage_last_row(cell, last, *(cell.nodes.keys() - {last}))
    cell.start(last, args=FORCE_NOW)
    said = cell.wait_logged(last, "nobody is left to mend it")[-1]
    assert said["level"] == "error" and "the row of slot" in said["reason"]
    cell.wait_leader()
    assert cell.lockctl("acquire", "-n", "x", endpoints=node.address).returncode == 0


def test_rubbish_over_a_page_of_the_log_is_mended(cell):
    """Nobody can say which rows it had: all are lost, and the cell is idle."""
    away = followers(cell)[0]
    node = cell.nodes[away]
    # Not by a load: that may end just at the log's limit, and then no slot is in doubt.
    for i in range(10):
        assert cell.lockctl("key", "put", f"k{i}", "v" * (PAGE // 2)).returncode == 0
    cell.wait_recorded()
    cell.stop(away)
    lose_rows(node)
    node.clear_log()
    cell.start(away)
    said = cell.wait_logged(away, "neither promises nor accepts")[-1]
    assert said["level"] == "error" and "table `log` was damaged" in said["message"]
    cell.wait_logged(away, "is mended: what was chosen through slot")
    cell.wait_recorded()
    assert cell.node_status(away)["mendsThrough"] == "0"
    assert (node.data_dir / "log.damaged").exists()
    status, result = check(cell, "--deep")
    assert status == 0 and result["complete"] and result["agrees"], result


@pytest.mark.parametrize("log_slots", ["1000", "100000"])
def test_a_page_of_the_record_that_was_damaged_while_the_node_was_down_is_mended(log_slots):
    """By a snapshot, if its log begins further above, else by what that holds."""
    with Cell(nodes=3, args=["--log-slots", log_slots]) as cell:
        away, other = followers(cell)
        node = cell.nodes[away]
        assert cell.lockctl("acquire", "kept", "--ttl", "1h").returncode == 0
        with bench_load(cell):
            wait_slots(cell, away, 200)
            if log_slots == "1000":
                wait_trimmed(cell, away)
        cell.wait_recorded()
        cell.stop(away)
        damage_record(node, first_page=log_slots != "1000")
        node.clear_log()
        cell.start(away)
        said = cell.wait_logged(away, "the record is damaged, and not used")[-1]
        words = "table `lease`" if log_slots == "1000" else "is not an SQLite database"
        assert said["level"] == "error" and words in said["reason"]
        if log_slots == "1000":
            cell.wait_logged(away, "installed a snapshot")
            cell.wait_logged(away, "is mended: what was chosen through slot")
        cell.wait_recorded()
        assert (node.data_dir / "state.damaged").exists()
        assert cell.lockctl("held", "kept").returncode == 0
        for i in cell.nodes:
            cell.stop(i)
        for table in ("lease", "lock", "hold", "client", "answer", "event"):
            assert state_of(node, table) == state_of(cell.nodes[other], table)


def test_a_cell_of_one_refuses_what_nobody_can_mend():
    with Cell(nodes=1) as cell:
        cell.wait_leader()
        assert cell.lockctl("acquire", "held", "--ttl", "1h").returncode == 0
        cell.wait_recorded()
        cell.stop(1)
        damage_record(cell.nodes[1])
        cell.start()
        assert cell.nodes[1].process.wait(10) == REFUSED
        refused = cell.nodes[1].logged("the data directory can't be used")[-1]
        assert "state.db: table `lease` is damaged" in refused["reason"]


def test_a_row_of_the_log_is_mended_while_the_node_runs(cell):
    away = followers(cell)[0]
    node = cell.nodes[away]
    name = b"a-lock-with-a-long-name"
    assert cell.lockctl("acquire", name.decode(), "--ttl", "1h").returncode == 0
    cell.wait_recorded()
    assert overwrite_each(node.data_dir.glob("log.db*"), name, b"a-lock-with-a-wrong-nam") > 0
    status, result = check(cell, "--deep")
    assert status == 1
    bad = [n for n in result["nodes"] if n["verdict"] == "damaged"]
    assert [n["id"] for n in bad] == [away] and "fails its checksum" in bad[0]["damage"]
    assert node.logged("a row of the log is damaged, and not used")
    wait_for(lambda: check(cell, "--deep")[0] == 0, "it stays damaged", 30)
    assert int(cell.node_status(away)["damaged"]) > 0
    assert cell.lockctl("held", name.decode()).returncode == 0


def test_records_are_mended_while_their_nodes_run_one_after_the_other():
    """The daemons' own look finds it; nobody asks for one. Both at once, and nobody could vote."""
    with WatchedCell(nodes=3, args=["--scrub-interval", "1s"]) as cell:
        name = b"a-lock-with-a-long-name"
        assert cell.lockctl("acquire", name.decode(), "--ttl", "1h").returncode == 0
        cell.wait_recorded()
        first, second = followers(cell)
        for away in (first, second):
            files = cell.nodes[away].data_dir.glob("state.db*")
            assert overwrite_each(files, name, b"a-lock-with-a-wrong-nam") > 0
        for away in (first, second):
            said = cell.wait_logged(away, "a database is damaged")[-1]
            assert said["database"] == "state.db" and "fails its checksum" in said["reason"]
            assert cell.value(away, "damaged_rows_total") > 0
        cell.wait_logged(first, "opens its data directory anew", timeout=40)
        assert not cell.nodes[second].logged("opens its data directory anew")
        cell.wait_logged(second, "opens its data directory anew", timeout=60)
        cell.wait_recorded()
        wait_for(lambda: check(cell, "--deep")[0] == 0, "they stay damaged", 60)
        assert all(node.running for node in cell.nodes.values())
        assert cell.lockctl("held", name.decode()).returncode == 0
