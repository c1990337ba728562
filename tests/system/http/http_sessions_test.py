"""Sessions, changes and reads over HTTP, on a leader and through its followers."""

import concurrent.futures
import json
import re
import subprocess
import time

import pytest

from cell import ROOT, Cell, wait_for
from http_api import OPENAPI, ROUTES, Api, apis, check_schema


@pytest.fixture(scope="module", name="shared")
def fixture_shared():
    with Cell(nodes=3, args=["--election", "3s"]) as cell:
        yield cell
        assert not [node.errors() for node in cell.nodes.values() if node.errors()]


@pytest.fixture(name="api")
def fixture_api(shared):
    """A follower's."""
    return apis(shared)[1]


def printed(cell, *args):
    done = cell.lockctl("-o", "json", *args)
    assert done.returncode == 0, done.stderr
    return [json.loads(line) for line in done.stdout.splitlines()]


def steady(value):
    """Without the fields that change by themselves."""
    if isinstance(value, list):
        return [steady(each) for each in value]
    if not isinstance(value, dict):
        return value
    moving = ("ageMs", "remainingMs", "estimatedWaitMs", "text", "kind")
    return {name: None if name in moving else steady(each) for name, each in value.items()}


def test_the_first_lines_of_the_page_work(shared):
    page = (ROOT / "docs/http.md").read_text(encoding="utf-8")
    script = re.search(r"```sh\n(.*?)```", page, re.S)[1]
    apis(shared)[1].open().close()
    for node in shared.nodes.values():
        script = script.replace(f"lock{node.id}:7420", node.address)
    done = subprocess.run(["bash", "-e", "-c", script], capture_output=True, text=True, timeout=60,
                          check=True)
    assert done.stdout.endswith("held\n")


def test_every_route_is_in_openapi_json(api):
    source = (ROOT / "daemon/http/api.cc").read_text(encoding="utf-8")
    assert set(re.findall(r'\{"([A-Z]+)", "(/v1/[^"]*)"', source)) == ROUTES
    assert api.send("GET", "/v1/openapi.json").ok() == OPENAPI


def test_any_node_takes_any_request_of_a_session(shared):
    leader, one, other = apis(shared)
    session = one.open(ttlMs=100_000)
    assert session.opened["validForMs"] == 87_000
    granted = session.acquire("any/a", "any/b", via=other).ok()
    assert granted["granted"] == granted["holds"] and granted["validForMs"] == 87_000
    assert [session.repeat(via).ok() for via in (leader, one)] == [granted] * 2
    first, second = granted["granted"]
    assert session.post("release", via=leader, **first).ok()["holds"] == [second]
    assert session.repeat(other).status == 200
    assert [session.close(via).status for via in (other, leader)] == [204, 204]
    assert session.post("renew").code == (410, "leaseNotFound")
    assert not leader.get("lock", name="any/b").ok()["holders"]


def test_an_ended_session_changes_nothing(api):
    session = api.open(ttlMs=500)
    wait_for(lambda: session.lease not in [each["lease"] for each in
                                           api.get("leases").ok()["items"]], "the lease expires")
    assert session.acquire("ended").code == (410, "leaseNotFound")
    assert session.post("txn", then=[["put", "ended", "x"]]).code == (410, "leaseNotFound")
    assert api.get("key", name="ended").status == 404
    assert session.close().status == 204


def test_another_cells_session_is_unknown_though_its_numbers_are_in_use(api):
    session = api.open()
    foreign = re.sub("[0-9a-f]{16}-", "00000000000000ab-", session.path)
    assert api.send("POST", foreign + "/renew", {}).code == (410, "leaseNotFound")
    assert api.send("DELETE", foreign).code == (410, "leaseNotFound")
    assert session.holds() == {}


