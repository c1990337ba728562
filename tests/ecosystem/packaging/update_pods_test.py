"""`kubectl holdfast update`, with a stand-in kubectl and real daemons."""

import json

from cell import wait_for
from stand_in_operator import (MANIFEST, NEEDS, PATIENCE_S, SECURED, SHIPPED,  # noqa: F401
                               operator_fixture)

pytestmark = NEEDS

BEFORE_PORTS = "          ports:\n"


def with_setting(name, value):
    assert MANIFEST.count(BEFORE_PORTS) == 1
    return MANIFEST.replace(BEFORE_PORTS, f"            - {{name: {name}, value: {value}}}\n"
                            + BEFORE_PORTS)


def update_pods(operator, timeout_s):
    """Returns the exit status, the last line, and the pods that were replaced."""
    before = operator.uids("pods")
    process = operator.start_plugin(f"update --yes --timeout {timeout_s}s")
    last_line = operator.finish(process).splitlines()[-1]
    return process.returncode, last_line, {pod for pod, uid in before.items()
                                           if operator.uids("pods").get(pod) != uid}


def test_each_pod_is_deleted_only_while_the_others_are_ready(operator):
    operator.deploy()
    cluster, ready_at_deletion = operator.cluster, []

    def count_ready_pods(call):
        if call.options.interactive and call.is_change:
            with cluster.lock:
                ready_at_deletion.append(sum(cluster.is_ready(pod) and not pod.is_deleted
                                             for pod in cluster.pods.values()))

    operator.kubectl.before, operator.kubectl.has_kuberc = count_ready_pods, True
    operator.manifest.write_text(with_setting("HOLDFASTD_LOG_FORMAT", "json"))
    with operator.holder():
        assert "replaced all 3 pods" in operator.plugin("update --yes")
    assert ready_at_deletion == [3, 3, 3]
    assert [pod.env["HOLDFASTD_LOG_FORMAT"] for pod in cluster.pods.values()] == ["json"] * 3


def test_a_deletion_without_an_effect_fails_the_command(operator):
    operator.deploy()
    with operator.wrapped_kubectl('[[ $* == *" delete pod "* ]] || exec plain "$@"'):
        assert "pod holdfast-2` succeeded, but" in operator.plugin("update --yes", status=1)
        operator.lose_volumes(1)
        assert "didn't delete it" in operator.plugin("replace holdfast-1 --yes", status=1)


def test_no_pod_is_deleted_while_the_cell_cannot_spare_one(operator):
    """Every pod is ready, but only the leader reaches both of the others."""
    operator.deploy()
    one, other = {0, 1, 2} - {operator.view()["leader"] - 1}
    operator.cluster.network.isolate(one, other)
    wait_for(lambda: json.loads(operator.lockctl("-o json status"))["mayFail"] == 0,
             "the cell doesn't notice the broken link", PATIENCE_S, 0.5)
    status, last_line, replaced = update_pods(operator, timeout_s=2)
    assert (status, replaced) == (1, set()) and "can't spare a voter" in last_line


def test_a_bad_setting_breaks_one_pod_which_the_next_update_replaces_first(operator):
    operator.deploy()
    operator.manifest.write_text(with_setting("HOLDFASTD_HEARTBEAT", "soon"))
    status, last_line, replaced = update_pods(operator, timeout_s=5)
    assert (status, replaced) == (1, {2}) and "spare holdfast-1: holdfast-2 is" in last_line

    # With the usual order, holdfast-2 would come first anyway.
    operator.apply(MANIFEST)
    operator.restart(2)
    operator.apply(with_setting("HOLDFASTD_HEARTBEAT", "soon"))
    operator.restart(0)
    operator.manifest.write_text(MANIFEST)
    operator.wait_until(lambda: operator.cluster.is_ready(operator.cluster.pods[2]), "no leader")
    first = len(operator.kubectl.calls)
    assert update_pods(operator, PATIENCE_S) == (0, "The pods are updated.", {0, 1, 2})
    deleted = [call.targets[1] for call in operator.kubectl.calls[first:] if call.verb == "delete"]
    assert deleted[0] == "holdfast-0"


def test_update_refuses_other_replicas_or_ids_a_manifest_without_tls_and_a_deleted_claim(operator):
    operator.deploy_secured()
    secured = operator.manifest.read_text()
    assert "apply statefulset.yaml" in operator.changes_nothing("update --dry-run")
    operator.manifest.write_text(secured.replace("image: localhost/", "image: other/"))
    assert "the image changes from localhost/" in operator.changes_nothing("update --dry-run")
    operator.manifest.write_text(secured.replace("replicas: 3", "replicas: 5"))
    operator.refuses("update", "5 replicas")
    for manifest in SHIPPED, MANIFEST, secured.replace("value: required", 'value: "off"'):
        operator.manifest.write_text(manifest)
        operator.refuses("update", "the cell uses TLS")
    operator.apply(MANIFEST)  # the pods still have TLS
    operator.refuses("update", "the cell uses TLS")
    operator.restart(1)  # its peers reject it, so the way back to `required` must stay open
    with_ids = secured + "---\n" + json.dumps({
        "kind": "ConfigMap", "metadata": {"name": "holdfast-ids"}, "data": {"ID_OF_POD_0": "1"}})
    operator.manifest.write_text(with_ids)
    operator.changes_nothing("update --dry-run")
    operator.set_ids(ID_OF_POD_0="4")
    operator.refuses("update", "which has ID_OF_POD_0=4")
    operator.manifest.write_text(secured)
    operator.cluster.claims[1].is_deleted = True
    operator.refuses("update", "data-holdfast-1 is being deleted")


def test_update_reaches_required_only_through_optional(operator):
    operator.deploy()
    optional = SECURED.replace("value: required", "value: optional")
    operator.manifest.write_text(optional)
    operator.refuses("update", "no Secret holdfast-tls")
    operator.create_secret()
    with operator.holder():
        operator.manifest.write_text(SECURED)
        operator.refuses("update", "`optional`")
        # Neither an applied manifest nor one updated pod completes the first step.
        operator.apply(optional)
        operator.restart(2)
        operator.wait_until_ready(3)
        operator.refuses("update", "`optional`")
        for manifest in optional, SECURED:
            operator.manifest.write_text(manifest)
            operator.plugin("update --yes")
    assert [pod.env["HOLDFASTD_TLS"] for pod in operator.cluster.pods.values()] == ["required"] * 3
