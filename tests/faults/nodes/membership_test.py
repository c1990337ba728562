"""Leaders hand over, and nodes come and go, while clients contend for locks."""

import json
import re
import time

import pytest

from cell import FORCE_NOW, Cell, own_address, wait_for
from cell_fixtures import cell_fixture
from damage import lose_rows
from load import Load
from stalls import unless_stalled

cell = cell_fixture(nodes=3)


def done(cell, *args, **options):
    """A command that succeeds; what it printed."""
    finished = cell.lockctl(*args, **options)
    assert finished.returncode == 0, f"{args}: {finished.stderr}"
    return finished.stdout


def refused(cell, status, *args):
    """A command that is refused with this exit status; why."""
    finished = cell.lockctl("-o", "json", *args)
    assert finished.returncode == status, f"{args}: {finished.stdout}{finished.stderr}"
    return json.loads(finished.stderr)["error"]["message"]


def wait_learnt(cell, i):
    """Node i is a member and has caught up."""
    def learnt():
        member = (cell.members() or {}).get(i)
        return member and member["role"] == "learner" and member["lag"] < 100
    wait_for(learnt, lambda: f"node {i} never caught up: {cell.members()}", 30, interval=0.1)


def add_voter(cell, i):
    cell.join(i)
    wait_learnt(cell, i)
    cell.change("member", "promote", i)


def voters(cell):
    return sorted(i for i, member in (cell.members() or {}).items() if member["voter"])


# -- transfer -------------------------------------------------------------------------------------

def test_a_leader_hands_over_and_clients_follow(cell):
    with Load(cell) as load:
        for _ in range(3):
            for to in (1, 2, 3):
                load.wait_grants(20)
                said = json.loads(cell.change("-o", "json", "leader", "transfer", to))
                assert said == {"leader": to, "address": cell.nodes[to].address}
                assert json.loads(done(cell, "-o", "json", "leader"))["leader"] == to
        before = cell.wait_leader()
        after = json.loads(cell.change("-o", "json", "leader", "transfer"))["leader"]
        assert after != before
        load.wait_grants(20)
        load.finish()


def test_a_leader_that_is_stopped_hands_over_first(cell):
    def hands_over():
        """It doesn't wait for long, so a stall may cost a try."""
        load.wait_grants(20)
        leader = cell.wait_leader()
        assert cell.stop(leader) == 0
        said = cell.nodes[leader].logged("handed over", since_start=True)
        load.wait_grants(20)
        cell.start(leader)
        return said

    with Load(cell) as load:
        for _ in range(3):
            unless_stalled(hands_over, "a leader hands over", cell.directory)
        load.finish()


def test_who_cant_lead_is_refused_with_the_reason(cell):
    leader = cell.wait_leader()
    other, silent = (i for i in cell.nodes if i != leader)
    assert "not a member" in refused(cell, 2, "leader", "transfer", 9)
    cell.join(4)
    wait_learnt(cell, 4)
    assert "learner" in refused(cell, 2, "leader", "transfer", 4)
    cell.pause(silent)
    wait_for(lambda: "does not answer" in refused(cell, 1, "leader", "transfer", silent),
             "a silent node")
    assert f"node {other} " in cell.change("leader", "transfer", other)


# -- membership -----------------------------------------------------------------------------------

def test_three_become_five_and_three_again_under_load_while_nodes_are_killed(cell):
    with Load(cell) as load:
        add_voter(cell, 4)
        load.wait_grants(50)
        cell.join(5)
        victim = next(i for i in (1, 2, 3) if i != cell.wait_leader())
        cell.kill(victim)
        wait_learnt(cell, 5)
        cell.change("member", "promote", 5)
        load.wait_grants(50)
        cell.start(victim)
        assert voters(cell) == [1, 2, 3, 4, 5]
        # Every node, the leader as well, may be the one that goes.
        cell.kill(cell.wait_leader())
        cell.change("member", "remove", 1)
        cell.start(*[i for i in (2, 3, 4, 5)])
        load.wait_grants(50)
        leader = cell.wait_leader()
        wait_for(lambda: cell.lockctl("member", "remove", leader).returncode == 0,
                 "the leader is removed", 30)
        load.wait_grants(50)
        assert len(voters(cell)) == 3 and leader not in voters(cell)
        assert cell.wait_exit(leader) == 78
        load.finish(broken=[1, leader])


