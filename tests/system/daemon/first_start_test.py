"""A package starts the daemon before anybody has configured it; and yet there is one cell."""

import json
import subprocess
import time

import pytest

from cell import Cell, binary, wait_for

REFUSED = 78


def start_unconfigured(cell, i, *args):
    """As a package does it; only the address is the test's own."""
    node = cell.nodes[i]
    command = [str(binary("daemon/holdfastd")), "--data-dir", str(node.data_dir),
               "--listen", node.address, "--log-format", "json", *args]
    node.spawn(command, cell.env)


def run_alone(cell, i, *args):
    """lockctl, of a node that is a cell of its own."""
    done = cell.lockctl(*args, endpoints=cell.nodes[i].address)
    assert done.returncode == 0, done.stderr
    return done.stdout


def token(cell, lock="billing", endpoints=None):
    done = cell.lockctl("run", lock, "--", "sh", "-c", "echo $HOLDFAST_TOKEN", endpoints=endpoints)
    assert done.returncode == 0, done.stderr
    if endpoints:  # lockctl waits only a second for its close, and a lease is a use of the cell
        wait_for(lambda: not cell.lockctl("-o", "json", "lease", "ls", endpoints=endpoints).stdout,
                 "its lease is closed")
    return int(done.stdout)


@pytest.fixture(name="cell")
def three_machines():
    """Each serves as a cell of its own."""
    with Cell(nodes=3, start=False) as cell:
        for i in cell.nodes:
            start_unconfigured(cell, i)
        for i in cell.nodes:
            cell.wait_logged(i, "leading")
        yield cell


def stop_all(cell):
    for i in cell.nodes:
        assert cell.stop(i) == 0


def test_they_found_the_configured_cell(cell):
    stop_all(cell)
    cell.start()
    cell.wait_leader()
    wait_for(lambda: len(cell.members() or {}) == 3, lambda: f"no cell of three: {cell.members()}")
    for node in cell.nodes.values():
        (told,) = node.logged("gives way")
        assert (node.data_dir / told["put_aside"] / "log.db").exists()
    assert token(cell) > 0


def test_no_token_comes_again(cell):
    """What guards a resource may have seen the greatest of them, whichever node gave it out."""
    last = max(token(cell, endpoints=cell.nodes[3].address) for _ in range(5))
    assert token(cell, endpoints=cell.nodes[1].address) < last
    stop_all(cell)
    cell.start()
    cell.wait_leader()
    assert token(cell) > last
    # All begin with the same state, and who comes later gets it.
    cell.join(4)
    cell.wait_learner(4)
    cell.wait_caught_up()
    checked = json.loads(cell.lockctl("-o", "json", "check").stdout)
    assert checked["agrees"] and checked["complete"], checked


def test_they_may_be_configured_one_after_the_other(cell):
    """The first ones wait for the others, which still serve alone."""
    for i in (2, 3):
        assert cell.stop(i) == 0
        cell.start(i)
        cell.wait_logged(i, "founding the cell: waiting")
    assert token(cell, endpoints=cell.nodes[1].address) > 0
    assert cell.stop(1) == 0
    cell.start(1)
    cell.wait_leader()
    assert cell.nodes[2].running and cell.nodes[3].running


def test_a_crash_while_they_give_way_does_no_harm(cell):
    """Killed a little later each time, until they have founded the cell, and after that."""
    last = token(cell, endpoints=cell.nodes[2].address)
    for turn in range(12):
        for i in cell.nodes:
            cell.kill(i)
        cell.start()
        time.sleep(0.03 * turn)
    cell.wait_leader()
    assert token(cell) > last


@pytest.mark.parametrize("use", [
    ["key", "put", "a", "b"], ["lease", "open", "--ttl", "1h"], ["acquire", "x", "--ttl", "1h"],
    ["drain", "billing/", "--reason", "audit"],
])
def test_a_cell_that_is_in_use_is_kept_until_somebody_gives_it_up(cell, use):
    run_alone(cell, 2, *use)
    stop_all(cell)
    cell.nodes[2].clear_log()
    cell.start()
    assert cell.wait_exit(2) == REFUSED
    (said,) = cell.nodes[2].logged("--give-up-cell")
    assert "two cells" in said["reason"]
    assert not cell.nodes[2].logged("gives way")
    # As it says:
    cell.start(2, args=["--give-up-cell"])
    assert cell.wait_exit(2) == 0
    cell.start(2)
    cell.wait_leader()
    assert cell.nodes[1].running and cell.nodes[3].running


