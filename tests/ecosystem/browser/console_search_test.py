"""The console's search for locks: what it finds, how current that is, and what it costs."""

import subprocess
import threading

from browser import worker
from cell import binary, wait_for
from cell_fixtures import cell_fixture
from console_page import (BACKSPACE, FILTER, NEEDS_CHROMIUM, browser_fixtures,
                          check_cost_of_refreshes, check_position_is_kept, click, hold_many, names,
                          proxy_to, rows, search, session_on, sort_by, wait_names)
from http_api import Api

pytestmark = NEEDS_CHROMIUM
chromium, browser = browser_fixtures()
single = cell_fixture(nodes=1)

SELECT_ALL = "\ue009a\ue000"
# More than a page polls, so that a search needs its own copy of the later names.
MANY = [f"accounts/{i}" for i in range(150)]


def pages_loaded(browser):
    """The number of requests with which the page has loaded or searched all locks."""
    return sum(route.startswith("locks?") and route.endswith("limit=1000")
               for route, _ in browser.requests())


def test_a_search_or_a_sort_loads_all_locks_and_does_not_poll_them(browser, single):
    session_on(single, "old-host").hold("zz/oldest")
    hold_many(single, "crowd", [f"accounts/{i}" for i in range(2000)])
    hold_many(single, "web-7", [f"accounts/{i}/x" for i in range(0, 2000, 8)])
    session_on(single, "reporter").hold("reports/nightly")
    browser.open(single.nodes[1].address)
    browser.wait_text("The cell has 2252 locks.", "Only the first 100 locks")
    assert len(browser.texts("input")) == 1 and pages_loaded(browser) == 0

    search(browser, "reports/nightly\n")
    wait_names(browser, ["reports/nightly"])
    assert "incomplete" not in browser.wait_text("Loaded 2252 locks")
    search(browser, "WEB-7")
    browser.wait_text("These are the first 20 of 250.")
    search(browser, "/")
    browser.driver.find_element("css selector", "[data-toggle]").click()
    browser.wait_text("These are the first 1020 of 2252.")
    sort_by(browser, "Held for")
    assert names(browser)[0] == "zz/oldest"

    search(browser, "reports/")
    browser.wait_text("Loaded 2252 locks")
    browser.wait_refresh()
    session_on(single, "late").hold("reports/weekly")
    before = len(browser.requests())
    browser.wait_refresh()
    assert names(browser) == ["reports/nightly"]
    assert not [route for route, _ in browser.requests()[before:]
                if route.startswith("keys?") or route.endswith("limit=1000")]
    loaded = pages_loaded(browser)
    click(browser, "Refresh")
    wait_names(browser, ["reports/nightly", "reports/weekly"])
    assert pages_loaded(browser) == loaded + 3
    browser.check_readable()

    session_on(single, "later").hold("reports/yearly")
    browser.ask("((now) => { Date.now = () => now() + 3600e3; })(Date.now)")
    browser.driver.find_element(*FILTER).send_keys("y")  # an hour later
    wait_names(browser, ["reports/yearly"])

    browser.open(single.nodes[1].address, prefix="accounts/", sort="-name")
    browser.wait_text("Loaded 2250 locks")
    assert names(browser, "Locks that begin with accounts/")[0] == "accounts/1999"
    browser.open(single.nodes[1].address, lock="zz/oldest")
    search(browser, "nightly\n")
    wait_names(browser, ["reports/nightly"], "All locks")
    assert browser.errors() == []


def test_of_100_000_locks_it_fetches_a_bounded_number_and_finds_an_old_hold(browser, cell):
    cell.wait_leader()
    assert cell.lockctl("run", "long-ago", "--", "true").returncode == 0
    subprocess.run([binary("tests/bench/fill_leases"), cell.endpoints, "100", "1000"], check=True)
    with worker(cell, "holder", "wanted"), worker(cell, "waiter", "wanted"):
        for query, title, loaded, shown, routes in (
                ({}, "Held locks", 100, 20, ["status", "whoami", "waits", "locks", "policies"]),
                ({"prefix": ""}, "All locks", 500, 100, ["status", "whoami", "locks"])):
            browser.open(cell.nodes[1].address, **query)
            browser.wait_text(f"These are the first {shown} of {loaded}.",
                              f"This list is incomplete. Only the first {loaded} locks")
            assert len(names(browser, title)) == shown
            assert max(size for _, size in browser.requests()) < 300_000
            browser.driver.find_element("css selector", "[data-toggle]").click()
            assert len(names(browser, title)) == loaded
            browser.wait_refresh()
            check_cost_of_refreshes(browser, routes, most_bytes=600 * loaded)
        browser.open(cell.nodes[1].address, prefix="", filter="wanted")
        browser.wait_text("This list is incomplete. Only the first 50000 locks by name are loaded, "
                          "and those that begin with “wanted”.")
        assert names(browser, "All locks") == ["wanted"] and pages_loaded(browser) == 50 + 1
        search(browser, "anted")
        browser.wait_text("No name or holder among those loaded contains “anted”.")
        browser.open(cell.nodes[1].address, lock="long-ago")
        browser.wait_text("The lock has no holder.", "released")
        assert browser.errors() == []


