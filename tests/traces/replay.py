"""Turns a trace's events into commands for a player, and its reports into the trace's actions.

README.md describes the format.
"""

import collections
import dataclasses
import itertools
import json
import re

from players import HOSTS

OWN_CELL, OTHER_CELL = "1111111111111111", "2222222222222222"
CELLS = {"own": OWN_CELL, "other": OTHER_CELL, "copy": OWN_CELL[:8] + OTHER_CELL[8:],
         "none": "0" * 16}
DEFAULT_TTL_MS = 60_000
ELECTION = "election"
WAITS_MS = {"open": 0, "acquire": 100, "release": 0, "renew": 0, "poll": 5000, "read": 0}
STATUSES = {"unavailable": 503, "unauthenticated": 403, "permissionDenied": 403, "notFound": 404,
            "notHeld": 409, "leaseNotFound": 410, "unknownHost": 421, "queued": 423,
            "resourceExhausted": 429}
ROUTES = {"sessions": "open", "lock": "leader"}  # by the last part of the path
RANGE = re.compile(r"\{(\d+)\.\.(\d+)\}")


class NotPending(Exception):
    """An event names an attempt or a stream that doesn't exist, or that the client has ended."""


def address_of(node):
    """No player opens a socket, so these addresses are never used."""
    return f"{node}:7" if node in HOSTS else f"127.99.0.{ord(node) - ord('a') + 1}:7"


def node_at(host):
    return chr(int(host.split(".")[-1]) - 1 + ord("a"))


def id_of(node):
    """A node's ID is its place in the alphabet. "none" is 0."""
    return 0 if node == "none" else ord(node) - ord("a") + 1


def name_of(session):
    return session.partition("-")[2]


def naturally(text):
    """A sort key that puts r9 before r10."""
    return [int(part) if part.isdigit() else part for part in re.split(r"(\d+)", text)]


def expand(text):
    """Turns r{1..3} into r1, r2 and r3, except in brackets."""
    if "[" in text or not (found := RANGE.search(text)):
        return [text]
    return [RANGE.sub(str(n), text) for n in range(int(found[1]), int(found[2]) + 1)]


def names_in(word):
    """The word is a name, or a list such as [r1,r2] or [r{1..3}]."""
    return [name for each in word.strip("[]").split(",") for name in expand(each)]


def fold(texts):
    """The reverse of expand(), for each run of three or more in a sorted list."""
    while texts:
        folded, count = texts[0], 1
        if found := re.search(r"\d+", folded):
            before, first, after = folded[:found.start()], int(found[0]), folded[found.end():]
            while texts[count:count + 1] == [f"{before}{first + count}{after}"]:
                count += 1
            if count >= 3:
                folded = f"{before}{{{first}..{first + count - 1}}}{after}"
            else:
                count = 1
        yield folded
        texts = texts[count:]


@dataclasses.dataclass
class Stream:
    """A connection that the client has dialled."""
    id: int
    name: str
    state: dict  # what its node reports, in the words of the traces
    is_connected: bool = False


@dataclasses.dataclass
class Attempt:
    """A request that the client has sent on a stream."""
    stream: Stream
    id: int
    route: str  # such as open, acquire, renew or delete
    sessions: list[str]  # their names, without the cell's ID
    body: dict

    @classmethod
    def of(cls, stream, message):
        line, _, text = message.partition("\n")
        number, method, target = line.split()
        body, parts = json.loads(text or "{}"), target.partition("?")[0].split("/")
        route = "delete" if method == "DELETE" else ROUTES.get(parts[-1], parts[-1])
        sessions = parts[3:4] or body.get("sessions", [])
        return cls(stream, int(number), route, [*map(name_of, sessions)], body)


