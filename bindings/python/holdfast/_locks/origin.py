"""Origin: the context and the generators in which an acquire was made.

The agent alone doesn't identify a grant's owner. A framework runs many requests on one thread, each
in its own contextvars context, and any agent may resume a generator.
"""

from __future__ import annotations

import contextvars
import inspect
import itertools
import sys
import threading
import weakref
from types import FrameType

from holdfast import _holdfast
from holdfast._runtime.agent import this_task

_GENERATOR = inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR

# Identifies a generator: its number, or the frame of a compiled one.
GeneratorId = int | FrameType


class _Series:
    """A chain of marks, each of which was set in a context that had all the earlier ones."""

    def __init__(self) -> None:
        self.numbers = itertools.count(1)


# For each series, the number of the newest mark in this context. Storing the marks themselves would
# make each acquire slower as more locks are held.
_marks: contextvars.ContextVar[dict[weakref.ref[_Series], int]] = contextvars.ContextVar("holdfast")


class Mark:
    """A marker that is visible in the current context, and in all later copies of it."""

    def __init__(self) -> None:
        marks = {find: number for find, number in _marks.get({}).items() if find()}
        newest = next(reversed(marks), None)
        series, number = (None, 0) if newest is None else (newest(), marks[newest])
        if series is None or next(series.numbers) != number + 1:  # another context has extended it
            series, number = _Series(), -1
        self._series, self._number = series, number + 1
        _marks.set({**marks, weakref.ref(series): self._number})


def is_in_context(mark: Mark | None) -> bool:
    """Whether the mark is visible in the current context. None is visible in every context."""
    return mark is None or _marks.get({}).get(weakref.ref(mark._series), -1) >= mark._number


class _Name(str):
    """A generator's __qualname__, with the same text. It carries the generator's number.

    A generator has no better place (docs/internals/workarounds.md). Renaming a generator loses
    the number. If the name is copied to a function, a later generator at this address inherits it.
    """

    address: int  # the program may copy the name to another generator
    number: int


def _id_of(frame: FrameType) -> GeneratorId:
    """Returns the ID of the frame's generator. It is stable unless the generator is renamed."""
    if (generator := _holdfast.generator_of(frame)) is None:
        return frame  # a generator compiled by Nuitka has a frame, but no link back from it
    name = generator.__qualname__
    if not isinstance(name, _Name) or name.address != id(generator):
        name = _Name(name)
        name.address, name.number = id(generator), _holdfast.new_agent()
        generator.__qualname__ = name
    return int(name.number)


class Caller:
    """Finds the generators on the caller's stack, walking the stack at most once."""

    _found: list[GeneratorId] | None = None

    def generators(self) -> list[GeneratorId]:
        if self._found is None:
            self._found = [_id_of(frame) for frame in _suspendable_frames()]
        return self._found


class Origin:
    """Records the current context and generators. `in_body`: a `with` block will do the release."""

    def __init__(self, in_body: bool = False, asked_in: GeneratorId | None = None) -> None:
        self.in_body = in_body
        self.asked_in = asked_in  # the generator in which a task delegated this acquire()
        # The innermost generator, and the enclosing ones that use it as a context manager.
        self.generators: list[GeneratorId] = []
        for frame in _suspendable_frames():
            self.generators.append(_id_of(frame))
            if not _is_context_manager(frame):
                break
        # Outside generators, a task or the main thread owns its grants in every context: no
        # framework reuses these agents for several requests.
        is_undivided = this_task() or threading.current_thread() is threading.main_thread()
        self.mark = None if is_undivided and not self.generators else Mark()


def _suspendable_frames() -> list[FrameType]:
    """Returns the frames of the program's generators on the caller's stack, innermost first.

    A generator can pause at a `yield` while its agent (the thread, job, greenlet or task that runs
    it) goes on to other code, so it can own a grant separately from that agent.
    """
    task = this_task()
    root = None if task is None else getattr(task.get_coro(), "cr_frame", None)
    # A coroutine that no task runs can pause in the same way, so it counts as a generator. In a
    # task it can't, because an `await` pauses the whole task.
    kinds = _GENERATOR | (inspect.CO_COROUTINE if task is None else 0)
    found = []
    frame: FrameType | None = sys._getframe(1)
    # Stop at the event loop, because all tasks share the frames beyond it.
    while frame is not None and (module := frame.f_globals.get("__name__")) != "asyncio.events":
        code = frame.f_code
        if (code.co_flags & kinds and not code.co_flags & inspect.CO_ITERABLE_COROUTINE
                and code.co_name not in ("__await__", "<genexpr>")
                and not str(module).startswith("holdfast.")):
            found.append(frame)
        frame = None if frame is root else frame.f_back
    return found


def _is_context_manager(generator: FrameType) -> bool:
    """Whether __enter__ or __aenter__ is running the generator, possibly through `yield from`."""
    frame = generator.f_back
    while frame is not None and frame.f_code.co_flags & inspect.CO_GENERATOR:
        frame = frame.f_back
    return frame is not None and frame.f_code.co_name in ("__enter__", "__aenter__")
