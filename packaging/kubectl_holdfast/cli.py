"""The command line. Exits with 0 on success, 1 on a refusal or failure, and 2 on a usage error."""

from __future__ import annotations

import argparse
import functools
import io
import re
import signal
import sys
from collections.abc import Callable
from pathlib import Path

from .cluster import NAME, index_after
from .commands import abort, backup, install, replace, restore, scale, status, update
from .console import Failure, complain, say
from .deployment import Deployment
from .kubectl import Kubectl
from .lease import Lease
from .outlook import Outlook
from .plan import Plan, carry_out
from .sources import BackupFile, Survivor

COMMANDS = {
    "install": "Create a cell with mTLS and access rules, from the manifest and the Secret "
               "holdfast-tls.",
    "status": "Show the pods beside the members, and any disagreement. Exits with status 1 if "
              "the cell has no leader.",
    "update": "Apply the manifest, and replace the pods one at a time.",
    "scale": "Change the members, the pods and the manifest's replicas.",
    "replace": "Replace a pod that lost its volume. A healthy member is left alone.",
    "backup": "Save a verified backup in a local file.",
    "restore": "Replace the cell with a new one of three nodes, from a backup.",
    "recover": "After a lost majority, create a new cell of three nodes from the newest volume.",
    "abort": "Undo an unfinished restore or recover, and bring the old cell back.",
}
DEFAULTS = {"namespace": None, "context": None, "kubeconfig": None, "dry_run": False, "yes": False,
            "filename": Path("statefulset.yaml"), "timeout": 300.0, "longest_ttl": None,
            "discard_volume": False, "no_tls": False, "holders_stopped": False}
UNITS_S = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400}
DURATION_PART = r"([0-9]+(?:\.[0-9]+)?)(ms|s|m|h|d)"


def duration(text: str) -> float:
    """In seconds, which is also the unit of a bare number."""
    spelled = text + "s" if re.fullmatch(r"[0-9.]+", text) else text
    parts = re.findall(DURATION_PART, spelled)
    seconds = sum(float(count) * UNITS_S[unit] for count, unit in parts)
    if not re.fullmatch(f"({DURATION_PART})+", spelled) or not 0 < seconds < 2e6:
        raise argparse.ArgumentTypeError(f"{text!r} is not a duration such as 30s, 5m or 1h30m")
    return seconds


def pod_index(text: str) -> int:
    index = index_after(f"{NAME}-", re.sub("^pods?/", "", text))
    if index is None:
        raise argparse.ArgumentTypeError(f"{text!r} is not a pod's name, such as {NAME}-1")
    return index


def not_empty(text: str) -> str:
    """An unset shell variable must not select the current namespace or context."""
    if not text:
        raise argparse.ArgumentTypeError("it is empty")
    return text


def local_file(text: str) -> Path:
    if text in ("", "-"):
        raise argparse.ArgumentTypeError("it must be the name of a file")
    return Path(text)


def add_options(parser: argparse.ArgumentParser, command: str | None) -> None:
    """Options are accepted before the command too, where `command` is None."""
    add = parser.add_argument
    add("-n", "--namespace", type=not_empty, help="the cell's namespace (default: the context's)")
    add("--context", type=not_empty, help="the kubeconfig context (default: the current one)")
    add("--kubeconfig", type=not_empty, metavar="FILE", help="the kubeconfig file")
    add("-f", "--filename", type=local_file, metavar="MANIFEST",
        help="the cell's manifest (default: statefulset.yaml)")
    add("--dry-run", action="store_true", help="only show the plan")
    add("-y", "--yes", action="store_true", help="don't ask for confirmation")
    add("--timeout", type=duration, metavar="DURATION",
        help="how long each step may wait (default: 5m)")
    if command in (None, "restore", "recover"):
        add("--longest-ttl", type=duration, metavar="DURATION",
            help="required by restore and recover: the longest TTL plus lock-delay in use. The "
                 "new cell starts that long after the last old daemon has stopped")
        add("--holders-stopped", action="store_true",
            help="for restore and recover: continue although the old cell's data shows holders "
                 "that need a longer --longest-ttl, because you have stopped them")
    if command in (None, "install"):
        add("--no-tls", action="store_true",
            help="for install: turn TLS off in the manifest, so that anyone who reaches the pods "
                 "can read and change everything")
    if command in (None, "replace"):
        add("--discard-volume", action="store_true",
            help="for replace: delete an unreachable member's volume, although it may be intact")


