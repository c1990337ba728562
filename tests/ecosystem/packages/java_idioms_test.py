"""The Java client's withLockAsync, DistributedLock, observers and keys, in one shared JVM."""

import re

import pytest

from cell import own_address
from driver import Driver
from installed import DRIVERS, JAVAC, run

SOURCE = DRIVERS / "JavaIdioms.java"


@pytest.fixture(scope="module", name="jvm")
def fixture_jvm(commands, cell, tmp_path_factory):
    *java, classes, _ = commands("java")[0]
    folder = tmp_path_factory.mktemp("idioms")
    run(*JAVAC, "-cp", classes, "-d", ".", SOURCE, cwd=folder)
    cell.wait_leader(timeout=60)
    with Driver([*java, f"{classes}:{folder}",
                 "-Djava.util.concurrent.ForkJoinPool.common.parallelism=2", "JavaIdioms"],
                cell.endpoints, {"DEAD_ENDPOINT": f"{own_address()}:7299"}) as driver:
        yield driver


@pytest.mark.parametrize("case", re.findall(r"public void (\w+)", SOURCE.read_text("utf-8")))
def test_java(jvm, case):
    jvm.call(case).ok()
