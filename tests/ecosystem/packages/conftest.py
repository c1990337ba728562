"""Fixtures: the installed packages, a cell that the tests share, and drivers."""

import contextlib
import functools
import itertools
import os
import subprocess

import pytest

import installed
import probes
from cell import Cell
from driver import Driver
from http_api import apis

NUMBERS = itertools.count()


@pytest.fixture(scope="session", name="commands")
def fixture_commands(tmp_path_factory):
    """commands(language): those of its driver and of its README's example."""
    return functools.cache(
        lambda language: installed.install(language, tmp_path_factory.mktemp(language)))


@pytest.fixture(name="language", params=["go", "node", "java"])
def fixture_language(request):
    return request.param


@pytest.fixture(scope="module", name="cell")
def fixture_cell():
    """For the tests that do it no harm."""
    with Cell(nodes=3, args=["--election", "3s"]) as cell:
        yield cell


@pytest.fixture(name="api")
def fixture_api(cell):
    return apis(cell)[0]


@pytest.fixture(name="name")
def fixture_name(request):
    """Of a lock that no other test uses, with characters that JSON escapes."""
    return request.node.name.replace(" ", "_") + '/"\\ü'


@pytest.fixture(name="stack")
def fixture_stack():
    with contextlib.ExitStack() as stack:
        yield stack


@pytest.fixture(name="start")
def fixture_start(commands, language, stack):
    """start(endpoints): a driver that is ready."""
    def start(endpoints, env=None, under=()):
        driver = stack.enter_context(Driver([*under, *commands(language)[0]], endpoints, env))
        driver.call("threads").ok()
        return driver
    return start


@pytest.fixture(scope="module", name="client", params=probes.NATIVE + probes.PACKAGES)
def fixture_client(request):
    return request.param


@pytest.fixture(scope="module", name="probe")
def fixture_probe(client, commands):
    """probe(rows, **variables): a line for each row, and stderr. A row has the expected outcome,
    the endpoints, and the names of three TLS files."""
    command = (probes.native(client) if client in probes.NATIVE else
               probes.of_package(client, commands(client)[0]))

    def probe(rows, under=(), failing_ms="500", **variables):
        args = [word for expected, *settings in rows for word in (
            f"lock{next(NUMBERS)}", "20000" if expected == probes.OK else failing_ms, *settings)]
        done = subprocess.run([*under, *command, *args], capture_output=True, text=True,
                              timeout=600, env={**os.environ, **variables}, check=False)
        lines = done.stdout.splitlines()
        assert done.returncode == 0 and len(lines) == len(rows), done.stdout + done.stderr
        return lines, done.stderr
    return probe
