"""Turns a trace's events into commands for a player, and its reports into the trace's actions.

README.md describes the format.
"""

import collections
import dataclasses
import json
import re

from players import HOSTS

OWN_CELL, OTHER_CELL = "1111111111111111", "2222222222222222"
CELLS = {"own": OWN_CELL, "other": OTHER_CELL, "copy": OWN_CELL[:8] + OTHER_CELL[8:]}
DEFAULT_TTL_MS = 60_000
ELECTION = "election"
WAITS_MS = {"open": 0, "acquire": 100, "release": 0, "renew": 0, "poll": 5000, "read": 0}
STATUSES = {"unavailable": 503, "unauthenticated": 403, "permissionDenied": 403, "notFound": 404,
            "notHeld": 409, "leaseNotFound": 410, "unknownHost": 421, "queued": 423,
            "resourceExhausted": 429}
# Results of one change in a batch that are neither a success nor an error.
MALFORMED = {"emptyBody": {"status": 200, "body": {}}, "textBody": {"status": 200, "body": "text"},
             "empty": {}, "null": None}
ROUTES = {"sessions": "open", "status": "check", "lock": "leader"}  # by the last part of the path
RANGE = re.compile(r"\{(\d+)\.\.(\d+)\}")


class NotPending(Exception):
    """The trace responds to an attempt that the client hasn't sent, or has cancelled."""


def address_of(node):
    """No player opens a socket, so these addresses are never used."""
    return f"{node}:7" if node in HOSTS else f"127.99.0.{ord(node) - ord('a') + 1}:7"


def node_at(host):
    return chr(int(host.split(".")[-1]) - 1 + ord("a"))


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
class Attempt:
    """An HTTP request that the client has sent."""
    id: int
    node: str
    route: str  # such as open, acquire, renew, batch or delete
    sessions: list[str]  # their names, without the cell's ID
    body: dict

    @classmethod
    def of(cls, report):
        body, parts = json.loads(report["body"] or "{}"), report["path"].split("/")
        route = "delete" if report["method"] == "DELETE" else ROUTES.get(parts[-1], parts[-1])
        sessions = (parts[3:4] or body.get("sessions")
                    or [change["session"] for change in body.get("changes", [])])
        return cls(report["id"], node_at(report["host"]), route, [*map(name_of, sessions)], body)


