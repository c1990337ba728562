"""The console in a real browser: what it shows of a cell that is well, stuck, broken or closed."""

import contextlib
import http.client
import json
import re
import subprocess
import threading
import types
import urllib.parse

import pytest

import pages
from browser import worker
from cell import ROOT, wait_for
from cell_fixtures import cell_fixture
from console_page import (BACKSPACE, FILTER, MARKUP, NEEDS_CHROMIUM, browser_fixtures, names,
                          proxy_to, rows, session_on, sort_by, too_wide, wait_names)
from http_api import Api
from secured import Ca, SecuredCell, flags
from shell import Shell
from slow_disks import FOR_EVER, cell_with_disks, set_sync_ms

pytestmark = NEEDS_CHROMIUM

SOURCE = ROOT / "daemon/http/console"
SHELL_WORDS = "-it's \"$(touch ran)\" `touch ran` a/../b?c#d&e+f"
TAB, COPY, PASTE = "\ue004", "\ue009c\ue000", "\ue009v\ue000"

chromium, browser = browser_fixtures()
well = cell_fixture(nodes=3, scope="module")
single = cell_fixture(nodes=1)


def codes(browser):
    """Of the findings on the page, without the notes."""
    return sorted(browser.texts(".health b:not(.quiet) + code"))


def run_in_shell(line, cell, folder):
    return subprocess.run(line, shell=True, cwd=folder, capture_output=True, text=True, timeout=60,
                          env=pages.environment(HOLDFAST_ENDPOINTS=cell.endpoints), check=False)


def run_every_command(browser, cell, folder):
    """Returns the verbs. Forced releases come last, so that the others still find their lock."""
    lines = sorted(set(browser.texts(".command")), key=lambda line: "release-force" in line)
    for line in lines:
        assert (done := run_in_shell(line, cell, folder)).returncode == 0, (line, done.stderr)
    return {line.split()[1] for line in lines}


def test_it_leads_from_the_longest_wait_to_the_holder_and_what_that_waits_for(browser, well):
    with (worker(well, "migration", "schema") as migration,
          worker(well, "closing", "ledger", "schema") as closing,
          worker(well, "invoices", "ledger")):
        browser.open(well.nodes[1].address)
        browser.wait_text("The cell is well.", "Node 1 answered", "lockctl waits", "invoices")
        assert browser.texts("h1") == [
            f"The cell is well. Cell {well.status()['cell']}: 1 more node may fail."]
        assert browser.texts("section:nth-child(3) a") == ["schema", "ledger"]
        browser.driver.find_element("link text", "ledger").send_keys("\n")
        browser.wait_text("Who waits for whom", "lockctl why ledger", "Timeline")
        boxes = browser.texts(".picture title")
        assert [boxes[1], boxes[3]] == ["ledger", "schema"]
        assert boxes[2].endswith(f":{closing.pid}") and boxes[4].endswith(f":{migration.pid}")
        browser.wait_text("This holder waits for schema. Look there first.")
        assert len(browser.texts(".bars .held")) == len(browser.texts(".bars .waited")) == 1

        browser.check_readable()
        browser.show_as(width=360, scheme="dark")
        assert browser.ask("document.documentElement.scrollWidth") <= 360
        assert browser.ask("getComputedStyle(document.body).backgroundColor") == "rgb(16, 21, 28)"
        asked = browser.ask("performance.getEntriesByType('resource').map((each) => each.name)")
        assert {urllib.parse.urlsplit(url).netloc for url in asked} == {well.nodes[1].address}
        assert browser.errors() == []


def test_it_follows_a_nested_job_as_why_does(browser, single):
    with worker(single, "migration", "schema") as migration, Shell(single.endpoints) as shell:
        job = shell.start("run", "ledger", "--", *shell.command("run", "schema", "--", "true"))
        shell.wait_waiters("schema", timeout=60)
        browser.open(single.nodes[1].address, lock="ledger")
        text = browser.wait_text("Who waits for whom", "If it is stuck")
        outer, outer_holder, inner, inner_holder = browser.texts(".picture title")
        assert (outer, inner) == ("ledger", "schema")
        assert outer_holder.endswith(f":{job.pid}") and inner_holder.endswith(f":{migration.pid}")
        why = shell.run("why", "ledger").stdout
        assert re.findall(r"pid (\d+).* holds ", why) == [str(job.pid), str(migration.pid)]
        assert text.index("waits for schema. Look there first.") < text.index("release-force")


