"""What `kubectl holdfast` does and says when a restore goes wrong, with a stand-in kubectl."""

import itertools
import json
import math
import re
import sys

from kubernetes_guide import block
from stand_in_kubectl import Rejected
from stand_in_operator import (MANIFEST, NEEDS, ONLY_LONG, PLUGIN, SECURED,  # noqa: F401
                               operator_fixture)

pytestmark = [*NEEDS, ONLY_LONG]

RESTORE = "restore cell.hf --longest-ttl 1s"
BROKEN = MANIFEST.replace("- name: POD_NAME\n", "- {name: HOLDFASTD_HEARTBEAT, value: soon}\n"
                          "            - name: POD_NAME\n")
NO_CONNECTION = "Unable to connect to the server: net/http: TLS handshake timeout"


def deploy_with_a_backup(operator):
    operator.deploy()
    operator.lockctl("key put stage saved")
    operator.plugin("backup cell.hf")
    operator.lockctl("key put stage latest")


def last_line(operator, words, status=1):
    return operator.plugin(words, status).splitlines()[-1]


def suggested(line):
    """The plugin's commands in a message."""
    return re.findall(r"`kubectl holdfast ([^`]*)`", line)


def reaches(operator, phase):
    return lambda call: operator.progress().get("phase") == phase


def test_a_working_cell_is_not_stopped_after_a_failed_update(operator):
    deploy_with_a_backup(operator)
    operator.manifest.write_text(BROKEN)
    with operator.holder():
        assert "has a leader, and the `update` is unfinished" in last_line(
            operator, "update --yes --timeout 3s")
        operator.wait_until(lambda: operator.cluster.pods[2].exit_code, "the setting is accepted")
        refusal = operator.changes_nothing(
            "restore cell.hf --longest-ttl 1h --yes --timeout 2s", status=1).splitlines()[-1]
        assert suggested(refusal) == ["update"] and refusal.endswith("Nothing was changed.")
        operator.manifest.write_text(MANIFEST)
        operator.plugin("update --yes")
    operator.changes_nothing("restore cell.hf --longest-ttl 1h --dry-run")


def test_a_restore_finishes_with_a_corrected_manifest_although_one_pod_stays_down(operator):
    deploy_with_a_backup(operator)
    cluster = operator.cluster
    operator.apply(BROKEN)
    operator.restart(0, 1, 2)
    assert operator.interrupt(RESTORE, reaches(operator, "starting"))
    failure = last_line(operator, RESTORE + " --yes --timeout 3s")
    assert "`kubectl apply`" in failure and suggested(failure) == [RESTORE]
    operator.wait_until(lambda: all(pod.exit_code for pod in cluster.pods.values()),
                        "the setting is accepted")

    cluster.dead_machines.add(2)
    operator.apply(MANIFEST)
    assert operator.interrupt(RESTORE, lambda call: "members" in call.command)
    assert operator.lockctl("key get stage") == "saved"
    for output in (operator.changes_nothing("status"), operator.changes_nothing("abort", status=1),
                   operator.changes_nothing("replace holdfast-2", status=1)):
        assert "start over" not in output and suggested(output) == [RESTORE]
    output = operator.plugin(RESTORE + " --yes --timeout 3s")
    assert re.search("^warning: .*holdfast-2 is Terminating", output, re.MULTILINE)
    assert suggested(output)[-1] == "replace holdfast-2"
    operator.changes_nothing("replace holdfast-2 --discard-volume --dry-run --timeout 1s")


def test_each_kind_of_read_is_retried_in_each_phase(operator):
    deploy_with_a_backup(operator)
    failed = set()

    def fail_once(call):
        is_read = call.verb in ("get", "auth") or call.options.dry_run
        kind = (operator.progress().get("phase"), call.verb, *call.targets[:2])
        if is_read and kind not in failed:
            failed.add(kind)
            raise Rejected(NO_CONNECTION)

    operator.kubectl.before = fail_once
    assert "Make sure" not in operator.plugin(RESTORE + " --yes")
    assert {kind[0] for kind in failed} == {None, "stopping", "generating", "copying", "starting"}
    assert operator.lockctl("key get stage") == "saved"


