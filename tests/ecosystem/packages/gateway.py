"""An HTTP proxy whose test decides what becomes of each request."""

import _thread
import contextlib
import http.client
import http.server
import threading

from cell import own_address

BATCH = "/v1/renew"


class Gateway(http.server.ThreadingHTTPServer):
    """`rule(step, forward)` returns a status and a body, or None to hang up. The step is open,
    DELETE or the end of the path. forward() gives the node's answer; it takes another node too.
    `batch_rule`, if it is set, decides in its place for POST /v1/renew. Unless
    `names_cell` is set, it drops the header Holdfast-Cell, which nodes of 0.5.0 don't send."""

    request_queue_size = 1024

    def __init__(self, node, names_cell=False):
        super().__init__((own_address(), 0), Handler)
        self.node, self.address = node, "{}:{}".format(*self.server_address)
        self.rule = lambda step, forward: forward()
        self.batch_rule = None
        self.names_cell = names_cell
        self.steps, self.paths = [], []
        self.connections = []  # all that it has accepted
        self.last_paths = {}  # by connection
        self.forgotten = set()
        self.closed = threading.Event()
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def __exit__(self, *_):
        self.closed.set()
        self.shutdown()
        self.server_close()

    def hang(self, *_):
        """A rule that never answers."""
        self.closed.wait()

    def forget_connections(self):
        """The open connections go silent, as after a firewall's failover. New ones work."""
        self.forgotten = set(self.connections)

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
        self.server.steps.append(step)
        self.server.paths.append(self.path)
        self.server.last_paths[self.connection] = self.path
        cell = None  # of the node that responded last
        rule = (self.path == BATCH and self.server.batch_rule) or self.server.rule
        if self.connection in self.server.forgotten:
            rule = self.server.hang

        def forward(node=self.server.node):
            nonlocal cell
            with contextlib.closing(http.client.HTTPConnection(node, timeout=60)) as to:
                to.request(self.command, self.path, body, {"Content-Type": "application/json"})
                response = to.getresponse()
                cell = response.headers["Holdfast-Cell"]
                return response.status, response.read()
        if (answer := rule(step, forward)) is None:
            self.close_connection = True
            return
        self.send_response(answer[0])
        self.send_header("Content-Length", str(len(answer[1])))
        if cell and self.server.names_cell:
            self.send_header("Holdfast-Cell", cell)
        self.end_headers()
        self.wfile.write(answer[1])

    do_GET = do_POST = do_DELETE = answer

    def log_message(self, *_):
        pass
