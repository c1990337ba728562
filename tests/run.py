"""`./dev test`: chooses tests and their trees, builds what they need, and has Meson run them.

With --needs it only prints those trees, the tests, and each test's first and last suite, as in
`system+rest`, for ./dev to prepare.
"""

import argparse
import compileall
import contextlib
import functools
import os
import pathlib
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator

import named
import tally
from named import ROOT, Choice, Test

Plan = dict[str, set[Choice]]  # by the tree under build

SANITIZED_CELL = "tests/faults/nodes/sanitized_test.py"
THREADS = ["tests/unit/bindings/library", "tests/unit/daemon", "tests/unit/rpc",
           "tests/unit/lockcore/store/state_reader_test.cc",
           "tests/unit/lockcore/store/writer_thread_test.cc", SANITIZED_CELL]
LOCKCTL_RUN = [f"tests/system/lockctl/lockctl_{name}_test.py"
               for name in ("run", "ending", "signals", "tree")]
PYTHON = ("tests/system/python/", "tests/faults/python/")
# Tree -> suites and paths. Each is added to the one before.
EVERYDAY = {"release": ["everyday"]}
REST = {"release": ["rest"]}
# Not part of --rest, because CI would then exceed its 90 minutes on a slow machine.
ASAN = {"asan": ["unit", "fuzz", "tests/faults/store", SANITIZED_CELL, *LOCKCTL_RUN]}
LONG = {"release": ["long"], "asan": ["sim"], "tsan": THREADS, "quick": ["unit"]}
LIGHT_SUITES = {"unit", "sim", "system", "tidy", "traces"}
ALIASES = {"threads": THREADS, "cluster": ["system"]}
NOT_RUN = """not run: the simulator, the other system tests, fault injection, Go, Node and Java
  with real nodes, integrations, packaging, the previous release, fuzz corpora and linters.
  ./dev test --rest runs them."""

LOGS = ROOT / "build/test-logs"
TEST_MIB = 450
SANITIZED_COMPILER_MIB = 3000


def count_jobs(*arguments: str) -> str:
    return subprocess.check_output([ROOT / "packaging/jobs.sh", *arguments], text=True).strip()


@functools.cache
def tests_in(tree: str) -> list[Test]:
    """Meson doesn't notice by itself that a file of pytest's has come or gone."""
    build = ROOT / "build" / tree

    def after(target: str) -> list[Test]:
        done = subprocess.run(["ninja", "-C", build, target], stdout=subprocess.PIPE, text=True,
                              check=False)
        if done.returncode != 0:
            sys.exit(done.stdout)
        return named.read_tests(build)

    tests = after("build.ninja")
    files = {named.below_root(path) for path in ROOT.glob("tests/**/[a-z]*_test.py")}
    known = {file for test in tests if test.framework == "pytest" for file in test.files}
    return tests if files == known else after("reconfigure")


def find(name: str) -> list[Choice]:
    tests = tests_in("release")
    found = [choice for each in ALIASES.get(name, [name]) for choice in named.find(tests, each)]
    if not found:
        near = named.near(tests, name) or sorted({test.suites[0] for test in tests})
        print(f"dev: no path, suite, test or case is named '{name}'. Near it:", *near, sep="\n  ",
              file=sys.stderr)
        sys.exit(2)
    return found


def make_plan(options: argparse.Namespace) -> Plan:
    plan: Plan = {}
    for name in options.names:
        for choice in find(name):
            is_quick = named.path_of(name) and choice.test.startswith("tests/unit/")
            plan.setdefault(options.tree or ("quick" if is_quick else "release"), set()).add(choice)
    for part in [] if options.names else options.parts:
        for tree, names in part.items():
            plan.setdefault(tree, set()).update(*map(find, names))
    if LONG in options.parts and (python := {each for each in plan.get("release", ())
                                             if each.test.startswith(PYTHON)}):
        if os.environ.get("HOLDFAST_SECOND_PYTHON"):
            plan["second"] = python
        elif not options.needs:
            print("dev: set HOLDFAST_SECOND_PYTHON to test a second Python too", file=sys.stderr)
    return plan


def chosen_in(tree: str, choices: set[Choice]) -> list[Test]:
    names = {choice.test for choice in choices}
    return [test for test in tests_in(tree) if test.name in names]


def targets_of(tree: str, choices: set[Choice]) -> list[str]:
    return sorted({target for test in chosen_in(tree, choices) for target in test.targets})


def build(tree: str, targets: list[str]) -> None:
    if not targets:
        return
    folder = ROOT / "build" / tree
    jobs = count_jobs(str(SANITIZED_COMPILER_MIB)) if tree.endswith("san") else count_jobs()
    if subprocess.call(["ninja", "-C", folder, "-j", jobs, *targets], stdout=sys.stderr):
        sys.exit(f"dev: building build/{tree} failed")
    # The tests write no bytecode, so each of their programs would compile the package anew.
    compileall.compile_dir(folder / "bindings/python", quiet=1)


