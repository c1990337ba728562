"""The Go examples of docs/keys.md, run as they are printed."""

import subprocess

import pytest

import installed
import pages
from cell_fixtures import cell_fixture

cell = cell_fixture(nodes=1, scope="module")
EXAMPLES = dict(zip(["checkpoint", "register", "observe", "count"],
                    pages.blocks_of("docs/keys.md", "go"), strict=True))


@pytest.fixture(scope="module", name="programs")
def fixture_programs(commands, tmp_path_factory):
    template = (installed.DRIVERS / "guide_keys.go.in").read_text(encoding="utf-8")
    folder, programs = tmp_path_factory.mktemp("keys_page"), {}
    for name, example in EXAMPLES.items():
        path = folder / f"{name}.go"
        path.write_text(template.replace("@EXAMPLE@", example), encoding="utf-8")
        programs[name] = installed.beside(commands("go")[0], path)
    return programs


@pytest.fixture(name="run")
def fixture_run(programs, cell, stack):
    def run(example, host="a"):
        process = stack.enter_context(subprocess.Popen(
            [*programs[example], host], stdout=subprocess.PIPE, text=True,
            env=pages.environment(HOLDFAST_ENDPOINTS=cell.endpoints)))
        stack.callback(process.kill)
        return process
    return run


def test_the_next_leader_continues_from_the_checkpoint(run, api):
    first = run("checkpoint", "a")
    for position in range(3):
        assert first.stdout.readline() == f"importing after {position}\n"
    first.terminate()
    assert first.wait(60) == 0
    saved = len(api.get("key", name="jobs/checkpoint").ok()["value"])
    assert saved >= 2
    assert run("checkpoint", "b").stdout.readline() == f"importing after {saved}\n"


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
