"""`update`: applies the manifest, and lets update-pods.sh replace the pods."""

import math
import os
import subprocess
from pathlib import Path

from ..cluster import IDS, TLS, claim_name, pod_name
from ..console import Failure, say
from ..deployment import REPEAT_ADVICE, Deployment
from ..diagnosis import scale_up_advice
from ..plan import Plan
from ..tls import require_secret
from .status import NO_IDS_WARNING

SCRIPT = Path(__file__).resolve().parents[2] / "update-pods.sh"
# The script prints this line before each deletion, and waits for the response.
LEASE_QUESTION, LEASE_RESPONSE = "is the lease still held?", b"yes\n"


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
                      f"TLS off on purpose, run `kubectl apply` and {SCRIPT.name} yourself")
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
    if not SCRIPT.is_file():
        raise Failure(f"{SCRIPT} is missing. Keep it beside kubectl-holdfast")
    for index, claim in deployment.cluster.claims().items():
        if claim.is_terminating:
            raise Failure(f"the claim {claim_name(index)} is being deleted, so its data would go "
                          "with its pod. Save a backup. Then delete that pod, and run `kubectl "
                          f"holdfast replace {pod_name(index)}`, for one such pod at a time")
    steps = Plan("The pods are updated.", notes=check_manifest(deployment))
    if deployment.manifest.stateful_set().mounts_tls_secret and not all(
            pod.mounts_tls_secret and pod.is_running for pod in deployment.cluster.pods().values()):
        require_secret(deployment)
    if not deployment.cluster.ids_or_defaults().assigned:
        steps.notes.append(NO_IDS_WARNING)
    steps.add(f"apply {deployment.manifest.path}", deployment.manifest.apply)
    steps.add(f"replace each pod with {SCRIPT.name}, once the cell can spare it", run_script,
              deployment)
    return steps


def run_script(deployment: Deployment) -> None:
    # The script's attempts are at least a second apart.
    environment = {"ATTEMPTS": str(math.ceil(deployment.timeout_s)), **os.environ,
                   "HOLDFAST_PLUGIN_HOLDS_LEASE": "1"}
    with subprocess.Popen(["bash", str(SCRIPT), *deployment.kubectl.options], env=environment,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT) as script:
        assert script.stdin and script.stdout
        line = ""
        try:
            for raw in script.stdout:
                line = raw.decode(errors="replace").rstrip()
                if line == LEASE_QUESTION:
                    deployment.kubectl.before_change()
                    os.write(script.stdin.fileno(), LEASE_RESPONSE)
                else:
                    say(f"  {line}")
        except BaseException:
            script.terminate()  # or it would go on deleting pods after an interruption
            raise
    if script.returncode != 0:
        raise Failure(f"{SCRIPT.name} gave up ({line}). See `kubectl holdfast status`. "
                      f"{REPEAT_ADVICE}")
