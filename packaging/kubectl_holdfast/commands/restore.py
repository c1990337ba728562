"""`restore` and `recover`: replace the cell with a new one, from a backup or a surviving volume.

Each `lockctl snapshot restore` creates a different cell, and nodes from two of them never form a
quorum. So all directories are generated once, on one pod's volume, and the journal records how far
the command has come:

    stopping     The pods restart without daemons. No data has changed, so any source may follow.
    generating   The source and the pod that holds the new directories are fixed.
    copying      The cell's ID and its files' digests are fixed.
    starting     Every copy is verified, and the TTL has passed. Daemons may be running, so no
                 volume is written again: that would make a voter forget its votes.
"""

from __future__ import annotations

import contextlib
import secrets
import tempfile
import time
from collections.abc import Callable
from dataclasses import asdict, dataclass, field

from ..cell import View
from ..cluster import FIRST_PODS, ID_PREFIX, IDS, MAINTENANCE, NAME, STUCK_POD_ADVICE, Pod, pod_name
from ..console import Failure, NotYet, say
from ..deployment import Deployment
from ..journal import COPYING, GENERATING, RESTORE, STARTING, STOPPING
from ..plan import Plan
from ..sources import Source
from ..volume import Volume
from ..waiting import T

SIZE = FIRST_PODS


@dataclass
class Progress:
    """The journal's record."""

    command: str
    source: str  # a backup's digest, or "volumes"
    run: str  # names the directories on the volumes
    longest_ttl_s: float
    applies_manifest: bool
    phase: str = STOPPING
    stage: int = 0  # the pod whose volume has the new directories; for `recover`, also the source
    cell: str = ""
    digests: dict[str, str] = field(default_factory=dict)  # of NODE-ID/FILE


def plan(deployment: Deployment, source: Source, longest_ttl_s: float) -> Plan:
    progress = load_progress(deployment, source, longest_ttl_s)
    restore, manifest = Restore(deployment, source, progress), deployment.manifest
    steps = Plan("The new cell is running, and all its locks are free. Restart Go, Node and Java "
                 "clients, and repeat any bans and rule changes that the source lacks.")
    if progress.phase == STOPPING:
        check_template(deployment, progress)
        source.check_before_stopping(restore.pod_count)
        views = list(deployment.cell.views())
        refuse_external_members(views)
        # Pods that were copied from another namespace see the original cell's leader.
        view = next((view for view in views if view.leader and view.leader.pod is not None), None)
        steps.premise = view.cell if view else ""
        steps.notes += check_old_cell(deployment, progress, view)
    else:
        steps.notes.append(f"resuming in the phase {progress.phase}.")
    steps.notes += [f"the claim of {pod_name(index)} is being deleted, so its data will be lost."
                    for index, claim in deployment.cluster.claims().items() if claim.is_terminating]
    if not manifest.path.exists():
        steps.notes.append(f"there is no {manifest.path}. Make sure that your manifest has "
                           f"`replicas: {SIZE}`.")
    needs_edit = manifest.path.exists() and manifest.needs_edit(SIZE)

    if progress.phase != STARTING:
        steps.add(f"set {MAINTENANCE} in {IDS}, and "
                  + (f"apply {manifest.path}" if progress.applies_manifest else "stop the cell")
                  + f", so that {restore.pod_count} pods run without daemons", restore.stop)
        if progress.phase != COPYING:
            steps.add(f"create a new cell of {SIZE} nodes from {source.description}, without "
                      "leases or locks", restore.generate)
        steps.add(f"move each volume's files to old.*, and copy the new cell to {pod_name(0)} to "
                  f"{pod_name(SIZE - 1)}", restore.copy)
        steps.add(f"wait until {progress.longest_ttl_s:g}s have passed since the last daemon "
                  "stopped, and verify every copy", restore.wait_for_old_leases)
    if needs_edit:
        steps.add(f"set `replicas: {SIZE}` in {manifest.path}", manifest.set_replicas, SIZE)
    steps.add(f"start {SIZE} pods as nodes 1 to {SIZE}", restore.start)
    steps.add("delete the progress record",
              lambda: deployment.journal.drop(*deployment.journal.keys()))
    return steps


def load_progress(deployment: Deployment, source: Source, longest_ttl_s: float) -> Progress:
    record = deployment.journal.get(RESTORE)
    is_absent = deployment.cluster.stateful_set() is None
    if record is None:
        run = time.strftime("%Y%m%d-%H%M%S-", time.gmtime()) + secrets.token_hex(2)
        return Progress(source.command, source.identity, run, longest_ttl_s, is_absent)
    progress = Progress(**record)
    progress.longest_ttl_s = max(progress.longest_ttl_s, longest_ttl_s)
    if progress.phase == STOPPING:
        progress.command, progress.source = source.command, source.identity
        progress.applies_manifest |= is_absent
        return progress
    start_over = f"To start over, run {deployment.journal.discard_command} first"
    if progress.source != source.identity:
        raise Failure(f"a `kubectl holdfast {progress.command}` from another source "
                      f"({progress.source}) is unfinished. Run it again. {start_over}")
    in_maintenance = deployment.cluster.ids_or_defaults().in_maintenance
    if is_absent or (progress.phase != STARTING and not in_maintenance):
        raise Failure(f"the unfinished `{progress.command}` can't be resumed, because the "
                      f"StatefulSet or {MAINTENANCE} was removed meanwhile. {start_over}")
    return progress


