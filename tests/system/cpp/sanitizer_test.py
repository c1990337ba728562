"""A user's ThreadSanitizer, beside the ordinary library, reports the user's races and no others."""

import pathlib
import subprocess

import pytest

import pages
from cell import Cell

SOURCE = pathlib.Path(__file__).with_name("sanitized.cc")


def run(script, folder, env):
    return subprocess.run(["sh", "-c", script, "sh", SOURCE], cwd=folder, env=env, text=True,
                          capture_output=True, timeout=300, check=False)


@pytest.fixture(name="part", scope="module")
def fixture_part(tmp_path_factory):
    folder = tmp_path_factory.mktemp("sanitized")
    with Cell(nodes=1) as cell:
        env = pages.environment(HOLDFAST_ENDPOINTS=cell.endpoints, TSAN_OPTIONS="")
        empty = run("echo 'int main() {}' | g++ -fsanitize=thread -xc++ - && ./a.out", folder, env)
        if empty.returncode:
            pytest.skip(f"needs ThreadSanitizer: {empty.stderr[-200:]}")
        built = run('g++ -std=c++20 -fsanitize=thread "$1" $(pkg-config --cflags --libs holdfast)',
                    folder, env)
        assert built.returncode == 0, built.stderr
        cell.wait_leader()
        yield lambda name: run(f"./a.out {name}", folder, env)


@pytest.mark.parametrize("name", ["blocking", "futures", "callbacks", "threads"])
def test_a_correct_program_gets_no_report(part, name):
    done = part(name)
    assert done.returncode == 0, done.stderr[:8000]


def test_a_race_between_a_callback_and_the_program_is_reported(part):
    done = part("race")
    assert done.returncode == 66 and "unguarded" in done.stderr
