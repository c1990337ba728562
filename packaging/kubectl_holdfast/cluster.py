"""The cell's Kubernetes objects. A pod and its claim are identified by the pod's index."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from .console import Failure, NotYet
from .kubectl import CONTAINER, Json, Kubectl

NAME = "holdfast"
IDS = "holdfast-ids"
ID_PREFIX = "ID_OF_POD_"
MAINTENANCE = "MAINTENANCE"
TLS, TLS_SECRET = "HOLDFASTD_TLS", "holdfast-tls"
DATA_DIR = "/var/lib/holdfast"
FIRST_PODS = 3  # without an entry in holdfast-ids, they are nodes 1 to 3

STUCK_POD_ADVICE = ("If a pod's machine is dead, power it off, and only then force the pod's "
                    "deletion yourself.")


def pod_name(index: int) -> str:
    return f"{NAME}-{index}"


def claim_name(index: int) -> str:
    return f"data-{pod_name(index)}"


def index_after(prefix: str, name: str) -> int | None:
    found = re.fullmatch(re.escape(prefix) + "(0|[1-9][0-9]*)", name)
    return int(found[1]) if found else None


def by_index(prefix: str, objects: list[Json]) -> list[tuple[int, Json]]:
    pairs = ((index_after(prefix, each["metadata"]["name"]), each) for each in objects)
    return sorted((index, each) for index, each in pairs if index is not None)


@dataclass(frozen=True)
class Container:
    """The daemon's container, in a pod or a pod template."""

    spec: Json

    @staticmethod
    def of(pod_spec: Json) -> Container:
        return Container(next((each for each in pod_spec.get("containers", [])
                               if each["name"] == CONTAINER), {}))

    def variable(self, name: str) -> str | None:
        """Empty if the value comes from another object."""
        values = {each["name"]: each.get("value", "") for each in self.spec.get("env", [])}
        return values.get(name)

    @property
    def script(self) -> str:
        return " ".join(self.spec.get("command", []) + self.spec.get("args", []))

    @property
    def tls(self) -> str:
        mode = self.variable(TLS)
        return "off" if mode is None else mode

    @property
    def may_use_tls(self) -> bool:
        """Also if the settings may come from flags, a file or another object."""
        mounts = [each["mountPath"] for each in self.spec.get("volumeMounts", [])]
        return (self.tls != "off" or "--tls" in self.script or "--config" in self.script
                or self.variable("HOLDFASTD_CONFIG") is not None
                or any(path.startswith("/etc/holdfast") for path in mounts)
                or len(self.spec.get("envFrom", [])) > 1)

    @property
    def lacks_tls_setting(self) -> bool:
        """The daemon then uses no TLS, and doesn't start on an empty volume."""
        return self.variable(TLS) is None and not self.may_use_tls

    @property
    def is_plaintext(self) -> bool:
        return self.variable(TLS) == "off" or self.lacks_tls_setting

    @property
    def image(self) -> str:
        return str(self.spec.get("image"))

    @property
    def founders(self) -> int:
        """The number of nodes that bootstrap the cell."""
        return (self.variable("HOLDFASTD_CLUSTER") or "").count("=")

    @property
    def _data_mount(self) -> Json:
        return next((each for each in self.spec.get("volumeMounts", [])
                     if (each["name"], each["mountPath"].rstrip("/")) == ("data", DATA_DIR)), {})

    @property
    def uses_volume(self) -> bool:
        """Whether the daemon keeps its data on the pod's claim."""
        return (bool(self._data_mount) and "--data-dir" not in self.script
                and self.variable("HOLDFASTD_DATA_DIR") in (None, DATA_DIR))

    @property
    def has_sub_path(self) -> bool:
        return bool(self._data_mount.keys() & {"subPath", "subPathExpr"})


def mounts_tls_secret(pod_spec: Json) -> bool:
    return any(each.get("secret", {}).get("secretName") == TLS_SECRET
               for each in pod_spec.get("volumes") or [])


