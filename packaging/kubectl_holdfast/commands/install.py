"""`install`: bootstraps a cell in a namespace that has no trace of one."""

from ..cell import WouldLockOut
from ..cluster import IDS, NAME, TLS, StatefulSet, claim_name
from ..console import Failure
from ..deployment import Deployment
from ..journal import INSTALL
from ..plan import Plan
from ..tls import (BACKUP_IDENTITY, BACKUP_SECRET, describe_rules_off, has_backup_secret,
                   require_secret)
from .status import NO_IDS_WARNING
from .update import check_manifest

OPEN_CELL = "anyone who reaches the pods can read and change everything"


def plan(deployment: Deployment, no_tls: bool) -> Plan:
    cluster, journal = deployment.cluster, deployment.journal
    deployment.require_no_restore()
    exists, has_ids = cluster.stateful_set() is not None, cluster.ids() is not None
    is_own_run = journal.get(INSTALL) is not None and not has_ids
    if exists and not is_own_run:
        return plan_for_existing_cell(deployment, has_ids)
    if not exists:
        refuse_remains(deployment, has_ids)

    wanted = deployment.manifest.stateful_set()
    founders = wanted.container.founders
    if wanted.replicas != founders:
        raise Failure(f"{deployment.manifest.path} has {wanted.replicas} replicas, but its "
                      f"HOLDFASTD_CLUSTER bootstraps {founders} nodes. Set `replicas: {founders}`, "
                      "and use `kubectl holdfast scale` afterwards")
    is_serving = exists and any(pod.is_ready for pod in cluster.pods().values())
    if is_serving:
        check_manifest(deployment)

    steps = Plan("The cell is installed.", needs_confirmation=False)
    if no_tls:
        plan_plaintext(deployment, steps, wanted)
    else:
        plan_tls(deployment, steps, wanted)
    if not is_own_run:
        steps.add("record that an installation has begun", journal.put, INSTALL, {"begun": True})
    steps.add(f"apply {deployment.manifest.path}", apply, deployment)
    steps.add(f"wait until {founders} pods are ready", deployment.wait_until_ready, range(founders))
    steps.add(f"create the ConfigMap {IDS}, which disables bootstrap", cluster.change_ids, {})
    plan_last_steps(deployment, steps, has_tls=not no_tls, bootstraps=not is_serving)
    return steps


def plan_tls(deployment: Deployment, steps: Plan, wanted: StatefulSet) -> None:
    manifest, container = deployment.manifest, wanted.container
    if container.variable(TLS) in ("off", "optional"):
        raise Failure(f"{manifest.path} sets {TLS} to `{container.tls}`, but access rules need "
                      "`required`. Set that, and uncomment any `#tls` lines. For a cell in which "
                      f'{OPEN_CELL}, set it to "off", with the quotes, and pass --no-tls')
    if container.lacks_tls_setting:
        manifest.require_tls_lines()
        steps.add(f"uncomment the `#tls` lines of {manifest.path}", manifest.enable_tls)
    if container.lacks_tls_setting or wanted.mounts_tls_secret:
        require_secret(deployment, f". For a cell in which {OPEN_CELL}, pass --no-tls")


def plan_plaintext(deployment: Deployment, steps: Plan, wanted: StatefulSet) -> None:
    manifest = deployment.manifest
    if not wanted.container.is_plaintext or wanted.mounts_tls_secret:
        raise Failure(f"{manifest.path} may use TLS. Leave out --no-tls, or remove its TLS "
                      f'settings and Secret, and set {TLS} to "off"')
    steps.notes.append(f"without TLS, {OPEN_CELL}.")
    if has_backup_secret(deployment):
        steps.notes.append(f"WARNING: the Secret {BACKUP_SECRET} exists, so the backup CronJob "
                           "would use TLS, and fail. Delete that Secret.")
    if wanted.container.lacks_tls_setting:
        manifest.require_tls_lines()
        steps.add(f'set {TLS} to "off" in {manifest.path}', manifest.disable_tls)


def plan_last_steps(deployment: Deployment, steps: Plan, *, has_tls: bool,
                    bootstraps: bool) -> None:
    if has_tls:
        steps.add(f"enable access rules, with one that makes `{BACKUP_IDENTITY}` an administrator "
                  "for the backup CronJob", enable_rules, deployment, bootstraps)
    steps.add("delete the progress record", deployment.journal.drop, INSTALL)


def enable_rules(deployment: Deployment, bootstraps: bool) -> None:
    """A client that was only faster than this run is locked out. One that came later isn't."""
    try:
        deployment.wait("the cell to enable the rules",
                        lambda: deployment.cell.enable_rules(BACKUP_IDENTITY, force=bootstraps))
    except WouldLockOut as error:
        raise Failure(f"{error}. The access rules are still off, {describe_rules_off(deployment)}. "
                      "To lock those clients out instead, add --force to the latter") from None


def apply(deployment: Deployment) -> None:
    """An earlier run may have failed because of the manifest, and no pod is updated by itself."""
    stuck = [pod for pod in deployment.cluster.pods().values() if not pod.is_running]
    deployment.manifest.apply()
    for pod in stuck:
        deployment.cluster.delete_pod(pod)


def refuse_remains(deployment: Deployment, has_ids: bool) -> None:
    remains = [f"the ConfigMap {IDS}"] if has_ids else []
    remains += [f"the claim {claim_name(index)}" for index in deployment.cluster.claims()]
    if remains:
        raise Failure(
            f"this namespace has had a cell, and still has {', '.join(remains)}. A new cell could "
            "grant locks that are still held. If the volumes are intact, and don't come from "
            "snapshots, start the cell again with `kubectl apply`. Otherwise use `kubectl holdfast "
            "restore` or `recover`, or delete these objects to start afresh")


def plan_for_existing_cell(deployment: Deployment, has_ids: bool) -> Plan:
    try:
        view = deployment.require_leader()
    except Failure as failure:
        raise Failure(f"the StatefulSet {NAME} exists, and a new cell could grant locks that are "
                      f"still held: {failure}") from None
    steps = Plan(f"Cell {view.cell} is already installed. To apply a changed manifest, use "
                 "`kubectl holdfast update`.", needs_confirmation=False)
    if not has_ids:
        steps.notes.append(NO_IDS_WARNING)
    if deployment.journal.get(INSTALL):
        live = deployment.cluster.require_stateful_set().container
        plan_last_steps(deployment, steps, has_tls=not live.is_plaintext, bootstraps=False)
    return steps
