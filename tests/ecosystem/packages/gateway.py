"""A proxy that terminates the clients' streams, and whose test decides on each request."""

import _thread
import asyncio
import collections
import contextlib
import dataclasses
import functools
import http.client
import json
import socket
import threading
import time
import urllib.parse

from websockets.exceptions import ProtocolError

from cell import own_address, wait_for
from driver import PATIENCE_S
from websocket_peer import Peer

BATCH = "/v1/renew"
STREAM = "/v1/stream"
UNAVAILABLE = 503, b'{"error":{"code":"unavailable","message":"no leader is known"}}'


@dataclasses.dataclass
class Change:
    """One attempt of an acquire or a release. All attempts of a change compare equal."""
    session: str
    verb: str
    body: dict  # without waitMs
    wait_ms: int = dataclasses.field(compare=False)

    @classmethod
    def of(cls, request):
        body = json.loads(request.body)
        return cls(request.session, request.route, body, body.pop("waitMs", 0))


@dataclasses.dataclass
class Request:
    method: str
    path: str
    body: bytes

    @property
    def step(self):
        last = self.path.rpartition("/")[2]
        return "DELETE" if self.method == "DELETE" else "open" if last == "sessions" else last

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
    """All streams of a gateway share its bandwidth, in each direction."""

    CATCH_UP_S = 0.1  # or late wakeups on a busy machine would lower the bandwidth

    def __init__(self, bytes_per_s):
        self._bytes_per_s, self._free_at = bytes_per_s, collections.defaultdict(float)

    async def carry(self, byte_count, direction):
        now = time.monotonic()
        free_at = max(self._free_at[direction], now - self.CATCH_UP_S)
        free_at += byte_count / self._bytes_per_s
        self._free_at[direction] = free_at
        await asyncio.sleep(free_at - now)


