"""The leaders of docs/election.md and of the clients' READMEs, run as they are printed."""

import functools
import os
import signal
import socket
import subprocess

import pytest

import installed
import pages
from cell import wait_for
from cell_fixtures import cell_fixture

cell = cell_fixture(nodes=1)
NAME = "jobs/scheduler"
EXIT_WITHIN_S = 7  # less than the 10 s after which a lease would expire
KINDS = {"go": "go", "node": "js", "java": "java"}
SERVICES = {"go": "scheduler.go", "node": "scheduler.mjs", "java": "Scheduler.java"}
# A README shows only part of a program. These files supply the rest.
TEMPLATES = {"go": "readme_leader.go", "node": "readme_leader.mjs", "java": "ReadmeLeader.java"}


def program_of(language, page):
    """Returns a file name and its source."""
    if page == "guide":
        (source,) = pages.blocks_of("docs/election.md", KINDS[language])
        return SERVICES[language], source
    blocks = pages.blocks_of(f"bindings/{language}/README.md", KINDS[language])
    (example,) = (block for block in blocks if ".campaign(" in block.lower())
    template = (installed.DRIVERS / f"{TEMPLATES[language]}.in").read_text(encoding="utf-8")
    return TEMPLATES[language], template.replace("@EXAMPLE@", example)


@pytest.fixture(scope="module", name="build")
def fixture_build(commands, tmp_path_factory):
    @functools.cache
    def build(language, page):
        file, source = program_of(language, page)
        path = tmp_path_factory.mktemp(page) / file
        path.write_text(source, encoding="utf-8")
        return installed.beside(commands(language)[0], path)
    return build


@pytest.fixture(name="log")
def fixture_log(tmp_path):
    """All candidates append to this file, so its lines are in the order of the events."""
    return tmp_path / "log"


@pytest.fixture(name="candidate")
def fixture_candidate(build, language, cell, stack, log):
    def candidate(page):
        with log.open("ab") as output:
            process = stack.enter_context(subprocess.Popen(
                build(language, page), stdout=output,
                env={**os.environ, "HOLDFAST_ENDPOINTS": cell.endpoints}))
        stack.callback(process.kill)
        return process
    return candidate


def wait_lines(log, count):
    wait_for(lambda: log.read_bytes().count(b"\n") >= count, f"line {count}", timeout=60)
    return log.read_text(encoding="utf-8").splitlines()


def term_of(line):
    assert line.startswith("leading in term ")
    return int(line.split()[-1])


def terminate(process, language):
    process.terminate()
    assert process.wait(EXIT_WITHIN_S) == (128 + signal.SIGTERM if language == "java" else 0)


def test_the_service_leads_again_after_a_loss(candidate, language, cell, api, log):
    service = candidate("guide")
    term = term_of(*wait_lines(log, 1))
    lock = api.get("lock", name=NAME).ok()
    assert (lock["kind"], lock["value"]) == ("election", socket.gethostname())
    cell.change("release-force", NAME, "--token", term, "--reason", "a test")
    _, stopped, leading = wait_lines(log, 3)
    assert stopped == "stopped leading" and term_of(leading) > term
    terminate(service, language)


@pytest.mark.parametrize("page", ["guide", "readme"])
def test_a_leader_stops_its_work_then_resigns_then_exits(candidate, language, page, api, log):
    leader = candidate(page)
    term = term_of(*wait_lines(log, 1))
    withdrawn = candidate(page)
    api.wait_waiters(NAME)
    standby = candidate(page)
    api.wait_waiters(NAME, 2)

    # These reads don't wait: a candidate must have left the election by the time it exits.
    terminate(withdrawn, language)
    assert len(api.get("lock", name=NAME).ok()["waiters"]) == 1
    terminate(leader, language)
    (successor,) = api.get("lock", name=NAME).ok()["holders"]
    assert int(successor["token"]) > term

    _, stopped, leading = wait_lines(log, 3)
    assert stopped == "stopped leading" and term_of(leading) == int(successor["token"])
    terminate(standby, language)
