"""`backup`: saves the cell's state in a local file."""

from pathlib import Path

from ..backup_file import SQLITE_HEADER
from ..console import Failure, NotYet, say
from ..deployment import Deployment
from ..files import replacing, require_replaceable
from ..plan import Plan
from ..volume import Volume


def plan(deployment: Deployment, path: Path) -> Plan:
    deployment.cluster.require_stateful_set()
    require_replaceable(path)
    steps = Plan(f"Saved {path}. It contains the leases' secrets.",
                 needs_confirmation=path.exists())
    if steps.needs_confirmation:
        with path.open("rb") as file:
            is_database = file.read(len(SQLITE_HEADER)) == SQLITE_HEADER
        kind = "may be the only backup of its data" if is_database else "is not a backup"
        steps.notes.append(f"{path} {kind}, and will be overwritten.")
    steps.add(f"save a backup in a pod, verify it, and copy it to {path}", save, deployment, path)
    return steps


def save(deployment: Deployment, path: Path) -> None:
    def find_members() -> list[int]:
        """Followers come first, which spares the leader's disk the temporary copy."""
        views = [view for view in deployment.cell.views()
                 if view.leader and view.own and not view.own.is_empty]
        if not views:
            raise NotYet("; ".join(["the cell has no leader that `kubectl exec` reaches",
                                    *deployment.cell.exec_errors.values()]))
        return [view.pod for view in sorted(views, key=lambda view: view.own == view.leader)]

    members = deployment.settle_with_leader(find_members)
    with replacing(path) as draft, draft.open("r+b") as file:
        for index in members:
            try:
                return Volume(deployment.kubectl, index, deployment.timeout_s).save_backup(file)
            except NotYet as error:
                say(f"  {error}")
        raise Failure(f"no pod could save a backup, so {path} is unchanged. A large backup needs "
                      "free space on a pod's volume, and may need a longer --timeout")