class Replay:
    """The state of one trace. Each event is a method whose name begins with on_."""

    def __init__(self, player):
        self._player = player
        self._reports = []  # not yet turned into actions
        self._requests = set()  # the names that `start` has given
        self._counts = collections.Counter()  # of each request's attempts
        self._names = {}  # of all attempts, by ID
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

    def on_endpoints(self, *words, tls=None, socket=None):
        nodes = [word for word in words if word not in ("pinned", "unconfirmed")]
        pin = [f"cell:{OWN_CELL}"] if "pinned" in words else []
        scheme = {None: "", "all": "https://"}[tls]
        # A socket's path is its node's IP address, which the players report as the host.
        endpoints = ["unix:" + address_of(node).partition(":")[0] if node == socket
                     else scheme + address_of(node) for node in nodes]
        self._tell("connect", endpoints=endpoints + pin, hosts=HOSTS)
        if "unconfirmed" not in words:
            # A survey without responses confirms the cell, and leaves no connection behind.
            for report in self._player.obey("confirm", cell=OWN_CELL):
                self._tell("fail", id=report["id"], error="reset")

    def on_start(self, names, kind, ttl=DEFAULT_TTL_MS):
        self._requests.update(names_in(names))
        self._tell("start", requests=[
            {"name": name, "kind": kind, "path": f"/v1/sessions/{OWN_CELL}-{name}/{kind}",
             "ttlMs": int(ttl), "waitMs": WAITS_MS[kind]} for name in names_in(names)])

    def on_lock(self, names, ttl=DEFAULT_TTL_MS):
        self._tell("lock", names=names_in(names), ttlMs=int(ttl))

    def on_session(self, name, ttl=DEFAULT_TTL_MS):
        self._tell("session", name=name, ttlMs=int(ttl))

    def on_release(self, name):
        self._tell("release", name=name)

    def on_leader(self, name):
        self._tell("leader", name=name, election=ELECTION)

    def on_cancel(self, name):
        self._tell("cancel", name=name)

    def on_fail(self, name, error):
        assert error in ("reset", "refused", "tls", "descriptors"), f"unknown cause {error}"
        self._tell("fail", id=self._take_pending(name).id, error=error)

    def on_respond(self, name, result, leader=None, cell="own", session=None, members=0,
                   leads=1, holds=0, revision=None):
        attempt, cell_id = self._take_pending(name), CELLS[cell]
        if int(holds):
            self._holds[attempt.sessions[0]] = [{"lock": "other", "token": "1"}] * int(holds)
        if result.isdigit():
            status, body = int(result), "<h1>A proxy's page</h1>"
        elif result.startswith("["):
            status, body = 200, self._batch_results(attempt, names_in(result))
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
        elif attempt.route in ("check", "read"):
            status = 200
            body = {"cell": cell_id, "leader": int(leads), "nodes": [{}] * int(members)}
            body |= {"revision": revision} if revision else {}
        else:
            status, body = 200, self._success(attempt)
        self._tell("respond", id=attempt.id, status=status, cell=cell_id,
                   leader=address_of(leader) if leader else "",
                   body=json.dumps(body) if isinstance(body, dict) else body)

    def on_force(self, session):
        self._holds[session] = []

    def on_close(self):
        self._tell("close")

    def on_end(self):
        """Only lets time pass."""

    def _success(self, attempt):
        if "sessions" in attempt.body:
            return {"results": [self._lease(each) for each in attempt.sessions]}
        if "changes" in attempt.body:
            return self._batch_results(attempt, ["ok"] * len(attempt.sessions))
        return self._grant(attempt.sessions[0], attempt.body)

    def _error(self, sessions, code):
        lease = self._lease(sessions[0]) if code == "queued" else {}
        return STATUSES[code], {"error": {"code": code, "message": "the trace"}, **lease}

    def _batch_results(self, attempt, results):
        """A trace lists the results in the order of the sessions' names."""
        by_session = dict(zip(sorted(attempt.sessions, key=naturally), results))
        return {"results": [self._batch_result(session, change, by_session[session])
                            for session, change in zip(attempt.sessions, attempt.body["changes"])
                            if session in by_session]}

    def _batch_result(self, session, change, result):
        if result in MALFORMED:
            return MALFORMED[result]
        if result == "ok":
            return {"status": 200, "body": self._grant(session, change.get("acquire", {}))}
        status, body = self._error([session], result)
        return {"status": status, "body": body}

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

    def _take_pending(self, name):
        if name not in self._pending:
            raise NotPending(name)
        return self._pending.pop(name)

    def _take_actions(self):
        """The actions of one instant have no order, so they are sorted."""
        instants, reports, self._reports = collections.defaultdict(set), self._reports, []
        # Simultaneous attempts must get the same numbers in every language.
        for report in sorted(reports, key=lambda each: (
                round(each["atMs"]), each["action"] != "send", each.get("host"), each.get("path"))):
            instants[round(report["atMs"])].add(self._describe(report))
        return [f"  {time} {action}" for time, actions in instants.items()
                for action in fold(sorted(actions, key=naturally))]

    def _describe(self, report):
        if report["action"] == "send":
            return self._describe_send(Attempt.of(report))
        if report["action"] == "hang up":
            self._pending.pop(self._names[report["id"]], None)
            return f"hang up {self._names[report['id']]}"
        return " ".join(report[key] for key in ("action", "name", "result") if key in report)

    def _describe_send(self, attempt):
        is_started = attempt.route != "batch" and self._requests.intersection(attempt.sessions)
        request = attempt.sessions[0] if is_started else attempt.route
        self._counts[request] += 1
        name = self._names[attempt.id] = f"{request}.{self._counts[request]}"
        self._pending[name] = attempt
        words = ["send", name, "to", attempt.node]
        if attempt.sessions and not is_started:
            listed = ",".join(fold(sorted(attempt.sessions, key=naturally)))
            words += ["for", f"[{listed}]" if {"sessions", "changes"} & {*attempt.body} else listed]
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
