"""A client of the HTTP API for tests. It checks every answer against openapi.json."""

import collections
import http.client
import itertools
import json
import re
import socket
import ssl
import urllib.parse

import jsonschema

from cell import ROOT, wait_for

OPENAPI = json.loads((ROOT / "daemon/http/openapi.json").read_text(encoding="utf-8"))
ROUTES = {(method.upper(), path) for path, item in OPENAPI["paths"].items() for method in item}
JSON = {"Content-Type": "application/json"}


class Answer(collections.namedtuple("Answer", "status body headers")):
    @property
    def code(self):
        """The status with the error's code."""
        return self.status, self.body["error"]["code"] if self.status >= 400 else None

    @property
    def message(self):
        return self.body["error"]["message"]

    def ok(self):
        assert self.status < 300, self
        return self.body


def strict(schema):
    """OpenAPI's dialect as JSON Schema, in which a field that isn't described is an error."""
    if not isinstance(schema, dict):
        return [strict(each) for each in schema] if isinstance(schema, list) else schema
    made = {name: strict(value) for name, value in schema.items()}
    if made.get("nullable") and "type" in made:
        made["type"] = [made["type"], "null"]
    if "properties" in made:
        made.setdefault("additionalProperties", False)
    return made


COMPONENTS = strict(OPENAPI["components"])


def check_schema(value, described):
    schema = described["content"]["application/json"]["schema"]
    jsonschema.Draft4Validator({"allOf": [schema], "components": COMPONENTS}).validate(value)


def check_against_openapi(method, target, answer):
    path = re.sub("^/v1/sessions/[^/]*", "/v1/sessions/{session}", target.partition("?")[0])
    if (method, path) not in ROUTES:
        return
    responses = OPENAPI["paths"][path][method.lower()]["responses"]
    described = responses["default" if answer.status in (500, 501) else str(answer.status)]
    if "$ref" in described:
        described = COMPONENTS["responses"][described["$ref"].rpartition("/")[2]]
    if "content" in described:
        check_schema(answer.body, described)
    else:
        assert answer.body is None


def open_socket(address, timeout=60):
    if not address.startswith("unix:"):
        host, port = address.rsplit(":", 1)
        return socket.create_connection((host, int(port)), timeout)
    opened = socket.socket(socket.AF_UNIX)
    opened.settimeout(timeout)
    opened.connect(address.removeprefix("unix:"))
    return opened


def read_answer(connection):
    """The next answer on a socket."""
    response = http.client.HTTPResponse(connection)
    response.begin()
    return parsed(response)


def parsed(response):
    data = response.read()
    is_json = data and response.headers["Content-Type"] == "application/json"
    return Answer(response.status, json.loads(data) if is_json else data or None, response.headers)


class Api:
    """One node's API. Each request has a connection of its own."""

    def __init__(self, address, tls=None, is_checked=True):
        """Without `is_checked`, it skips the check against openapi.json, which is slow."""
        self.address, self.is_checked = address, is_checked
        self.context = None
        if tls:
            self.context = ssl.create_default_context(cafile=tls.cacert)
            self.context.set_alpn_protocols(["h2", "http/1.1"])
            if tls.cert:
                self.context.load_cert_chain(tls.cert, tls.key)

    def once(self, method, target, body=None, headers=None):
        """`body` is bytes, or a value for JSON."""
        is_local = self.address.startswith("unix:")
        connection = http.client.HTTPConnection("localhost" if is_local else self.address)
        connection.sock = open_socket(self.address)
        try:
            if self.context:
                connection.sock = self.context.wrap_socket(connection.sock,
                                                           server_hostname=connection.host)
            data = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
            connection.request(method, target, data, JSON if headers is None else headers)
            answer = parsed(connection.getresponse())
        finally:
            connection.close()
        assert answer.headers["Cache-Control"] == "no-store"
        assert answer.headers["X-Content-Type-Options"] == "nosniff"
        assert not [name for name in answer.headers if name.lower().startswith("access-control")]
        if self.is_checked:
            check_against_openapi(method, target, answer)
        return answer

    def send(self, *request, **more):
        """Repeats after 503, as every client must."""
        def answered():
            answer = self.once(*request, **more)
            return answer.status != 503 and answer
        return wait_for(answered, f"{request[:2]} gets another answer than 503", 60)

    def get(self, route, **query):
        return self.send("GET", f"/v1/{route}?{urllib.parse.urlencode(query)}")

    def open(self, **fields):
        answer = self.send("POST", "/v1/sessions", {"ttlMs": 600_000, **fields})
        assert answer.status == 201, answer
        return Session(self, answer.body)

    def renew(self, *ids):
        """The result for each of these sessions."""
        return self.send("POST", "/v1/renew", {"sessions": ids}).ok()["results"]

    def batch(self, *changes):
        """The result of each of these changes, as an Answer without headers."""
        results = self.send("POST", "/v1/batch", {"changes": changes}).ok()["results"]
        return [Answer(each["status"], each["body"], None) for each in results]

    def wait_waiters(self, name, count=1):
        wait_for(lambda: self.get("lock", name=name).ok()["waiterCount"] == count,
                 f"{count} wait for {name}")


class Session:
    def __init__(self, api, opened):
        self.api, self.opened = api, opened
        self.id, self.lease = opened["session"], opened["lease"]
        self.path = "/v1/sessions/" + self.id
        self.numbers = itertools.count(1)
        self._last = None

    def post(self, verb, via=None, **body):
        """Counts by itself, unless `seq` is given."""
        if verb != "renew":
            body.setdefault("seq", next(self.numbers))
            self._last = verb, body
        return (via or self.api).send("POST", f"{self.path}/{verb}", body)

    def repeat(self, via=None):
        verb, body = self._last
        return (via or self.api).send("POST", f"{self.path}/{verb}", body)

    def acquire(self, *locks, **more):
        named = [{"name": lock} if isinstance(lock, str) else lock for lock in locks]
        return self.post("acquire", locks=named, **more)

    def hold(self, lock, **more):
        """The token."""
        return self.acquire(lock, **more).ok()["granted"][0]["token"]

    def queue(self, lock, **more):
        assert self.acquire(lock, waitMs=100, **more).code == (423, "queued")

    def holds(self):
        return {hold["lock"]: hold["token"] for hold in self.post("renew").ok()["holds"]}

    def close(self, via=None):
        return (via or self.api).send("DELETE", self.path)


def acquiring(session, *names, **more):
    """A change for Api.batch(), with the session's next `seq`."""
    return {"session": session.id, "acquire": {
        "seq": next(session.numbers), "locks": [{"name": name} for name in names], **more}}


def releasing(session, name, token):
    return {"session": session.id,
            "release": {"seq": next(session.numbers), "lock": name, "token": token}}


def apis(cell):
    """Of the leader, and then of the followers."""
    leader = cell.wait_leader(timeout=60)
    return [Api(node.address) for node in sorted(cell.nodes.values(), key=lambda n: n.id != leader)]
