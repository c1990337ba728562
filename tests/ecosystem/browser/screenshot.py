#!/usr/bin/python3
"""screenshot.py FILE [overview | dark | phone]: the console of a real cell; docs/console.png.

It needs root, to give its programs host names of their own, and the packages of ./dev test --all.
"""

import contextlib
import pathlib
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "harness"))
from browser import Browser, worker  # noqa: E402
from cell import Cell  # noqa: E402

LEDGER = "billing/ledger"


def main(file: str, view: str = "lock") -> None:
    with Cell() as cell, Browser() as browser, contextlib.ExitStack() as programs:
        cell.wait_leader()
        for reason, seconds in (("invoices", 4), ("refunds", 3)):
            cell.lockctl("run", LEDGER, "--reason", reason, "--", "sleep", seconds)
        for host, reason, *locks in (("db-2", "schema change", "db/schema"),
                                     ("app-1", "month's end", LEDGER, "db/schema"),
                                     ("app-2", "invoices", LEDGER), ("app-3", "refunds", LEDGER)):
            programs.enter_context(worker(cell, reason, *locks, host=host))
            time.sleep(2)  # so that the bars differ
        browser.show_as(390 if view == "phone" else 1000, 1500 if view == "phone" else 1035,
                        "dark" if view == "dark" else "light")
        browser.open(cell.nodes[1].address, **({} if view == "overview" else {"lock": LEDGER}))
        browser.wait_text("Recent events")
        browser.driver.save_screenshot(file)


if __name__ == "__main__":
    main(*sys.argv[1:])
