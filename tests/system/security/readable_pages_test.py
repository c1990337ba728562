"""A9: pages of keys and events that can't have items are rejected, and rule changes are visible."""

import concurrent.futures
import time

import pytest

from cell import wait_for
from http_api import Api
from secured import Ca, SecuredCell, flags, holdfast, lockctl

DENIED, INVALID, OK = (403, "permissionDenied"), (400, "invalidArgument"), (200, None)
LONG_MS = 50_000
RULES = {"open/": "read", "open/closed/": "none", "open/closed/but/this": "read", "one": "read",
         "one/": "none", "deep/in/here/": "use"}


@pytest.fixture(scope="module", name="ca")
def fixture_ca(tmp_path_factory):
    return Ca(tmp_path_factory.mktemp("ca"))


@pytest.fixture(scope="module", name="app")
def fixture_app(ca):
    return ca.client("app")


@pytest.fixture(scope="module", name="cell")
def fixture_cell(ca):
    with SecuredCell(ca, args=["--election", "3s"]) as cell:
        cell.change("acl", "set", "admin", "", "admin")
        for prefix, right in RULES.items():
            cell.change("acl", "set", "app", prefix, right)
        cell.change("acl", "set", "other", "theirs/", "read")
        wait_for(lambda: cell.lockctl("acl", "enable").returncode == 0, "the rules are enabled")
        yield cell


@pytest.fixture(name="api")
def fixture_api(cell, app):
    return Api(cell.nodes[cell.follower()].address, app)


@pytest.mark.parametrize("prefix, expected", [
    *((each, OK) for each in ("open/", "open/a", "op", "open/closed", "open/closed/", "one", "d",
                              "deep/in/", "open/closed/but/this/", "open/" + "x" * 507)),
    *((each, DENIED) for each in ("theirs/", "opened", "open/closed/a", "open/closed/but/this2",
                                  "one/", "one2", "deep/out/")),
    *((each, INVALID) for each in ("/", "/open/", "open//", "open/\t", "open/" + "x" * 508,
                                   "open/" + "x" * 506 + "/"))], ids=lambda each: str(each)[:24])
def test_a_prefix_needs_a_name_that_the_caller_may_read(api, prefix, expected):
    for route in "keys", "events":
        for stale in "false", "true":
            assert api.get(route, prefix=prefix, stale=stale).code == expected, (route, stale)


def test_an_exact_name_may_be_a_prefix_because_drains_and_rules_have_those(cell, app):
    assert cell.lockctl("drain", "open/drained/", "--reason", "a test").returncode == 0
    with holdfast.connect(cell.endpoints, tls=app, timeout=30) as client:
        assert [each.name for each in client.history("open/drained/")] == ["open/drained/"]
        with pytest.raises(holdfast.PermissionDenied):
            client.history("theirs/")


def test_a_caller_without_rights_gets_a_cursor_and_its_own_events(cell, ca):
    api = Api(cell.nodes[1].address, ca.client("outsider"))
    assert api.get("keys").code == DENIED
    assert api.get("keys", prefix="/", limit=1).ok()["items"] == []
    assert api.get("keys", prefix="/a", limit=1).code == INVALID
    assert api.get("events").ok()["items"] == []


def test_the_library_and_lockctl_report_the_rejection(cell, app):
    with holdfast.connect(cell.endpoints, tls=app, timeout=30) as client:
        for prefix, error in (("theirs/", holdfast.PermissionDenied),
                              ("/open/", holdfast.InvalidArgument)):
            with pytest.raises(error):
                client.keys(prefix)
            with pytest.raises(error):
                client.watch(prefix).next(30)
    for verb in ["key", "ls"], ["watch"], ["history"]:
        done = lockctl("--endpoints", cell.endpoints, *flags(app), *verb, "theirs/")
        assert done.returncode == 77 and "app may not read theirs/" in done.stderr
    assert "leading slash" in cell.lockctl("history", "/open").stderr


def test_acl_set_names_the_missing_admin_right_although_it_lists_keys_first(cell, app):
    done = lockctl("--endpoints", cell.endpoints, *flags(app), "acl", "set", "x", "theirs/", "use")
    assert done.returncode == 77 and "app may not administer theirs/" in done.stderr


def test_every_change_of_the_rules_ends_a_poll_with_a_new_version(cell, api):
    changes = [("set", "app", "open/eu/", "none"), ("set", "app", "open/eu/", "read"),
               ("rm", "app", "open/eu/"), ("disable",), ("enable", "--force")]
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        for change in changes:
            before = api.get("keys", prefix="open/").ok()
            poll = {"prefix": "open/", "after": before["revision"], "waitMs": LONG_MS}
            waiting = pool.submit(api.get, "events", **poll)
            assert concurrent.futures.wait([waiting], 0.2).not_done
            cell.change("acl", *change)
            # The second poll begins after the change, which therefore can't wake it.
            late = pool.submit(api.get, "events", **poll)
            pages = [waiting.result(20).ok(), late.result(20).ok(),
                     api.get("keys", prefix="open/").ok()]
            (version,) = {page["rulesVersion"] for page in pages}
            assert version != before["rulesVersion"], change

    began = time.monotonic()
    api.get("events", prefix="open/", after=pages[0]["upto"], waitMs=300).ok()
    assert time.monotonic() - began > 0.25, "a poll after the last change must wait again"


def test_a_waiting_poll_fails_when_its_last_right_is_removed(cell, api):
    cell.change("acl", "set", "app", "lent/a", "read")
    cursor = api.get("keys", prefix="lent/").ok()["revision"]
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        waiting = pool.submit(api.get, "events", prefix="lent/", after=cursor, waitMs=LONG_MS)
        assert concurrent.futures.wait([waiting], 0.2).not_done
        cell.change("acl", "rm", "app", "lent/a")
        assert waiting.result(20).code == DENIED


def test_the_version_is_the_same_on_every_node_and_after_a_restart(cell, app):
    def versions():
        return {Api(node.address, app).get(route, prefix="open/", **more).ok()["rulesVersion"]
                for node in cell.nodes.values()
                for route, more in (("keys", {}), ("events", {"stale": "true"}))}

    (version,) = versions()
    cell.change("key", "put", "open/key", "no change of the rules")
    cell.wait_recorded()
    cell.restart(cell.follower(), "required")
    assert versions() == {version}
