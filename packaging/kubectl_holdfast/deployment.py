"""One cell in one namespace, with everything that a command needs to inspect and change it."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from pathlib import Path

from . import waiting
from .cell import Cell, View
from .cluster import IDS, MAINTENANCE, Cluster
from .console import Failure
from .journal import GENERATING, RESTORE, STOPPING, Journal
from .kubectl import Kubectl
from .manifest import Manifest
from .waiting import T

# How long a precondition may be false before a command refuses. An election takes less.
SETTLE_S = 15.0
REPEAT_ADVICE = "Fix the cause, and run the same command again."


class Deployment:
    def __init__(self, kubectl: Kubectl, manifest: Path, timeout_s: float) -> None:
        self.kubectl = kubectl
        self.timeout_s = timeout_s
        self.cluster = Cluster(kubectl)
        self.cell = Cell(kubectl, self.cluster)
        self.manifest = Manifest(kubectl, manifest)
        self.journal = Journal(kubectl)

    def wait(self, goal: str, attempt: Callable[[], T], advice: str = "") -> T:
        return waiting.wait(goal, attempt, self.timeout_s, f"{advice} {REPEAT_ADVICE}".lstrip())

    def settle(self, goal: str, attempt: Callable[[], T], advice: str = "") -> T:
        """A short wait, for a precondition."""
        return waiting.wait(goal, attempt, min(self.timeout_s, SETTLE_S), advice)

    def wait_until_ready(self, indexes: Iterable[int]) -> None:
        self.wait("the pods to become ready", lambda: self.cluster.check_ready(indexes),
                  "`kubectl describe pod` and `kubectl logs` show more.")

    def require_leader(self) -> View:
        return self.settle("a leader", self.cell.leaders_view,
                           "See `kubectl holdfast status`. If a majority of the volumes is "
                           "permanently lost, use `kubectl holdfast recover` or `restore`.")

    def way_back(self) -> str:
        """Advice on abandoning an unfinished restore, which is safe only before its first copy."""
        if (self.journal.get(RESTORE) or {}).get("phase") not in (STOPPING, GENERATING):
            return "It may already have replaced the data on some volumes."
        return ("The old cell's data is unchanged. To go back to it, run "
                f"{self.journal.discard_command}, remove {MAINTENANCE} from the ConfigMap {IDS}, "
                "and delete the pods.")

    def require_no_restore(self) -> None:
        if record := self.journal.get(RESTORE):
            raise Failure(f"a `kubectl holdfast {record['command']}` is unfinished. Run it again. "
                          + self.way_back())
        if self.cluster.ids_or_defaults().in_maintenance:
            raise Failure(f"{MAINTENANCE} is set in the ConfigMap {IDS}, so pods start without "
                          "their daemons. Use `kubectl holdfast restore` or `recover`, or remove "
                          "that key and delete the pods")