def check_template(deployment: Deployment, progress: Progress) -> None:
    stateful_set = (deployment.manifest.stateful_set() if progress.applies_manifest
                    else deployment.cluster.require_stateful_set())
    if MAINTENANCE not in stateful_set.container.script or not stateful_set.container.uses_volume:
        raise Failure(f"the StatefulSet's pods ignore {MAINTENANCE}, or keep their data outside "
                      "their volumes. First apply the current manifest with `kubectl apply`")
    advice = "Restore a cell with other names by hand: see Restoring in backup.md"
    if stateful_set.service != NAME:
        raise Failure(f"the StatefulSet's Service is {stateful_set.service}, but the new nodes "
                      f"would look for each other through the Service {NAME}. {advice}")
    if progress.applies_manifest and (others := deployment.cluster.renamed_pods()):
        raise Failure(f"the pod {others[0]} has the cell's label, but isn't in the StatefulSet "
                      f"{NAME}, so it would keep running beside the new cell. {advice}")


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
                "if a majority of this cell's volumes is intact, start their pods instead, which "
                "loses no data."]
    try:
        leases = deployment.cell.leases(view)
    except NotYet as error:  # a broken cell must not prevent its own replacement
        return [f"cell {view.cell} has a leader, but --longest-ttl wasn't checked: {error}"]
    longest = max((lease for lease in leases if lease["holdCount"]), default=None,
                  key=lambda lease: int(lease["ttlMs"]))
    if longest and longest["ttlMs"] > round(progress.longest_ttl_s * 1000):
        raise Failure(f"lease {longest['lease']} holds a lock with a TTL of "
                      f"{longest['ttlMs'] / 1000:g}s, so its holder could overlap the next one. "
                      "Raise --longest-ttl, or stop that holder and close its lease")
    return [f"cell {view.cell} is working: it has a leader and {len(leases)} leases. Its holders "
            "will lose their locks, and its keys and rules will be replaced."]


