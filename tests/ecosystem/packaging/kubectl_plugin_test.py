"""`kubectl holdfast` install, status, scale and replace, with a stand-in kubectl and real daemons.

Each case checks several things, because a cell takes seconds to start.
"""

import re
import subprocess

import pytest
import yaml  # type: ignore[import]

import pages
from cell import binary
from stand_in_cluster import Claim
from stand_in_kubectl import Rejected
from stand_in_operator import (MANIFEST, NEEDS, PLUGIN, SECURED, SHIPPED, address_of,  # noqa: F401
                               operator_fixture)
from tools import PYTHON, run

pytestmark = NEEDS


def is_call(*words):
    return lambda call: set(words) <= set(call.words)


def reads_a_key(operator, certificate):
    """The exit status of a client that connects over TLS."""
    tls = operator.cluster.directory / "tls"
    identity = ["--cert", tls / f"{certificate}.crt", "--key", tls / f"{certificate}.key"]
    return operator.cluster.spawn_in(1, [
        "env", "HOLDFAST_KEY_MAY_BE_READABLE=true", "lockctl", "--endpoints", address_of(0),
        "--cacert", tls / "ca.crt", *(identity if certificate else []), "key", "get", "x"]).wait()


def test_install_without_the_secret_prints_commands_that_create_it(operator):
    for manifest in SHIPPED, SECURED:
        operator.manifest.write_text(manifest)
        output = operator.changes_nothing("install", status=1)
        assert "holdfast-tls" in output.splitlines()[-1] and "--no-tls" in output.splitlines()[-1]
    commands = "\n".join(line for line in output.splitlines() if line.startswith("  "))
    # The commands can be repeated, and then keep the CA.
    with operator.wrapped_kubectl('[[ $* != *apply* ]] || exec cat; echo "$@"; '
                                  'for word; do [[ $word != --from-file=* ]] || '
                                  'test -s "${word##*=}" || echo missing; done'):
        runs = [run("bash", "-ec", f"PATH=~:$PATH\n{each}\ncksum ~/holdfast-keys/trial/*/ca.key",
                    env=pages.environment(HOME=str(operator.home)))
                for each in (commands, commands, commands.replace("locks", "staging"))]
    assert runs[0].splitlines()[-1] == runs[1].splitlines()[-1] and "missing" not in runs[0]
    assert len({line.split()[0] for line in runs[2].splitlines()[-2:] if "ca.key" in line}) == 2
    for secret in "holdfast-tls", "holdfast-backup-tls":
        assert f"--context trial --namespace locks create secret generic {secret} " in runs[0]
    shown = run(binary("bindings/cli/lockctl"), "cert", "show",
                operator.home / "holdfast-keys/trial/locks/node-holdfast-0.holdfast.crt")
    assert all(name in shown for name in ("holdfast-4.holdfast.locks.svc", "holdfast-client.locks"))


def test_only_no_tls_installs_an_open_cell(operator):
    operator.create_secret()
    operator.refuses("install", '"off", with the quotes, and pass --no-tls')
    operator.manifest.write_text(SECURED.replace("value: required", "value: optional"))
    operator.refuses("install", "need `required`")
    operator.manifest.write_text(SECURED)
    operator.refuses("install --no-tls", "may use TLS")
    operator.manifest.write_text(re.sub(".*#tls .*\n", "", SHIPPED))
    for command in "install", "install --no-tls":
        operator.refuses(command, "Set HOLDFASTD_TLS")

    operator.cluster.secrets.clear()
    operator.manifest.write_text(SHIPPED)
    plan = operator.changes_nothing("install --no-tls --dry-run")
    assert "anyone who reaches" in plan and "holdfast-backup-tls" not in plan
    operator.cluster.secrets.add("holdfast-backup-tls")
    assert "holdfast-backup-tls exists" in operator.changes_nothing("install --no-tls --dry-run")
    assert operator.interrupt_after_each_step("install --no-tls") >= 4
    assert operator.manifest.read_text() == MANIFEST
    assert operator.lockctl(f"--endpoints {address_of(1)} run job -- echo hi") == "hi"
    assert operator.config_maps() == {"holdfast-ids": {"ID_OF_POD_0": "1"}}