def test_one_becomes_five_and_one_again(tmp_path):
    with Cell(nodes=1, directory=tmp_path) as cell:
        cell.wait_leader()
        with Load(cell) as load:
            for i in (2, 3, 4, 5):
                add_voter(cell, i)
                load.wait_grants(20)
            assert voters(cell) == [1, 2, 3, 4, 5]
            for i in (1, 2, 4, 5):
                cell.change("member", "remove", i)
                assert cell.wait_exit(i) == 78
                load.wait_grants(20)
            assert voters(cell) == [3]
            load.finish(broken=[1, 2, 4, 5])


def test_clients_outlive_all_the_nodes_that_they_were_given(tmp_path):
    """The first node is the only one whose address they have, and dies without a word."""
    with Cell(nodes=1, directory=tmp_path) as cell:
        cell.wait_leader()
        with Load(cell) as load:
            for i in (2, 3):
                add_voter(cell, i)
            load.wait_grants(20)
            cell.kill(1)
            load.wait_grants(20)
            load.finish()


def test_the_first_node_of_a_grown_cell_can_be_forced_to_go_on_alone(tmp_path):
    """It remembers that it began alone, and was told that it needn't be forced."""
    with Cell(nodes=1, directory=tmp_path) as cell:
        cell.wait_leader()
        for i in (2, 3):
            add_voter(cell, i)
        for i in (1, 2, 3):
            cell.kill(i)
        cell.nodes[1].clear_log()
        cell.start(1, args=FORCE_NOW)
        cell.wait_leader()
        assert cell.nodes[1].logged("FORCING A NEW CELL")
        assert cell.lockctl("acquire", "-n", "x").returncode == 0


def test_a_wiped_node_is_replaced_by_a_new_one(cell):
    lost = next(i for i in cell.nodes if i != cell.wait_leader())
    with Load(cell) as load:
        cell.kill(lost)
        cell.wipe(lost)
        cell.start(lost)
        assert cell.wait_exit(lost) == 78
        cell.join(4)
        said = cell.lockctl("member", "replace", lost, f"4={cell.nodes[4].address}")
        assert said.returncode == 0, said.stderr
        assert f"node {lost} is removed" in said.stderr
        assert voters(cell) == sorted({1, 2, 3, 4} - {lost})
        load.wait_grants(50)
        # Again: nothing is left to do.
        done(cell, "member", "replace", lost, f"4={cell.nodes[4].address}")
        load.finish(broken=[lost])


def advised(node, words, **blanks):
    """The `lockctl` command that a node's log advises in a line with these words, as arguments."""
    line = " ".join(str(value) for value in node.logged(words)[-1].values())
    command = re.search(r"`lockctl ([^`]+)`", line).group(1)
    for blank, value in blanks.items():
        assert blank in command, command
        command = command.replace(blank, value)
    return command.split()


def test_the_same_machine_with_a_new_disk_takes_the_place_of_its_lost_node(cell):
    """As the refused node itself advises. Two members can't share an address."""
    lost = next(i for i in cell.nodes if i != cell.wait_leader())
    address = cell.nodes[lost].address
    with Load(cell) as load:
        cell.kill(lost)
        cell.wipe(lost)
        cell.start(lost)
        assert cell.wait_exit(lost) == 78
        replace = advised(cell.nodes[lost], "lost or wiped", **{"NEW=HOST:PORT": f"4={address}"})
        cell.join(4, address=address)
        cell.wait_logged(4, f"member replace {lost} 4={address}")
        said = done(cell, *replace)
        assert voters(cell) == sorted({1, 2, 3, 4} - {lost})
        assert f"4={address}" in said
        load.wait_grants(50)
        done(cell, *replace)  # again: nothing is left to do
        assert len(voters(cell)) == 3
        load.finish(broken=[lost])


def test_a_replacement_that_was_interrupted_after_the_removal_is_continued(cell):
    lost = next(i for i in cell.nodes if i != cell.wait_leader())
    address = cell.nodes[lost].address
    cell.kill(lost)
    # The new node isn't there yet.
    assert "has not joined yet" in refused(cell, 1, "-q", "member", "replace", lost,
                                           f"4={address}", "--wait", "1s")
    assert lost not in voters(cell)
    cell.join(4, address=address)
    done(cell, "member", "replace", lost, f"4={address}")
    assert voters(cell) == sorted({1, 2, 3, 4} - {lost})
    # What is wrong with the new one is said before anything is removed.
    assert "never used again" in refused(cell, 2, "member", "replace", 4, f"{lost}={address}")
    assert len(voters(cell)) == 3