def test_a_cell_that_is_in_use_can_be_kept_and_grow(cell):
    run_alone(cell, 1, "key", "put", "kept", "value")
    stop_all(cell)
    cell.start()
    assert cell.wait_exit(1) == REFUSED
    # As docs/install.md says, "Started before it was configured":
    first = cell.nodes[1]
    start_unconfigured(cell, 1, "--advertise", first.address)
    cell.wait_logged(1, "leading")
    run_alone(cell, 1, "member", "update", f"1={first.address}")
    for i in (2, 3):
        cell.kill(i)
        cell.nodes[i].joins = first.address
        cell.start(i)
        wait_for(lambda i=i: cell.lockctl("member", "promote", i).returncode == 0,
                 f"node {i} is promoted", 30)
    assert cell.lockctl("key", "get", "kept").stdout.strip()
    for i in (2, 3):
        cell.nodes[i].joins = None
    stop_all(cell)
    cell.start()  # with the list, which is right by now
    cell.wait_leader()
    wait_for(lambda: len(cell.members() or {}) == 3, "three members")


def test_a_cell_that_has_just_grown_does_not_give_way(cell):
    """Killed before its record knows the second voter: only its log does."""
    first = cell.nodes[1]
    cell.kill(2)
    cell.wipe(2)
    cell.nodes[2].joins = first.address
    cell.start(2)
    wait_for(lambda: cell.lockctl("member", "promote", 2, endpoints=first.address).returncode == 0,
             "node 2 is promoted")
    for i in cell.nodes:
        cell.kill(i)
        cell.nodes[i].clear_log()
    cell.nodes[2].joins = None
    cell.start(1, 2)
    cell.wait_leader()
    assert not first.logged("gives way")
    assert sorted(cell.members()) == [1, 2]


def test_a_cell_that_shrank_to_one_node_does_not_give_way():
    """Nobody uses it at the moment, but it was never a cell that nobody had configured."""
    with Cell(nodes=3) as cell:
        cell.wait_leader()
        last = token(cell)
        for i in (3, 2):
            wait_for(lambda i=i: cell.lockctl("member", "remove", i).returncode == 0,
                     f"node {i} is removed", 30)
        wait_for(lambda: sorted(cell.members() or {}) == [1], "node 1 is left")
        cell.stop(1)
        cell.nodes[1].clear_log()
        cell.start(1)  # with the old list
        cell.wait_logged(1, "leading")
        assert not cell.nodes[1].logged("gives way")
        assert token(cell, endpoints=cell.nodes[1].address) > last


def test_one_joins_a_living_cell(cell):
    """A machine that is added later had its package installed first, too."""
    with Cell(nodes=3) as living:
        living.wait_leader()
        greatest = [token(living) for _ in range(5)][-1]
        assert token(cell, endpoints=cell.nodes[1].address) < greatest
        assert cell.stop(1) == 0
        node = living.nodes[4] = cell.nodes[1]
        node.id, node.joins = 4, living.endpoints
        living.start(4)
        living.wait_learner(4)
        living.wait_caught_up()
        assert node.logged("gives way")


def test_one_joins_no_cell_that_would_give_out_its_tokens_again(cell):
    last = [token(cell, endpoints=cell.nodes[1].address) for _ in range(20)][-1]
    with Cell(nodes=3) as living:
        living.wait_leader()
        assert token(living) < last
        assert cell.stop(1) == 0
        node = living.nodes[4] = cell.nodes[1]
        node.id, node.joins = 4, living.endpoints
        living.start(4)
        living.wait_logged(4, "waits until the cell is beyond")
        while token(living) < last:
            pass
        living.wait_learner(4)


def test_a_cell_that_was_founded_by_a_list_gives_way_to_none():
    with Cell(nodes=1) as cell:
        cell.wait_leader()
        assert cell.stop(1) == 0
        one = cell.nodes[1]
        command = [str(binary("daemon/holdfastd")), "--data-dir", str(one.data_dir),
                   "--cluster", f"1={one.address},2=127.0.0.1:1,3=127.0.0.1:2"]
        done = subprocess.run(command, capture_output=True, text=True, timeout=20, check=False)
        assert done.returncode == REFUSED and "--give-up-cell" in done.stderr