def test_the_shipped_manifest_starts_no_cell_by_itself_or_from_a_backup(operator):
    operator.deploy()
    operator.plugin("backup cell.hf")
    cluster, restore = operator.cluster, "restore cell.hf --longest-ttl 1s"
    cluster.stateful_set = None
    operator.wait_until(lambda: not cluster.pods, "the pods stay")
    operator.manifest.write_text(SHIPPED)
    operator.refuses("recover --longest-ttl 1s", "HOLDFASTD_TLS")
    cluster.claims.clear()
    cluster.config_maps.clear()
    operator.refuses(restore, "HOLDFASTD_TLS")
    operator.manifest.write_text(SECURED)
    operator.refuses(restore, "Secret holdfast-tls")

    operator.apply(SHIPPED)
    operator.wait_until(lambda: [pod.exit_code for pod in cluster.pods.values()] == [78] * 3,
                        "the pods don't exit")
    operator.refuses(restore, "HOLDFASTD_TLS")


def test_install_finishes_its_own_run_but_leaves_any_other_cell_alone(operator):
    operator.create_secret()
    operator.manifest.write_text(SHIPPED.replace("replicas: 3", "replicas: 5"))
    operator.refuses("install", "bootstraps 3 nodes")
    operator.manifest.write_text(SHIPPED)
    assert "Context trial, namespace locks" in operator.changes_nothing("install --dry-run")
    assert operator.interrupt_after_each_step("install") >= 6
    assert operator.manifest.read_text() == SECURED
    assert reads_a_key(operator, "backup") == 1  # it isn't set
    assert reads_a_key(operator, "tls") == reads_a_key(operator, None) == 77
    assert operator.config_maps() == {"holdfast-ids": {"ID_OF_POD_0": "1"}}
    assert operator.voters() == [1, 2, 3]
    assert "agree" in operator.changes_nothing("-n locks --context trial status")
    for command in "install", "install --no-tls":
        assert "already installed" in operator.changes_nothing(command)

    ids = operator.cluster.config_maps.pop("holdfast-ids")
    assert "assigns no ID" in operator.changes_nothing("install")
    operator.cluster.config_maps["holdfast-ids"] = ids
    operator.lose_volumes(0, 1, 2)
    operator.refuses("install --timeout 1s", "no leader")
    operator.cluster.stateful_set = None
    operator.refuses("install", "data-holdfast-0")
    operator.wait_until(lambda: not operator.cluster.pods, "the pods stay")
    operator.cluster.claims.clear()
    operator.refuses("install", "holdfast-ids")


def uses_a_lock_first(operator):
    """Returns a hook that lets a client without a rule take a lock before `acl enable`."""
    def before(call):
        if "acl" in call.command and "set" in call.command:
            tls = operator.cluster.directory / "tls"
            operator.attempt_lockctl(
                1, "--endpoints", address_of(0), "--cacert", tls / "ca.crt", "--cert",
                tls / "report.crt", "--key", tls / "report.key", "acquire", "-n", "job")

    operator.create_secret()
    run(binary("bindings/cli/lockctl").resolve(), "cert", "client", "report",
        cwd=operator.cluster.directory / "tls")
    operator.manifest.write_text(SHIPPED)
    return before


def test_the_run_that_bootstraps_enables_the_rules_despite_an_early_client(operator):
    operator.kubectl.before = uses_a_lock_first(operator)
    # The first `acl enable --force` has no effect, and yet exits with 0.
    with operator.wrapped_kubectl('if [[ $* == *"acl enable"* ]] && mkdir dropped 2>/dev/null; '
                                  'then set -- "${@:1:$#-2}" disable; fi; exec plain "$@"'):
        assert "hasn't taken effect" in operator.plugin("install")
    assert "report" in operator.lockctl("history job")
    assert reads_a_key(operator, "report") == 77
    assert "warning" not in operator.changes_nothing("status")


def test_a_later_run_locks_no_client_out_and_a_cell_without_rules_gets_warnings(operator):
    operator.kubectl.before = uses_a_lock_first(operator)
    assert operator.interrupt("install", is_call("acl", "set"))
    operator.kubectl.before = lambda call: None
    output = operator.plugin("install", status=1)
    assert "rules are still off" in output and "report" in output and '{"' not in output
    operator.plugin("backup cell.hf")
    for words in "status", "restore cell.hf --longest-ttl 1m --dry-run":
        (warning,) = (line for line in operator.changes_nothing(words).splitlines()
                      if "rules are off" in line)
        assert "acl set backup '' admin`" in warning and "acl enable`" in warning
    operator.lockctl("acl set report job use")
    operator.lockctl("acl enable")
    operator.plugin("install")
    assert "warning" not in operator.changes_nothing("status")


