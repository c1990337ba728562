"""`update`: applies the manifest, and replaces the pods."""

from ..cluster import FIRST_PODS, IDS, TLS, claim_name, pod_name
from ..console import Failure
from ..deployment import Deployment
from ..diagnosis import scale_up_advice
from ..plan import Plan
from ..rollout import Rollout
from ..tls import require_secret
from .status import NO_IDS_WARNING


def check_manifest(deployment: Deployment) -> list[str]:
    """Refuses a manifest that would harm the running cell. Returns notes for the plan."""
    path = deployment.manifest.path
    live, wanted = deployment.cluster.require_stateful_set(), deployment.manifest.stateful_set()
    if wanted.replicas != live.replicas:
        raise Failure(f"{path} has {wanted.replicas} replicas, but the StatefulSet has "
                      f"{live.replicas}. " + (scale_up_advice(deployment.cluster) or (
                          f"Set `replicas: {live.replicas}` in it. To resize the cell, use "
                          "`kubectl holdfast scale`")))
    check_ids(deployment)
    # The pods keep their settings after somebody has applied a manifest without TLS.
    pods = deployment.cluster.pods().values()
    modes = {live.container.tls} | {pod.container.tls for pod in pods}
    if wanted.container.tls == "off" and modes != {"off"}:
        raise Failure(f"the cell uses TLS, but {path} doesn't. Uncomment its `#tls` lines. To turn "
                      "TLS off on purpose, run `kubectl apply`, and delete the pods yourself")
    # A plaintext pod in a cell that requires TLS is never ready, and the update repairs it.
    if wanted.container.tls == "required" and any(pod.is_ready and pod.container.is_plaintext
                                                  for pod in pods):
        raise Failure(f"{path} requires TLS, but the cell has pods without it, and its clients "
                      f"would lose their locks. First update with {TLS} set to `optional`: see "
                      "Enable TLS in kubernetes.md")
    notes = []
    if wanted.container.lacks_tls_setting:
        notes.append(f"{path} doesn't set {TLS}, so no pod can be added or replaced. To stay "
                     'without TLS, set it to "off".')
    if wanted.container.tls == "optional" and "required" in modes:
        notes.append(f"{path} makes TLS optional, so the cell will accept plaintext connections.")
    old_image, new_image = live.container.image, wanted.container.image
    if old_image != new_image:
        notes.append(f"the image changes from {old_image} to {new_image}.")
    return notes


def check_ids(deployment: Deployment) -> None:
    """`scale`, `replace` and `restore` change holdfast-ids, but not a copy in the manifest."""
    live, wanted = deployment.cluster.ids_or_defaults(), deployment.manifest.ids()
    if wanted is None:
        return
    if (any(live.node_of(index) != wanted.node_of(index)
            for index in live.assigned.keys() | wanted.assigned.keys())
            or (live.assigned and not wanted.assigned) or wanted.in_maintenance):
        current = ", ".join(f"{key}={value}" for key, value in sorted(live.data.items()))
        raise Failure(f"the ConfigMap {IDS} in {deployment.manifest.path} differs from the cell's, "
                      f"which has {current or 'no keys'}. Update that copy, or remove it")


def plan(deployment: Deployment) -> Plan:
    deployment.require_no_restore()
    for index, claim in deployment.cluster.claims().items():
        if claim.is_terminating:
            raise Failure(f"the claim {claim_name(index)} is being deleted, so its data would go "
                          "with its pod. Save a backup. Then delete that pod, and run `kubectl "
                          f"holdfast replace {pod_name(index)}`, for one such pod at a time")
    steps = Plan("The pods are updated.", notes=check_manifest(deployment))
    replicas = deployment.cluster.require_stateful_set().replicas
    if replicas < FIRST_PODS:
        raise Failure(f"a cell of {replicas} pods can't be updated without an outage")
    if deployment.manifest.stateful_set().mounts_tls_secret and not all(
            pod.mounts_tls_secret and pod.is_running for pod in deployment.cluster.pods().values()):
        require_secret(deployment)
    if not deployment.cluster.ids_or_defaults().assigned:
        steps.notes.append(NO_IDS_WARNING)
    steps.add(f"apply {deployment.manifest.path}", deployment.manifest.apply)
    steps.add("replace each pod, once the cell can spare it", Rollout(deployment, replicas).run)
    return steps
