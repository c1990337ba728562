"""The history and the timeline on a lock's page of the console."""

import json
import os
import subprocess

from cell import binary, wait_for
from cell_fixtures import cell_fixture
from console_page import (NEEDS_CHROMIUM, browser_fixtures, check_position_is_kept, click,
                          hold_many, proxy_to, rows, session_on)
from http_api import Api

pytestmark = NEEDS_CHROMIUM
chromium, browser = browser_fixtures()
single = cell_fixture(nodes=1)

BEGINNING = "The cell keeps no older events of this name."
OVERSTAYS = """
import sys
import holdfast
session = holdfast.connect(sys.argv[1]).session(ttl=600)
grant = session.lock("job", max_hold=1).acquire()
sys.stdin.read()
"""


def take_turns(cell, name, count):
    """Adds a grant and a release to the lock's history, `count` times."""
    session = Api(cell.nodes[1].address, is_checked=False).open()
    for _ in range(count):
        session.post("release", lock=name, token=session.hold(name)).ok()


def shown_revisions(browser):
    """Oldest first."""
    return browser.ask("""[...document.querySelectorAll('[data-key="Recent events"] tbody tr')]
        .map((row) => row.dataset.key).reverse()""")


def revisions_of(cell, name):
    lines = cell.lockctl("-o", "json", "history", name).stdout.splitlines()
    return [json.loads(line)["revision"] for line in lines]


def test_a_history_can_be_read_to_its_beginning(browser, single):
    take_turns(single, "job", 300)
    hold_many(single, "crowd", [f"other/{i}" for i in range(1500)])
    take_turns(single, "job", 300)
    everything = revisions_of(single, "job")
    browser.open(single.nodes[1].address, lock="job")
    assert BEGINNING not in browser.wait_text("older events", "omits earlier holds and waits")
    assert shown_revisions(browser) == everything[-12:]
    click(browser, "Show up to 1000 older")
    wait_for(lambda: shown_revisions(browser) == everything[-1012:], "1000 more", 60, 0.2)

    take_turns(single, "job", 30)  # new events displace none of the old ones
    everything = revisions_of(single, "job")
    wait_for(lambda: shown_revisions(browser) == everything[-1072:], "new events", 60, 0.2)
    click(browser, "Show up to 1000 older")
    browser.wait_text(BEGINNING)
    assert shown_revisions(browser) == everything

    check_position_is_kept(browser, everything[100])
    click(browser, "Show only the newest")
    assert shown_revisions(browser) == everything[-12:] and browser.errors() == []


def test_an_unfolded_history_says_when_it_stops_following(browser, single):
    take_turns(single, "job", 10)
    browser.open(single.nodes[1].address, lock="job")
    browser.wait_text("older events")
    click(browser, "Show up to 1000 older")
    take_turns(single, "job", 501)
    browser.wait_text("It has stopped following new events.", BEGINNING)


def test_events_have_the_causes_and_values_that_lockctl_prints(browser, single):
    leader = session_on(single, "leader")
    leader.hold({"name": "job", "kind": "election"}, value="app-1:8080")
    leader.close()
    package = binary("bindings/python/holdfast/__init__.py").parents[1]
    with subprocess.Popen(["/usr/bin/python3", "-B", "-c", OVERSTAYS, single.endpoints],
                          stdin=subprocess.PIPE, env={**os.environ, "PYTHONPATH": str(package)}):
        browser.open(single.nodes[1].address, lock="job")
        browser.wait_text("max-hold", BEGINNING)
    printed = single.lockctl("history", "job").stdout
    details = [row[-1] for row in rows(browser, "Recent events")]
    for words in "max-hold", "value app-1:8080":
        assert words in printed and any(words in each for each in details)
    assert "expired (max-hold)" in rows(browser, "Timeline")[-1][-1]
    assert browser.texts("[data-key=omitted]") == []


def test_the_timeline_says_how_many_holders_and_waiters_it_omits(browser, single):
    for i in range(8):
        session_on(single, f"reader-{i}").hold({"name": "job", "mode": "shared"})
    session_on(single, "writer").queue("job")
    browser.open(single.nodes[1].address, lock="job")
    browser.wait_text("The timeline omits 2 holders and 1 waiter.")
    assert len(rows(browser, "Timeline")) == 6


def test_a_page_that_was_hidden_shows_the_newest_events_at_once(browser, single):
    session = Api(single.nodes[1].address, is_checked=False).open()
    browser.open(single.nodes[1].address, lock="job")
    browser.wait_text("Recent events")
    browser.ask("void Object.defineProperty(document, 'hidden', {value: true, configurable: true})")
    for _ in range(120):  # a page of events ends at about 1 MiB
        session.post("txn", then=[["put", "job", "x" * 65536]]).ok()
    token = session.hold("job")
    browser.ask("delete document.hidden")
    browser.wait_text("Held for")
    assert token in [row[3] for row in rows(browser, "Recent events")]


def test_after_a_restore_it_shows_the_history_of_the_new_cell(browser, single):
    take_turns(single, "job", 2)
    backup = single.save_backup()
    session_on(single, "forgotten").hold("job")
    browser.open(single.nodes[1].address, lock="job")
    browser.wait_text("forgotten", BEGINNING)
    single.restore(backup)
    browser.wait_text("The lock has no holder.", BEGINNING)
    assert shown_revisions(browser) == revisions_of(single, "job")

    browser.driver.refresh()
    browser.wait_text(BEGINNING)
    assert shown_revisions(browser) == revisions_of(single, "job")
    # The restore has skipped about 2^61 revisions.
    assert sum(route.startswith("events?") for route, _ in browser.requests()) < 30


def test_the_picture_names_the_same_holder_as_the_table(browser, single):
    sessions = [session_on(single, "host-0")]
    sessions[0].hold("job")

    def pass_on(path):
        if path.startswith("/v1/why"):
            sessions[-1].close()
            sessions.append(session_on(single, f"host-{len(sessions)}"))
            sessions[-1].hold("job")

    with proxy_to(single.nodes[1], pass_on) as address:
        browser.open(address, lock="job")
        browser.wait_text("Who waits for whom")
        in_table, in_picture = browser.texts("[data-label=Holder], .picture .holder title")
        browser.driver.get("about:blank")
    assert in_table == in_picture
