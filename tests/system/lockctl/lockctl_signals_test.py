"""lockctl run and elect under a service manager: who gets a reload or a stop, and how often."""

import os
import pathlib
import re
import shlex
import signal
import subprocess
import sys

import pytest

from cell import wait_for
from cell_fixtures import cell_fixture
from shell import guard_of, running
from terminal import Terminal

# A service with one worker. Both note each signal. PWR ends them.
SERVICE = """
import os, signal, sys
names = "HUP INT TERM USR1 USR2 ALRM WINCH PWR".split()
numbers = [getattr(signal, "SIG" + name) for name in names]
signal.pthread_sigmask(signal.SIG_BLOCK, numbers)
who = "service" if os.fork() else "worker"
os.write(1, f"{who} {os.getpid()}\\n".encode())
while (number := signal.sigwait(numbers)) != signal.SIGPWR:
    os.write(1, f"{who} {signal.Signals(number).name[3:]}\\n".encode())
"""

cell = cell_fixture(nodes=1, scope="module")


class Service:
    def __init__(self, shell, lock, *options):
        self.lockctl = shell.start("run", lock, "--ttl", "1m", "--kill-grace", "20s", *options,
                                   "--", sys.executable, "-c", SERVICE, stdout=subprocess.PIPE)
        self.pids = {who: int(pid) for who, pid in map(str.split, self.lines(2))}

    def lines(self, count):
        return sorted(self.lockctl.stdout.readline().strip() for _ in range(count))

    def rest(self):
        """Ends both, and returns what they have noted besides."""
        os.kill(self.pids["worker"], signal.SIGPWR)
        wait_for(lambda: not running(self.pids["worker"]), "the worker has ended")
        os.kill(self.pids["service"], signal.SIGPWR)
        return self.lockctl.stdout.read()

    def stop_every_process(self):
        """In systemd's order. lockctl stands still meanwhile: a slow test must not look like two
        senders."""
        guard = guard_of(self.lockctl)
        self.lockctl.send_signal(signal.SIGSTOP)
        for pid in (self.lockctl.pid, guard, *self.pids.values()):
            os.kill(pid, signal.SIGTERM)
        status = pathlib.Path(f"/proc/{guard}/status")
        wait_for(lambda: re.search(r"(?s)State:\tS.*ShdPnd:\t0+\n", status.read_text()),
                 "the guard has read its signal")
        self.lockctl.send_signal(signal.SIGCONT)


@pytest.mark.parametrize("name", ["HUP", "USR1", "USR2", "ALRM"])
def test_a_reload_reaches_the_command_alone(shell, name):
    service = Service(shell, f"reload/{name}")
    service.lockctl.send_signal(getattr(signal, "SIG" + name))
    assert service.lines(1) == [f"service {name}"]
    assert service.rest() == ""


@pytest.mark.parametrize("name", ["TERM", "INT"])
@pytest.mark.parametrize("options, reached", [
    ([], ["service", "worker"]),
    (["--signal-to", "group"], ["service", "worker"]),
    (["--signal-to", "command"], ["service"]),
], ids=["default", "group", "command"])
def test_a_stop_goes_where_the_option_says(shell, name, options, reached):
    service = Service(shell, f"stop/{name}", *options)
    service.lockctl.send_signal(getattr(signal, "SIG" + name))
    assert service.lines(len(reached)) == [f"{who} {name}" for who in reached]
    assert service.rest() == ""


def test_a_stop_of_every_process_arrives_once(shell):
    service = Service(shell, "once")
    service.stop_every_process()
    assert service.lines(2) == ["service TERM", "worker TERM"]
    # Stops are passed on in their order, so a second TERM would come before this.
    service.lockctl.send_signal(signal.SIGINT)
    assert service.lines(2) == ["service INT", "worker INT"]
    assert service.rest() == ""


def test_a_standby_survives_a_reload_and_ends_at_a_stop(shell):
    leader = shell.start("elect", "standby", "--signal-to", "command", "--", "cat",
                         stdin=subprocess.PIPE)
    shell.wait_held("standby")
    standby = shell.start("elect", "standby", "--", "echo", "leads", stdout=subprocess.PIPE)
    shell.wait_waiters("standby")
    stopped = shell.start("elect", "standby", "--", "true")
    shell.wait_waiters("standby", 2)
    for number in (signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2):
        standby.send_signal(number)
    stopped.terminate()
    assert stopped.wait(30) == -signal.SIGTERM
    leader.stdin.close()
    assert (standby.communicate(timeout=30)[0], standby.returncode) == ("leads\n", 0)


def test_a_standby_ends_with_its_terminal(shell):
    shell.start("elect", "hangup", stdout=subprocess.DEVNULL)
    shell.wait_held("hangup")
    standby = shlex.join(shell.command("elect", "hangup", "--ttl", "5m", "--", "true"))
    with Terminal(shell.env, "sh", "-c", f"{standby}; true"):
        shell.wait_waiters("hangup")
    shell.wait_waiters("hangup", 0)


def test_a_stop_has_no_third_way_to_go(shell):
    done = shell.run("run", "--signal-to", "parent", "a", "--", "true")
    assert done.returncode == 2 and "group" in done.stderr and "command" in done.stderr
