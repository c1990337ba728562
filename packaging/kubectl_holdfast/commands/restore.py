"""`restore` and `recover`: replace the cell with a new one, from a backup or a surviving volume.

Each `lockctl snapshot restore` creates a different cell, and nodes from two of them never form a
quorum. So all directories are generated once, on one pod's volume, and the journal records how far
the command has come:

    stopping     The pods restart without daemons. No data has changed, so any source may follow.
    generating   The source is fixed. The new cell is created and copied beside the old files, and
                 the TTL passes.
    copying      The swap: the old files move to old.*, and the new ones take their place.
    starting     Every copy is verified. Daemons may be running, so no volume is written again:
                 that would make a voter forget its votes.

A run that resumes in `copying` waits for the TTL again: if MAINTENANCE was removed for a while, the
volumes that weren't swapped yet may have run the old cell.
"""

from __future__ import annotations

import contextlib
import secrets
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from .. import preflight
from ..cell import View
from ..cluster import (FIRST_PODS, ID_PREFIX, IDS, MAINTENANCE, STUCK_POD_ADVICE, claim_name,
                       pod_name)
from ..console import CannotFinish, Failure, MustStartOver, NotYet, TtlTooShort, say
from ..deployment import Deployment
from ..holders import Delay, require_covered
from ..journal import ABORTED, ABORTING, COPYING, GENERATING, STARTING, STOPPING, Progress
from ..maintenance import Maintenance
from ..plan import Plan
from ..sources import Source
from ..volume import Contents, NoSpace, Unusable, Volume
from ..waiting import GaveUp, wait
from . import abort

SIZE = FIRST_PODS
READY_S = 45.0  # DNS caches can keep a healthy pod unready for 35 s
OUTCOME = ("The new cell is running, and all its locks are free. Restart Go, Node and Java "
           "clients, and repeat any bans and rule changes that the source lacks.")


def plan(deployment: Deployment, source: Source, longest_ttl_s: float,
         holders_stopped: bool) -> Plan:
    progress = load_progress(deployment, source, longest_ttl_s)
    progress.file, progress.holders_stopped = source.file, holders_stopped
    progress.refusal = ""
    if progress.phase == STARTING:
        return plan_start(deployment, progress)
    restore, manifest = Restore(deployment, source, progress), deployment.manifest
    steps = Plan(OUTCOME)
    is_new = progress.applies_manifest and progress.phase == STOPPING
    stateful_set = manifest.stateful_set() if is_new else deployment.cluster.require_stateful_set()
    preflight.require_rights(deployment, applies_manifest=is_new,
                             scales={stateful_set.replicas, restore.pod_count} != {SIZE})
    views: list[View] = []
    view = None
    if progress.phase == STOPPING:
        preflight.check_template(deployment, stateful_set, is_new)
        preflight.check_image(deployment, stateful_set.container)
        preflight.check_tls(deployment, stateful_set, is_new)
        views = deployment.conclusive_views()
        # Pods that were copied from another namespace see the original cell's leader.
        view = next((view for view in views if view.leader and view.leader.pod is not None), None)
        source.check_template(stateful_set.container)
        if source.command == "restore":  # `recover` refuses a cell that has a leader
            # A pod that a failed update has broken needs a corrected manifest, not a replacement.
            preflight.require_proven_template(deployment, view is not None)
            preflight.require_restartable_pods(deployment, stateful_set.replicas, view is not None)
        source.check_before_stopping(restore.pod_count)
        preflight.refuse_external_members(views)
        steps.premise = view.cell if view else ""
        steps.notes += preflight.check_old_cell(deployment, progress, view)
    else:
        steps.notes.append(f"resuming in the phase {progress.phase}.")
        preflight.check_tls(deployment, stateful_set, is_new)
        restore.refuse_if_new_cell_has_run(asks_all=False)
    steps.notes += source.notes(stateful_set.container, {each.cell for each in views} - {""})
    if progress.longest_ttl_s > longest_ttl_s:
        steps.notes.append(f"an earlier run's --longest-ttl {progress.longest_ttl_s:g}s still "
                           "applies. To shorten it, run `abort` first.")
    steps.notes += deployment.notes_on_deleted_claims()
    steps.notes += [f"the spare claim {claim_name(index)} needs a pod too, and is kept."
                    for index in deployment.cluster.claims()
                    if index >= max(SIZE, stateful_set.replicas)]

    steps.add(f"set {MAINTENANCE} in {IDS}, and "
              + (f"apply {manifest.path}" if is_new else "stop the cell")
              + f", so that {restore.pod_count} pods run without daemons", restore.stop, view)
    if progress.phase != COPYING:
        steps.add(f"create a new cell of {SIZE} nodes from {source.description}, without "
                  "leases or locks", restore.generate, view)
    steps.add(f"copy the new cell to {pod_name(0)} to {pod_name(SIZE - 1)}, beside their files",
              restore.copy)
    steps.add(f"wait until {progress.longest_ttl_s:g}s have passed since the last daemon "
              "stopped", restore.wait_for_old_leases)
    steps.add("move each volume's files to old.*, and put the new ones in their place. After "
              "this step, `abort` is impossible", restore.swap)
    add_last_steps(deployment, progress, steps)
    return steps


