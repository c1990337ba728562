"""Restarts pods without and with their daemons, and gives access to their volumes in between.

A container reads MAINTENANCE only when it starts. With it, the container is *idle*.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable

from .cluster import FIRST_PODS, Pod
from .console import NotYet
from .deployment import Deployment
from .volume import Volume
from .waiting import T


class Maintenance:
    def __init__(self, deployment: Deployment, run: str) -> None:
        self._deployment, self._cluster = deployment, deployment.cluster
        # Every claim gets a pod, because any volume may have the newest data or an old node.
        self.pod_count = max([FIRST_PODS, *(index + 1 for index in self._cluster.claims())])
        self.volumes = [Volume(deployment.kubectl, index, deployment.timeout_s, run)
                        for index in range(self.pod_count)]

    def attempt(self, volume: Volume, action: Callable[[], T]) -> T:
        """If the pod isn't running, its state explains a failure better than kubectl does."""
        try:
            return action()
        except NotYet:
            pod = self._cluster.pods().get(volume.index)
            if pod and pod.is_running:
                raise
            raise NotYet(self._cluster.describe(volume.index, pod)) from None

    def on(self, volume: Volume, goal: str, action: Callable[[], T], advice: str = "") -> T:
        """Retries `action`, for example while the idle container restarts."""
        return self._deployment.wait(f"{volume.pod} to {goal}",
                                     lambda: self.attempt(volume, action), advice)

    def is_idle(self, index: int, pod: Pod) -> bool | None:
        """None if the pod can't be asked."""
        with contextlib.suppress(NotYet):
            if pod.is_running and not pod.is_terminating and index < self.pod_count:
                return self.volumes[index].is_idle()
        return None

    def make_idle(self, indexes: Iterable[int], old: set[str]) -> None:
        """Deletes each pod that has a daemon, and each of the `old` UIDs that can't be asked."""
        pods, claims, obstacles = self._cluster.pods(), self._cluster.claims(), []
        for index in sorted(indexes):
            pod = pods.get(index)
            if pod is None or pod.is_terminating:
                obstacles.append(self._cluster.describe(index, pod))
                continue
            # A pod without a claim never starts, and a deleted claim would take its copy along.
            has_claim = index in claims and not claims[index].is_terminating
            is_idle = self.is_idle(index, pod)
            if is_idle and has_claim:
                old.discard(pod.uid)
                continue
            obstacles.append(f"{pod.name} still has its daemon" if is_idle is False
                             else self._cluster.describe(index, pod))
            if is_idle is False or not has_claim or pod.uid in old:
                self._cluster.delete_pod(pod)
        if obstacles:
            raise NotYet("; ".join(obstacles))

    def remove_work(self) -> None:
        """Skips a pod that can't be reached. The next restore deletes what is left."""
        for index, pod in self._cluster.pods().items():
            if index < self.pod_count and pod.is_running:
                with contextlib.suppress(NotYet):
                    self.volumes[index].remove_work()
