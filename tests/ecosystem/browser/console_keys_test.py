"""Keys in the console: the search, a key's page, its value, and access rules."""

import base64
import subprocess

from cell_fixtures import cell_fixture
from console_page import (MARKUP, NEEDS_CHROMIUM, browser_fixtures, check_position_is_kept, click,
                          names, rows, search, session_on, too_wide, wait_names)
from http_api import Api
from secured import Ca, SecuredCell, flags
from shell import Shell

pytestmark = NEEDS_CHROMIUM
chromium, browser = browser_fixtures()
single = cell_fixture(nodes=1)

SECRET = "hunter2"


def put(session, values, *lease):
    changes = [["put", key, value, *lease] for key, value in values.items()]
    for at in range(0, len(changes), 100):
        session.post("txn", then=changes[at:at + 100]).ok()


def has_fetched(browser, cell, value):
    """Whether a response to one of the page's requests, if it is sent again, has this value."""
    api = Api(cell.nodes[1].address)
    return any(value in str(api.send("GET", f"/v1/{route}").body)
               for route in {route for route, _ in browser.requests()})


def test_the_search_leads_to_a_key_and_its_value_is_fetched_on_request(browser, single):
    owner = {"host": "app-1", "pid": 7, "program": "encoder"}
    session = Api(single.nodes[1].address).open(owner=owner)
    put(session, {"workers/a": SECRET, "workers/b": SECRET}, session.lease)
    put(session, {"config/workers/count": SECRET})
    browser.open(single.nodes[1].address)
    browser.wait_text("Recent events")
    assert not [route for route, _ in browser.requests() if route.startswith("key")]
    search(browser, "workers/\n")
    wait_names(browser, ["workers/a", "workers/b"], "Keys")
    assert "No name or holder" not in browser.wait_text("Loaded 2 keys")
    assert browser.texts("h2")[:3] == ["Nodes", "Keys", "Held locks"]
    assert not has_fetched(browser, single, SECRET)

    browser.driver.find_element("link text", "workers/a").click()
    browser.wait_text("Key workers/a", "History")
    assert browser.driver.current_url.endswith("/?key=workers%2Fa")
    revision = Api(single.nodes[1].address).get("key", name="workers/a").ok()["revision"]
    assert rows(browser, "Key workers/a") == [
        [revision, "1", revision], [session.lease, "app-1:7", "encoder", "", "10m"]]
    assert not has_fetched(browser, single, SECRET)
    click(browser, "Show value")
    browser.wait_text(SECRET, f"7 bytes of text, as of revision {revision}.")
    browser.check_readable()

    put(session, {"workers/a": "rotated"}, session.lease)
    assert "rotated" not in browser.wait_text("The key has changed since.")
    click(browser, "Show new value")
    browser.wait_text("rotated")
    click(browser, "Hide value")
    assert "rotated" not in browser.driver.page_source
    assert sum(route.startswith("key?") for route, _ in browser.requests()) == 2

    session.close()
    browser.wait_text("The key doesn't exist.", "delete")
    assert [row[1] for row in rows(browser, "History")] == ["delete", "put", "put"]
    assert browser.errors() == []


def test_a_key_and_a_lock_of_one_name_have_their_own_pages(browser, single):
    session = session_on(single, "holder")
    token = session.hold("ledger")
    session.post("txn", compare=[["holds", "ledger", "==", token]],
                 then=[["put", "ledger", SECRET]]).ok()
    browser.open(single.nodes[1].address, filter="ledger")
    wait_names(browser, ["ledger"], "Keys")
    assert names(browser) == ["ledger"]
    browser.open(single.nodes[1].address, lock="ledger")
    browser.wait_text("put")
    assert not has_fetched(browser, single, SECRET)
    browser.open(single.nodes[1].address, key="ledger")
    browser.wait_text("The key is permanent")
    ((_, kind, _, *rest),) = rows(browser, "History")
    assert (kind, rest) == ("put", ["unknown", "", token, "created"])
    browser.open(single.nodes[1].address, key="ledg")
    browser.wait_text("The key doesn't exist.")