def parse_arguments() -> argparse.Namespace:
    # With defaults, a command's parser would overwrite the options that precede the command.
    parser = argparse.ArgumentParser(
        prog="kubectl holdfast", argument_default=argparse.SUPPRESS, allow_abbrev=False,
        description="Operates a Holdfast cell on Kubernetes. If a command is interrupted, run it "
                    "again to finish the job.")
    add_options(parser, None)
    subparsers = parser.add_subparsers(dest="command", metavar="COMMAND", required=True)
    commands = {name: subparsers.add_parser(name, help=text, description=text, allow_abbrev=False,
                                            argument_default=argparse.SUPPRESS)
                for name, text in COMMANDS.items()}
    for name, command in commands.items():
        add_options(command, name)
    commands["scale"].add_argument("size", type=int, choices=(3, 5), help="the number of voters")
    commands["replace"].add_argument("pod", type=pod_index, metavar="POD", help="the pod's name")
    for name in ("backup", "restore"):
        commands[name].add_argument("file", type=local_file, metavar="FILE", help="the backup")
    options = argparse.Namespace(**{**DEFAULTS, **vars(parser.parse_args())})
    if options.command in ("restore", "recover") and options.longest_ttl is None:
        commands[options.command].error(
            "--longest-ttl is required: the old cell's holders keep working for up to their TTL")
    return options


def cell_options(options: argparse.Namespace) -> list[str]:
    """The options that another command needs to work on the same cell."""
    return [word for name in ("namespace", "context", "kubeconfig", "filename")
            if (value := getattr(options, name)) != DEFAULTS[name]
            for word in (f"--{name}", str(value))]


def run(options: argparse.Namespace, deployment: Deployment, outlook: Outlook) -> None:
    if options.command == "status":
        return status.show(deployment, outlook)
    # A plan is made twice, but the backup is read and uploaded for its check only once.
    backup_file = functools.cache(lambda: BackupFile(deployment, options.file))
    planners: dict[str, Callable[[], Plan]] = {
        "install": lambda: install.plan(deployment, options.no_tls),
        "update": lambda: update.plan(deployment),
        "scale": lambda: scale.plan(deployment, options.size),
        "replace": lambda: replace.plan(deployment, options.pod, options.discard_volume),
        "backup": lambda: backup.plan(deployment, options.file),
        "restore": lambda: (restore.plan_without_file(deployment, options.file)
                            or restore.plan(deployment, backup_file(), options.longest_ttl,
                                            options.holders_stopped)),
        "recover": lambda: restore.plan(deployment, Survivor(deployment), options.longest_ttl,
                                        options.holders_stopped),
        "abort": lambda: abort.plan(deployment),
    }

    def make_plan() -> Plan:
        deployment.journal.load()
        return planners[options.command]()

    lease = None if options.command == "backup" else Lease(deployment.kubectl, options.command)
    carry_out(make_plan, lease, dry_run=options.dry_run, confirmed=options.yes)


def main() -> int:
    if isinstance(sys.stdout, io.TextIOWrapper):
        sys.stdout.reconfigure(errors="backslashreplace")
    # Like Ctrl-C, SIGTERM then stops kubectl, deletes a partial backup and releases the lease.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if signal.getsignal(signal.SIGHUP) != signal.SIG_IGN:  # as under nohup
        signal.signal(signal.SIGHUP, signal.default_int_handler)
    options = parse_arguments()
    outlook = None
    try:
        kubectl = Kubectl(options.kubeconfig, options.context, options.namespace, options.timeout)
        say(f"Context {kubectl.context or '(none)'}, namespace {kubectl.namespace}")
        deployment = Deployment(kubectl, options.filename, options.timeout)
        outlook = Outlook(deployment, options.command, cell_options(options))
        run(options, deployment, outlook)
    except (Failure, OSError, KeyboardInterrupt) as cause:
        is_interrupted = isinstance(cause, KeyboardInterrupt)
        problem = "interrupted" if is_interrupted else str(cause).rstrip(". ")
        complain(f"{problem}. {outlook.after(cause) if outlook else ''}".rstrip())
        return 130 if is_interrupted else 1
    return 0
