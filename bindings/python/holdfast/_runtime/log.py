"""Passes a cell's log records to the logger `holdfast.client`.

A dedicated thread does this, so that a blocked handler delays no loss notification. If gevent or
eventlet has patched threading, a greenlet does it, because the handlers' locks are then green too.
"""

from __future__ import annotations

import _thread
import contextlib
import logging
import signal
import threading
import time
import weakref
from collections.abc import Callable

from holdfast import _holdfast
from holdfast._runtime import fork_gate, green
from holdfast._runtime.errors import Error, failures_about
from holdfast._runtime.process import ProcessBound, host_allows_threads

_logger = logging.getLogger("holdfast.client")
_logger.addHandler(logging.NullHandler())

# The longest that a blocked handler may delay each of close() and the program's exit.
_FLUSH_WAIT_NS = 250_000_000

_closing: set[_Reader] = set()  # readers of closed cells that may still have records


class Log:
    """The log of one cell."""

    def __init__(self, cell: _holdfast.Cell) -> None:
        self.needs_start = True
        self._cell = cell
        self._readers: dict[None, _Reader] = {}  # at most one

    def start(self) -> None:
        """Called at the first request, so that a program that only connects has no thread."""
        if not green.is_patched() and not host_allows_threads():
            return  # check again next time: this uWSGI process may yet become a worker
        reader = _GreenReader() if green.is_patched() else _ThreadReader()
        if self._readers.setdefault(None, reader) is not reader:
            return
        self.needs_start = False
        reader.records.subscribe(self._cell)
        try:
            reader.start()
        except RuntimeError:  # at the limit of threads, or at exit; the next request tries again
            reader.records.close()
            self._readers.clear()
            self.needs_start = True

    def close(self, *, wait: bool) -> None:
        """Lets the reader exit after the remaining records."""
        self.needs_start = False
        reader = self._readers.pop(None, None)
        if reader is None:
            return
        reader.records.close()
        _closing.add(reader)
        if wait and isinstance(reader, _ThreadReader):
            reader.flush(_FLUSH_WAIT_NS)
        _forget_finished()


def flush_at_exit() -> None:
    """Waits briefly for the handlers, and keeps a blocked one from blocking the exit."""
    until = time.monotonic_ns() + _FLUSH_WAIT_NS
    _forget_finished()
    if all([reader.flush(max(until - time.monotonic_ns(), 0)) for reader in list(_closing)]):
        # Python aborts the process if a sub-interpreter exits before its threads.
        while any(reader.threads for reader in list(_closing)) and time.monotonic_ns() < until:
            green.pause_thread()
        return
    # Replace the handlers' locks, or logging.shutdown() would wait forever for the blocked reader.
    logger: logging.Logger | None = _logger
    while logger is not None:
        for handler in logger.handlers:
            handler.createLock()
        logger = logger.parent


def start_unlisted_thread(run: Callable[[], None]) -> None:
    """Starts a thread that `threading` doesn't list, unless `run` calls `logging` on it."""
    # The thread inherits this mask, so that it never receives the program's signals.
    before = signal.pthread_sigmask(signal.SIG_BLOCK, ())
    try:
        signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
        _thread.start_new_thread(run, ())
    finally:
        signal.pthread_sigmask(signal.SIG_SETMASK, before)


def _forget_finished() -> None:
    _closing.difference_update([reader for reader in list(_closing)
                                if reader._foreign or reader.is_finished])


class _Reader(ProcessBound):
    def __init__(self) -> None:
        super().__init__()
        self.records = _holdfast.new_log_records()
        # For each of its threads, an object that is freed when that thread exits.
        self.threads: weakref.WeakSet[object] = weakref.WeakSet()

    @property
    def is_finished(self) -> bool:
        return self.records.drained.done and not self.threads

    def start(self) -> None:
        raise NotImplementedError

    def flush(self, timeout_ns: int) -> bool:
        """Flushes the records after close. Returns False if a handler is still running."""
        raise NotImplementedError

    def _take(self) -> list[tuple[int, str]]:
        return [record for record in self.records.take() if _logger.isEnabledFor(record[0])]


class _ThreadReader(_Reader):
    """Waits on a thread that `threading` doesn't list, since programs may join all listed ones.

    Calling `logging` on that thread would add it to the list permanently. So each batch of records
    is handled on a short-lived ordinary thread.
    """

    def start(self) -> None:
        fork_gate.install()
        run = self._run
        self.threads.add(run)
        start_unlisted_thread(run)

    def flush(self, timeout_ns: int) -> bool:
        self.records.drained.wait(timeout_ns)
        return self.records.drained.done

    def _run(self) -> None:
        while True:
            ready = self.records.ready()
            ready.wait(None)
            if not ready.result():
                return
            batch = self._take()
            if green.is_patched():
                # The program has patched threading since start(). A Thread would now create a hub
                # here, whose imports can deadlock with those of the main thread's hub.
                _handle_between_forks(batch)
            elif batch:
                _handle_on_thread(batch, self.threads)


class _GreenReader(_Reader):
    _is_handling = False

    def start(self) -> None:
        green.spawn(self._run)

    def flush(self, timeout_ns: int) -> bool:
        """Handles the records in the calling greenlet. Waiting for the reader would switch to the
        hub, which could resume greenlets whose locks are already released."""
        if self._is_handling:
            return False
        _handle(self._take())
        return True

    def _run(self) -> None:
        # Exits on Forked, in a child that inherited this greenlet, or if no descriptor is left.
        with contextlib.suppress(Error), failures_about():
            while green.wait_in_background(self.records.ready()):
                self._is_handling = True
                _handle(self._take())
                self._is_handling = False


def _handle_on_thread(batch: list[tuple[int, str]], threads: weakref.WeakSet[object]) -> None:
    done = _thread.allocate_lock()
    done.acquire()

    def handle() -> None:
        try:
            _handle_between_forks(batch)
        finally:
            done.release()

    try:
        thread = threading.Thread(target=handle, name="holdfast-log", daemon=True)
        threads.add(thread)
        thread.start()
    except RuntimeError:  # at the limit of threads, or at exit
        handle()
    done.acquire()


def _handle_between_forks(batch: list[tuple[int, str]]) -> None:
    for record in batch:
        with fork_gate.between_forks():
            _handle([record])


def _handle(batch: list[tuple[int, str]]) -> None:
    for level, text in batch:
        # Handlers report their own errors. One that raises must not stop the reader.
        with contextlib.suppress(Exception):
            _logger.log(level, "%s", text)
