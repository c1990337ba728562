"""The cell's state and the next command, with which every failure and interruption ends."""

from __future__ import annotations

import contextlib
import math
import shlex
from collections.abc import Sequence

from .cluster import FIRST_PODS, IDS, MAINTENANCE
from .console import Busy, CannotAbort, CannotFinish, Failure, NotYet
from .deployment import Deployment
from .journal import ABORTED, ABORTING, COPYING, GENERATING, STARTING, STOPPING, Progress
from .volume import Volume

STATES = {
    STOPPING: "the old cell may have been stopped, and its data is unchanged",
    GENERATING: "the old cell is stopped, and its data is unchanged",
    COPYING: "the old cell is stopped, and its files are being moved to old.*",
    STARTING: "the volumes have the new cell, which may be running, and the old one is in old.*",
    ABORTING: "the cell is stopped, and its old files are being moved back",
    ABORTED: "the volumes have their old files, and the pods may still be without daemons",
}
START_OVER = "To start over from a backup, see When abort refuses in kubernetes.md."
# These are run again to finish them. A repeated `restore` without a record would begin anew.
REPEATABLE = ("install", "update", "scale", "replace")


class Outlook:
    def __init__(self, deployment: Deployment, command: str, options: Sequence[str]) -> None:
        """`options` are those of the command line that select the cell."""
        self._deployment, self._command, self._options = deployment, command, options

    def _quote(self, *words: str) -> str:
        return f"`{shlex.join(['kubectl', 'holdfast', *words, *self._options])}`"

    def after(self, cause: BaseException) -> str:
        """Asks the cluster, because a write whose response was lost may have changed the phase."""
        journal, kubectl = self._deployment.journal, self._deployment.kubectl
        kubectl.retry_s = 0
        try:
            journal.load()
            if progress := journal.progress():
                return self.describe(progress, cause)
            return self._without_record(cause)
        except (Failure, KeyboardInterrupt):
            pass
        known = "" if kubectl.may_have_changed else "Nothing was changed. "
        with contextlib.suppress(Failure):
            if progress := journal.progress():
                known = f"When it was last seen, {state_of(progress)} "
        return (f"{known}The cell's current state couldn't be read. Once it can, "
                f"{self._quote('status')} shows it, and the next command.")

    def _without_record(self, cause: BaseException) -> str:
        if not self._deployment.kubectl.may_have_changed:
            return "" if self._command == "status" else "Nothing was changed."
        view = next((view for view in self._deployment.cell.views() if view.leader), None)
        state = f"Cell {view.cell} has a leader" if view else "No pod reports a leader"
        if self._command not in REPEATABLE:
            return (f"{state}, and no `restore` or `recover` is unfinished. See "
                    f"{self._quote('status')}.")
        if isinstance(cause, Busy):
            return f"{state}. See {self._quote('status')}."
        return (f"{state}, and the `{self._command}` is unfinished. "
                + finish_with("the same command again", cause))

    def describe(self, progress: Progress, cause: BaseException | None = None) -> str:
        state = state_of(progress)
        return f"{state[0].upper()}{state[1:]} {self._next_command(progress, cause)}"

    def _next_command(self, progress: Progress, cause: BaseException | None) -> str:
        if isinstance(cause, Busy):
            return f"See {self._quote('status')}."
        phase, cluster = progress.phase, self._deployment.cluster
        can_finish = phase not in (ABORTING, ABORTED) and not isinstance(cause, CannotFinish)
        can_abort = phase != STARTING and not isinstance(cause, CannotAbort)
        has_stateful_set = cluster.stateful_set() is not None
        if phase in (GENERATING, COPYING, ABORTING) and not (
                has_stateful_set and cluster.ids_or_defaults().in_maintenance):
            can_finish, can_abort = False, can_abort and phase == GENERATING
            if not can_abort:
                return f"The StatefulSet, or {MAINTENANCE} in {IDS}, was removed. {START_OVER}"
        if phase in (COPYING, ABORTING) and (started := self._count_started(progress)):
            can_finish, can_abort = can_finish and started <= FIRST_PODS // 2, False

        advice = []
        needed_s = 0 if progress.holders_stopped else progress.needed_ttl_s
        if can_finish and progress.refusal:
            advice.append(f"It can't be finished: {progress.refusal.rstrip('.')}.")
            can_finish = False
        elif can_finish and needed_s > progress.longest_ttl_s:
            advice.append("It has refused a --longest-ttl that is too short for the old cell's "
                          "holders, unless you stop them and add --holders-stopped.")
        if phase == STARTING and can_finish and not has_stateful_set:
            advice.append("The StatefulSet is gone, so apply the manifest with `kubectl apply`.")
        if can_finish:
            source = [progress.file or "FILE"] if progress.command == "restore" else []
            advice.append(finish_with(
                self._quote(progress.command, *source, "--longest-ttl",
                            f"{math.ceil(max(progress.longest_ttl_s, needed_s))}s",
                            *["--holders-stopped"] * progress.holders_stopped),
                cause if self._command == progress.command else None))
        if can_abort and phase in (ABORTING, ABORTED):
            advice.append(finish_with(self._quote("abort"),
                                      cause if self._command == "abort" else None))
        elif can_abort:
            advice.append(f"To undo the `{progress.command}`, run {self._quote('abort')}.")
        return " ".join(advice) or START_OVER

    def _count_started(self, progress: Progress) -> int:
        """The volumes on which a node of the new cell has run, as far as their pods respond."""
        count = 0
        for index, pod in self._deployment.cluster.pods().items():
            if index < FIRST_PODS and pod.is_running:
                with contextlib.suppress(NotYet):
                    count += Volume(self._deployment.kubectl, index, 0,
                                    progress.run).has_run_since_swap()
        return count


def state_of(progress: Progress) -> str:
    command = "abort" if progress.phase in (ABORTING, ABORTED) else progress.command
    return (f"the `{command}` is unfinished, in the phase {progress.phase}: "
            f"{STATES[progress.phase]}.")


def finish_with(command: str, cause: BaseException | None) -> str:
    return (f"Once the cause is fixed, run {command} to finish it." if isinstance(cause, Exception)
            else f"To finish it, run {command}.")
