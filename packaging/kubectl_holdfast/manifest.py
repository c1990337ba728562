"""The user's manifest. kubectl parses it, and an edit changes only the digits of `replicas`."""

from __future__ import annotations

import contextlib
import os
import re
import stat
from pathlib import Path

from .cluster import NAME, StatefulSet
from .console import Failure
from .files import replacing, require_replaceable
from .kubectl import Kubectl, parse_objects

DOCUMENT = re.compile(rb".+?(?=^---|\Z)", re.MULTILINE | re.DOTALL)
IS_STATEFUL_SET = re.compile(rb"""^[ \t]*"?kind"?:[ \t]*["']?StatefulSet\b""", re.MULTILINE)
HAS_OUR_NAME = re.compile(rb"""^[ \t]*"?serviceName"?:[ \t]*["']?holdfast(?![\w-])""", re.MULTILINE)
REPLICAS = re.compile(rb"""^[ \t]+"?replicas"?:[ \t]*([0-9]+)\b""", re.MULTILINE)


class Manifest:
    def __init__(self, kubectl: Kubectl, path: Path) -> None:
        self._kubectl = kubectl
        self.path = path

    def _require_file(self) -> None:
        if not self.path.is_file():
            raise Failure(f"there is no file {self.path}. Pass the cell's manifest with -f")

    def stateful_set(self) -> StatefulSet:
        self._require_file()
        output = self._kubectl.run("create", "--dry-run=client", "-o", "json", "-f", str(self.path))
        for each in parse_objects(output):
            if (each["kind"], each["metadata"].get("name")) == ("StatefulSet", NAME):
                return StatefulSet.of(each)
        raise Failure(f"{self.path} has no StatefulSet {NAME}. Pass the cell's manifest with -f")

    def apply(self) -> None:
        self._kubectl.run("apply", "-f", str(self.path))

    def _find_replicas(self) -> re.Match[bytes]:
        self._require_file()
        text = self.path.read_bytes()
        found = [line for document in DOCUMENT.finditer(text)
                 if IS_STATEFUL_SET.search(document[0]) and HAS_OUR_NAME.search(document[0])
                 for line in REPLICAS.finditer(text, *document.span())]
        if len(found) != 1:
            raise Failure(f"can't edit {self.path}: it must have the StatefulSet {NAME}, with "
                          "`replicas: N` on a line of its own")
        return found[0]

    def needs_edit(self, replicas: int) -> bool:
        """Raises Failure if `set_replicas` would, so that a command can refuse before it begins."""
        if int(self._find_replicas()[1]) == replicas:
            return False
        require_replaceable(self.path)
        return True

    def set_replicas(self, replicas: int) -> None:
        line, old = self._find_replicas(), self.path.stat()
        before, after = line.string[:line.start(1)], line.string[line.end(1):]
        with replacing(self.path) as draft:
            draft.write_bytes(before + str(replicas).encode() + after)
            with contextlib.suppress(PermissionError):  # only root can give a file away
                os.chown(draft, old.st_uid, old.st_gid)
            draft.chmod(stat.S_IMODE(old.st_mode))
