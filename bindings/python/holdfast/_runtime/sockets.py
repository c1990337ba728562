"""Gives LocalCell access to the TCP connections of its daemons, so that it can break them.

A proxy in front of each node could do the same, but it would slow down every request, and a dead
node would still seem to accept connections.
"""

from __future__ import annotations

import contextlib
import ctypes
import errno
import os
import socket

Address = tuple[str, int]

# System call numbers. Python has no wrapper for pidfd_getfd, and some builds none for pidfd_open.
_PIDFD_OPEN = 434
_PIDFD_GETFD = 438


def connections_of(pid: int, copies: contextlib.ExitStack) -> dict[tuple[Address, Address], int]:
    """Duplicates a process's sockets, keyed by local and remote address. `copies` closes them.

    Raises OSError if the kernel denies this process access to them.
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
    """Shuts the connection down for both ends, without closing their descriptors."""
    ctypes.CDLL(None).shutdown(fd, socket.SHUT_RDWR)


def _copy(pid: int, fd: int) -> int | None:
    """Duplicates a process's descriptor. Returns None if it is not a socket, or was closed."""
    try:
        # Skip files: closing the duplicate would release this process's POSIX locks on the file.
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
    """Returns the local and remote address, or None if this is not an IPv4 connection."""
    try:
        # Without SOCK_NONBLOCK, socket.setdefaulttimeout() would change the shared socket's mode.
        wrapper = socket.socket(type=socket.SOCK_STREAM | socket.SOCK_NONBLOCK, fileno=fd)
        try:
            if wrapper.family != socket.AF_INET:
                return None
            return wrapper.getsockname(), wrapper.getpeername()
        finally:
            wrapper.detach()
    except OSError:
        return None
