"""Objects that belong to one process: unusable in its forked children, and not to be pickled."""

from __future__ import annotations

import sys
from typing import NoReturn

from holdfast._holdfast import count_forks
from holdfast._runtime.errors import Forked


def is_fork_server() -> bool:
    """This is the fork server of multiprocessing, or a worker that still imports its modules."""
    server = sys.modules.get("multiprocessing.forkserver")
    started_as_server = any("multiprocessing.forkserver import main" in word
                            for word in sys.orig_argv)
    return (server is not None and started_as_server
            and sys.modules["multiprocessing"].parent_process() is None)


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
            raise Forked(f"this {type(self).__name__} belongs to the parent process; "
                         "connect anew after a fork")

    def __reduce__(self) -> NoReturn:
        raise TypeError(f"a holdfast.{type(self).__name__} can't be pickled or copied: it is bound "
                        "to the process that made it; hand over a token, or connect there")
