"""The commands with which docs/monitor.md and docs/troubles.md begin work on a healthy cell."""

import subprocess

import pytest

import pages
from cell import wait_for
from watched_cell import WatchedCell


@pytest.mark.parametrize(("page", "shown"), [
    ("docs/monitor.md", ["1 more may fail", "leader: ok\n", "\nholdfast_has_leader 1\n"]),
    ("docs/troubles.md", ["1 more may fail"]),
])
def test_the_first_commands_show_a_healthy_cell(page, shown):
    with WatchedCell(nodes=3) as cell:
        script = pages.blocks_of(page, "sh")[0].replace("lock1:7430", cell.http_address(1))

        def shows_it():
            done = subprocess.run(["bash", "-e", "-c", script], capture_output=True, text=True,
                                  env=pages.environment(HOLDFAST_ENDPOINTS=cell.endpoints),
                                  timeout=60, check=False)
            return done.returncode == 0 and all(text in done.stdout for text in shown)

        cell.wait_leader()
        wait_for(shows_it, "the commands succeed, and show a healthy cell", 60)