def test_the_first_page_lists_held_locks_and_filters_and_sorts_them(browser, single):
    for host, lock in (("web-9", "jobs/10"), ("db-1", "billing/Ledger"), ("web-10", "jobs/9")):
        session_on(single, host).hold(lock)
    for host in "reader", MARKUP:
        session_on(single, host).hold({"name": "shared", "mode": "shared"})
    session_on(single, "waiter").queue("jobs/9")
    browser.open(single.nodes[1].address)
    assert "incomplete" not in browser.wait_text("Held locks")
    assert names(browser) == ["billing/Ledger", "jobs/9", "jobs/10", "shared"]
    _, waiters, wait, holder, age, _ = rows(browser, "Held locks")[0]
    assert (waiters, wait, holder) == ("0", "-", "db-1") and re.fullmatch(r"\d+m?s|\dm.*", age)
    for head, order in (("Held for", ["jobs/10", "billing/Ledger", "jobs/9", "shared"]),
                        ("Held for", ["shared", "jobs/9", "billing/Ledger", "jobs/10"]),
                        ("Waiters", ["jobs/9", "billing/Ledger", "jobs/10", "shared"]),
                        ("Holder", ["billing/Ledger", "shared", "jobs/10", "jobs/9"])):
        sort_by(browser, head)
        assert names(browser) == order, head
    assert browser.texts("th[aria-sort=ascending]") == ["Holder"]

    field = browser.driver.find_element(*FILTER)
    for typed, held, awaited in (("lEDG", ["billing/Ledger"], []), (".*", [], []),
                                 ("web-1", ["jobs/9"], ["jobs/9"])):
        field.clear()
        field.send_keys(typed)
        assert (names(browser), names(browser, "Locks with waiters")) == (held, awaited)
    field.clear()
    field.send_keys(MARKUP)
    assert rows(browser, "Held locks")[0][3] == f"{MARKUP} and 1 more"
    browser.wait_text(f"No key that you may see begins with “{MARKUP}”.")
    assert browser.texts("main img") == []

    browser.open(single.nodes[1].address, prefix="ledger")
    browser.wait_text("none that you may see")
    browser.driver.find_element("partial link text", "in any part of a name").click()
    browser.wait_text("All locks")
    assert names(browser, "All locks") == ["billing/Ledger"]
    browser.check_readable()
    browser.show_as(width=360)
    assert browser.ask("document.documentElement.scrollWidth") <= 360
    sort_by(browser, "Reason")  # fails if a phone hides the buttons
    assert browser.errors() == []


def test_the_filter_the_order_and_the_focus_survive_a_refresh(browser, single):
    holder = session_on(single, "holder")
    for lock in "job/a", "job/b", "other":
        holder.hold(lock)
    browser.open(single.nodes[1].address)
    browser.wait_text("Held locks")
    sort_by(browser, "Waiters")
    browser.wait_refresh()
    assert browser.ask("document.activeElement.textContent") == "Waiters"
    browser.driver.find_element(*FILTER).send_keys("jox")
    browser.wait_refresh()
    browser.driver.switch_to.active_element.send_keys(BACKSPACE + "b")
    assert names(browser) == ["job/a", "job/b"]

    browser.ask("""document.querySelector('tr[data-key="job/b"] a').focus()""")
    session_on(single, "waiter").queue("job/b")
    wait_for(lambda: names(browser) == ["job/b", "job/a"], "the focused row moves up", 60, 0.2)
    assert browser.ask("document.activeElement.textContent") == "job/b"

    browser.driver.refresh()
    browser.wait_text("Held locks")
    assert names(browser) == ["job/b", "job/a"]
    browser.driver.find_element("link text", "All locks").click()
    wait_for(lambda: names(browser, "All locks") == ["job/b", "job/a"], "the same list", 60, 0.2)
    assert browser.driver.find_element(*FILTER).get_property("value") == "job"


