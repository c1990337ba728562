"""One call of lead(), in the form that the first argument names.

leaders.py describes the commands and the events.
"""

import asyncio
import collections
import contextlib
import os
import select
import signal
import sys
import threading
import time

import holdfast
from holdfast import aio

FORM, NAME, VALUE, TTL = sys.argv[1:]
POLL_S = 0.02
commands = collections.deque()


def read_commands(close):
    """Under gevent this is a greenlet, which starves if lead() blocks the hub."""
    while select.select([0], [], []) and (data := os.read(0, 4096)):
        for command in data.decode().split():
            if command == "close":
                threading.Thread(target=close, daemon=True).start()  # it waits for the work
            else:
                commands.append(command)
    os._exit(0)


def fail_if_asked(command):
    if command == "fail":
        raise TimeoutError("planted failure")  # which asyncio.timeout() raises too
    if command == "forge":
        raise ExceptionGroup("wrapped", [OSError("a\nFORGED\r\x1b[2J")])
    if command == "panic":
        sys.exit(3)


@contextlib.contextmanager
def reporting(close):
    threading.Thread(target=read_commands, args=[close], daemon=True).start()
    print("ready")
    try:
        try:
            yield
        finally:
            os.write(2, b"lead is over\n")
        print("returned")
    except asyncio.CancelledError:
        print("cancelled")
    except SystemExit:
        print("panicked")
    except holdfast.Unavailable as error:
        print("closed" if "was closed" in str(error) else error.code)
    except holdfast.Error as error:
        print(error.code)
    except (TimeoutError, ExceptionGroup) as error:
        print("failed", error)


def on_sigterm(shut_down):
    shut_down()
    os.write(2, b"got SIGTERM\n")


def work(grant, ending):
    print("working", grant.token)
    while not commands:
        if ending.wait(POLL_S):
            print("told" if grant.should_stop else "should_stop is false")
            break
    while not commands:
        time.sleep(POLL_S)
    fail_if_asked(command := commands.popleft())
    if command == "resign":
        grant.release()


async def async_work(grant):
    print("working", grant.token)
    was_told = False
    while not commands:
        try:
            await asyncio.sleep(POLL_S)
        except asyncio.CancelledError:
            if not was_told:
                print("told" if grant.should_stop else "should_stop is false")
            was_told = True
    fail_if_asked(command := commands.popleft())
    if command == "cancel":
        raise asyncio.CancelledError
    if command == "resign":
        await grant.release()


def main():
    cell, stop = holdfast.connect(), threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: on_sigterm(stop.set))
    with reporting(cell.close):
        cell.lead(NAME, VALUE.encode(), work, stop=stop, ttl=int(TTL))
    threading.Event().wait()


async def async_main():
    cell, loop = aio.connect(), asyncio.get_running_loop()
    stop = asyncio.Event() if FORM == "asyncio" else None
    shut_down = stop.set if stop else asyncio.current_task().cancel
    loop.add_signal_handler(signal.SIGTERM, on_sigterm, shut_down)
    with reporting(lambda: asyncio.run_coroutine_threadsafe(cell.close(), loop)):
        await cell.lead(NAME, VALUE.encode(), async_work, stop=stop, ttl=int(TTL))
    await asyncio.Event().wait()


if FORM.startswith("asyncio"):
    asyncio.run(async_main())
else:
    main()