def test_the_exit_status_of_kubectl_exec_is_not_taken_for_the_commands(operator):
    operator.deploy()
    operator.plugin("backup cell.hf")
    with operator.wrapped_kubectl('[[ $* == *" exec "* ]] || exec plain "$@"; plain "$@"; exit 0'):
        backup = operator.home / "cell.hf"
        backup.write_bytes(backup.read_bytes()[:-4096])
        operator.refuses("restore cell.hf --longest-ttl 1s", "can't be restored")


def test_scale_survives_an_interruption_after_each_step(operator):
    operator.deploy()
    edited = "# replicas: 3\n" + MANIFEST.replace("replicas: 3", "replicas:  3  # \xe9")
    original = edited.replace("\n", "\r\n").encode()
    real_file = operator.home / "real.yaml"
    real_file.write_bytes(original)
    real_file.chmod(0o640)
    operator.manifest.unlink()
    operator.manifest.symlink_to(real_file)
    with operator.holder():
        assert operator.interrupt_after_each_step("scale 5") >= 7
        assert operator.voters() == [1, 2, 3, 4, 5]
        assert real_file.read_bytes() == original.replace(b"replicas:  3", b"replicas:  5")
        operator.changes_nothing("scale 5")

        claims = operator.uids("claims")
        plan = operator.changes_nothing("scale 3 --dry-run")
        assert "remove node 5" in plan and "data-holdfast-3" in plan
        for answer in "", "n\n":
            assert "namespace locks" in operator.changes_nothing("scale 3", 1, answer)
        operator.lockctl("leader transfer 5")
        assert operator.interrupt_after_each_step("scale 3") >= 9
    assert operator.voters() == [1, 2, 3]
    assert operator.deleted_claims == [claims[4], claims[3]]
    assert operator.uids("claims").keys() == operator.uids("pods").keys() == {0, 1, 2}
    assert operator.config_maps() == {"holdfast-ids": {"ID_OF_POD_0": "1"}}
    assert real_file.read_bytes() == original and real_file.stat().st_mode & 0o777 == 0o640
    operator.changes_nothing("scale 3")


def test_a_secured_cell_grows_twice_and_keeps_a_claim_that_was_not_recorded(operator):
    operator.deploy_secured()
    cluster, operator.kubectl.has_kuberc = operator.cluster, True
    operator.plugin("scale 5", answer="y\n")
    operator.interrupt("scale 3", is_call("scale", "--replicas=3"))
    operator.wait_until(lambda: len(cluster.pods) == 3, "the pods stay")
    old, new = cluster.claims[3], Claim(cluster.directory)
    cluster.claims[4] = new
    operator.plugin("scale 3 --yes")
    assert operator.deleted_claims == [old.uid] and cluster.claims[4] is new
    assert "is kept" in operator.changes_nothing("scale 3")

    # Neither the cell nor holdfast-ids lists 4 and 5 now.
    operator.plugin("scale 5 --yes")
    assert operator.voters() == [1, 2, 3, 6, 7]
    operator.lose_volumes(1)
    operator.refuses("scale 3 --timeout 2s", "node 2")
    operator.plugin("replace holdfast-1 --yes")
    assert operator.voters() == [1, 8, 3, 6, 7]
    operator.plugin("scale 3 --yes")
    assert operator.voters() == [1, 8, 3]


def test_replace_survives_an_interruption_after_each_step(operator):
    operator.deploy()
    operator.cluster.claims[0].phase = "Lost"  # but it stays mounted
    for option in "", "--discard-volume":
        assert "healthy" in operator.changes_nothing(f"replace holdfast-0 --yes {option}")
    operator.refuses("replace holdfast-3", "no pod holdfast-3")
    with operator.holder():
        operator.lose_volumes(0)
        empty = operator.uids("claims")[0]
        assert "empty volume" in operator.changes_nothing("replace holdfast-0 --dry-run")
        assert "replace holdfast-0" in operator.changes_nothing("status")
        assert operator.interrupt_after_each_step("replace holdfast-0") >= 8
    assert operator.voters() == [4, 2, 3] and operator.deleted_claims == [empty]
    assert operator.config_maps() == {"holdfast-ids": {"ID_OF_POD_0": "4"}}
    operator.changes_nothing("replace holdfast-0 --yes")