def test_a_waiter_keeps_its_place_between_its_requests(shared, api):
    holder, first, second = api.open(), api.open(), api.open()
    token = holder.hold("queue")
    assert first.acquire("queue", wait=False).code == (409, "wouldBlock")
    first.queue("queue")
    second.queue("queue")
    assert [first.repeat(via).status for via in apis(shared)] == [423] * 3
    waiters = api.get("lock", name="queue").ok()["waiters"]
    assert [waiter["lease"] for waiter in waiters] == [first.lease, second.lease]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(first.acquire, "queue", seq=2)  # the same, without waitMs
        holder.post("release", lock="queue", token=token).ok()
        assert int(waiting.result().ok()["granted"][0]["token"]) > int(token)
    assert second.repeat().status == 423


def test_a_wait_ends_after_a_third_of_the_ttl_and_the_node_never_renews(api):
    api.open().hold("third")
    session = api.open(ttlMs=4500)
    began = time.monotonic()
    assert session.acquire("third").code == (423, "queued")
    assert time.monotonic() - began >= 1.4
    api.wait_waiters("third", 0)
    assert session.repeat().status == 410


@pytest.mark.parametrize("seq", [1, 2])
def test_a_cancel_ends_the_wait_and_a_late_copy_takes_nothing(api, seq):
    name = f"cancel/{seq}"
    holder, session = api.open(), api.open()
    holder.hold(name)
    session.queue(name)
    assert session.post("cancel", seq=seq).ok()["holds"] == []
    holder.close()
    assert session.acquire(name, seq=1).code == (409, "cancelled")
    assert not api.get("lock", name=name).ok()["holders"]


def test_a_cancel_as_the_first_change_does_not_cancel_the_open(api):
    session = api.open()
    session.post("cancel", seq=1).ok()
    assert session.acquire("after a cancel", seq=2).ok()["holds"]


def test_a_cancel_shows_a_grant_that_came_first(api):
    holder, session = api.open(), api.open()
    holder.hold("first")
    session.queue("first")
    holder.close()
    assert [hold["lock"] for hold in session.post("cancel").ok()["holds"]] == ["first"]


def test_a_higher_seq_ends_an_earlier_wait(api):
    session = api.open()
    api.open().hold("higher/a")
    session.queue("higher/a")
    session.hold("higher/b")
    assert api.get("lock", name="higher/a").ok()["waiters"] == []


def test_a_program_that_forgets_to_count_gets_no_other_requests_answer(api):
    session = api.open()
    one, other = session.hold("count/a", seq=1), session.hold("count/b", seq=1)
    assert session.holds() == {"count/a": one, "count/b": other}
    spelled_out = {"permits": 1, "mode": "exclusive", "name": "count/a"}
    assert session.hold(spelled_out, seq=1, wait=True) == one
    assert session.hold("count/c", seq=2**32)
    assert session.close().status == 204


def test_a_repeated_grant_is_refused_when_its_hold_is_gone(shared, api):
    session = api.open()
    token = session.hold("forced")
    assert api.get("verify", name="forced", token=token).ok() == {"lock": "forced", "valid": True}
    done = shared.lockctl("release-force", "forced", "--token", token, "--reason", "a test")
    assert done.returncode == 0, done.stderr
    assert session.repeat().code == (409, "notHeld")
    assert session.holds() == {}
    assert api.get("verify", name="forced", token=token).code == (409, "notHeld")


def test_modes_semaphores_and_deadlocks(api):
    one, other = api.open(), api.open()
    for session in one, other:
        session.hold({"name": "modes", "mode": "shared"})
    numbers = [session.acquire({"name": "pool", "capacity": 3, "permits": permits}).ok()
               ["granted"][0]["permitNumbers"] for session, permits in ((one, 1), (other, 2))]
    assert numbers == [[0], [1, 2]]
    holders = api.get("lock", name="pool").ok()["holders"]
    assert [holder["permitNumbers"] for holder in holders] == numbers
    one.hold("cycle/a")
    other.hold("cycle/b")
    one.queue("cycle/b")
    assert other.acquire("cycle/a").code == (409, "deadlock")