@dataclass(frozen=True)
class StatefulSet:
    replicas: int
    service: str
    container: Container
    deletes_claims: bool  # when it is scaled down
    mounts_tls_secret: bool
    revision: str | None  # of the template; None until the controller has seen the last change

    @staticmethod
    def of(found: Json) -> StatefulSet:
        spec = found["spec"]
        policy = spec.get("persistentVolumeClaimRetentionPolicy", {})
        pod = spec["template"]["spec"]
        status = found.get("status") or {}
        is_seen = status.get("observedGeneration", 0) >= found["metadata"].get("generation", 0)
        return StatefulSet(spec.get("replicas", 1), spec.get("serviceName", ""), Container.of(pod),
                           policy.get("whenScaled") == "Delete", mounts_tls_secret(pod),
                           status.get("updateRevision", "") if is_seen else None)


@dataclass(frozen=True)
class Pod:
    name: str
    uid: str
    container: Container
    machine: str  # empty until the pod is scheduled
    is_terminating: bool
    is_running: bool
    is_ready: bool
    exit_code: int | None  # set if the container has exited, and hasn't been restarted yet
    state: str  # as in `kubectl get pods`
    detail: str  # Kubernetes' explanation of the state
    mounts_tls_secret: bool
    revision: str  # of the template that it was created from

    @staticmethod
    def of(found: Json) -> Pod:
        metadata, spec, status = found["metadata"], found.get("spec", {}), found.get("status", {})
        conditions = {each["type"]: each for each in status.get("conditions", [])}
        container: Json = next((each for each in status.get("containerStatuses", [])
                                if each["name"] == CONTAINER), {})
        state = container.get("state", {})
        is_terminating, is_running = "deletionTimestamp" in metadata, "running" in state
        # A terminating pod may still report that it is ready.
        is_ready = conditions.get("Ready", {}).get("status") == "True" and not is_terminating
        exited = state.get("terminated") or container.get("lastState", {}).get("terminated", {})
        why = state.get("waiting") or state.get("terminated") or conditions.get("PodScheduled", {})
        if is_terminating:
            label = "Terminating"
        elif is_running:
            label = "Ready" if is_ready else "NotReady"
        else:
            label = why.get("reason", "Pending")
        return Pod(metadata["name"], metadata["uid"], Container.of(spec), spec.get("nodeName", ""),
                   is_terminating, is_running, is_ready,
                   None if is_running else exited.get("exitCode"), label, why.get("message", ""),
                   mounts_tls_secret(spec),
                   metadata.get("labels", {}).get("controller-revision-hash", ""))


@dataclass(frozen=True)
class Claim:
    uid: str
    is_terminating: bool
    lacks_volume: bool  # it has lost its volume, or will get an empty one

    @staticmethod
    def of(found: Json) -> Claim:
        phase = found.get("status", {}).get("phase")
        has_origin = found.get("spec", {}).keys() & {"volumeName", "dataSource", "dataSourceRef",
                                                     "selector"}
        return Claim(found["metadata"]["uid"], "deletionTimestamp" in found["metadata"],
                     phase == "Lost" or (phase == "Pending" and not has_origin))


@dataclass(frozen=True)
class Ids:
    """The contents of holdfast-ids."""

    data: dict[str, str]

    @property
    def assigned(self) -> dict[int, int]:
        """Pod index -> node ID."""
        pairs = ((index_after(ID_PREFIX, key), value.strip()) for key, value in self.data.items())
        return {index: int(value) for index, value in pairs
                if index is not None and value.isdecimal()}

    def node_of(self, index: int) -> int | None:
        """The ID with which the manifest's script starts this pod."""
        return self.assigned.get(index, index + 1 if index < FIRST_PODS else None)

    @property
    def in_maintenance(self) -> bool:
        return bool(self.data.get(MAINTENANCE))


