"""lockctl in scripts as people write them: empty variables, copied examples, times and ids that one
verb prints and another reads, and jobs that call lockctl themselves."""

import json
import os
import re
import signal
import subprocess
import textwrap

import pytest

from cell import ROOT, Cell, own_address, wait_for
from cell_fixtures import cell_fixture
from shell import Shell

USAGE = 2
LOCKCTL = Shell.command()[0]
NOBODY = own_address() + ":7440"

cell = cell_fixture(nodes=1, scope="module")


@pytest.fixture(scope="module")
def helps():
    """The help of lockctl and of each verb, by the words that name it."""
    found = {}

    def read(*verb):
        found[verb] = subprocess.run([LOCKCTL, *verb, "--help"], capture_output=True, text=True,
                                     check=True, timeout=30).stdout
        listed = found[verb].partition("Subcommands:")[2].partition("xample")[0]
        for name in re.findall(r"^  ([a-z-]+) ", listed, re.MULTILINE):
            read(*verb, name)
    read()
    return found


# -- empty values ----------------------------------------------------------------------------------

# An empty text or prefix is a value like any other. Other options refuse it.
MAY_BE_EMPTY = {"--reason", "--value", "--on-jeopardy", "--prefix"}
CHECKED_BY_THE_VERB = {((), "--endpoints"), (("acquire",), "--lease"), (("why",), "--lease"),
                       (("quota", "set"), "--owner"), (("quota", "rm"), "--owner")}


def test_no_option_with_an_empty_value_takes_the_next_word_or_means_none(helps):
    options = [(verb, option) for verb, text in helps.items()
               for option in re.findall(r"^  (?:-\w,)?(--[a-z-]+) \S", text, re.MULTILINE)]
    assert len(options) > 60
    with Shell(NOBODY) as shell:
        for verb, option in options:
            first = verb or ("ls",)
            if option in MAY_BE_EMPTY or (verb, option) in CHECKED_BY_THE_VERB:
                done = shell.run(*first, f"{option}=", "--next-word")
                assert "unknown option '--next-word'" in done.stderr, (verb, option)
                continue
            for typed in ([f"{option}="], [option, ""]):
                done = shell.run(*first, *typed)
                assert done.returncode == USAGE, (verb, typed)
                assert re.search("''|is empty", done.stderr), (verb, typed, done.stderr)


def test_an_empty_reason_leaves_the_second_lock_in_place(shell):
    shell.object("acquire", "empty/database", "--ttl", "5m")
    done = shell.run("run", "-n", "--reason=", "--with=empty/database", "empty/deploy",
                     "--", "true")
    assert done.returncode == 1 and "not acquired: empty/database: " in done.stderr


@pytest.mark.parametrize("value", ["", "{}", "%%", "++", "[a,b]", "--a=", "--a=[b", "--a=-b",
                                   "\x01", "-n"])
def test_a_value_arrives_as_it_was_typed(shell, value):
    assert shell.code("key", "put", "typed", "--", value) == 0
    assert shell.run("key", "get", "--raw", "typed").stdout == value
    lease = shell.object("lease", "open", "--ttl", "1m", f"--reason={value}")["lease"]
    assert shell.object("lease", "show", lease)["owner"]["reason"] == value


def test_raw_gives_a_file_back(shell):
    value = bytes(range(256)) * 256
    subprocess.run(shell.command("key", "put", "raw"), input=value, env=shell.env, check=True,
                   capture_output=True)
    for options, expected in ((["--raw"], value), ([], value + b"\n")):
        assert subprocess.run(shell.command("key", "get", *options, "raw"), env=shell.env,
                              capture_output=True, check=True).stdout == expected


# -- examples --------------------------------------------------------------------------------------

PROGRAMS = ["close-the-month", "backup.sh", "scheduler", "train", "deploy", "report", "rebuild",
            "rewind", "write", "sum", "upload", "make", "cat"]
