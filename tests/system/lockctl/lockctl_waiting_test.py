"""status --wait-for-spare, and -w of member promote and member remove."""

import subprocess
import time

from cell import Cell, own_address
from cell_fixtures import cell_fixture
from shell import Shell

NO, USAGE, UNREACHABLE, TIMEOUT = 1, 2, 69, 75

single = cell_fixture(nodes=1, scope="module")


def start_until(shell, words, *args):
    """Starts lockctl, and returns it once it has noted these words."""
    process = shell.start(*args, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    assert any(words in line for line in process.stderr)
    return process


def test_the_wait_for_a_spare_ends_ten_seconds_after_the_last_fault(cell, shell):
    follower = next(i for i in cell.nodes if i != cell.wait_leader())
    assert shell.code("status", "--wait-for-spare", "-w", "3s") == TIMEOUT
    waiting = shell.start("status", "--wait-for-spare", "-w", "2m",
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    time.sleep(4)  # the healthy seconds before the fault must not count
    cell.kill(follower)
    assert any("waiting: no more nodes may fail" in line for line in waiting.stderr)
    restarted = time.monotonic()
    cell.start(follower)
    assert "1 more may fail" in waiting.stdout.read() and waiting.wait() == 0
    assert time.monotonic() - restarted >= 10


def test_the_wait_for_a_spare_times_out_with_the_reason(cell):
    leader = cell.wait_leader()
    cell.kill(next(i for i in cell.nodes if i != leader))
    for endpoints, reason in ((cell.endpoints, "no more nodes may fail"),
                              (own_address() + ":7440", "refused")):
        with Shell(endpoints) as shell:
            done = shell.run("--timeout", "1s", "status", "--wait-for-spare", "--wait", "2s")
        assert (done.returncode, done.stdout) == (TIMEOUT, "")
        last = done.stderr.splitlines()[-1]
        assert "not safe to stop a node" in last and reason in last


def test_the_wait_for_a_spare_fails_at_once_with_wrong_endpoints(cell, single):
    cell.wait_leader()
    single.wait_leader()
    with Shell(f"{cell.endpoints},cell:{single.status()['cell']}") as shell:
        assert shell.code("status", "--wait-for-spare") == UNREACHABLE
        assert shell.code("status", "-w", "1s") == USAGE
    with Shell(f"{cell.endpoints},{single.endpoints}") as shell:
        assert shell.code("status", "--wait-for-spare") == NO


def test_the_wait_for_a_spare_fails_at_once_with_too_few_voters(cell, single):
    leader = cell.wait_leader()
    single.wait_leader()
    cell.change("member", "remove", next(i for i in cell.nodes if i != leader))
    for endpoints, voters in (single.endpoints, 1), (cell.endpoints, 2):
        with Shell(endpoints) as shell:
            done = shell.run("status", "--wait-for-spare", "-w", "20s")
        assert done.returncode == NO and f"this one has {voters}" in done.stderr


def test_the_removal_of_the_last_voter_is_not_retried(single):
    single.wait_leader()
    with Shell(single.endpoints) as shell:
        done = shell.run("member", "remove", "1", "-w", "20s")
    assert done.returncode == NO and "last voter" in done.stderr and "wait" not in done.stderr


def test_a_promotion_waits_for_its_learner_but_not_for_a_wrong_id():
    with Cell(nodes=1) as cell, Shell(cell.endpoints) as shell:
        cell.wait_leader()
        address = f"{cell.network.address(2)}:{cell.first_port + 2}"
        cell.change("member", "add", f"2={address}")
        for verb in "promote", "remove":
            assert shell.code("member", verb, "9", "-w", "1h") == USAGE
        assert shell.code("member", "promote", "2") == NO
        done = shell.run("member", "promote", "2", "--wait", "1s")
        assert done.returncode == NO
        assert "the wait of 1s ran out: node 2 has not joined yet" in done.stderr
        promotion = start_until(shell, "has not joined yet", "member", "promote", "2", "-w", "1m")
        cell.join(2)
        assert promotion.wait(90) == 0 and cell.members()[2]["voter"]


def test_a_removal_waits_until_the_remaining_voters_are_available(cell, shell):
    leader = cell.wait_leader()
    down, removed = (i for i in cell.nodes if i != leader)
    cell.kill(down)
    removal = start_until(shell, "the cell would stop", "member", "remove", removed, "-w", "1m")
    cell.start(down)
    assert removal.wait(90) == 0
    voters = removal.stdout.read()
    assert f"{down}=" in voters and f"{removed}=" not in voters