class Restore:
    def __init__(self, deployment: Deployment, source: Source, progress: Progress) -> None:
        self._deployment, self._cluster = deployment, deployment.cluster
        self._source, self._progress = source, progress
        # Every claim gets a pod, because any volume may have the newest data or an old node.
        self.pod_count = max([SIZE, *(index + 1 for index in self._cluster.claims())])
        self._volumes = [Volume(deployment.kubectl, index, deployment.timeout_s, progress.run)
                         for index in range(self.pod_count)]
        self._stopped_at = 0.0

    def _enter(self, phase: str) -> None:
        self._progress.phase = phase
        self._deployment.journal.put(RESTORE, asdict(self._progress))

    def _on(self, volume: Volume, goal: str, action: Callable[[], T]) -> T:
        """Retries `action`, for example while the idle container restarts."""
        def attempt() -> T:
            try:
                return action()
            except NotYet:
                pod = self._cluster.pods().get(volume.index)
                if pod and pod.is_running:
                    raise
                raise NotYet(self._cluster.describe(volume.index, pod)) from None

        return self._deployment.wait(f"{volume.pod} to {goal}", attempt)

    # -- stopping ----------------------------------------------------------------------------------

    def stop(self) -> None:
        self._enter(self._progress.phase)
        # In an empty namespace this comes before the manifest, or the pods would bootstrap a cell.
        self._cluster.change_ids({MAINTENANCE: "true"})
        if self._progress.applies_manifest and self._progress.phase == STOPPING:
            self._deployment.manifest.apply()
        if self._cluster.require_stateful_set().replicas != self.pod_count:
            self._cluster.set_replicas(self.pod_count)
        old = {pod.uid for pod in self._cluster.pods().values()}
        self._deployment.wait(
            "all pods to run without daemons", lambda: self._make_idle(old),
            f"{STUCK_POD_ADVICE} If a pod can't start because its volume is lost, delete its claim "
            f"and the pod. {self._deployment.way_back()}")
        # A resumed run waits anew, so that it depends on no other machine's clock.
        self._stopped_at = time.monotonic()

    def _make_idle(self, old: set[str]) -> None:
        """Deletes each pod that has a daemon, and each of the `old` ones that can't tell."""
        pods, claims, obstacles = self._cluster.pods(), self._cluster.claims(), []
        for index in sorted({*pods, *range(self.pod_count)}):
            pod = pods.get(index)
            if pod is None or pod.is_terminating or index >= self.pod_count:
                obstacles.append(self._cluster.describe(index, pod))
                continue
            # A pod without a claim never starts, and a deleted claim would take its copy along.
            has_claim = index in claims and not claims[index].is_terminating
            is_idle = self._is_idle(index, pod)
            if is_idle and has_claim:
                old.discard(pod.uid)
                continue
            obstacles.append(f"{pod.name} still has its daemon" if is_idle is False
                             else self._cluster.describe(index, pod))
            if is_idle is False or not has_claim or pod.uid in old:
                self._cluster.delete_pod(index)
        if obstacles:
            raise NotYet("; ".join(obstacles))

    def _is_idle(self, index: int, pod: Pod) -> bool | None:
        """None if the pod can't be asked."""
        with contextlib.suppress(NotYet):
            if pod.is_running and not pod.is_terminating and index < self.pod_count:
                return self._volumes[index].is_idle()
        return None

    # -- generating --------------------------------------------------------------------------------

    def generate(self) -> None:
        progress = self._progress
        if progress.phase == STOPPING:
            progress.stage = self._choose_stage()
            self._enter(GENERATING)
        stage = self._volumes[progress.stage]
        members = ",".join(f"{index + 1}={self._deployment.cell.address_of(index)}"
                           for index in range(SIZE))

        def generate() -> tuple[str, dict[str, str]]:
            return stage.generate("" if stage.has_generated() else self._source.provide(stage),
                                  members)

        progress.cell, progress.digests = self._on(stage, "create the new cell", generate)
        self._enter(COPYING)
        say(f"  the new cell is {progress.cell}")

    def _choose_stage(self) -> int:
        for volume in self._volumes:
            self._on(volume, "delete the drafts of abandoned restores", volume.remove_work)
        try:
            return self._deployment.wait("the source to be checked",
                                         lambda: self._source.choose_stage(self._volumes))
        except Failure as failure:
            raise Failure(f"{str(failure).rstrip('.')}. {self._deployment.way_back()}") from None

    # -- copying -----------------------------------------------------------------------------------

    def _files_of(self, volume: Volume) -> dict[str, str]:
        """Empty for a pod that the new cell doesn't include."""
        prefix = f"{volume.index + 1}/"
        return {path.removeprefix(prefix): digest
                for path, digest in self._progress.digests.items() if path.startswith(prefix)}

    def copy(self) -> None:
        for volume in self._volumes:
            self._on(volume, "have a verified copy", lambda: self._copy_to(volume))

    def _copy_to(self, volume: Volume) -> None:
        stage, files = self._volumes[self._progress.stage], self._files_of(volume)
        if volume.has_exactly(files):
            return
        if not files:
            volume.archive()
        elif stage.has_generated():
            with tempfile.TemporaryFile(buffering=0) as archive:
                stage.download(volume.index + 1, archive)
                volume.install(archive, files)
        else:
            raise Failure(f"the new cell's files are gone from {stage.pod}. To start over, run "
                          f"{self._deployment.journal.discard_command}, and restore a backup")
        if not volume.has_exactly(files):
            raise NotYet("its files differ from the generated ones")

    def wait_for_old_leases(self) -> None:
        time.sleep(max(0.0, self._stopped_at + self._progress.longest_ttl_s - time.monotonic()))
        if not self._cluster.ids_or_defaults().in_maintenance:
            raise Failure(f"somebody has removed {MAINTENANCE} from {IDS}. Pause GitOps, run "
                          f"{self._deployment.journal.discard_command}, and start over")
        self.copy()
        self._enter(STARTING)

    # -- starting ----------------------------------------------------------------------------------

    def start(self) -> None:
        deployment, cluster = self._deployment, self._cluster
        ids = cluster.ids_or_defaults()
        if ids.in_maintenance:
            for index in cluster.pods().keys() & range(self.pod_count):
                with contextlib.suppress(NotYet):  # the next restore deletes what is left
                    self._volumes[index].remove_work()
            if cluster.require_stateful_set().replicas != SIZE:
                cluster.set_replicas(SIZE)
            deployment.wait("the surplus pods to be deleted",
                            lambda: cluster.check_no_pods_from(SIZE), STUCK_POD_ADVICE)
            former = {key: None for key in ids.data if key.startswith(ID_PREFIX)}
            cluster.change_ids({**former, f"{ID_PREFIX}0": "1", MAINTENANCE: None})
        deployment.wait("the new cell to start", self._make_running,
                        "`kubectl describe pod` and `kubectl logs` show more.")
        if self.pod_count > SIZE:
            say(f"  the claims from {pod_name(SIZE)} on are kept, with their files in old.*")

    def _make_running(self) -> None:
        for index, pod in self._cluster.pods().items():
            if not pod.is_ready and self._is_idle(index, pod):
                self._cluster.delete_pod(index)
        self._cluster.check_ready(range(SIZE))
        cell = self._deployment.cell.leaders_view().cell
        if cell != self._progress.cell:
            raise Failure(f"the pods run cell {cell} instead of {self._progress.cell}. To start "
                          f"over, run {self._deployment.journal.discard_command}")
