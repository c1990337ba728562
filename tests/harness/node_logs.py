"""Keeps the nodes' logs of a failed test, although a cell removes its directory when it closes.

A cell's directory has a file ID.log for each node. tests/conftest.py calls save() after a failure.
"""

import shutil

_open = set()  # the directories of the open cells
_closed = {}   # the logs of the cells that were closed during this test, by file name


def _read(directory):
    return {f"{directory.name}-node-{log.name}": log.read_bytes()
            for log in directory.glob("[0-9]*.log") if log.is_file()}


def on_open(directory):
    _open.add(directory)


def before_close(directory):
    _open.discard(directory)
    _closed.update(_read(directory))


def begin_test():
    _closed.clear()


def save(target):
    """Replaces `target` with the logs of this test's cells, and returns their paths."""
    logs = dict(_closed)
    for directory in list(_open):
        logs.update(_read(directory))
    shutil.rmtree(target, ignore_errors=True)
    for name, content in logs.items():
        target.mkdir(parents=True, exist_ok=True)
        (target / name).write_bytes(content)
    return [target / name for name in sorted(logs)]


def tail(path, lines):
    return path.read_text(encoding="utf-8", errors="replace").splitlines()[-lines:]
