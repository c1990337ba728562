"""What a new cell is created from: a backup for `restore`, or the best volume for `recover`."""

from __future__ import annotations

import contextlib
import os
import time
from pathlib import Path
from typing import Protocol

from .backup_file import SQLITE_HEADER, summarize
from .cluster import DATA_DIR, FIRST_PODS, Container
from .console import CannotFinish, Failure, NotYet, say
from .deployment import Deployment
from .preflight import require_tls_for_rules
from .tls import notes_on_rules
from .volume import Contents, Unusable, Volume, digest_of

NO_DATA = "no volume has usable data. Use `kubectl holdfast restore` with a backup"
ORIGIN_DIGITS = 8  # of a cell's ID, which a restore keeps
ELECTION_S = 3.0  # a cell that has only just lost its leader has another by then


class Source(Protocol):
    command: str
    description: str
    file: str  # empty for `recover`
    identity: str  # a resumed run must have the same
    needs_volumes: bool  # `choose_stage` must get the contents of every usable volume

    def check_template(self, template: Container) -> None:
        """Raises Failure if the source is known not to work with these settings."""

    def check_before_stopping(self, pod_count: int) -> None:
        """Raises Failure if the command would be a mistake, or couldn't finish."""

    def notes(self, template: Container, cells: set[str]) -> list[str]:
        """Describes the source for the plan. The pods now belong to `cells`."""

    def choose_stage(self, volumes: list[Volume], found: dict[Volume, Contents]) -> int:
        """Checks the source and the free space. Returns the pod that generates the directories."""

    def provide(self, stage: Volume) -> str:
        """Returns the source's path in that pod."""


def require_space(volumes: list[Volume], stage: Volume, source_bytes: int, cell_bytes: int) -> None:
    """The stage holds every node's directory, beside first the source and later its own copy."""
    for volume in volumes:
        if volume is stage:
            volume.require_space(FIRST_PODS * cell_bytes + max(source_bytes, cell_bytes))
        elif volume.index < FIRST_PODS:
            volume.require_space(cell_bytes)


class BackupFile:
    command = "restore"
    needs_volumes = False

    def __init__(self, deployment: Deployment, path: Path) -> None:
        self._deployment = deployment
        self.description = self.file = str(path)
        if not path.is_file():
            raise Failure(f"{path} is not a file. Pass a backup from `kubectl holdfast backup`")
        # The file stays open, so a newer backup that replaces it can't change the source.
        self._file = path.open("rb", buffering=0)
        if self._file.read(len(SQLITE_HEADER)) != SQLITE_HEADER:
            raise Failure(f"{path} is not a backup. If it is compressed, decompress it first")
        self._size = os.fstat(self._file.fileno()).st_size
        self._digest = digest_of(self._file)
        self.identity = f"sha256:{self._digest}"
        self._summary = summarize(path)
        self._is_verified = False

    def notes(self, template: Container, cells: set[str]) -> list[str]:
        summary = self._summary
        notes = [f"the backup is from cell {summary.cell or '(not recorded)'}, at revision "
                 f"{summary.revision}, and its age is {summary.age}, counted from its last change."]
        origins = {cell[:ORIGIN_DIGITS] for cell in cells}
        if summary.cell and cells and summary.cell[:ORIGIN_DIGITS] not in origins:
            notes.append("WARNING: the backup is from another cell than the one that it replaces, "
                         f"{', '.join(sorted(cells))}.")
        return notes + notes_on_rules(self._deployment, template, summary.enforces_rules,
                                      self.description)

    def check_template(self, template: Container) -> None:
        require_tls_for_rules(self._deployment, template, self._summary.enforces_rules,
                              self.description)

    def check_before_stopping(self, pod_count: int) -> None:
        deployment = self._deployment

        def check() -> None:
            volumes = []
            for index, pod in deployment.cluster.pods().items():
                volume = Volume(deployment.kubectl, index, deployment.timeout_s)
                # A dead machine's pod can't be asked. The check is repeated in maintenance.
                with contextlib.suppress(NotYet):
                    if pod.is_ready or (pod.is_running and volume.space()):
                        volumes.append(volume)
            if volumes:
                self._verify_stream(self._find_stage(volumes))

        # Pods in maintenance have nothing to stop, and are checked in the next step.
        is_serving = any(pod.is_ready for pod in deployment.cluster.pods().values())
        if is_serving or not deployment.cluster.ids_or_defaults().in_maintenance:
            deployment.wait("a pod to check the backup", check)

    def _find_stage(self, volumes: list[Volume]) -> Volume:
        stage = max(volumes, key=lambda volume: volume.space().free)
        require_space(volumes, stage, self._size, self._size)
        return stage

    def _reject(self, error: Unusable) -> Failure:
        return CannotFinish(f"{self.description} can't be restored: {error}")

    def _verify_stream(self, volume: Volume) -> None:
        """Leaves nothing on the volume, because the plan hasn't been confirmed yet."""
        try:
            if not self._is_verified:
                volume.inspect("-", self._size, stdin=self._file)
                self._is_verified = True
        except Unusable as error:
            raise self._reject(error) from None

    def choose_stage(self, volumes: list[Volume], found: dict[Volume, Contents]) -> int:
        stage = self._find_stage(volumes)
        try:
            if not self._is_verified:
                stage.inspect(self.provide(stage), 0)
        except Unusable as error:
            stage.remove_work()
            raise self._reject(error) from None
        return stage.index

    def provide(self, stage: Volume) -> str:
        stage.upload(self._file, self._digest)
        return stage.uploaded