def test_standbys_are_shown_as_blocked_only_without_a_leader(browser, single):
    election = {"name": "scheduler", "kind": "election"}
    leader = session_on(single, "first")
    leader.hold(election)
    session_on(single, "second").queue(election)
    browser.open(single.nodes[1].address)
    browser.wait_text("Elections with standbys")
    assert names(browser, "Locks with waiters") == []
    assert rows(browser, "Elections with standbys")[0][:3] == ["scheduler", "1", "first"]
    assert rows(browser, "Held locks")[0][:4] == ["scheduler (election)", "1 standby", "-", "first"]
    browser.open(single.nodes[1].address, lock="scheduler")
    text = browser.wait_text("An election.", "Leading for", "Standbys", "on standby for", "has led")
    assert "Queue" not in text and "has waited" not in text
    assert [row[-1] for row in rows(browser, "Timeline")] == ["leading", "standby"]
    assert len(browser.texts(".bars .held")) == 1

    single.change("drain", "scheduler", "--reason", "moving")
    leader.close()
    browser.wait_text("The election has no leader.")
    browser.open(single.nodes[1].address)
    assert "Elections with standbys" not in browser.wait_text("Locks with waiters")
    assert rows(browser, "Locks with waiters")[0][:2] == ["scheduler (election)", "1"]
    assert names(browser) == [] and browser.errors() == []


def test_it_says_when_standbys_fill_the_list_of_waits(browser, single):
    elections = [{"name": f"shard/{i}", "kind": "election"} for i in range(101)]
    for some in elections[:50], elections[50:]:
        session_on(single, "leader").acquire(*some).ok()
        assert session_on(single, "standby").acquire(*some, waitMs=100).code == (423, "queued")
    browser.open(single.nodes[1].address)
    browser.wait_text("Elections with standbys")
    (text,) = browser.texts('[data-key="Locks with waiters"]')
    assert "none among those loaded" in text and "This list is incomplete." in text
    session_on(single, "holder").hold("stuck")
    session_on(single, "waiter").queue("stuck")
    browser.driver.find_element(*FILTER).send_keys("stuck")
    wait_names(browser, ["stuck"], "Locks with waiters")


@pytest.mark.parametrize("name", [MARKUP, SHELL_WORDS])
def test_names_stay_text_and_the_command_frees_the_lock(browser, well, name, tmp_path):
    with worker(well, MARKUP, name) as holder, worker(well, "next", name):
        browser.open(well.nodes[2].address, prefix=name[:4])
        browser.wait_text(name, MARKUP)
        browser.driver.find_element("css selector", "main a").click()
        browser.wait_text("If it is stuck", name, MARKUP)
        assert browser.texts("main img") == [] and browser.errors() == []
        run_every_command(browser, well, tmp_path)
        assert f'"pid":{holder.pid},' not in well.lockctl("-o", "json", "show", "--", name).stdout
        assert list(tmp_path.iterdir()) == []
        browser.wait_text("forced")


def test_invisible_characters_are_escaped_and_the_command_frees_the_lock(browser, single, tmp_path):
    name = "it's\u00a0rtl\u202egnp\U000e0041.exe"
    shown = r"it's\u00a0rtl\u202egnp\U000e0041.exe"
    owner = {"host": "web\u200b1", "reason": "one\u2028two\u2066"}
    Api(single.nodes[1].address).open(owner=owner).hold(name)
    assert shown in single.lockctl("ls").stdout
    for query in {}, {"prefix": name}, {"filter": name}, {"filter": shown}, {"lock": name}:
        browser.open(single.nodes[1].address, **query)
        browser.wait_text(shown, r"web\u200b1", r"one\u2028two\u2066")
        assert shown in browser.texts("h2 .name" if "lock" in query else "td:first-child .name")
        assert browser.ask("document.title + document.querySelector('main').textContent"
                           ).isprintable()
    assert "release-force" in run_every_command(browser, single, tmp_path)
    browser.wait_text("The lock has no holder.")