class Gateway:
    """`rule(step, forward)` runs in its own thread for each request. It returns a status and a
    body, or None to close the request's stream. The step is open, DELETE or the end of the path.
    forward() returns the node's response, and takes another node too. `batch_rule`, if it is set,
    decides in its place for POST /v1/renew.

    Pings and the node's states pass whatever the rules do, so to a client, a rule that blocks is
    a slow node. For an unresponsive one, see freeze(), forget_connections() and `withholds_states`.

    It fails its test if a client has violated the protocol.
    """

    def __init__(self, node, tls=None):
        """`tls` has an SSLContext or None for the clients, and one for the node."""
        listener = socket.create_server((own_address(), 0))
        self.node, self.address = node, "{}:{}".format(*listener.getsockname())
        self.tls = tls or (None, None)
        self.pass_all()
        self.batch_rule = None
        self.rejection = None  # the status and the body with which it rejects new streams
        self.withholds_states = False
        self.state_changes = {}  # see set_state()
        self.detours = []  # see route()
        self.page_limits = {}  # the most items of a page, by route
        self.link = None  # a SlowLink
        self.fragment_bytes = None  # see Peer.send()

        self.steps, self.paths, self.changes, self.requests = [], [], [], []
        self.connections = []  # a Stream for each that it has accepted
        self.violations = []
        self.serving = threading.local()  # has the calling rule's `request` and `connection`
        self.closed = threading.Event()
        self.is_running = asyncio.Event()
        self.is_running.set()
        self._idle = collections.defaultdict(list)  # connections, by node
        self._loop, self._has_ended = asyncio.new_event_loop(), asyncio.Event()
        self._thread = threading.Thread(
            target=self._loop.run_until_complete, args=[self._serve(listener)], daemon=True)
        self._thread.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.closed.set()
        self.in_loop(self._has_ended.set)
        self._thread.join()
        self._loop.close()
        assert not self.violations, self.violations

    def hang(self, *_):
        """A rule that never responds."""
        self.closed.wait()

    def requests_to(self, route):
        return [each for each in self.requests if each.route == route]

    def pending(self, route):
        """The requests that have no response yet, and that their client hasn't cancelled."""
        return [each for stream in self.streams for each in list(stream.pending.values())
                if each.route == route]

    @property
    def streams(self):
        """Those that are open."""
        return [each for each in self.connections if each.is_open]

    def wait_until_read(self):
        """Until the clients have read all that was sent so far, as their pongs show."""
        payload, streams = b"%f" % time.monotonic(), self.streams
        for stream in streams:
            self.in_loop(stream.peer.ping, payload)
        wait_for(lambda: all(payload in each.peer.pongs or not each.is_open for each in streams),
                 "the clients respond to a ping", PATIENCE_S)

    def intercept(self, route, rule):
        """rule(request, forward) decides on the requests of this route, and all others pass."""
        def decide(_, forward):
            request = self.serving.request
            return rule(request, forward) if request.route == route else forward()
        self.rule = decide

    def pass_all(self):
        self.rule = lambda step, forward: forward()

    def set_state(self, **changes):
        """Reports the node's state with these changes from now on, such as leader=0."""
        self.state_changes = changes
        for stream in self.streams:
            stream.set_state()

    def freeze(self):
        """Like a paused node, it accepts connections, but reads and writes nothing until thaw()."""
        self.in_loop(self.is_running.clear)

    def thaw(self):
        self.in_loop(self.is_running.set)

    def forget_connections(self):
        """The open connections go silent, as after a firewall's failover. New ones work."""
        for stream in self.connections:
            stream.is_forgotten = True

    def route(self, *nodes):
        """Closes all streams. The next ones lead to these nodes, and all later ones to the last."""
        def reroute():
            *self.detours, self.node = nodes
            for stream in self.connections:
                stream.close()
            is_done.set()
        is_done = threading.Event()
        self.in_loop(reroute)
        is_done.wait()

    def in_loop(self, function, *args):
        with contextlib.suppress(RuntimeError):  # a rule may outlive the loop
            self._loop.call_soon_threadsafe(function, *args)

    def record(self, request):
        self.steps.append(request.step)
        self.paths.append(request.path)
        self.requests.append(request)
        if request.route in ("acquire", "release"):
            self.changes.append(Change.of(request))

    def send(self, node, request):
        """Returns the status, the body and the node's cell. This uses plain HTTP, so a rule can
        forward a request after its stream has closed."""
        limit = self.page_limits.get(request.route)
        with self._connect(node) as to:
            to.request(request.method, request.with_limit(limit) if limit else request.path,
                       request.body, {"Content-Type": "application/json"})
            response = to.getresponse()
            return response.status, response.read(), response.headers["Holdfast-Cell"]

    @contextlib.contextmanager
    def _connect(self, node):
        """Only TLS connections are reused, because a handshake for each request is too slow."""
        if not self.tls[1]:
            with contextlib.closing(http.client.HTTPConnection(node, timeout=60)) as connection:
                yield connection
            return
        try:
            connection = self._idle[node].pop()
        except IndexError:
            connection = http.client.HTTPSConnection(node, timeout=60, context=self.tls[1])
        yield connection
        self._idle[node].append(connection)

    async def _serve(self, listener):
        def accept(reader, writer):
            self.connections.append(Stream(self, reader, writer))
        server = await asyncio.start_server(accept, sock=listener, ssl=self.tls[0], backlog=1024)
        await self._has_ended.wait()
        server.close()
        await asyncio.sleep(0)  # a task that hasn't started wouldn't close its connection
        tasks = asyncio.all_tasks() - {asyncio.current_task()}
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