def test_with_seven_voters_a_replacement_says_to_remove_first():
    with Cell(nodes=5, args=["--election", "3s"]) as cell:
        add_voter(cell, 6)
        add_voter(cell, 7)
        old = next(i for i in cell.nodes if i != cell.wait_leader())
        cell.join(8)
        replace = ["-q", "member", "replace", old, f"8={cell.nodes[8].address}"]
        first = cell.lockctl(*replace)
        assert first.returncode != 0 and f"`lockctl member remove {old}`" in first.stderr
        cell.change("member", "remove", old)
        done(cell, *replace)
        assert voters(cell) == sorted(set(cell.nodes) - {old})


def test_a_replacement_promotes_although_the_removed_node_still_responds(cell):
    """The old node is restarted without its data, so it responds but is not a voter."""
    old = next(i for i in cell.nodes if i != cell.wait_leader())
    cell.change("member", "remove", old)
    cell.wait_exit(old)
    cell.wipe(old)
    cell.nodes[old].joins = f"{own_address()}:7299"
    cell.start(old)
    cell.join(4)
    wait_for(lambda: cell.node_status(old), "the removed node is in the status")
    done(cell, "member", "replace", old, f"4={cell.nodes[4].address}")
    assert voters(cell) == sorted({1, 2, 3, 4} - {old})


def test_a_replacement_promotes_after_a_removal_that_left_an_odd_number_of_voters(cell):
    add_voter(cell, 4)
    cell.change("member", "remove", 4)
    cell.wait_exit(4)
    cell.join(5)
    done(cell, "member", "replace", 4, f"5={cell.nodes[5].address}")
    assert voters(cell) == [1, 2, 3, 5]


@pytest.mark.parametrize("nodes", [1, 2])
def test_the_replacement_of_a_learner_remains_a_learner_when_the_command_is_repeated(nodes):
    with Cell(nodes=1) as cell:
        if nodes == 2:
            add_voter(cell, 2)
        cell.change("member", "add", f"4={own_address()}:7299")
        cell.join(5)
        for _ in range(2):
            said = cell.lockctl("member", "replace", 4, f"5={cell.nodes[5].address}")
            assert said.returncode == 0 and "lockctl member promote 5" in said.stderr, said.stderr
            assert voters(cell) == list(range(1, nodes + 1))


def test_a_replacement_retries_a_refused_removal_for_its_wait_and_reports_the_refusal(cell):
    old, down = set(cell.nodes) - {cell.wait_leader()}
    cell.kill(down)
    wait_for(lambda: (cell.status() or {}).get("mayFail") == 0, "the leader misses the node")
    began = time.monotonic()
    why = refused(cell, 1, "-q", "member", "replace", old, f"4={cell.nodes[old].address}",
                  "--wait", "7s")
    assert time.monotonic() - began >= 7
    assert "the cell would stop" in why and f"node {down} does not answer" in why
    assert voters(cell) == [1, 2, 3]


def test_a_newcomer_that_mends_isnt_made_a_voter(tmp_path):
    """It answers, but doesn't vote: of two voters it would be one, and the cell would stop."""
    with Cell(nodes=1, directory=tmp_path) as cell:
        cell.wait_leader()
        for i in range(5):
            assert cell.lockctl("key", "put", f"k{i}", "v").returncode == 0
        cell.join(2)
        wait_learnt(cell, 2)
        cell.wait_caught_up()  # with no row there is none to lose
        cell.kill(2)
        lose_rows(cell.nodes[2])
        cell.start(2)
        cell.wait_logged(2, "neither promises nor accepts")

        def is_decided():
            promoted = cell.lockctl("member", "promote", 2)
            if promoted.returncode == 0:  # mending may take only milliseconds
                assert cell.nodes[2].logged("is mended")
            return promoted.returncode == 0 or "mends damage" in promoted.stderr

        wait_for(is_decided, "the promotion is refused for the mending, or comes after it")
        assert cell.lockctl("key", "put", "k", "v").returncode == 0


