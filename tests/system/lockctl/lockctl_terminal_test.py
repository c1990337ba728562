"""lockctl on a terminal: job control under a real shell, what is in the foreground, what is shown
to people only."""

import os
import shlex
import signal

import pytest

from cell import Cell, wait_for
from cell_fixtures import cell_fixture
from shell import Shell, running, table_of
from terminal import Terminal

PROMPT = "ready> "

cell = cell_fixture(nodes=1, scope="module")


@pytest.fixture
def bash(shell):
    """An interactive shell with job control, at its prompt."""
    path = os.path.dirname(shell.command()[0]) + ":" + os.environ["PATH"]
    env = {**shell.env, "PATH": path, "PS1": PROMPT, "TERM": "dumb", "HISTFILE": ""}
    with Terminal(env, "bash", "--norc", "--noprofile", "-i") as terminal:
        terminal.expect(PROMPT)
        terminal.type("bind 'set enable-bracketed-paste off' 2>/dev/null; stty -echo\n")
        terminal.expect(PROMPT)
        yield terminal


def test_the_command_is_in_the_foreground_and_gives_it_back(bash, shell):
    bash.type("lockctl run tty -- sh -c 'echo my pid is $$; cat'\n")
    pid = int(bash.expect(r"my pid is (\d+)\r\n")[1])
    assert bash.foreground() == pid
    bash.type("a line\n")
    bash.expect("a line\r\n")
    bash.type("\x04")  # the end of input
    bash.expect(PROMPT)
    assert bash.foreground() == bash.pid
    bash.type("echo status $?\n")
    bash.expect("status 0")
    assert shell.code("held", "tty") == 1


def test_ctrl_c_reaches_the_command_once(bash):
    bash.type("lockctl run tty -- sh -c 'trap \"echo caught\" INT; echo up; "
              "until read x; do :; done; exit 3'\n")
    bash.expect("up\r\n")
    bash.type("\x03")
    bash.expect("caught\r\n")
    bash.type("1\n")
    assert "caught" not in bash.expect(f"(?s)(.*){PROMPT}")[1]
    bash.type("echo status $?\n")
    bash.expect("status 3\r\n")
    bash.expect(PROMPT)
    bash.type("lockctl run tty -- sleep 60\n")
    # Nobody earlier: a Ctrl-C that hits bash's own child, just before it becomes lockctl, is lost.
    wait_for(lambda: bash.foreground_program() == "sleep", "sleep is in the foreground")
    bash.type("\x03")
    bash.expect(PROMPT)
    bash.type("echo status $?\n")
    bash.expect("status 130")


def loop(shell, program, body):
    """A script at a terminal of its own. It runs `body` twice, with lockctl on its path."""
    path = os.path.dirname(shell.command()[0]) + ":" + os.environ["PATH"]
    script = f'for round in 1 2; do {body}; echo "round $round: $?"; done'
    return Terminal({**shell.env, "PATH": path}, program, "-c", script)


WAITS = "sh -c 'echo up >&2; exec sleep 60'"


@pytest.mark.parametrize("program, body", [
    ("bash", f"lockctl run loop -- {WAITS}"),
    ("sh", f"lockctl run loop -- {WAITS}"),
    ("bash", f"lockctl run loop -- {WAITS} >/dev/null"),
    ("bash", f"lockctl elect loop -- {WAITS}"),
    ("bash", f"lockctl run loop -- lockctl run inner -- {WAITS}"),
    ("bash", f"lockctl run loop -- lockctl run inner -- {WAITS} >/dev/null"),
], ids=["bash", "sh", "redirected", "elect", "nested", "nested and redirected"])
def test_ctrl_c_ends_the_loop_around_it_after_the_release(shell, program, body):
    with loop(shell, program, body) as terminal:
        terminal.expect("up\r\n")
        terminal.type("\x03")
        assert terminal.wait() == -signal.SIGINT
    assert shell.code("held", "loop") == shell.code("held", "inner") == 1


def test_a_command_that_deals_with_ctrl_c_leaves_the_loop_alone(shell):
    # The shell takes a signal between two commands, so these are short.
    command = 'trap "exit 3" INT; echo up; while :; do sleep 0.05; done'
    with loop(shell, "bash", f"lockctl run loop -- sh -c {shlex.quote(command)}") as terminal:
        for number in (1, 2):
            terminal.expect("up\r\n")
            terminal.type("\x03")
            terminal.expect(f"round {number}: 3")


