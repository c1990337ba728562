"""One cell in one namespace, with everything that a command needs to inspect and change it."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from pathlib import Path

from . import waiting
from .cell import Cell, View
from .cluster import IDS, MAINTENANCE, STUCK_POD_ADVICE, Cluster, pod_name
from .console import Failure, NotYet
from .diagnosis import advice_without_leader
from .journal import STOPPING, Journal
from .kubectl import Kubectl
from .manifest import Manifest
from .waiting import GaveUp, T

# How long a precondition may be false before a command refuses. An election takes less.
SETTLE_S = 15.0


class Deployment:
    def __init__(self, kubectl: Kubectl, manifest: Path, timeout_s: float) -> None:
        self.kubectl = kubectl
        self.timeout_s = timeout_s
        self.cluster = Cluster(kubectl)
        self.cell = Cell(kubectl, self.cluster)
        self.manifest = Manifest(kubectl, manifest)
        self.journal = Journal(kubectl)

    def wait(self, goal: str, attempt: Callable[[], T], advice: str = "") -> T:
        return waiting.wait(goal, attempt, self.timeout_s, advice)

    def settle(self, goal: str, attempt: Callable[[], T], advice: str = "") -> T:
        """A short wait, for a precondition."""
        return waiting.wait(goal, attempt, min(self.timeout_s, SETTLE_S), advice)

    def wait_until_ready(self, indexes: Iterable[int]) -> None:
        self.wait("the pods to become ready", lambda: self.cluster.check_ready(indexes),
                  "`kubectl describe pod` and `kubectl logs` show more.")

    def conclusive_views(self) -> list[View]:
        """The pods' views, once a failed `kubectl exec` can't be hiding a leader.

        An unready pod is skipped while others can be asked, because its machine may be dead.
        """
        def ask() -> list[View]:
            views, errors = list(self.cell.views()), self.cell.exec_errors
            if errors and not any(view.leader for view in views):
                running = {index: pod for index, pod in self.cluster.pods().items()
                           if pod.is_running}
                for index, pod in running.items():
                    if index in errors and (pod.is_ready or running.keys() <= errors.keys()):
                        raise NotYet(errors[index])
            return views

        return self.wait("the pods to show whether the cell has a leader", ask, STUCK_POD_ADVICE)

    def settle_with_leader(self, attempt: Callable[[], T]) -> T:
        try:
            return self.settle("a leader", attempt)
        except GaveUp as error:
            raise Failure(f"{error} {self.advice_without_leader()}") from None

    def require_leader(self) -> View:
        return self.settle_with_leader(self.cell.leaders_view)

    def advice_without_leader(self) -> str:
        if self.journal.progress():
            return ""  # the outlook has the advice
        if self.cluster.ids_or_defaults().in_maintenance:
            return "The pods are in maintenance."
        return advice_without_leader(self.cluster, self.cell)

    def advice_on_applying(self) -> str:
        """How a corrected manifest takes effect, such that `restore` then accepts the cell."""
        if self.cluster.stateful_set() is None:
            return "run the command again"
        progress = self.journal.progress()
        is_serving = any(pod.is_ready for pod in self.cluster.pods().values())
        if not is_serving or (progress and progress.phase != STOPPING):
            return "apply it with `kubectl apply`"
        return f"run {'`kubectl holdfast abort` and ' if progress else ''}`kubectl holdfast update`"

    def notes_on_deleted_claims(self) -> list[str]:
        return [f"the claim of {pod_name(index)} is being deleted, so its data will be lost."
                for index, claim in self.cluster.claims().items() if claim.is_terminating]

    def require_no_restore(self) -> None:
        if self.journal.progress():
            raise Failure("an unfinished command must be finished or undone first")
        if self.cluster.ids_or_defaults().in_maintenance:
            raise Failure(f"{MAINTENANCE} is set in the ConfigMap {IDS}, so pods start without "
                          "their daemons. If you set it yourself on a running cell, remove it. If "
                          "a `restore` or `recover` left it, run that command again, because "
                          "starting the pods on these volumes could give a lock two holders")
