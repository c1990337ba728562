"""The records of unfinished commands, in a ConfigMap, so that any machine can resume them.

The ConfigMap exists only while it has a record. It is separate from holdfast-ids, whose keys become
the pods' environment, and whose mere existence marks a cell as bootstrapped.
"""

from __future__ import annotations

import json

from .console import Failure
from .kubectl import Json, Kubectl

JOURNAL = "holdfast-progress"
# The keys. A member that `scale` or `replace` removes is recorded under its pod's name.
INSTALL, RESTORE = "install", "restore"
# The phases of the record RESTORE, which commands/restore.py describes.
STOPPING, GENERATING, COPYING, STARTING = "stopping", "generating", "copying", "starting"


class Journal:
    def __init__(self, kubectl: Kubectl) -> None:
        self._kubectl = kubectl
        self._object = kubectl.get("configmap", JOURNAL)
        self.discard_command = f"`kubectl delete configmap {JOURNAL} -n {kubectl.namespace}`"

    def keys(self) -> list[str]:
        return sorted((self._object or {}).get("data") or {})

    def get(self, key: str) -> Json | None:
        if self._object is None or key not in self.keys():
            return None
        try:
            return dict(json.loads(self._object["data"][key]))
        except (ValueError, TypeError):
            raise Failure(f"the record {key} in the ConfigMap {JOURNAL} is invalid. Discard it "
                          f"with {self.discard_command}") from None

    def put(self, key: str, record: Json) -> None:
        if self._object is None:
            self._object = self._kubectl.create_config_map(JOURNAL, {key: json.dumps(record)})
        elif self.get(key) != record:
            self._patch(self._object, {key: json.dumps(record)})

    def drop(self, *keys: str) -> None:
        if self._object is None:
            return
        if set(self.keys()) <= set(keys):
            self._kubectl.delete("configmap", JOURNAL)
            self._object = None
        elif set(self.keys()) & set(keys):
            self._patch(self._object, dict.fromkeys(keys))

    def _patch(self, known: Json, data: Json) -> None:
        # With the version, the slower of two concurrent commands fails, and can't undo a phase.
        version = {"resourceVersion": known["metadata"]["resourceVersion"]}
        self._object = self._kubectl.patch("configmap", JOURNAL,
                                           {"metadata": version, "data": data})