# Each name with how it is shown.
LOOK_ALIKES = {
    "aa/job": "aa/job", "aa/job ": r"aa/job\x20", " aa/job": r"\x20aa/job",
    r"aa/job\x20": r"aa/job\x5cx20", "aa/j b": "aa/j b", "aa/j  b": r"aa/j\x20\x20b",
    "aa/j\u043eb": r"aa/j\u043eb", "\u0430\u0430/job": r"\u0430\u0430/job",
    "aa/\uff4aob": r"aa/\uff4aob", "aa\u2215job": r"aa\u2215job", "aa/job\ufe0f": r"aa/job\ufe0f",
    "aa/job\u3164": r"aa/job\u3164", "caf\u00e9": "caf\u00e9", "cafe\u0301": r"cafe\u0301",
    "\uac00": "\uac00", "\u1100\u1161": r"\u1100\u1161",
    "東京server/счёт/😀": "東京server/счёт/😀"}


def test_different_names_look_different(browser, single):
    session = session_on(single, "holder")
    session.acquire(*LOOK_ALIKES).ok()
    session.post("txn", then=[["put", name, ""] for name in LOOK_ALIKES]).ok()
    for query, title in ({}, "Held locks"), ({"keys": ""}, "Keys"):
        browser.open(single.nodes[1].address, **query)
        browser.wait_text("aa/job")
        assert sorted(names(browser, title)) == sorted(LOOK_ALIKES.values())
    browser.open(single.nodes[1].address, filter=r"\x20aa")
    wait_names(browser, [r"\x20aa/job"], "Keys")
    assert names(browser) == [r"\x20aa/job"]
    session_on(single, "waiter").queue("aa/job ")
    browser.open(single.nodes[1].address, lock="aa/job ")
    browser.wait_text("Who waits for whom")
    assert set(browser.texts(".name, .picture .lock title")) == {r"aa/job\x20"}
    assert browser.driver.title.startswith(r"aa/job\x20")


def test_the_parts_of_a_name_run_from_left_to_right(browser, single):
    session_on(single, "holder").acquire("a/\u05d0", "\u05d0/a", "1\u05d0", "\u05d01").ok()
    browser.open(single.nodes[1].address)
    browser.wait_text("Held locks")
    is_leftmost = browser.ask("""[...document.querySelectorAll('[data-key="Held locks"] .name')]
        .map((name) => [name.textContent, name.querySelector("span").getBoundingClientRect().x
                                          === name.getBoundingClientRect().x])""")
    assert dict(is_leftmost) == {"a/\u05d0": False, "\u05d0/a": True, "1\u05d0": False,
                                 "\u05d01": True}


def test_a_command_is_reached_and_copied_with_the_keyboard(browser, single):
    session_on(single, "holder").hold("ledger")
    browser.open(single.nodes[1].address, lock="ledger")
    browser.wait_text("If it is stuck")
    (force,) = browser.texts(".offer .command")
    for _ in range(30):
        browser.driver.switch_to.active_element.send_keys(TAB)
        if browser.ask("document.activeElement.textContent") == force:
            break
    browser.wait_refresh()
    browser.driver.switch_to.active_element.send_keys(COPY)
    browser.driver.find_element(*FILTER).send_keys(PASTE)
    assert browser.driver.find_element(*FILTER).get_property("value") == force


@pytest.mark.parametrize("width", [1100, 360])
def test_long_cjk_names_fit_their_boxes(browser, single, width):
    name = "請求書/" + "月末締め処理" * 25
    session_on(single, "東京第一データセンター" * 5).hold(name)
    session_on(single, "🚀" * 40).queue(name)
    browser.show_as(width=width)
    browser.open(single.nodes[1].address, lock=name)
    browser.wait_text("Who waits for whom")
    assert browser.ask("""[...document.querySelectorAll(".picture text")].filter((line) => (
        line.getBBox().width > line.parentNode.querySelector("rect").getBBox().width - 10))
        .map((line) => line.textContent)""") == []
    assert browser.ask("document.documentElement.scrollWidth") <= width


def test_an_election_without_standbys_shows_its_value(browser, single):
    session_on(single, "first").hold({"name": "scheduler", "kind": "election"}, value="app-1:8080")
    for query in {}, {"prefix": ""}, {"lock": "scheduler"}:
        browser.open(single.nodes[1].address, **query)
        browser.wait_text("scheduler")
        assert "app-1:8080" in "".join(browser.texts('section:not([data-key="Recent events"])'))


