"""How a client proves its name, and as whom the cell takes it."""

from __future__ import annotations

import os
import re
from dataclasses import dataclass

from holdfast import _holdfast
from holdfast._runtime.values import make

# PEM, its body alone, or all of it in base64.
_KEY_TEXT = r"PRIVATE KEY|(?=MI|MH|MC4C|MEcC|LS0t)[A-Za-z0-9+/=\s]{64}"


@dataclass(frozen=True)
class TLS:
    """Files in PEM form, as `lockctl cert` makes them. They are read again when they change.

    `cacert` is the cell's CA. Without `cert` and `key` the client's name is "*". A key that
    everybody may read is refused, unless `key_may_be_readable` is true.
    """

    cacert: str | os.PathLike[str]
    cert: str | os.PathLike[str] | None = None
    key: str | os.PathLike[str] | None = None
    key_may_be_readable: bool = False

    def __repr__(self) -> str:
        # A key's text, given in place of its file, must not end up in a log.
        cacert, cert, key = ("(the text of a key)" if re.search(_KEY_TEXT, str(each)) else each
                             for each in (self.cacert, self.cert, self.key))
        return (f"TLS(cacert={cacert!r}, cert={cert!r}, key={key!r}, "
                f"key_may_be_readable={self.key_may_be_readable})")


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
        raise TypeError("argument 'tls' must be a holdfast.TLS(cacert, cert, key), not "
                        f"{type(tls).__name__}")
    return os.fsencode(tls.cacert or ""), os.fsencode(tls.cert or ""), os.fsencode(tls.key or "")


def identity(row: _holdfast.ResultRow) -> Identity:
    return make(Identity, row, groups=tuple(row["groups"]), certificate=row["certificate"] or None,
                expires_at=row["expires_at"] or None)
