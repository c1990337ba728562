"""Any free one of N: the numbers of a semaphore's permits, as lockctl gives and shows them."""

import subprocess

from cell import Cell, wait_for
from cell_fixtures import cell_fixture
from shell import Shell

LOCKCTL = Shell.command()[0]
TELL = ["--", "sh", "-c", 'echo "${HOLDFAST_PERMIT_NUMBERS-none}"; read line']

cell = cell_fixture(nodes=1, scope="module")


def test_a_job_gets_the_lowest_free_numbers(shell):
    def start(*options):
        job = shell.start("run", "--capacity", "4", *options, "gpus", *TELL,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        return job, job.stdout.readline().strip()

    jobs = [start() for _ in range(3)]
    assert [numbers for _, numbers in jobs] == ["0", "1", "2"]
    jobs[1][0].communicate("\n", timeout=30)
    assert start("--permits", "2")[1] == "1,3"
    assert [holder["permitNumbers"] for holder in shell.holders("gpus")] == [[0], [2], [1, 3]]
    _, header, *rows = shell.run("show", "gpus").stdout.splitlines()
    assert [row.split()[header.split().index("NUMBERS")] for row in rows] == ["0", "2", "1,3"]
    history = shell.run("history", "gpus").stdout
    assert "number 2" in history and "2 permits, numbers 1,3" in history


def test_acquire_prints_the_numbers_of_a_semaphore_only(shell):
    wish = ["acquire", "--capacity", "8", "--permits", "2", "rigs"]
    first = shell.words(*wish, "--ttl", "5m")
    assert first["permit_numbers"] == "0,1"
    assert shell.words(*wish, "--lease", first["lease"])["permit_numbers"] == "2,3"
    assert shell.object(*wish)["permitNumbers"] == [4, 5]
    assert "permit_numbers" not in shell.words("acquire", "plain")


def test_a_lock_inside_a_semaphore_has_its_numbers(shell):
    done = shell.run("run", "--capacity", "2", "outer", "--", LOCKCTL, "run", "inner", *TELL,
                     input="\n")
    assert done.stdout == "0\n"


def test_twenty_jobs_share_four_numbers_while_leaders_die(tmp_path):
    """Each job stays on its device until the test lets it go. flock finds a second one there."""
    script = ('n=${HOLDFAST_PERMIT_NUMBERS:?}; exec 9>"device$n"; flock -n 9 || exit 99; '
              'echo "$n $HOLDFAST_TOKEN $PPID" >>begun; read line')
    begun = tmp_path / "begun"
    begun.touch()
    with Cell(nodes=3) as cell, Shell(cell.endpoints) as shell:
        cell.wait_leader()
        jobs = [shell.start("--timeout", "60s", "run", "--capacity", "4", "--ttl", "2m", "devices",
                            "--", "sh", "-c", script, stdin=subprocess.PIPE, cwd=tmp_path)
                for _ in range(20)]
        by_pid = {job.pid: job for job in jobs}

        def starts():
            return [list(map(int, line.split())) for line in begun.read_text().splitlines()]

        for done in range(20):
            wait_for(lambda: len(starts()) >= min(done + 4, 20), "four jobs run", 60)
            print(file=by_pid[starts()[done][2]].stdin, flush=True)
            if done % 6 == 2:  # while the release and the next grant are under way
                leader = cell.wait_leader()
                cell.kill(leader)
                cell.wait_leader(other_than=leader, timeout=60)
                cell.start(leader)
        assert [job.wait(60) for job in jobs] == [0] * 20
    assert {number for number, _, _ in starts()} == {0, 1, 2, 3}
    for device in range(4):
        tokens = [token for number, token, _ in starts() if number == device]
        assert tokens == sorted(set(tokens))  # so the name with its number can be fenced
