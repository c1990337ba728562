"""Bad input, slow and deaf clients, and what a web page could send: each gets its status, and is no
other client's problem."""

import contextlib
import email.utils
import json
import os
import resource
import select
import socket
import time

import pytest

from cell import Cell, wait_for
from http_api import JSON, Api, open_socket, read_answer

MIB = 1024 * 1024
LOCK = [{"name": "a"}]
WHOAMI = b"GET /v1/whoami HTTP/1.1\r\nHost: x\r\n\r\n"
OPEN = b"POST /v1/sessions HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\n"


@pytest.fixture(scope="module", name="shared")
def fixture_shared():
    with Cell(nodes=1, args=["--http-hosts", "Locks.example.test"]) as cell:
        cell.wait_leader(timeout=60)
        yield cell
        assert not cell.nodes[1].errors() and cell.stop(1) == 0


@pytest.fixture(scope="module", name="api")
def fixture_api(shared):
    return Api(shared.nodes[1].address)


@pytest.fixture(scope="module", name="session")
def fixture_session(api):
    return api.open()


@pytest.fixture(scope="module", name="slow", autouse=True)
def fixture_slow(api):
    """Connections that have begun a request. They wait while the other tests run."""
    with contextlib.ExitStack() as stack:
        begun = [stack.enter_context(open_socket(api.address)) for _ in range(4)]
        parts = b"GE", WHOAMI[:-1], OPEN + b"Content-Length: 9\r\n\r\n{", WHOAMI
        for connection, part in zip(begun, parts):
            connection.sendall(part)
        yield begun


@pytest.mark.parametrize("verb, body, says", [
    ("acquire", {"locks": LOCK}, '"seq"'),
    ("acquire", {"seq": 0, "locks": LOCK}, "seq must be"),
    ("acquire", {"seq": 2**32 + 1, "locks": LOCK}, "seq must be"),
    ("acquire", {"seq": 1.5, "locks": LOCK}, "seq must be"),
    ("acquire", {"seq": 1, "locks": []}, "locks"),
    ("acquire", {"seq": 1, "locks": LOCK * 2}, "twice"),
    ("acquire", {"seq": 1, "locks": ["a"]}, "locks[0] must be an object"),
    ("acquire", {"seq": 1, "locks": [{"name": "a//b"}]}, "locks[0].name"),
    ("acquire", {"seq": 1, "locks": [{"name": "a\0"}]}, "locks[0].name"),
    ("acquire", {"seq": 1, "locks": [{"name": "a", "mode": "x"}]}, "locks[0].mode"),
    ("acquire", {"seq": 1, "locks": [{"name": "a", "permits": 2}]}, "permit"),
    ("acquire", {"seq": 1, "locks": [{"name": "a", "shared": True}]}, '"shared"'),
    ("acquire", {"seq": 1, "locks": LOCK, "wait": "false"}, "wait must be"),
    ("acquire", {"seq": 1, "locks": LOCK, "waitMs": 99}, "waitMs"),
    ("acquire", {"seq": 1, "locks": LOCK, "reason": "x" * 2000}, "reason"),
    ("acquire", {"seq": 1, "locks": LOCK, "value": {"base64": "?"}}, "value.base64"),
    ("release", {"seq": 1, "lock": "a"}, '"token"'),
    ("release", {"seq": 1, "lock": "a", "token": "-1"}, "token must be"),
    ("txn", {"seq": 1, "then": [["put", "k", "v", ""]]}, "then[0][3]"),
    ("renew", {"ttlMs": 1}, '"ttlMs"'),
    ("renew", [1], "an object"),
    ("cancel", b'{"seq":1,"seq":2}', "twice"),
    ("cancel", b'{"seq":\n x}', "line 2"),
    ("cancel", b'{"seq":1}\0x', "byte 10"),
    ("cancel", b'{"seq":"\xff"}', "UTF-8"),
    ("cancel", b'{"seq":"\\ud800"}', "surrogate"),
    pytest.param("txn", b"[" * 500_000, "16 levels", id="deep"),
    pytest.param("txn", b"[" + b"0," * 400_000 + b"0]", "values", id="wide"),
])
def test_a_bad_body_is_refused_with_its_field(api, session, verb, body, says):
    answer = api.send("POST", f"{session.path}/{verb}", body)
    assert answer.code == (400, "invalidArgument") and says in answer.message


