"""Runs kubectl, always in the context and namespace that the user was shown."""

from __future__ import annotations

import json
import subprocess
from typing import IO, Any

from .console import Failure, NotYet, one_line

Json = dict[str, Any]

CONTAINER = "holdfastd"
REQUEST_TIMEOUT_S = 60.0


def parse_objects(output: bytes) -> list[Json]:
    """kubectl prints several objects either as a List or one after the other."""
    text, objects = output.decode(errors="replace").strip(), []
    while text:
        try:
            found, end = json.JSONDecoder().raw_decode(text)
        except ValueError:
            raise Failure(f"kubectl printed {text[:80]!r} instead of JSON") from None
        objects += found["items"] if "items" in found else [found]
        text = text[end:].lstrip()
    return objects


class Kubectl:
    def __init__(self, kubeconfig: str | None, context: str | None, namespace: str | None) -> None:
        self.options = [f"--kubeconfig={kubeconfig}"] if kubeconfig else []
        # Both are looked up once, because another terminal may switch contexts during a command.
        config = self._current_config(context)
        self.context: str = context or config.get("current-context") or ""
        if not config and not namespace:
            raise Failure("kubectl has no current context. Pass --context or --namespace")
        self.namespace: str = (namespace or config["contexts"][0]["context"].get("namespace")
                               or "default")
        self.options += ["--context", self.context] if self.context else []
        self.options += ["--namespace", self.namespace]

    def _current_config(self, context: str | None) -> Json:
        """Empty if there is no context, as in a pod that uses its service account."""
        done = self.attempt("config", "view", "--minify", "-o", "json",
                            *(["--context", context] if context else []))
        if done.returncode != 0 and context:
            raise Failure(one_line(done.stderr))
        return parse_objects(done.stdout)[0] if done.returncode == 0 else {}

    def attempt(self, *arguments: str, stdin: bytes | IO[bytes] = b"",
                stdout: IO[bytes] | None = None,
                timeout_s: float = REQUEST_TIMEOUT_S) -> subprocess.CompletedProcess[bytes]:
        data, file = (stdin, None) if isinstance(stdin, bytes) else (None, stdin)
        try:
            return subprocess.run(["kubectl", *self.options, *arguments], input=data, stdin=file,
                                  stdout=stdout or subprocess.PIPE, stderr=subprocess.PIPE,
                                  timeout=timeout_s, check=False)
        except subprocess.TimeoutExpired:
            raise NotYet(f"`kubectl {' '.join(arguments[:2])}` didn't finish within "
                         f"{timeout_s:g}s") from None
        except OSError as error:
            raise Failure(f"can't run kubectl: {error.strerror}. Is it on PATH?") from None

    def run(self, *arguments: str, stdin: bytes = b"") -> bytes:
        done = self.attempt(*arguments, stdin=stdin)
        if done.returncode != 0:
            raise Failure(f"`kubectl {' '.join(arguments[:2])}` failed: {one_line(done.stderr)}")
        return done.stdout

    def exec(self, pod: str, *command: str, timeout_s: float, stdin: IO[bytes] | None = None,
             stdout: IO[bytes] | None = None) -> subprocess.CompletedProcess[bytes]:
        """The exit status is the command's, or 1 if kubectl couldn't run it."""
        done = self.attempt("exec", *(["-i"] if stdin else []), pod, "-c", CONTAINER, "--",
                            *command, stdin=stdin or b"", stdout=stdout, timeout_s=timeout_s)
        if done.returncode != 0 and b"(Forbidden)" in done.stderr:
            raise Failure(f"`kubectl exec {pod}` failed: {one_line(done.stderr)}")
        return done

    def get(self, kind: str, name: str) -> Json | None:
        found = parse_objects(self.run("get", kind, name, "--ignore-not-found", "-o", "json"))
        return found[0] if found else None

    def get_all(self, kind: str, *options: str) -> list[Json]:
        return parse_objects(self.run("get", kind, *options, "-o", "json"))

    def create_config_map(self, name: str, data: dict[str, str]) -> Json:
        """Fails if it exists."""
        body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}
        return parse_objects(self.run("create", "-f", "-", "-o", "json",
                                      stdin=json.dumps(body).encode()))[0]

    def patch(self, kind: str, name: str, changes: Json) -> Json:
        """A value of None deletes its key."""
        return parse_objects(self.run("patch", kind, name, "--type=merge", "-p",
                                      json.dumps(changes), "-o", "json"))[0]

    def delete(self, kind: str, name: str) -> None:
        # kubectl's own wait can miss the deletion, because the successor has the same name.
        self.run("delete", kind, name, "--ignore-not-found", "--wait=false")
