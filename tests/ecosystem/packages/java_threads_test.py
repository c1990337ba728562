"""The Java client in a process that can't start another thread."""

import concurrent.futures
import itertools
import os
import pathlib
import shutil
import tempfile

import pytest

from gateway import Gateway
from installed import DRIVERS, JAVAC, run

# The limit doesn't apply to root.
IS_ROOT = os.getuid() == 0
AS_USER = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"] if IS_ROOT else []
pytestmark = [pytest.mark.needs("other users")] if IS_ROOT else []


def test_the_thread_limit_loses_no_lock_and_strands_none(commands, cell, api, stack):
    *java, classes, _ = commands("java")[0]
    folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
    jar = shutil.copy(classes.split(":")[0], folder)
    run(*JAVAC, "-cp", jar, "-d", ".", DRIVERS / "ThreadLimit.java", cwd=folder)
    run("chmod", "-R", "a+rX", ".", cwd=folder)
    cell.wait_leader(timeout=60)

    def run_with(cores):
        gateway = stack.enter_context(Gateway(api.address))
        reads = itertools.count()

        def close_once(step, forward):
            return None if step == "lock?name=dropped" and next(reads) == 0 else forward()
        gateway.rule = close_once
        run(*AS_USER, *java, f"{jar}:.", "-ea", "-Xlog:disable", "-XX:-UsePerfData",
            f"-XX:ActiveProcessorCount={cores}", "ThreadLimit", f"limit/{cores}", cwd=folder,
            HOLDFAST_ENDPOINTS=gateway.address)
        assert next(reads) == 2

    # With two cores, CompletableFuture starts a thread for each task. With more, it uses a pool.
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(run_with, [2, 8]))
    assert not api.get("locks", prefix="limit/").ok()["items"]