def test_a_long_election_value_is_cut(browser, single):
    election = {"name": "scheduler", "kind": "election"}
    Api(single.nodes[1].address).open().hold(election, value="v\n" * 30_000)
    session_on(single, "second").queue(election)
    for query in {}, {"lock": "scheduler"}:
        browser.open(single.nodes[1].address, **query)
        browser.wait_text(r"v\x0av\x0a…")
        assert browser.ask("document.documentElement.scrollHeight") < 2500


def test_every_command_on_every_page_runs(browser, cell, tmp_path):
    cell.wait_leader()
    for change in (("acquire", "gpus", "--capacity", "4", "--permits", "2", "--ttl", "1h"),
                   ("semaphore", "set", "gpus", "--capacity", "6", "--reason", "two more"),
                   ("key", "put", "--", "-config", "fast"),
                   ("drain", "old/", "--reason", "moving"),
                   ("quota", "set", "--prefix", "ci/", "--locks", "9", "--reason", "shared")):
        assert (done := cell.lockctl(*change)).returncode == 0, done.stderr
    verbs = set()
    for query, words in (({}, "two more"), ({"prefix": ""}, "gpus (capacity 6)"),
                         ({"prefix": "-g"}, "none that you may see"),
                         ({"keys": ""}, "Loaded 1 key,"), ({"filter": "-c"}, "-config"),
                         ({"key": "-config"}, "The key is permanent"),
                         ({"lock": "gpus"}, "A semaphore with a capacity of 6.")):
        browser.open(cell.nodes[1].address, **query)
        browser.wait_text(words)
        verbs |= run_every_command(browser, cell, tmp_path)
    source = "".join(file.read_text("utf-8") for file in SOURCE.glob("*.js"))
    assert verbs == set(re.findall(r'(?:"lockctl |lockctl\(")([\w-]+)', source))


def test_the_remedy_names_its_holder_and_spares_the_successor(browser, well, tmp_path):
    def offered():
        return [line for line in browser.texts(".command") if "release-force" in line]

    with worker(well, "hangs", "books") as stuck, worker(well, "healthy", "books") as successor:
        browser.open(well.nodes[1].address, lock="books")
        browser.wait_text("If it is stuck", "Queue")
        (force,) = offered()
        assert force.endswith(f":{stuck.pid}'")
        browser.driver.find_element("css selector", ".offer .command").click()
        (holder,) = json.loads(well.lockctl("-o", "json", "show", "books").stdout)["holders"]
        well.change("lease", "close", holder["lease"], "--reason", MARKUP)
        assert "Queue" not in browser.wait_text("This hold has ended.", "has a new holder")
        assert offered() == [force] == [browser.ask("getSelection().toString()")]
        assert run_in_shell(force, well, tmp_path).returncode == 1
        assert f'"pid":{successor.pid},' in well.lockctl("-o", "json", "show", "books").stdout

        browser.driver.find_element("link text", "Load the page again").click()
        wait_for(lambda: "".join(offered()).endswith(f":{successor.pid}'"), "the next command")
        browser.wait_text(f"released: {MARKUP}")
        assert browser.texts("main img") == []


def test_events_have_their_date_and_their_note(browser, well):
    lease = json.loads(well.lockctl("-o", "json", "lease", "open").stdout)["lease"]
    well.change("lease", "close", lease, "--reason", "exit 3")
    browser.open(well.nodes[1].address)
    assert re.search(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\slease-close\s.*exit 3",
                     browser.wait_text("exit 3"), re.DOTALL)


@pytest.mark.needs("namespaces")
def test_a_phone_shows_the_whole_chain_behind_a_long_queue(browser, well):
    domain = ".billing.production.eu-west-1.compute.internal"
    with (worker(well, "migration", "tables", host="migration" + domain),
          worker(well, "closing", "accounts", "tables", host="closing" + domain),
          Shell(well.endpoints) as shell):
        for _ in range(21):
            shell.start("run", "accounts", "--", "true")
        browser.show_as(width=360)
        browser.open(well.nodes[1].address, lock="accounts")
        browser.wait_text("20 more")
        drawn = "".join(browser.texts(".picture text"))
        assert re.search(f"accounts.*closing{domain}.*tables.*migration{domain}", drawn)
        assert too_wide(browser) == []
        assert browser.ask("document.querySelector('.picture text').getBoundingClientRect().height"
                           ) >= 12, "the picture is not shrunk"


