"""A client's TLS settings, and the identity that the cell has authenticated."""

from __future__ import annotations

import os
import re
from dataclasses import dataclass

from holdfast import _holdfast
from holdfast._runtime.values import make

# Matches a private key's contents: PEM text, its body alone, or base64-encoded PEM.
_KEY_TEXT = r"PRIVATE KEY|(?=MI|MH|MC4C|MEcC|LS0t)[A-Za-z0-9+/=\s]{64}"


@dataclass(frozen=True)
class TLS:
    """Paths of PEM files, such as `lockctl cert` creates. They are reloaded when they change.

    `cacert` is the cell's CA certificate. Without `cert` and `key`, the client's identity is "*". A
    world-readable key is rejected, unless `key_may_be_readable` is true.
    """

    cacert: str | os.PathLike[str]
    cert: str | os.PathLike[str] | None = None
    key: str | os.PathLike[str] | None = None
    key_may_be_readable: bool = False

    def __repr__(self) -> str:
        # Keep a private key out of logs if its contents were passed instead of its path.
        cacert, cert, key = ("(the text of a key)" if re.search(_KEY_TEXT, str(each)) else each
                             for each in (self.cacert, self.cert, self.key))
        return (f"TLS(cacert={cacert!r}, cert={cert!r}, key={key!r}, "
                f"key_may_be_readable={self.key_may_be_readable})")


@dataclass(frozen=True)
class Identity:
    """A client's identity, as authenticated by the cell."""

    name: str  # "alice", "unix:alice", or "*" if unauthenticated
    groups: tuple[str, ...]  # "@billing", "@unix:ops"
    via: str  # how the client authenticated: "tls", "unix" or "none"
    certificate: str | None  # "cert:" and the certificate's SHA-256
    expires_at: float | None  # when the certificate or its CA expires, as in time.time()
    expired: bool  # if so, the client may renew and release, but gets nothing new
    local_admin: bool  # root or the daemon's user, on a unix socket


def file_names(tls: TLS | None) -> tuple[bytes, bytes, bytes]:
    """Returns the three paths. An empty one defaults to the environment or client.toml."""
    if tls is None:
        return b"", b"", b""
    if not isinstance(tls, TLS):
        raise TypeError("argument 'tls' must be a holdfast.TLS(cacert, cert, key), not "
                        f"{type(tls).__name__}")
    return os.fsencode(tls.cacert or ""), os.fsencode(tls.cert or ""), os.fsencode(tls.key or "")


def identity(row: _holdfast.ResultRow) -> Identity:
    return make(Identity, row, groups=tuple(row["groups"]), certificate=row["certificate"] or None,
                expires_at=row["expires_at"] or None)
