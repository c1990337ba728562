"""`kubectl holdfast` backup, restore and recover, with a stand-in kubectl and real daemons."""

import json
import os
import re
import shutil
import subprocess

import yaml  # type: ignore[import]

from cell import binary, wait_for
from stand_in_cluster import IMAGE, Claim
from stand_in_operator import (MANIFEST, NEEDS, ONLY_LONG, PATIENCE_S, SHIPPED,  # noqa: F401
                               address_of, operator_fixture)
from tools import run

pytestmark = NEEDS

RESTORE = "restore cell.hf --longest-ttl 1s"


def count_trips(calls):
    """How often the cell's data has passed through the operator's machine, in either direction."""
    return sum(any(word in " ".join(call.command) for word in ("head -c", "tar -c"))
               for call in calls)


def check_restored(operator, stage):
    assert operator.voters() == [1, 2, 3]
    assert operator.lockctl("key get stage") == stage
    operator.lockctl("run -n free -- true")  # the plugin has waited, so the cell doesn't
    assert operator.config_maps() == {"holdfast-ids": {"ID_OF_POD_0": "1"}}
    for pod in operator.uids("claims"):
        assert (operator.volume(pod) / "namespace").read_text() == operator.cluster.namespace + "\n"
        assert not list(operator.volume(pod).glob("restoring.*"))


