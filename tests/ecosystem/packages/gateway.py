"""An HTTP proxy whose test decides what becomes of each request."""

import _thread
import collections
import concurrent.futures
import contextlib
import dataclasses
import functools
import http.client
import http.server
import json
import threading
import time
import urllib.parse

from cell import own_address, wait_for
from driver import PATIENCE_S

BATCH = "/v1/renew"
CHANGES = "/v1/batch"
VERBS = "acquire", "release"
UNAVAILABLE = 503, b'{"error":{"code":"unavailable","message":"no leader is known"}}'


@dataclasses.dataclass
class Change:
    """One attempt of an acquire or a release. All attempts of a change compare equal."""
    session: str
    verb: str
    body: dict  # without waitMs
    is_batched: bool = dataclasses.field(compare=False)
    wait_ms: int = dataclasses.field(compare=False)
    arrived: float = dataclasses.field(compare=False, default_factory=time.monotonic)

    @property
    def lock(self):
        return self.body.get("lock") or self.body["locks"][0]["name"]


def changes_in(path, body):
    if path == CHANGES:
        items = json.loads(body)["changes"]
    elif (words := path.split("/"))[-1] in VERBS:
        items = [{"session": words[-2], words[-1]: json.loads(body)}]
    else:
        return []
    return [Change(item["session"], verb,
                   {name: value for name, value in item[verb].items() if name != "waitMs"},
                   is_batched=path == CHANGES, wait_ms=item[verb].get("waitMs", 0))
            for item in items for verb in VERBS if verb in item]


def results_in(answer):
    assert answer[0] == 200, answer
    return json.loads(answer[1])["results"]


def with_results(results):
    return 200, json.dumps({"results": results}).encode()


@dataclasses.dataclass
class Request:
    path: str
    body: bytes

    @property
    def route(self):
        """The end of the path, without the query."""
        return self.path.partition("?")[0].rpartition("/")[2]

    @property
    def query(self):
        return dict(urllib.parse.parse_qsl(self.path.partition("?")[2], keep_blank_values=True))

    @property
    def session(self):
        return self.path.split("/")[3]

    @property
    def seq(self):
        return int(json.loads(self.body)["seq"])

    def with_limit(self, limit):
        """The path of the same read, with a page of at most so many items."""
        query = {**self.query, "limit": min(limit, int(self.query.get("limit", limit)))}
        return f"{self.path.partition('?')[0]}?{urllib.parse.urlencode(query)}"


class SlowLink:
    """Responses share its bandwidth."""

    PIECE_BYTES = 4096

    def __init__(self, bytes_per_s):
        self._bytes_per_s, self._free_at, self._mutex = bytes_per_s, 0, threading.Lock()

    def send(self, data, to):
        for first in range(0, len(data), self.PIECE_BYTES):
            piece = data[first:first + self.PIECE_BYTES]
            with self._mutex:
                now = time.monotonic()
                self._free_at = max(self._free_at, now) + len(piece) / self._bytes_per_s
                delay = self._free_at - now
            time.sleep(delay)
            to.write(piece)


class Refused(Exception):
    """The node has rejected a batch as a whole. The argument is its response."""


def decide_each(rule, items, forward):
    """Applies a rule to each change of a batch, concurrently, as if each had come alone. The batch
    is as late as its latest change, and shares the fate of one that is lost or gets a proxy's
    error page."""
    def forward_one(item, *node):
        answer = forward(*node, body=json.dumps({"changes": [item]}))
        if answer[0] != 200:
            raise Refused(answer)
        (result,) = results_in(answer)
        return result["status"], json.dumps(result["body"]).encode()

    def decide(item, decision):
        try:
            (verb,) = item.keys() & VERBS
            decision.set_result(rule(verb, functools.partial(forward_one, item)))
        except Exception as error:
            decision.set_exception(error)

    decisions, results = [concurrent.futures.Future() for _ in items], []
    for each in zip(items, decisions):
        _thread.start_new_thread(decide, each)
    for decision in decisions:
        try:
            if (answer := decision.result()) is None:
                return None
            results.append({"status": answer[0], "body": json.loads(answer[1])})
        except Refused as refused:
            return refused.args[0]
        except json.JSONDecodeError:
            return answer
    return with_results(results)


