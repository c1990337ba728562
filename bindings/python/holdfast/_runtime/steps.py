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

from holdfast._runtime import green

if TYPE_CHECKING:
    from holdfast._holdfast import Pending

T = TypeVar("T")
P = ParamSpec("P")

# How long an interrupted call waits for the cell to confirm its cleanup. The cleanup goes on after
# that, but Ctrl-C must also work while the cell is away.
_CLEANUP_NS = 3_000_000_000


class Wait(NamedTuple):
    """Until `pending` is done, or the time is up."""

    pending: Pending[Any]
    timeout_ns: int | None = None


Steps = Generator[Wait, None, T]


def answer(pending: Pending[T]) -> Steps[T]:
    """The result. It is dropped if the wait is interrupted."""
    try:
        yield Wait(pending)
        return pending.result()
    except BaseException:
        pending.drop()
        raise


def confirmed(pending: Pending[T]) -> Steps[T]:
    """Waits for a release or a close, and goes on waiting for a while if it is interrupted."""
    try:
        yield Wait(pending)
    except BaseException as raised:
        yield from cleanup(pending, raised)
        raise
    return pending.result()


def is_stop(raised: BaseException | None) -> bool:
    """Ctrl-C, sys.exit(), a cancellation and the like. They don't wait for the end of an outage."""
    return not isinstance(raised, Exception | None)


def is_stopping() -> bool:
    """The caller runs in the `finally` or `except` of a stop."""
    return is_stop(sys.exception())


def confirmed_soon(pending: Pending[None]) -> Steps[None]:
    """As confirmed(), for a caller that stops. After a while, the work goes on without it."""
    yield Wait(pending, _CLEANUP_NS)
    if pending.done:
        pending.result()


def cleanup(pending: Pending[Any], raised: BaseException | None) -> Steps[None]:
    """Waits for what cleans up after `raised`."""
    if not isinstance(raised, GeneratorExit):  # then there is no driver any more
        yield Wait(pending, _CLEANUP_NS)


def run(steps: Steps[T]) -> T:
    """Takes the steps in the calling thread. Other greenlets run while it waits."""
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
            if cast(Any, steps).gi_frame is None:  # the steps are over
                raised = None  # or the exception and this frame would keep each other alive
                raise
            raised = error


def blocking(call: Callable[P, Steps[T]]) -> Callable[P, T]:
    """Makes an ordinary method of a generator. holdfast.aio finds the generator in __wrapped__."""
    @functools.wraps(call)
    def method(*args: P.args, **kwargs: P.kwargs) -> T:
        return run(call(*args, **kwargs))

    # help() shall show what the caller gets.
    signature = inspect.signature(call)
    returns = signature.return_annotation.removeprefix("Steps[").removesuffix("]")
    vars(method)["__signature__"] = signature.replace(return_annotation=returns)
    return method


def steps_of(method: Callable[P, T]) -> Callable[P, Steps[T]]:
    """The generator behind a @blocking method, taken from its class."""
    steps: Callable[P, Steps[T]] = inspect.unwrap(method)
    return steps
