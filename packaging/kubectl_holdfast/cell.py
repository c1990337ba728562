"""Queries and changes the cell by running lockctl in its pods.

There lockctl uses the daemon's unix socket, which needs no certificate and no access rule.
"""

from __future__ import annotations

import contextlib
import json
import re
from collections.abc import Iterator
from dataclasses import dataclass
from subprocess import CompletedProcess

from . import holders
from .cluster import NAME, Cluster, pod_name
from .console import Failure, NotYet, one_line, say
from .holders import Delay, Holder
from .kubectl import Json, Kubectl, Unreachable

STATUS_TIMEOUT_S, CHANGE_TIMEOUT_S = 5, 30
EXEC_ALLOWANCE_S = 15  # for kubectl to reach the container
# Exit codes of lockctl that a retry can't change: invalid, over a limit, denied, unsupported.
PERMANENT_ERRORS = (2, 73, 77, 78)
IDLE_CONDITION = '[ -n "$MAINTENANCE" ] && ! busybox pidof holdfastd >/dev/null'
EXIT_IDLE = 99
METRICS_URL = "127.0.0.1:7430/metrics"
# In a container without a daemon, lockctl would wait for its whole timeout.
UNLESS_IDLE = ("sh", "-c", f'if {IDLE_CONDITION}; then exit {EXIT_IDLE}; fi; exec "$@"', "sh")
# A cell's stored configuration may have addresses without a namespace.
POD_ADDRESS = re.compile(rf"{NAME}-([0-9]+)\.{NAME}(?:\.([^.:]+)(?:\.svc(?:\.[^:]*)?)?)?:[0-9]+")


class Refused(Failure):
    """lockctl has reported an error that a retry wouldn't fix."""

    def __init__(self, error: Json) -> None:
        super().__init__(error["message"])
        self.error = error


class WouldLockOut(Failure):
    """Enabling the access rules would deny current or recent users."""


def find_objects(output: bytes) -> list[Json]:
    """lockctl's results on stdout, or its notes and error on stderr, among kubectl's words."""
    found = []
    for line in output.splitlines():
        if line.startswith(b"{"):
            with contextlib.suppress(ValueError):
                found.append(dict(json.loads(line)))
    return found


def find_error(stderr: bytes) -> Json | None:
    return next((each["error"] for each in find_objects(stderr) if "error" in each), None)


def failure_of(index: int, done: CompletedProcess[bytes]) -> Failure:
    error = find_error(done.stderr)
    if error is None:
        return Unreachable(f"can't run lockctl in {pod_name(index)}: "
                           + (one_line(done.stderr) or "it printed no result"))
    return Refused(error) if done.returncode in PERMANENT_ERRORS else NotYet(error["message"])


def say_notes(stderr: bytes) -> None:
    for each in find_objects(stderr):
        if "note" in each:
            say(f"  lockctl: {each['note']['message']}")


@dataclass(frozen=True)
class Node:
    """A row of `lockctl members`."""

    id: int
    name: str
    address: str
    role: str
    is_voter: bool
    pod: int | None  # None: the address is not that of a pod in this namespace

    @property
    def is_empty(self) -> bool:
        """Its daemon runs, but has neither bootstrapped nor joined a cell."""
        return self.role == "founding"

    @property
    def responds(self) -> bool:
        return self.role != "unreachable"

    @property
    def is_external(self) -> bool:
        """Its address isn't a pod's name in any namespace, so it may run anywhere."""
        return not POD_ADDRESS.fullmatch(self.address)


@dataclass(frozen=True)
class View:
    """The cell as lockctl sees it from one pod."""

    pod: int
    cell: str
    nodes: list[Node]
    leader: Node | None
    has_rival: bool  # another cell at the members' addresses has a leader too

    @property
    def own(self) -> Node | None:
        """The daemon of the pod that was asked."""
        return next((node for node in self.nodes if node.name == pod_name(self.pod)), None)

    @property
    def members(self) -> list[Node]:
        """lockctl also lists a daemon that responds at a member's address under another ID."""
        silent = {node.pod for node in self.nodes if not node.responds} - {None}
        return [node for node in self.nodes
                if node.is_voter or not node.responds or node.pod not in silent]

    def member_at(self, index: int) -> Node | None:
        return next((node for node in self.members if node.pod == index), None)

    def has_member(self, node_id: int) -> bool:
        return any(node.id == node_id for node in self.members)

    def require_own_members(self) -> None:
        """Pods that were copied from another namespace would forward changes to the original."""
        pods = [node.pod for node in self.members]
        for node in self.members:
            if node.pod is None:
                raise Failure(
                    f"node {node.id} has the address {node.address}, which is not a pod of this "
                    "namespace. If the volumes were copied from another namespace, make them a "
                    "separate cell with `kubectl holdfast recover`. Otherwise correct the address "
                    "with `lockctl member update`")
            if pods.count(node.pod) > 1:
                raise Failure(f"several members have an address of {pod_name(node.pod)}. Remove "
                              "the one that doesn't run there with `lockctl member remove`")
        if self.has_rival:
            raise Failure("the pods belong to two cells, which both have a leader and grant the "
                          f"same locks. See `lockctl status` in {pod_name(self.pod)}")