def test_replace_needs_a_leader_and_evidence_or_discard_volume(operator):
    operator.deploy()
    cluster = operator.cluster
    operator.apply(MANIFEST.replace("- name: POD_NAME\n", "- {name: HOLDFASTD_DATA_DIR, value: "
                                    "/dev/shm/empty}\n            - name: POD_NAME\n"))
    operator.restart(1)
    operator.refuses("replace holdfast-1 --timeout 2s", "--discard-volume")
    operator.apply(MANIFEST)
    operator.restart(1)
    operator.wait_until_ready(3)

    cluster.kill_machine(1)
    cluster.claims[1].phase = "Lost"
    assert "has no volume" in operator.changes_nothing("replace holdfast-1 --dry-run")
    cluster.claims[1].phase = "Bound"

    # The node comes back while the question is open.
    process = operator.start_plugin("replace holdfast-1 --discard-volume --timeout 2s")
    assert any("delete the progress record" in line for line in process.stdout)
    cluster.dead_machines.clear()
    operator.wait_until_ready(3)
    assert "has changed" in operator.finish(process, "y\n") and process.returncode == 1

    cluster.kill_machine(1)
    operator.refuses("replace holdfast-1 --timeout 2s", "--discard-volume")
    cluster.kill_machine(2)
    operator.wait_until(lambda: not cluster.is_ready(cluster.pods[0]), "holdfast-0 stays ready")
    operator.refuses("replace holdfast-1 --discard-volume --timeout 1s", "no leader")
    status = operator.changes_nothing("status", status=1)
    assert "no leader" in status and "recover" not in status
    cluster.dead_machines.remove(2)
    operator.view()

    operator.interrupt("replace holdfast-1 --discard-volume --timeout 5s", is_call("delete", "pod"))
    assert "power it off" in operator.plugin("replace holdfast-1 --yes --timeout 2s", status=1)
    cluster.dead_machines.clear()
    operator.plugin("replace holdfast-1 --discard-volume --yes")
    assert operator.voters() == [1, 4, 3]


def test_a_cell_without_ids_and_with_short_names_has_a_pod_replaced(operator):
    operator.deploy(MANIFEST.replace(".$(NAMESPACE).svc:7420", ":7420")
                    .replace(".$NAMESPACE.svc:7420", ":7420"), has_ids=False)
    operator.apply(MANIFEST)
    operator.lose_volumes(2)
    assert "has exited because its data was lost" in operator.plugin("replace pod/holdfast-2 -y")
    assert [each["address"] for each in operator.members()] == [
        "holdfast-0.holdfast:7420", "holdfast-1.holdfast:7420", address_of(2)]
    assert operator.config_maps() == {"holdfast-ids": {"ID_OF_POD_0": "1", "ID_OF_POD_2": "4"}}


def test_a_pod_that_has_exited_is_replaced_only_for_the_code_data_lost(operator):
    operator.deploy(has_ids=False)  # so that an empty pod tries to bootstrap, and exits
    cluster = operator.cluster

    def exit_and_stay():
        """Returns the pod's log. A restart would empty it."""
        def has_exited():
            if cluster.pods[2].exit_code == 78 and not cluster.pods[2].process:
                cluster.dead_machines.add(2)
            return cluster.dead_machines

        cluster.dead_machines.clear()
        operator.restart(2)
        operator.wait_until(has_exited, "the pod doesn't exit")
        return cluster.pods[2].log

    def is_evidence(text):
        log.write_text(text)
        process = operator.start_plugin("replace holdfast-2 --dry-run --timeout 1ms")
        return "has exited because its data was lost" in operator.finish(process)

    def without_words(text):
        return re.sub(r'(?<=data_lost: )[^"]*', "other words", text)

    # A file that can be put back is not a loss.
    cluster.kill_machine(2)
    (operator.volume(2) / "state.db").rename(operator.home / "state.db")
    log = exit_and_stay()
    assert not is_evidence(log.read_text())
    (operator.home / "state.db").rename(operator.volume(2) / "state.db")

    (operator.volume(2) / "log.db").unlink()
    log = exit_and_stay()
    assert is_evidence(without_words(log.read_text()))
    for path in operator.volume(2).iterdir():
        path.unlink()
    operator.set_ids(HOLDFASTD_LOG_FORMAT="json")
    log = exit_and_stay()
    assert is_evidence(without_words(log.read_text()))
    assert not is_evidence('refused a peer reason="the disk of node 1 was lost or wiped"\n')


