"""The services of docs/election.md lead, stop on a loss, and campaign again."""

import os
import select
import socket
import subprocess

import installed
import pages
from cell_fixtures import cell_fixture

cell = cell_fixture(nodes=1)
FILES = {"go": ("go", "scheduler.go"), "node": ("js", "scheduler.mjs"),
         "java": ("java", "Scheduler.java")}


def next_report(service):
    """Skips what its work prints."""
    while True:
        assert select.select([service.stdout], [], [], 60)[0]
        line = service.stdout.readline().decode()
        assert line, "it has exited"
        if "leading" in line:
            return line.strip()


def test_the_service_leads_again_after_a_loss(commands, language, cell, api, stack, tmp_path):
    kind, file = FILES[language]
    (source,) = pages.blocks_of("docs/election.md", kind)
    (tmp_path / file).write_text(source, encoding="utf-8")
    service = stack.enter_context(subprocess.Popen(
        installed.beside(commands(language)[0], tmp_path / file), stdout=subprocess.PIPE, bufsize=0,
        env={**os.environ, "HOLDFAST_ENDPOINTS": cell.endpoints}))
    stack.callback(service.kill)

    token = int(next_report(service).removeprefix("leading in term "))
    lock = api.get("lock", name="jobs/scheduler").ok()
    assert (lock["kind"], lock["value"]) == ("election", socket.gethostname())
    cell.change("release-force", "jobs/scheduler", "--token", token, "--reason", "a test")
    assert next_report(service) == "stopped leading"
    assert int(next_report(service).removeprefix("leading in term ")) > token