@pytest.mark.parametrize("victim", ["$$", "$PPID"], ids=["the command", "lockctl"])
def test_a_sigint_that_is_not_the_terminals_leaves_the_loop_alone(shell, victim):
    body = f"lockctl run loop -- sh -c 'kill -INT {victim}; exec sleep 60'"
    with loop(shell, "bash", body) as terminal:
        terminal.expect("round 1: 130\r\nround 2: 130")


def test_the_terminal_comes_back_from_a_job_of_the_command(shell):
    """With `set -m` the command passes the terminal on, and dies before it can take it back."""
    command = "set -m; sh -c 'echo job $$ of $PPID; exec sleep 60'; true"
    body = f"lockctl run loop -- bash -c {shlex.quote(command)}; read line; echo got $line"
    with loop(shell, "bash", body) as terminal:
        job, leader = map(int, terminal.expect(r"job (\d+) of (\d+)\r\n").groups())
        os.kill(leader, signal.SIGKILL)
        wait_for(lambda: not running(job), "the job is ended")
        terminal.type("it\n")
        terminal.expect("got it")
        terminal.expect(r"job \d+")


def test_top_obeys_ctrl_z_and_gives_the_screen_back(bash):
    enters, leaves = r"\x1b\[\?1049h", r"\x1b\[\?25h\x1b\[\?1049l"
    bash.type("lockctl top --every 1h\n")
    bash.expect(f"(?s){enters}.*busiest owners")
    bash.type("\x1a")
    bash.expect(f"(?s){leaves}.*Stopped")
    bash.type("fg\n")
    bash.expect(f"(?s){enters}.*busiest owners")
    bash.type("\x03")
    bash.expect(f"(?s){leaves}.*{PROMPT}")


@pytest.mark.parametrize("verb", ["run slow -- true", "acquire slow --lease {lease}"])
def test_a_long_wait_says_who_is_in_the_way(bash, shell, verb):
    held = shell.object("acquire", "slow", "--ttl", "1m", "--reason", "release 1.4")
    lease = shell.object("lease", "open", "--ttl", "1m")["lease"]
    bash.type(f"lockctl {verb.format(lease=lease)}\n")
    bash.expect("waiting for slow; ")
    bash.expect(f'{held["lease"]}.* holds "slow" for .*"release 1.4"')
    for each in (held["lease"], lease):
        assert shell.code("lease", "close", each) == 0
    bash.expect(PROMPT)


def test_a_value_is_harmless_on_a_terminal_and_untouched_in_a_pipe(bash, shell):
    value = "one\x1b[2J\u202etwo\nthree"
    assert shell.code("key", "put", "odd", value) == 0
    assert shell.run("key", "get", "odd").stdout == value + "\n"
    bash.type("lockctl key get odd\n")
    bash.expect(r"one\?\[2J\\u202etwo\r\nthree")


@pytest.mark.parametrize("stop", ["\x1a", None], ids=["ctrl-z", "itself"])
def test_when_the_command_stops_lockctl_stops_too_and_both_continue(bash, shell, stop):
    # exec: a shell that is stopped in the middle of its vfork doesn't count as stopped.
    command = "'echo up; exec cat'" if stop else "'echo up; kill -STOP $$; exec cat'"
    bash.type(f"lockctl run tty -- sh -c {command}\n")
    bash.expect("up\r\n")
    if stop:
        bash.type(stop)
    bash.expect("Stopped")
    bash.expect(PROMPT)
    assert bash.foreground() == bash.pid
    assert shell.code("held", "tty") == 0
    bash.type("fg\n")
    wait_for(lambda: bash.foreground() != bash.pid, "the job is in the foreground")
    bash.type("go on\n")
    bash.expect("go on\r\n")
    bash.type("\x04")
    bash.expect(PROMPT)
    bash.type("echo status $?\n")
    bash.expect("status 0")


