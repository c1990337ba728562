"""gunicorn workers, on any number of machines, that share a counter and a list of members.

    gunicorn --workers 4 --config python:gunicorn_app gunicorn_app:application

This file is both the application and gunicorn's configuration. A connection belongs to one process,
so each worker connects after the fork, and nothing connects at import. That also suits --preload.
"""

import contextlib
import functools
import os
import socket
from collections.abc import Callable

import holdfast


class Worker:
    """This process's connection and session."""

    def __init__(self) -> None:
        self._cell = holdfast.connect()
        self._session: holdfast.Session | None = None

    def session(self) -> holdfast.Session:
        """A lost session never recovers, so this opens a new one and joins the party again."""
        if self._session is None or not self._session.alive:
            session = self._cell.session()
            session.party("web/workers", f"{socket.gethostname()}:{os.getpid()}").join()
            self._session = session
        return self._session


@functools.cache
def this_worker() -> Worker:
    """Created at the first call, which is after the fork. Its session is closed at exit."""
    return Worker()


def post_worker_init(worker: object) -> None:
    """gunicorn calls this in each new worker."""
    # An exception here would stop gunicorn. The first request tries again.
    with contextlib.suppress(holdfast.Error):
        this_worker().session()


def application(environ: dict[str, object], start_response: Callable[..., object]) -> list[bytes]:
    try:
        session = this_worker().session()
        workers = len(session.party("web/workers").members())
        status, text = "200 OK", f"visit {session.counter('web/visits').add()}, {workers} workers"
    except holdfast.Error as error:
        status, text = "503 Service Unavailable", str(error)
    start_response(status, [("Content-Type", "text/plain; charset=utf-8")])
    return [f"{text}\n".encode()]
