"""Jobs that start jobs, and scripts with leases of their own: a wait for ever is refused."""

import shlex
import subprocess

import pytest

from cell import Cell
from cell_fixtures import cell_fixture
from shell import Shell

DEADLOCK = 79
LOCKCTL = Shell.command()[0]

cell = cell_fixture(nodes=1)


@pytest.mark.parametrize("inner", [
    ["run", "a", "--", "true"],
    ["acquire", "a"],
    ["run", "b", "--", "timeout", "60", LOCKCTL, "run", "a", "--", "true"],
])
def test_a_job_is_refused_the_lock_of_its_caller(shell, inner):
    done = shell.run("run", "a", "--", LOCKCTL, *inner)
    assert done.returncode == DEADLOCK
    assert 'it would wait for lock "a"' in done.stderr
    assert "started the one that asks" in done.stderr


def test_of_two_jobs_that_call_crosswise_the_second_is_refused(shell):
    def start(outer, inner):
        script = f'echo; read go; "$0" run {inner} -- true'
        job = shell.start("run", outer, "--", "sh", "-c", script, LOCKCTL,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        assert job.stdout.readline() == "\n"
        return job

    first, second = start("a", "b"), start("b", "a")
    print(file=first.stdin, flush=True)
    shell.wait_waiters("b")
    print(file=second.stdin, flush=True)
    assert (second.wait(30), first.wait(30)) == (DEADLOCK, 0)


def test_jobs_of_one_caller_take_turns_and_share_what_may_be_shared(shell):
    script = 'for i in 1 2 3; do "$0" run b -- "$0" run -s a -- echo $i & done; wait'
    done = shell.run("run", "-s", "a", "--", "sh", "-c", script, LOCKCTL)
    assert sorted(done.stdout.split()) == ["1", "2", "3"], done.stderr


def test_a_job_in_a_session_of_its_own_may_wait_for_its_turn(shell):
    job = shell.start("run", "a", "--", "sh", "-c", 'setsid "$0" run a -- echo later & read go',
                      LOCKCTL, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    shell.wait_waiters("a")
    print(file=job.stdin, flush=True)
    assert job.stdout.readline() == "later\n"


def test_a_lease_of_the_same_id_in_another_cell_is_no_caller(shell):
    holder = shell.object("acquire", "--ttl", "5m", "a")
    with Cell(nodes=1) as other:
        other.wait_leader()
        inner = shlex.join([LOCKCTL, "--endpoints", shell.env["HOLDFAST_ENDPOINTS"],
                            "run", "-w", "200ms", "a", "--", "true"])
        done = shell.run("--endpoints", other.endpoints, "run", "a", "--", "sh", "-c",
                         f"echo $HOLDFAST_LEASE; {inner}")
    assert (done.stdout.strip(), done.returncode) == (holder["lease"], 1), done.stderr


def test_of_two_scripts_that_ask_crosswise_the_second_is_refused(shell):
    one = shell.object("acquire", "--ttl", "5m", "a")["lease"]
    other = shell.object("lease", "open", "--ttl", "5m")["lease"]
    assert shell.code("acquire", "--lease", other, "b") == 0
    shell.start("acquire", "--lease", one, "b")
    shell.wait_waiters("b")
    assert shell.code("acquire", "--lease", other, "a") == DEADLOCK


def test_processes_that_share_a_lease_take_turns_at_one_lock(shell):
    lease = shell.object("lease", "open", "--ttl", "5m")["lease"]
    token = shell.object("acquire", "--lease", lease, "a")["token"]
    second = shell.start("acquire", "--lease", lease, "a")
    shell.wait_waiters("a")
    assert shell.code("release", "a", "--lease", lease, "--token", token) == 0
    assert second.wait(30) == 0
