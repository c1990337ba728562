"""Steps: a call to the cell, written once for threads, greenlets and asyncio tasks.

A call is a generator. It yields whenever it must wait for the cell, and a driver does the waiting:
run() here, or drive() in holdfast._aio.steps. The driver throws every interruption into the
generator, so that the call can undo what it has begun.
"""

from __future__ import annotations

import functools
import inspect
import sys
from collections.abc import Callable, Generator
from typing import TYPE_CHECKING, Any, NamedTuple, ParamSpec, TypeVar, cast

from holdfast import _holdfast
from holdfast._runtime import green
from holdfast._runtime.durations import wait_ns

if TYPE_CHECKING:
    from holdfast._holdfast import Pending

T = TypeVar("T")
P = ParamSpec("P")

# How long an interrupted call waits for the cell to confirm its cleanup, which then continues in
# the background. The limit lets Ctrl-C work while the cell is unreachable.
CLEANUP_S = 3
_CLEANUP_NS = wait_ns(CLEANUP_S)
# How long close() waits for the work of lead(), and for the put-backs of Queue.get().
CLOSE_WAIT_S = 10


class Wait(NamedTuple):
    """Asks the driver to wait until `pending` is done or the timeout expires."""

    pending: Pending[Any]
    timeout_ns: int | None = None


class RequestWait(Wait):
    """A Wait for a response that a healthy cell sends at once, unlike a wait for a lock."""

    __slots__ = ()


Steps = Generator[Wait, None, T]


def mark_interrupted_request(cancellation: BaseException) -> None:
    vars(cancellation)["_holdfast_interrupted_request"] = True


def has_interrupted_request(cancellation: BaseException | None) -> bool:
    return hasattr(cancellation, "_holdfast_interrupted_request")


def answer(pending: Pending[T], wait: type[Wait] = RequestWait) -> Steps[T]:
    """Waits for the result and returns it. The result is discarded if the wait is interrupted."""
    try:
        yield wait(pending)
        return pending.result()
    except BaseException:
        pending.drop()
        raise


def confirmed(pending: Pending[T]) -> Steps[T]:
    """Waits for a release or a close. If interrupted, it waits a limited time before raising."""
    try:
        yield RequestWait(pending)
    except BaseException as raised:
        yield from cleanup(pending, raised)
        raise
    return pending.result()


def is_stop(raised: BaseException | None) -> bool:
    """Whether `raised` asks to stop, as Ctrl-C does. Its cleanup must not wait out an outage."""
    return not isinstance(raised, Exception | None)


def is_stopping() -> bool:
    """Whether the caller is in a `finally` or `except` block during a stop, such as Ctrl-C."""
    return is_stop(sys.exception())


def confirmed_soon(pending: Pending[None]) -> Steps[None]:
    """Like confirmed(), but waits only a limited time. The operation continues after that."""
    yield Wait(pending, _CLEANUP_NS)
    if pending.done:
        pending.result()


def cleanup(pending: Pending[Any], raised: BaseException | None) -> Steps[None]:
    """Waits a limited time for the cleanup that follows the exception `raised`."""
    if not isinstance(raised, GeneratorExit):  # a generator that is closing can't yield
        yield Wait(pending, _CLEANUP_NS)


def sleep(seconds: float) -> Steps[None]:
    """Unlike an unpatched time.sleep(), this lets other greenlets and tasks run."""
    yield Wait(_holdfast.new_pending(), wait_ns(seconds))


def run(steps: Steps[T]) -> T:
    """Runs the steps in the calling thread. Other greenlets run while it waits."""
    raised: BaseException | None = None
    while True:
        try:
            while True:
                wait = next(steps) if raised is None else steps.throw(raised)
                raised = None
                if not green.wait(*wait):
                    wait.pending.wait(wait.timeout_ns)
        except StopIteration as end:
            result: T = end.value
            return result
        except BaseException as error:
            if cast(Any, steps).gi_frame is None:  # the generator has finished
                raised = None  # or the exception and this frame would keep each other alive
                raise
            raised = error


def blocking(call: Callable[P, Steps[T]]) -> Callable[P, T]:
    """Turns a generator into a blocking method. holdfast.aio finds the generator in __wrapped__."""
    @functools.wraps(call)
    def method(*args: P.args, **kwargs: P.kwargs) -> T:
        return run(call(*args, **kwargs))

    # Make help() show the return type as T instead of Steps[T].
    signature = inspect.signature(call)
    returns = signature.return_annotation.removeprefix("Steps[").removesuffix("]")
    vars(method)["__signature__"] = signature.replace(return_annotation=returns)
    return method


def steps_of(method: Callable[P, T]) -> Callable[P, Steps[T]]:
    """Returns the generator function behind an unbound @blocking method."""
    steps: Callable[P, Steps[T]] = inspect.unwrap(method)
    return steps
