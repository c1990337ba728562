"""How a client proves its name, and as whom the cell takes it."""

from __future__ import annotations

import os
from dataclasses import dataclass


@dataclass(frozen=True)
class TLS:
    """Files in PEM form, as `lockctl cert` makes them. They are read again when they change.

    `cacert` is the cell's CA. Without `cert` and `key` the client's name is "*".
    """

    cacert: str | os.PathLike[str]
    cert: str | os.PathLike[str] | None = None
    key: str | os.PathLike[str] | None = None


@dataclass(frozen=True)
class Identity:
    """As whom the cell takes a client's calls."""

    name: str  # "alice", "unix:alice", or "*" without a proof
    groups: tuple[str, ...]  # "@billing", "@unix:ops"
    via: str  # what proves the name: "tls", "unix" or "none"
    certificate: str | None  # "cert:" and its SHA-256
    expires_at: float | None  # when it or its CA ends, as time.time() counts
    expired: bool  # the client may renew and release, and gets nothing new
    local_admin: bool  # root or the daemon's user, on a unix socket


def file_names(tls: TLS | None) -> tuple[bytes, bytes, bytes]:
    """As the extension takes them: empty where the environment and client.toml may say."""
    if tls is None:
        return b"", b"", b""
    if not isinstance(tls, TLS):
        raise TypeError(f"tls is a holdfast.TLS(cacert, cert, key), not {type(tls).__name__}")
    return os.fsencode(tls.cacert or ""), os.fsencode(tls.cert or ""), os.fsencode(tls.key or "")


def identity(row: tuple[str, list[str], str, str, int, bool, bool]) -> Identity:
    name, groups, via, certificate, expires_at_ms, expired, local_admin = row
    return Identity(name, tuple(groups), via, certificate or None, expires_at_ms / 1000 or None,
                    expired, local_admin)
