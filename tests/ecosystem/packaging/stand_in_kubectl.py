"""A `kubectl` for stand_in_cluster.py. It rejects any call that it doesn't know, such as --force.

The program only passes its arguments and descriptors to a thread of the test, which is cheap, and
lets the test act before and after each call. The caller has only the rights of plugin-role.yaml.
"""

import argparse
import copy
import itertools
import json
import os
import pathlib
import socket
import socketserver
import subprocess
import sys
import threading
import time
import traceback
import uuid

import yaml  # type: ignore[import]

from cell import ROOT
from stand_in_cluster import revision_of

CONTEXT = "trial"
LEASE = "holdfast-lease"
RESOURCES = {"pvc": "persistentvolumeclaims", "pod": "pods", "configmap": "configmaps",
             "statefulset": "statefulsets", "node": "nodes", "secret": "secrets"}
ROLE = yaml.safe_load((ROOT / "packaging/plugin-role.yaml").read_bytes())
PROGRAM = """#!{python} -IS
import _socket, os, sys
server = _socket.socket(_socket.AF_UNIX, _socket.SOCK_SEQPACKET)
server.connect({address!r})
descriptors = b"".join(fd.to_bytes(4, sys.byteorder) for fd in range(3))
server.sendmsg(["\\0".join([os.getcwd(), *sys.argv[1:]]).encode()],
               [(_socket.SOL_SOCKET, _socket.SCM_RIGHTS, descriptors)])
os._exit((server.recv(1) or [1])[0])
"""

PARSER = argparse.ArgumentParser(allow_abbrev=False, add_help=False)
for option in "--context", "--namespace", "--replicas", "--tail", "--type", "-c", "-f", "-l", "-o":
    PARSER.add_argument(option)
PARSER.add_argument("-p", type=json.loads)
PARSER.add_argument("--wait", choices=["false"])
PARSER.add_argument("--interactive", choices=["false"])
PARSER.add_argument("--subresource", choices=["exec", "scale"])
PARSER.add_argument("--dry-run", choices=["client"])
for option in "--force-conflicts", "--ignore-not-found", "--minify", "-i":
    PARSER.add_argument(option, action="store_true")


class Rejected(Exception):
    """kubectl prints this, and exits with status 1."""


class Call:
    def __init__(self, directory, words, descriptors):
        self.directory, self.words = pathlib.Path(directory), words
        self.stdin, self.stdout, self.stderr = descriptors
        end = words.index("--") if "--" in words else len(words)
        self.command = words[end + 1:]
        self.options, positionals = PARSER.parse_known_args(words[:end])
        assert not any(word.startswith("-") for word in positionals), words
        self.verb, *self.targets = [part for word in positionals for part in word.split("/")]
        self.body = self.created = None
        if (self.verb, self.options.f) == ("create", "-"):
            with open(self.stdin, "rb", closefd=False) as stream:
                self.body = json.load(stream)
            self.created = self.body["metadata"]["name"]

    @property
    def is_change(self):
        """Of the cell or its objects. The plugin's lease doesn't count."""
        if self.verb == "exec":
            changes_rules = "acl" in self.command and "test" not in self.command
            return "member" in self.command or changes_rules or any(
                word in " ".join(self.command)
                for word in ("busybox mv", 'cat >"', "tar -x", "rm -rf rest", 'rm -rf "$work'))
        return (self.verb not in ("auth", "config", "get", "logs") and not self.options.dry_run
                and LEASE not in (self.created, *self.targets))

    @property
    def right(self):
        """The verb and resource that RBAC would check, or None."""
        if self.verb in ("auth", "config") or self.options.dry_run:
            return None
        fixed = {"apply": ("patch", "statefulsets"), "create": ("create", "configmaps"),
                 "exec": ("create", "pods/exec"), "logs": ("get", "pods/log"),
                 "scale": ("patch", "statefulsets/scale")}
        return fixed.get(self.verb) or (self.verb if self.targets[1:] else "list",
                                        RESOURCES.get(self.targets[0], self.targets[0]))

    def print(self, text, descriptor=None):
        with open(descriptor or self.stdout, "wb", closefd=False) as stream:
            stream.write(text.encode())