@pytest.mark.parametrize("method, target, status, says", [
    ("GET", "/v1/lock", 400, '"name"'),
    ("GET", "/v1/why?name=", 400, '"name"'),
    ("GET", "/v1/lock?name=a&name=b", 400, "once"),
    ("GET", "/v1/lock?name=%ff", 400, "UTF-8"),
    ("GET", "/v1/lock?name=%", 400, "%25"),
    ("GET", "/v1/locks?prefx=a", 400, '"prefx"'),
    ("GET", "/v1/locks?limit=-1", 400, '"limit"'),
    ("GET", "/v1/locks?stale=maybe", 400, '"stale"'),
    ("GET", "/v1/leases?after=x", 400, '"after"'),
    ("GET", "/v1/verify?name=a", 400, '"token"'),
    ("GET", "/v1/verify?name=a&token=1&stale=true", 400, '"stale"'),
    ("GET", "/v1/key?name=none", 404, "no key"),
    ("GET", "/v1/lock/a", 404, "openapi.json"),
    ("GET", "/metrics", 404, "openapi.json"),
    ("DELETE", "/v1/sessions/nonsense", 400, "session id"),
    ("GET", "/v1/sessions", 405, "POST"),
    ("OPTIONS", "/v1/sessions", 405, "POST"),
    ("POST", "/v1/status", 405, "GET"),
])
def test_a_bad_target_is_refused_in_words(api, method, target, status, says):
    answer = api.send(method, target)
    assert answer.status == status and says in answer.message
    assert status != 405 or says in answer.headers["Allow"]


def test_what_a_page_can_send_is_refused(api, session):
    for origin in "http://evil.test", "null", f"http://{api.address}":
        for request in ("POST", "/v1/sessions", {}), ("DELETE", session.path, None):
            assert api.send(*request, {**JSON, "Origin": origin}).status == 403
    for kind in "text/plain", "application/x-www-form-urlencoded", "text/plain; application/json":
        assert api.send("POST", "/v1/sessions", {}, {"Content-Type": kind}).status == 415
    assert api.send("POST", "/v1/sessions", {}, {}).status == 415
    with_charset = {"Content-Type": "Application/JSON; charset=utf-8"}
    assert api.send("POST", session.path + "/renew", {}, with_charset).status == 200


def test_only_known_hosts_are_answered(api):
    for host in "10.1.2.3:7420", "[::ffff:10.1.2.3]:1", "lock1", "locks.EXAMPLE.test.:7420":
        assert api.send("GET", "/v1/whoami", None, {"Host": host}).status == 200, host
    for host in "evil.test", "evil.", "10.1.2.3.evil.test:7420", "x.locks.example.test":
        for target in "/v1/whoami", "/":
            answer = api.send("GET", target, None, {"Host": host})
            assert answer.status == 421 and "http-hosts" in answer.message, host


def test_the_console_may_not_be_framed(api):
    page = api.send("GET", "/?lock=a")
    assert page.status == 200 and page.headers["Content-Type"].startswith("text/html")
    assert "frame-ancestors 'none'" in page.headers["Content-Security-Policy"]


def test_a_body_has_a_mebibyte_and_a_head_eight_kibibytes(api, session):
    renew = session.path + "/renew"
    assert api.send("POST", renew, b"{}".ljust(MIB)).status == 200
    assert api.send("POST", renew, b"{}".ljust(MIB + 1)).status == 413
    assert api.send("POST", renew, b" " * 20 * MIB).status == 413
    assert api.send("POST", renew, {}, {**JSON, "X": "x" * 7000}).status == 200
    assert api.send("POST", renew, {}, {**JSON, "X": "x" * 8192}).status == 413


def test_chunks_continue_and_half_a_close(api):
    with open_socket(api.address) as connection:
        connection.sendall(OPEN + b"Transfer-Encoding: chunked\r\nExpect: 100-continue\r\n\r\n")
        assert connection.recv(100) == b"HTTP/1.1 100 Continue\r\n\r\n"
        connection.sendall(b'4\r\n{"tt\r\n9\r\nlMs":777}\r\n0\r\n\r\n')
        assert read_answer(connection).ok()["ttlMs"] == 777
        connection.sendall(WHOAMI.replace(b"GET", b"HEAD") + WHOAMI * 2)
        connection.shutdown(socket.SHUT_WR)
        rest = connection.makefile("rb").read()
        assert (rest.count(b"HTTP/1.1 200"), rest.count(b'"via"')) == (3, 2)


