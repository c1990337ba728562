"""Who may call each route of the HTTP API, with certificates and rules, through a follower."""

import concurrent.futures
import json

import pytest

from cell import wait_for
from http_api import ROUTES, Api, acquiring
from http_stream import Stream
from secured import Ca, SecuredCell, holdfast

CALLERS = ("nobody", "reader", "user", "other")
SESSION = "/v1/sessions/{session}"
# One letter for each of CALLERS. y: it is done, or shown. n: 403. h: there is an answer, but the
# last column is hidden in it. The session is user's, and holds a/x. `other` has user's rights.
TABLE = {
    ("POST", "/v1/sessions"): ("nnyy", {}, ""),
    ("POST", SESSION + "/renew"): ("nnyn", {}, ""),
    ("POST", "/v1/renew"): ("hhyh", {"sessions": ["SESSION"]}, "validForMs"),
    ("POST", SESSION + "/acquire"): ("nnyn", {"seq": 2, "locks": [{"name": "a/y"}]}, ""),
    ("POST", SESSION + "/release"): ("nnyn", {"seq": 2, "lock": "a/x", "token": "TOKEN"}, ""),
    ("POST", "/v1/batch"): ("hhyh", {"changes": [
        {"session": "SESSION", "acquire": {"seq": 2, "locks": [{"name": "a/y"}]}}]}, "validForMs"),
    ("POST", SESSION + "/cancel"): ("nnyn", {"seq": 2}, ""),
    ("POST", SESSION + "/txn"): ("nnyn", {"seq": 2, "then": [["put", "a/k", ""]]}, ""),
    ("DELETE", SESSION): ("nnyn", "", ""),
    ("GET", "/v1/status"): ("yyyy", "", ""),
    ("GET", "/v1/whoami"): ("yyyy", "", ""),
    ("GET", "/v1/openapi.json"): ("yyyy", "", ""),
    ("GET", "/v1/lock"): ("nyyy", "name=a/x", ""),
    ("GET", "/v1/why"): ("nyyy", "name=a/x", ""),
    ("GET", "/v1/verify"): ("nyyy", "name=a/x&token=TOKEN", ""),
    ("GET", "/v1/key"): ("nyyy", "name=a/key", ""),
    ("GET", "/v1/locks"): ("hyyy", "", "a/waited"),
    ("GET", "/v1/waits"): ("hyyy", "", "a/waited"),
    ("GET", "/v1/keys"): ("nyyy", "", "a/key"),
    ("GET", "/v1/events"): ("hyyy", "", "a/waited"),
    ("GET", "/v1/policies"): ("hyyy", "", "a/closed/"),
    ("GET", "/v1/leases"): ("hhyh", "", "a/waited"),
}


class Office:
    def __init__(self, cell, ca):
        self.cell, self.ca = cell, ca
        self.address = cell.nodes[cell.follower()].address
        self.by = {name: Api(self.address, ca.client(name)) for name in (*CALLERS[1:], "leaver")}
        self.by["nobody"] = Api(self.address, holdfast.TLS(ca.file))

    def admin(self, *args):
        done = self.cell.lockctl(*args)
        assert done.returncode == 0, done.stderr


@pytest.fixture(scope="module", name="office")
def fixture_office(tmp_path_factory):
    ca = Ca(tmp_path_factory.mktemp("ca"))
    with SecuredCell(ca, args=["--election", "3s"]) as cell:
        office = Office(cell, ca)
        office.admin("acl", "set", "admin", "", "admin")
        for name, right in ("reader", "read"), ("user", "use"), ("other", "use"):
            office.admin("acl", "set", name, "a/", right)
        office.admin("drain", "a/closed/", "--reason", "a test")
        wait_for(lambda: cell.lockctl("acl", "enable").returncode == 0, "the rules are enabled")
        holder = office.by["user"].open()
        holder.hold("a/waited")
        holder.post("txn", then=[["put", "a/key", ""]]).ok()
        office.by["user"].open().queue("a/waited")
        office.by["user"].get("key", name="a/key").ok()  # the follower has applied all of it
        yield office


def test_the_table_has_every_route():
    assert TABLE.keys() == ROUTES - {("GET", "/v1/stream")}  # which carries the others


def on_stream(api, *request):
    with Stream(api) as stream:
        return stream.call(*request)


@pytest.mark.parametrize("send", [Api.send, on_stream])
@pytest.mark.parametrize("method, path", TABLE)
def test_each_route_does_for_each_caller_what_the_table_says(office, method, path, send):
    expected, given, shows = TABLE[method, path]
    session = office.by["user"].open()
    token = session.hold("a/x")
    path = path.replace(SESSION, session.path)
    given = json.loads(json.dumps(given).replace("TOKEN", token).replace("SESSION", session.id))
    requests = [(method, path, given) if method == "POST" else (method, f"{path}?{given}")]
    if method == "GET" and path not in ("/v1/verify", "/v1/openapi.json"):
        requests.append((method, f"{path}?{given}&stale=true"))
    for request in requests:
        outcomes = {}
        for name in sorted(CALLERS, key="user".__eq__):
            assert name != "user" or session.holds() == {"a/x": token}, "a stranger had an effect"
            answer = send(office.by[name], *request)
            assert answer.status in (200, 201, 204, 403), answer
            outcomes[name] = "n" if answer.status == 403 else "hy"[shows in str(answer.body)]
        assert "".join(outcomes[name] for name in CALLERS) == expected, request
    session.close()