def test_a_backup_replaces_its_file_only_when_intact_and_is_checked_before_a_restore(operator):
    operator.cluster.add_small_claim(1, "48m")
    operator.cluster.shared_memory = "4k"  # smaller than any backup
    operator.deploy()
    backup = operator.home / "cell.hf"
    operator.plugin("backup cell.hf")
    saved = backup.read_bytes()
    assert backup.stat().st_mode & 0o777 == 0o600
    operator.lockctl("key put stage later")
    (operator.home / "empty.hf").touch()
    for name in "cell.hf", "empty.hf":
        assert "will be overwritten" in operator.changes_nothing(f"backup {name}", status=1)
    with operator.wrapped_kubectl('[[ $* == *save* ]] || exec plain "$@"\n'
                                  'plain "$@" | { head -c 100 >/dev/null; cat; }'):
        assert "incomplete" in operator.plugin("backup cell.hf --yes", status=1)
    assert backup.read_bytes() == saved and not list(operator.home.glob(".cell.hf*"))
    assert not any(list(operator.volume(pod).glob(".backup*")) for pod in range(3))
    operator.refuses("backup missing/cell.hf", "directory is missing")
    assert "not a backup" in operator.changes_nothing("backup statefulset.yaml", 1, "no\n")

    lease = json.loads(operator.lockctl("-o json acquire job --ttl 1h"))["lease"]
    operator.refuses(RESTORE, f"the holder of lease {lease} ")
    operator.changes_nothing("restore cell.hf --longest-ttl 1h --dry-run")
    operator.lockctl(f"lease close {lease} --reason test")
    plan = operator.changes_nothing(RESTORE + " --dry-run")
    assert "stop the cell" in plan and f"cell {operator.view()['cell']} is working" in plan
    operator.changes_nothing(RESTORE, status=1, answer="no\n")
    operator.refuses("recover --longest-ttl 1s", "has a leader")
    backup.write_bytes(saved[:len(saved) // 2])
    operator.refuses(RESTORE, "can't be restored")
    backup.write_bytes(b"\x1f\x8b" + saved)
    operator.refuses(RESTORE, "decompress")

    backup.write_bytes(saved)
    (operator.volume(1) / "filler").write_bytes(bytes(shutil.disk_usage(operator.volume(1)).free
                                                      - (1 << 20)))
    operator.refuses(RESTORE, "the volume of holdfast-1 has")


@ONLY_LONG
def test_restore_survives_an_interruption_after_each_step_and_creates_one_cell(operator):
    operator.deploy_secured()
    operator.lockctl("key put stage saved")
    operator.plugin("backup cell.hf")
    operator.lockctl("key put stage later")
    operator.plugin("backup other.hf")
    old_cell, claims, cells, tampered = operator.view()["cell"], operator.uids("claims"), set(), []
    secured = operator.manifest.read_text()
    operator.apply(MANIFEST)
    operator.refuses(RESTORE, "cell.hf has access rules")
    operator.apply(SHIPPED)
    for command in RESTORE, "recover --longest-ttl 1s":
        operator.refuses(command, "Uncomment the `#tls` lines")
    operator.apply(secured)
    assert f"the backup is from cell {old_cell}" in operator.changes_nothing(RESTORE + " --dry-run")

    def between():
        for result in operator.cluster.directory.glob("*/restoring.*/cell/result"):
            cells.add(json.loads(result.read_text().splitlines()[0])["cell"])
        phase = operator.progress().get("phase")
        assert phase not in ("generating", "copying") or not operator.daemons()
        if phase == "starting":
            operator.apply(SHIPPED)
            operator.refuses(RESTORE, "Uncomment the `#tls` lines")
            operator.apply(secured)
        if phase == "generating":
            operator.refuses("update", "holdfast abort")
        if phase == "copying" and not tampered and list(operator.volume(0).glob("old.*")):
            tampered.append(next(operator.volume(0).glob("state*.db")))
            tampered[0].write_bytes(b"damaged")
            operator.refuses("restore other.hf --longest-ttl 1s", "another source")
            operator.refuses("recover --longest-ttl 1s", "is unfinished")
            for command in "update", "scale 5", "install":
                operator.refuses(command, "is unfinished, in the phase copying")
            operator.set_ids(MAINTENANCE="")
            operator.refuses(RESTORE, "can't be resumed")
            operator.set_ids(MAINTENANCE="true")

    # The record's deletion is the last step. After it, the command would begin a new restore.
    steps = operator.interrupt_after_each_step(RESTORE, between, until=lambda: bool(
        cells) and not operator.progress())
    assert steps >= 15 and tampered
    check_restored(operator, "saved")
    assert cells == {operator.view()["cell"]} != {old_cell}
    assert operator.uids("claims") == claims
    for pod in range(3):
        (old,) = operator.volume(pod).glob("old.*")
        kept = json.loads(operator.lockctl(f"-o json snapshot inspect {old.name}", pod))
        assert int(kept["slot"]) > 0


def test_a_restore_into_an_empty_namespace_bootstraps_no_cell(operator):
    operator.deploy()
    operator.lockctl("key put stage saved")
    operator.plugin("backup cell.hf")
    cluster, saved = operator.cluster, (operator.home / "cell.hf").read_bytes()
    cluster.stateful_set = None
    operator.wait_until(lambda: not cluster.pods, "the pods stay")
    for objects in cluster.claims, cluster.config_maps, cluster.daemon_events:
        objects.clear()
    operator.refuses("recover --longest-ttl 1s", "no volumes")

    assert "has no cell to stop" in operator.changes_nothing(RESTORE + " --dry-run")
    (operator.home / "cut.hf").write_bytes(saved[:len(saved) // 2])
    assert "can't be restored" in operator.plugin("restore cut.hf --longest-ttl 1s -y", status=1)
    assert not cluster.daemon_events
    assert not any(list(claim.path.iterdir()) for claim in cluster.claims.values())
    first = len(operator.kubectl.calls)
    operator.plugin(RESTORE + " --yes")
    assert count_trips(operator.kubectl.calls[first:]) == 5
    check_restored(operator, "saved")
    assert "another cell" not in operator.changes_nothing(RESTORE + " --dry-run")

    cluster.stateful_set = None
    operator.wait_until(lambda: not cluster.pods, "the pods stay")
    cluster.claims.clear()
    cluster.config_maps.clear()
    operator.deploy()
    assert "WARNING: the backup is from another cell" in operator.changes_nothing(
        RESTORE + " --dry-run")


def test_transfers_are_complete_over_a_link_that_drops_the_end_of_the_output(operator):
    operator.deploy()
    for number in range(25):
        operator.lockctl(f"key put big/{number} {os.urandom(30000).hex()}")
    operator.lockctl("key put stage saved")
    operator.lockctl("acquire job --ttl 2s")
    operator.kubectl.is_slow = True
    assert " MB from holdfast-" in operator.plugin("backup cell.hf")
    operator.manifest.write_text(yaml.safe_dump({"items": [
        operator.cluster.stateful_set | {"status": {"replicas": 3}}]}))
    revision = json.loads(operator.lockctl("-o json snapshot save /dev/shm/same"))["revision"]
    output = operator.plugin("restore cell.hf --longest-ttl 2s --yes")
    check_restored(operator, "saved")
    assert count_trips(operator.kubectl.calls) == 6
    assert "Make sure" not in output and "WARNING" not in output
    assert 0 < int(re.search(r"at revision (\d+), and its age is 0h", output)[1]) <= int(revision)


def test_a_working_cell_is_stopped_only_if_its_pods_can_run_again(operator):
    operator.deploy()
    operator.lockctl("key put stage saved")
    operator.plugin("backup cell.hf")
    cluster, rights, hurried = operator.cluster, operator.kubectl.rights, RESTORE + " --timeout 1s"
    rights.remove(("delete", "pods"))
    for command in RESTORE, "recover --longest-ttl 1s":
        operator.refuses(command, "delete pods")
    rights |= {("delete", "pods"), ("get", "nodes")}
    cluster.is_cordoned = True
    operator.refuses(hurried, "cordoned")
    cluster.is_cordoned = False
    cluster.kill_machine(2)
    operator.refuses(hurried, "`kubectl exec holdfast-2` failed")
    with cluster.lock:
        del cluster.pods[2]
    operator.refuses(hurried, "holdfast-2 is Pending")
    cluster.dead_machines.clear()
    operator.wait_until_ready(3)

    # A spare claim, for whose pod there is no machine.
    cluster.claims[3] = Claim(cluster.directory)
    shutil.copy(operator.volume(0) / "log.db", operator.volume(3))
    claims, pods = operator.uids("claims"), operator.uids("pods")
    cluster.stateful_set["spec"]["persistentVolumeClaimRetentionPolicy"] = {"whenScaled": "Delete"}
    operator.refuses(RESTORE, "would delete the spare claim")
    del cluster.stateful_set["spec"]["persistentVolumeClaimRetentionPolicy"]
    cluster.dead_machines.add(3)
    assert "holdfast-3 is" in operator.plugin(hurried + " --yes", status=1).splitlines()[-1]
    cluster.dead_machines.clear()
    operator.wait_until_ready(3)
    assert operator.uids("pods") == pods

    # No new pod starts, as after a typo in the image's name.
    def break_successor(call):
        if (call.verb, call.targets[:1]) == ("delete", ["pod"]):
            cluster.dead_machines.add(int(call.targets[1][-1]))

    operator.kubectl.before = break_successor
    assert "a follower's pod" in operator.plugin(RESTORE + " --yes --timeout 5s", status=1)
    assert len(cluster.dead_machines) == 1
    assert operator.config_maps() == {"holdfast-ids": {"ID_OF_POD_0": "1"}}
    operator.kubectl.before = lambda call: None
    cluster.dead_machines.clear()
    operator.wait_until_ready(3)

    operator.kubectl.has_kuberc = True
    operator.plugin(RESTORE + " --yes")
    check_restored(operator, "saved")
    assert operator.uids("claims") == claims and not (operator.volume(3) / "log.db").exists()


def test_the_trial_restart_spares_a_follower_that_the_quorum_needs(operator):
    operator.deploy()
    operator.plugin("backup cell.hf")
    with operator.cluster.lock:
        operator.cluster.stateful_set["spec"]["replicas"] = 2
    operator.wait_until_ready(2)
    if operator.view(2)["leader"] != 1:  # a trial would then begin with holdfast-1
        operator.lockctl("leader transfer 1")
    deleted = []

    def note_deletion(call):
        if (call.verb, call.targets[:1]) == ("delete", ["pod"]):
            deleted.append(int(call.targets[1][-1]))

    operator.kubectl.before = note_deletion
    operator.plugin("restore cell.hf --longest-ttl 1s --yes")
    assert deleted[:2] == [0, 1]  # the cell is stopped in the order of its pods


def test_recover_takes_the_newest_volume_and_waits_for_every_daemon_and_the_ttl(operator):
    operator.deploy()
    cluster = operator.cluster
    operator.plugin("scale 5 --yes")
    operator.lockctl("key put stage older")
    cluster.kill_machine(3)
    operator.lockctl("key put stage latest")
    operator.wait_until(lambda: operator.attempt_lockctl(4, "key", "get", "--stale", "stage")[1]
                        .strip() == "latest", "holdfast-4 lags")
    operator.lose_volumes(0, 1, 2)
    operator.wait_until(lambda: not cluster.is_ready(cluster.pods[4]), "holdfast-4 stays ready")

    assert "holdfast recover" in operator.changes_nothing("status", status=1)
    plan = operator.changes_nothing("recover --longest-ttl 1s --dry-run")
    assert "holdfast-4 is NotReady" in plan and "start their pods instead" in plan
    operator.interrupt("recover --longest-ttl 10s", lambda call: "holdfast-4" in call.targets[1:])
    gave_up = operator.plugin("recover --longest-ttl 1s --yes --timeout 2s", status=1)
    assert "holdfast-3 is Terminating" in gave_up and "power it off" in gave_up
    assert not list(operator.volume(4).glob("old.*"))
    cluster.dead_machines.clear()
    assert "the source is holdfast-4" in operator.plugin("recover --longest-ttl 1s --yes")
    stopped = max(time for time, what in cluster.daemon_events if what == "stop")
    assert min(time for time, _ in cluster.daemon_events if time > stopped) - stopped >= 10
    check_restored(operator, "latest")
    assert "replicas: 3" in operator.manifest.read_text()
    operator.refuses("recover --longest-ttl 1s", "has a leader")

    operator.plugin("scale 5 --yes")
    assert operator.voters() == [1, 2, 3, 4, 5] and not operator.deleted_claims
    assert list(operator.volume(4).glob("old.*/log.db"))


def test_recover_starts_volumes_that_were_moved_to_another_namespace(operator):
    operator.deploy()
    operator.lockctl("key put stage moved")
    cluster = operator.cluster
    cluster.namespace = "drill"
    operator.restart(0, 1, 2)
    operator.wait_until(lambda: all(pod.exit_code == 78 for pod in cluster.pods.values()),
                        "the pods accept the volumes")
    operator.plugin("recover -n drill --longest-ttl 1s --yes")
    check_restored(operator, "moved")
    assert operator.members()[0]["address"] == address_of(0, "drill")


def test_restore_stops_if_the_leader_comes_back_while_the_question_is_open(operator):
    operator.deploy()
    operator.plugin("backup cell.hf")
    cluster = operator.cluster
    cluster.kill_machine(1)
    cluster.kill_machine(2)
    operator.wait_until(lambda: not cluster.is_ready(cluster.pods[0]), "holdfast-0 stays ready")
    process = operator.start_plugin(RESTORE)
    assert any("the cell has no leader" in line for line in process.stdout)
    cluster.dead_machines.clear()
    operator.wait_until_ready(3)
    assert "has changed" in operator.finish(process, "y\n") and process.returncode == 1
    assert operator.config_maps() == {"holdfast-ids": {"ID_OF_POD_0": "1"}}


def test_a_cell_with_other_names_is_neither_replaced_nor_duplicated(operator):
    operator.deploy()
    operator.plugin("backup cell.hf")
    cluster = operator.cluster
    cluster.stateful_set["spec"]["serviceName"] = "peers"
    for command in RESTORE, "recover --longest-ttl 1s":
        operator.refuses(command, "the StatefulSet's Service is peers")

    # With a name prefix, the plugin finds only the pods, by their label.
    with cluster.lock:
        cluster.dead_machines.update(cluster.pods)  # so that they stay without the StatefulSet
        cluster.stateful_set = None
        for pod in cluster.pods.values():
            pod.name = "prod-" + pod.name
    operator.refuses(RESTORE + " --dry-run", "the pod prod-holdfast-0")


def test_members_that_may_run_outside_the_pods_must_be_stopped_first(operator):
    operator.deploy()
    operator.lockctl("key put stage saved")
    operator.plugin("backup cell.hf")
    cluster = operator.cluster
    for pod in range(3):
        operator.lockctl(f"member update {pod + 1}={cluster.network.address(pod)}:7420")
    operator.refuses("recover --longest-ttl 1s", "has a leader")
    operator.refuses(RESTORE, "--replicas=0")

    cluster.kill_machine(1)
    cluster.kill_machine(2)
    operator.wait_until(lambda: not cluster.is_ready(cluster.pods[0]), "holdfast-0 stays ready")
    for command in RESTORE, "recover --longest-ttl 1s":
        operator.refuses(command, "--replicas=0")

    cluster.dead_machines.clear()
    cluster.stateful_set["spec"]["replicas"] = 0
    operator.wait_until(lambda: not cluster.pods, "the pods stay")
    operator.plugin("recover --longest-ttl 1s --yes")
    check_restored(operator, "saved")


def test_longest_ttl_must_cover_keys_and_lock_delays_with_and_without_a_leader(operator):
    def open_lease(**options):
        return json.loads(operator.cluster.spawn_in(0, [
            "wget", "-qO-", "-Y", "off", "--header", "Content-Type: application/json",
            "--post-data", json.dumps(options), "127.0.0.1:7420/v1/sessions"],
            stdout=subprocess.PIPE).communicate()[0])

    operator.deploy()
    operator.plugin("backup cell.hf")
    cluster = operator.cluster
    idle, delayed = open_lease(ttlMs=7_200_000), open_lease(ttlMs=600_000, lockDelayMs=60_000)
    operator.lockctl(f"key put leader a --lease {delayed['lease']}")
    locked = json.loads(operator.lockctl("-o json acquire job --ttl 5m"))
    operator.lockctl("key put stage latest")

    def check_refusal(output):
        assert "--longest-ttl 660s" in output.splitlines()[-1]
        assert all(f"  lease {each['lease']} (" in output for each in (delayed, locked))
        assert f"lease {idle['lease']} (" not in output

    check_refusal(operator.changes_nothing(RESTORE + " --yes", status=1))
    operator.refuses("restore cell.hf --longest-ttl 10m", "a lock-delay of 60s")
    for options in "--longest-ttl 11m", "--longest-ttl 1s --holders-stopped":
        operator.changes_nothing(f"restore cell.hf {options} --dry-run")

    operator.wait_until(lambda: operator.attempt_lockctl(2, "key", "get", "--stale", "stage")[0],
                        "holdfast-2 lags")
    operator.lose_volumes(0)
    cluster.kill_machine(1)
    (operator.volume(1) / "log.db").write_bytes(b"damaged" * 1000)
    cluster.dead_machines.clear()
    operator.wait_until(lambda: not cluster.is_ready(cluster.pods[2]), "holdfast-2 stays ready")
    for command in RESTORE, "recover --longest-ttl 1s":
        output = operator.plugin(command + " --yes", status=1)
        check_refusal(output)
        assert "holdfast-1 is skipped" in output and operator.progress()["phase"] == "stopping"
    log = operator.volume(2) / "log.db"
    intact = log.read_bytes()
    log.write_bytes(b"damaged" * 1000)  # now no volume shows the leases
    output = operator.plugin(RESTORE + " --yes", status=1)
    assert "holdfast-2 is skipped" in output and "--longest-ttl 660s" in output.splitlines()[-1]
    log.write_bytes(intact)
    operator.plugin("recover --longest-ttl 1s --holders-stopped --yes")
    check_restored(operator, "latest")


def test_longest_ttl_must_cover_the_waits_for_holders_whose_leases_are_gone(operator):
    def post(path, **body):
        return json.loads(operator.cluster.spawn_in(0, [
            "wget", "-qO-", "-Y", "off", "--header", "Content-Type: application/json",
            "--post-data", json.dumps(body), f"127.0.0.1:7420/v1/{path}"],
            stdout=subprocess.PIPE).communicate()[0])

    def check_refusal(cause, enough):
        operator.refuses(RESTORE, cause)
        for options in enough, "1s --holders-stopped":
            operator.changes_nothing(f"restore cell.hf --longest-ttl {options} --dry-run")

    operator.deploy()
    operator.plugin("backup cell.hf")
    session = post("sessions", ttlMs=5000, lockDelayMs=60_000)["session"]
    post(f"sessions/{session}/acquire", seq=1, locks=[{"name": "ledger"}])
    delayed = "SELECT name FROM locks WHERE delay_until_ms"
    wait_for(lambda: "ledger" in operator.attempt_lockctl(0, "sql", delayed)[1],
             "the lease doesn't expire", PATIENCE_S, 1)
    check_refusal("the lock-delay of ledger", "1m")

    token = json.loads(operator.lockctl("-o json acquire job --ttl 10m"))["token"]
    operator.lockctl(f"release-force job --token {token} --reason test")
    check_refusal("the forced release of job", "11m")

    # A cell that was restored by hand waits by itself.
    cluster, new = operator.cluster, operator.home / "new"
    operator.apply(MANIFEST, 0)
    operator.wait_until(lambda: not cluster.pods, "the pods stay")
    run(binary("bindings/cli/lockctl"), "snapshot", "restore", operator.home / "cell.hf",
        "--data-dir", new, "--longest-ttl", "1h",
        "--cluster", ",".join(f"{pod + 1}={address_of(pod)}" for pod in range(3)))
    for pod in range(3):
        for file in operator.volume(pod).iterdir():
            file.unlink()
        for file in (new / str(pod + 1)).iterdir():
            os.chown(shutil.move(file, operator.volume(pod)), IMAGE["USER_ID"], IMAGE["USER_ID"])
    operator.deploy()
    check_refusal("the wait after the last restore", "1h")