@pytest.mark.parametrize("request_bytes, status", [
    (b"GET /v1/whoami HTTP/1.0\r\n\r\n", b"200"),
    (WHOAMI[:-2] + b"Connection: close\r\n\r\n", b"200"),
    (OPEN + b"Content-Length: 2\r\nContent-Length: 3\r\n\r\n{}", b"400"),
    (b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", b"400"),
])
def test_the_node_hangs_up_after_one_answer(api, request_bytes, status):
    with open_socket(api.address) as connection:
        connection.sendall(request_bytes + WHOAMI)
        answers = connection.makefile("rb").read()
    assert answers.split()[1] == status and answers.count(b"Cache-Control") == 1


def descriptors(cell):
    return len(os.listdir(f"/proc/{cell.nodes[1].process.pid}/fd"))


def test_a_hang_up_ends_the_call_and_not_the_wait(shared, api):
    holder, session = api.open(), api.open()
    holder.hold("hang-up")
    body = json.dumps({"seq": 1, "locks": [{"name": "hang-up"}]}).encode()
    before = descriptors(shared)
    with contextlib.ExitStack() as stack:
        for _ in range(50):
            stack.enter_context(open_socket(api.address)).sendall(
                OPEN.replace(b"/v1/sessions", session.path.encode() + b"/acquire") +
                b"Content-Length: %d\r\n\r\n" % len(body) + body)
        api.wait_waiters("hang-up")
    wait_for(lambda: descriptors(shared) <= before + 5, "the calls end before their 25 s", 15)
    holder.close()
    assert list(session.holds()) == ["hang-up"]


def resident_bytes(cell):
    with open(f"/proc/{cell.nodes[1].process.pid}/statm", encoding="ascii") as file:
        return int(file.read().split()[1]) * resource.getpagesize()


def test_idle_connections_and_readers_that_never_read_disturb_nobody(shared, api, session):
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    with contextlib.ExitStack() as stack:
        for _ in range(min(2000, most // 2)):
            stack.enter_context(open_socket(api.address)).sendall(WHOAMI)
        assert session.holds() == {}
        before = resident_bytes(shared)
        deaf = [stack.enter_context(open_socket(api.address)) for _ in range(5)]
        for connection in deaf:  # each asks for 75 MB
            connection.sendall(b"GET /v1/openapi.json HTTP/1.1\r\nHost: x\r\n\r\n" * 1400)
        for _ in range(20):
            assert session.holds() == {}
        assert resident_bytes(shared) - before < 100 * MIB
        answers = deaf[0].makefile("rb")
        assert answers.read(10 * MIB).count(b"HTTP/1.1 200 OK") > 100  # it goes on when it may


def test_a_slow_sender_is_hung_up_on_and_an_idle_connection_stays(slow):
    *unfinished, idle = slow
    assert read_answer(idle).status == 200
    for connection in unfinished:
        assert select.select([connection], [], [], 60)[0] and connection.recv(1) == b""
    time.sleep(0.2)  # the idle one is the youngest, and must outlive that limit
    idle.sendall(WHOAMI)
    assert read_answer(idle).status == 200


def test_a_full_node_says_so():
    with Cell(nodes=1, args=["--max-connections", "20"]) as cell, contextlib.ExitStack() as stack:
        cell.wait_leader(timeout=60)
        api = Api(cell.nodes[1].address)
        for _ in range(20):
            connection = stack.enter_context(open_socket(api.address))
            connection.sendall(WHOAMI)
            assert read_answer(connection).status == 200
        assert api.once("GET", "/v1/whoami").code == (503, "unavailable")
        stack.close()
        assert api.get("whoami").status == 200


def test_the_api_can_be_turned_off():
    with Cell(nodes=1, args=["--http-api", "false"]) as cell:
        cell.wait_leader(timeout=60)
        with pytest.raises(ConnectionError):
            Api(cell.nodes[1].address).once("GET", "/v1/whoami")
        assert cell.lockctl("ls").returncode == 0


def test_a_renewal_needs_no_body(api, session):
    for body, headers in (None, {}), (None, JSON), (b"[]", JSON), (b"", {"Content-Type": "a/b"}):
        assert api.send("POST", session.path + "/renew", body, headers).status == 200
    assert api.send("POST", session.path + "/renew", None, {"Origin": "null"}).status == 403
    assert api.send("POST", "/v1/sessions", b"[]").status == 201


def test_empty_lines_may_come_first_and_an_answer_has_the_date(api):
    for before in b"\r\n", b"\r\n\r\n":
        with open_socket(api.address) as connection:
            began = int(time.time())
            connection.sendall(before + WHOAMI)
            date = email.utils.parsedate_to_datetime(read_answer(connection).headers["Date"])
            assert began - 1 <= date.timestamp() <= time.time()
