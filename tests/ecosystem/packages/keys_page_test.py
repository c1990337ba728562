"""The Go examples of docs/keys.md, and the READMEs' checkpoints, run as they are printed."""

import functools
import signal
import subprocess

import pytest

import installed
import pages
from cell import wait_for
from cell_fixtures import cell_fixture
from gateway import UNAVAILABLE
from key_store import KeyStore

cell = cell_fixture(nodes=1, scope="module")
EXAMPLES = dict(zip(["checkpoint", "register", "observe", "count"],
                    pages.blocks_of("docs/keys.md", "go"), strict=True))
README_TEMPLATES = {"node": ("js", "readme_checkpoint.mjs"),
                    "java": ("java", "ReadmeCheckpoint.java")}
CHECKPOINT = "jobs/checkpoint"


@pytest.fixture(scope="module", name="build")
def fixture_build(commands, tmp_path_factory):
    @functools.cache
    def build(name, language):
        if language == "go":
            template, file, example = "guide_keys.go", f"{name}.go", EXAMPLES[name]
        else:
            kind, template = README_TEMPLATES[language]
            blocks, file = pages.blocks_of(f"bindings/{language}/README.md", kind), template
            (example,) = (block for block in blocks if CHECKPOINT in block)
        source = (installed.DRIVERS / f"{template}.in").read_text(encoding="utf-8")
        path = tmp_path_factory.mktemp(name) / file
        path.write_text(source.replace("@EXAMPLE@", example), encoding="utf-8")
        return installed.beside(commands(language)[0], path)
    return build


@pytest.fixture(name="run")
def fixture_run(build, cell, stack):
    def run(example, host="a", language="go", endpoints=cell.endpoints):
        process = stack.enter_context(subprocess.Popen(
            [*build(example, language), host], stdout=subprocess.PIPE, text=True,
            env=pages.environment(HOLDFAST_ENDPOINTS=endpoints)))
        stack.callback(process.kill)
        return process
    return run


@pytest.fixture(name="jobs")
def fixture_jobs(cell):
    jobs = KeyStore(cell, "jobs/")
    jobs.commit(delete=[CHECKPOINT])
    return jobs


def expect_exit(importer, language):
    assert importer.wait(60) == (128 + signal.SIGTERM if language == "java" else 0)


def test_a_shutdown_during_a_batch_saves_its_checkpoint_for_the_next_leader(run, jobs, language):
    for first in 0, 3:
        importer = run("checkpoint", language=language)
        for position in range(first, first + 3):
            assert importer.stdout.readline() == f"importing after {position}\n"
        importer.terminate()
        expect_exit(importer, language)
        assert jobs.value(CHECKPOINT) == b"x" * (first + 3)


def test_a_shutdown_during_the_write_of_a_checkpoint_saves_it(run, jobs, gateway, language):
    gateway.intercept("txn", lambda *_: UNAVAILABLE)
    importer = run("checkpoint", language=language, endpoints=gateway.address)
    wait_for(lambda: gateway.requests_to("txn"), "the write is sent", 60)
    importer.terminate()
    attempts = len(gateway.requests_to("txn"))
    wait_for(lambda: len(gateway.requests_to("txn")) > attempts + 6 or importer.poll() is not None,
             "the write is retried", 60)
    gateway.pass_all()
    expect_exit(importer, language)
    assert jobs.value(CHECKPOINT) == b"x" and importer.stdout.read() == "importing after 0\n"


def test_the_observer_reports_workers_that_come_and_go(run):
    observer, first = run("observe"), run("register", "a")
    assert observer.stdout.readline() == "up workers/a a:80\n"
    run("register", "b")
    assert observer.stdout.readline() == "up workers/b b:80\n"
    first.terminate()
    assert first.wait(60) == 0
    assert observer.stdout.readline() == "down workers/a\n"


def test_concurrent_increments_all_count(run, api):
    counters = [run("count") for _ in range(10)]
    assert [counter.wait(60) for counter in counters] == [0] * 10
    assert api.get("key", name="stats/runs").ok()["value"] == "10"
