"""Finds evidence that a volume is lost. Without it, no command advises or performs a deletion."""

from __future__ import annotations

import re

from .cell import Cell
from .cluster import NAME, Cluster, claim_name

EXIT_REFUSED_TO_START = 78
# See lockcore/base/data_lost.h. The log's format is text or JSON.
DATA_LOST = re.compile(r'\breason(=|":)"data_lost: ')


def evidence_of_loss(cluster: Cluster, cell: Cell, index: int) -> str | None:
    claim, pod = cluster.claims().get(index), cluster.pods().get(index)
    if claim is None or claim.lacks_volume:
        return f"the claim {claim_name(index)} " + ("has no volume" if claim else "is gone")
    # A daemon that was pointed at another directory is empty too, beside an intact volume.
    if pod is None or not pod.container.uses_volume or pod.container.has_sub_path:
        return None
    if pod.is_running:
        view = cell.view_from(index)
        if view and view.own and view.own.is_empty:
            return f"{pod.name} runs with an empty volume"
    elif pod.exit_code == EXIT_REFUSED_TO_START:
        # A daemon that has exited can't be asked, so its log is the only source.
        if any(DATA_LOST.search(line) for line in cluster.last_log_lines(pod)):
            return f"{pod.name} has exited because its data was lost"
    return None


def scale_up_advice(cluster: Cluster) -> str:
    """Empty unless the StatefulSet was scaled down, and members' volumes are left without pods."""
    stateful_set = cluster.stateful_set()
    if stateful_set is None:
        return ""
    size = cluster.configured_size(stateful_set)
    if not any(stateful_set.replicas <= index < size and not claim.lacks_volume
               for index, claim in cluster.claims().items()):
        return ""
    return (f"The StatefulSet was scaled to {stateful_set.replicas}, but the other pods' claims "
            "still exist. Unless they come from volume snapshots, bring the cell back with "
            f"`kubectl scale statefulset/{NAME} --replicas={size} -n {cluster.namespace}`.")


def advice_without_leader(cluster: Cluster, cell: Cell) -> str:
    stateful_set = cluster.require_stateful_set()
    size = max(stateful_set.replicas, cluster.configured_size(stateful_set))
    losses = [evidence for index in range(size)
              if (evidence := evidence_of_loss(cluster, cell, index))]
    if 2 * len(losses) >= size:
        return (f"A majority of the volumes is lost ({'; '.join(losses)}). Use `kubectl holdfast "
                "recover` or `restore`.")
    return scale_up_advice(cluster) or ("Nothing shows that a majority of the volumes is lost, so "
                                        "repair the pods, or the access to them.")
