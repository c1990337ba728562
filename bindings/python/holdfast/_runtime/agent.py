"""Agents: the thread, job of a pool, greenlet or asyncio task that waits and holds.

A thread of a pool does one job after the other, for anybody. Were it one agent, a grant that a job
has handed on would seem to be its thread's, and the next job there, which waits for that lock, to
wait for itself. So does asyncio use threads: run_in_executor() and to_thread().
"""

from __future__ import annotations

import sys
import threading
import weakref
from types import FrameType
from typing import Any, NamedTuple

from holdfast import _holdfast
from holdfast._runtime import green

_AGENT = "_holdfast_agent"
_JOB = "_holdfast_job"


class Agent(NamedTuple):
    """The two differ where a task makes a blocking call. The grant is the task's, but the whole
    thread stands still: a wait for another task of that thread is a deadlock."""

    owner: int  # of the grants that it gets
    waiter: int  # for the cell's search for deadlocks
    runner: weakref.ref[Any]  # the owner's thread, job, greenlet or task
    is_task: bool = False
    thread: weakref.ref[threading.Thread] | None = None  # of a thread, or of a ThreadPool's job

    def has_ended(self) -> bool:
        runner: Any = self.runner()
        if isinstance(runner, threading.Thread):
            return not runner.is_alive()
        work = getattr(runner, "future", runner)  # a job has one
        return runner is None or bool(work.done() if hasattr(work, "done") else work.dead)

    def has_thread_ended(self) -> bool:
        return self.thread is not None and not ((thread := self.thread()) and thread.is_alive())


def this_agent() -> Agent:
    """The caller of a blocking method."""
    runner = _this_job()
    if runner is None:
        runner = _this_greenlet()
    waiter = _holdfast.this_thread() if runner is None else _number_of(runner)
    task = this_task()
    if task is not None:
        return Agent(_number_of(task), waiter, weakref.ref(task), is_task=True)
    if runner is None or isinstance(runner, _PoolJob):
        thread = threading.current_thread()
        return Agent(waiter, waiter, weakref.ref(runner or thread), thread=weakref.ref(thread))
    return Agent(waiter, waiter, weakref.ref(runner))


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
    """What the ThreadPoolExecutor or ThreadPool that this thread belongs to has it do now."""
    item = getattr(sys.modules.get("concurrent.futures.thread"), "_WorkItem", None)
    run = getattr(getattr(item, "run", None), "__code__", None)
    work = getattr(getattr(sys.modules.get("multiprocessing.pool"), "worker", None), "__code__",
                   None)
    frame = sys._getframe(1) if run or work else None
    while frame is not None:
        if frame.f_code is run:
            return frame.f_locals.get("self")
        if frame.f_code is work:
            return _job_of(frame)
        frame = frame.f_back
    return None


class _PoolJob:
    """A ThreadPool has no object for a job. But each of its workers counts them."""

    def __init__(self, worker: FrameType, number: int) -> None:
        self._worker, self.number = worker, number

    def done(self) -> bool:
        """Other threads ask this. They only read f_locals: a debugger would write a change back."""
        return _running_job(self._worker.f_locals) != self.number


def _job_of(worker: FrameType) -> _PoolJob | None:
    thread = threading.current_thread()
    # A pool of processes runs the same function, and each of its processes is one agent.
    if thread is threading.main_thread():
        return None
    number = _running_job(variables := worker.f_locals)
    if isinstance(variables, dict):  # before Python 3.13: a copy, which would keep these alive
        variables.update(task=None, func=None, args=None, kwds=None, result=None)
    if number is None:
        return None
    job: _PoolJob | None = getattr(thread, _JOB, None)
    if job is None or job.number != number:
        setattr(thread, _JOB, job := _PoolJob(worker, number))
    return job


def _running_job(variables: dict[str, Any]) -> int | None:
    return None if variables.get("result") else variables.get("completed")
