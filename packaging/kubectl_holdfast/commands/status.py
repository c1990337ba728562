"""`status`: shows the pods beside the members, and where they disagree."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from ..cell import Node, View
from ..cluster import IDS, MAINTENANCE, Ids, Pod, claim_name, pod_name
from ..console import Failure, print_table, say
from ..deployment import Deployment
from ..journal import INSTALL, RESTORE
from ..lease import LEASE, holder_of
from ..outlook import Outlook
from ..tls import describe_rules_off

NO_IDS_WARNING = (
    f"the ConfigMap {IDS} assigns no ID, so pods that lose their volumes can bootstrap a second "
    f"cell. Run `kubectl create configmap {IDS} --from-literal=ID_OF_POD_0=1`")


def show(deployment: Deployment, outlook: Outlook) -> None:
    cluster = deployment.cluster
    deployment.journal.load()
    problems = list(unfinished_commands(deployment, outlook))
    stateful_set = cluster.stateful_set()
    if stateful_set is None:
        print_problems(problems)
        stateful_set = cluster.require_stateful_set()
    replicas, pods, ids = stateful_set.replicas, cluster.pods(), cluster.ids_or_defaults()
    views = {view.pod: view for view in deployment.cell.views()}
    exec_errors = list(deployment.cell.exec_errors.values())
    best = max((view for view in views.values() if view.cell), default=None, key=lambda view: (
        view.leader is not None, view.leader is not None and view.leader.pod == view.pod))
    members = best.members if best else []
    voters = sum(node.is_voter for node in members)

    leader = f"node {best.leader.id}" if best and best.leader else "none"
    say(f"cell {best.cell if best else 'unknown'}  leader {leader}  {replicas} replicas"
        + (f"  {voters} voters" if best else ""))
    print_table([("POD", "STATE", "NODE", "VOTES", "ROLE", "ADDRESS"),
                 *rows(replicas, pods, members)])

    if best and best.leader and voters != replicas and not deployment.journal.progress():
        problems.append(f"the StatefulSet has {replicas} replicas, but the cell has {voters} "
                        "voters. Use `kubectl holdfast scale`, or `replace` for a single pod")
    if len(cells := {view.cell for view in views.values()} - {""}) > 1:
        problems.append(f"the pods belong to different cells: {', '.join(sorted(cells))}")
    if ids.in_maintenance:
        problems.append(f"{MAINTENANCE} is set in {IDS}, so pods start without their daemons")
    if not ids.assigned:
        problems.append(NO_IDS_WARNING)
    problems += pod_problems(deployment, replicas, pods, views)
    problems += exec_errors
    if best:
        problems += member_problems(best, replicas, ids)
    if best and best.leader and best.pod in pods and not pods[best.pod].container.is_plaintext:
        problems += rule_problems(deployment, best)
    problems += claim_problems(deployment, replicas, members)
    print_problems(problems)
    if exec_errors and not views:
        raise Failure(f"can't tell whether the cell has a leader: {exec_errors[0]}")
    if not best or not best.leader:
        raise Failure(f"the cell has no leader. {deployment.advice_without_leader()}")
    if not problems:
        say("The pods and the members agree.")


def print_problems(problems: list[str]) -> None:
    for problem in problems:
        say(f"warning: {problem}")


def rows(replicas: int, pods: dict[int, Pod], members: list[Node]) -> Iterator[tuple[str, ...]]:
    def columns(node: Node) -> tuple[str, ...]:
        return (str(node.id), "yes" if node.is_voter else "no",
                "empty" if node.is_empty else node.role, node.address)

    seated = {node.pod for node in members if node.pod is not None}
    for index in sorted({*range(replicas), *pods, *seated}):
        state = pods[index].state if index in pods else "Missing"
        for row in [columns(node) for node in members if node.pod == index] or [("-",) * 4]:
            yield (pod_name(index), state, *row)
    yield from (("-", "-", *columns(node)) for node in members if node.pod is None)


def unfinished_commands(deployment: Deployment, outlook: Outlook) -> Iterator[str]:
    with contextlib.suppress(Failure):  # a user who only watches may not be allowed to read it
        if lease := deployment.kubectl.get("configmap", LEASE):
            yield f"{holder_of(lease)} is running, or was killed"
    for key in deployment.journal.keys():
        if key == RESTORE and (progress := deployment.journal.progress()):
            yield outlook.describe(progress)
        else:
            what = "`install`" if key == INSTALL else f"a `scale` or `replace` of {key}"
            yield f"{what} is unfinished. Run the same command again"


def pod_problems(deployment: Deployment, replicas: int, pods: dict[int, Pod],
                 views: dict[int, View]) -> Iterator[str]:
    can_replace = any(view.leader for view in views.values()) and not deployment.journal.progress()
    for index in range(replicas):
        own = views[index].own if index in views else None
        if own and own.is_empty:
            advice = f". If it lost its volume, run `kubectl holdfast replace {pod_name(index)}`"
            yield f"{pod_name(index)} has no data" + (advice if can_replace else "")
        elif index not in pods or not pods[index].is_ready:
            yield deployment.cluster.describe(index, pods.get(index))


def member_problems(view: View, replicas: int, ids: Ids) -> Iterator[str]:
    for node in view.members:
        if node.pod is None:
            yield f"node {node.id} is at {node.address}, which is not a pod of this namespace"
            continue
        name = pod_name(node.pod)
        if node.pod >= replicas:
            yield f"node {node.id} is a member, but {replicas} replicas don't include {name}"
        elif not node.responds:
            yield f"node {node.id} ({name}) is unreachable"
        if not node.is_voter:
            yield f"node {node.id} ({name}) is a learner, and doesn't vote"
        if ids.node_of(node.pod) not in (node.id, None):
            yield f"{name} is node {node.id}, but {IDS} starts it as node {ids.node_of(node.pod)}"
    for index in range(replicas):
        if view.member_at(index) is None:
            yield f"{pod_name(index)} is not a member"


def rule_problems(deployment: Deployment, view: View) -> Iterator[str]:
    try:
        if not deployment.cell.enforces_rules(view):
            yield f"the cell has TLS, but access rules are off, {describe_rules_off(deployment)}"
    except Failure as failure:
        yield f"can't tell whether access rules are on: {failure}"


def claim_problems(deployment: Deployment, replicas: int, members: list[Node]) -> Iterator[str]:
    for index, claim in deployment.cluster.claims().items():
        if claim.is_terminating:
            yield f"the claim {claim_name(index)} is being deleted, and goes with its pod"
        elif members and index >= replicas and all(node.pod != index for node in members):
            yield f"the claim {claim_name(index)} belongs to no pod and no member"
