"""Finding out whether a grant was passed to another thread, task or greenlet.

Python gives no notice when an object is put into a queue or passed to a thread. So just before the
library rejects a wait because of the caller's own grant, it searches the other agents' variables
for that grant. It skips objects that the caller also references, such as `self`, except for
carriers such as queues. If the search finds nothing, the grant remains the caller's.
"""

from __future__ import annotations

import functools
import gc
import queue
import sys
import threading
import time
from collections.abc import Iterable, Iterator
from types import CodeType, FrameType, FunctionType, MethodType, ModuleType
from typing import Any

from holdfast._runtime import green
from holdfast._runtime.agent import this_task
from holdfast._runtime.process import ProcessBound

# Limits that keep the search short in a large program. The depth is enough for a grant inside an
# object, in a queue, in the closure of a thread that hasn't called it yet.
_MAX_DEPTH = 10
_MAX_OBJECTS = 50_000
# The search is repeated, because it misses a grant that another thread is just taking from a queue.
_SEARCHES = 3
_PAUSE_S = 0.005
_CARRIERS = (FunctionType, MethodType, functools.partial, queue.Queue, queue.SimpleQueue,
             threading.Thread)
_CARRIER_PACKAGES = ("asyncio", "_asyncio", "gevent", "holdfast")
# The search skips holdfast's own frames, except those of a @blocking method such as release() and
# of __enter__, whose callers have a grant. Each name maps to the variable that has the grant.
_TAKING = {"method": "args", "_enter": "self"}
_DEAD_ENDS = (str, bytes, int, float, type, ModuleType, CodeType, FrameType, ProcessBound)


def was_handed_off(grant: object, claims: object) -> bool:
    """Whether another agent references the grant, or release() of the lock that owns `claims`."""
    for _ in range(_SEARCHES - 1 if len(sys._current_frames()) > 1 else 0):
        if _search(grant, claims):
            return True
        time.sleep(_PAUSE_S)
    return _search(grant, claims)


def _search(grant: object, claims: object) -> bool:
    own = _own_runners()
    shared = (value for value in _variables(sys._getframe()) if not _is_carrier(value))
    seen = {id(value): value for value in (*own, *shared) if value is not grant}
    layer = list(_others(own))
    for _ in range(_MAX_DEPTH):
        deeper: list[object] = []
        for value in layer:
            if value is grant or _is_release_of(value, claims):
                return True
            if id(value) in seen or issubclass(type(value), _DEAD_ENDS):
                continue
            seen[id(value)] = value
            if len(deeper) < _MAX_OBJECTS:
                deeper += _parts(value)
        layer = deeper[:_MAX_OBJECTS]
    return False


def _own_runners() -> list[object]:
    """The caller's thread, task and greenlet, and its event loop, which references everything."""
    task, hub = this_task(), green.hub()
    own: list[object] = [threading.current_thread()]
    if task is not None:
        own += [task, task.get_coro(), task.get_loop()]
    if hub is not None:
        own += [green.this_greenlet(), hub]
    return own


def _others(own: list[object]) -> Iterator[object]:
    """Yields the objects that the other threads, tasks and greenlets reference directly."""
    this_frame = sys._getframe()
    for frame in sys._current_frames().values():
        if frame is not this_frame:
            yield from _variables(frame)
    if this_task() is not None:
        yield from (task.get_coro() for task in sys.modules["asyncio"].all_tasks())
    if green.hub() is not None:
        kind = sys.modules["gevent"].Greenlet
        for each in gc.get_objects():
            if issubclass(type(each), kind) and each not in own and not each.dead:
                yield each
                yield from _variables(each.gr_frame)


def _variables(frame: FrameType | None) -> Iterator[object]:
    """Yields the application's variables that this frame and its callers use, including globals."""
    while frame is not None:
        if not frame.f_globals.get("__name__", "").startswith("holdfast."):
            if frame.f_locals is not frame.f_globals:
                yield from list(frame.f_locals.values())
            yield from _named(frame.f_code, frame.f_globals)
        elif frame.f_code.co_name in _TAKING:
            yield frame.f_locals.get(_TAKING[frame.f_code.co_name])
        frame = frame.f_back


def _named(code: CodeType, names: dict[str, Any]) -> list[object]:
    return [names.get(name) for name in code.co_names]


def _parts(value: object) -> Iterable[object]:
    if type(value) is FunctionType:
        return [value.__closure__, value.__defaults__, *_named(value.__code__, value.__globals__)]
    return gc.get_referents(value)


def _is_carrier(value: object) -> bool:
    kind = type(value)
    return issubclass(kind, _CARRIERS) or kind.__module__.partition(".")[0] in _CARRIER_PACKAGES


def _is_release_of(value: object, claims: object) -> bool:
    return (type(value) is MethodType and isinstance(value.__self__, ProcessBound)
            and value.__name__ == "release" and vars(value.__self__).get("_claims", ()) is claims)
