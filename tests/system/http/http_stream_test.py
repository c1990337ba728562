"""GET /v1/stream: the upgrade, the messages, the node's state, and the limits."""

import asyncio
import json
import socket
import time

import pytest
import websockets

from cell import Cell, wait_for
from cell_fixtures import cell_fixture
from http_api import Api, apis
from http_stream import BINARY, Closed, Rejected, Stream, frame
from secured import Ca, SecuredCell, holdfast

cell = cell_fixture(scope="module", args=["--election", "3s"])


@pytest.fixture(name="api", params=["leader", "follower"])
def fixture_api(cell, request):
    return apis(cell)[request.param == "follower"]


@pytest.fixture(name="stream")
def fixture_stream(api):
    with Stream(api, {"User-Agent": "tester"}) as stream:
        yield stream


def rejection(api, headers=None):
    with pytest.raises(Rejected) as rejected:
        Stream(api, headers)
    return rejected.value.args[0]


def test_an_outside_implementation_can_send_fragments_pings_and_a_close(cell):
    async def converse():
        async with websockets.connect(f"ws://{apis(cell)[0].address}/v1/stream") as stream:
            assert (await stream.recv()).startswith(b"0 200\n")
            await (await stream.ping(b"hello"))
            await stream.send([b"7 GET /v1/", b"", b"openapi.json\n"])
            line, _, body = (await stream.recv()).partition(b"\n")
            assert line == b"7 200" and "/v1/stream" in json.loads(body)["paths"]
        assert stream.close_code == 1000
    asyncio.run(converse())


@pytest.mark.parametrize("headers, code, words", [
    ({"Origin": "http://localhost"}, (403, "permissionDenied"), "web page"),
    ({"Host": "elsewhere.example"}, (421, "unknownHost"), "http-hosts"),
    ({"Connection": "keep-alive"}, (400, "invalidArgument"), "a proxy must forward"),
    ({"Upgrade": "h2c"}, (400, "invalidArgument"), "WebSocket"),
    ({"Sec-WebSocket-Version": "8"}, (400, "invalidArgument"), "version 13")])
def test_a_wrong_upgrade_gets_an_ordinary_error(cell, headers, code, words):
    answer = rejection(apis(cell)[0], headers)
    assert answer.code == code and words in answer.message
    assert answer.headers["Holdfast-Cell"]


def test_a_waiting_request_delays_no_other(api, stream):
    holder = api.open()
    token = holder.hold("a")
    opened = stream.call("POST", "/v1/sessions", {"ttlMs": 60_000}).ok()
    path = "/v1/sessions/" + opened["session"]
    waiting = stream.start("POST", path + "/acquire",
                           {"seq": 1, "locks": [{"name": "a"}], "waitMs": 30_000})
    api.wait_waiters("a")
    assert "tester" in str(stream.call("GET", "/v1/lock?name=a").ok()["waiters"])
    assert stream.call("GET", "/v1/nothing").code == (404, "notFound")
    assert stream.call("GET", "/v1/stream").code == (400, "invalidArgument")
    assert not stream.has_response(waiting)
    holder.close().ok()
    assert int(stream.response(waiting).ok()["granted"][0]["token"]) > int(token)
    assert stream.call("DELETE", path).status == 204


def test_a_request_that_arrives_with_its_cancellation_never_starts(api, stream):
    session = api.open()
    number, request = stream.encode("POST", session.path + "/acquire",
                                    {"seq": 1, "locks": [{"name": "b"}]})
    stream.socket.sendall(request + frame(b"%d CANCEL\n" % number) + frame(b"99 CANCEL\n"))
    assert stream.call("POST", session.path + "/renew").ok()["holds"] == []
    assert session.holds() == {} and not stream.has_response(number)


def test_a_cancelled_poll_gets_no_response(api, stream):
    cursor = api.get("keys", limit=1).ok()["revision"]
    cancelled, kept = (stream.start("GET", f"/v1/events?name=c&after={cursor}&waitMs=30000")
                       for _ in range(2))
    stream.call("GET", "/v1/whoami").ok()  # the polls have started
    stream.send(f"{cancelled} CANCEL\n")
    stream.ping()
    api.open().post("txn", then=[["put", "c", ""]]).ok()
    assert stream.response(kept).ok()["items"]
    stream.ping()
    assert not stream.has_response(cancelled)


def test_an_oversized_request_fails_alone(stream):
    assert stream.call("POST", "/v1/sessions", b" " * 3_000_000).code == (413, "tooLarge")
    stream.call("GET", "/v1/whoami").ok()