def move(cell, i):
    """Stops a node and gives it another address."""
    assert cell.stop(i) == 0
    host, port = cell.nodes[i].address.rsplit(":", 1)
    cell.nodes[i].address = f"{host}:{int(port) + 5}"


def test_all_nodes_move_at_once_and_find_each_other_by_the_new_list(cell):
    assert cell.lockctl("acquire", "held", "--ttl", "1h").returncode == 0
    for i in cell.nodes:
        move(cell, i)
    for node in cell.nodes.values():
        node.clear_log()
    cell.start()
    cell.wait_leader()
    for i, node in cell.nodes.items():
        done(cell, "member", "update", f"{i}={node.address}")
    assert {m["address"] for m in cell.members().values()} == set(cell.endpoints.split(","))
    assert cell.lockctl("held", "held").returncode == 0


def test_all_nodes_move_to_other_addresses_one_by_one(cell):
    with Load(cell) as load:
        for i in (1, 2, 3):
            move(cell, i)
            node = cell.nodes[i]
            cell.start(i)
            done(cell, "member", "update", f"{i}={node.address}")
            cell.wait_caught_up()
            load.wait_grants(20)
        assert {m["address"] for m in cell.members().values()} == set(cell.endpoints.split(","))
        load.finish()
    # It keeps knowing them when everybody starts anew.
    for i in (1, 2, 3):
        cell.stop(i)
    for node in cell.nodes.values():
        node.clear_log()
    cell.start()
    cell.wait_leader()
    cell.wait_caught_up()


def test_a_node_that_moved_is_found_and_the_advice_about_it_is_right(cell):
    """Its list of founders still has the old address. Whoever followed the advice cut it off."""
    mover = next(i for i in cell.nodes if i != cell.wait_leader())
    node = cell.nodes[mover]
    node.listed = old = node.address
    move(cell, mover)
    cell.start(mover)
    cell.wait_caught_up()
    others = [other for i, other in cell.nodes.items() if i != mover]
    told = f"node {mover} answers at {node.address}, not at {old}"
    cell.wait_logged(others[0].id, told)
    command = advised(others[0], told)
    assert command == ["member", "update", f"{mover}={node.address}"]
    done(cell, *command)
    cell.wait_caught_up()  # who stops before it knows of the change can't know it afterwards
    for each in cell.nodes.values():
        assert cell.stop(each.id) == 0
        each.clear_log()
    cell.start()
    cell.wait_leader()
    cell.wait_caught_up()
    assert cell.members()[mover]["address"] == node.address
    for each in cell.nodes.values():
        assert not each.logged("member update")


def test_what_would_harm_the_cell_is_refused_with_the_reason(cell):
    leader = cell.wait_leader()
    one, two = (i for i in cell.nodes if i != leader)
    assert "not a member" in refused(cell, 2, "member", "promote", 7)
    assert "not a member" in refused(cell, 2, "member", "remove", 7)
    nobody = own_address()
    done(cell, "member", "add", f"7={nobody}:1")
    assert "has not joined yet" in refused(cell, 1, "member", "promote", 7)
    assert "is the address of node 7" in refused(cell, 2, "member", "add", f"8={nobody}:1")
    assert "member update" in refused(cell, 1, "member", "add", f"7={nobody}:2")
    done(cell, "member", "add", f"7={nobody}:1")
    cell.change("member", "remove", 7)
    assert "never used again" in refused(cell, 2, "member", "add", f"7={nobody}:1")
    assert "ID=HOST:PORT" in refused(cell, 2, "member", "add", "x")
    cell.kill(one)
    wait_for(lambda: "would stop" in refused(cell, 1, "member", "remove", two),
             "a live node's removal is refused")
    cell.change("member", "remove", one)
    assert voters(cell) == sorted({leader, two})


def test_a_single_node_keeps_its_last_voter(tmp_path):
    with Cell(nodes=1, directory=tmp_path) as cell:
        cell.wait_leader()
        assert "last voter" in refused(cell, 1, "member", "remove", 1)
        assert "only voter" in refused(cell, 1, "leader", "transfer")


def test_a_node_without_a_disk_that_is_known_can_neither_join_nor_come_back(cell):
    add_voter(cell, 4)
    cell.kill(4)
    cell.wipe(4)
    cell.start(4)
    cell.wait_logged(4, "another disk")
    assert cell.nodes[4].running