def test_a_failure_in_each_phase_ends_with_the_state_and_commands_that_work(operator):
    deploy_with_a_backup(operator)
    command = RESTORE + " --namespace locks"

    def fail_at(phase, is_failing, timeout="120s"):
        def before(call):
            if operator.progress().get("phase") == phase and is_failing(call):
                raise Rejected(NO_CONNECTION)

        operator.kubectl.before = before
        line = last_line(operator, f"{command} --yes --timeout {timeout}")
        operator.kubectl.before = lambda call: None
        operator.cluster.config_maps.pop("holdfast-lease", None)
        assert NO_CONNECTION in line and f"in the phase {phase}" in line
        return line

    for phase in "stopping", "generating", "copying", "starting":
        line = fail_at(phase, lambda call: call.is_change and call.verb != "exec")
        undo = [] if phase == "starting" else ["abort --namespace locks"]
        assert suggested(line) == [command, *undo]
        for words in suggested(line):
            operator.changes_nothing(words + " --dry-run")
        if phase == "generating":
            operator.set_ids(MAINTENANCE="")
            assert suggested(last_line(operator, RESTORE)) == ["abort"]
            operator.set_ids(MAINTENANCE="true")

    # The API server disappears after the command has read the record.
    calls = itertools.count()
    line = fail_at("starting", lambda call: next(calls) > 2, "1s")
    assert "last seen" in line and suggested(line) == ["status --namespace locks"]
    operator.plugin(command + " --yes")
    assert operator.lockctl("key get stage") == "saved"


def test_abort_says_that_the_cell_is_back_only_if_it_has_seen_a_leader(operator):
    deploy_with_a_backup(operator)

    def outcome(timeout):
        assert operator.interrupt(RESTORE, reaches(operator, "generating"))
        return last_line(operator, f"abort --yes --timeout {timeout}", status=0)

    assert "The old cell is back" in outcome("120s")
    for manifest, replicas, seen in ((MANIFEST, 0, "0 replicas"), (MANIFEST, 1, "no leader"),
                                     (BROKEN, 3, "no leader")):
        operator.apply(manifest, 0)
        operator.wait_until(lambda: not operator.cluster.pods, "the pods stay")
        operator.apply(manifest, replicas)
        line = outcome("2s")
        assert seen in line and "is back" not in line


def test_the_guide_restores_the_old_files_after_a_wrong_restore(operator):
    def follow(index, **variables):
        script = block("Undo a finished restore", index).replace("1m", "1s")
        process = operator.start("bash", "-ec", script, **variables)
        output = operator.finish(process, "y\n")
        assert process.returncode == 0
        return output

    deploy_with_a_backup(operator)
    operator.plugin(RESTORE + " --yes")
    token = int(json.loads(operator.lockctl("-o json acquire job --ttl 1s"))["token"])
    # Like the real kubectl, this runs plugins, and takes the namespace from the context.
    with operator.wrapped_kubectl(
            f'[[ $1 != holdfast ]] || exec {sys.executable} {PLUGIN} "${{@:2}}"\n'
            'exec plain --namespace locks "$@"'):
        found = re.findall(r"^(holdfast-\d)\n.*\n(old\.\S+) +\d+ +(\d+)", follow(0), re.MULTILINE)
        assert len(found) == 3
        pod, old, _ = max(found, key=lambda row: int(row[2]))
        assert "WARNING" not in follow(2, pod=pod, old=old)
    assert operator.lockctl("key get stage") == "latest"
    assert int(json.loads(operator.lockctl("-o json acquire job"))["token"]) > token
    assert not list(operator.cluster.directory.glob("*/restoring.*"))


