"""The examples, run as users would; and the story that fences exist for, with real pauses: a holder
stands still past its lease's ttl, another one writes, and the first goes on."""

import contextlib
import http.client
import os
import pathlib
import signal
import sqlite3
import subprocess
import sys

import pytest

import holdfast
from cell import ROOT, binary, wait_for

PYTHON = sys.executable
PACKAGE = binary("bindings/python/holdfast/__init__.py").parents[1]


@pytest.fixture(name="start")
def fixture_start(daemons):
    """start(program, arguments...) of an example, ended with the test."""
    with contextlib.ExitStack() as stack:
        def start(*command):
            process = stack.enter_context(subprocess.Popen(
                list(map(str, command)), stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                stderr=subprocess.PIPE, text=True,
                env={**os.environ, "PYTHONPATH": str(PACKAGE), "PYTHONDONTWRITEBYTECODE": "1",
                     "HOLDFAST_ENDPOINTS": daemons.endpoints}))
            stack.callback(process.kill)
            return process

        yield start


def example(name):
    return ROOT / "bindings/python/examples" / name


@pytest.fixture(name="server")
def fixture_server(start, tmp_path):
    """Where it listens, and the directory that it guards."""
    process = start(PYTHON, example("upload_server.py"), tmp_path / "uploads")
    return process.stdout.readline().strip(), tmp_path / "uploads"


def put(url, name, body, token=None):
    connection = http.client.HTTPConnection(url.removeprefix("http://"), timeout=10)
    connection.request("PUT", name, body, {} if token is None else {"Holdfast-Token": token})
    answer = connection.getresponse()
    return answer.status, answer.read().decode()


def test_an_upload_is_stored(start, server):
    url, directory = server
    out, err = start(PYTHON, example("upload.py"), f"{url}/report").communicate("hello", timeout=30)
    assert out == "report is stored\n" and "holding uploads/report with token" in err
    assert (directory / "report").read_text() == "hello"


def test_a_paused_former_holders_upload_is_refused(start, server):
    url, directory = server
    former = start(PYTHON, example("upload.py"), f"{url}/report")
    assert former.stderr.readline().startswith("holding")
    former.send_signal(signal.SIGSTOP)
    newer = start(PYTHON, example("upload.py"), f"{url}/report")
    out, _ = newer.communicate("newer", timeout=60)
    assert out == "report is stored\n"
    former.send_signal(signal.SIGCONT)
    out, err = former.communicate("late", timeout=30)
    assert out == "" and "upload.py: 412 Precondition Failed: token " in err
    assert "a newer holder was here" in err and former.returncode == 1
    assert (directory / "report").read_text() == "newer"


@pytest.mark.parametrize("name, token, status, said", [
    ("/report", None, 428, "Holdfast-Token must be a number"),
    ("/report", "x", 428, "Holdfast-Token must be a number"),
    ("/report", "0", 400, "0 is no token"),
    ("/report", "9223372036854775808", 400, "is no token"),
    ("/../report", "7", 404, "a name is made of letters"),
    ("/report.fence", "7", 404, "doesn't end in '.fence'"),
    ("/", "7", 404, "a name is made of letters"),
])
def test_the_server_says_what_is_wrong_with_an_upload(server, name, token, status, said):
    url, directory = server
    got, text = put(url, name, "x", token)
    assert got == status and said in text
    assert not any(file.stat().st_size for file in directory.iterdir())


# -- C++ -------------------------------------------------------------------------------------------


def test_a_paused_former_holders_line_is_refused(start, daemons, name, tmp_path):
    def guarded():
        return start(binary("bindings/cpp/examples/guarded_file"), daemons.endpoints, name,
                     tmp_path / "data")

    former = guarded()
    assert former.stdout.readline().startswith("token ")
    former.stdin.write("one\n")
    former.stdin.flush()
    assert former.stdout.readline() == "wrote one\n"
    former.send_signal(signal.SIGSTOP)
    out, _ = guarded().communicate("two\n", timeout=60)
    assert out.endswith("wrote two\n")
    former.send_signal(signal.SIGCONT)
    _, err = former.communicate("three\n", timeout=30)
    assert former.returncode == 3 and "guarded_file: fenced: token" in err
    assert (tmp_path / "data").read_text() == "one\ntwo\n"


def test_a_former_holders_entry_is_not_in_the_ledger(start, daemons, cell, tmp_path):
    database = tmp_path / "ledger.db"
    process = start(binary("bindings/cpp/examples/ledger"), daemons.endpoints.split(",")[0],
                    database, "first")
    out, _ = process.communicate(timeout=30)
    token = int(out.removeprefix("written with token "))
    # Python's fence keeps its marks in the same table.
    with contextlib.closing(sqlite3.connect(database)) as connection:
        fence = holdfast.SqliteFence(connection)
        with pytest.raises(holdfast.Fenced):
            fence.admit("ledger", token - 1)
        connection.rollback()
        assert connection.execute("SELECT * FROM entry").fetchall() == [(token, "first")]


# -- files that both languages write ---------------------------------------------------------------


def test_both_languages_see_each_others_marks(start, daemons, session, name, tmp_path):
    file = tmp_path / "data"
    with session.lock(name) as grant:
        with holdfast.FileFence(file).admit(name, grant.token):
            file.write_text("python\n")
        older = grant.token
    program = binary("bindings/cpp/examples/guarded_file")
    start(program, daemons.endpoints, name, file).communicate("c++\n", timeout=30)
    assert file.read_text() == "python\nc++\n"
    with pytest.raises(holdfast.Fenced, match="a newer holder was here") as raised:
        holdfast.FileFence(file).admit(name, older)
    assert (raised.value.lock, raised.value.token) == (name, older)


def test_ctrl_c_ends_the_wait_for_a_file_that_is_locked(start, tmp_path):
    file = tmp_path / "data"
    program = ("import holdfast, sys; fence = holdfast.FileFence(sys.argv[1]); "
               "print('waits', flush=True); fence.admit('a', 6)")
    with holdfast.FileFence(file).admit("a", 5):
        waiting = start(PYTHON, "-c", program, file)
        assert waiting.stdout.readline() == "waits\n"
        inode = f":{file.stat().st_ino} "
        wait_for(lambda: any(line.split()[1] == "->" and inode in line
                             for line in pathlib.Path("/proc/locks").read_text().splitlines()),
                 "the other process waits", timeout=10)
        waiting.send_signal(signal.SIGINT)
        _, err = waiting.communicate(timeout=10)
    assert "KeyboardInterrupt" in err