@pytest.mark.parametrize("status, body", [
    (503, b"<html>No server is available.</html>"), (502, b""), (200, b"<html>Sign in</html>"),
    (504, b'{"message": "timed out"}')])
def test_it_shows_the_status_of_a_proxys_own_response(browser, well, status, body):
    outage = threading.Event()
    with proxy_to(well.nodes[1], lambda _: outage.is_set() and (status, body)) as address:
        browser.open(address)
        browser.wait_text("The cell is well.")
        outage.set()
        browser.wait_text(f"responded with HTTP {status}", "Open a node directly.")
        outage.clear()
        browser.wait_text("The cell is well.")


def test_the_tables_stay_marked_as_old_while_lock_queries_time_out(browser, single):
    session_on(single, "holder").hold("before")
    responds = threading.Event()

    def hold_back(path):
        if path.startswith("/v1/waits"):
            responds.wait(120)

    with proxy_to(single.nodes[1], hold_back) as address:
        browser.open(address)
        assert "Its data is" not in browser.wait_text("didn't respond to lock queries", "Nodes")
        responds.set()
        wait_names(browser, ["before"])
        responds.clear()
        text = browser.wait_text("The cell is well.", "didn't respond to lock queries")
        assert names(browser) == ["before"] and browser.texts("main.old")
        minutes, seconds = re.search(r"Its data is (?:(\d+)m)?(\d*)s? old", text).groups()
        assert minutes or int(seconds) >= 8

        session_on(single, "holder").hold("later")
        responds.set()
        wait_names(browser, ["before", "later"])
        assert not browser.texts("main.old") and "lock queries" not in browser.texts("main")[0]


def test_the_tables_of_another_cell_are_not_kept(browser, single, well):
    session_on(single, "holder").hold("before")
    target, responds = types.SimpleNamespace(address=single.nodes[1].address), threading.Event()

    def hold_back(path):
        if path.startswith("/v1/status") and not responds.is_set():
            target.address = well.nodes[1].address
        if path.startswith("/v1/waits") and target.address == well.nodes[1].address:
            responds.wait(120)

    responds.set()
    with proxy_to(target, hold_back) as address:
        browser.open(address)
        wait_names(browser, ["before"])
        responds.clear()
        browser.wait_text(f"Cell {well.status()['cell']}", "didn't respond to lock queries")
        assert names(browser) == []
        responds.set()


def test_it_shows_an_elections_value_and_each_holders_ttl(browser, single):
    api = Api(single.nodes[1].address)
    election = {"name": "scheduler", "kind": "election"}
    api.open(ttlMs=90_000).hold(election, value=MARKUP)
    session_on(single, "second").queue(election)
    for minutes in range(11, 18):
        api.open(ttlMs=minutes * 60_000).hold({"name": "readers", "mode": "shared"})
    browser.open(single.nodes[1].address)
    browser.wait_text("Elections with standbys")
    assert rows(browser, "Elections with standbys")[0][-1] == MARKUP
    browser.open(single.nodes[1].address, lock="scheduler")
    browser.wait_text(f"The leader's value: {MARKUP}")
    assert browser.texts("td[data-label=TTL]") == ["1m30s"] and browser.texts("main img") == []

    browser.open(single.nodes[1].address, lock="readers")
    browser.wait_text("17m")
    assert browser.texts("td[data-label=TTL]") == [f"{minutes}m" for minutes in range(11, 18)]
    browser.wait_refresh()
    assert sum(route.startswith("leases?") for route, _ in browser.requests()) == 7


def test_it_names_a_node_that_is_gone_and_works_without_a_leader(browser, cell):
    leader = cell.wait_leader()
    gone, left = (i for i in cell.nodes if i != leader)
    with worker(cell, "holder", "ledger"), worker(cell, "waiter", "ledger"):
        cell.wait_caught_up()
        cell.kill(gone)
        browser.open(cell.nodes[left].address)
        browser.wait_text("needs attention", "no more nodes may fail", "node_unreachable",
                          f"Node {gone} ", "lockctl member replace")
        assert browser.texts("tbody td")[0].endswith(str(gone)), "the troubled node comes first"
        assert browser.errors() == []
        cell.kill(leader)
        text = browser.wait_text("No majority answers", "old, and may be out of date", "ledger")
        assert "Start the node, or" in text and "lockctl member" not in text
        assert codes(browser) == ["no_leader", "node_unreachable", "node_unreachable"]
        assert browser.texts("td:has(.bad, .warn)") == [f"● {i}" for i in sorted((gone, leader))]
        browser.errors()  # a read was under way when the leader died
        browser.open(cell.nodes[left].address, lock="ledger")
        browser.wait_text("No majority answers", "Who waits for whom", "waiter")
        assert browser.texts("main.old") and browser.errors() == []
        browser.check_readable()
        cell.kill(left)
        browser.wait_text("This node does not answer.", "waiter")