class Cluster:
    def __init__(self, kubectl: Kubectl) -> None:
        self._kubectl, self.namespace = kubectl, kubectl.namespace

    def stateful_set(self) -> StatefulSet | None:
        found = self._kubectl.get("statefulset", NAME)
        return StatefulSet.of(found) if found else None

    def require_stateful_set(self) -> StatefulSet:
        found = self.stateful_set()
        if found is None:
            raise Failure(f"the namespace {self._kubectl.namespace} has no StatefulSet {NAME}. "
                          "Pass the cell's --namespace and --context")
        return found

    def set_replicas(self, replicas: int) -> None:
        # Applying the manifest would also apply whatever else the user has edited in it.
        self._kubectl.change("scale", f"statefulset/{NAME}", f"--replicas={replicas}")

    def configured_size(self, stateful_set: StatefulSet) -> int:
        """How many pods have both a claim and a node ID, whatever `replicas` is. At least three."""
        assigned, founders = self.ids_or_defaults().assigned, stateful_set.container.founders
        return max([FIRST_PODS, *(index + 1 for index in self.claims()
                                  if index in assigned or index < founders)])

    def is_cordoned(self, machine: str) -> bool:
        """False if the user may not read nodes, which no Role can allow."""
        with contextlib.suppress(Failure):
            node = self._kubectl.get("node", machine) or {}
            return bool(node.get("spec", {}).get("unschedulable"))
        return False

    # -- pods and claims ---------------------------------------------------------------------------

    def _labelled_pods(self) -> list[Json]:
        return self._kubectl.get_all("pods", "-l", f"app.kubernetes.io/name={NAME}")

    def pods(self) -> dict[int, Pod]:
        return {index: Pod.of(each) for index, each in by_index(f"{NAME}-", self._labelled_pods())}

    def renamed_pods(self) -> list[str]:
        """Pods that the cell's Services select, but with other names, as after a name prefix."""
        names = (each["metadata"]["name"] for each in self._labelled_pods())
        return [name for name in names if index_after(f"{NAME}-", name) is None]

    def claims(self) -> dict[int, Claim]:
        # Not by label: the StatefulSet also uses a claim that somebody else has created.
        found = self._kubectl.get_all("pvc")
        return {index: Claim.of(each) for index, each in by_index(f"data-{NAME}-", found)}

    def delete_pod(self, pod: Pod) -> None:
        self._kubectl.delete("pod", pod.name, pod.uid)

    def delete_claim(self, index: int, claim: Claim) -> None:
        self._kubectl.delete("pvc", claim_name(index), claim.uid)

    def last_log_lines(self, pod: Pod) -> list[str]:
        done = self._kubectl.attempt("logs", pod.name, "-c", CONTAINER, "--tail=5")
        return done.stdout.decode(errors="replace").strip().splitlines()

    def describe(self, index: int, pod: Pod | None) -> str:
        if pod is None:
            return f"{pod_name(index)} doesn't exist"
        detail = pod.detail
        if pod.exit_code is not None and not pod.is_terminating:
            detail = "".join(self.last_log_lines(pod)[-1:]) or detail
        return f"{pod.name} is {pod.state}" + (f" ({detail})" if detail else "")

    def check_ready(self, indexes: Iterable[int]) -> None:
        pods = self.pods()
        for index in indexes:
            if index not in pods or not pods[index].is_ready:
                raise NotYet(self.describe(index, pods.get(index)))

    def check_no_pods_from(self, first: int) -> None:
        for index, pod in self.pods().items():
            if index >= first:
                raise NotYet(self.describe(index, pod))

    # -- holdfast-ids ------------------------------------------------------------------------------

    def ids(self) -> Ids | None:
        found = self._kubectl.get("configmap", IDS)
        return Ids(found.get("data") or {}) if found else None

    def ids_or_defaults(self) -> Ids:
        return self.ids() or Ids({})

    def change_ids(self, changes: Mapping[str, str | None]) -> None:
        """None deletes a key. Pod 0 always gets an entry, because any entry disables bootstrap."""
        before = self.ids()
        old = before.data if before else {}
        wanted: dict[str, str | None] = {f"{ID_PREFIX}0": "1", **old, **changes}
        if before is None:
            self._kubectl.create_config_map(
                IDS, {key: value for key, value in wanted.items() if value is not None})
        elif difference := {key: value for key, value in wanted.items() if value != old.get(key)}:
            self._kubectl.patch("configmap", IDS, {"data": difference})
