"""Shows that a job which loses its lock is gone before its rival begins."""

import subprocess
import sys
import time

import witness
from cell import wait_for
from shell import running

TTL = 4  # with the grace of Drama.begin(), a renewal may be two seconds late
RIVAL = "import time; print(time.clock_gettime_ns(time.CLOCK_MONOTONIC_RAW), flush=True); input()"


class Drama:
    """A victim that runs a witness under a lock, and a rival that waits for it."""

    def __init__(self, directory, lock, victims, rivals):
        self.lock = lock
        self.path = directory / "life"
        self.victims = victims  # shells
        self.rivals = rivals
        self.victim = self.rival = None
        self.pids = []  # of the witness's group

    def begin(self, *options, stubborn=False, ttl=TTL, grace="300ms"):
        self.victim = self.victims.start(
            "run", self.lock, "--ttl", f"{ttl}s", "--kill-grace", grace, *options, "--",
            sys.executable, witness.__file__, self.path, *(["stubborn"] if stubborn else []),
            stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        self.pids = [int(self.victim.stdout.readline()) for _ in range(witness.MEMBERS)]
        self.rival = self.rivals.start("run", self.lock, "--", sys.executable, "-c", RIVAL,
                                       stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.rivals.wait_waiters(self.lock)
        return self.victim

    def life(self):
        return witness.last_sign_of_life(self.path)

    def check_alive(self):
        """All of the witness's group goes on writing."""
        now = time.clock_gettime_ns(time.CLOCK_MONOTONIC_RAW)
        wait_for(lambda: self.life()[0] > now, "the witness lives on")
        assert all(map(running, self.pids))

    def lives(self):
        return any(map(running, self.pids))

    def check(self, timeout=15):
        """Waits until the rival holds the lock; none of the victim's group lived to see it."""
        pid = self.rival.pid
        holder = wait_for(
            lambda: next((h for h in self.rivals.holders(self.lock) if h["owner"]["pid"] == pid),
                         None), "the rival gets the lock", timeout)
        began_ns = int(self.rival.stdout.readline())
        raw_ns, wall_ns = self.life()
        assert raw_ns < began_ns
        assert wall_ns // 1_000_000 <= int(holder["acquiredAt"])
        assert not self.lives()
        return began_ns - raw_ns
