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
from driver import LANGUAGES, Driver
from gateway import Gateway
from http_api import apis
from key_store import KeyStore
from keys_driver import SOURCES, KeysDriver

NUMBERS = itertools.count()


@pytest.fixture(scope="session", name="commands")
def fixture_commands(tmp_path_factory):
    """commands(language): those of its driver and of its README's example."""
    return functools.cache(
        lambda language: installed.install(language, tmp_path_factory.mktemp(language)))


@pytest.fixture(name="language", params=LANGUAGES)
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


# -- keys ------------------------------------------------------------------------------------------

@pytest.fixture(scope="session", name="keys_command")
def fixture_keys_command(commands):
    return functools.cache(lambda language: installed.beside(
        commands(language)[0], installed.DRIVERS / SOURCES[language]))


@pytest.fixture(name="connect_all")
def fixture_connect_all(keys_command, stack):
    """connect_all(endpoints): a ready KeysDriver of each language, for cases that take long.
    `endpoints` is a string, or a function that is called with each language."""
    def connect_all(endpoints, env=None, languages=LANGUAGES):
        clients = [stack.enter_context(KeysDriver(
            language, keys_command(language),
            endpoints(language) if callable(endpoints) else endpoints, env))
            for language in languages]
        for client in clients:
            client.call("ready").ok()
        return clients
    return connect_all


@pytest.fixture(name="connect")
def fixture_connect(connect_all, language):
    """connect(endpoints): a ready KeysDriver."""
    return lambda endpoints, env=None: connect_all(endpoints, env, [language])[0]


@pytest.fixture(name="prefix")
def fixture_prefix():
    """Of names that no other test uses, with characters that JSON and URLs escape."""
    return f'{next(NUMBERS)} +&=%41"\\ü/'


@pytest.fixture(name="store")
def fixture_store(cell, prefix):
    return KeyStore(cell, prefix)


@pytest.fixture(name="follower_first")
def fixture_follower_first(cell):
    """The cell's endpoints, with the leader last."""
    return ",".join(api.address for api in reversed(apis(cell)))


@pytest.fixture(name="new_gateway")
def fixture_new_gateway(cell, stack):
    """new_gateway(): one in front of a follower."""
    return lambda: stack.enter_context(Gateway(apis(cell)[-1].address))


@pytest.fixture(name="gateway")
def fixture_gateway(new_gateway):
    return new_gateway()


@pytest.fixture(name="gateways")
def fixture_gateways(new_gateway):
    """One for each language."""
    return {language: new_gateway() for language in LANGUAGES}
