"""The checks that `restore` and `recover` make before they stop anything."""

from __future__ import annotations

from .cell import Refused, View
from .cluster import IDS, MAINTENANCE, NAME, TLS, Claim, Container, Pod, StatefulSet, claim_name
from .console import Failure, NotYet
from .deployment import Deployment
from .diagnosis import scale_up_advice
from .holders import Delay, Holder, require_covered
from .journal import JOURNAL, Progress
from .kubectl import Unreachable
from .lease import LEASE
from .tls import require_secret
from .volume import ScriptFailed, Volume
from .waiting import GaveUp


def require_rights(deployment: Deployment, *, scales: bool, applies_manifest: bool) -> None:
    """A missing right would otherwise show only after the cell has stopped."""
    rights = ["create pods --subresource=exec", "delete pods", "create configmaps",
              *(f"patch configmaps/{name}" for name in (IDS, JOURNAL, LEASE)),
              *(f"delete configmaps/{name}" for name in (JOURNAL, LEASE))]
    if scales:
        rights.append(f"patch statefulsets/{NAME} --subresource=scale")
    if applies_manifest:
        rights.append("create statefulsets")
    if missing := [right for right in rights if not deployment.kubectl.may(right)]:
        raise Failure("you lack rights that this command needs. `kubectl auth can-i` "
                      f"doesn't confirm: {', '.join(missing)}. See plugin-role.yaml")


def check_template(deployment: Deployment, stateful_set: StatefulSet, is_new: bool) -> None:
    if MAINTENANCE not in stateful_set.container.script or not stateful_set.container.uses_volume:
        raise Failure(f"the StatefulSet's pods ignore {MAINTENANCE}, or keep their data outside "
                      "their volumes. Take the current manifest, and "
                      + deployment.advice_on_applying())
    advice = "Restore a cell with other names by hand: see Restoring in backup.md"
    if stateful_set.service != NAME:
        raise Failure(f"the StatefulSet's Service is {stateful_set.service}, but the new nodes "
                      f"would look for each other through the Service {NAME}. {advice}")
    if is_new and (others := deployment.cluster.renamed_pods()):
        raise Failure(f"the pod {others[0]} has the cell's label, but isn't in the StatefulSet "
                      f"{NAME}, so it would keep running beside the new cell. {advice}")
    if stateful_set.deletes_claims:
        for index in deployment.cluster.claims():
            if index >= stateful_set.replicas:
                raise Failure(f"Kubernetes would delete the spare claim {claim_name(index)} once "
                              "it has had a pod. Set the StatefulSet's "
                              "persistentVolumeClaimRetentionPolicy.whenScaled to Retain")


def describe_old_image(container: Container, advice: str) -> str:
    return (f"the image {container.image} is too old for this plugin, because its `lockctl "
            "snapshot restore` lacks --longest-ttl. Set the current image in the manifest, and "
            f"{advice}")


def check_image(deployment: Deployment, template: Container) -> None:
    """The pods restart with the template's image. If none runs it yet, a new pod is asked later."""
    def check() -> None:
        pods, errors = deployment.cluster.pods(), []
        for index in sorted(pods, key=lambda index: not pods[index].is_ready):
            if pods[index].is_running and pods[index].container.image == template.image:
                try:
                    if Volume(deployment.kubectl, index, deployment.timeout_s).can_restore():
                        return
                    raise Failure(describe_old_image(template, deployment.advice_on_applying()))
                except (Unreachable, ScriptFailed) as error:
                    if pods[index].is_ready and isinstance(error, Unreachable):
                        errors.append(error)
        if errors:
            raise errors[0]

    deployment.wait("a pod to show its lockctl's options", check)


def check_tls(deployment: Deployment, stateful_set: StatefulSet, is_new: bool) -> None:
    """Restored nodes have data, so they would start without a TLS setting, as an open cell."""
    if stateful_set.container.lacks_tls_setting:
        raise Failure(f"the StatefulSet doesn't set {TLS}, so anyone who reaches the new cell "
                      "could read and change everything. Uncomment the `#tls` lines of "
                      f'{deployment.manifest.path}, or set only that variable, to "off". Then '
                      + deployment.advice_on_applying())
    if is_new and stateful_set.mounts_tls_secret:
        require_secret(deployment)


def require_tls_for_rules(deployment: Deployment, container: Container, enforces_rules: bool,
                          source: str) -> None:
    if enforces_rules and not container.may_use_tls:
        raise Failure(f"{source} has access rules, under which nodes refuse each other without "
                      "TLS, but the StatefulSet doesn't use TLS. Create the certificates as in "
                      f"kubernetes.md, uncomment the manifest's `#tls` lines, set {TLS} to "
                      f"`required`, and {deployment.advice_on_applying()}")


