"""lockctl names a lost lock once, and the history's note is independent of that message."""

import json
import os
import signal
import subprocess

import pytest

from cell import wait_for
from cell_fixtures import cell_fixture
from shell import guard_of

LOST = 76
JOB = ("--", "sh", "-c", "echo started; exec sleep 600")

cell = cell_fixture(nodes=1, scope="module")


def start(shell, *args):
    holder = shell.start("-o", "json", *args, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    assert holder.stdout.readline()
    return holder


def message_of(holder):
    assert holder.wait(30) == LOST
    return json.loads(holder.stderr.read().splitlines()[-1])["error"]["message"]


@pytest.mark.parametrize("verb, job", [("run", JOB), ("elect", ())])
def test_a_closed_lease(shell, verb, job):
    holder = start(shell, verb, "ledger", *job)
    shell.run("lease", "close", shell.holders("ledger")[0]["lease"])
    assert message_of(holder).count("'ledger'") == 1


def test_a_forced_release_of_one_of_two_locks(shell):
    holder = start(shell, "run", "kept", "-L", "taken", *JOB)
    token = shell.holders("taken")[0]["token"]
    shell.run("release-force", "taken", "--token", token, "--reason", "a test")
    message = message_of(holder)
    assert (message.count("'taken'"), message.count("'kept'")) == (1, 0)
    note = shell.objects("history", "kept")[-1]["note"]
    assert note.startswith("ended by lockctl: 'taken' was taken away by force")


def test_a_stopped_lockctl_names_all_locks_and_repeats_no_cause(shell):
    holder = start(shell, "run", "one", "-L", "two", "--ttl", "2s", *JOB)
    holder.send_signal(signal.SIGSTOP)
    wait_for(lambda: not shell.holders("one"), "the lease expires")
    holder.send_signal(signal.SIGCONT)
    message = message_of(holder)
    assert [message.count(part) for part in ("'one'", "'two'", "renewed")] == [1, 1, 1]


@pytest.mark.needs("capabilities")
def test_the_note_for_a_guard_that_cannot_be_restarted(shell):
    # The process limit doesn't apply to root.
    user = ["setpriv", "--reuid=65534", "--inh-caps=+dac_override", "--ambient-caps=+dac_override"]
    job = "prlimit --pid $PPID --nproc=0 && echo started && read line"
    with subprocess.Popen([*user, *shell.command("run", "unguarded", "--", "sh", "-c", job)],
                          env=shell.env, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout.readline()
        os.kill(guard_of(holder), signal.SIGKILL)
        holder.wait(30)
    assert shell.objects("history", "unguarded")[-1]["note"] == (
        "ended by lockctl: the guard process is gone (cannot start a process: no more processes "
        "and threads are allowed (ulimit -u, or a container's pids limit))")
