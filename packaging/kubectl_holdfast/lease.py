"""The lease that lets only one changing command run at a time, in a ConfigMap.

The holder renews it in the background, and before each change. Every write is conditional on the
ConfigMap's version. No clocks are compared: another command watches the lease, and takes it over
if it stays unchanged for its whole duration.
"""

from __future__ import annotations

import contextlib
import copy
import os
import secrets
import socket
import threading
import time
from collections.abc import Iterator

from .console import Busy, Failure, complain, say
from .kubectl import MAX_DELAY_S, Json, Kubectl, RequestFailed, Unreachable

LEASE = "holdfast-lease"
DURATION_S = 20.0
RENEWALS_PER_DURATION = 5


def duration_from(text: str | None) -> float:
    """Tests shorten the lease. Nothing lengthens it."""
    with contextlib.suppress(ValueError):
        if 0 < float(text or "") < DURATION_S:
            return float(text or "")
    return DURATION_S


def data_of(found: Json | None) -> dict[str, str] | None:
    return None if found is None else dict(found.get("data") or {})


def holder_of(found: Json) -> str:
    return str((found.get("data") or {}).get("holder", "another command"))


class Lease:
    def __init__(self, kubectl: Kubectl, command: str) -> None:
        self._guarded = kubectl
        self._kubectl = copy.copy(kubectl)  # writing the lease itself needs no confirmation
        self._kubectl.retry_s = 0  # neither a renewal nor the release may block
        self._duration_s = duration_from(os.environ.get("HOLDFAST_TEST_LEASE_SECONDS"))
        self._token = secrets.token_hex(8)
        self._holder = (f"`kubectl holdfast {command}` (process {os.getpid()} of user "
                        f"{os.environ.get('USER') or os.getuid()} on {socket.gethostname()}, "
                        f"since {time.strftime('%Y-%m-%d %H:%M:%S UTC', time.gmtime())})")
        self._expired: Json | None = None
        self._mutex = threading.Lock()  # for the two fields below
        self._written: Json | None = None
        self._renewals = 0

    def _read(self) -> Json | None:
        return self._kubectl.get("configmap", LEASE)

    def _is_ours(self, found: Json | None) -> bool:
        return (data_of(found) or {}).get("token") == self._token

    def _write(self, known: Json | None) -> None:
        """Fails unless the ConfigMap is still as `known`."""
        self._renewals += 1
        data = {"holder": self._holder, "token": self._token, "seconds": f"{self._duration_s:g}",
                "renewals": str(self._renewals)}
        self._written = (self._kubectl.create_config_map(LEASE, data) if known is None
                         else self._kubectl.patch_unchanged("configmap", known, {"data": data}))

    # -- taking ------------------------------------------------------------------------------------

    def wait_until_free(self) -> Json | None:
        """Refuses while another command renews the lease. Returns the lease if it has expired."""
        first = found = self._guarded.retrying(self._read)
        if first is None or data_of(first) == data_of(self._expired):
            return first
        duration_s = duration_from((data_of(first) or {}).get("seconds"))
        say(f"Waiting up to {duration_s:g}s to see whether {holder_of(first)} is still running")
        deadline = time.monotonic() + duration_s
        while (remaining_s := deadline - time.monotonic()) > 0:
            time.sleep(min(1.0, remaining_s))
            found = self._guarded.retrying(self._read)
            if found is None:
                return None
            if data_of(found) != data_of(first):
                raise Busy(f"{holder_of(found)} is running, and only one command may change the "
                           "cell at a time. Wait for it to finish, or interrupt it")
        self._expired = found
        return found

    def _take(self) -> None:
        while True:
            expired = self.wait_until_free()
            try:
                return self._write(expired)
            except Failure as failure:
                found = self._guarded.retrying(self._read)
                if data_of(found) == data_of(expired):  # no other command was faster
                    raise Failure(f"can't take the lease {LEASE}: {failure}") from None

    @contextlib.contextmanager
    def held(self) -> Iterator[None]:
        """Inside the block, kubectl confirms the lease before each change."""
        is_over = threading.Event()
        try:
            self._take()
            self._guarded.guard = self._confirm
            threading.Thread(target=self._keep_renewing, args=[is_over], daemon=True).start()
            yield
        finally:
            is_over.set()
            self._release()

    # -- holding -----------------------------------------------------------------------------------

    def _renew(self) -> None:
        with self._mutex:
            if self._written is not None:
                with contextlib.suppress(Failure):
                    return self._write(self._written)
            # The version is also outdated after a renewal whose response was lost.
            found = self._read()
            if not self._is_ours(found):
                successor = f" to {holder_of(found)}" if found else ""
                raise Busy(f"this command has lost its lease{successor}, so it has stopped")
            self._write(found)

    def _keep_renewing(self, is_over: threading.Event) -> None:
        while not is_over.wait(self._duration_s / RENEWALS_PER_DURATION):
            with contextlib.suppress(Failure):  # the next confirmation reports it
                self._renew()

    def _confirm(self) -> None:
        """Runs between a safety check and its change, so it fails instead of waiting."""
        begun = time.time()  # unlike the monotonic clock, it advances while a laptop sleeps
        try:
            self._renew()
        except Unreachable as error:  # the caller's wait would retry this without its check
            raise RequestFailed(str(error)) from None
        if time.time() - begun > min(MAX_DELAY_S, self._duration_s):
            raise RequestFailed("the API server took too long to renew this command's lease")

    def _release(self) -> None:
        try:
            if self._is_ours(found := self._read()):
                assert found is not None
                self._confirm()  # or the deletion could hit a successor's lease
                self._kubectl.delete("configmap", LEASE, found["metadata"].get("uid"))
        except Failure as failure:
            complain(f"the next command may have to wait for this one's lease: {failure}")