def test_it_displays_the_findings_of_hung_disks(browser, tmp_path):
    with cell_with_disks(3) as (cell, shell, leader):
        followers = [i for i in cell.nodes if i != leader]
        set_sync_ms(cell, followers, FOR_EVER)
        shell.start("--timeout", "60s", "key", "put", "written", "now")
        browser.open(cell.nodes[leader].address)
        wait_for(lambda: codes(browser) == ["disk_stalled", "disk_stalled", "no_commits"],
                 lambda: browser.texts(".health"), 60, 0.2)
        assert "grants no locks" in browser.texts("h1")[0]
        assert browser.texts("td:has(.bad)") == [f"● {i}" for i in followers]
        browser.check_readable()
        set_sync_ms(cell, followers, 0)
        run_every_command(browser, cell, tmp_path)


def test_nodes_that_are_open_in_the_same_way_share_an_item(browser, well):
    status = json.loads(well.lockctl("-o", "json", "status").stdout)
    status["findings"] = [
        {"code": "open_cell", "severity": "note", "node": i, "message": f"node {i} {how}",
         "advice": ""} for i, how in enumerate(["has no TLS", "has no rules", "has no TLS"], 1)]
    view = {"status": status, "identity": {"name": "*"}, "seenAt": 0, "staleMs": None}
    browser.open(well.nodes[1].address)
    shown = browser.ask(f"""import(new URL("health.js", document.scripts[0].src))
        .then((module) => module.health({json.dumps(view)}).querySelector("ul").textContent)""")
    assert shown.split("note open_cell ") == [
        "", "Each of the nodes 1, 3 has no TLS.", "Node 2 has no rules."]


def status_of(url, method, path):
    with contextlib.closing(http.client.HTTPConnection(url.netloc, timeout=30)) as connection:
        connection.request(method, path)
        return connection.getresponse().status


def test_lockctl_serves_a_closed_cell_with_its_users_rights(browser, tmp_path):
    ca = Ca(tmp_path)
    with SecuredCell(ca) as cell, Shell(cell.endpoints) as shell:
        for change in (("acquire", "open/door", "--ttl", "1h"),
                       ("acquire", "secret/safe", "--ttl", "1h"),
                       ("acl", "set", "admin", "", "admin"), ("acl", "set", "ann", "open/", "read"),
                       ("acl", "enable")):
            assert (done := cell.lockctl(*change)).returncode == 0, done.stderr
        admin = Api(cell.nodes[1].address, cell.admin).open()
        for _ in range(30):  # more events than a page goes back through in one poll
            admin.post("txn", then=[["put", f"secret/{i}", ""] for i in range(128)]).ok()
        for node in cell.nodes:  # hidden events use up only the pages that come from the disk
            cell.stop(node)
        cell.start()
        cell.wait_leader()
        relay = shell.start(*flags(ca.client("ann")), "console", stdout=subprocess.PIPE)
        address = relay.stdout.readline().strip()
        browser.open(address)
        browser.wait_text("Recent events")
        assert "There are none" not in browser.texts("section")[-1]
        assert "secret" not in browser.wait_text("The cell is well.", "answered ann", "open/door")
        browser.open(address, prefix="secret/")
        browser.wait_text("none that you may see")
        assert browser.errors() == []

        url = urllib.parse.urlsplit(address)
        assert url.hostname == "127.0.0.1"
        assert status_of(url, "GET", "/v1/status") == 404
        assert status_of(url, "POST", url.path + "v1/sessions") == 404
        cell.kill(1)
        wait_for(lambda: status_of(url, "GET", url.path + "v1/whoami") == 200, "another node")
