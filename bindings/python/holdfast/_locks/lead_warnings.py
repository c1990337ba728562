"""The warnings of Cell.lead(), in both of its forms. See docs/internals/lead.md."""

from __future__ import annotations

import contextlib
import logging
import threading
import traceback
from collections.abc import Iterator

from holdfast._locks.grant import Grant
from holdfast._runtime import fork_gate, green
from holdfast._runtime.log import start_unlisted_thread
from holdfast._runtime.process import host_allows_threads

_CHECK_HELD_EVERY_S = 0.25

_log = logging.getLogger("holdfast")


def warn(election: str, text: str, failure: BaseException | None = None) -> None:
    """Logs one record. With a `failure`, it includes the exception and its traceback."""
    # A handler or filter that raises must not change the outcome of lead().
    with contextlib.suppress(Exception):
        if not _log.isEnabledFor(logging.WARNING):
            return
        if failure is not None:
            text = f"{text}: {failure!r}"
        file, line, function, _ = _log.findCaller(stacklevel=2)
        exc_info = None if failure is None else (type(failure), failure, failure.__traceback__)
        record = _log.makeRecord(_log.name, logging.WARNING, file, line, "election %r: %s",
                                 (election, _printable(text)), exc_info, function)
        if failure is not None:
            # Formatters use this instead of their own traceback, which wouldn't be escaped.
            lines = "".join(traceback.format_exception(failure)).rstrip("\n").split("\n")
            record.exc_text = "\n".join(f"  {_printable(each)}" for each in lines)
        _log.handle(record)


def _printable(text: str) -> str:
    return "".join(each if each.isprintable() else repr(each)[1:-1] for each in text)


@contextlib.contextmanager
def warning_if_overdue(grant: Grant, ttl_s: float) -> Iterator[None]:
    """Warns once if the block is still running `ttl_s` after the grant was last held.

    The work may block its thread or event loop, so this watches from another thread.
    """
    running = threading.Lock()  # unlike an Event, it has no inner lock that a fork could copy
    running.acquire()

    def watch() -> None:
        while grant.held:
            if running.acquire(timeout=_CHECK_HELD_EVERY_S):
                return
        # A forked child inherits a greenlet, but not the leadership.
        if not running.acquire(timeout=ttl_s) and not grant._foreign:
            _warn_from_background(grant.lock, f"the leadership ended {ttl_s:g} s ago, but the work "
                                  "has not returned, and may overlap with the next leader's")

    if green.is_patched():
        green.spawn(watch)
    elif host_allows_threads():
        with contextlib.suppress(RuntimeError):  # at the thread limit, the work runs unwatched
            start_unlisted_thread(watch)
    try:
        yield
    finally:
        running.release()


def _warn_from_background(election: str, text: str) -> None:
    def handle() -> None:
        with fork_gate.between_forks():
            warn(election, text)

    if green.is_patched():
        warn(election, text)
        return
    try:
        threading.Thread(target=handle, name="holdfast-log", daemon=True).start()
    except RuntimeError:  # at the thread limit, or at exit
        handle()