def test_any_value_stays_text_in_a_small_box(browser, single):
    binary = {"base64": base64.b64encode(bytes(range(255, -1, -1)) * 256).decode()}
    cases = {"markup": (MARKUP + "\n\x1b\u202e", MARKUP + "\n" + r"\x1b\u202e"),
             "long": ("x" * 65536, "x" * 65536), "lines": ("\n" * 65536, "\n" * 65536),
             "binary": (binary, f"fff0  {bytes(range(15, -1, -1)).hex(' ')}  " + "." * 16)}
    put(session_on(single, "writer"), {key: value for key, (value, _) in cases.items()})
    browser.show_as(width=360)
    for key, (_, ending) in cases.items():
        browser.open(single.nodes[1].address, key=key)
        browser.wait_text("Show value")
        click(browser, "Show value")
        browser.wait_text("as of revision")
        assert browser.texts(".value")[0].endswith(ending), key
        assert browser.ask("document.documentElement.scrollHeight") < 2000
        assert browser.texts("main img") == too_wide(browser) == browser.errors() == []


def test_a_long_list_of_keys_unfolds_and_keeps_its_position(browser, single):
    keys = [f"workers/{i:04}" for i in range(1150)]
    session = session_on(single, "writer")
    put(session, dict.fromkeys(keys, ""))
    for key in keys[:20]:  # these fill the first page
        put(session, {key: "x" * 65536})
    browser.open(single.nodes[1].address)
    browser.wait_text("Held locks")
    browser.driver.find_element("link text", "All keys").click()
    wait_names(browser, keys[:100], "Keys")
    for count in 1100, 1150:
        click(browser, "Show up to 1000 more")
        wait_names(browser, keys[:count], "Keys")
    assert max(size for _, size in browser.requests()) < 200_000
    check_position_is_kept(browser, keys[1120])
    search(browser, "workers//")
    browser.wait_text("No key can begin with “workers//”.")
    assert browser.errors() == []


def test_a_caller_sees_only_the_keys_that_it_may_read_and_their_writers(browser, tmp_path):
    ca = Ca(tmp_path)
    with SecuredCell(ca) as cell, Shell(cell.endpoints) as shell:
        def console_of(user):
            relay = shell.start(*flags(ca.client(user)), "console", stdout=subprocess.PIPE)
            return relay.stdout.readline().strip()

        for change in (("key", "put", "open/config", "first"), ("key", "put", "opera", SECRET),
                       ("acl", "set", "admin", "", "admin"), ("acl", "set", "ann", "open/", "read"),
                       ("acl", "set", "bob", "open/", "use"), ("acl", "enable")):
            assert (done := cell.lockctl(*change)).returncode == 0, done.stderr
        bob = Api(cell.nodes[1].address, ca.client("bob")).open(owner={"host": "bobs-host"})
        put(bob, {"open/config": "second"}, bob.lease)

        address = console_of("ann")
        browser.open(address, filter="ope")
        wait_names(browser, ["open/config"], "Keys")
        search(browser, "opera")
        assert "failed" not in browser.wait_text("You may not read any keys that begin with")
        browser.open(address, key="open/config")
        browser.wait_text("You may not see that lease's owner.")
        assert [row[3] for row in rows(browser, "History")] == ["bob", "admin"]
        click(browser, "Show value")
        browser.wait_text("second")
        browser.open(address, key="opera")
        text = browser.wait_text("answered ann", "ann may not read opera")
        assert "Show value" not in text and "doesn't exist" not in text

        browser.open(console_of("eve"), keys="")
        browser.wait_text("answered eve", "You may not read any keys.")
        browser.wait_refresh()
        assert sum(route.startswith("keys?") for route, _ in browser.requests()) == 1
