"""The leaders of docs/election.md and of the clients' READMEs, run as they are printed."""

import functools
import re
import signal
import socket
import subprocess
import time

import pytest

import installed
import pages
from cell import Cell, wait_for
from cell_fixtures import cell_fixture
from http_api import apis
from leaders import python_command

cell = cell_fixture(nodes=1)
NAME = "jobs/scheduler"
EXIT_WITHIN_S = 7  # less than the 10 s after which a lease would expire
OUTAGE_S = 17  # longer than the TTL plus a request timeout
KINDS = {"go": "go", "node": "js", "java": "java", "python": "python", "asyncio": "python",
         "cpp": "cpp"}
SERVICES = {"python": "scheduler.py", "asyncio": "aio_scheduler.py", "go": "scheduler.go",
            "node": "scheduler.mjs", "java": "Scheduler.java", "cpp": "scheduler.cc"}
# A README shows only part of a program. These files supply the rest.
TEMPLATES = {"go": "readme_leader.go", "node": "readme_leader.mjs", "java": "ReadmeLeader.java"}
CPP_PAUSE = "std::this_thread::sleep_for(100ms);"


def program_of(language, page):
    """Returns a file name and its source."""
    if page == "adapted":  # work that learns of a loss only from an error
        file, source = program_of(language, "guide")
        assert CPP_PAUSE in source
        return file, source.replace(CPP_PAUSE, "for (;;) grant->set_value(host);")
    if page == "guide":
        source = pages.blocks_of("docs/election.md", KINDS[language])[language == "asyncio"]
        if language == "cpp":
            source = in_template("guide_leader.cc", source)
        return SERVICES[language], source
    blocks = pages.blocks_of(f"bindings/{language}/README.md", KINDS[language])
    (example,) = (block for block in blocks if re.search(r"\b[lL]ead\(", block))
    return TEMPLATES[language], in_template(TEMPLATES[language], example)


def in_template(file, example):
    template = (installed.DRIVERS / f"{file}.in").read_text(encoding="utf-8")
    return template.replace("@EXAMPLE@", example)


@pytest.fixture(scope="module", name="build")
def fixture_build(commands, tmp_path_factory):
    @functools.cache
    def build(language, page):
        file, source = program_of(language, page)
        path = tmp_path_factory.mktemp(page) / file
        path.write_text(source, encoding="utf-8")
        if path.suffix == ".py":
            return [*python_command(), path]
        if language == "cpp":
            installed.run("sh", "-c", f"g++ -std=c++20 -Wall -Wextra -Werror {file} "
                          "$(pkg-config --cflags --libs holdfast)", cwd=path.parent,
                          **pages.environment())
            return [path.with_name("a.out")]
        return installed.beside(commands(language)[0], path)
    return build


@pytest.fixture(name="log")
def fixture_log(tmp_path):
    """All candidates append to this file, so its lines are in the order of the events."""
    return tmp_path / "log"


@pytest.fixture(name="candidate")
def fixture_candidate(build, stack, log):
    def candidate(cell, language, page):
        with log.open("ab") as output:
            process = stack.enter_context(subprocess.Popen(
                build(language, page), stdout=output,
                env=pages.environment(HOLDFAST_ENDPOINTS=cell.endpoints)))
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


def test_the_services_of_the_guide_share_one_election(candidate, stack, log, measured):
    cell = stack.enter_context(Cell(nodes=3))
    api, running = apis(cell)[0], {}

    def start(language):
        process = candidate(cell, language, "guide")
        running[process.pid] = process, language

    def terms_worked():
        return [int(term) for term in re.findall(r"working in term (\d+)\n", log.read_text())]

    def wait_leader(after):
        """Returns the term and the pid of a later leader, once it works and all others wait."""
        term = wait_for(lambda: max([after, *terms_worked()]) > after and max(terms_worked()),
                        f"work after term {after}", 90)
        wait_for(lambda: waiters() == len(running) - 1, "all standbys wait", 90)
        lock = api.get("lock", name=NAME).ok()
        (holder,) = lock["holders"]
        assert (int(holder["token"]), lock["value"]) == (term, socket.gethostname())
        return term, holder["owner"]["pid"]

    def waiters():
        return api.get("lock", name=NAME).ok()["waiterCount"]

    for language in SERVICES:
        start(language)
    term, pid = wait_leader(0)

    # A deployment replaces each leader in turn. The old one must have resigned when it exits.
    takeovers = {}
    for _ in SERVICES:
        process, language = running.pop(pid)
        began = time.monotonic()
        terminate(process, language)
        assert int(api.get("lock", name=NAME).ok()["holders"][0]["token"]) > term
        takeovers[language] = round(time.monotonic() - began, 2)
        start(language)
        term, pid = wait_leader(term)
    assert takeovers.keys() == SERVICES.keys()
    measured(f"seconds from SIGTERM until the leader has exited and has a successor: {takeovers}")

    process, language = running.pop(pid)
    process.kill()
    start(language)
    term, pid = wait_leader(term)

    for i in cell.nodes:
        cell.kill(i)
    time.sleep(OUTAGE_S)
    cell.start()
    term, pid = wait_leader(term)
    assert terms_worked() == sorted(terms_worked())

    for _ in SERVICES:  # each one loses a term, and campaigns again
        cell.change("release-force", NAME, "--token", term, "--reason", "a test")
        term, pid = wait_leader(term)

    leader = running.pop(pid)
    while running:
        terminate(*running.popitem()[1])
        assert waiters() == len(running)
    terminate(*leader)


def test_the_cpp_service_retries_if_it_starts_during_an_outage(candidate, stack, log, capfd):
    cell = stack.enter_context(Cell(nodes=1, start=False))
    service = candidate(cell, "cpp", "guide")
    wait_for(lambda: capfd.readouterr().err, "a campaign fails", timeout=60, interval=0.5)
    cell.start()
    assert wait_lines(log, 1)[0].startswith("working in term")
    terminate(service, "cpp")


@pytest.mark.parametrize("loss", ["forced", "closed", "expired"])
def test_the_cpp_service_campaigns_again_after_a_loss_fails_its_work(candidate, stack, log, loss):
    cell = stack.enter_context(Cell(nodes=1))
    api = apis(cell)[0]

    def holders():
        return api.get("lock", name=NAME).ok()["holders"]

    service = candidate(cell, "cpp", "adapted")
    wait_lines(log, 1)
    (holder,) = holders()
    if loss == "forced":
        cell.change("release-force", NAME, "--token", holder["token"], "--reason", "a test")
    elif loss == "closed":
        cell.change("lease", "close", holder["lease"], "--reason", "a test")
    else:
        service.send_signal(signal.SIGSTOP)
        wait_for(lambda: not holders(), "the lease expires", timeout=60, interval=0.5)
        service.send_signal(signal.SIGCONT)
    assert int(wait_lines(log, 2)[1].split()[-1]) > int(holder["token"])


def test_a_readmes_leader_stops_its_work_then_resigns_then_exits(candidate, cell, language, api,
                                                                 log):
    leader = candidate(cell, language, "readme")
    term = term_of(*wait_lines(log, 1))
    withdrawn = candidate(cell, language, "readme")
    api.wait_waiters(NAME)
    standby = candidate(cell, language, "readme")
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