def test_a_minimum_hold_outlasts_its_session(api):
    session = api.open(minHoldMs=600_000)
    session.hold("minimum")
    assert session.close().status == 204
    assert api.get("lock", name="minimum").ok()["holders"][0]["kept"]
    assert api.get("why", name="minimum").ok()["blockers"][0]["kept"]


def test_a_transaction_happens_once_and_keeps_its_bytes(shared, api):
    session = api.open()
    token = session.hold("txn")
    body = {"compare": [["holds", "txn", "==", int(token)]],
            "then": [["put-sequential", "txn/n", "Zoë 😀"], ["get", "txn/none"], ["delete", "txn/x"],
                     ["put", "txn/raw", {"base64": "/wAB"}, session.lease]]}
    check_schema({"seq": 1, **body},
                 OPENAPI["paths"]["/v1/sessions/{session}/txn"]["post"]["requestBody"])
    done = session.post("txn", **body).ok()
    assert done["succeeded"] and done["results"][1:3] == [None, False]
    assert session.repeat(apis(shared)[2]).ok() == done
    stored = [done["results"][0], done["results"][3]]
    assert api.get("keys", prefix="txn/").ok()["items"] == stored
    assert [key["value"] for key in stored] == ["Zoë 😀", {"base64": "/wAB"}]
    assert printed(shared, "key", "get", "txn/raw") == [api.get("key", name="txn/raw").ok()]


def test_a_final_limit_is_429(shared, api):
    printed(shared, "quota", "set", "--prefix", "limited/", "--locks", "1", "--reason", "a test")
    session = api.open()
    session.hold("limited/a")
    assert session.acquire("limited/b").code == (429, "resourceExhausted")
    assert session.post("txn", then=[["put", "k", "x" * 70_000]]).code == (429, "resourceExhausted")


def test_the_owner_is_the_peer_unless_it_is_given(api):
    opened = api.send("POST", "/v1/sessions", {"ttlMs": 600_000},
                      {"Content-Type": "application/json", "User-Agent": b"agent/\xff"}).ok()
    given = api.open(owner={"host": "web-1", "pid": 7})
    owners = {each["lease"]: each["owner"] for each in api.get("leases").ok()["items"]}
    assert owners[opened["lease"]]["host"].startswith("127.")
    assert owners[opened["lease"]]["program"] == "agent/?"
    assert (owners[given.lease]["host"], owners[given.lease]["pid"]) == ("web-1", 7)


def test_reads_have_the_fields_of_lockctl(shared, api):
    name = "same/../a b+c&ü"
    holder = api.open()
    holder.hold(name, reason="line\nend", value={"base64": "/w=="})
    api.open().queue(name)
    for route, verb in ("lock", "show"), ("why", "why"):
        assert steady([api.get(route, name=name).ok()]) == steady(printed(shared, verb, name))
    for route, verb in ("locks", "ls"), ("waits", "waits"):
        items = api.get(route, prefix="same/").ok()["items"]
        assert len(items) == 1 and steady(items) == steady(printed(shared, verb, "same/"))
    assert api.get("events", name=name).ok()["items"] == printed(shared, "history", name)
    assert [api.get("whoami").ok()] == printed(shared, "whoami")
    assert steady(api.get("leases").ok()["items"][-2]) in steady(printed(shared, "lease", "ls"))
    status = wait_for(lambda: (told := api.get("status").ok())["leader"] and told, "a leader")
    (by_lockctl,) = printed(shared, "status")
    assert status.keys() - by_lockctl.keys() == {"answeredBy"}
    assert shared.nodes[status["answeredBy"]].address == api.address
    assert (status["cell"], [node["id"] for node in status["nodes"]]) == (by_lockctl["cell"],
                                                                          [1, 2, 3])


