"""Adds up what `meson test` ran, and names what failed or was skipped. The last line of ./dev test
is its last line: `N passed, N failed[, N skipped]`.

Usage: tally.py [--slowest] TESTLOG.json...   (Meson's logs, one JSON object a line)

With --slowest it begins with the ten slowest tests.

doctest and pytest say how many cases they ran; any other program counts as one. A program that
fails without naming a failed case (a crash, a timeout, a sanitizer's report) adds one failure.
A log that is missing or empty is a failure too, and so is a program that selected no case: nothing
ran. A case that can't run here prints a line `skipped: CASE: REASON`; tests/conftest.py does so for
pytest, tests/harness/skip.h for doctest. In CI, a skip for a missing program is a failure, and so
is one that "needs root" if CI has all of root's rights. Lines that begin with `retried: ` are
repeated.
"""

import json
import os
import pathlib
import re
import sys

from harness import abilities, node_logs

DOCTEST = re.compile(r"\[doctest\] test cases:\s*\d+ \|\s*(\d+) passed \|\s*(\d+) failed")
PYTEST_LAST_LINE = re.compile(
    r"^(?:=+ )?((?:\d+ \w+(?:, )?)+|no tests ran) in [\d.]+s", re.MULTILINE)
SKIPPED = re.compile(r"^skipped: (.+)", re.MULTILINE)
RETRIED = re.compile(r"^retried: .+", re.MULTILINE)
CAUSE = re.compile(
    r"^(?:TEST CASE: |.*:\d+: (?:FATAL )?ERROR: |FAILED |ERROR |SUMMARY: "
    r'|  File ".*_test\.py", line \d+ in ).*', re.MULTILINE)
DOCTEST_CASE = re.compile(r"^TEST CASE: .*?^={79}$", re.MULTILINE | re.DOTALL)
MAX_CAUSES = 6
NODE_LOG = re.compile(r"^node log: (.+)", re.MULTILINE)
MAX_NODE_LOGS, NODE_LOG_LINES = 6, 10
COLOUR = re.compile(r"\x1b\[[0-9;]*m")


def pytest_counts(summary):
    """'3 passed, 1 failed, 2 errors' as (passed, failed, skipped)."""
    words = {word.rstrip("s"): int(n) for n, word in re.findall(r"(\d+) (\w+)", summary)}
    passed = words.get("passed", 0) + words.get("xfailed", 0)
    return passed, words.get("failed", 0) + words.get("error", 0), words.get("skipped", 0)


def count(entry):
    """(passed, failed, skips, why) of one Meson test: two numbers, a line for each case that was
    skipped, and what is wrong with the test as a whole."""
    output = COLOUR.sub("", entry.get("stdout") or "")
    if entry["result"] == "SKIP":
        last_line = output.strip().rpartition("\n")[2]
        return 0, 0, [f"{entry['name']}: {last_line or 'no reason given'}"], ""
    skips = SKIPPED.findall(output)
    doctest = [(int(p), int(f)) for p, f in DOCTEST.findall(output)]
    pytest = [pytest_counts(summary) for summary in PYTEST_LAST_LINE.findall(output)]
    passed = sum(counts[0] for counts in doctest + pytest)
    failed = sum(counts[1] for counts in doctest + pytest)
    if doctest:
        passed -= len(skips)  # they returned early, which doctest calls passed
    unnamed = sum(counts[2] for counts in pytest) - len(skips)
    skips += [f"{entry['name']}: a case that gave no reason"] * unnamed
    if entry["result"] not in ("OK", "EXPECTEDFAIL"):
        return passed, max(failed, 1), skips, entry["result"].lower()
    if not doctest and not pytest:
        return 1, 0, skips, ""
    if passed == failed == len(skips) == 0:
        return 0, 1, skips, "no case was selected"
    return passed, failed, skips, "cases failed, but its exit status is 0" if failed else ""


def causes(entry: dict[str, str]) -> list[str]:
    """What doctest, pytest and the sanitizers say went wrong, and where a test hung. CI may keep
    only a log's end."""
    output = COLOUR.sub("", f"{entry.get('stdout') or ''}\n{entry.get('stderr') or ''}")
    # doctest also names a case that passed if it printed a message.
    output = DOCTEST_CASE.sub(lambda case: case[0] if "ERROR: " in case[0] else "", output)
    return list(dict.fromkeys(CAUSE.findall(output)))[:MAX_CAUSES]


def node_log_ends(entry: dict[str, str]) -> list[str]:
    """The last lines of the first logs that tests/conftest.py kept."""
    paths = NODE_LOG.findall(entry.get("stdout") or "")[:MAX_NODE_LOGS]
    return ["\n    ".join([f"the end of {path}:", *node_logs.tail(path, NODE_LOG_LINES)])
            for path in map(pathlib.Path, paths) if path.exists()]


def read(path):
    """The log's entries; a log in which nothing is has one that failed."""
    try:
        with open(path, encoding="utf-8") as log:
            entries = [json.loads(line) for line in log]
    except OSError as error:
        return [{"name": f"{path}: {error.strerror}", "result": "ERROR"}]
    return entries or [{"name": f"{path}: nothing ran", "result": "ERROR"}]


def print_slowest(paths: list[str]) -> None:
    timed = [(entry.get("duration", 0), f"{entry['name']} ({tree_of(path)})")
             for path in paths for entry in read(path)]
    print("the slowest tests:")
    for duration, name in sorted(timed, reverse=True)[:10]:
        print(f"{duration:5.0f} s    {name}")


def tree_of(path: str) -> str:
    """run.py names a log TREE-N.json; Meson keeps its own in TREE/meson-logs."""
    log = pathlib.Path(path)
    return log.parent.parent.name if log.name == "testlog.json" else log.name.partition("-")[0]


def main(paths, not_run=""):
    if paths[:1] == ["--slowest"]:
        paths = paths[1:]
        print_slowest(paths)
    passed, failed, failures, skipped, log_ends = 0, 0, [], [], []
    for path in paths:
        for entry in read(path):
            p, f, skips, why = count(entry)
            passed, failed, skipped = passed + p, failed + f, skipped + skips
            for line in RETRIED.findall(COLOUR.sub("", entry.get("stdout") or "")):
                print(line)
            if why:
                log_ends += node_log_ends(entry)
                headline = f"{entry['name']} ({tree_of(path)}): {why}"
                failures.append("\n    ".join([headline, *causes(entry)]))
    if os.environ.get("HOLDFAST_CI") and abilities.is_privileged():
        needless = [line for line in skipped if abilities.DENIED in line]
        failures += [f"skipped, although this process has the rights: {line}" for line in needless]
        failed += len(needless)
    if os.environ.get("HOLDFAST_CI"):
        lacking = [line for line in skipped if abilities.lacks_program(line)]
        failures += [f"skipped, although CI must install what it needs: {line}" for line in lacking]
        failed += len(lacking)
    for line in skipped:
        print("skipped:", line)
    for end in log_ends:
        print(end)
    for line in failures:
        print("failed:", line)
    if not_run:
        print(not_run)
    print(f"{passed} passed, {failed} failed" + (f", {len(skipped)} skipped" if skipped else ""))
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
