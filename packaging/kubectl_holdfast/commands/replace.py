"""`replace`: brings back a pod that lost its data, under a new node ID and with a new volume."""

from __future__ import annotations

from ..cell import Node, View
from ..cluster import FIRST_PODS, pod_name
from ..console import Failure, NotYet
from ..deployment import Deployment
from ..diagnosis import evidence_of_loss, scale_up_advice
from ..membership import Seat
from ..plan import Plan
from ..tls import require_setting_for_empty_pod
from ..waiting import GaveUp, wait

POD_START_S = 30.0


def plan(deployment: Deployment, index: int, discard_volume: bool) -> Plan:
    replicas = deployment.cluster.require_stateful_set().replicas
    if index >= replicas:
        raise Failure(f"there is no pod {pod_name(index)}, because the StatefulSet has {replicas} "
                      "replicas. " + (scale_up_advice(deployment.cluster)
                                      or "To resize the cell, use `kubectl holdfast scale`"))
    deployment.require_no_restore()
    view = deployment.require_leader()
    seat = Seat(deployment, view, index)
    member, removal = seat.member, seat.removal
    assigned = deployment.cluster.ids_or_defaults().node_of(index)
    if member is None and removal is None and assigned is None and index >= FIRST_PODS:
        raise Failure(f"{seat.name} is not a member. To add it, use `kubectl holdfast scale 5`")

    is_successor = member is not None and removal is not None and member.id != removal.node
    steps = Plan(f"{seat.name} is a voter again.")
    if member is None:
        seat.plan_leftover_deletion(steps)
    elif not member.is_voter and (is_successor or assigned != member.id):
        # Its pod may be empty, but only because it has yet to join.
        steps.notes.append(f"node {member.id} has already been added for {seat.name}.")
    elif reason := why_replace(deployment, index, member, discard_volume):
        steps.notes.append(f"{reason}.")
        seat.plan_removal(steps, member)
        seat.plan_claim_deletion(steps)
        member = None
    elif member.is_voter and not is_successor:
        steps = Plan(f"{seat.name} is healthy (node {member.id}), so it wasn't replaced.",
                     needs_confirmation=False)
        seat.plan_forgetting(steps)
        return steps

    if member is None or not member.is_voter:
        require_setting_for_empty_pod(deployment, index)
        seat.plan_addition(steps, member)
        seat.plan_promotion(steps)
    steps.add(f"wait until {seat.name} is ready", deployment.wait_until_ready, [index])
    seat.plan_forgetting(steps)
    return steps


def why_replace(deployment: Deployment, index: int, member: Node, discard_volume: bool) -> str:
    """Empty if the member is healthy. A pod that is just starting gets time to show which it is."""
    def is_healthy(view: View) -> bool:
        return any(deployment.cell.is_healthy(view, node) for node in view.members
                   if node.id == member.id)

    def diagnose() -> str:
        # Health comes first: a pod keeps its volume mounted after the claim has become Lost.
        if is_healthy(deployment.cell.leaders_view()):
            return ""
        # Without the setting, an empty pod exits before it can show that it is empty.
        require_setting_for_empty_pod(deployment, index)
        if evidence := evidence_of_loss(deployment.cluster, deployment.cell, index):
            return evidence
        pod = deployment.cluster.pods().get(index)
        raise NotYet(f"node {member.id} is unreachable, and "
                     f"{deployment.cluster.describe(index, pod)}")

    try:
        return wait(
            f"{pod_name(index)} to show whether it has its data", diagnose,
            min(deployment.timeout_s, POD_START_S),
            "That is not evidence that its data is gone. If the pod can't be repaired, add "
            "--discard-volume, which deletes whatever its volume holds.")
    except GaveUp:
        if not discard_volume:
            raise
    if is_healthy(deployment.require_leader()):
        return ""
    return f"node {member.id} is unreachable, and its volume may still have its data"