class Survivor:
    command = "recover"
    description = "the volume with the newest data"
    file = ""
    identity = "volumes"
    needs_volumes = True

    def __init__(self, deployment: Deployment) -> None:
        self._deployment = deployment

    def notes(self, template: Container, cells: set[str]) -> list[str]:
        return []

    def check_template(self, template: Container) -> None:
        """The source is known only in `choose_stage`."""

    def check_before_stopping(self, pod_count: int) -> None:
        if not self._deployment.cluster.claims():
            raise CannotFinish("this namespace has no volumes to recover from. Pass the cell's "
                               "--namespace, or use `kubectl holdfast restore`")
        if self._refuse_leader(pod_count):
            time.sleep(ELECTION_S)
            self._refuse_leader(pod_count)

    def _refuse_leader(self, pod_count: int) -> bool:
        """Returns whether any daemon runs, and so could still be elected."""
        views = {view.pod: view for view in self._deployment.conclusive_views()}
        for view in views.values():
            # Pods that were copied from another namespace see the original cell's leader.
            if view.leader and (view.leader.pod is not None or view.leader.is_external):
                raise CannotFinish(f"the cell has a leader, node {view.leader.id} at "
                                   f"{view.leader.address}, so it needs no recovery. For a pod "
                                   "that lost its volume, use `kubectl holdfast replace`")
        for index, pod in self._deployment.cluster.pods().items():
            if pod.is_ready and index not in views:
                raise Failure(f"{pod.name} is ready, so the cell may have a leader, but lockctl "
                              "can't be run there. If its machine is dead, wait until Kubernetes "
                              "has noticed that")
        if sum(bool(view.own and view.own.is_empty) for view in views.values()) == pod_count:
            raise CannotFinish(NO_DATA)
        return bool(views)

    def choose_stage(self, volumes: list[Volume], found: dict[Volume, Contents]) -> int:
        if not found:
            raise CannotFinish(NO_DATA)
        # Within a cell, revisions grow with slots. A volume left from before an earlier restore
        # may have a higher slot, but not a higher revision.
        best = max(found, key=lambda volume: (found[volume].revision, found[volume].slot))
        require_space(volumes, best, best.space().databases + found[best].bytes, found[best].bytes)
        say(f"  the source is {best.pod}")
        template = self._deployment.cluster.require_stateful_set().container
        rules = found[best].enforces_rules, f"the data of {best.pod}"
        require_tls_for_rules(self._deployment, template, *rules)
        for note in notes_on_rules(self._deployment, template, *rules):
            say(f"  {note}")
        return best.index

    def provide(self, stage: Volume) -> str:
        return DATA_DIR