NEED_NO_CELL = re.compile(r"lockctl (cert|completion|init|snapshot (inspect|restore))")


def scripts_in(text):
    """A block that assigns is one script. In any other, each command is one."""
    text = textwrap.dedent(text)
    return [text] if "=$(lockctl" in text else re.split(r"\n(?=lockctl)", text.strip())


@pytest.fixture(scope="module")
def examples(helps):
    blocks = [block for text in helps.values()
              for block in re.findall(r"^Examples?:\n((?:  .*\n)+)", text, re.MULTILINE)]
    page = (ROOT / "man/lockctl.1").read_text().partition(".Sh EXAMPLES")[2]
    for escape, plain in (("\\-", "-"), ("\\(dq", '"'), ("\\&", ""), ("\\e", "\\")):
        page = page.replace(escape, plain)
    page = re.sub(r"ExecStart=/usr/bin/(.*\n.*\n)", r"\n.Ed\n.Bd\n\1.Ed\n", page)
    blocks += re.findall(r"^\.Dl .*?(lockctl .*)", page, re.MULTILINE)
    blocks += re.findall(r"^\.Bd.*\n((?:(?!\.Ed).*\n)+)", page, re.MULTILINE)
    # An example's files are to lie in the test's own directory.
    return sorted({re.sub(r" /(\S+/)+", " ./", script).rstrip("&\n ") for block in blocks
                   for script in scripts_in(block)
                   if "lockctl" in script and not NEED_NO_CELL.search(script)})


@pytest.fixture
def start_example(tmp_path):
    """Starts a script without `set -e`. Each program that it may call leaves the file `worked`."""
    for name in [*PROGRAMS, "nightly"]:
        (tmp_path / name).write_text(f"#!/bin/sh\ntouch {tmp_path}/worked\n")
        (tmp_path / name).chmod(0o755)
    (tmp_path / "lockctl").write_text(f'#!/bin/sh\nexec "{LOCKCTL}" --timeout "$PATIENCE" "$@"\n')
    (tmp_path / "lockctl").chmod(0o755)
    started = []

    def start(shell, script, patience):
        env = {**shell.env, "PATH": f"{tmp_path}:{os.environ['PATH']}", "PATIENCE": patience,
               "lease": "1", "token": "1", "HOLDFAST_TOKEN": "1"}
        started.append(subprocess.Popen(["bash", "-c", script], env=env, cwd=tmp_path, text=True,
                                        stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                        stderr=subprocess.PIPE, start_new_session=True))
        return started[-1]
    yield start
    for process in started:
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGTERM)
        process.communicate(timeout=30)


def test_every_example_fails_while_the_cell_is_away(examples, start_example, tmp_path):
    # These go on by design: they wait for the cell, or serve until they are ended.
    lasting = re.compile(r"--every|lockctl (torture|console)")
    assert len(examples) > 70
    with Shell(NOBODY) as shell:
        for script in examples:
            if lasting.search(script):
                continue
            process = start_example(shell, re.sub(r" -w \w+", " -w 50ms", script), "20ms")
            out, said = process.communicate(timeout=60)
            # 78: the example names a certificate that isn't here.
            assert process.returncode in (69, 78), (script, said)
            assert out == "" or "status" in script or "members" in script, script
    assert not (tmp_path / "worked").exists()


def test_no_example_works_while_its_lock_is_taken(shell, examples, start_example, tmp_path):
    takers = [script for script in examples if re.search(r"lockctl (run|acquire|elect) ", script)]
    assert len(takers) > 12
    for script in takers:
        words = script.replace("\\\n", "").partition("lockctl ")[2].partition(")")[0]
        words = words.partition(" -- ")[0].split()
        lock = words[1] if words[2:3] == ["--value"] and words[1][0] != "-" else words[-1]
        if words[0] == "elect":
            kind = ["elect", lock]
        else:
            capacity = words[words.index("--capacity") + 1] if "--capacity" in words else None
            kind = ["run", lock, *(["--capacity", capacity, "--permits", capacity]
                                   if capacity else [])]
        holder = shell.start(*kind, "--ttl", "5m", "--", "cat", stdin=subprocess.PIPE)
        shell.wait_held(lock)
        process = start_example(shell, script, "30s")
        wait_for(lambda: process.poll() is not None or shell.object("show", lock)["waiters"],
                 f"it waits or gives up: {script}")
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGTERM)
        else:
            assert ("not acquired" in process.stderr.read()) != (" -q " in script), script
        shell.wait_waiters(lock, 0)
        holder.communicate(timeout=30)
        assert not (tmp_path / "worked").exists(), script