@pytest.mark.parametrize("then", ["fg", "bg; wait %1"])
def test_ctrl_z_during_the_wait_for_a_reader_gives_a_prompt(bash, tmp_path, then):
    fifo = tmp_path / "go"
    os.mkfifo(fifo)
    bash.type(f"lockctl run tty --ttl 1m -- bash -c 'exec > >(read <{fifo}; echo done reading)'\n")
    bash.expect("keeping the lock")
    bash.type("\x1a")
    bash.expect(f"(?s)Stopped.*{PROMPT}")
    bash.type(f"{then}; echo status $?\n")
    fifo.write_text("\n")
    bash.expect("(?s)done reading\r\n.*status 0")


@pytest.mark.parametrize("caller", ["bash -ic", "sh -c"])
def test_a_hangup_ends_a_step_whatever_the_trap_makes_of_it(shell, caller):
    """sh passes no SIGHUP on: only the command gets one, from the kernel."""
    script = "trap 'exit 0' HUP; timeout 60 sh -c 'echo step $$; exec sleep 60' & wait"
    run = shlex.join(shell.command("run", "hangup", "--", "bash", "-c", script))
    with Terminal({**shell.env, "HISTFILE": ""}, *caller.split(), f"{run}; true") as terminal:
        step = int(terminal.expect(r"step (\d+)\r\n")[1])
    shell.wait_free("hangup")
    assert not running(step)


def test_in_the_background_it_stops_when_it_wants_the_terminal(bash):
    bash.type("lockctl run tty -- sh -c 'echo up; read line; echo got $line' &\n")
    bash.expect("up\r\n")
    # The shell tells of it at its next prompt.
    wait_for(lambda: bash.type("\n") or bash.sees("Stopped"), "the job stops", interval=0.1)
    bash.type("fg\n")
    wait_for(lambda: bash.foreground() != bash.pid, "the job is in the foreground")
    bash.type("it\n")
    bash.expect("got it\r\n")
    bash.expect(PROMPT)


def test_stopped_for_too_long_the_command_is_ended(bash, shell):
    """Ctrl-Z and off to lunch: the lock passes on, the command doesn't."""
    bash.type("lockctl run tty --ttl 3s --kill-grace 100ms -- sh -c 'echo pid $$; exec cat'\n")
    pid = int(bash.expect(r"pid (\d+)\r\n")[1])
    bash.type("\x1a")
    bash.expect("Stopped")
    told = shell.run("run", "-w", "20s", "tty", "--",
                     "sh", "-c", f"echo mine; ps -p {pid} -o stat=")
    mine, *state = told.stdout.split()
    assert mine == "mine" and all(each.startswith("Z") for each in state)  # gone, or a zombie
    bash.type("fg\n")
    bash.expect("was not renewed in time")
    bash.expect(PROMPT)
    bash.type("echo status $?\n")
    bash.expect("status 76")


def test_the_terminal_is_given_back_when_the_command_cant_run(bash):
    bash.type("lockctl run tty -- no-such-command; echo status $?\n")
    bash.expect("cannot run no-such-command")
    bash.expect("status 127\r\n")
    bash.expect(PROMPT)
    assert bash.foreground() == bash.pid


def test_it_may_be_a_part_of_a_pipeline(bash, shell):
    bash.type("lockctl run tty -- sh -c 'echo one; echo two' | tac; echo status $?\n")
    bash.expect("two\r\none\r\nstatus 0")
    bash.expect(PROMPT)
    bash.type("echo fed | lockctl run tty -- cat\n")
    bash.expect("fed\r\n")
    bash.expect(PROMPT)
    # Its input is the terminal, its output isn't: it gets the terminal when it asks.
    bash.type("lockctl run tty -- sh -c 'read line; echo got $line' | cat\n")
    wait_for(lambda: bash.foreground() != bash.pid, "the pipeline is in the foreground")
    bash.type("it\n")
    bash.expect("got it\r\n")
    bash.expect(PROMPT)
    # Ctrl-C for all of it.
    bash.type("lockctl run tty --ttl 5m -- sleep 60 | cat\n")
    wait_for(lambda: shell.code("held", "tty") == 0, "sleep runs, or is about to")
    bash.type("\x03")
    bash.expect(PROMPT)
    shell.wait_free("tty")  # before sleep runs, lockctl waits only a second for the cell


def test_ctrl_z_while_it_waits(bash, shell):
    held = shell.object("acquire", "tty", "--ttl", "1m")
    bash.type("lockctl run tty -- echo mi''ne\n")  # only its output has the word
    shell.wait_waiters("tty")
    bash.type("\x1a")
    bash.expect("Stopped")
    bash.type("fg\n")
    wait_for(lambda: bash.foreground() != bash.pid, "the job is in the foreground")
    assert shell.code("lease", "close", held["lease"]) == 0
    bash.expect("mine\r\n")
    bash.expect(PROMPT)