def plan_without_file(deployment: Deployment, file: Path) -> Plan | None:
    """None unless the backup is missing, and its restore no longer needs it."""
    progress = deployment.journal.progress()
    if (progress and (progress.command, progress.phase) == ("restore", STARTING)
            and progress.file in ("", str(file)) and not file.exists()):
        return plan_start(deployment, progress)
    return None


def plan_start(deployment: Deployment, progress: Progress) -> Plan:
    stateful_set = deployment.cluster.require_stateful_set()
    preflight.require_rights(deployment, applies_manifest=False,
                             scales=stateful_set.replicas != SIZE)
    preflight.check_tls(deployment, stateful_set, is_new=False)
    steps = Plan(OUTCOME, premise=progress.run, notes=[
        f"resuming in the phase {STARTING}.", *deployment.notes_on_deleted_claims()])
    add_last_steps(deployment, progress, steps)
    return steps


def add_last_steps(deployment: Deployment, progress: Progress, steps: Plan) -> None:
    manifest = deployment.manifest
    if manifest.needs_edit(SIZE, steps.notes):
        steps.add(f"set `replicas: {SIZE}` in {manifest.path}", manifest.set_replicas, SIZE)
    steps.add(f"start {SIZE} pods as nodes 1 to {SIZE}", Startup(deployment, progress).start)
    steps.add("delete the progress record",
              lambda: deployment.journal.drop(*deployment.journal.keys()))


def load_progress(deployment: Deployment, source: Source, longest_ttl_s: float) -> Progress:
    cluster, progress = deployment.cluster, deployment.journal.progress()
    stateful_set, in_maintenance = cluster.stateful_set(), cluster.ids_or_defaults().in_maintenance
    if progress is None:
        run = time.strftime("%Y%m%d-%H%M%S-", time.gmtime()) + secrets.token_hex(2)
        is_stopped = in_maintenance and not any(pod.is_ready for pod in cluster.pods().values())
        return Progress(source.command, source.identity, run, longest_ttl_s, stateful_set is None,
                        replicas=stateful_set.replicas if stateful_set else None,
                        was_in_maintenance=is_stopped)
    if progress.phase in (ABORTING, ABORTED):
        raise Failure("the `abort` must be finished first")
    if progress.phase == STOPPING:
        progress.command, progress.source = source.command, source.identity
        progress.applies_manifest |= stateful_set is None
    elif progress.source != source.identity:
        is_in_the_way = progress.phase == STARTING and progress.file == source.file != ""
        raise Failure(f"the unfinished command began with another source ({progress.source})"
                      + (f". It needs no file any more, so rename {source.file}" * is_in_the_way))
    elif stateful_set is None or (progress.phase != STARTING and not in_maintenance):
        raise Failure(f"the unfinished `{progress.command}` can't be resumed, because the "
                      f"StatefulSet or {MAINTENANCE} was removed meanwhile")
    progress.longest_ttl_s = max(progress.longest_ttl_s, longest_ttl_s)
    return progress


