"""The examples for Celery, Django, FastAPI and gunicorn, run as their first lines say."""

import contextlib
import http.client
import importlib.util
import os
import re
import signal
import socket
import sqlite3
import subprocess

import pytest

import holdfast
import pages
from cell import ROOT, binary, own_address, wait_for
from holdfast.testing import LocalCell
from shell import Shell

PACKAGE = binary("bindings/python/holdfast/__init__.py").parents[1]
EXAMPLES = ROOT / "bindings/python/examples"
PYTHON = "/usr/bin/python3"
LONG = 120  # seconds that no test waits out


def needs(module):
    return pytest.mark.skipif(not importlib.util.find_spec(module),
                              reason=f"needs Debian's python3-{module}")


@pytest.fixture(name="local")
def fixture_local():
    with LocalCell(nodes=1) as local:
        yield local


@pytest.fixture(name="cell")
def fixture_cell(local):
    with holdfast.connect(local.endpoints, timeout=LONG) as cell:
        yield cell


@pytest.fixture(name="start")
def fixture_start(local, tmp_path):
    """start(log, command...) runs it in tmp_path, with its output in that file."""
    started = {}

    def start(log, *command):
        with open(tmp_path / log, "w") as output:
            started[log] = subprocess.Popen(
                list(map(str, command)), cwd=tmp_path, stdin=subprocess.DEVNULL, stdout=output,
                stderr=output, start_new_session=True,
                env={**os.environ, "PYTHONPATH": f"{PACKAGE}:{EXAMPLES}:{tmp_path}",
                     "PYTHONDONTWRITEBYTECODE": "1", "HOLDFAST_ENDPOINTS": local.endpoints})
        return started[log]

    yield start
    for log, process in started.items():
        if process.returncode is None:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        print(f"--- {log}\n{(tmp_path / log).read_text()}")


def free_address():
    with socket.create_server((own_address(), 0)) as server:
        return "%s:%d" % server.getsockname()


def ask(address, method, path):
    """Status and text of the first answer that isn't about a server or a cell that is late."""
    def attempt():
        with contextlib.suppress(ConnectionRefusedError), contextlib.closing(
                http.client.HTTPConnection(address, timeout=LONG)) as connection:
            connection.request(method, path)
            answer = connection.getresponse()
            return answer.status != 503 and (answer.status, answer.read().decode())

    return wait_for(attempt, "an answer", LONG, 0.1)


# The example without a broker, and with a report that is due sooner.
QUICK_CELERY = """
from celery_beat import app, send_report

app.conf.broker_url = "memory://"
app.conf.beat_schedule["report"]["schedule"] = 0.5
if __name__ == "__main__":
    import holdfast

    with holdfast.connect().session().lock("reports/send"):
        print(send_report.apply().get())
    print(send_report.apply().get())
"""


@needs("celery")
def test_one_celery_beat_runs_and_its_task_does_not_overlap(start, cell, tmp_path):
    def wait_logged(log, words):
        wait_for(lambda: words in (tmp_path / log).read_text(), f"{log} says {words}", LONG, 0.1)

    def beat(log):
        return start(log, binary("bindings/cli/lockctl"), "--timeout", "60", "elect", "--ttl",
                     "600", "beat", "--", PYTHON, "-m", "celery", "-A", "quick", "beat", "-l",
                     "info")

    (tmp_path / "quick.py").write_text(QUICK_CELERY)
    first = beat("first")
    wait_logged("first", "Sending due task report")
    beat("second")
    wait_for(lambda: cell.describe("beat").waiters, "the second beat waits", LONG)
    assert "Sending" not in (tmp_path / "second").read_text()
    first.terminate()
    wait_logged("second", "Sending due task report")
    assert start("task", PYTHON, "quick.py").wait(LONG) == 0
    assert (tmp_path / "task").read_text() == "None\nthe report is sent\n"


# A Django project around the task of docs/integrations.md. Its broker is a directory.
PROJECT = """
from celery import Celery

SECRET_KEY = "only a test"
INSTALLED_APPS = ["billing"]
app = Celery(broker="filesystem://")
app.conf.broker_transport_options = {
    "data_folder_in": "queue", "data_folder_out": "queue", "polling_interval": 0.1}
app.autodiscover_tasks()
"""
LEDGER = """
import os, pathlib, time

def close_month(number, token):
    pathlib.Path(f"started-{number}-{token}").touch()
    while not os.path.exists(f"finish-{token}"):
        time.sleep(0.05)
"""