@pytest.mark.parametrize("data, words", [
    (bytes([0x80 | BINARY, 1, 0]), "masked"), (frame(b"hello"), "ID METHOD TARGET"),
    (frame(b"1 GET /v1/whoami\n") * 2, "already has this ID")])
def test_a_wrong_message_closes_the_stream_with_the_reason(cell, data, words):
    with Stream(apis(cell)[0]) as stream, pytest.raises(Closed) as closed:
        stream.socket.sendall(data)
        stream.next_state()
    assert closed.value.args[0] == 1002 and words in closed.value.args[1]


def test_a_stream_that_is_full_of_polls_still_renews(api, stream):
    session = api.open()
    cursor = api.get("keys", limit=1).ok()["revision"]
    polls = [stream.encode("GET", f"/v1/events?name=quiet&after={cursor}&waitMs=60000")
             for _ in range(16_385)]
    stream.socket.sendall(b"".join(data for _, data in polls))
    assert stream.response(polls[-1][0]).code == (503, "resourceExhausted")
    stream.call("POST", "/v1/renew", {"sessions": [session.id]}).ok()
    assert not [number for number, _ in polls if stream.has_response(number)]
    stream.send("1 CANCEL\n")
    stream.call("GET", "/v1/whoami").ok()


def test_large_responses_wait_for_a_client_that_reads_late(api, stream):
    """Together they are four times what a node queues for one connection."""
    stream.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 128 * 1024)
    cursor = api.get("keys", limit=1).ok()["revision"]
    target = f"/v1/events?name=large&after={cursor}&waitMs=60000"
    polls = [stream.start("GET", target) for _ in range(500)]
    stream.call("GET", "/v1/whoami").ok()  # the polls have started
    session = api.open()
    session.post("txn", then=[["put", "large", "v" * 65_536]]).ok()
    for _ in range(50):  # the node keeps serving others
        api.send("GET", target).ok()
    for number in polls:
        assert [item["value"] for item in stream.response(number).ok()["items"]] == ["v" * 65_536]


def test_an_acquire_whose_result_found_no_space_does_not_wait_again():
    """Space for 17 results at a time would otherwise mean eight more waits."""
    election = {"name": "e", "kind": "election"}
    with Cell(nodes=1) as cell, Stream(api := apis(cell)[0]) as stream:
        api.open().hold(election)
        body = {"seq": 1, "locks": [election], "value": "v" * 60_000, "waitMs": 3000}
        paths = [api.open().path + "/acquire" for _ in range(180)]
        waits = [stream.start("POST", path, body) for path in paths]
        api.wait_waiters("e", len(waits))
        cell.pause(1)
        time.sleep(3)  # so that all waits end in one turn
        cell.resume(1)
        resumed = time.monotonic()
        assert {stream.response(number).code for number in waits} == {(423, "queued")}
        assert time.monotonic() - resumed < 15


def test_the_state_follows_the_leader_without_a_ping():
    with Cell(nodes=3, args=["--election", "3s"]) as cell:
        old = cell.wait_leader()
        watched, other = cell.nodes.keys() - {old}
        api = Api(cell.nodes[watched].address)
        cell_id = api.get("locks").headers["Holdfast-Cell"]
        with Stream(api) as stream:
            first = stream.ping()
            assert first == {"cell": cell_id, "node": watched, "leader": old, "members": 3,
                             "ballot": first["ballot"], "retire": False}
            cell.kill(old)
            cell.kill(other)
            assert stream.next_state() == first | {"leader": 0, "ballot": 0}
            cell.start(other)
            last = stream.next_state()
            assert last["leader"] in (watched, other) and last["ballot"] > first["ballot"] > 0


def test_a_caller_is_checked_at_the_upgrade_and_at_each_request(tmp_path):
    ca = Ca(tmp_path)
    with SecuredCell(ca, nodes=1) as cell:
        address = cell.nodes[1].address
        assert rejection(Api(address, holdfast.TLS(ca.file))).code == (403, "unauthenticated")
        assert rejection(Api(address)).code == (403, "unauthenticated")
        with Stream(Api(address, ca.short_lived("old", 25))) as stream:
            assert stream.states[0]["retire"] and stream.states[0]["node"] == 1

        cell.change("acl", "set", "admin", "", "admin")
        wait_for(lambda: cell.lockctl("acl", "enable").returncode == 0, "the rules are enabled")
        with Stream(Api(address, ca.client("leaver"))) as stream:
            assert stream.call("GET", "/v1/whoami").ok()["name"] == "leaver"
            cell.change("acl", "set", "leaver", "", "none")
            assert stream.call("GET", "/v1/whoami").status == 403
            assert stream.states[-1] == {"cell": stream.states[0]["cell"], "node": 0, "leader": 0,
                                         "ballot": 0, "members": 0, "retire": True}