def test_it_shows_the_progress_of_loading_and_a_failure(browser, single):
    hold_many(single, "crowd", [f"accounts/{i}" for i in range(1100)])
    is_failing, may_respond = threading.Event(), threading.Event()

    def fail_second_page(path):
        if "after=accounts" in path and is_failing.is_set():
            may_respond.wait(60)
            return 502, b""
        return None

    is_failing.set()
    with proxy_to(single.nodes[1], fail_second_page) as address:
        browser.open(address, filter="accounts/999")
        browser.wait_text("Loading the locks: 1000 of 1100", "among those loaded")
        may_respond.set()
        browser.wait_text("This list is incomplete. Loading failed:", "HTTP 502")
        is_failing.clear()
        wait_names(browser, ["accounts/999"])


def test_a_search_loads_the_present_state_when_it_begins_and_on_enter(browser, single):
    hold_many(single, "crowd", MANY)
    holder = session_on(single, "holder")
    browser.open(single.nodes[1].address)
    browser.wait_text("Held locks")
    search(browser, "zz")
    browser.wait_text("Loaded 150 locks", "No name or holder contains “zz”.")
    field = browser.driver.find_element(*FILTER)
    found = []
    for keys in "\n", 2 * BACKSPACE + "zz", SELECT_ALL + "/z":
        found.append(f"zz/z{len(found)}")
        holder.hold(found[-1])
        field.send_keys(keys)
        wait_names(browser, found)


def test_a_page_names_one_holder_for_a_lock_that_passes_on(browser, single):
    def holders():
        return browser.texts('tr[data-key="zz/job"] [data-label=Holder]')

    hold_many(single, "crowd", MANY)
    first, second, third = (session_on(single, host) for host in ("first", "second", "third"))
    first.hold("zz/job")
    second.queue("zz/job")
    third.queue("zz/job")
    browser.open(single.nodes[1].address, filter="zz/job")
    browser.wait_text("Loaded 151 locks")
    assert holders() == ["first", "first"]
    first.close()
    wait_for(lambda: holders()[0] == "second", holders, 60, 0.2)
    assert holders() == ["second", "second"]
    third.close()
    wait_for(lambda: len(holders()) == 1, holders, 60, 0.2)
    assert holders() == ["second"] and pages_loaded(browser) == 1


def test_a_search_that_failed_in_an_outage_retries_by_itself(browser, single):
    hold_many(single, "crowd", [*MANY, "zz/job"])
    session_on(single, "writer").post("txn", then=[["put", "zz/key", ""]]).ok()
    outage = threading.Event()
    with proxy_to(single.nodes[1], lambda _: outage.is_set() and (503, b"")) as address:
        browser.open(address)
        browser.wait_text("Held locks")
        outage.set()
        search(browser, "zz/")
        assert "No name or holder" not in browser.wait_text("Loading failed:", "Retrying")
        outage.clear()
        wait_names(browser, ["zz/job"])
        wait_names(browser, ["zz/key"], "Keys")
        assert "Loading failed" not in browser.wait_text("Loaded 151 locks")


def test_a_search_finds_a_reason_and_a_program_and_begins_with_its_results(browser, single):
    api = Api(single.nodes[1].address)
    api.open(owner={"host": "a", "reason": "Month's end"}).hold("ledger")
    api.open(owner={"host": "b", "program": "pg_dump"}).hold("backup")
    session_on(single, "c").queue("ledger")
    browser.open(single.nodes[1].address, filter="month")
    browser.wait_text("No key that you may see begins with “month”.")
    assert names(browser) == names(browser, "Locks with waiters") == ["ledger"]
    search(browser, "DUMP")
    assert "No name or holder" not in browser.wait_text("begins with “DUMP”.")
    assert browser.texts("h2")[:3] == ["Nodes", "Held locks", "Keys"]
    assert [(row[0], row[3]) for row in rows(browser, "Held locks")] == [
        ("backup", "bprogram pg_dump")]
    search(browser, "absent")
    assert browser.wait_text("No name or holder contains “absent”.").count("No name or") == 1


def test_back_and_reload_keep_an_unfolded_list_and_the_position_in_it(browser, single):
    hold_many(single, "crowd", [f"accounts/{i}" for i in range(600)])
    browser.open(single.nodes[1].address, filter="accounts")
    browser.wait_text("These are the first 20 of 600.")
    click(browser, "Show 580 more")
    hold_many(single, "late", [f"accounts/1/{i}" for i in range(30)])  # these move the row down
    check_position_is_kept(browser, "accounts/400")
    assert len(names(browser)) == 630
