"""Streams the input and output of a `kubectl exec`, and makes sure that all output has arrived.

kubectl may drop the output that is in transit when the pod's command exits, and still exit with 0
(kubernetes/kubernetes#60140). So a shell in the pod prints the command's exit status and a mark,
and exits only at the end of its input, which the plugin closes once it has received the mark.
"""

from __future__ import annotations

import os
import select
import subprocess
import time
from typing import IO

from .console import Failure, say

MARK = b"end-of-output-6f1c0b9e52d74a38"
STATUS_OFFSET, STATUS_DIGITS = 100, 3  # the offset gives each status the same length
TRAILER_BYTES = STATUS_DIGITS + len(MARK)
BLOCK_BYTES = 1 << 16
FIRST_REPORT_S, REPORT_INTERVAL_S = 1.0, 5.0
SMALLEST_REPORT_BYTES = 1 << 20


class Transfer:
    def __init__(self, pod: str, source: IO[bytes] | None, target: IO[bytes]) -> None:
        self._pod, self._source, self._target = pod, source, target
        self._size = os.fstat(source.fileno()).st_size if source else 0
        self._sent = self._received = 0
        self._next_report = time.monotonic() + FIRST_REPORT_S
        self.status: int | None = None  # the command's, once all of its output has arrived

    def wrap(self, *command: str) -> list[str]:
        """The command line for the pod. `head` ends the command's input, which stays open."""
        run = f'busybox head -c {self._size} | "$@"' if self._source else '"$@" </dev/null'
        # The shell must keep the output open too, or containerd closes the input.
        script = f"{run}; echo -n $(($? + {STATUS_OFFSET})){MARK.decode()}; cat >/dev/null"
        return ["sh", "-c", script, "sh", *command]

    def run(self, kubectl: subprocess.Popen[bytes], timeout_s: float) -> None:
        """Returns when kubectl has exited. The timeout counts from the last progress."""
        assert kubectl.stdin and kubectl.stdout
        to_pod, from_pod, tail = kubectl.stdin.fileno(), kubectl.stdout.fileno(), b""
        os.set_blocking(to_pod, False)
        self._target.seek(0)
        while not tail.endswith(MARK):
            readable, writable, _ = select.select(
                [from_pod], [to_pod] if self._sent < self._size else [], [], timeout_s)
            if readable:
                block = os.read(from_pod, BLOCK_BYTES)
                if not block:
                    break
                self._received += self._target.write(block)
                tail = (tail + block)[-TRAILER_BYTES:]
            elif writable:
                self._send(to_pod)
            else:
                raise subprocess.TimeoutExpired(kubectl.args, timeout_s)
            self._report()
        if tail.endswith(MARK) and tail[:STATUS_DIGITS].isdigit():
            self.status = int(tail[:STATUS_DIGITS]) - STATUS_OFFSET
            self._target.truncate(self._received - TRAILER_BYTES)
        self._target.flush()
        kubectl.stdin.close()
        kubectl.wait(timeout_s)

    def _send(self, to_pod: int) -> None:
        assert self._source
        block = os.pread(self._source.fileno(), min(BLOCK_BYTES, self._size - self._sent),
                         self._sent)
        if not block:
            raise Failure(f"{self._source.name} was truncated while it was being sent")
        try:
            self._sent += os.write(to_pod, block)
        except BrokenPipeError:
            self._size = self._sent  # kubectl has failed, and its exit status says so

    def _report(self) -> None:
        now = time.monotonic()
        if now >= self._next_report and self._sent + self._received >= SMALLEST_REPORT_BYTES:
            self._next_report = now + REPORT_INTERVAL_S
            say(f"  sent {self._sent / 1e6:.1f} of {self._size / 1e6:.1f} MB to {self._pod}"
                if self._source else f"  received {self._received / 1e6:.1f} MB from {self._pod}")
