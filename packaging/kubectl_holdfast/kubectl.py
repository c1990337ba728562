"""Runs kubectl, always in the context and namespace that the user was shown."""

from __future__ import annotations

import contextlib
import io
import json
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from typing import IO, Any

from .console import Failure, NotYet, one_line
from .transfer import Transfer
from .waiting import GaveUp, T, wait

Json = dict[str, Any]

CONTAINER = "holdfastd"
REQUEST_TIMEOUT_S = 60.0
MAX_DELAY_S = 10.0  # a change that is held up for longer fails, because its check is outdated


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


class Unreachable(NotYet):
    """kubectl has timed out, couldn't run a command in a pod, or lost part of its output."""


class RequestFailed(Failure):
    """A call of kubectl has failed, for a reason other than missing rights or credentials."""


@contextlib.contextmanager
def running(name: str, timeout_s: float) -> Iterator[None]:
    try:
        yield
    except subprocess.TimeoutExpired:
        raise Unreachable(f"`kubectl {name}` made no progress for {timeout_s:g}s") from None
    except FileNotFoundError as error:
        raise Failure(f"can't run kubectl: {error.strerror}. Is it on PATH?") from None


def is_denied(stderr: bytes) -> bool:
    return any(text in stderr
               for text in (b"(Forbidden)", b"(Unauthorized)", b"You must be logged in"))


def failure_of(arguments: Sequence[str], stderr: bytes) -> Failure:
    kind = Failure if is_denied(stderr) else RequestFailed
    return kind(f"`kubectl {' '.join(arguments[:2])}` failed: {one_line(stderr)}")


class Kubectl:
    def __init__(self, kubeconfig: str | None, context: str | None, namespace: str | None,
                 retry_s: float) -> None:
        self.retry_s = retry_s  # for how long a failed read is retried
        self.guard: Callable[[], None] = lambda: None  # raises Failure to prevent a change
        self.may_have_changed = False
        self._rights: dict[str, bool] = {}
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

    def attempt(self, *arguments: str, stdin: bytes = b"") -> subprocess.CompletedProcess[bytes]:
        with running(" ".join(arguments[:2]), REQUEST_TIMEOUT_S):
            return subprocess.run(["kubectl", *self.options, *arguments], input=stdin,
                                  capture_output=True, timeout=REQUEST_TIMEOUT_S, check=False)

    def run(self, *arguments: str, stdin: bytes = b"") -> bytes:
        done = self.attempt(*arguments, stdin=stdin)
        if done.returncode != 0:
            raise failure_of(arguments, done.stderr)
        return done.stdout

    def retrying(self, request: Callable[[], T]) -> T:
        """`request` must be safe to repeat."""
        def attempt() -> T:
            try:
                return request()
            except RequestFailed as failure:
                raise NotYet(str(failure)) from None

        try:
            return wait("the API server", attempt, self.retry_s)
        except GaveUp as error:  # a caller must not take this for the timeout of its own wait
            raise RequestFailed(str(error) if self.retry_s else error.obstacle) from None

    def _read(self, *arguments: str) -> list[Json]:
        return parse_objects(self.retrying(lambda: self.run(*arguments, "-o", "json")))

    def exec(self, pod: str, *command: str, timeout_s: float, stdin: IO[bytes] | None = None,
             stdout: IO[bytes] | None = None) -> subprocess.CompletedProcess[bytes]:
        """Returns only if the command has run, and all of its output has arrived."""
        output = io.BytesIO()
        transfer = Transfer(pod, stdin, stdout or output)
        words = ["kubectl", *self.options, "exec", "-i", pod, "-c", CONTAINER, "--",
                 *transfer.wrap(*command)]
        with tempfile.TemporaryFile() as errors, running(f"exec {pod}", timeout_s):
            with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                  stderr=errors) as process:
                try:
                    transfer.run(process, timeout_s)
                finally:
                    process.kill()
            errors.seek(0)
            stderr = errors.read()
        if transfer.status is None:
            kind = Failure if is_denied(stderr) else Unreachable
            raise kind(f"`kubectl exec {pod}` failed: "
                       + (one_line(stderr) if process.returncode else "its output is incomplete"))
        return subprocess.CompletedProcess(words, transfer.status, output.getvalue(), stderr)

    def may(self, right: str) -> bool:
        """`right` has the arguments of `kubectl auth can-i`."""
        def ask() -> bool:
            done = self.attempt("auth", "can-i", *right.split())
            if done.returncode != 0 and not done.stdout.startswith(b"no"):
                raise failure_of(("auth", "can-i"), done.stderr)
            return done.returncode == 0

        if right not in self._rights:
            self._rights[right] = self.retrying(ask)
        return self._rights[right]

    def get(self, kind: str, name: str) -> Json | None:
        found = self._read("get", kind, name, "--ignore-not-found")
        return found[0] if found else None

    def get_all(self, kind: str, *options: str) -> list[Json]:
        return self._read("get", kind, *options)

    # -- changes -----------------------------------------------------------------------------------

    def before_change(self) -> None:
        self.guard()
        self.may_have_changed = True

    def change(self, *arguments: str, stdin: bytes = b"") -> bytes:
        self.before_change()
        return self.run(*arguments, stdin=stdin)

    def create_config_map(self, name: str, data: dict[str, str]) -> Json:
        """Fails if it exists."""
        body = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}
        return parse_objects(self.change("create", "-f", "-", "-o", "json",
                                         stdin=json.dumps(body).encode()))[0]

    def patch(self, kind: str, name: str, changes: Json) -> Json:
        """A value of None deletes its key."""
        return parse_objects(self.change("patch", kind, name, "--type=merge", "-p",
                                         json.dumps(changes), "-o", "json"))[0]

    def patch_unchanged(self, kind: str, known: Json, changes: Json) -> Json:
        """Fails if the object has changed since it was read as `known`."""
        version = {"resourceVersion": known["metadata"]["resourceVersion"]}
        return self.patch(kind, known["metadata"]["name"], {"metadata": version, **changes})

    def apply(self, path: str) -> None:
        try:
            self.change("apply", "-f", path)
        except Failure as failure:
            # If a kuberc selects server-side apply, it rejects changes to fields that `kubectl
            # scale` or `kubectl set` wrote. Client-side apply overwrites them.
            try:
                self.change("apply", "--force-conflicts", "-f", path)
            except Failure:
                raise failure from None  # client-side apply only rejects the flag

    def delete(self, kind: str, name: str, uid: str | None) -> None:
        """Returns once the object with that UID is gone or terminating."""
        # A kuberc can make kubectl ask, and without an answer it deletes nothing and exits with 0.
        # The flag against that comes second, because kubectl before 1.29 rejects it.
        attempts: list[list[str]] = [[], ["--interactive=false"]]
        begun = time.time()
        for flags in attempts:
            if time.time() - begun > MAX_DELAY_S:  # `get` may have waited for the API server
                break
            # kubectl's own wait can miss the deletion, because the successor has the same name.
            output = self.change("delete", kind, name, "--ignore-not-found", "--wait=false", *flags)
            metadata = (self.get(kind, name) or {}).get("metadata")
            if not metadata or metadata.get("uid") != uid or "deletionTimestamp" in metadata:
                return
        raise Failure(f"`kubectl delete {kind} {name}` succeeded, but didn't delete it. Check your "
                      f"kuberc. kubectl printed: {one_line(output) or 'nothing'}")
