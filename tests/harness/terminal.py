"""A pseudo-terminal for tests: type into it, and wait for what it shows."""

import contextlib
import os
import pathlib
import pty
import re
import select
import signal
import time

from cell import wait_for


class Terminal:
    """A program at a terminal of its own. A context manager: its session is ended."""

    def __init__(self, env, *command):
        self.seen = ""
        self.pid, self._fd = pty.fork()
        if self.pid == 0:
            try:
                os.execvpe(command[0], command, env)
            finally:
                os._exit(127)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        os.close(self._fd)  # a hangup for all at this terminal
        with contextlib.suppress(ProcessLookupError):
            os.kill(self.pid, signal.SIGKILL)
        with contextlib.suppress(ChildProcessError):
            os.waitpid(self.pid, 0)

    def type(self, text):
        os.write(self._fd, text.encode())

    def expect(self, pattern, timeout=30):
        """Reads on until the pattern comes up in what wasn't expected yet; returns the match."""
        deadline = time.monotonic() + timeout
        while not (match := re.search(pattern, self.seen)):
            left = deadline - time.monotonic()
            ready = select.select([self._fd], [], [], max(left, 0))[0]
            assert ready, f"'{pattern}' did not come, but {self.seen!r}"
            try:
                data = os.read(self._fd, 65536)
            except OSError:
                data = b""
            assert data, f"'{pattern}' did not come before the end, but {self.seen!r}"
            self.seen += data.decode(errors="replace")
        self.seen = self.seen[match.end():]
        return match

    def sees(self, pattern):
        """Whether the pattern comes up in what is there already."""
        while select.select([self._fd], [], [], 0)[0]:
            self.seen += os.read(self._fd, 65536).decode(errors="replace")
        return re.search(pattern, self.seen)

    def wait(self):
        """The program's exit status, as subprocess has it."""
        flags = os.WEXITED | os.WNOHANG | os.WNOWAIT
        ended = wait_for(lambda: os.waitid(os.P_PID, self.pid, flags),
                         lambda: f"the program goes on after {self.seen!r}", timeout=30)
        return ended.si_status if ended.si_code == os.CLD_EXITED else -ended.si_status

    def foreground(self):
        return os.tcgetpgrp(self._fd)

    def foreground_program(self):
        """Of the leader of the group in the foreground: before it is started, a copy of bash."""
        with contextlib.suppress(FileNotFoundError):
            return pathlib.Path(f"/proc/{self.foreground()}/comm").read_text().strip()
        return None