def pages(api, route, field, **query):
    names = []
    while True:
        page = api.get(route, limit=2, **query, **({"after": names[-1]} if names else {})).ok()
        assert len(page["items"]) <= 2
        names += [item[field] for item in page["items"]]
        if not page["more"]:
            return names


def test_lists_come_in_pages_and_waits_longest_first(shared, api):
    names = [f"pages/{i}" for i in range(5)]
    holder = api.open()
    holder.acquire(*names).ok()
    holder.post("txn", then=[["put", name, ""] for name in names]).ok()
    waited = [names[3], names[0], names[4]]
    for name in waited:
        api.open().queue(name)
        printed(shared, "drain", name + "/", "--reason", "a test")
    assert pages(api, "locks", "name", prefix="pages/") == names
    assert pages(api, "keys", "key", prefix="pages/") == names
    assert pages(api, "waits", "name", prefix="pages/") == waited
    assert pages(api, "leases", "lease")[-4] == holder.lease
    assert pages(api, "policies", "prefix")[-3:] == sorted(name + "/" for name in waited)


def test_events_are_waited_for(api):
    upto = api.get("status").ok()["revision"]
    quiet = api.get("events", prefix="watched/", after=upto, waitMs=100).ok()
    assert quiet["items"] == [] and int(quiet["upto"]) >= int(upto)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(api.get, "events", prefix="watched/", after=upto, waitMs=50_000)
        token = api.open().hold("watched/a")
        (event,) = waiting.result().ok()["items"]
    assert (event["type"], event["token"]) == ("grant", token)


def test_the_unix_socket_speaks_it_too(tmp_path):
    with Cell(nodes=1, start=False) as cell:
        local = f"unix:{tmp_path}/socket"
        cell.start(args=["--listen", cell.nodes[1].address, "--listen", local])
        cell.wait_leader(timeout=60)
        assert Api(local).get("whoami").ok()["via"] == "unix"
        assert Api(local).open().hold("a")


def test_a_repeated_try_says_that_another_needs_a_higher_seq(api):
    holder, poller = api.open(), api.open()
    holder.hold("polled")
    assert poller.acquire("polled", wait=False).code == (409, "wouldBlock")
    holder.close()
    assert "needs a higher seq" in poller.repeat().message
    assert poller.acquire("polled", wait=False).status == 200


def test_a_put_under_an_ended_lease_is_410_only_for_that_session(api):
    ended, session = api.open(), api.open()
    ended.close()
    put = [["put", "attached", "", ended.lease]]
    assert session.post("txn", then=put).code == (409, "conflict")
    assert session.holds() == {}
    assert ended.post("txn", then=put).code == (410, "leaseNotFound")


def test_lists_and_events_omit_only_the_values_of_keys_on_request(api):
    session = api.open()
    session.post("txn", then=[["put", "hidden/key", {"base64": "/wAB"}]]).ok()
    session.hold({"name": "hidden/leader", "kind": "election"}, value="app-1")
    (key,) = api.get("keys", prefix="hidden/", keyValues="true").ok()["items"]
    assert key["value"] == {"base64": "/wAB"}
    assert api.get("keys", prefix="hidden/", keyValues="false").ok()["items"] == [
        {**key, "value": ""}]
    events = api.get("events", prefix="hidden/", keyValues="false").ok()["items"]
    assert [(each["type"], each["value"]) for each in events] == [("put", ""), ("grant", "app-1")]
    assert api.get("keys", keyValues="no").code == (400, "invalidArgument")


def test_events_follow_on_from_the_revision_of_a_list_of_keys(api):
    session = api.open()
    session.post("txn", then=[["put", "followed/before", ""]]).ok()
    listed = api.get("keys", prefix="followed/").ok()
    later = session.post("txn", then=[["put", "followed/after", ""]]).ok()
    events = api.get("events", prefix="followed/", after=listed["revision"], waitMs=30_000).ok()
    assert [event["revision"] for event in events["items"]] == [later["revision"]]
