"""Objects that belong to one process: unusable in its forked children, and not to be pickled."""

from __future__ import annotations

import os
import sys
from typing import Any, NoReturn

from holdfast._holdfast import count_forks
from holdfast._runtime.errors import Forked


def is_fork_server() -> bool:
    """This is the fork server of multiprocessing, or a worker that still imports its modules."""
    server = sys.modules.get("multiprocessing.forkserver")
    started_as_server = any("multiprocessing.forkserver import main" in word
                            for word in sys.orig_argv)
    return (server is not None and started_as_server
            and sys.modules["multiprocessing"].parent_process() is None)


def host_allows_threads() -> bool:
    """False where a background Python thread could make uWSGI's workers hang.

    Without thread support, uWSGI keeps the GIL while it is idle, and a new worker waits forever to
    hand it to a thread that it didn't inherit. In an idle worker, the thread could stall while it
    holds a file lock that the other workers' log handlers need.

    With thread support, uWSGI forks without taking the GIL or running Python's fork hooks, so a
    worker inherits any lock that the thread holds.
    """
    uwsgi: Any = sys.modules.get("uwsgi")
    try:
        if not uwsgi.has_threads:
            return False
        if uwsgi.worker_id() != 0:
            return True
        master = uwsgi.masterpid()  # 0: there is none, and this process becomes the first worker
        forks_workers = master == os.getpid() if master else uwsgi.numproc > 1
    except AttributeError:  # there is no such module, or it is not uWSGI's
        return True
    return not forks_workers


class ProcessBound:
    """The base of what stands for something in the cell."""

    def __init__(self) -> None:
        self._forks = count_forks()

    @property
    def _foreign(self) -> bool:
        """This process is a fork of the one that made the object."""
        # Not os.register_at_fork(): a child frees its parent's thread-local objects before that.
        return self._forks != count_forks()

    def _check_process(self) -> None:
        if self._forks != count_forks():
            raise Forked(f"this {type(self).__name__} belongs to the parent process; call "
                         "connect() again after a fork")

    def __reduce__(self) -> NoReturn:
        raise TypeError(f"a holdfast.{type(self).__name__} can't be pickled or copied, because it "
                        "belongs to one process: pass the fencing token instead, or connect in the "
                        "other process")
