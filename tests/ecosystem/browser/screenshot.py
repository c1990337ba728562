#!/usr/bin/python3
"""screenshot.py FILE [lock | dark | phone]: the console of a real cell; docs/console.png.

It needs root, to give its programs host names of their own, and the packages of ./dev test --all.
"""

import contextlib
import pathlib
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "harness"))
from browser import Browser, worker  # noqa: E402
from cell import Cell  # noqa: E402
from http_api import Api  # noqa: E402

LEDGER = "billing/ledger"


def main(file: str, view: str = "overview") -> None:
    with Cell() as cell, Browser() as browser, contextlib.ExitStack() as programs:
        cell.wait_leader()
        for reason, seconds in (("invoices", 4), ("refunds", 3)):
            cell.lockctl("run", LEDGER, "--reason", reason, "--", "sleep", seconds)
        for host, reason, *locks in (("db-2", "schema change", "db/schema"),
                                     ("app-1", "month's end", LEDGER, "db/schema"),
                                     ("app-2", "invoices", LEDGER), ("app-3", "refunds", LEDGER)):
            programs.enter_context(worker(cell, reason, *locks, host=host))
            time.sleep(2)  # so that the bars differ
        for host, reason, lock in (("backup-1", "nightly dump", "backups/postgres"),
                                   ("ci-4", "release 2.14", "deploy/production")):
            programs.enter_context(worker(cell, reason, lock, host=host))
        api, election = Api(cell.nodes[1].address), {"name": "jobs/scheduler", "kind": "election"}
        leader, *standbys = (
            api.open(owner={"user": "jobs", "host": f"app-{i}", "reason": "scheduler"})
            for i in (1, 2, 3))
        leader.hold(election, value="app-1:8080")
        for standby in standbys:
            standby.queue(election)
        browser.show_as(390 if view == "phone" else 1000,
                        {"phone": 1700, "lock": 1035}.get(view, 1020),
                        "dark" if view == "dark" else "light")
        browser.open(cell.nodes[1].address, **({"lock": LEDGER} if view == "lock" else {}))
        browser.wait_text("Recent events")
        browser.driver.save_screenshot(file)


if __name__ == "__main__":
    main(*sys.argv[1:])