def test_without_evidence_of_a_loss_no_destructive_command_is_advised(operator):
    operator.deploy()
    cluster = operator.cluster

    def fail_exec(call):
        if call.verb == "exec":
            raise Rejected("Error from server: error dialing backend")

    def last_lines(*commands):
        outputs = [operator.changes_nothing(f"{command} --yes --timeout 1ms", status=1)
                   for command in ("status", "scale 5", "install", *commands)]
        assert not any("recover" in output or "restore" in output for output in outputs)
        return [output.splitlines()[-1] for output in outputs]

    operator.kubectl.before = fail_exec
    assert all("dialing backend" in line for line in last_lines("backup cell.hf"))
    operator.kubectl.before = lambda call: None
    for replicas in 1, 0:
        operator.apply(MANIFEST, replicas)
        operator.wait_until(lambda: len(cluster.pods) == replicas and not any(
            map(cluster.is_ready, cluster.pods.values())), "the cell keeps its leader")
        assert all("kubectl scale statefulset/holdfast --replicas=3" in line
                   for line in last_lines("update", "replace holdfast-1"))


def test_a_manifest_that_cannot_be_edited_gets_a_note(operator):
    operator.deploy()
    exported = yaml.safe_dump(operator.cluster.stateful_set | {"status": {"replicas": 3}})
    operator.manifest.write_text(exported)
    assert "Make sure" not in operator.changes_nothing("scale 3")
    assert "Make sure that your manifest has `replicas: 5`" in operator.plugin("scale 5 --yes")
    assert operator.voters() == [1, 2, 3, 4, 5] and operator.manifest.read_text() == exported


def test_membership_changes_that_were_begun_by_hand_are_finished(operator):
    operator.deploy()
    for pod, node in (3, 4), (4, 5):
        operator.lockctl(f"member add {node}={address_of(pod)}")
    operator.set_ids(ID_OF_POD_3="4", ID_OF_POD_4="5")
    operator.apply(MANIFEST, replicas=5)
    operator.wait_until_ready(5)
    operator.plugin("scale 5 --yes")  # nobody has promoted the learners

    # Somebody applies the old manifest.
    operator.apply(MANIFEST)
    assert "3 replicas, but the cell has 5 voters" in operator.changes_nothing("status")
    operator.plugin("scale 5 --yes")
    assert operator.voters() == [1, 2, 3, 4, 5] and not operator.deleted_claims

    # The members are removed, but their claims and IDs are left.
    operator.lockctl("member remove 5")
    operator.lockctl("member remove 4")
    operator.apply(MANIFEST)
    operator.wait_until_ready(3)
    operator.plugin("scale 5 --yes")
    assert operator.voters() == [1, 2, 3, 6, 7] and len(operator.deleted_claims) == 2

    # The volume with which a new node has just joined is deleted.
    operator.lockctl("member remove 2")
    operator.lockctl(f"member add 9={address_of(1)}")
    operator.set_ids(ID_OF_POD_1="9")
    operator.lose_volumes(1)
    operator.wait_until_ready(5)
    operator.lose_volumes(1)
    operator.plugin("replace holdfast-1 --yes")
    assert operator.voters() == [1, 10, 3, 6, 7]


def test_members_in_another_namespace_are_refused_and_recover_separates_the_copy(operator):
    """The names of both namespaces lead to these pods, so the cell keeps its leader."""
    operator.deploy()
    operator.lockctl("key put colour blue")
    operator.cluster.namespace = "drill"
    for command in "scale 5", "scale 3", "replace holdfast-1 --discard-volume":
        operator.refuses(f"-n drill {command}", "locks.svc:7420, which is not a pod of this")
    operator.plugin("recover -n drill --longest-ttl 1s --yes")
    assert [each["address"] for each in operator.members()] == [
        address_of(pod, "drill") for pod in range(3)]
    assert operator.lockctl("key get colour") == "blue"


def test_text_from_the_cluster_cannot_control_the_terminal(operator):
    operator.apply(MANIFEST.replace("              [ -z", "              busybox printf "
                                    r"'\033]0;title\007\302\233' >&2; exit 1;  [ -z", 1))
    cluster = operator.cluster

    def keep_exited():
        if cluster.pods[0].exit_code and not cluster.pods[0].process:
            cluster.dead_machines.add(0)  # a restart would empty its log
        return cluster.dead_machines

    operator.wait_until(keep_exited, "the pod doesn't exit")
    assert r"\x1b]0;title\x07\x9b" in operator.changes_nothing("status", status=1)


@pytest.mark.parametrize("words", [
    [], ["scale", "4"], ["replace", "1"], ["restore", "cell.hf"], ["recover"], ["backup", "-"],
    ["recover", "--longest-ttl", "0s"], ["status", "--timeout", "soon"], ["status", "-n", ""]])
def test_a_usage_error_exits_with_2_before_kubectl_is_needed(words):
    done = subprocess.run([PYTHON, PLUGIN, *words], env={"PATH": ""}, capture_output=True)
    assert done.returncode == 2 and b"usage: kubectl holdfast" in done.stderr
