"""lockctl run at both ends of a job: it starts no work that it must kill, it kills no work that is
about to finish, and the history tells how each job ended."""

import os
import re
import shlex
import signal
import subprocess
import time

import pytest

from cell import Cell, wait_for
from cell_fixtures import cell_fixture
from shell import Shell, running

UNREACHABLE, USAGE, LOST, UNFINISHED = 69, 2, 76, 80
SLOW_READER = "sleep 1; cat >$0; lockctl held job && touch $0.held"
UNTIL_SIGNAL = "until [ $got ]; do sleep 0.05; done"

cell = cell_fixture(nodes=1, scope="module")


@pytest.fixture
def shell(shell):
    shell.env["PATH"] = shell.command()[0].rpartition("/")[0] + ":" + shell.env["PATH"]
    return shell


def ending_of(shell, lock):
    return shell.objects("history", lock)[-1]


# -- leftovers -------------------------------------------------------------------------------------


@pytest.mark.parametrize("script", [
    f"echo data | tee >({SLOW_READER}) >/dev/null",
    f"exec > >({SLOW_READER}); echo data",
    f"exec > >(cat | ({SLOW_READER})); echo data",
    f"exec > >({SLOW_READER}); sleep 60 & echo data",
    f"exec > >({SLOW_READER}); (trap '' TERM; exec sleep 60) & echo data",
    f"exec > >({SLOW_READER}); timeout 99 sleep 60 & echo data",
    f"exec > >({SLOW_READER}); setsid -fw sleep 60 & echo data",
    f"exec > >(setsid -fw sh -c '{SLOW_READER}' $0); echo data",
    f"exec > >(timeout 60 sh -c '{SLOW_READER}' $0); echo data",
    "exec > >(cat >$0.in; exec </dev/null; sleep 0.05; sleep 1; mv $0.in $0; touch $0.held);"
    "sleep 60 & echo data",  # which keeps the pipe open until run has seen the reader
    f"mkfifo $0.fifo; ({SLOW_READER}) <$0.fifo & echo data >$0.fifo",
])
def test_a_reader_of_the_jobs_pipe_finishes_under_the_lock(shell, tmp_path, script):
    done = shell.run("run", "job", "--kill-grace", "300ms", "--", "bash", "-c", script,
                     tmp_path / "out")
    assert done.returncode == (UNFINISHED if "sleep 60" in script else 0)
    assert (tmp_path / "out").read_text() == "data\n" and (tmp_path / "out.held").exists()
    assert "keeping the lock for" in done.stderr and "(pid " in done.stderr


@pytest.mark.parametrize("script", ["sleep 60 &", "sleep 60 | sleep 60 &", "sleep 60 <&0 &"])
def test_a_process_in_the_background_is_ended(shell, script):
    done = shell.run("run", "job", "--", "bash", "-c", script + " echo $!", input="")
    assert done.returncode == UNFINISHED and not running(int(done.stdout))
    assert "ended what the command left running" in done.stderr
    assert ending_of(shell, "job")["note"].startswith("exit status 0; leftovers were ended: ")


@pytest.mark.parametrize("options, status, expected", [
    ([], 0, UNFINISHED), ([], 3, 3), (["--end-leftovers", "readers"], 0, 0)])
@pytest.mark.parametrize("script", [
    "timeout 1h sh -c '{}' &", "timeout 1h sh -c 'sh -c \"$0\" &' '{}';", "set -m; sh -c '{}' &"])
def test_a_step_in_its_own_process_group_is_terminated(shell, script, options, status, expected):
    step = script.format('trap "" TERM; echo $$; exec sleep 60')
    job = shell.start("-q", "run", "job", "--kill-grace", "200ms", *options, "--", "bash", "-c",
                      f"{step} read; exit {status}", stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                      stderr=subprocess.PIPE)
    pid = int(job.stdout.readline())
    job.stdin.close()
    assert job.wait(30) == expected and not running(pid)
    assert f"(pid {pid})" in job.stderr.read()