# -- what is printed can be typed ------------------------------------------------------------------


@pytest.mark.parametrize("typed, ms", [
    ("1d", 86_400_000), ("1h30m", 5_400_000), ("1m00s", 60_000), ("0d05h", 18_000_000),
    ("2 min 5 s", 125_000), ("1s500ms", 1500), ("1.5h", 5_400_000), ("90", 90_000),
    ("10s ", 10_000), ("10s\r", 10_000), (" 1m 5s\r\n", 65_000), ("90 ", 90_000),
])
def test_durations_are_read_as_they_are_printed(shell, typed, ms):
    assert shell.object("lease", "open", "--ttl", typed)["ttlMs"] == ms


def test_history_begins_at_a_time_in_any_zone(shell):
    assert shell.code("key", "put", "when", "early") == 0
    assert shell.code("key", "put", "when", "late") == 0
    early, late = shell.objects("history", "when")
    india = {"TZ": "IST-5:30"}
    printed = " ".join(shell.run("history", "when", env=india).stdout.split()[1:3])
    assert re.fullmatch(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\+05:30", printed)

    def since(moment, **env):
        done = shell.run("-o", "json", "history", "when", "--since", moment, env=env)
        assert done.returncode == 0, done.stderr
        return [json.loads(line) for line in done.stdout.splitlines()]
    assert since(printed) == since(printed[:10], **india) == [early, late]
    assert since(late["revision"] + "\r") == [late]  # not so many seconds
    seconds, ms = divmod(int(late["at"]), 1000)
    for form, env in (("%FT%T.{}%:z", {}), ("%F %T.{}", india)):
        moment = subprocess.run(["date", "-d", f"@{seconds}", "+" + form.format(f"{ms:03}")],
                                env={**os.environ, **india}, capture_output=True, text=True,
                                check=True).stdout.strip()
        assert since(moment, **env) == [late]


@pytest.mark.parametrize("typed", [["history", "--since"], ["watch", "x", "--from"]], ids=" ".join)
def test_a_revision_in_the_future_is_an_error(shell, typed):
    done = shell.run(*typed, "1798300800")
    assert done.returncode == USAGE and "has only reached revision" in done.stderr


def test_the_next_revision_is_not_the_future(shell):
    last = int(shell.object("key", "put", "next", "1")["revision"])
    assert shell.objects("history", "next", "--since", last + 1) == []


def test_the_views_of_sql_have_ids_and_values_as_other_verbs_do(shell):
    for _ in range(17):
        lease = shell.object("lease", "open", "--ttl", "5m", "--reason", "asked")["lease"]
    assert shell.code("key", "put", "sql/state", "offen ü", "--lease", lease) == 0
    assert shell.code("acquire", "sql/lock", "--lease", lease) == 0
    assert shell.object("sql", "SELECT value, lease FROM shown_keys WHERE key = 'sql/state'") == {
        "value": "offen ü", "lease": lease}
    assert shell.object("sql", "SELECT lock, secret FROM shown_holds JOIN shown_leases"
                        f" USING (lease) WHERE lease = '{lease}'") == {"lock": "sql/lock",
                                                                       "secret": None}
    decimal = shell.run("sql", "SELECT lease FROM holds WHERE lock = 'sql/lock'")
    assert decimal.stdout.split()[1] == str(int(lease, 16)) and "shown_holds" in decimal.stderr


# -- commands that call lockctl --------------------------------------------------------------------


@pytest.mark.parametrize("verb", [["run", "outer"], ["elect", "outer-leader"]], ids=" ".join)
def test_the_command_reaches_the_cell_of_its_run(cell, verb):
    with Shell(NOBODY) as shell:
        done = shell.run("--endpoints", cell.endpoints, *verb, "--", LOCKCTL, "held", verb[1])
        assert done.returncode == 0, done.stderr


def test_the_command_gets_the_files_of_client_toml_by_their_whole_names(tmp_path):
    folder = tmp_path / "holdfast"
    with Shell("") as shell:
        for made in (["ca"], ["node", own_address()], ["client", "alice"]):
            assert shell.code("cert", *made, "--out", folder) == 0
        node = folder / f"node-{own_address()}"
        (folder / "alice.key").chmod(0o644)
        with Cell(nodes=1, args=["--tls", "required", "--cacert", f"{folder}/ca.crt",
                                 "--cert", f"{node}.crt", "--key", f"{node}.key"]) as cell:
            cell.wait_leader()
            (folder / "client.toml").write_text(f'endpoints = ["{cell.endpoints}"]\n'
                                                'cacert = "ca.crt"\n')
            inner = f"cd /; XDG_CONFIG_HOME=/nowhere '{LOCKCTL}' -o json whoami"
            done = shell.run("--cert", "alice.crt", "--key", "alice.key", "--key-may-be-readable",
                             "run", "a", "--", "sh", "-c", inner, cwd=folder,
                             env={"XDG_CONFIG_HOME": str(tmp_path)})
            assert done.returncode == 0 and json.loads(done.stdout)["name"] == "alice", done.stderr


def test_the_guard_closes_the_lease_in_the_cell_of_its_run(cell, shell, tmp_path):
    """In the cell that the file names by then, the same id may be somebody else's lease."""
    file = tmp_path / "holdfast" / "client.toml"
    file.parent.mkdir()
    file.write_text(f'endpoints = ["{cell.endpoints}"]\n')
    with Shell("", XDG_CONFIG_HOME=str(tmp_path)) as by_file:
        job = by_file.start("run", "guarded", "--ttl", "5m", "--", "sh", "-c", "echo; read line",
                            stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        job.stdout.readline()
        file.write_text(f'endpoints = ["{NOBODY}"]\n')
        job.kill()
        shell.wait_free("guarded")


def test_a_handler_of_watch_reaches_its_cell_and_its_failure_is_reported(cell, shell):
    revision = shell.object("key", "put", "handled", "7")["revision"]
    with Shell(NOBODY) as elsewhere:
        watch = elsewhere.start("--endpoints", cell.endpoints, "watch", "handled", "--from",
                                revision, "--", "sh", "-c", f"exit $('{LOCKCTL}' key get handled)",
                                stderr=subprocess.PIPE)
        assert watch.stderr.readline() == f"lockctl: sh ended with 7 at revision {revision}\n"
        assert watch.poll() is None


# -- what people are told --------------------------------------------------------------------------


def test_a_kept_lock_says_so(shell):
    assert shell.code("run", "--at-least", "1h", "kept", "--", "true") == 0
    wait_for(lambda: "kept by --at-least" in shell.run("show", "kept").stdout, "show says so")
    for verb in ("why", "ls"):
        told = shell.run(verb, "kept").stdout
        assert "--at-least" in told and "process is gone" not in told


def test_line_ends_in_a_reason_stay_inside_their_line(shell):
    shell.object("acquire", "lines/a", "--ttl", "5m", "--reason", "one\ntwo")
    assert shell.code("drain", "lines/", "--reason", "three\nfour") == 0
    lines = shell.run("why", "lines/a").stdout.splitlines()
    assert len(lines) == 2 and "one?two" in "".join(lines) and "three?four" in "".join(lines)
