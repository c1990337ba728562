"""Replaces the pods one at a time, without costing the cell its quorum."""

from __future__ import annotations

import functools
import os
import time
from collections.abc import Callable

from .cluster import Pod, pod_name
from .console import Failure, NotYet, say
from .deployment import Deployment
from .waiting import T

STABLE_SECONDS = "10"


class Rollout:
    def __init__(self, deployment: Deployment, replicas: int) -> None:
        self._deployment, self._cluster = deployment, deployment.cluster
        self._indexes = range(replicas)
        stable_s = os.environ.get("STABLE_SECONDS") or STABLE_SECONDS
        if not stable_s.isdecimal() or int(stable_s) == 0:
            raise Failure(f"STABLE_SECONDS must be a positive integer, but is {stable_s!r}")
        self._stable_s = int(stable_s)

    def run(self) -> None:
        ready = {index for index, pod in self._cluster.pods().items() if pod.is_ready}
        # Pods that aren't ready go first, because the update may be what repairs them.
        order = sorted(reversed(self._indexes), key=lambda index: index in ready)
        # The status comes from the pod that was replaced last, so a setting that breaks lockctl
        # there stops the update too.
        witness = order[-1]
        for index in order:
            self._cluster.delete_pod(self._wait_until_stable(
                f"the cell to be able to spare {pod_name(index)}",
                functools.partial(self._check_deletable, index, witness)))
            say(f"  deleted {pod_name(index)}")
            witness = index
        self._wait_until_stable("the cell to be healthy", lambda: self._check_healthy(witness))
        say(f"  replaced all {len(order)} pods")

    def _wait_until_stable(self, goal: str, check: Callable[[], T]) -> T:
        """Faults take a few seconds to detect, so the check must pass repeatedly."""
        def attempt() -> T:
            for _ in range(self._stable_s):
                check()
                time.sleep(1)
            return check()

        return self._deployment.wait(goal, attempt)

    def _check_deletable(self, index: int, witness: int) -> Pod:
        """The quorum may depend on a pod whether or not it is ready. But it doesn't depend on one
        that is stopped, or that has no leader while all the others have one."""
        pod = self._cluster.pods().get(index)
        if pod is None:
            raise NotYet(self._cluster.describe(index, pod))
        if pod.is_running:
            self._cluster.check_ready(other for other in self._indexes if other != index)
            try:
                self._deployment.cell.check_spare_voter(witness)
            except NotYet:
                if not self._deployment.cell.reports_no_leader(index):
                    raise
        return pod

    def _check_healthy(self, witness: int) -> None:
        self._cluster.check_ready(self._indexes)
        self._deployment.cell.check_spare_voter(witness)
