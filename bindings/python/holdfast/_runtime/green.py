"""Support for gevent and eventlet: a greenlet waits in the hub, so that the others can run.

The package depends on neither. A program that hasn't imported them has no hub.
"""

from __future__ import annotations

import functools
import importlib
import sys
import threading
from collections.abc import Callable
from typing import Any, TypeVar

from holdfast import _holdfast
from holdfast._runtime.bell import waking

T = TypeVar("T")

_READABLE = 1
_POLL_INTERVAL_NS = 1_000_000


def hub() -> Any:
    """Returns this thread's gevent hub, or None if there is none or the caller is the hub."""
    find = getattr(sys.modules.get("gevent._hub_local"), "get_hub_if_exists", None)
    found = None if find is None else find()
    return None if found is None or found is this_greenlet() else found


def _eventlet_hub() -> Any:
    """Like hub(), for eventlet. Also returns None unless threading is monkey-patched."""
    hubs = sys.modules.get("eventlet.hubs")
    found = getattr(getattr(hubs, "_threadlocal", None), "hub", None)
    if found is None or not sys.modules["eventlet.patcher"].is_monkey_patched("thread"):
        return None
    return None if found.greenlet is this_greenlet() else found


def has_hub() -> bool:
    return "greenlet" in sys.modules and (hub() is not None or _eventlet_hub() is not None)


def this_greenlet() -> Any:
    return sys.modules["greenlet"].getcurrent()


def thread_or_greenlet(work: Callable[[], None], name: str) -> Any:
    """Returns an unstarted daemon thread, or a greenlet if gevent has patched threading. A patched
    thread would survive in a forked child, but can't exit there without an error."""
    if _is_patched_by_gevent():
        return sys.modules["gevent"].Greenlet(work)
    return threading.Thread(target=work, name=name, daemon=True)


def _is_patched_by_gevent() -> bool:
    monkey = sys.modules.get("gevent.monkey")
    return monkey is not None and bool(monkey.is_module_patched("threading"))


def is_patched() -> bool:
    """Whether gevent or eventlet has replaced threads and their locks with green ones."""
    patcher = sys.modules.get("eventlet.patcher")
    return _is_patched_by_gevent() or (patcher is not None and patcher.is_monkey_patched("thread"))


def pause_thread() -> None:
    """Sleeps between two polls. Unlike a patched time.sleep(), it lets no other greenlet run."""
    _holdfast.new_pending().wait(_POLL_INTERVAL_NS)


def spawn(work: Callable[[], None]) -> None:
    """Starts a greenlet. Call it only if is_patched()."""
    sys.modules["gevent" if _is_patched_by_gevent() else "eventlet"].spawn(work)


def wait_in_background(pending: _holdfast.Pending[T]) -> T:
    """Waits in a long-lived greenlet from spawn(), without keeping gevent's hub from exiting."""
    if not _is_patched_by_gevent():
        _wait_under_eventlet(pending, None)
    elif not pending.done:
        own = sys.modules["gevent"].get_hub()
        bell = _holdfast.new_bell()
        pending.ring(bell, 0)
        with own.loop.io(bell.fd, _READABLE, ref=False) as watcher:
            own.wait(watcher)
    return pending.result()


def wait(pending: _holdfast.Pending[Any], timeout_ns: int | None) -> bool:
    """Waits in gevent's or eventlet's hub. Returns False immediately if there is no hub."""
    if "greenlet" not in sys.modules:
        return False
    own = hub()
    if own is None:
        return _wait_under_eventlet(pending, timeout_ns)
    if not pending.done:
        woken = importlib.import_module("gevent.event").Event()
        with waking(own, functools.partial(_listen, own), pending, woken.set, wake_in_child=True):
            woken.wait(None if timeout_ns is None else timeout_ns / 1e9)
    return True


def _wait_under_eventlet(pending: _holdfast.Pending[Any], timeout_ns: int | None) -> bool:
    own = _eventlet_hub()
    if own is None:
        return False

    def listen(fd: int, callback: Callable[[], None]) -> Callable[[], object]:
        own.mark_as_reopened(fd)  # drops any listener of a closed socket with this number
        listener = own.add(own.READ, fd, lambda _: callback(), lambda *_: None, lambda: None)
        return functools.partial(own.remove, listener)

    if not pending.done:
        woken = importlib.import_module("eventlet.event").Event()
        # A forked child shares the hub's epoll with its parent, so it must remove no listener.
        with waking(own, listen, pending, woken.send, wake_in_child=False):
            woken.wait(None if timeout_ns is None else timeout_ns / 1e9)
    return True


def aside(call: Callable[[], T]) -> T:
    """Makes a blocking call. Under gevent it runs in a thread, so that other greenlets continue."""
    own = hub()
    if own is None:
        return call()

    def work() -> tuple[Any, Exception | None]:
        try:
            return call(), None
        except Exception as error:  # returned, or gevent's thread pool would print it
            return None, error

    result: T
    result, raised = own.threadpool.apply(work)
    if raised is not None:
        raise raised
    return result


def _listen(own: Any, fd: int, callback: Callable[[], None]) -> Callable[[], None]:
    watcher = own.loop.io(fd, _READABLE)
    watcher.start(callback)

    def stop() -> None:
        watcher.stop()
        watcher.close()

    return stop
