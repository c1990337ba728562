"""`kubectl holdfast` and a plaintext cell of 0.9.0, with a stand-in kubectl and real daemons."""

import contextlib
import json
import subprocess
import sys
import tarfile

import pytest

from cell import ROOT, binary
from stand_in_cluster import OWN_IMAGE
from stand_in_operator import (MANIFEST, NEEDS, SECURED, SHIPPED, address_of,  # noqa: F401
                               operator_fixture)

sys.path.append(str(ROOT / "tests/ecosystem/releases"))
import released  # noqa: E402

pytestmark = NEEDS

OLD_IMAGE = "localhost/holdfast:0.9.0"
RESTORE = "restore cell.hf --longest-ttl 1s"


@pytest.fixture(name="old_manifest")
def fixture_old_manifest(operator):
    operator.cluster.add_image(OLD_IMAGE, released.build_of(released.PREVIOUS))
    return released.text_of(released.PREVIOUS, "packaging/statefulset.yaml")


@contextlib.contextmanager
def renewing_holder(operator):
    """A client outside the three pods must keep its lock."""
    endpoints = ",".join(f"{operator.cluster.network.address(pod)}:7420" for pod in range(3))
    with subprocess.Popen(
            [*operator.cluster.network.enter(4), binary("bindings/cli/lockctl"), "--endpoints",
             endpoints, "run", "--ttl", "30s", "job", "--", "sh", "-c", "echo held; cat"],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout.readline() == b"held\n"
        yield
        assert json.loads(operator.lockctl("-o json show job"))["holders"]
    assert holder.returncode == 0


def restart_each_pod(operator):
    for pod in range(3):
        operator.restart(pod)
        operator.wait_until_ready(3)


def reports_tls_unset(operator):
    return "tls_unset" in operator.lockctl("-o json status")


def test_an_upgrade_by_the_steps_keeps_locks_and_a_pod_can_be_replaced(operator, old_manifest):
    operator.deploy(old_manifest)
    with renewing_holder(operator):
        operator.manifest.write_text(MANIFEST)
        assert "HOLDFASTD_TLS" not in operator.plugin("update --yes")
        restart_each_pod(operator)
        assert not reports_tls_unset(operator)
        operator.lose_volumes(1)
        operator.plugin("replace holdfast-1 --yes")
    assert operator.voters() == [1, 4, 3]


@pytest.mark.parametrize("change", ["manifest", "image"])
def test_an_upgrade_without_a_tls_setting_keeps_locks_but_adds_no_pod(operator, old_manifest,
                                                                      change):
    operator.deploy(old_manifest)
    with renewing_holder(operator):
        operator.manifest.write_text(SECURED)
        operator.refuses("update", "`optional`")
        operator.manifest.write_text(
            SHIPPED if change == "manifest" else old_manifest.replace(OLD_IMAGE, OWN_IMAGE))
        assert "doesn't set HOLDFASTD_TLS" in operator.plugin("update --yes")
        restart_each_pod(operator)
        assert reports_tls_unset(operator)
        assert "healthy" in operator.changes_nothing("replace holdfast-1")
        operator.changes_nothing("scale 3")
        operator.refuses("scale 5", "HOLDFASTD_TLS")
        operator.lose_volumes(1)
        for option in "", " --discard-volume":
            operator.refuses("replace holdfast-1" + option, "HOLDFASTD_TLS")

        # The advice.
        operator.apply(MANIFEST)
        operator.restart(1)
        operator.plugin("replace holdfast-1 --yes")
    assert operator.voters() == [1, 4, 3]


def test_restore_and_recover_refuse_the_old_image_before_they_stop_a_pod(operator, old_manifest):
    operator.deploy(old_manifest)
    operator.lockctl("key put stage saved")
    operator.plugin("backup cell.hf")
    operator.refuses(RESTORE, OLD_IMAGE)
    operator.lose_volumes(0, 1)
    operator.wait_until(lambda: not operator.cluster.is_ready(operator.cluster.pods[2]),
                        "holdfast-2 stays ready")
    operator.refuses("recover --longest-ttl 1s", OLD_IMAGE)

    # A cell without a leader can't be updated, so applying the manifest must be enough.
    operator.apply(old_manifest.replace(OLD_IMAGE, OWN_IMAGE))
    operator.refuses("recover --longest-ttl 1s", "HOLDFASTD_TLS")
    operator.apply(MANIFEST)
    operator.plugin("recover --longest-ttl 1s --yes")
    assert operator.lockctl("key get stage") == "saved"
    operator.lockctl("run -n job -- true")


def test_an_old_image_that_no_pod_runs_yet_is_refused_too(operator, old_manifest):
    operator.deploy()
    operator.plugin("backup cell.hf")
    cluster = operator.cluster
    operator.apply(MANIFEST.replace(OWN_IMAGE, OLD_IMAGE))
    operator.refuses(RESTORE + " --timeout 1s", OLD_IMAGE)

    cluster.stateful_set = None
    operator.wait_until(lambda: not cluster.pods, "the pods stay")
    cluster.claims.clear()
    operator.manifest.write_text(MANIFEST.replace(OWN_IMAGE, OLD_IMAGE))
    assert OLD_IMAGE in operator.plugin(RESTORE + " --yes", status=1).splitlines()[-1]
    operator.manifest.write_text(MANIFEST)
    operator.apply(MANIFEST)
    operator.restart(0, 1, 2)
    operator.plugin(RESTORE + " --yes")


def test_short_member_addresses_and_a_backup_without_a_cell_id_still_work(operator, old_manifest):
    operator.deploy(old_manifest.replace(".$(NAMESPACE).svc:7420", ":7420")
                    .replace(".$NAMESPACE.svc:7420", ":7420"))
    operator.manifest.write_text(MANIFEST)
    operator.plugin("update --yes")
    assert operator.members()[0]["address"] == "holdfast-0.holdfast:7420"
    assert "agree" in operator.changes_nothing("status")

    with tarfile.open(ROOT / "tests/data/log4-state10-backup.tar.xz") as archive:
        (backup,) = (each for each in archive if each.name.endswith("cell.hf"))
        (operator.home / "cell.hf").write_bytes(archive.extractfile(backup).read())
    assert "from cell (not recorded)" in operator.plugin(RESTORE + " --yes")
    assert operator.members()[0]["address"] == address_of(0)