def test_after_a_refusal_status_suggests_only_commands_that_get_further(operator):
    def advice():
        return suggested(last_line(operator, "status"))

    deploy_with_a_backup(operator)
    operator.lockctl("acquire job --ttl 15m")
    operator.apply(MANIFEST, 0)
    operator.wait_until(lambda: not operator.cluster.pods, "the pods stay")
    assert "--longest-ttl 900s" in last_line(operator, "recover --longest-ttl 1s --yes")
    assert advice() == ["recover --longest-ttl 900s", "abort"]

    for pod in range(3):
        (operator.volume(pod) / "log.db").write_bytes(b"damaged" * 1000)
    assert "no volume has usable data" in last_line(operator, "recover --longest-ttl 1s --yes")
    assert advice() == ["restore", "abort"]

    restore = RESTORE + " --holders-stopped"  # the lease of 15 minutes still counts
    assert operator.interrupt(restore, reaches(operator, "generating"))
    assert advice() == [restore, "abort"]


def test_a_pod_that_an_update_kept_from_starting_is_blamed_on_the_manifest(operator):
    deploy_with_a_backup(operator)
    operator.apply(SECURED)  # its Secret doesn't exist
    operator.restart(2)
    refusal = operator.changes_nothing(RESTORE + " --yes --timeout 1s", status=1).splitlines()[-1]
    assert suggested(refusal) == ["update"] and "replace" not in refusal


def test_a_restore_that_is_starting_its_cell_finishes_without_the_backup(operator):
    deploy_with_a_backup(operator)
    backup = operator.home / "cell.hf"
    operator.plugin("backup other.hf")
    assert operator.interrupt(RESTORE, reaches(operator, "starting"))
    (operator.home / "other.hf").replace(backup)
    operator.refuses(RESTORE, "rename cell.hf")
    backup.unlink()
    operator.refuses("restore other.hf --longest-ttl 1s", "is not a file")
    operator.plugin(RESTORE + " --yes")
    assert operator.lockctl("key get stage") == "saved" and not operator.progress()


def test_a_failed_exec_neither_hides_the_leader_nor_skips_the_check_of_its_leases(operator):
    def fail(word, times):
        calls = itertools.count()

        def before(call):
            if word in call.command and next(calls) < times:
                raise Rejected("error: unable to upgrade connection: EOF")

        operator.kubectl.before = before

    deploy_with_a_backup(operator)
    operator.lockctl("acquire job --ttl 15m")
    for word in "sql", "members":
        fail(word, 3)
        operator.refuses(RESTORE, "--longest-ttl 900s")
    fail("members", 6)
    operator.refuses("recover --longest-ttl 1s", "needs no recovery")
    for word in "--help", "members", "sql":
        fail(word, math.inf)
        operator.refuses("restore cell.hf --longest-ttl 1h --timeout 1ms", "upgrade connection")


def test_rejected_credentials_are_not_retried(operator):
    def before(call):
        if call.verb != "config":
            raise Rejected("error: You must be logged in to the server (Unauthorized)")

    operator.kubectl.before = before
    output = operator.plugin("status --timeout 1s", status=1)
    assert "Unauthorized" in output and "waiting" not in output


def test_the_other_volumes_show_the_leases_if_the_leaders_is_unreadable(operator):
    def before(call):
        if call.created == "holdfast-progress":  # the leader's leases have been checked
            operator.lockctl("acquire job --ttl 15m")
        if "rm -rf restoring.*" in " ".join(call.command):
            for file in operator.volume(leader).glob("state*"):
                file.unlink()

    deploy_with_a_backup(operator)
    leader = operator.view()["leader"] - 1
    operator.kubectl.before = before
    output = operator.plugin(RESTORE + " --yes", status=1)
    assert f"holdfast-{leader} is skipped" in output and "--longest-ttl 900s" in output