@pytest.fixture(name="close_account")
def fixture_close_account(start, tmp_path, monkeypatch):
    """Starts a prefork worker. close_account(number) sends it a task, and returns the task's ID."""
    from celery import Celery

    monkeypatch.chdir(tmp_path)
    for name in "billing", "queue", "outbox":
        (tmp_path / name).mkdir()
    (tasks,) = pages.blocks_of("docs/integrations.md", "python")
    for name, text in {"project": PROJECT, "billing/__init__": "", "billing/ledger": LEDGER,
                       "billing/tasks": tasks}.items():
        (tmp_path / f"{name}.py").write_text(text)
    start("worker", "env", "DJANGO_SETTINGS_MODULE=project", PYTHON, "-m", "celery", "-A",
          "project", "worker", "--pool", "prefork", "--concurrency", "3", "-l", "info")

    def close_account(number):
        task = sender.send_task("billing.tasks.close_account", [number])
        for message in (tmp_path / "outbox").iterdir():  # the worker must not see half a file
            message.rename(tmp_path / "queue" / message.name)
        return task.id

    with Celery(broker="filesystem://") as sender:
        sender.conf.broker_transport_options = {"data_folder_in": "outbox",
                                                "data_folder_out": "outbox"}
        yield close_account


@needs("celery")
@needs("django")
def test_a_prefork_worker_locks_a_task_per_argument(close_account, cell, local, tmp_path):
    def wait_started(number):
        token = wait_for(lambda: cell.describe(f"accounts/{number}").holders, "held", LONG)[0].token
        wait_for((tmp_path / f"started-{number}-{token}").exists, "the task has its token", LONG)
        return token

    def wait_logged(pattern):
        return wait_for(lambda: re.search(pattern, log.read_text()), pattern, LONG)

    def outcome(task):
        return wait_logged(rf"{task}\] succeeded in \S+ '(\w+)'")[1]

    log = tmp_path / "worker"
    first, other = close_account(7), close_account(8)
    token, other_token = wait_started(7), wait_started(8)
    assert outcome(close_account(7)) == "skipped"
    (tmp_path / f"finish-{token}").touch()
    assert outcome(first) == "closed"
    close_account(7)
    assert wait_started(7) > token

    with Shell(local.endpoints) as shell:
        shell.objects("release-force", "accounts/8", "--token", other_token, "--reason", "a test")
    (tmp_path / f"finish-{other_token}").touch()
    wait_logged(rf"(?s){other}\] raised.*LockLost: lost lock 'accounts/8'")


@needs("django")
def test_a_django_view_takes_the_lock_and_its_row_is_a_fence(start, cell, tmp_path):
    address = free_address()
    start("site", PYTHON, EXAMPLES / "django_site.py", "runserver", "--noreload", address)
    assert ask(address, "POST", "/accounts/7/close") == (200, "closed month 1\n")
    with cell.session(ttl=600).lock("accounts/7"):
        assert ask(address, "POST", "/accounts/7/close") == (
            409, "another request is closing this account\n")
    assert ask(address, "POST", "/accounts/7/close") == (200, "closed month 2\n")
    with contextlib.closing(sqlite3.connect(tmp_path / "site.db")) as database, database:
        database.execute("UPDATE billing_account SET token = token + 1000000")
    assert ask(address, "POST", "/accounts/7/close") == (409, "a newer request was here\n")


@needs("gunicorn")
@pytest.mark.parametrize("options", [[], ["--preload"]])
def test_gunicorns_workers_count_together_and_leave_with_it(start, cell, threads, options):
    address, party = free_address(), cell.session(ttl=600).party("web/workers")
    server = start("server", PYTHON, "-m", "gunicorn", "--workers", "3", "--bind", address,
                   "--timeout", LONG, *options, "--config", "python:gunicorn_app",
                   "gunicorn_app:application")
    wait_for(lambda: len(party.members()) == 3, "three workers have joined", LONG, 0.1)
    answers = [threads(ask, address, "GET", "/") for _ in range(12)]
    assert {answer.result(LONG) for answer in answers} == {
        (200, f"visit {number}, 3 workers\n") for number in range(1, 13)}
    server.terminate()
    assert server.wait(LONG) == 0
    wait_for(lambda: party.members() == [], "the workers have left", LONG)


@needs("fastapi")
@needs("uvicorn")
@pytest.mark.parametrize("command", [
    "uvicorn --host {} --port {}",
    "gunicorn --workers 2 --preload --worker-class uvicorn.workers.UvicornWorker --bind {}:{}",
], ids=["uvicorn", "gunicorn"])
def test_a_service_goes_on_after_an_outage_longer_than_its_ttl(start, local, cell, threads,
                                                               monkeypatch, command):
    monkeypatch.setenv("LEDGER_TTL", "2")
    address = free_address()
    start("server", PYTHON, "-m", *command.format(*address.split(":")).split(), "fastapi_app:app")
    assert ask(address, "POST", "/entries") == (200, "1")
    in_the_way = cell.lock("ledger", ttl=3).acquire()
    answers = [threads(ask, address, "POST", "/entries") for _ in range(6)]
    wait_for(lambda: len(cell.describe("ledger").waiters) == 6, "the requests wait", LONG)
    local.kill(1)
    in_the_way.lost.result(LONG)
    local.start(1)
    assert {answer.result(LONG) for answer in answers} == {(200, str(n)) for n in range(2, 8)}
