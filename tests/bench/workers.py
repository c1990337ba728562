"""Functions that run in processes of their own, and end with the benchmark.

multiprocessing's Pool can wait forever: for a worker that has died, and for one that has missed
its SIGTERM, which Python drops if it comes just after the fork.
"""

import collections
import contextlib
import itertools
import multiprocessing
from collections.abc import Callable, Iterable, Iterator
from multiprocessing.connection import Connection
from typing import TypeVar

Item = TypeVar("Item")
Answer = TypeVar("Answer")

spawn = multiprocessing.get_context("spawn")


@contextlib.contextmanager
def running(work: Callable[..., object], *args: object) -> Iterator[Connection]:
    """A process that runs work(pipe, *args), and our end of that pipe."""
    ours, theirs = spawn.Pipe()
    process = spawn.Process(target=work, args=(theirs, *args), daemon=True)
    process.start()
    theirs.close()
    try:
        yield ours
    finally:
        process.kill()
        process.join()


def send_answer(pipe: Connection, work: Callable[[Item], object], item: Item) -> None:
    with contextlib.suppress(KeyboardInterrupt):  # the parent gets the same Ctrl-C
        pipe.send(work(item))


def answers(work: Callable[[Item], Answer], items: Iterable[Item],
            at_once: int) -> Iterator[Answer | None]:
    """work(item) of each item, in order. None if its process ended without an answer."""
    with contextlib.ExitStack() as processes:
        starts = (processes.enter_context(running(send_answer, work, item)) for item in items)
        pipes = collections.deque(itertools.islice(starts, at_once))
        while pipes:
            try:
                yield pipes.popleft().recv()
            except EOFError:
                yield None
            pipes.extend(itertools.islice(starts, 1))