class Replay:
    """The state of one trace. Each event is a method whose name begins with on_."""

    def __init__(self, player):
        self._player = player
        self._reports = []  # not yet turned into actions
        self._requests = set()  # the names that `start` has given
        self._counts = collections.Counter()  # of each request's attempts and each node's streams
        self._first_state = {}  # of each new stream
        self._streams = {}  # those that haven't ended, by name
        self._pending = {}  # attempts, by name
        self._ttls_ms = {}  # by session
        self._holds = collections.defaultdict(list)  # by session

    def advance(self, time_ms):
        """Returns the actions up to and including that time."""
        if time_ms > 0:  # the client is created at time 0
            self._tell("advance", toMs=time_ms)
        return self._take_actions()

    def apply(self, event):
        """Returns the actions that the event causes at once."""
        for each in expand(event):
            verb, *words = each.split()
            options = dict(word.split("=") for word in words if "=" in word)
            getattr(self, f"on_{verb}")(*(word for word in words if "=" not in word), **options)
        return self._take_actions()

    def on_endpoints(self, *words, tls=None, socket=None, members=None, leader="a"):
        nodes = [word for word in words if word not in ("pinned", "cold")]
        pin = [f"cell:{OWN_CELL}"] if "pinned" in words else []
        scheme = {None: "", "all": "https://"}[tls]
        # A socket's path is its node's IP address, which the players report as the host.
        endpoints = ["unix:" + address_of(node).partition(":")[0] if node == socket
                     else scheme + address_of(node) for node in nodes]
        members = members or sum(len(HOSTS.get(node, [node])) for node in nodes)
        self._first_state = {"cell": "own", "leader": leader, "ballot": 1, "members": members,
                             "retire": 0}
        self._tell("connect", endpoints=endpoints + pin, hosts=HOSTS)
        if "cold" not in words:
            self._tell("confirm", cell=OWN_CELL)
            self._take_actions()
            self.on_open(*self._streams)

    def on_start(self, names, kind, ttl=DEFAULT_TTL_MS, padding=0):
        self._requests.update(names_in(names))
        self._tell("start", requests=[
            {"name": name, "kind": kind, "path": f"/v1/sessions/{OWN_CELL}-{name}/{kind}",
             "ttlMs": int(ttl), "waitMs": WAITS_MS[kind], "padding": int(padding)}
            for name in names_in(names)])

    def on_lock(self, names, ttl=DEFAULT_TTL_MS):
        self._tell("lock", names=names_in(names), ttlMs=int(ttl))

    def on_release(self, name):
        self._tell("release", name=name)

    def on_leader(self, name):
        self._tell("leader", name=name, election=ELECTION)

    def on_cancel(self, name):
        self._tell("cancel", name=name)

    def on_close(self):
        self._tell("close")

    def on_rotate(self):
        self._tell("rotate")

    def on_resolve(self, host, *nodes):
        self._tell("resolve", hosts={host: [address_of(node).partition(":")[0] for node in nodes]})

    def on_connect(self, *names):
        for stream in map(self._stream, names):
            if not stream.is_connected:
                stream.is_connected = True
                self._tell("connected", stream=stream.id)

    def on_open(self, *names, **changes):
        self.on_connect(*names)
        self.on_state(*names, **changes)

    def on_state(self, *names, **changes):
        for stream in map(self._stream, names):
            assert stream.is_connected and changes.keys() <= stream.state.keys(), (stream, changes)
            stream.state |= changes
            state = stream.state
            self._receive(stream, 0, 200, {
                "cell": CELLS[state["cell"]], "node": id_of(state["node"]),
                "leader": id_of(state["leader"]), "ballot": int(state["ballot"]),
                "members": int(state["members"]), "retire": bool(int(state["retire"]))})

    def on_bytes(self, name):
        self._tell("bytes", stream=self._stream(name).id)

    def on_refuse(self, name, result, cell="own"):
        self.on_connect(name)
        status, body = self._error([], result)
        self._tell("refuse", stream=self._end(name).id, status=status,
                   cell="" if result.isdigit() else CELLS[cell],
                   body=json.dumps(body) if isinstance(body, dict) else body)

    def on_fail(self, name, error="reset"):
        assert error in ("reset", "tls"), f"unknown cause {error}"
        if error == "tls":
            self.on_connect(name)
        self._tell("fail", stream=self._end(name).id, error=error)

    def on_respond(self, name, result, session=None, holds=0, revision=None):
        if name not in self._pending:
            raise NotPending(name)
        attempt = self._pending.pop(name)
        cell_id = CELLS[attempt.stream.state["cell"]]
        if int(holds):
            self._holds[attempt.sessions[0]] = [{"lock": "other", "token": "1"}] * int(holds)
        if result.startswith("["):
            status, body = 200, self._renewals(attempt, names_in(result))
        elif result != "ok":
            status, body = self._error(attempt.sessions, result)
        elif attempt.route == "delete":
            status, body = 204, ""
        elif session:
            self._ttls_ms[session] = attempt.body["ttlMs"]
            status, body = 200, {"session": f"{cell_id}-{session}", **self._lease(session)}
            body |= {"lease": f"{int(revision):x}"} if revision else {}
        elif attempt.route == "leader":
            status, body = 200, {"name": ELECTION, "holders": [], "waiters": []}
        elif attempt.route in ("status", "read"):
            status, body = 200, {"cell": cell_id, **({"revision": revision} if revision else {})}
        elif "sessions" in attempt.body:
            status, body = 200, self._renewals(attempt, ["ok"] * len(attempt.sessions))
        else:
            status, body = 200, self._grant(attempt.sessions[0], attempt.body)
        self._receive(attempt.stream, attempt.id, status, body)

    def on_force(self, session):
        self._holds[session] = []

    def on_end(self):
        """Only lets time pass."""

    def _error(self, sessions, code):
        if code.isdigit():
            return int(code), "<h1>A proxy's page</h1>"
        lease = self._lease(sessions[0]) if code == "queued" else {}
        return STATUSES[code], {"error": {"code": code, "message": "the trace"}, **lease}

    def _renewals(self, attempt, results):
        """A trace lists the results in the order of the sessions' names."""
        codes = dict(zip(sorted(attempt.sessions, key=naturally), results, strict=True))
        return {"results": [self._lease(each) if codes[each] == "ok"
                            else self._error([each], codes[each])[1] for each in attempt.sessions]}

    def _grant(self, session, asked):
        """Only the changes of the public API name locks."""
        granted = [{"lock": each["name"], "token": "1"} for each in asked.get("locks", [])]
        self._holds[session] += granted
        if "lock" in asked:
            self._holds[session] = []
        return {**self._lease(session), **({"granted": granted} if granted else {})}

    def _lease(self, session):
        return {"validForMs": self._ttls_ms.get(session, DEFAULT_TTL_MS),
                "holds": self._holds[session]}

    def _tell(self, do, **fields):
        self._reports += self._player.obey(do, **fields)

    def _receive(self, stream, number, status, body):
        text = json.dumps(body) if isinstance(body, dict) else body
        self._tell("receive", stream=stream.id, message=f"{number} {status}\n{text}")

    def _stream(self, name):
        if name not in self._streams:
            raise NotPending(name)
        return self._streams[name]

    def _end(self, name):
        stream = self._stream(name)
        self._pending = {key: each for key, each in self._pending.items() if each.stream != stream}
        return self._streams.pop(name)

    def _take_actions(self):
        """The actions of one instant have no order, so they are sorted."""
        taken, self._reports, actions = self._reports, [], []
        for time, reports in itertools.groupby(taken, lambda each: round(each["atMs"])):
            # Simultaneous streams and attempts must get the same numbers in every language.
            texts = {self._describe(report) for report in sorted(reports, key=self._rank)} - {None}
            actions += [f"  {time} {text}" for text in fold(sorted(texts, key=naturally))]
        return actions

    def _rank(self, report):
        if report["action"] != "send":
            return 0 if report["action"] == "dial" else 3, "", ""
        stream = self._stream_with(report["stream"])
        request = report["message"].partition(" ")[2]
        return 2 if request.startswith("CANCEL") else 1, stream.name if stream else "", request

    def _stream_with(self, number):
        return next((each for each in self._streams.values() if each.id == number), None)

    def _describe(self, report):
        if report["action"] == "dial":
            node = node_at(report["host"])
            self._counts[node] += 1
            name = f"{node}{self._counts[node]}"
            state = {**self._first_state, "node": node}
            self._streams[name] = Stream(report["stream"], name, state)
            return f"dial {name}"
        if "stream" not in report:
            return " ".join(report[key] for key in ("action", "name", "result") if key in report)
        if not (stream := self._stream_with(report["stream"])):
            return None
        if report["action"] == "close":
            return f"close {self._end(stream.name).name}"
        number, _, rest = report["message"].partition(" ")
        if rest == "PING\n":
            return f"ping {stream.name}"
        if rest == "CANCEL\n":
            (name,) = (name for name, each in self._pending.items()
                       if each.stream == stream and each.id == int(number))
            del self._pending[name]
            return f"cancel {name}"
        return self._describe_send(Attempt.of(stream, report["message"]))

    def _describe_send(self, attempt):
        is_started = self._requests.intersection(attempt.sessions)
        request = attempt.sessions[0] if is_started else attempt.route
        self._counts[request] += 1
        name = f"{request}.{self._counts[request]}"
        self._pending[name] = attempt
        words = ["send", name, "on", attempt.stream.name]
        if attempt.sessions and not is_started:
            listed = ",".join(fold(sorted(attempt.sessions, key=naturally)))
            words += ["for", f"[{listed}]" if "sessions" in attempt.body else listed]
        if attempt.body.get("seq", 0) > 1:
            words.append(f"seq={attempt.body['seq']}")
        if attempt.body.get("waitMs"):
            words.append(f"wait={attempt.body['waitMs']}")
        return " ".join(words)


def replay(trace, player):
    """Returns the trace with the actions that this player's client took."""
    state, lines, comments = Replay(player), [], []
    for line in trace.splitlines():
        if not line or line.startswith("#"):
            comments.append(line)  # it stays with the next event
        elif not line.startswith(" "):
            time, event = line.split(maxsplit=1)
            lines += [*state.advance(int(time)), *comments, line]
            comments = []
            try:
                lines += state.apply(event)
            except NotPending as error:
                raise NotPending("\n".join([f"{error} is not pending after:", *lines])) from None
    return "\n".join([*lines, *comments, ""])
