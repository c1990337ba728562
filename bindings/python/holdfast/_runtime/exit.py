"""Closes a process's cells when it exits, so that its locks are released immediately."""

from __future__ import annotations

import atexit
import os
import sys
import threading
import weakref
from typing import Any, Protocol

from holdfast._runtime import green, log
from holdfast._runtime.steps import Steps, run


class Cell(Protocol):
    _closed: bool

    @property
    def _foreign(self) -> bool: ...

    def _wind_down(self, blocks_thread: bool) -> Steps[None]: ...

    def _close_now(self, *, flush_log: bool = True) -> None: ...


# The cells are closed last, because multiprocessing's other finalizers may still use them.
_LAST_PRIORITY = -1_000_000

_open_cells: weakref.WeakSet[Cell] = weakref.WeakSet()
_follows_workers = False
_finalizer: Any = None


def close_at_exit(cell: Cell) -> None:
    global _follows_workers
    _open_cells.add(cell)
    util = sys.modules.get("multiprocessing.util")
    if util is None:
        return
    _add_finalizer()
    if not _follows_workers:
        # A multiprocessing worker clears all finalizers when it starts. If it has connected before
        # that, ours is cleared too, so register it again afterwards.
        _follows_workers = True
        util.register_after_fork(_add_finalizer, lambda add: add())


def open_cells() -> list[Any]:
    """The holdfast.Cell objects of this process that are not closed."""
    return [cell for cell in list(_open_cells) if not cell._closed]


@atexit.register
def _close_all() -> None:
    """Closes every cell, which also ensures that none of our threads outlives the interpreter."""
    try:
        # The work of one cell's lead() may use another cell, so close none of them yet.
        for steps in [cell._wind_down(blocks_thread=not green.has_hub())
                      for cell in open_cells() if not cell._foreign]:
            run(steps)
    finally:
        for cell in list(_open_cells):
            if not cell._foreign:
                cell._close_now(flush_log=False)
        log.flush_at_exit()


def _add_finalizer() -> None:
    """Registers a finalizer in a forked multiprocessing worker, which exits without atexit."""
    global _finalizer
    multiprocessing = sys.modules["multiprocessing"]
    method = multiprocessing.get_start_method(allow_none=True)
    if multiprocessing.parent_process() is None or method == "spawn":
        return
    if _finalizer is None or not _finalizer.still_active():
        _finalizer = multiprocessing.util.Finalize(None, _close_after_threads,
                                                   exitpriority=_LAST_PRIORITY)


def _close_after_threads() -> None:
    """Closes the cells after the worker's other threads have exited, as they may hold locks."""
    def join_and_close() -> None:
        while others := _other_threads():
            others[0].join()
        _close_all()

    if not _other_threads():
        _close_all()
    elif _open_cells:
        threading.Thread(target=join_and_close, name="holdfast-exit", daemon=False).start()


def _other_threads() -> list[threading.Thread]:
    """Returns the other non-daemon threads, which keep the process alive."""
    return [thread for thread in threading.enumerate()
            if not thread.daemon and thread is not threading.current_thread() and thread.is_alive()]


def _drop_inherited() -> None:
    global _open_cells, _finalizer
    _open_cells, _finalizer = weakref.WeakSet(), None


os.register_at_fork(after_in_child=_drop_inherited)
