"""Origin: the calls that were under way at an acquire, and whether a later caller is still in them.

The agent alone doesn't say that. Any pool may give a thread another job, and a thread goes on with
other work while a generator is suspended. The stack shows both, whatever the framework.
"""

from __future__ import annotations

import dis
import inspect
import sys
import threading
from types import CodeType, FrameType
from typing import NamedTuple

from holdfast._runtime.agent import this_task

_GENERATOR = inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR
_RESUMABLE = _GENERATOR | inspect.CO_COROUTINE
_BEFORE_WITH = dis.opmap.get("BEFORE_WITH")  # Python 3.14 has none


class _Mark:
    """Tells a frame from a later one at the same address.

    A reference to the frame would keep its variables alive, and with them generators and sessions
    whose end frees a lock. A frame takes no weak reference, and its only free slot is f_trace.
    """

    def __call__(self, *event: object) -> None:
        """As a trace function, it does nothing."""


class _Call(NamedTuple):
    address: int
    code: CodeType
    mark: object
    line: int

    @staticmethod
    def of(frame: FrameType) -> _Call:
        if frame.f_trace is None:
            frame.f_trace = _Mark()
        return _Call(id(frame), frame.f_code, frame.f_trace, frame.f_lineno)

    def find(self, stack: dict[int, FrameType]) -> FrameType | None:
        frame = stack.get(self.address)
        if frame is None or frame.f_code is not self.code:
            return None
        is_debugged = frame.f_trace is not None and not isinstance(frame.f_trace, _Mark)
        return frame if frame.f_trace is self.mark or is_debugged else None


class Origin:
    """Where the program calls the library now. `for_body`: it matters only until a `with` ends."""

    def __init__(self, for_body: bool = False) -> None:
        self._generators: list[_Call] = []  # the innermost first
        self._calls: list[_Call] = []  # likewise; only on a thread that may be a pool's
        # The last of the generators is no context manager, so its callers don't own what it holds.
        self.is_kept_by_generator = False
        self._entry, frame = _entry()
        in_task = this_task() is not None
        for each in _of_agent(frame):
            if _can_suspend(each.f_code, in_task):
                self._generators.append(_Call.of(each))
                if not _is_context_manager(each):
                    self.is_kept_by_generator = True
                    break
            elif for_body and _begins_with(each):
                return  # this frame runs until the hold ends
        if not in_task and threading.current_thread() is not threading.main_thread():
            self._calls = [_Call.of(each) for each in _outward(frame)]

    @property
    def can_be_left(self) -> bool:
        return self.is_kept_by_generator or bool(self._calls)

    @property
    def generator(self) -> object | None:
        """Stands for the innermost generator, as in generators_of_caller()."""
        marks = [each.mark for each in self._generators if isinstance(each.mark, _Mark)]
        return marks[0] if marks else None

    def encloses_caller(self) -> bool:
        """The caller runs inside one of the generators, whichever agent has resumed it."""
        if not self._generators:
            return False
        stack = {id(frame): frame for frame in _of_agent(sys._getframe(1))}
        return any([each.find(stack) for each in self._generators])

    def is_same_job(self) -> bool:
        """For a caller on the same thread.

        A pool is a loop that calls functions which it was given. So the job may be another one if
        the innermost call that still runs is at the same line again, and came from that line to
        the library through a function that its caller doesn't name.
        """
        if not self._calls:
            return True
        stack = {id(frame): frame for frame in _outward(sys._getframe(1))}
        callee, was_given = self._entry, False
        for call in self._calls:
            was_given = was_given or not _names(call.code, callee)
            if (frame := call.find(stack)) is not None:
                return not was_given or frame.f_lineno != call.line
            callee = call.code
        return False


def generators_of_caller() -> list[object]:
    return [frame.f_trace for frame in _of_agent(sys._getframe(1))
            if frame.f_code.co_flags & _RESUMABLE and isinstance(frame.f_trace, _Mark)]


def _outward(frame: FrameType | None) -> list[FrameType]:
    frames = []
    while frame is not None:
        frames.append(frame)
        frame = frame.f_back
    return frames


def _of_agent(frame: FrameType | None) -> list[FrameType]:
    """A task's frames end at the event loop. All tasks have the frames beyond it in common."""
    task = this_task()
    root = None if task is None else getattr(task.get_coro(), "cr_frame", None)
    frames = []
    while frame is not None and frame.f_globals.get("__name__") != "asyncio.events":
        frames.append(frame)
        frame = None if frame is root else frame.f_back
    return frames


def _entry() -> tuple[CodeType, FrameType | None]:
    """The library's function that was called, and its caller. only_one counts as a program."""
    frame = sys._getframe(1)
    while (caller := frame.f_back) is not None:
        module = caller.f_globals.get("__name__", "")
        if not module.startswith(("holdfast._", "holdfast.aio")) or module.endswith(".only_one"):
            break
        frame = caller
    return frame.f_code, caller


def _can_suspend(code: CodeType, in_task: bool) -> bool:
    """While its agent goes on. An `await` suspends the whole task."""
    if not code.co_flags & (_GENERATOR if in_task else _RESUMABLE):
        return False
    is_awaited = code.co_flags & inspect.CO_ITERABLE_COROUTINE or code.co_name == "__await__"
    return not is_awaited and code.co_name != "<genexpr>"


def _begins_with(frame: FrameType) -> bool:
    return frame.f_code.co_code[frame.f_lasti] == _BEFORE_WITH


def _is_context_manager(generator: FrameType) -> bool:
    """A `with` statement or an ExitStack enters the generator now, perhaps through `yield from`."""
    frame = generator.f_back
    while frame is not None and frame.f_code.co_flags & inspect.CO_GENERATOR:
        frame = frame.f_back
    if frame is None or frame.f_code.co_name not in ("__enter__", "__aenter__"):
        return False
    while frame is not None and frame.f_code.co_name == "__enter__":
        frame = frame.f_back
    return frame is not None and (_BEFORE_WITH is None or _begins_with(frame)
                                  or frame.f_code.co_name in ("enter_context", "__aenter__"))


def _names(caller: CodeType, callee: CodeType) -> bool:
    """The caller's text says which function it calls."""
    name = "__enter__" if callee.co_name == "_enter" else callee.co_name
    return (name in caller.co_names or name in caller.co_freevars or callee in caller.co_consts
            or name == "__init__" or caller.co_name == "__enter__")
