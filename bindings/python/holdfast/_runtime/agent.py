"""Agents: the thread, job of a pool, greenlet or asyncio task that waits and holds.

A thread of a pool does one job after the other, for anybody. Were it one agent, a grant that a job
has handed on would seem to be its thread's, and the next job there, which waits for that lock, to
wait for itself. So does asyncio use threads: run_in_executor() and to_thread().
"""

from __future__ import annotations

import sys
import threading
import weakref
from typing import Any, NamedTuple

from holdfast import _holdfast
from holdfast._runtime import green

_AGENT = "_holdfast_agent"


class Agent(NamedTuple):
    """The two differ where a task makes a blocking call. The grant is the task's, but the whole
    thread stands still: a wait for another task of that thread is a deadlock."""

    owner: int  # of the grants that it gets
    waiter: int  # for the cell's search for deadlocks
    runner: weakref.ref[Any]  # the owner's thread, job, greenlet or task
    is_task: bool = False
    is_thread: bool = False

    def has_ended(self) -> bool:
        runner: Any = self.runner()
        if isinstance(runner, threading.Thread):
            return not runner.is_alive()
        work = getattr(runner, "future", runner)  # a job has one
        return runner is None or bool(work.done() if hasattr(work, "done") else work.dead)


def this_agent() -> Agent:
    """The caller of a blocking method."""
    runner = _this_job()
    if runner is None:
        runner = _this_greenlet()
    waiter = _holdfast.this_thread() if runner is None else _number_of(runner)
    task = this_task()
    if task is not None:
        return Agent(_number_of(task), waiter, weakref.ref(task), is_task=True)
    own = threading.current_thread() if runner is None else runner
    return Agent(waiter, waiter, weakref.ref(own), is_thread=runner is None)


def awaiting_agent() -> Agent:
    """The caller of a coroutine."""
    if (task := this_task()) is None:
        return this_agent()
    number = _number_of(task)
    return Agent(number, number, weakref.ref(task), is_task=True)


def this_task() -> Any:
    """The asyncio task that runs, or None."""
    asyncio: Any = sys.modules.get("asyncio")
    loop = asyncio._get_running_loop() if hasattr(asyncio, "current_task") else None
    return None if loop is None else asyncio.current_task(loop)


def _number_of(runner: object) -> int:
    agent = getattr(runner, _AGENT, None)
    if agent is None:
        agent = _holdfast.new_agent()
        setattr(runner, _AGENT, agent)
    return int(agent)


def _this_greenlet() -> object | None:
    """Of gevent and eventlet: others can't run while one waits. The main one is its thread."""
    if not green.has_hub() or green.this_greenlet().parent is None:
        return None
    greenlet: object = green.this_greenlet()
    return greenlet


def _this_job() -> object | None:
    """What the ThreadPoolExecutor that this thread belongs to has it do now."""
    pools = sys.modules.get("concurrent.futures.thread")
    if pools is None:
        return None
    run = getattr(getattr(pools, "_WorkItem", None), "run", None)
    code = getattr(run, "__code__", None)
    frame = sys._getframe(1) if code is not None else None
    while frame is not None:
        if frame.f_code is code:
            return frame.f_locals.get("self")
        frame = frame.f_back
    return None