class Cell:
    def __init__(self, kubectl: Kubectl, cluster: Cluster) -> None:
        self._kubectl, self._cluster = kubectl, cluster
        self.exec_errors: dict[int, str] = {}  # pod -> why the last `view_from` couldn't ask it

    def address_of(self, index: int) -> str:
        return f"{pod_name(index)}.{NAME}.{self._kubectl.namespace}.svc:7420"

    def _run(self, index: int, timeout_s: int, *arguments: str) -> CompletedProcess[bytes]:
        done = self._kubectl.exec(pod_name(index), *UNLESS_IDLE, "lockctl", "-o", "json",
                                  "--timeout", f"{timeout_s}s", *arguments,
                                  timeout_s=timeout_s + EXEC_ALLOWANCE_S)
        if done.returncode == EXIT_IDLE:
            raise NotYet(f"{pod_name(index)} is in maintenance")
        return done

    def _lockctl_rows(self, index: int, timeout_s: int, *arguments: str) -> list[Json]:
        done = self._run(index, timeout_s, *arguments)
        # `members` prints its result even if it then fails because it has found two cells.
        if rows := find_objects(done.stdout):
            return rows
        raise failure_of(index, done)

    def _lockctl(self, index: int, timeout_s: int, *arguments: str) -> Json:
        return self._lockctl_rows(index, timeout_s, *arguments)[0]

    # -- queries -----------------------------------------------------------------------------------

    def _node(self, row: Json) -> Node:
        found = POD_ADDRESS.fullmatch(row["address"])
        pod = int(found[1]) if found and found[2] in (None, self._kubectl.namespace) else None
        return Node(row["id"], row["name"], row["address"], row["role"], row["voter"], pod)

    def view_from(self, index: int) -> View | None:
        """None if the pod's daemon doesn't respond."""
        self.exec_errors.pop(index, None)
        try:
            result = self._lockctl(index, STATUS_TIMEOUT_S, "members")
        except Unreachable as error:
            self.exec_errors[index] = str(error)
            return None
        except (NotYet, Refused):
            return None
        nodes = [self._node(row) for row in result["members"]]
        leader = next((node for node in nodes if node.id == result["leader"]), None)
        return View(index, result["cell"], nodes, leader,
                    any(other["leader"] for other in result.get("otherCells", [])))

    def views(self) -> Iterator[View]:
        """Asks each running pod in turn. Ready pods come first, because a dead one takes long."""
        pods = self._cluster.pods()
        self.exec_errors.clear()
        for index in sorted(pods, key=lambda index: not pods[index].is_ready):
            if pods[index].is_running and (view := self.view_from(index)):
                yield view

    def leaders_view(self) -> View:
        """The current membership. Refuses a cell with members outside this namespace."""
        for view in self.views():
            if view.leader is None or view.leader.pod is None:
                if view.cell:
                    view.require_own_members()
                continue
            if view.leader.pod != view.pod:
                # A removed node lists itself, and a DNS cache may hide a member from a follower.
                theirs = self.view_from(view.leader.pod)
                view = theirs if theirs and theirs.leader else view
            view.require_own_members()
            return view
        unready = [self._cluster.describe(index, pod)
                   for index, pod in self._cluster.pods().items() if not pod.is_ready]
        raise NotYet("; ".join(["the cell has no leader that `kubectl exec` reaches", *unready,
                                *self.exec_errors.values()]))

    def is_healthy(self, view: View, member: Node) -> bool:
        """For 30 s after a pod's restart, a DNS cache may hide it from lockctl in other pods."""
        if member.responds or member.pod is None:
            return member.responds and not member.is_empty
        own = self.view_from(member.pod)
        return bool(own and own.leader and own.cell == view.cell and own.own
                    and own.own.id == member.id and not own.own.is_empty)

    def check_spare_voter(self, index: int) -> None:
        try:
            status = self._lockctl(index, STATUS_TIMEOUT_S, "status")
        except Refused as refusal:
            raise NotYet(f"can't get the cell's status from {pod_name(index)}: {refusal}") from None
        if status["mayFail"] < 1:
            raise NotYet(f"the cell can't spare a voter: see `lockctl status` in {pod_name(index)}")

    def reports_no_leader(self, index: int) -> bool:
        """The daemon's own opinion. lockctl would also ask the other nodes."""
        with contextlib.suppress(Unreachable):
            done = self._kubectl.exec(
                pod_name(index), "busybox", "timeout", str(STATUS_TIMEOUT_S), "wget", "-q", "-Y",
                "off", "-O", "-", METRICS_URL, timeout_s=STATUS_TIMEOUT_S + EXEC_ALLOWANCE_S)
            return b"holdfast_has_leader 0" in done.stdout.splitlines()
        return False

    def leases(self, leader: int) -> tuple[int, list[Holder | Delay]]:
        """The number of leases, the holders with the longest TTL plus lock-delay, and the longest
        delays. Those are read last, because a holder's lease may expire between the queries."""
        rows = self._lockctl_rows(leader, CHANGE_TIMEOUT_S, "sql", holders.QUERY)
        delays = self._lockctl_rows(leader, CHANGE_TIMEOUT_S, "sql", holders.DELAY_QUERY)
        return int(rows[0]["leases"]), [*(Holder.of(row) for row in rows if row["lease"]),
                                        *map(Delay.of, delays)]

    # -- access rules ------------------------------------------------------------------------------

    def _access_of(self, index: int, who: str) -> Json:
        return self._lockctl(index, STATUS_TIMEOUT_S, "acl", "test", who, "")

    def enforces_rules(self, view: View) -> bool:
        return bool(self._access_of(view.pod, "*")["enabled"])

    def enable_rules(self, administrator: str, *, force: bool) -> None:
        """Safe to repeat. `acl` prints no result, so the rules are read back."""
        pod = self.leaders_view().pod
        for arguments in ["set", administrator, "", "admin"], ["enable", *["--force"] * force]:
            self._kubectl.before_change()
            done = self._run(pod, CHANGE_TIMEOUT_S, "acl", *arguments)
            if done.returncode == 0:
                continue
            # A conflict for which lockctl doesn't offer the option is about the nodes, and passes.
            error = find_error(done.stderr)
            if error and error["code"] == "conflict" and "--force" in error["message"]:
                say_notes(done.stderr)
                raise WouldLockOut("the clients that are listed above would lose their locks")
            raise failure_of(pod, done)
        access = self._access_of(pod, administrator)
        if not access["enabled"] or access["right"] != "admin":
            raise NotYet("the change of the rules hasn't taken effect")

    # -- membership changes, each of which is safe to repeat ---------------------------------------

    def _change(self, subject: int, *arguments: str) -> None:
        """Avoids the pod `subject`, whose daemon exits when it is removed."""
        view = self.leaders_view()
        others = [node.pod for node in view.members if node.pod is not None and node.pod != subject
                  and node.responds and not node.is_empty]
        obstacle = NotYet(f"no member but {pod_name(subject)} responds")
        for index in [view.pod] if view.pod != subject else others:
            try:
                self._kubectl.before_change()
                self._lockctl(index, CHANGE_TIMEOUT_S, "member", *arguments)
                return
            except NotYet as error:
                obstacle = error
        raise obstacle

    def add(self, index: int, first_id: int) -> int:
        """Adds a learner under the first ID from `first_id` that the cell has never used."""
        node_id = first_id
        while True:
            try:
                self._change(index, "add", f"{node_id}={self.address_of(index)}")
                return node_id
            except Refused as refusal:
                if "removed" not in refusal.error:
                    raise
            node_id += 1

    def promote(self, index: int, node_id: int) -> None:
        self._change(index, "promote", str(node_id))

    def remove(self, index: int, node_id: int) -> bool:
        """True if the node is removed, now or earlier. False if it never was a member."""
        try:
            self._change(index, "remove", str(node_id))
        except Refused as refusal:
            if refusal.error["code"] != "invalidArgument":
                raise
            return False
        return True