class Restore(Maintenance):
    def __init__(self, deployment: Deployment, source: Source, progress: Progress) -> None:
        super().__init__(deployment, progress.run)
        self._source, self._progress = source, progress
        self._stopped_at = 0.0

    def _enter(self, phase: str) -> None:
        self._deployment.journal.enter(self._progress, phase)

    @contextlib.contextmanager
    def _recording_refusal(self) -> Iterator[None]:
        """Later commands must not suggest a run that would refuse again."""
        try:
            yield
        except CannotFinish as refusal:
            progress = self._progress
            if progress.phase != GENERATING:  # there, the next run creates lost files anew
                if isinstance(refusal, TtlTooShort):
                    progress.needed_ttl_s = max(progress.needed_ttl_s, refusal.needed_s)
                else:
                    progress.refusal = str(refusal)
                with contextlib.suppress(Failure):
                    self._enter(progress.phase)
            raise

    def _require_maintenance(self) -> None:
        if not self._cluster.ids_or_defaults().in_maintenance:
            raise Failure(f"somebody has removed {MAINTENANCE} from {IDS}. Pause GitOps")

    def _check_image(self) -> None:
        for volume in self.volumes:
            if not self.on(volume, "show its lockctl's options", volume.can_restore):
                raise Failure(preflight.describe_old_image(
                    self._cluster.pods()[volume.index].container,
                    "apply it with `kubectl apply`. Then delete the pods"))

    # -- stopping ----------------------------------------------------------------------------------

    def stop(self, view: View | None) -> None:
        """`view` is set if the cell has a leader."""
        self._enter(self._progress.phase)
        # In an empty namespace this comes before the manifest, or the pods would bootstrap a cell.
        self._cluster.change_ids({MAINTENANCE: "true"})
        if self._progress.applies_manifest and self._progress.phase == STOPPING:
            self._deployment.manifest.apply()
        replicas = self._cluster.require_stateful_set().replicas
        old = {pod.uid for pod in self._cluster.pods().values()}
        if replicas != self.pod_count:
            self._cluster.set_replicas(self.pod_count)
        if view:
            self._try_pods(view, replicas, old)

        def stop_all() -> None:
            self.make_idle(range(self.pod_count), old)
            self._cluster.check_no_pods_from(self.pod_count)

        self._deployment.wait(
            "all pods to run without daemons", stop_all,
            f"{STUCK_POD_ADVICE} If a pod can't start because its volume is lost, delete its claim "
            "and the pod.")
        # A resumed run waits anew, so that it depends on no other machine's clock.
        self._stopped_at = time.monotonic()

    def _try_pods(self, view: View, replicas: int, old: set[str]) -> None:
        """Starts the spare claims' pods, and restarts one follower, while the cell keeps working.

        Only a new pod shows whether it can be scheduled, and whether its image and Secrets work.
        """
        pods = self._cluster.pods()
        voters = [node.pod for node in view.members if node.is_voter]
        ready = {index for index, pod in pods.items() if pod.is_ready and index in voters}
        # The trial must not cost the cell its quorum, so there may be no pod to try.
        followers = [index for index in range(min(replicas, self.pod_count))
                     if view.leader and index != view.leader.pod
                     and len(ready - {index}) > len(voters) // 2]
        followers.sort(key=lambda index: index in ready)
        for indexes, goal, advice in (
                (range(replicas, self.pod_count), "the pods of the spare claims to run",
                 "Their volumes may have old nodes, which must be archived. Let these pods run, or "
                 "delete their claims if you no longer need them."),
                (followers[:1], "a follower's pod to restart", "The other pods might not either.")):
            try:
                wait(goal, lambda: self.make_idle(indexes, old), self._deployment.timeout_s, advice)
            except GaveUp as error:
                say("The cell couldn't be started again, so the command is aborted:")
                abort.plan(self._deployment).run()
                raise Failure(f"the cell wasn't stopped: {error}") from None

    # -- generating --------------------------------------------------------------------------------

    def generate(self, view: View | None) -> None:
        progress = self._progress
        self._check_image()
        if progress.phase == STOPPING:
            with self._recording_refusal():
                progress.stage = self._choose_stage(view)
            self._enter(GENERATING)
        stage = self.volumes[progress.stage]
        members = ",".join(f"{index + 1}={self._deployment.cell.address_of(index)}"
                           for index in range(SIZE))

        def generate() -> tuple[str, dict[str, str]]:
            return stage.generate("" if stage.has_generated() else self._source.provide(stage),
                                  members)

        progress.cell, progress.digests = self.on(stage, "create the new cell", generate)
        self._enter(GENERATING)
        say(f"  the new cell is {progress.cell}")

    def _choose_stage(self, view: View | None) -> int:
        for volume in self.volumes:
            self.on(volume, "delete the drafts of abandoned restores", volume.remove_work)
        found = self._read_volumes(view)
        if not self._progress.holders_stopped:
            require_covered((holder for each in found.values() for holder in each.holders),
                            self._progress.longest_ttl_s)
        stage = self._deployment.wait("the source to be checked",
                                      lambda: self._source.choose_stage(self.volumes, found))
        if not self._progress.holders_stopped:  # a volume that was readable may no longer be
            require_covered([Delay("a lease that an earlier run has found",
                                   self._progress.needed_ttl_s * 1000)],
                            self._progress.longest_ttl_s)
        return stage

    def _read_volumes(self, view: View | None) -> dict[Volume, Contents]:
        """A leader's volume suffices: the others could add only leases that have expired or been
        closed."""
        leader = view.leader.pod if view and view.leader else None
        found: dict[Volume, Contents] = {}
        for volume in sorted(self.volumes, key=lambda volume: volume.index != leader):
            if any(each.index == leader for each in found):
                break
            try:
                contents = self.on(volume, "show its data", volume.contents)
            except (Unusable, NoSpace) as error:
                if isinstance(error, NoSpace) and self._source.needs_volumes:
                    raise
                say(f"  {volume.pod} is skipped, with its data and leases: {error}")
                continue
            if contents and contents.slot:
                found[volume] = contents
            say(f"  {volume.pod} has "
                + (f"slot {found[volume].slot}" if volume in found else "no data"))
        return found

    def refuse_if_new_cell_has_run(self, *, asks_all: bool) -> None:
        """If a majority has run, placing the same files again would issue their tokens twice."""
        def has_run(volume: Volume) -> bool:
            if asks_all:
                return self.on(volume, "show its files", volume.has_run_since_swap)
            with contextlib.suppress(NotYet):
                return volume.has_run_since_swap()
            return False

        if self._progress.phase == COPYING and sum(map(has_run, self.volumes[:SIZE])) > SIZE // 2:
            raise MustStartOver("the new cell has run since the swap, so finishing the "
                                f"`{self._progress.command}` would discard its changes and issue "
                                "its tokens again")

    def copy(self) -> None:
        self.refuse_if_new_cell_has_run(asks_all=True)

        def copy(volume: Volume) -> None:
            files = self._progress.files_of(volume.index)
            if self._progress.phase != COPYING or not volume.has_exactly(files):
                self._copy_to(volume, files)

        for volume in self.volumes[:SIZE]:
            self.on(volume, "have a verified copy", lambda: copy(volume))

    def _copy_to(self, volume: Volume, files: dict[str, str]) -> None:
        if volume.has_received(files):
            return
        stage = self.volumes[self._progress.stage]
        if not stage.has_generated():
            with self._recording_refusal():
                raise CannotFinish(f"the new cell's files are gone from {stage.pod}")
        if volume is stage:
            return volume.copy_own(files)
        with tempfile.TemporaryFile() as archive:
            stage.download(volume.index + 1, archive)
            volume.receive(archive, files)

    def wait_for_old_leases(self) -> None:
        say("  to go back to the old cell, press Ctrl-C, and run `kubectl holdfast abort`")
        time.sleep(max(0.0, self._stopped_at + self._progress.longest_ttl_s - time.monotonic()))
        # An `abort` may have run while a laptop slept. The checks follow, so this may be retried.
        self._deployment.kubectl.retrying(self._deployment.kubectl.before_change)
        self._require_maintenance()
        for volume in self.volumes:
            if not self.on(volume, "respond", volume.is_idle):
                raise Failure(f"{volume.pod} has started a daemon meanwhile")

    # -- swapping ----------------------------------------------------------------------------------

    def swap(self) -> None:
        self._enter(COPYING)
        for volume in self.volumes:
            self.on(volume, "have only the new files", lambda: self._swap(volume))
        self._require_maintenance()
        self._enter(STARTING)

    def _swap(self, volume: Volume) -> None:
        files = self._progress.files_of(volume.index)
        if volume.has_exactly(files):
            return
        if files:
            self._copy_to(volume, files)  # an interrupted swap has used up part of the copy
            volume.swap(files)
        else:
            volume.archive()
        if not volume.has_exactly(files):
            raise NotYet("its files differ from the generated ones")


class Startup(Maintenance):
    """The phase STARTING, which needs no source."""

    def __init__(self, deployment: Deployment, progress: Progress) -> None:
        super().__init__(deployment, progress.run)
        self._progress = progress

    def start(self) -> None:
        deployment, cluster = self._deployment, self._cluster
        ids = cluster.ids_or_defaults()
        if ids.in_maintenance:
            self.remove_work()
            if cluster.require_stateful_set().replicas != SIZE:
                cluster.set_replicas(SIZE)
            deployment.wait("the surplus pods to be deleted",
                            lambda: cluster.check_no_pods_from(SIZE), STUCK_POD_ADVICE)
            former = {key: None for key in ids.data if key.startswith(ID_PREFIX)}
            cluster.change_ids({**former, f"{ID_PREFIX}0": "1", MAINTENANCE: None})
        deployment.wait("the new cell to have a leader", self._check_leader,
                        "`kubectl describe pod` and `kubectl logs` show more. If the manifest is "
                        "at fault, correct it, and apply it with `kubectl apply`.")
        say("  the new cell has a leader")
        try:
            wait("the pods to become ready", self._check_pods, min(deployment.timeout_s, READY_S))
        except GaveUp as error:
            say(f"warning: {error} The new cell works, but may be unable to spare a node.")
            ready = {index for index, pod in cluster.pods().items() if pod.is_ready}
            for name in (pod_name(index) for index in range(SIZE) if index not in ready):
                say(f"  Repair {name}. If it has lost its volume, run `kubectl holdfast replace "
                    f"{name}`.")
        if self.pod_count > SIZE:
            say(f"  the claims from {pod_name(SIZE)} on are kept, with their files in old.*")

    def _restart_stuck_pods(self) -> None:
        """Kubernetes doesn't replace a pod whose template has been corrected."""
        stateful_set = self._cluster.require_stateful_set()
        preflight.check_tls(self._deployment, stateful_set, is_new=False)
        for index, pod in self._cluster.pods().items():
            is_outdated = stateful_set.revision not in (None, pod.revision)
            if not (pod.is_ready or pod.is_terminating) and (is_outdated
                                                             or self.is_idle(index, pod)):
                self._cluster.delete_pod(pod)

    def _check_leader(self) -> None:
        self._restart_stuck_pods()
        pods = self._cluster.pods()
        if not any(pod.is_ready for pod in pods.values()):
            raise NotYet("; ".join(self._cluster.describe(index, pods.get(index))
                                   for index in range(SIZE)))
        cell = self._deployment.cell.leaders_view().cell
        if cell != self._progress.cell:
            raise MustStartOver(f"the pods run cell {cell} instead of {self._progress.cell}")

    def _check_pods(self) -> None:
        self._restart_stuck_pods()
        self._cluster.check_ready(range(SIZE))