class Gateway(http.server.ThreadingHTTPServer):
    """`rule(step, forward)` returns a status and a body, or None to hang up. The step is open,
    DELETE or the end of the path. forward() gives the node's answer; it takes another node too.
    `batch_rule`, if it is set, decides in its place for POST /v1/renew. Unless
    `names_cell` is set, it drops the header Holdfast-Cell, as some proxies do.

    `rule` decides on each change of a POST /v1/batch separately, and `steps` lists each of them.
    `change_rule(changes, forward)`, if it is set, decides in its place for whole requests with
    acquires or releases. `leaders` translates the header Holdfast-Leader, which is dropped if its
    address isn't a key. `tls` has an SSLContext or None for the clients, and one for the node.

    `page_limits` shortens the pages of the routes that are its keys. `link` is None or a SlowLink.
    """

    request_queue_size = 1024

    def __init__(self, node, names_cell=False, tls=None):
        super().__init__((own_address(), 0), Handler)
        self.node, self.address = node, "{}:{}".format(*self.server_address)
        self.pass_all()
        self.batch_rule = self.change_rule = None
        self.names_cell, self.leaders, self.tls = names_cell, {}, tls
        self.steps, self.paths = [], []
        self.changes, self.batches, self.requests = [], [], []
        self.page_limits, self.link = {}, None
        self.connections = []  # all that it has accepted
        self.last_paths = {}  # by connection
        self.forgotten = set()
        self.serving = threading.local()  # has the calling rule's `request` and `connection`
        self._idle = collections.defaultdict(list)  # connections, by node
        self.closed = threading.Event()
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def __exit__(self, *_):
        self.closed.set()
        self.shutdown()
        self.server_close()

    def hang(self, *_):
        """A rule that never answers."""
        self.closed.wait()

    def requests_to(self, route):
        return [each for each in self.requests if each.route == route]

    def intercept(self, route, rule):
        """rule(request, forward) decides on the requests of this route, and all others pass."""
        def decide(_, forward):
            request = getattr(self.serving, "request", None)  # a batch's changes have none
            return rule(request, forward) if request and request.route == route else forward()
        self.rule = decide

    def pass_all(self):
        self.rule = lambda step, forward: forward()

    def forget_connections(self):
        """The open connections go silent, as after a firewall's failover. New ones work."""
        self.forgotten = set(self.connections)

    def get_request(self):
        connection, peer = super().get_request()
        if self.tls and self.tls[0]:
            connection = self.tls[0].wrap_socket(connection, server_side=True,
                                                 do_handshake_on_connect=False)
        return connection, peer

    @contextlib.contextmanager
    def connect(self, node):
        """Only TLS connections are reused, because a handshake for each request is too slow."""
        if not self.tls:
            with contextlib.closing(http.client.HTTPConnection(node, timeout=60)) as connection:
                yield connection
            return
        try:
            connection = self._idle[node].pop()
        except IndexError:
            connection = http.client.HTTPSConnection(node, timeout=60, context=self.tls[1])
        yield connection
        self._idle[node].append(connection)

    def verify_request(self, request, _):
        self.connections.append(request)
        return True

    def process_request(self, request, client_address):
        """Thread.start() waits until the thread runs. On a busy machine that would delay a burst of
        connections by seconds."""
        _thread.start_new_thread(self.process_request_thread, (request, client_address))

    def handle_error(self, *_):
        """Clients hang up on the tries that they need no more."""


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def answer(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        last = self.path.rpartition("/")[2]
        step = "DELETE" if self.command == "DELETE" else "open" if last == "sessions" else last
        changes = changes_in(self.path, body)
        self.server.steps += [change.verb for change in changes] or [step]
        self.server.paths.append(self.path)
        self.server.last_paths[self.connection] = self.path
        self.server.serving.connection = self.connection
        request = self.server.serving.request = Request(self.path, body)
        limit = self.server.page_limits.get(request.route)
        path = request.with_limit(limit) if limit else self.path
        self.server.requests.append(request)
        self.server.changes += changes
        if self.path == CHANGES:
            self.server.batches.append(changes)
        cell = leader = None  # according to the node that responded last
        rule = (self.path == BATCH and self.server.batch_rule) or self.server.rule
        change_rule = self.server.change_rule
        if self.connection in self.server.forgotten:
            rule, change_rule = self.server.hang, None

        def forward(node=self.server.node, body=body):
            nonlocal cell, leader
            with self.server.connect(node) as to:
                to.request(self.command, path, body, {"Content-Type": "application/json"})
                response = to.getresponse()
                cell = response.headers["Holdfast-Cell"]
                leader = self.server.leaders.get(response.headers["Holdfast-Leader"])
                return response.status, response.read()
        if changes and change_rule:
            answer = change_rule(changes, forward)
        elif self.path == CHANGES:
            answer = decide_each(rule, json.loads(body)["changes"], forward)
        else:
            answer = rule(step, forward)
        if answer is None:
            self.close_connection = True
            return
        self.send_response(answer[0])
        self.send_header("Content-Length", str(len(answer[1])))
        if cell and self.server.names_cell:
            self.send_header("Holdfast-Cell", cell)
        if leader:
            self.send_header("Holdfast-Leader", leader)
        self.end_headers()
        if self.server.link:
            self.server.link.send(answer[1], self.wfile)
        else:
            self.wfile.write(answer[1])

    do_GET = do_POST = do_DELETE = answer

    def log_message(self, *_):
        pass


class Delay:
    """A rule for Gateway.intercept() that holds requests back until `end()`. With `is_applied`, the
    node gets them at once, and only their responses are held back. With `is_lost`, the client never
    gets the responses to the requests that arrived before the end."""

    def __init__(self, is_applied=False, is_lost=False):
        self._is_applied, self._is_lost = is_applied, is_lost
        self._has_ended, self._mutex = threading.Event(), threading.Lock()
        self._unfinished, self.requests = 0, []

    def __call__(self, request, forward):
        with self._mutex:
            is_held = not self._has_ended.is_set()
            self._unfinished += is_held
        if not is_held:
            return forward()
        try:
            response = self._is_applied and forward()
            self.requests.append(request)
            self._has_ended.wait()
            response = response or forward()
            return None if self._is_lost else response
        finally:
            with self._mutex:
                self._unfinished -= 1

    def wait(self, count=1):
        """Waits until it holds so many requests, and returns the first."""
        wait_for(lambda: len(self.requests) >= count, f"{count} requests arrive", PATIENCE_S)
        return self.requests[0]

    def open(self):
        with self._mutex:
            self._has_ended.set()

    def end(self):
        """Opens, and waits until the node has responded to the requests that were held back."""
        self.open()
        wait_for(lambda: not self._unfinished, "the node responds", PATIENCE_S)


def in_front_of(cell, stack, tls=None):
    """A gateway for each node, by the node's ID. Each names the leader by its gateway."""
    gateways = {i: stack.enter_context(Gateway(node.address, names_cell=True, tls=tls))
                for i, node in cell.nodes.items()}
    for gateway in gateways.values():
        gateway.leaders = {each.node: each.address for each in gateways.values()}
    return gateways
