"""Nodes that ran alone are configured for another cell; and yet there is only one cell."""

import json
import time

import pytest

from cell import Cell, binary, wait_for

REFUSED = 78


def start_unconfigured(cell, i, *args):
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


def give_up(cell, *ids):
    for i in ids or cell.nodes:
        assert not cell.nodes[i].running or cell.stop(i) == 0
        cell.start(i, args=["--give-up-cell"])
        assert cell.wait_exit(i) == 0


def test_they_found_the_configured_cell(cell):
    give_up(cell)
    cell.start()
    cell.wait_leader()
    wait_for(lambda: len(cell.members() or {}) == 3, lambda: f"no cell of three: {cell.members()}")
    for node in cell.nodes.values():
        (told,) = node.logged("moved aside")
        assert (node.data_dir / told["put_aside"] / "log.db").exists()
    assert token(cell) > 0


def test_no_token_comes_again(cell):
    """What guards a resource may have seen the greatest of them, whichever node gave it out."""
    last = max(token(cell, endpoints=cell.nodes[3].address) for _ in range(5))
    assert token(cell, endpoints=cell.nodes[1].address) < last
    give_up(cell)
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
        give_up(cell, i)
        cell.start(i)
        cell.wait_logged(i, "founding the cell: waiting")
    assert token(cell, endpoints=cell.nodes[1].address) > 0
    give_up(cell, 1)
    cell.start(1)
    cell.wait_leader()
    assert cell.nodes[2].running and cell.nodes[3].running


def test_a_crash_while_they_bootstrap_does_no_harm(cell):
    """Killed a little later each time, until they have founded the cell, and after that."""
    last = token(cell, endpoints=cell.nodes[2].address)
    give_up(cell)
    for turn in range(12):
        for i in cell.nodes:
            cell.kill(i)
        cell.start()
        time.sleep(0.03 * turn)
    cell.wait_leader()
    assert token(cell) > last


@pytest.mark.parametrize("is_used", [False, True], ids=["unused", "in use"])
def test_a_single_node_cell_is_kept_until_somebody_gives_it_up(cell, is_used):
    if is_used:
        run_alone(cell, 2, "acquire", "x", "--ttl", "1h")
    give_up(cell, 1, 3)
    assert cell.stop(2) == 0
    cell.start()
    assert cell.wait_exit(2) == REFUSED
    (said,) = cell.nodes[2].logged("--give-up-cell")
    assert "two cells" in said["reason"]
    assert not cell.nodes[2].logged("moved aside")
    give_up(cell, 2)
    cell.start(2)
    cell.wait_leader()
    assert cell.nodes[1].running and cell.nodes[3].running


def test_a_node_that_waited_under_a_wrong_id_starts_under_the_right_one():
    with Cell(start=False) as cell:
        start_unconfigured(cell, 2, "--id", "1", "--cluster", cell.founders)
        cell.wait_logged(2, "listening")
        assert cell.stop(2) == 0
        cell.start()
        cell.wait_leader()


def test_a_cell_that_is_in_use_can_be_kept_and_grow(cell):
    run_alone(cell, 1, "key", "put", "kept", "value")
    give_up(cell, 2, 3)
    assert cell.stop(1) == 0
    cell.start()
    assert cell.wait_exit(1) == REFUSED
    # As docs/install.md says, "From one node to three":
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


def test_a_cell_that_has_just_grown_is_not_refused(cell):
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
    assert not first.logged("moved aside")
    assert sorted(cell.members()) == [1, 2]


def test_a_cell_that_shrank_to_one_node_is_not_refused():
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
        assert not cell.nodes[1].logged("moved aside")
        assert token(cell, endpoints=cell.nodes[1].address) > last


def test_one_joins_a_living_cell(cell):
    with Cell(nodes=3) as living:
        living.wait_leader()
        greatest = [token(living) for _ in range(5)][-1]
        assert token(cell, endpoints=cell.nodes[1].address) < greatest
        give_up(cell, 1)
        node = living.nodes[4] = cell.nodes[1]
        node.id, node.joins = 4, living.endpoints
        living.start(4)
        living.wait_learner(4)
        living.wait_caught_up()
        assert node.logged("moved aside")


def test_one_joins_no_cell_that_would_give_out_its_tokens_again(cell):
    last = [token(cell, endpoints=cell.nodes[1].address) for _ in range(20)][-1]
    with Cell(nodes=3) as living:
        living.wait_leader()
        assert token(living) < last
        give_up(cell, 1)
        node = living.nodes[4] = cell.nodes[1]
        node.id, node.joins = 4, living.endpoints
        living.start(4)
        living.wait_logged(4, "waits until the cell is beyond")
        while token(living) < last:
            pass
        living.wait_learner(4)
