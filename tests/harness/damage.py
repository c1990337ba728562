"""Corrupts the databases of a node."""

import contextlib
import sqlite3

PAGE = 4096


@contextlib.contextmanager
def database(node, name):
    """A database of a stopped node. In the end all of it is in the main file."""
    path = node.data_dir / name
    with contextlib.closing(sqlite3.connect(path)) as db:
        yield db
        db.execute("PRAGMA wal_checkpoint(TRUNCATE)")
    for suffix in ("-wal", "-shm"):
        with contextlib.suppress(FileNotFoundError):
            (node.data_dir / (name + suffix)).unlink()


def overwrite(path, offset, rubbish):
    with open(path, "r+b") as file:
        file.seek(offset)
        file.write(rubbish)


def overwrite_each(paths, old, new):
    """What a hex editor does: every `old` in these files becomes `new`."""
    found = 0
    for path in paths:
        data = path.read_bytes()
        at = data.find(old)
        while at >= 0:
            overwrite(path, at, new)
            found += 1
            at = data.find(old, at + 1)
    return found


def damage_record(node, first_page=False):
    """Rubbish over a page of a stopped node's record."""
    with database(node, "log.db") as db:
        name = db.execute("SELECT state_file FROM meta").fetchone()[0]
    with database(node, name) as db:
        page = db.execute("SELECT rootpage FROM sqlite_schema WHERE name = 'lease'").fetchone()[0]
    if first_page:
        page = 1
    overwrite(node.data_dir / name, (page - 1) * PAGE, b"rubbish " * (PAGE // 8))


def lose_rows(node):
    """Rubbish over a page of a stopped node's log: nobody can say which rows it had."""
    with database(node, "log.db") as db:
        page = db.execute("SELECT rootpage FROM sqlite_schema WHERE name = 'log'").fetchone()[0]
    overwrite(node.data_dir / "log.db", (page - 1) * PAGE, b"rubbish " * (PAGE // 8))
