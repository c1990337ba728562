"""lockctl names a lost lock once, and the history's note is independent of that message."""

import json
import signal
import subprocess

import pytest

from cell import wait_for
from cell_fixtures import cell_fixture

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
