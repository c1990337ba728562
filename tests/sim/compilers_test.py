"""One seed is one run with every compiler: the simulator of $HOLDFAST_BUILD against one by clang++.

That one stands for arm64 as well. It takes arguments from the left, its char has no sign, and it
fuses multiplications with additions. It traps where a double doesn't fit an integer, or a shift is
too wide, since processors differ in the result.
"""

import concurrent.futures
import hashlib
import os
import pathlib
import shutil
import subprocess

import pytest

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]
SIMULATOR = "tests/sim/holdfast_sim"
JOBS = int(os.environ.get("HOLDFAST_JOBS") or len(os.sched_getaffinity(0)))
SEEDS = range(1, 301)


@pytest.fixture(scope="module")
def simulators():
    usual = pathlib.Path(os.environ["HOLDFAST_BUILD"]) / SIMULATOR
    if not shutil.which("clang++"):
        pytest.skip("needs clang++")
    build = ROOT / "build/clang"
    # -fno-lto: the system's linker may lack clang's plugin.
    flags = ("-fno-lto -funsigned-char -ffp-contract=fast "
             "-fsanitize=float-cast-overflow,shift -fsanitize-trap=all")
    if "fma" in pathlib.Path("/proc/cpuinfo").read_text("utf-8").split():
        flags += " -mfma"
    compiler = "ccache clang++" if shutil.which("ccache") else "clang++"
    again = ["--reconfigure"] if (build / "build.ninja").exists() else []
    subprocess.run(["meson", "setup", *again, build, ROOT, "-Doptimization=1", "-Ddebug=false",
                    f"-Dcpp_args={flags}", "-Dcpp_link_args=-fno-lto"],
                   env={**os.environ, "CXX": compiler}, check=True)
    fit_in_memory = int(subprocess.check_output([ROOT / "packaging/jobs.sh"]))
    subprocess.run(["ninja", "-C", build, f"-j{min(JOBS, fit_in_memory)}", SIMULATOR], check=True)
    return usual, build / SIMULATOR


def run(*command):
    done = subprocess.run(command, capture_output=True, check=False)
    assert done.returncode == 0, (command, done.stdout[-2000:], done.stderr[-2000:])
    return done


def fingerprint(simulator, arguments):
    """Of the trace, which has each fault, command and answer with its microsecond."""
    trace = run(simulator, "--trace", *arguments).stderr
    assert trace.count(b"\n") > 1
    return hashlib.sha256(trace).digest()


def differing(simulators, runs):
    """The names of the runs that differ. To see where, compare the output of --trace."""
    def differs(name):
        return len({fingerprint(simulator, runs[name]) for simulator in simulators}) > 1

    assert runs
    with concurrent.futures.ThreadPoolExecutor(JOBS) as pool:
        return [name for name, other in zip(runs, pool.map(differs, runs)) if other]


def test_a_seed_draws_the_same_plan(simulators):
    """Plans are cheap, so this reaches the rare faults."""
    usual, other = (run(each, "--show", "--seeds", "10000").stdout for each in simulators)
    for line, other_line in zip(usual.split(b"\nseed "), other.split(b"\nseed "), strict=True):
        assert line == other_line


def test_a_seed_gives_the_same_run(simulators):
    assert differing(simulators, {seed: ["--seed", str(seed)] for seed in SEEDS}) == []


def test_a_kept_plan_gives_the_same_run(simulators, tmp_path):
    runs = {}
    for plan in sorted(HERE.glob("kept/*.plan")):
        alone = tmp_path / plan.stem
        alone.mkdir()
        shutil.copy(plan, alone)
        runs[plan.name] = ["--kept", alone, "--seeds", "0"]
    assert differing(simulators, runs) == []


def test_the_same_seeds_find_the_planted_bugs_in_the_same_way(simulators):
    usual, other = (run(each, "--check-mutants", "--found", HERE / "mutants.found").stdout
                    for each in simulators)
    assert sorted(usual.splitlines()) == sorted(other.splitlines())