class Kubectl(socketserver.ThreadingUnixStreamServer):
    socket_type = socket.SOCK_SEQPACKET

    def __init__(self, cluster, programs):
        super().__init__(f"\0stand-in-kubectl-{os.getpid()}", None)
        self.cluster, self.calls, self.errors = cluster, [], []
        self.before = self.after = lambda call: None
        self.rights = {(verb, resource) for rule in ROLE["rules"] for verb in rule["verbs"]
                       for resource in rule["resources"]}
        self.has_kuberc = False  # with interactive delete and server-side apply
        self.is_slow = False  # `exec` then drops what it hasn't delivered when the command exits
        self._versions = itertools.count(1_000_000)
        (programs / "kubectl").write_text(PROGRAM.format(python=sys.executable,
                                                         address=self.server_address))
        (programs / "kubectl").chmod(0o755)
        threading.Thread(target=self.serve_forever, args=[0.1]).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def finish_request(self, request, _):
        message, descriptors, _, _ = socket.recv_fds(request, 1 << 16, 3)
        if not message:
            return  # the caller was killed between its connect and its send
        directory, *words = message.decode().split("\0")
        try:
            request.send(bytes([self._serve(Call(directory, words, descriptors))]))
        except BrokenPipeError:
            pass  # the caller was killed
        except (Exception, SystemExit):
            self.errors.append(traceback.format_exc())
        finally:
            for descriptor in descriptors:
                os.close(descriptor)

    def _serve(self, call):
        self.calls.append(call)
        try:
            if call.options.context not in (None, CONTEXT):
                raise Rejected(f"error: context {call.options.context} does not exist")
            if call.verb != "config" and call.options.namespace != self.cluster.namespace:
                raise Rejected(f"Error from server (Forbidden): {call.options.namespace}")
            self.before(call)
            if call.right and call.right not in self.rights:
                raise Rejected(f"Error from server (Forbidden): cannot {' '.join(call.right)}")
            if call.verb == "exec":
                status = self._exec(call)
            elif call.verb == "auth":
                status = self._can_i(call, *call.targets[1:3])
            else:
                with self.cluster.lock:
                    status, result = 0, getattr(self, "_" + call.verb)(call, *call.targets)
                    self.cluster.reconcile()
                if result is not None:
                    call.print(json.dumps(result) if call.options.o else result)
        except Rejected as rejection:
            call.print(f"{rejection}\n", call.stderr)
            return 1
        self.after(call)
        return status

    # -- the verbs ---------------------------------------------------------------------------------

    def _exec(self, call):
        process = self.cluster.spawn_in(
            index_of(call.targets[0]), call.command, stderr=call.stderr,
            stdout=subprocess.PIPE if self.is_slow else call.stdout,
            stdin=call.stdin if call.options.i else subprocess.DEVNULL)
        if process is None:
            raise Rejected('error: unable to upgrade connection: container not found ("holdfastd")')
        if process.stdout:
            with process.stdout, open(call.stdout, "wb", closefd=False) as stream:
                while block := process.stdout.read1(1 << 16):
                    time.sleep(0.05)
                    if process.poll() is not None:
                        break
                    stream.write(block)
                    stream.flush()
        status = process.wait()
        status = status if status >= 0 else 128 - status
        if status:
            call.print(f"command terminated with exit code {status}\n", call.stderr)
        return status

    def _can_i(self, call, verb, resource):
        subresource = f"/{call.options.subresource}" if call.options.subresource else ""
        may = (verb, resource + subresource) in self.rights
        call.print("yes\n" if may else "no\n")
        return 0 if may else 1

    def _config(self, _call, _view):
        return {"current-context": CONTEXT, "contexts": [{"context": {"namespace": "locks"}}]}

    def _logs(self, call, name):
        pod = self.cluster.pods.get(index_of(name))
        if pod is None or not pod.log.exists():
            raise Rejected(f"Error from server (BadRequest): {name} has no container")
        return "".join(pod.log.read_text().splitlines(True)[-int(call.options.tail):])

    def _get(self, call, kind, name=None):
        cluster = self.cluster
        if kind == "pods":
            return {"items": [self._pod(pod) for pod in cluster.pods.values()]}
        claims = {index: {"metadata": metadata(f"data-holdfast-{index}", claim),
                          "status": {"phase": claim.phase}}
                  for index, claim in cluster.claims.items()}
        if kind == "pvc" and name is None:
            return {"items": list(claims.values())}
        if kind == "pvc":
            found = claims.get(index_of(name))
        elif kind == "pod":
            found = index_of(name) in cluster.pods and self._pod(cluster.pods[index_of(name)])
        else:
            found = {"statefulset": cluster.stateful_set and with_status(cluster.stateful_set),
                     "configmap": cluster.config_maps.get(name),
                     "secret": name in cluster.secrets and {"metadata": {"name": name}},
                     "node": {"spec": {"unschedulable": cluster.is_cordoned}}}[kind]
        if not found and not call.options.ignore_not_found:
            raise Rejected(f'Error from server (NotFound): {kind} "{name}" not found')
        return copy.deepcopy(found) or None

    def _pod(self, pod):
        exited = {"terminated": {"exitCode": pod.exit_code}} if pod.exit_code is not None else {}
        state = ({"running": {"startedAt": "2027-01-01T00:00:00Z"}} if pod.process else
                 {"waiting": {"reason": "CrashLoopBackOff" if exited else "ContainerCreating"}})
        return {"metadata": metadata(pod.name, pod) | {
                    "labels": {"controller-revision-hash": pod.revision}},
                "spec": pod.spec | ({"nodeName": "machine"} if pod.claim else {}),
                "status": {"conditions": [{"type": "Ready",
                                           "status": str(self.cluster.is_ready(pod))}],
                           "containerStatuses": [{"name": "holdfastd", "state": state,
                                                  "lastState": exited}] if pod.claim else []}}

    def _create(self, call):
        if call.options.dry_run:
            call.print("".join(json.dumps(each, indent=2) + "\n" for each in manifest_of(call)))
            return None
        name, body = call.created, call.body
        if name in self.cluster.config_maps:
            raise Rejected(f'Error from server (AlreadyExists): configmaps "{name}" already exists')
        body["metadata"] |= {"resourceVersion": str(next(self._versions)), "uid": str(uuid.uuid4())}
        self.cluster.config_maps[name] = body
        return body

    def _patch(self, call, _kind, name):
        found = self.cluster.config_maps.get(name)
        if not found or not call.options.p.get("metadata", {}).items() <= found["metadata"].items():
            raise Rejected("Error from server (Conflict): the object has been modified")
        merged = found["data"] | call.options.p["data"]
        found["data"] = {key: value for key, value in merged.items() if value is not None}
        found["metadata"]["resourceVersion"] = str(next(self._versions))
        return found

    def _apply(self, call):
        if call.options.force_conflicts and not self.has_kuberc:
            raise Rejected("error: --force-conflicts only works with --server-side")
        if self.has_kuberc and self.cluster.stateful_set and not call.options.force_conflicts:
            raise Rejected('error: Apply failed with 1 conflict: conflict with "kubectl-set"')
        (self.cluster.stateful_set,) = (each for each in manifest_of(call)
                                        if each["kind"] == "StatefulSet")

    def _scale(self, call, _kind, _name):
        self.cluster.stateful_set["spec"]["replicas"] = int(call.options.replicas)

    def _delete(self, call, kind, name):
        if self.has_kuberc and not call.options.interactive:
            call.print("deletion is cancelled\n")
        elif kind == "pod":
            self.cluster.delete_pod(index_of(name))
        elif kind == "pvc":
            self.cluster.claims[index_of(name)].is_deleted = True
        else:
            self.cluster.config_maps.pop(name, None)


def index_of(name):
    return int(name.rpartition("-")[2])


def metadata(name, resource):
    deletion = {"deletionTimestamp": "2027-01-01T00:00:00Z"} if resource.is_deleted else {}
    return {"name": name, "uid": resource.uid, **deletion}


def with_status(stateful_set):
    revision = revision_of(stateful_set["spec"]["template"]["spec"])
    return stateful_set | {"status": {"updateRevision": revision}}


def manifest_of(call):
    documents = yaml.load_all((call.directory / call.options.f).read_bytes(), yaml.CSafeLoader)
    return [each for document in documents if document
            for each in document.get("items", [document])]
