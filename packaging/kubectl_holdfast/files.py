"""Replaces a local file atomically, so that an interruption leaves the old or the new one."""

import contextlib
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path

from .console import Failure


@contextlib.contextmanager
def replacing(path: Path) -> Iterator[Path]:
    """Yields a draft of mode 600. If the block succeeds, it replaces the file behind `path`."""
    target = Path(os.path.realpath(path))
    descriptor, draft = tempfile.mkstemp(dir=target.parent, prefix=f".{target.name}.")
    try:
        yield Path(draft)
        os.fsync(descriptor)
        os.replace(draft, target)
    finally:
        os.close(descriptor)
        Path(draft).unlink(missing_ok=True)


def require_replaceable(path: Path) -> None:
    target = Path(os.path.realpath(path))
    if path.exists() and not path.is_file():
        raise Failure(f"{path} is not a regular file")
    if not os.access(target.parent, os.W_OK):
        raise Failure(f"can't write {path}: its directory is missing or read-only")
