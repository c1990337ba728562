"""Waking an event loop's waiters. One descriptor serves all of them, and no thread is needed."""

from __future__ import annotations

import contextlib
import itertools
import os
from collections.abc import Callable, Iterator
from typing import Any

from holdfast import _holdfast

keys = itertools.count(1)
# listen(fd, callback) makes the loop call `callback` while the descriptor is readable, and returns
# a function that stops listening.
Listen = Callable[[int, Callable[[], None]], Callable[[], object]]


class Waiters:
    """The waiters of one loop."""

    def __init__(self, listen: Listen, wake_in_child: bool) -> None:
        self.bell = _holdfast.new_bell()
        self.wakers: dict[int, Callable[[], object]] = {}
        self.wake_in_child = wake_in_child
        self.stop = listen(self.bell.fd, self._on_ring)

    def add(self, pending: _holdfast.Pending[Any], key: int, wake: Callable[[], object]) -> None:
        self.wakers[key] = wake
        pending.ring(self.bell, key)

    def remove(self, pending: _holdfast.Pending[Any], key: int) -> None:
        self.wakers.pop(key, None)
        pending.forget(key)

    def _on_ring(self) -> None:
        for key in self.bell.take():
            if (wake := self.wakers.get(key)) is not None:
                wake()


# The Waiters of each gevent or eventlet hub. They are removed when the last waiter leaves, because
# their listener would keep gevent's hub from exiting.
_by_loop: dict[object, Waiters] = {}


@contextlib.contextmanager
def waking(loop: object, listen: Listen, pending: _holdfast.Pending[Any],
           wake: Callable[[], object], *, wake_in_child: bool) -> Iterator[None]:
    """Within this context, the loop calls `wake` when `pending` is done.

    `wake_in_child` also wakes the waiter in a forked child, where the response would never arrive.
    """
    key = next(keys)
    waiters = _by_loop.get(loop)
    if waiters is None:
        waiters = _by_loop[loop] = Waiters(listen, wake_in_child)
    try:
        waiters.add(pending, key, wake)
        yield
    finally:
        waiters.remove(pending, key)
        if not waiters.wakers and _by_loop.get(loop) is waiters:
            if _by_loop.pop(loop, None) is not None:  # None: a signal handler has just forked
                waiters.stop()


def _drop_inherited() -> None:
    # A signal handler may fork again here. Its child then runs this function inside this loop.
    for loop in list(_by_loop):
        waiters = _by_loop.pop(loop, None)
        if waiters is not None and waiters.wake_in_child:
            waiters.stop()
            for wake in waiters.wakers.values():
                wake()


os.register_at_fork(after_in_child=_drop_inherited)
