"""The user's manifest. kubectl parses it, and an edit changes only `replicas` or `#tls` lines."""

from __future__ import annotations

import contextlib
import os
import re
import stat
from pathlib import Path

from .cluster import IDS, NAME, TLS, Ids, StatefulSet
from .console import Failure
from .files import replacing, require_replaceable
from .kubectl import Json, Kubectl, RequestFailed, Unreachable, parse_objects

DOCUMENT = re.compile(rb".+?(?=^---|\Z)", re.MULTILINE | re.DOTALL)
IS_STATEFUL_SET = re.compile(rb"""^[ \t]*"?kind"?:[ \t]*["']?StatefulSet\b""", re.MULTILINE)
HAS_OUR_NAME = re.compile(rb"""^[ \t]*"?serviceName"?:[ \t]*["']?holdfast(?![\w-])""", re.MULTILINE)
REPLICAS = re.compile(rb"""^[ \t]+"?replicas"?:[ \t]*([0-9]+)\b""", re.MULTILINE)
TLS_MARK = re.compile(rb"^([ \t]*)#tls ", re.MULTILINE)
MARKED_MODE = f"#tls - {{name: {TLS}, value: required}}".encode()
MODE_OFF = f'- {{name: {TLS}, value: "off"}}'.encode()


class Manifest:
    def __init__(self, kubectl: Kubectl, path: Path) -> None:
        self._kubectl = kubectl
        self.path = path

    def require_file(self) -> None:
        if not self.path.is_file():
            raise Failure(f"there is no file {self.path}. Pass the cell's manifest with -f")

    def _find(self, kind: str, name: str) -> Json | None:
        self.require_file()
        parse = "create", "--dry-run=client", "-o", "json", "-f", str(self.path)
        try:
            output = self._kubectl.run(*parse)
        except (RequestFailed, Unreachable):
            # This needs the API server too. If it fails while that responds, the file is invalid.
            self._kubectl.get("statefulset", NAME)
            output = self._kubectl.run(*parse)
        return next((each for each in parse_objects(output)
                     if (each["kind"], each["metadata"].get("name")) == (kind, name)), None)

    def stateful_set(self) -> StatefulSet:
        if found := self._find("StatefulSet", NAME):
            return StatefulSet.of(found)
        raise Failure(f"{self.path} has no StatefulSet {NAME}. Pass the cell's manifest with -f")

    def ids(self) -> Ids | None:
        found = self._find("ConfigMap", IDS)
        return Ids(found.get("data") or {}) if found else None

    def apply(self) -> None:
        self._kubectl.apply(str(self.path))

    def _find_replicas(self) -> re.Match[bytes]:
        self.require_file()
        text = self.path.read_bytes()
        found = [line for document in DOCUMENT.finditer(text)
                 if IS_STATEFUL_SET.search(document[0]) and HAS_OUR_NAME.search(document[0])
                 for line in REPLICAS.finditer(text, *document.span())]
        if len(found) != 1:
            raise Failure(f"can't tell which line of {self.path} to edit")
        return found[0]

    def needs_edit(self, replicas: int, notes: list[str]) -> bool:
        """Whether to call `set_replicas`. If it is needed but would fail, adds to `notes`."""
        try:
            current = self.stateful_set().replicas
            if current == replicas:
                return False
            if int(self._find_replicas()[1]) != current:
                raise Failure(f"can't tell which line of {self.path} to edit")
            require_replaceable(self.path)
        except Failure as failure:
            notes.append(f"{failure}. Make sure that your manifest has `replicas: {replicas}`.")
            return False
        return True

    def set_replicas(self, replicas: int) -> None:
        line = self._find_replicas()
        before, after = line.string[:line.start(1)], line.string[line.end(1):]
        self._write(before + str(replicas).encode() + after)

    def require_tls_lines(self) -> None:
        """Raises Failure if `enable_tls` and `disable_tls` couldn't edit the file."""
        if self.path.read_bytes().count(MARKED_MODE) != 1:
            raise Failure(f"can't tell which line of {self.path} to edit. Set {TLS} in it yourself")
        require_replaceable(self.path)

    def enable_tls(self) -> None:
        self._write(TLS_MARK.sub(rb"\1", self.path.read_bytes()))

    def disable_tls(self) -> None:
        """Replaces the marked line, so that uncommenting the others later adds no second mode."""
        self._write(self.path.read_bytes().replace(MARKED_MODE, MODE_OFF))

    def _write(self, text: bytes) -> None:
        self._kubectl.before_change()
        old = self.path.stat()
        with replacing(self.path) as draft:
            draft.write_bytes(text)
            with contextlib.suppress(PermissionError):  # only root can give a file away
                os.chown(draft, old.st_uid, old.st_gid)
            draft.chmod(stat.S_IMODE(old.st_mode))