def refuse_external_members(views: list[View]) -> None:
    """Stopping the pods wouldn't stop a member that runs elsewhere."""
    for node in (node for view in views if view.cell for node in view.members):
        if node.is_external:
            raise Failure(f"node {node.id} has the address {node.address}, which is not a pod's "
                          "name, so it might keep running beside the new cell. Stop every member "
                          f"outside the pods, run `kubectl scale statefulset/{NAME} --replicas=0`, "
                          "and repeat this command once the pods are gone")


def check_old_cell(deployment: Deployment, progress: Progress, view: View | None) -> list[str]:
    """Refuses a TTL that the cell shows to be too short. Returns notes on what will be replaced."""
    if progress.applies_manifest:
        return ["this namespace has no cell to stop. If the source's cell still runs elsewhere, "
                "both cells will grant the same locks."]
    if view is None:
        pods = deployment.cluster.pods()
        states = "; ".join(deployment.cluster.describe(index, pod) for index, pod in pods.items())
        return [f"the cell has no leader: {states or 'it has no pods'}.",
                ("if a majority of this cell's volumes is intact, start their pods instead, which "
                 f"loses no data. {scale_up_advice(deployment.cluster)}").rstrip()]
    assert view.leader and view.leader.pod is not None
    leader = view.leader.pod

    def read() -> tuple[int, list[Holder | Delay]] | Failure:
        """lockctl does its own retries, so only a failure of kubectl needs one here."""
        try:
            return deployment.cell.leases(leader)
        except Unreachable:
            raise
        except (NotYet, Refused) as error:  # a broken cell must not prevent its own replacement
            return error

    found = deployment.wait("the cell's leases", read)
    if isinstance(found, Failure):
        return [f"cell {view.cell} has a leader, but its leases can be checked only after it has "
                f"stopped, and its running lock-delays not at all: {found}"]
    count, holders = found
    if not progress.holders_stopped:
        require_covered(holders, progress.longest_ttl_s)
    return [f"cell {view.cell} is working: it has a leader and {count} leases. Its holders "
            "will lose their locks, and its keys and rules will be replaced."]


def require_restartable_pods(deployment: Deployment, replicas: int, has_leader: bool) -> None:
    """A working cell is stopped only if each of its pods looks able to come back."""
    def check() -> None:
        pods, claims = deployment.cluster.pods(), deployment.cluster.claims()
        # A ready pod means that the cell may only be between two leaders.
        if has_leader or any(pod.is_ready for pod in pods.values()):
            for index in range(replicas):
                check_restartable(deployment, index, pods.get(index), claims.get(index))

    deployment.settle("every pod to be able to restart", check,
                      "The cell is working, and couldn't be started again, so it wasn't stopped. "
                      "Repair or replace that pod first.")


def require_proven_template(deployment: Deployment, has_leader: bool) -> None:
    """A working cell is stopped only if a daemon runs with the template that its pods will get."""
    def check() -> None:
        ready = [pod for pod in deployment.cluster.pods().values() if pod.is_ready]
        stateful_set = deployment.cluster.stateful_set()
        if stateful_set and (has_leader or ready) and all(pod.revision != stateful_set.revision
                                                          for pod in ready):
            raise NotYet("no ready pod has the StatefulSet's current template, with the image "
                         f"{stateful_set.container.image}, as after a failed or skipped update")

    try:
        deployment.settle("a daemon to run with the template", check)
    except GaveUp as error:
        raise Failure(f"{error} The cell is working, and might not start again, so it wasn't "
                      f"stopped. Check the manifest, and {deployment.advice_on_applying()}"
                      ) from None


def check_restartable(deployment: Deployment, index: int, pod: Pod | None,
                      claim: Claim | None) -> None:
    cluster = deployment.cluster
    # A container whose daemon keeps exiting can still run without it.
    if pod is None or pod.is_terminating or not (pod.is_running or pod.exit_code is not None):
        raise NotYet(cluster.describe(index, pod))
    if claim is None or claim.lacks_volume:
        raise NotYet(f"the claim {claim_name(index)} has no volume")
    if pod.is_running:
        Volume(deployment.kubectl, index, deployment.timeout_s).ping()
    if cluster.is_cordoned(pod.machine):
        raise NotYet(f"{pod.name} is on the cordoned machine {pod.machine}")
