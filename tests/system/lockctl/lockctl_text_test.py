"""What lockctl prints: names that look alike, characters that terminals obey, JSON, and notes."""

import json
import select
import subprocess
import unicodedata

import pytest

from cell import Cell
from cell_fixtures import cell_fixture
from shell import Shell

cell = cell_fixture(nodes=1, scope="module")


def raw(shell, *args):
    """All that it prints, as bytes; the arguments may be bytes too."""
    done = subprocess.run([*shell.command(), *args], env=shell.env, capture_output=True,
                          timeout=30, check=False)
    return done.stdout + done.stderr


def strict(line):
    """Python's parser takes NaN and Infinity, which are not JSON."""
    return json.loads(line, parse_constant=pytest.fail)


# -- names -----------------------------------------------------------------------------------------


@pytest.mark.parametrize("name, shown, warning", [
    ("deploy ", r"deploy\x20", "white space"),
    (" a b", r"\x20a b", "white space"),
    ("deploy\u00a0", r"deploy\u00a0", "white space"),
    ("\ufeffdeploy", r"\ufeffdeploy", "invisible"),
    ("über/cafe\u0301/ß", r"über/cafe\u0301/ß", "NFC"),
    ("\u212b", r"\u212b", "NFC"),
], ids=ascii)
def test_a_name_that_looks_like_another_is_warned_of_and_shown_escaped(shell, name, shown, warning):
    done = shell.run("acquire", name, "--ttl", "1m")
    assert done.returncode == 0 and warning in done.stderr and f"'{shown}'" in done.stderr
    for verb in (["ls"], ["show", name], ["why", name], ["history", name]):
        assert shown in shell.run(*verb).stdout
    assert shell.object("show", name)["name"] == name


@pytest.mark.parametrize("typed", [
    ["run", "plain", "-L", "odd ", "--", "true"], ["key", "put", "odd ", "value"], ["held", "odd "],
    ["elect", "odd ", "--", "true"], ["history", "odd "], ["ls", " odd"], ["txn"]], ids=" ".join)
def test_every_verb_warns_and_goes_on(shell, typed):
    done = shell.run("-o", "json", *typed, input='{"then": [["get", "odd "]]}')
    assert done.returncode in (0, 1) and "white space" in strict(done.stderr)["note"]["message"]


def test_ordinary_names_get_no_warning(shell):
    name = "a b/café/日本語/한글"
    done = shell.run("run", name, "--", *shell.command("ls", "a b"))
    assert name in done.stdout and done.stderr == ""


# -- controls and JSON -----------------------------------------------------------------------------

INVISIBLE = "a\u202eb\u2066c\u200bd\u2028e\U000e0041f"


def controls_in(output):
    return [c for c in output.decode() if c != "\n" and unicodedata.category(c) in
            ("Cc", "Cf", "Zl", "Zp")]


def test_no_control_reaches_the_terminal(shell):
    name = "controls/" + INVISIBLE
    held = shell.object("acquire", name, "--ttl", "1m", "--reason", INVISIBLE)
    shell.start("run", name, "--", INVISIBLE * 20)
    shell.wait_waiters(name)
    value = INVISIBLE + "\x1b[2J\x7f\x9b"
    assert shell.code("key", "put", name, value) == 0
    for typed in (["ls"], ["show", name], ["why", name], ["waits"], ["history"], ["key", "ls"],
                  ["lease", "ls"], ["lease", "show", held["lease"]], ["top", "--times", "1"],
                  ["run", "-n", name, "--", "true"], ["sql", f'SELECT 1 AS "{value}"'], [value]):
        for form in ("table", "json"):
            output = raw(shell, "-o", form, *typed)
            assert rb"\u202e" in output and controls_in(output) == [], typed
    assert shell.object("key", "get", name)["value"] == value


@pytest.mark.parametrize("typed", [
    ["sql", "SELECT CAST(x'ff00c3' AS TEXT) AS text, 1e999 AS high, -1e999 AS low"],
    ["lease", "show", b"\xff"], ["snapshot", "inspect", b"\xc3"],
    ["-v", "run", "json", "--", b"\xed\xa0\x80"]], ids=ascii)
def test_json_is_valid_whatever_it_is_made_of(shell, typed):
    lines = raw(shell, "-o", "json", *typed).decode().splitlines()
    assert "\ufffd" in str([strict(line) for line in lines])


# -- notes -----------------------------------------------------------------------------------------


def test_with_v_a_wait_says_how_long_it_may_take(shell):
    assert shell.code("run", "known", "--", "sleep", "0.05") == 0
    shell.object("acquire", "known", "--ttl", "1m", "--reason", "release 1.4")
    silent = shell.start("run", "known", "--", "true", stderr=subprocess.PIPE)
    shell.wait_waiters("known")
    waiting = shell.start("-v", "run", "known", "-w", "5m", "--", "true", stderr=subprocess.PIPE)
    assert "waiting for known (at most 5m00s); by the last holds" in waiting.stderr.readline()
    assert '"release 1.4"' in waiting.stderr.readline()
    silent.terminate()
    assert silent.stderr.read() == ""  # cron would send a mail


def test_a_wait_that_outlasts_a_typed_timeout_points_to_w(shell):
    """flock's --timeout limits the wait."""
    lease = shell.words("acquire", "flock", "--ttl", "1m")["lease"]

    def waiter(*options):
        return shell.start("run", *options, "flock", "--", "true", stderr=subprocess.PIPE)

    silent = [waiter("--timeout", "3s", "-q"), waiter("--timeout", "3s", "-w", "1m"),
              waiter("--timeout", "1m")]
    shell.wait_waiters("flock", 3)
    told = waiter("--timeout", "3s")
    assert select.select([told.stderr], [], [], 20)[0]
    shell.run("lease", "close", lease)
    assert told.wait(timeout=20) == 0 and "-w limits the wait" in told.stderr.read()
    assert [process.communicate(timeout=20)[1] for process in silent] == ["", "", ""]


def test_those_that_follow_events_say_when_the_cell_is_gone_and_back():
    with Cell(nodes=1) as cell, Shell(cell.endpoints) as shell:
        cell.wait_leader()
        assert shell.code("key", "put", "followed", "before") == 0
        followers = [shell.start("--timeout", "3s", *typed, stdout=subprocess.PIPE,
                                 stderr=subprocess.PIPE)
                     for typed in (["watch", "followed", "--from", "1"],
                                   ["history", "followed", "-f"], ["observe", "vacant"])]
        assert all(follower.stdout.readline() for follower in followers)
        cell.pause(1)
        assert all("the cell is gone" in follower.stderr.readline() for follower in followers)
        cell.resume(1)
        assert all("the cell is back" in follower.stderr.readline() for follower in followers)
        assert shell.code("key", "put", "followed", "after") == 0
        assert all("after" in follower.stdout.readline() for follower in followers[:2])