class Stream:
    """A client's connection, and the gateway's own stream to the node, which only carries pings
    and states. The public methods may be called from any thread."""

    def __init__(self, gateway, reader, writer):
        self.gateway = gateway
        self.node = gateway.detours.pop(0) if gateway.detours else gateway.node
        self.is_open = self.is_forgotten = False
        self.pending = {}  # the requests, by ID
        self.peer = Peer.server(reader, writer, self._pace)
        self._state, self._state_changes = None, {}
        self._upstream = None
        self._tasks = [asyncio.create_task(self._until_closed(self._serve))]

    def set_state(self, **changes):
        """As Gateway.set_state(), for this stream alone."""
        self._state_changes |= changes
        self.gateway.in_loop(self._send_state)

    def close(self):
        self.gateway.in_loop(self._close)

    def send_close_frame(self, code):
        """As a proxy does before it restarts. It then waits for the client."""
        self.gateway.in_loop(self.peer.send_close, code)

    def _close(self):
        self.is_open = False
        for task in self._tasks:
            task.cancel()
        for peer in filter(None, [self.peer, self._upstream]):
            peer.close()

    async def _pace(self, byte_count, is_input):
        await self.gateway.is_running.wait()
        if self.is_forgotten:
            await asyncio.Future()
        if self.gateway.link:
            await self.gateway.link.carry(byte_count, is_input)

    async def _until_closed(self, work):
        try:
            await work()
        except (ProtocolError, ValueError) as error:
            self.gateway.violations.append(error)
        except (EOFError, OSError):
            pass
        finally:
            self._close()

    async def _serve(self):
        opening = await self.peer.next_event()
        acceptance = self.peer.protocol.accept(opening)
        if acceptance.status_code != 101 or not opening.path.endswith(STREAM):
            raise ProtocolError(f"{opening}: {acceptance.body}")
        if self.gateway.rejection:
            self._reject(*self.gateway.rejection)
            return
        self._upstream = await Peer.client(self.node, STREAM, self.gateway.tls[1])
        response = await self._upstream.next_event()
        if response.status_code != 101:
            self._reject(response.status_code, response.body, response.headers.get("Holdfast-Cell"))
            return
        self.peer.protocol.send_response(acceptance)
        self.peer.flush()
        self.is_open = True
        self._tasks.append(asyncio.create_task(self._until_closed(self._relay_states)))
        while True:
            self._dispatch(await self.peer.receive())

    def _reject(self, status, body, cell=None):
        named = f"Holdfast-Cell: {cell}\r\n" if cell else ""
        self.peer.write(f"HTTP/1.1 {status} Rejected\r\nContent-Length: {len(body)}\r\n"
                        f"{named}Connection: close\r\n\r\n".encode() + body)

    async def _relay_states(self):
        while True:
            self._state = json.loads((await self._upstream.receive()).removeprefix(b"0 200\n"))
            self._send_state()

    def _send_state(self, **changes):
        if self._state and not self.gateway.withholds_states:
            state = self._state | self.gateway.state_changes | self._state_changes | changes
            self._send(0, 200, json.dumps(state).encode())

    def _send(self, number, status, body):
        if self.is_open:
            self.peer.send(b"%d %d\n%b" % (number, status, body), self.gateway.fragment_bytes)

    def _dispatch(self, message):
        line, body = message.split(b"\n", 1)
        match line.decode().split(" "):
            case ["0", "PING"]:
                self._upstream.send(message)
            case [number, "CANCEL"]:
                self.pending.pop(int(number), None)
            case [number, method, path] if int(number) > 0 and int(number) not in self.pending:
                request = self.pending[int(number)] = Request(method, path, body)
                self.gateway.record(request)
                rule = (path == BATCH and self.gateway.batch_rule) or self.gateway.rule
                # Thread.start() waits until the thread runs, which takes long on a busy machine.
                _thread.start_new_thread(self._decide, (rule, int(number), request))
            case _:
                raise ProtocolError(f"an invalid line, or a pending request's ID: {line}")

    def _decide(self, rule, number, request):
        self.gateway.serving.request, self.gateway.serving.connection = request, self
        response = other_cell = None

        def forward(node=self.node):
            nonlocal other_cell
            status, body, cell = self.gateway.send(node, request)
            other_cell = cell if node != self.node and cell != self._state["cell"] else None
            return status, body
        try:
            with contextlib.suppress(OSError, http.client.HTTPException):
                response = rule(request.step, forward)
        finally:
            self.gateway.in_loop(self._respond, number, request, response, other_cell)

    def _respond(self, number, request, response, other_cell):
        if self.pending.get(number) is not request:
            return
        del self.pending[number]
        if response is None:
            self._close()
        elif other_cell:
            self._send_state(cell=other_cell)
            self._send(number, *response)
            self._send_state()
        else:
            self._send(number, *response)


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


class LateResponse:
    """Whichever of these gateways first gets a request of the route freezes with its response,
    until `end()`. The client must then use another one."""

    def __init__(self, gateways, route):
        self.endpoints = ",".join(each.address for each in gateways)
        self._gateways, self._first = gateways, threading.Lock()
        for gateway in gateways:
            gateway.intercept(route, functools.partial(self._rule, gateway))

    def _rule(self, gateway, _, forward):
        response = forward()
        if self._first.acquire(blocking=False):
            gateway.freeze()
        return response

    def wait(self):
        wait_for(self._first.locked, "the node responds to the first request", PATIENCE_S)

    def end(self):
        """Returns once the client has read the late response."""
        for gateway in self._gateways:
            gateway.thaw()
            gateway.wait_until_read()


def in_front_of(cell, stack, tls=None):
    """A gateway for each node, by the node's ID."""
    return {i: stack.enter_context(Gateway(node.address, tls)) for i, node in cell.nodes.items()}
