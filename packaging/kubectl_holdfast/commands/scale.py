"""`scale`: brings the members, the pods and the manifest to three or five, from any state."""

from ..cluster import FIRST_PODS, ID_PREFIX, IDS, STUCK_POD_ADVICE, claim_name, pod_name
from ..console import Failure, NotYet
from ..deployment import Deployment
from ..membership import Seat
from ..plan import Plan
from ..tls import require_setting_for_empty_pod

LARGEST_SIZE = 5


def plan(deployment: Deployment, size: int) -> Plan:
    cluster, manifest = deployment.cluster, deployment.manifest
    replicas = cluster.require_stateful_set().replicas
    deployment.require_no_restore()
    manifest.require_file()
    view = deployment.require_leader()
    end = max(LARGEST_SIZE, *((node.pod or 0) + 1 for node in view.members), replicas)
    seats = [Seat(deployment, view, index) for index in range(end)]
    newcomers = [seat for seat in seats[:size] if not (seat.member and seat.member.is_voter)]
    if newcomers and newcomers[0].index < FIRST_PODS:
        raise Failure(f"{newcomers[0].name} is not a voter. First run `kubectl holdfast replace "
                      f"{newcomers[0].name}`")
    if newcomers:
        require_setting_for_empty_pod(deployment, newcomers[0].index)
    leavers = [seat for seat in reversed(seats[size:]) if seat.member or seat.removal]
    if any(seat.member and seat.member.is_voter for seat in leavers):
        require_healthy(deployment, min(size, replicas))

    steps = Plan(f"The cell has {size} voters. Clients should list {pod_name(0)} to "
                 f"{pod_name(size - 1)} in their endpoints.")
    for seat in leavers:
        if seat.member:
            seat.plan_removal(steps, seat.member)
    for seat in newcomers:
        if seat.member is None:
            seat.plan_leftover_deletion(steps)
    for seat in newcomers:
        seat.plan_addition(steps, seat.member)
    if manifest.needs_edit(size, steps.notes):
        steps.add(f"set `replicas: {size}` in {manifest.path}", manifest.set_replicas, size)
    if replicas != size:
        steps.add(f"scale the StatefulSet from {replicas} to {size} pods", cluster.set_replicas,
                  size)
    for seat in newcomers:
        seat.plan_promotion(steps)
    plan_cleanup(deployment, steps, size, leavers)
    steps.needs_confirmation = bool(steps.steps)
    added = range(FIRST_PODS, size)
    ready = {index for index, pod in cluster.pods().items() if pod.is_ready}
    if newcomers or not ready.issuperset(added):
        steps.add("wait until the new pods are ready", deployment.wait_until_ready, added)
    for seat in seats[FIRST_PODS:]:
        seat.plan_forgetting(steps)
    return steps


def require_healthy(deployment: Deployment, size: int) -> None:
    """The cell itself would accept a removal that leaves it unable to spare a voter."""
    def check() -> None:
        view = deployment.cell.leaders_view()
        for node in view.members:
            if node.pod in range(size) and not deployment.cell.is_healthy(view, node):
                raise NotYet(f"node {node.id} at {node.address} is unreachable or has no data")

    deployment.settle("the remaining voters to be healthy", check,
                      "A smaller cell would depend on that node. Repair or replace it first.")


def plan_cleanup(deployment: Deployment, steps: Plan, size: int, leavers: list[Seat]) -> None:
    cluster = deployment.cluster
    for index in cluster.claims():
        if index >= size and all(seat.index != index for seat in leavers):
            steps.notes.append(f"the claim {claim_name(index)} belongs to no member, and is kept.")
    if not leavers:
        return
    steps.add("wait until the removed pods are gone", deployment.wait, "the pods to be deleted",
              lambda: cluster.check_no_pods_from(size), STUCK_POD_ADVICE)
    for seat in leavers:
        seat.plan_claim_deletion(steps)
    steps.add(f"delete the removed pods' IDs from {IDS}", cluster.change_ids,
              {f"{ID_PREFIX}{seat.index}": None for seat in leavers})
