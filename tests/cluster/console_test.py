"""The console in a real browser: what it shows of a cell that is well, stuck, broken or closed."""

import contextlib
import http.client
import subprocess
import urllib.parse

import pytest

import pages
from browser import Browser, is_installed, worker
from cell import Cell, binary, wait_for
from secured import Ca, SecuredCell, flags
from shell import Shell

pytestmark = pytest.mark.skipif(not is_installed(), reason="needs Chromium: ./dev test --all")

MARKUP = "<img src=x onerror=document.title=1>"
SHELL_WORDS = "-it's \"$(touch ran)\" `touch ran` a/../b?c#d&e+f"


@pytest.fixture(name="browser", scope="module")
def fixture_browser():
    with Browser() as browser:
        yield browser


@pytest.fixture(autouse=True)
def blank_page(browser):
    """The page of the test before asks a cell that is gone."""
    browser.driver.get("about:blank")
    browser.errors()
    browser.show_as()


@pytest.fixture(name="well", scope="module")
def fixture_well():
    with Cell() as cell:
        cell.wait_leader()
        yield cell


def test_it_leads_from_the_longest_wait_to_the_holder_and_what_that_waits_for(browser, well):
    with (worker(well, "migration", "schema") as migration,
          worker(well, "closing", "ledger", "schema") as closing,
          worker(well, "invoices", "ledger")):
        browser.open(well.nodes[1].address)
        browser.wait_text("The cell is well.", "Node 1 answered", "lockctl waits", "invoices")
        assert browser.texts("section:nth-child(3) a") == ["schema", "ledger"]
        browser.driver.find_element("link text", "ledger").send_keys("\n")
        browser.wait_text("Who waits for whom", "lockctl why ledger", "Timeline")
        boxes = browser.texts(".picture title")
        assert [boxes[1], boxes[3]] == ["ledger", "schema"]
        assert boxes[2].endswith(f":{closing.pid}") and boxes[4].endswith(f":{migration.pid}")
        assert len(browser.texts(".bars .held")) == len(browser.texts(".bars .waited")) == 1

        browser.show_as(width=360, scheme="dark")
        assert browser.ask("document.documentElement.scrollWidth") <= 360
        assert browser.ask("getComputedStyle(document.body).backgroundColor") == "rgb(16, 21, 28)"
        asked = browser.ask("performance.getEntriesByType('resource').map((each) => each.name)")
        assert {urllib.parse.urlsplit(url).netloc for url in asked} == {well.nodes[1].address}
        assert browser.errors() == []


@pytest.mark.parametrize("name", [MARKUP, SHELL_WORDS])
def test_names_stay_text_and_the_command_frees_the_lock(browser, well, name, tmp_path):
    with worker(well, MARKUP, name) as holder, worker(well, "next", name):
        browser.open(well.nodes[2].address, prefix=name[:4])
        browser.wait_text(name, MARKUP)
        browser.driver.find_element("css selector", "main a").click()
        browser.wait_text("If it is stuck", name, MARKUP)
        assert browser.texts("main img") == [] and browser.errors() == []
        (force,) = [line for line in browser.texts(".command") if "release-force" in line]
        subprocess.run(force, shell=True, cwd=tmp_path, check=True,
                       env=pages.environment(HOLDFAST_ENDPOINTS=well.endpoints))
        assert f'"pid":{holder.pid},' not in well.lockctl("-o", "json", "show", "--", name).stdout
        assert list(tmp_path.iterdir()) == []
        browser.wait_text("forced")


def test_of_100_000_locks_it_fetches_a_hundred_and_finds_an_old_hold(browser, cell):
    cell.wait_leader()
    assert cell.lockctl("run", "long-ago", "--", "true").returncode == 0
    subprocess.run([binary("tests/bench/fill_leases"), cell.endpoints, "100", "1000"], check=True)
    with worker(cell, "holder", "wanted"), worker(cell, "waiter", "wanted"):
        for query, words in (({}, "wanted"), ({"prefix": ""}, "These are the first 100.")):
            browser.open(cell.nodes[1].address, **query)
            browser.wait_text(words)
            sizes = browser.ask(
                "performance.getEntriesByType('resource').map((each) => each.decodedBodySize)")
            assert len(browser.texts("tbody tr")) <= 100 and max(sizes) < 300_000
        browser.open(cell.nodes[1].address, lock="long-ago")
        browser.wait_text("The lock has no holder.", "released")
        assert browser.errors() == []


def test_it_names_a_node_that_is_gone_and_works_without_a_leader(browser, cell):
    leader = cell.wait_leader()
    gone, left = (i for i in cell.nodes if i != leader)
    with worker(cell, "holder", "ledger"), worker(cell, "waiter", "ledger"):
        cell.wait_caught_up()
        cell.kill(gone)
        browser.open(cell.nodes[left].address)
        browser.wait_text("needs attention", f"Node {gone} at {cell.nodes[gone].address} does not")
        assert browser.texts("tbody td")[0].endswith(str(gone)), "the troubled node comes first"
        assert browser.errors() == []
        cell.kill(leader)
        browser.wait_text("The cell has no leader", "old, and may be out of date", "ledger")
        browser.errors()  # a read was under way when the leader died
        browser.open(cell.nodes[left].address, lock="ledger")
        browser.wait_text("The cell has no leader", "Who waits for whom", "waiter")
        assert browser.texts("main.old") and browser.errors() == []
        cell.kill(left)
        browser.wait_text("This node does not answer.", "waiter")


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
        relay = shell.start(*flags(ca.client("ann")), "console", stdout=subprocess.PIPE)
        address = relay.stdout.readline().strip()
        browser.open(address)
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