@pytest.mark.parametrize("status, expected", [(0, UNFINISHED), (3, 3)])
@pytest.mark.parametrize("logger", ["", "exec 3> >(cat);"])
@pytest.mark.parametrize("step", [
    "echo $$; exec sleep 60", 'trap "" TERM; echo $$; exec sleep 60',
    '(trap "" TERM; sleep 60 & echo $!); exec sleep 60'], ids=["plain", "stubborn", "orphan"])
def test_a_step_in_its_own_session_is_terminated_with_its_parent(shell, step, logger, status,
                                                                 expected):
    server = "echo $(setsid -f sh -c 'echo $$; exec sleep 60 >&-');"
    job = shell.start("run", "job", "--kill-grace", "200ms", "--", "bash", "-c",
                      f"{server} {logger} setsid -fw sh -c '{step}' & read; exit {status}",
                      stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    daemon, pid = (int(job.stdout.readline()) for _ in range(2))
    job.stdin.close()
    assert job.wait(30) == expected and not running(pid) and running(daemon)
    os.kill(daemon, signal.SIGKILL)


@pytest.mark.parametrize("logger", ["", "exec 3> >(cat);"])
@pytest.mark.parametrize("wrapper, trap", [
    ("", "setsid -fw sh -c 'echo $$; exec sleep 60'"), ("setsid -fw", "sleep 60 & echo $!; exit")])
def test_a_step_that_starts_during_the_kill_grace_is_killed(shell, wrapper, trap, logger):
    parent = f"trap {shlex.quote(trap)} TERM; echo ready; sleep 60 & wait"
    job = shell.start("run", "job", "--", "bash", "-c", f'{logger} {wrapper} sh -c "$0" & read; :',
                      parent, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    assert job.stdout.readline() == "ready\n"
    job.stdin.close()
    assert job.wait(30) == UNFINISHED and not running(int(job.stdout.readline()))


@pytest.mark.parametrize("seconds, grace, status", [(1, "20s", 0), (60, "200ms", UNFINISHED)])
def test_a_helper_that_ignores_sigterm_fails_the_job_only_if_it_is_killed(shell, seconds, grace,
                                                                          status):
    assert shell.code("run", "job", "--ttl", "2m", "--kill-grace", grace, "--", "bash", "-c",
                      f"trap '' TERM; sleep {seconds} &") == status


@pytest.mark.parametrize("verb, at_once", [("run", "group"), ("elect", "all")])
def test_a_success_that_is_cut_off_names_the_process_and_the_options(shell, verb, at_once):
    done = shell.run("-q", verb, "job", "--", "sh", "-c", "sleep 60 & echo $!")
    assert done.returncode == UNFINISHED and f"(pid {int(done.stdout)})" in done.stderr
    assert "--end-leftovers wait" in done.stderr and f"--end-leftovers {at_once}" in done.stderr


@pytest.mark.parametrize("verb", ["run", "elect"])
def test_the_advice_for_a_helper_keeps_the_jobs_output(shell, tmp_path, verb):
    job = "bash", "-c", "sleep 60 & echo whole > >(sleep 1; cat >$0)"
    done = shell.run(verb, "job", "--", *job, tmp_path / "first")
    advice = re.search(r"(--end-leftovers) (\w+) if it is a helper", done.stderr).groups()
    assert shell.code(verb, "job", *advice, "--", *job, tmp_path / "second") == 0
    assert (tmp_path / "second").read_text() == "whole\n"


@pytest.mark.parametrize("options, status", [
    ([], 3), *((["--end-leftovers", each], 0) for each in ("group", "all", "readers"))])
def test_a_failure_or_a_chosen_policy_keeps_the_commands_status(shell, options, status):
    done = shell.run("run", "job", *options, "--", "sh", "-c", f"sleep 60 & exit {status}")
    assert done.returncode == status and "status 80" not in done.stderr


def test_a_reader_whose_pipe_a_daemon_keeps_is_not_awaited(shell, tmp_path):
    script = "exec > >(cat); setsid sh -c 'until [ -e $0 ]; do sleep 0.1; done' $0 2>&1 &"
    try:
        assert shell.code("run", "job", "--", "bash", "-c", script, tmp_path / "end") == UNFINISHED
    finally:
        (tmp_path / "end").touch()


def test_wait_keeps_the_lock_for_the_whole_tree(shell, tmp_path):
    script = "setsid sh -c 'sleep 1; lockctl held job && touch $0' $0 & exit 3"
    done = shell.run("run", "job", "--end-leftovers", "wait", "--", "sh", "-c", script,
                     tmp_path / "held")
    assert done.returncode == 3 and (tmp_path / "held").exists()


@pytest.mark.parametrize("how", ["signal", "max-hold"])
def test_leftovers_that_are_killed_during_the_wait_are_no_success(shell, how):
    limit = ["--max-hold", "2s"] if how == "max-hold" else []
    job = shell.start("run", "job", *limit, "--", "bash", "-c", "exec > >(sleep 60)",
                      stderr=subprocess.PIPE)
    assert "keeping the lock for" in job.stderr.readline()
    if how == "signal":
        job.terminate()
    assert job.wait(30) == (LOST if limit else 128 + signal.SIGTERM)


@pytest.mark.parametrize("helper", [
    "exec sleep 600", "trap '' TERM; exec sleep 600", "exec timeout 600 sleep 600"])
def test_a_crashed_service_resigns_although_its_helper_reads_a_pipe(shell, helper):
    done = shell.run("-q", "elect", "job", "--kill-grace", "300ms", "--", "bash", "-c",
                     f"exec 3> >({helper}); echo $!; exit 3")
    pid = int(done.stdout)
    assert done.returncode == 3 and not running(pid)
    assert f"(pid {pid})" in done.stderr and "--end-leftovers readers" in done.stderr
    assert f"(pid {pid})" in ending_of(shell, "job")["note"]


@pytest.mark.parametrize("typed, status", [
    ("run", 3), ("elect", 0), ("elect --end-leftovers readers", 3)])
def test_a_reader_may_take_longer_than_the_grace(shell, tmp_path, typed, status):
    done = shell.run("-q", *typed.split(), "job", "--kill-grace", "200ms", "--", "bash", "-c",
                     f"exec > >({SLOW_READER}); exit {status}", tmp_path / "out")
    assert (done.returncode, done.stderr) == (status, "") and (tmp_path / "out.held").exists()


@pytest.mark.parametrize("writer", ["trap '' TERM; sleep 600 &", "exec 3> >(exec sleep 600);"])
def test_a_crashed_services_log_is_written_after_its_last_writer_is_ended(shell, writer):
    done = shell.run("elect", "job", "--", "bash", "-c",
                     f"exec > >(sort); {writer} echo crash; exit 3")
    assert (done.returncode, done.stdout) == (3, "crash\n")


def test_a_reload_does_not_end_the_wait_for_a_service(shell):
    job = shell.start("elect", "job", "--end-leftovers", "wait", "--", "setsid", "-f", "sh", "-c",
                      "cat; sleep 0.5", stdin=subprocess.PIPE, stderr=subprocess.PIPE)
    assert "keeping the lock for" in job.stderr.readline()
    job.send_signal(signal.SIGHUP)
    assert job.communicate(timeout=30)[1] == "" and job.returncode == 0


# Starts a daemon that prints its pid, and exits when the test closes its input. The command
# substitution returns once the daemon has left the process group.
DAEMONIZE = "exec 3<&0 4>&1; echo $(setsid -f sh -c 'echo $$; exec cat <&3 >&4');"


def start_service(shell, script):
    job = shell.start("elect", "daemon", "--", "bash", "-c", script, stdin=subprocess.PIPE,
                      stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    return job, int(job.stdout.readline())


@pytest.mark.parametrize("logger", ["", "exec > >(cat);"])
def test_elect_leads_until_the_daemon_has_exited(shell, logger):
    job, daemon = start_service(shell, logger + DAEMONIZE)
    assert f"(pid {daemon})" in job.stderr.readline()
    job.send_signal(signal.SIGHUP)
    assert shell.code("elect", "-w", "500ms", "daemon", "--", "true") == 1
    assert job.communicate("logged\n", timeout=30) == ("logged\n", "") and job.returncode == 0
    assert not shell.holders("daemon")


def test_elect_leads_until_a_service_in_its_own_process_group_has_exited(shell):
    job, service = start_service(shell, "set -m; sh -c 'echo $$; exec cat' &")
    assert f"(pid {service})" in job.stderr.readline()
    assert job.communicate("served\n", timeout=30)[0] == "served\n" and job.returncode == 0


def test_elect_terminates_the_daemon_of_a_failed_command(shell):
    job, daemon = start_service(shell, DAEMONIZE + "exit 3")
    assert job.wait(30) == 3 and not running(daemon)


@pytest.mark.parametrize("cause, status", [("signal", 128 + signal.SIGTERM), ("loss", LOST)])
def test_elect_terminates_the_daemon_when_it_stops_leading(shell, cause, status):
    job, daemon = start_service(shell, DAEMONIZE)
    assert "keeping the lock for" in job.stderr.readline()
    if cause == "signal":
        job.terminate()
    else:
        assert shell.code("lease", "close", shell.holders("daemon")[0]["lease"]) == 0
    assert job.wait(30) == status and not running(daemon)


def test_a_hangup_that_the_job_survived_does_not_change_its_end(shell, tmp_path):
    script = f"exec > >({SLOW_READER}); trap got=1 HUP; kill -HUP $PPID; {UNTIL_SIGNAL}"
    assert shell.code("run", "job", "--", "bash", "-c", script, tmp_path / "out") == 0
    assert (tmp_path / "out.held").exists() and ending_of(shell, "job")["note"] == "exit status 0"


def test_a_job_that_fails_at_a_hangup_leaves_no_work_behind(shell):
    script = "set -m; sleep 600 & echo $!; trap 'exit 1' HUP; kill -HUP $PPID; wait"
    done = shell.run("run", "job", "--kill-grace", "5s", "--", "bash", "-c", script)
    assert done.returncode == 1 and not running(int(done.stdout))
    assert "SIGHUP" in ending_of(shell, "job")["note"]


@pytest.mark.parametrize("trap, options, step_lives", [
    ("exit 0", [], False), ("sleep 0.5; exit 1", [], False),
    ("exit 0", ["--end-leftovers", "readers"], False),
    ("exit 0", ["--end-leftovers", "group"], True)], ids=["status 0", "slow", "readers", "group"])
def test_a_hangup_ends_a_step_but_no_daemon(shell, trap, options, step_lives):
    work = "sh -c 'trap \"\" TERM; echo $$; exec cat <&3' &"  # until the test closes its input
    job = shell.start("run", "job", "--kill-grace", "200ms", *options, "--", "bash", "-c",
                      f"exec 3<&0; trap '{trap}' HUP; setsid {work} timeout 1h {work} wait",
                      stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    pids = [int(job.stdout.readline()) for _ in range(2)]
    step, daemon = sorted(pids, key=lambda pid: os.getsid(pid) == pid)
    job.send_signal(signal.SIGHUP)
    assert job.wait(30) == (int(trap[-1]) or (0 if options else UNFINISHED))
    assert (running(daemon), running(step)) == (True, step_lives)


@pytest.mark.parametrize("script", [
    "set -e; sh -c 'kill -KILL $$'", "kill -KILL $$", "timeout 60 sleep 60 & kill -KILL $$"])
def test_a_reader_that_a_crash_takes_along_is_named(shell, tmp_path, script):
    done = shell.run("-q", "run", "job", "--", "bash", "-c",
                     "exec 3>&1 > >(touch $0; exec sleep 60); echo $! >&3; sleep 60 & echo $! >&3; "
                     f"until [ -e $0 ]; do sleep 0.05; done; {script}", tmp_path / "reads")
    reader, other = map(int, done.stdout.split())
    assert done.returncode == 128 + signal.SIGKILL and not running(reader)
    assert f"(pid {reader})" in done.stderr and f"(pid {other})" not in done.stderr
    assert f"(pid {reader})" in ending_of(shell, "job")["note"]


def stop_service(shell, script, grace):
    """Returns what lockctl prints, and its note in the history, when it is stopped by SIGTERM."""
    job = shell.start("elect", "service", "--ttl", "2m", "--kill-grace", grace, "--",
                      "sh", "-c", script, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    pid = int(job.stdout.readline())
    job.terminate()
    said = job.communicate(timeout=60)[1].replace(f"(pid {pid})", "(its pid)")
    return said, ending_of(shell, "service")["note"]


@pytest.mark.parametrize("wrapper", ["", "setsid"])
def test_the_sigkill_of_a_service_behind_a_shell_is_reported(shell, wrapper):
    service = "sh -c 'trap \"\" TERM; echo $$; exec sleep 600'"
    said, note = stop_service(shell, f"{wrapper} {service}; true", "200ms")
    assert "sent SIGKILL to sleep (its pid)" in said and "&& exec SERVICE" in said
    assert "killed after the kill grace: sleep" in note


@pytest.mark.parametrize("script, grace", [("{}; true", "20s"), ("exec {}", "200ms")])
def test_a_service_that_stops_by_itself_is_not_reported(shell, script, grace):
    service = "bash -c 'trap \"trap : TERM; sleep 1; exit\" TERM; echo $$; sleep 600 & wait'"
    said, note = stop_service(shell, script.format(service), grace)
    assert "SIGKILL" not in said and "kill grace" not in note


# -- a loss ----------------------------------------------------------------------------------------


@pytest.mark.parametrize("typed", ["run", "elect", "run -L closed/second", "run --at-least 1m",
                                   "run --ride-out 1m"])
def test_a_lease_that_was_closed_before_the_next_renewal_is_a_loss(shell, typed):
    lock = "closed/" + typed.replace(" ", "")
    done = shell.run(*typed.split(), lock, "--ttl", "1h", "--", "sh", "-c",
                     "lockctl lease close $HOLDFAST_LEASE")
    assert done.returncode == LOST and done.stderr.count(f"'{lock}'") == 1, done.stderr


@pytest.mark.parametrize("typed", ["run", "elect", "run --at-least 1m", "run --ride-out 1m"])
def test_after_a_forced_release_the_lease_lasts_exactly_as_long_as_the_job(shell, typed):
    lock = "forced/" + typed.replace(" ", "")
    step = "trap 'echo stopping; read line <&3; exit' TERM; echo started; sleep 600 & wait"
    job = shell.start(*typed.split(), lock, "--ttl", "40s", "--kill-grace", "20s", "--", "sh", "-c",
                      'exec 3<&0; setsid sh -c "$0" & wait', step, stdin=subprocess.PIPE,
                      stdout=subprocess.PIPE)
    assert job.stdout.readline() == "started\n"
    (holder,) = shell.holders(lock)
    assert shell.code("release-force", lock, "--token", holder["token"], "--reason", "test") == 0
    assert job.stdout.readline() == "stopping\n"
    assert shell.code("lease", "show", holder["lease"]) == 0
    job.stdin.close()
    assert job.wait(30) == LOST
    assert shell.code("lease", "show", holder["lease"]) == LOST


# -- the start -------------------------------------------------------------------------------------


def test_an_inner_semaphore_has_its_own_numbers(shell):
    tell = ["--", "sh", "-c", "echo $HOLDFAST_PERMIT_NUMBERS"]
    outer = ["run", "--capacity", "4", "--permits", "2", "gpus", "--", "lockctl", "run"]
    assert shell.run(*outer, "--capacity", "2", "rigs", *tell).stdout == "0\n"


@pytest.mark.parametrize("stopped_s", [6.2, 9])
def test_a_waiter_that_was_stopped_runs_its_command(shell, stopped_s):
    """With most of its lease gone, or all of it."""
    holder = shell.start("run", "late", "--", "cat", stdin=subprocess.PIPE)
    shell.wait_held("late")
    waiter = shell.start("run", "late", "--ttl", "8s", "--", "sleep", "0.5")
    shell.wait_waiters("late")
    waiter.send_signal(signal.SIGSTOP)
    holder.stdin.close()
    time.sleep(stopped_s)  # the fault's length
    waiter.send_signal(signal.SIGCONT)
    assert waiter.wait(30) == 0


def test_an_explicit_wait_covers_a_cell_that_is_away_at_the_start():
    with Cell(nodes=1, start=False) as cell, Shell(cell.endpoints) as shell:
        patient = shell.start("--timeout", "300ms", "run", "-w", "5m", "job", "--", "true")
        began = time.monotonic()
        brief = shell.run("--timeout", "300ms", "run", "-w", "2s", "job", "--", "true")
        assert brief.returncode == UNREACHABLE
        assert time.monotonic() - began >= 2
        assert shell.code("--timeout", "300ms", "run", "job", "--", "true") == UNREACHABLE
        cell.start()
        assert patient.wait(60) == 0


# -- the history -----------------------------------------------------------------------------------


@pytest.mark.parametrize("options, script, note", [
    ([], "true", "exit status 0"),
    ([], "exit 3", "exit status 3"),
    ([], "kill -9 $$", "killed by signal 9 (SIGKILL)"),
    ([], f"trap got=1 TERM; kill $PPID; {UNTIL_SIGNAL}; true",
     "exit status 0 after signal 15 (SIGTERM)"),
    (["--max-hold", "200ms"], "sleep 60", "ended by lockctl: the lock was held for --max-hold"),
    (["-L", "second"], "exit 4", "exit status 4"),
])
def test_the_release_tells_how_the_job_ended(shell, options, script, note):
    shell.run("run", "told", *options, "--", "sh", "-c", script)
    ending = ending_of(shell, "told")
    assert (ending["type"], ending["cause"], ending["note"]) == ("release", "released", note)
    assert note in shell.run("history", "told").stdout.splitlines()[-1]


def test_a_minimum_hold_keeps_the_note_over_a_restart():
    with Cell(nodes=1) as cell, Shell(cell.endpoints) as shell:
        cell.wait_leader()
        assert shell.code("run", "--at-least", "3s", "--max-hold", "100ms", "cron", "--",
                          "sleep", "60") == LOST
        assert shell.holders("cron")[0]["kept"]
        assert cell.stop(1) == 0
        cell.start()
        shell.wait_free("cron")
        assert "--max-hold" in ending_of(shell, "cron")["note"]


def test_the_history_tells_of_a_lease_that_could_not_be_renewed():
    with Cell(nodes=1) as cell, Shell(cell.endpoints) as shell:
        cell.wait_leader()
        job = shell.start("run", "cut", "--ttl", "6s", "--kill-grace", "3s", "--", "sleep", "60",
                          stderr=subprocess.PIPE)
        shell.wait_held("cut")
        cell.pause(1)
        job.stderr.readline()
        cell.resume(1)
        assert job.wait(30) == LOST
        wait_for(lambda: not shell.holders("cut"), "the lock is free")
        assert "could not be renewed" in ending_of(shell, "cut")["note"]


def test_the_limit_of_max_hold_is_named(shell):
    done = shell.run("run", "--max-hold", "365d", "job", "--", "true")
    assert done.returncode == USAGE and "365d" in done.stderr