def test_without_a_shell_that_controls_it_a_stop_is_not_the_end(shell):
    """lockctl leads the session: nobody would continue it, so it goes on by itself."""
    command = shell.command("run", "tty", "--", "sh", "-c", "kill -TSTP $$; echo went on")
    with Terminal(shell.env, *command) as terminal:
        terminal.expect("went on\r\n")
        assert os.waitstatus_to_exitcode(os.waitpid(terminal.pid, 0)[1]) == 0


def test_bench_shows_how_it_goes(bash):
    bash.type("lockctl bench --clients 2 --duration 700ms --warm-up 1ms; echo status $?\n")
    bash.expect(r"\r\x1b\[K +0\.\ds +\d+ ops/s")
    bash.expect(r"\r\x1b\[KWORKLOAD ")
    bash.expect("status 0")
    bash.type("lockctl -q bench --clients 2 --duration 700ms --warm-up 1ms; echo status $?\n")
    assert "ops/s" not in bash.expect(r"(?s)(.*)status 0")[1]


def test_long_lists_go_through_the_pager(bash, shell):
    held = shell.object("acquire", "paged", "--ttl", "1m")
    bash.type("export PAGER='sed s/^/paged:/'\n")
    for verb in ("ls", "lease ls"):
        bash.expect(PROMPT)
        bash.type(f"lockctl {verb}\n")
        bash.expect("paged:.*(LOCK|LEASE) ")
        bash.expect(PROMPT)
        bash.type(f"lockctl {verb} --no-pager\n")
        assert "paged:" not in bash.expect(f"(?s)(.*){PROMPT}")[1]
        bash.type(f"lockctl {verb} -o json\n")
        assert "paged:" not in bash.expect(r"(?s)(.*)\r\n")[1]
    bash.expect(PROMPT)
    bash.type("TERM=xterm lockctl ls --no-pager; NO_COLOR=1 TERM=xterm lockctl ls --no-pager\n")
    bash.expect("\x1b\\[1mLOCK ")
    bash.expect("\nLOCK ")
    assert shell.code("lease", "close", held["lease"]) == 0


@pytest.mark.parametrize("setting", ["PATH=/nowhere", "PAGER=no-such-pager", "PAGER=false"])
def test_a_list_is_printed_if_there_is_no_pager(shell, setting):
    shell.run("acquire", "-n", "unpaged", "--ttl", "1m")
    with Terminal(shell.env, "env", "-u", "PAGER", setting, *shell.command("ls")) as terminal:
        before = terminal.expect(r"(?s)(.*)\nunpaged ")[1]
        assert "less" not in before and terminal.wait() == 0


@pytest.mark.parametrize("typed, column", [("status", "LAG"), ("-q status -v", "RECORDED"),
                                           ("members", "VERSION")])
def test_the_nodes_fit_into_80_columns(shell, typed, column):
    script = f"stty cols 80; {shlex.join(shell.command())} --color never {typed}; echo the end"
    with Terminal(shell.env, "sh", "-c", script) as terminal:
        shown = terminal.expect(r"(?s)(.*)the end")[1]
    assert column in shown and max(map(len, shown.splitlines())) <= 80


def test_a_pipe_gets_one_line_for_each_node(shell):
    assert max(map(len, table_of(shell.run("status")))) <= 80
    _, header, row = table_of(shell.run("status", "-v"))
    assert "RECORDED" in header and row.split()[3] == "leader"


def test_top_stays_through_an_outage_and_q_ends_it():
    with Cell(nodes=1) as alone, Shell(alone.endpoints) as shell:
        alone.wait_leader()
        top = shlex.join(shell.command("--timeout", "3s", "top", "--every", "200ms"))
        with Terminal(shell.env, "sh", "-c", f"{top}; echo status $?; stty -a") as terminal:
            terminal.expect("busiest owners")
            alone.kill(1)
            terminal.expect("the cell is gone")
            alone.start()
            terminal.expect(r"\x1b\[Hcell ")
            terminal.type("q")
            terminal.expect(r"(?s)status 0.* icanon .* echo ")