def test_among_many_sessions_each_has_its_own_refusal(office):
    api = office.by["user"]
    foreign, closed, own = office.by["other"].open(), api.open(), api.open()
    closed.close().ok()
    alone = [each.post("renew", via=api) for each in (foreign, closed, own)]
    assert [each.status for each in alone] == [403, 410, 200]
    assert api.renew(foreign.id, closed.id, own.id) == [each.body for each in alone]


def test_in_a_batch_each_change_has_its_own_refusal(office):
    api = office.by["user"]
    foreign, own = office.by["other"].open(), api.open()
    foreign.queue("a/waited")
    results = api.batch({"session": foreign.id,
                         "acquire": {"seq": 1, "locks": [{"name": "a/waited"}]}},
                        acquiring(api.open(), "b/forbidden"), acquiring(own, "a/waited"),
                        acquiring(api.open(), "a/batched"))
    assert [each.status for each in results] == [403, 403, 423, 200]
    for each in foreign, own:
        each.close().ok()


def test_the_leader_sees_the_callers_name_and_no_header_gives_one(office):
    forged = {"X-Forwarded-User": "admin", "Authorization": "Basic YWRtaW46", "Host": "any.test"}
    assert office.by["other"].send("GET", "/v1/whoami", None, forged).ok()["name"] == "other"
    for name in "user", "other":
        office.by[name].open().hold(f"a/{name}")
        (holder,) = office.by["reader"].get("lock", name=f"a/{name}").ok()["holders"]
        assert holder["owner"]["name"] == name


def test_plain_http_is_told_that_tls_is_required(office):
    answer = Api(office.address).get("status")
    assert answer.code == (403, "unauthenticated") and "TLS" in answer.message
    assert "Holdfast-Leader" not in answer.headers


def test_a_holder_that_lost_its_right_may_release_and_a_banned_one_nothing(office):
    for prefix in "b/", "c/":
        office.admin("acl", "set", "leaver", prefix, "use")
    session = office.by["leaver"].open()
    token = session.hold("b/x")
    office.admin("acl", "set", "leaver", "b/", "read")
    assert session.post("renew").code == (403, "permissionDenied")
    assert session.acquire("c/x").code == (403, "permissionDenied")
    assert session.post("release", lock="b/x", token=token).ok()["holds"] == []
    office.admin("acl", "set", "leaver", "", "none")
    assert session.post("renew").status == 403
    wait_for(lambda: office.by["leaver"].get("whoami").status == 403, "the follower knows the ban")


@pytest.mark.parametrize("is_batched", [False, True])
def test_the_leader_grants_nothing_to_a_holder_that_lost_its_right(office, is_batched):
    name = f"loser{is_batched:d}"
    office.admin("acl", "set", name, f"{name}/", "use")
    api = Api(office.cell.nodes[office.cell.wait_leader()].address, office.ca.client(name))
    session = api.open()
    session.hold(f"{name}/x")
    office.admin("acl", "set", name, f"{name}/x", "read")
    refused = (api.batch(acquiring(session, f"{name}/y"))[0] if is_batched
               else session.acquire(f"{name}/y"))
    assert refused.code == (403, "permissionDenied")
    assert api.open().acquire(f"{name}/y", wait=False).status == 200


@pytest.mark.parametrize("is_forwarded", [False, True])
def test_the_leader_proposes_an_acquire_before_its_renewal_is_confirmed(office, is_forwarded):
    """The acquire thus takes two round trips, or three through a follower."""
    with SecuredCell(office.ca, nodes=5, args=["--election", "30s"]) as cell:
        cell.change("acl", "set", "admin", "", "admin")
        wait_for(lambda: cell.lockctl("acl", "enable").returncode == 0, "the rules are enabled")
        leader = cell.wait_leader()
        forwarder, *followers = cell.nodes.keys() - {leader}
        session = Api(cell.nodes[forwarder if is_forwarded else leader].address, cell.admin).open()
        before = cell.value(leader, "proposal_batch_commands_sum")
        for i in followers:
            cell.pause(i)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            token = pool.submit(session.hold, "a")
            try:
                wait_for(lambda: cell.value(leader, "proposal_batch_commands_sum") > before,
                         "the acquire is proposed")
            finally:
                for i in followers:
                    cell.resume(i)
            assert {"a": token.result()} == session.holds()


def test_a_successor_frees_the_lock_of_a_banned_certificate_but_gets_no_more_time(office):
    office.admin("acl", "set", "mover", "d/", "use")
    old = Api(office.address, office.ca.client("mover"))
    session = old.open()
    release = {"seq": 2, "lock": "d/x", "token": session.hold("d/x")}
    office.admin("acl", "set", old.get("whoami").ok()["certificate"], "", "none")
    new = Api(office.address, office.ca.client("mover"))
    assert new.send("POST", f"/v1/sessions/{session.id}/release", release).status == 403
    assert new.get("lock", name="d/x").ok()["holders"] == []
    assert new.send("POST", f"/v1/sessions/{session.id}/renew", {}).status == 403


@pytest.mark.needs("faketime")
def test_a_connection_ends_before_its_certificate_does(office):
    for seconds, expected in (3600, None), (29, "close"):
        answer = Api(office.address, office.ca.short_lived("reader", seconds)).get("whoami")
        assert (answer.status, answer.headers["Connection"]) == (200, expected)


@pytest.mark.parametrize("curve", ["secp384r1", "secp521r1"])
def test_a_client_may_offer_only_a_large_curve(office, curve):
    api = Api(office.address, holdfast.TLS(office.ca.file))
    api.context.set_ecdh_curve(curve)
    assert api.get("whoami").status == 200