@contextlib.contextmanager
def building_ahead(tree: str, choices: set[Choice]) -> Iterator[None]:
    """Compiles with the CPU time that waiting tests leave idle. build() later finishes the tree and
    reports any errors. Linux may share the CPUs between sessions first, so `nice` isn't enough."""
    script = 'echo 19 >/proc/self/autogroup; exec setpriv --pdeathsig TERM nice -n 19 "$@"'
    ninja = ["ninja", "-C", str(ROOT / "build" / tree), "-j", "1", *targets_of(tree, choices)]
    with subprocess.Popen(["sh", "-c", script, "sh", *ninja], start_new_session=True,
                          stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            process.terminate()


def run(tree: str, choices: set[Choice]) -> Iterator[pathlib.Path]:
    """Whole tests share one queue; a part of one runs afterwards. Yields the log of each call."""
    calls: dict[str, list[str]] = {"": []}
    for test in chosen_in(tree, choices):
        for extra in named.arguments(test, {each for each in choices if each.test == test.name}):
            calls.setdefault(shlex.join(extra), []).append(f"holdfast:{test.name}")
    folder = ROOT / "build" / tree
    log = folder / "meson-logs/testlog-all.json"
    env = {"HOLDFAST_JOBS": count_jobs("--per-cpu", "1", str(TEST_MIB)),
           "TSAN_OPTIONS": f"suppressions='{ROOT}/tests/tsan.txt'", **os.environ}
    # Most tests of `system` only wait. Others run loads, a browser or a sanitizer.
    suites = {test.suites[0] for test in chosen_in(tree, choices)}
    per_cpu = 4 if suites <= LIGHT_SUITES and not tree.endswith("san") else 2
    for arguments, names in calls.items():
        if not names:
            continue
        log.write_text("")
        subprocess.call(
            ["meson", "test", "-C", folder, "--setup=all", "--no-rebuild", "--print-errorlogs",
             "--num-processes", count_jobs("--per-cpu", str(per_cpu), str(TEST_MIB)),
             "--timeout-multiplier", "6" if env.get("HOLDFAST_LONG") else "1",
             *(["--verbose"] if len(names) == 1 else []), f"--test-args={arguments}", *names],
            env=env)
        if (ran := log.read_bytes().count(b"\n")) != len(names):
            sys.exit(f"dev: Meson ended after {ran} of {len(names)} tests in build/{tree}")
        yield log


def parse(arguments: list[str]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="./dev test")
    parser.add_argument("names", nargs="*")
    parser.add_argument("--needs", action="store_true", help=argparse.SUPPRESS)
    for flag, parts in {"--rest": [REST], "--all": [EVERYDAY, REST, ASAN],
                        "--long": [EVERYDAY, REST, ASAN, LONG]}.items():
        parser.add_argument(flag, dest="parts", action="store_const", const=parts,
                            default=[EVERYDAY])
    for tree in "asan", "tsan":
        parser.add_argument(f"--{tree}", dest="tree", action="store_const", const=tree)
    options = parser.parse_intermixed_args(arguments)
    if options.tree and not options.names:
        sys.exit(f"dev: --{options.tree} is for tests that are named; --long runs both sanitizers")
    return options


def main(options: argparse.Namespace) -> int:
    plan = make_plan(options)
    if options.needs:
        tests = chosen_in("release", set().union(*plan.values()))
        suites = {f"{test.suites[0]}+{test.suites[-1]}" for test in tests}
        print(*sorted(suites), *plan, *(test.name for test in tests), sep="\n")
        return 0
    is_rest = not options.names and options.parts == [REST]
    kept = LOGS / ("named" if options.names else "rest" if is_rest else "whole")
    shutil.rmtree(kept, ignore_errors=True)
    kept.mkdir(parents=True)
    minutes = []
    for tree, choices in plan.items():
        has_rest = tree == "release" and not options.names and REST in options.parts
        targets = ["all"] if has_rest else targets_of(tree, choices)  # benchmarks must compile too
        begun = time.monotonic()
        build(tree, targets)
        built = time.monotonic()
        # The tests need about as much memory as a second compiler.
        builds_ahead = (has_rest and "asan" in plan
                        and int(count_jobs(str(SANITIZED_COMPILER_MIB))) >= 2)
        with building_ahead("asan", plan["asan"]) if builds_ahead else contextlib.nullcontext():
            for number, log in enumerate(run(tree, choices)):
                shutil.copy(log, kept / f"{tree}-{number}.json")
        minutes.append(f"build/{tree}: built in {(built - begun) / 60:.1f} min, "
                       f"tested in {(time.monotonic() - built) / 60:.1f} min")
    # --rest adds to the run before it, so the end of CI's log tells of both.
    logs = [str(log) for folder in ([LOGS / "whole", kept] if is_rest else [kept])
            for log in sorted(folder.glob("*.json"))]
    if not logs:
        sys.exit(f"dev: build/{options.tree} has no such test")
    if options.names:
        return tally.main(logs)
    print(*minutes, sep="\n")
    return tally.main(["--slowest", *logs], NOT_RUN if options.parts == [EVERYDAY] else "")


if __name__ == "__main__":
    try:
        with tempfile.TemporaryDirectory(prefix="holdfast-tests-") as shared:
            os.environ["HOLDFAST_SHARED_DIR"] = shared  # for what several test files build
            sys.exit(main(parse(sys.argv[1:])))
    except KeyboardInterrupt:
        sys.exit(128 + signal.SIGINT)
