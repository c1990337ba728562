"""Reaches the TCP connections of a daemon that this process started, for LocalCell to break them.

A proxy in front of each node could do the same, but it would slow down every request, and a dead
node would still seem to take connections.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import os
import socket

Address = tuple[str, int]

# System calls. Python has no function for the second, and some builds none for the first.
_PIDFD_OPEN = 434
_PIDFD_GETFD = 438


def connections_of(pid: int, copies: contextlib.ExitStack) -> dict[tuple[Address, Address], int]:
    """Copies of that process's descriptors, by local and remote address. `copies` closes them.

    OSError: the kernel doesn't let this process have them.
    """
    found = {}
    for name in os.listdir(f"/proc/{pid}/fd"):
        copy = _copy(pid, int(name))
        if copy is None:
            continue
        copies.callback(os.close, copy)
        if ends := _ends(copy):
            found[ends] = copy
    return found


def hang_up(fd: int) -> None:
    """Both ends see the connection closed. Their descriptors stay theirs to close."""
    ctypes.CDLL(None).shutdown(fd, socket.SHUT_RDWR)


def _copy(pid: int, fd: int) -> int | None:
    """None: it is no socket, or it was closed meanwhile."""
    try:
        # Closing the copy of a file would end this process's POSIX locks on that file.
        if not os.readlink(f"/proc/{pid}/fd/{fd}").startswith("socket:"):
            return None
        return os.dup(fd) if pid == os.getpid() else _take(pid, fd)
    except OSError as error:
        if error.errno in (errno.ENOENT, errno.EBADF):
            return None
        raise


def _take(pid: int, fd: int) -> int:
    process = _system_call("pidfd_open", _PIDFD_OPEN, pid, 0)
    try:
        return _system_call("pidfd_getfd", _PIDFD_GETFD, process, fd, 0)
    finally:
        os.close(process)


def _system_call(name: str, *words: int) -> int:
    result: int = ctypes.CDLL(None, use_errno=True).syscall(*map(ctypes.c_long, words))
    if result < 0:
        raise OSError(ctypes.get_errno(), f"{name}: {os.strerror(ctypes.get_errno())}")
    return result


def _ends(fd: int) -> tuple[Address, Address] | None:
    """None: it is no connection over IPv4."""
    try:
        # Marked as non-blocking, or socket.setdefaulttimeout() would change the shared descriptor.
        wrapper = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK, fileno=fd)
        try:
            if wrapper.family != socket.AF_INET:
                return None
            return wrapper.getsockname(), wrapper.getpeername()
        finally:
            wrapper.detach()
    except OSError:
        return None
