"""The steps that take a pod's member out of the cell, and that bring a pod in under a new ID.

Their order keeps a member's volume safe:

1. Record the member and the UID of its claim.
2. Remove the member.
3. Delete that claim, and wait until it is gone.
4. Add a learner, and only then put its ID into holdfast-ids.

Kubernetes may restart a container at any moment, with the ID that holdfast-ids has then. If step 4
came before step 3, the new node could join with the volume that is about to be deleted.
"""

from __future__ import annotations

from dataclasses import asdict, dataclass

from .cell import Node, View
from .cluster import ID_PREFIX, IDS, STUCK_POD_ADVICE, claim_name, pod_name
from .console import Failure, NotYet, say
from .deployment import Deployment
from .plan import Plan


@dataclass(frozen=True)
class Removal:
    """The journal's record of a pod's outgoing member."""

    cell: str
    node: int
    claim_uid: str | None  # None: the pod had no claim


class Seat:
    """A pod's place in the cell, as it was when the plan was made."""

    def __init__(self, deployment: Deployment, view: View, index: int) -> None:
        self._deployment, self._view = deployment, view
        self.index, self.name = index, pod_name(index)
        self.member = view.member_at(index)
        self._will_have_record = self.name in deployment.journal.keys()

    @property
    def removal(self) -> Removal | None:
        """A record from a deleted or restored cell says nothing about this one."""
        record = self._deployment.journal.get(self.name)
        return Removal(**record) if record and record["cell"] == self._view.cell else None

    # -- planning ----------------------------------------------------------------------------------

    def plan_removal(self, plan: Plan, member: Node) -> None:
        self._will_have_record = True
        plan.add(f"remove node {member.id} ({self.name}) from the cell", self._remove, member.id)

    def plan_claim_deletion(self, plan: Plan) -> None:
        plan.add(f"delete the claim {claim_name(self.index)} and its data", self._delete_claim)

    def plan_leftover_deletion(self, plan: Plan) -> None:
        """For a pod without a member, whose claim may still have a removed member's data."""
        cluster = self._deployment.cluster
        claim = cluster.claims().get(self.index)
        former = cluster.ids_or_defaults().node_of(self.index)
        if claim is None:
            return
        if self.removal:
            if self.removal.claim_uid == claim.uid:
                self.plan_claim_deletion(plan)
        elif former is not None and not self._view.has_member(former):
            self._will_have_record = True
            plan.add(f"delete the claim {claim_name(self.index)} and its data, if the cell "
                     f"confirms that its node {former} was removed", self._delete_leftover, former)

    def plan_addition(self, plan: Plan, learner: Node | None) -> None:
        """`learner` is the one that an interrupted command has added."""
        if learner is None:
            plan.add(f"add {self.name} as a learner under an unused ID, and put that into {IDS}",
                     self._add)
        elif self._deployment.cluster.ids_or_defaults().assigned.get(self.index) != learner.id:
            plan.add(f"put {self.name}'s ID, {learner.id}, into {IDS}", self._assign, learner.id)

    def plan_promotion(self, plan: Plan) -> None:
        plan.add(f"start {self.name} under its new ID, and promote it", self._start_and_promote)

    def plan_forgetting(self, plan: Plan) -> None:
        if self._will_have_record:
            plan.add(f"delete the progress record of {self.name}", self._deployment.journal.drop,
                     self.name)

    # -- leaving -----------------------------------------------------------------------------------

    def _record(self, node_id: int) -> None:
        if self.removal is None or self.removal.node != node_id:
            claim = self._deployment.cluster.claims().get(self.index)
            removal = Removal(self._view.cell, node_id, claim.uid if claim else None)
            self._deployment.journal.put(self.name, asdict(removal))

    def _ask_to_remove(self, node_id: int) -> bool:
        return self._deployment.wait(f"the cell to remove node {node_id}",
                                     lambda: self._deployment.cell.remove(self.index, node_id))

    def _remove(self, node_id: int) -> None:
        # Without an ID in holdfast-ids, an empty pod would try to bootstrap instead of joining.
        self._deployment.cluster.change_ids({})
        self._record(node_id)
        if not self._ask_to_remove(node_id):
            self._deployment.journal.drop(self.name)
            raise Failure(f"the cell doesn't know node {node_id}. See `kubectl holdfast status`")

    def _delete_leftover(self, former: int) -> None:
        # Removing a node again changes nothing, and is the only way to ask whether it was removed.
        if self._ask_to_remove(former):
            self._record(former)
            self._delete_claim()
        else:
            say(f"  node {former} never was a member, so the claim stays")

    def _check_vacant(self) -> None:
        view = self._deployment.cell.leaders_view()
        if view.cell != self._view.cell:
            raise Failure(f"the pods now belong to cell {view.cell}. Run the command again")
        if member := view.member_at(self.index):
            raise NotYet(f"node {member.id} is a member at {member.address}")

    def _delete_claim(self) -> None:
        deployment, cluster, removal = self._deployment, self._deployment.cluster, self.removal
        recorded_uid = removal.claim_uid if removal else None
        deployment.wait(f"{self.name} to have no member", self._check_vacant)

        def delete() -> None:
            # The pod is read first. Once the claim is gone, a newer pod may have a new volume.
            pod, claim = cluster.pods().get(self.index), cluster.claims().get(self.index)
            if claim is None or claim.uid != recorded_uid:
                return
            if not claim.is_terminating:
                cluster.delete_claim(self.index, claim)
            # Kubernetes keeps a claim for as long as a scheduled pod uses it.
            if pod and pod.machine and not pod.is_terminating:
                cluster.delete_pod(pod)
            raise NotYet(f"{self.name} still uses it" if pod else "it is terminating")

        deployment.wait(f"{claim_name(self.index)} to be deleted", delete, STUCK_POD_ADVICE)

    # -- joining -----------------------------------------------------------------------------------

    def _add(self) -> None:
        deployment = self._deployment

        def add() -> int:
            view = deployment.cell.leaders_view()
            if member := view.member_at(self.index):  # from an attempt whose response was lost
                return member.id
            known = [node.id for node in view.nodes]
            known += deployment.cluster.ids_or_defaults().assigned.values()
            known += [self.removal.node] if self.removal else []
            return deployment.cell.add(self.index, max(known) + 1)

        self._assign(deployment.wait(f"the cell to add {self.name}", add))

    def _assign(self, node_id: int) -> None:
        self._deployment.cluster.change_ids({f"{ID_PREFIX}{self.index}": str(node_id)})
        say(f"  {self.name} is node {node_id}")

    def _start_and_promote(self) -> None:
        deployment, cluster = self._deployment, self._deployment.cluster
        node_id = cluster.ids_or_defaults().assigned[self.index]
        was_restarted = False

        def promote() -> None:
            nonlocal was_restarted
            pod = cluster.pods().get(self.index)
            if pod is None or pod.is_terminating:
                raise NotYet(cluster.describe(self.index, pod))
            view = deployment.cell.view_from(self.index) if pod.is_running else None
            if view and view.own and view.own.id == node_id:
                return deployment.cell.promote(self.index, node_id)
            obstacle = NotYet(cluster.describe(self.index, pod))
            # A container reads holdfast-ids only when it starts, and one that has exited may be in
            # a back-off of minutes. A pod that was created before its old claim was gone has none.
            runs_as_another = view is not None and view.own is not None
            is_backing_off = pod.exit_code is not None and not was_restarted
            if runs_as_another or is_backing_off or self.index not in cluster.claims():
                cluster.delete_pod(pod)
                was_restarted |= is_backing_off
            raise obstacle

        deployment.wait(
            f"{self.name} to join as node {node_id}", promote,
            f"See `kubectl logs {self.name}`. With TLS, the certificate must cover the pod's name. "
            "If its volume has another node's data or was lost again, run "
            f"{deployment.journal.discard_command}, and then `kubectl holdfast replace "
            f"{self.name} --discard-volume`.")
