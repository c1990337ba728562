"""Quick checks of the Kubernetes manifests. kubernetes_test.py runs them on a real cluster."""

import re
import subprocess
import tomllib

import pytest
import yaml  # type: ignore[import]

import pages
from cell import ROOT
from cell_fixtures import cell_fixture
from tools import attempt, run

LABEL = {"app.kubernetes.io/name": "holdfast"}
ADDRESSES = [f"holdfast-{pod}.holdfast.locks.svc:7420" for pod in range(5)]
cell = cell_fixture(nodes=1)


def objects_of(name, with_tls=False):
    text = (ROOT / "packaging" / name).read_text(encoding="utf-8")
    return list(yaml.safe_load_all(text.replace("#tls ", "") if with_tls else text))


def template_of(name, with_tls=False):
    specs = [each["spec"].get("jobTemplate", each)["spec"] for each in objects_of(name, with_tls)]
    return next(spec["template"] for spec in specs if "template" in spec)


@pytest.fixture(name="record", autouse=True)
def fixture_record(tmp_path, monkeypatch):
    """Makes an empty volume the working directory. Returns the path of its namespace record."""
    (tmp_path / "volume").mkdir()
    monkeypatch.chdir(tmp_path / "volume")
    return tmp_path / "volume/namespace"


def check_config(pod, namespace="locks", prefix=(), **variables):
    """Runs a pod's start script, with a daemon that only prints its settings."""
    (container,) = template_of("statefulset.yaml")["spec"]["containers"]
    assert container["workingDir"] == container["volumeMounts"][0]["mountPath"]
    env = pages.environment(POD_NAME=f"holdfast-{pod}", NAMESPACE=namespace)
    for each in container["env"]:
        if "value" in each:
            env[each["name"]] = re.sub(r"\$\((\w+)\)", lambda found: env[found[1]], each["value"])
    script = container["args"][-1].replace("$$", "$").replace("exec sleep", "exec echo sleep")
    assert "exec holdfastd" in script
    script = script.replace("exec holdfastd", "holdfastd --check-config")
    return attempt(*prefix, "sh", "-c", script, env=env | variables)


def test_all_objects_have_the_label_and_what_is_immutable_stays_as_released():
    objects = objects_of("statefulset.yaml")
    assert all(each["metadata"]["labels"] == LABEL for each in objects)
    spec = objects[2]["spec"]
    assert spec["selector"] == {"matchLabels": LABEL}
    assert (spec["serviceName"], spec["podManagementPolicy"]) == ("holdfast", "Parallel")
    assert [claim["metadata"] for claim in spec["volumeClaimTemplates"]] == [{"name": "data"}]


def test_unready_pods_have_names_and_kubernetes_replaces_no_pod_by_itself():
    headless, _, stateful_set, for_clients = objects_of("statefulset.yaml")
    assert headless["spec"]["publishNotReadyAddresses"]
    assert "publishNotReadyAddresses" not in for_clients["spec"]
    assert for_clients["spec"]["selector"] == LABEL
    assert stateful_set["spec"]["serviceName"] == headless["metadata"]["name"]
    assert stateful_set["spec"]["updateStrategy"] == {"type": "OnDelete"}


@pytest.mark.parametrize("name", ["statefulset", "example-cronjob"])
def test_the_tls_lines_mount_a_secret_and_allow_its_mode(name):
    pod = template_of(f"{name}.yaml", with_tls=True)["spec"]
    (container,) = pod["containers"]
    assert container["volumeMounts"][-1]["name"] == pod["volumes"][-1]["name"] == "tls"
    assert any(each["name"].endswith("_KEY_MAY_BE_READABLE") for each in container["env"])


@pytest.mark.parametrize("has_secret", [False, True])
def test_the_backup_job_uses_tls_if_its_secret_exists(has_secret, tmp_path):
    pod = template_of("backup-cronjob.yaml")["spec"]
    (container,) = pod["containers"]
    assert pod["volumes"][-1]["secret"] == {"secretName": "holdfast-backup-tls", "optional": True}
    if has_secret:
        (tmp_path / "ca.crt").touch()
    script = container["args"][-1].replace("$$", "$").replace("exec lockctl", "exec env #")
    printed = run("sh", "-c", script.replace(container["volumeMounts"][-1]["mountPath"] + "/",
                                             f"{tmp_path}/"), env={})
    files = {"CACERT": "ca.crt", "CERT": "tls.crt", "KEY": "tls.key"} if has_secret else {}
    assert dict(re.findall(r"^HOLDFAST_(\w+)=.*/(.*)", printed, re.MULTILINE)) == files


def test_new_pods_bootstrap_with_names_that_resolve_in_every_namespace():
    settings = tomllib.loads(check_config(1).stdout)
    assert settings["id"] == 2 and not settings.get("join")
    assert settings["cluster"] == [f"{pod + 1}={ADDRESSES[pod]}" for pod in range(3)]


@pytest.mark.parametrize("pod, node", [(0, 1), (3, 9)])
def test_no_pod_bootstraps_once_any_id_is_assigned(pod, node):
    settings = tomllib.loads(check_config(pod, ID_OF_POD_3="9").stdout)
    assert (settings["id"], settings["advertise"]) == (node, ADDRESSES[pod])
    assert settings["join"] == ADDRESSES[:3] and not settings.get("cluster")


def test_a_fourth_pod_without_an_id_names_the_missing_setting():
    refused = check_config(3)
    assert refused.returncode == 78 and "ID_OF_POD_3" in refused.stdout


def test_a_fourth_pod_in_the_bootstrap_list_needs_no_assigned_id():
    five = ",".join(f"{pod + 1}={address}" for pod, address in enumerate(ADDRESSES))
    assert tomllib.loads(check_config(3, HOLDFASTD_CLUSTER=five).stdout)["id"] == 4


def test_a_pod_refuses_a_volume_from_another_namespace(record):
    for _ in range(2):
        assert check_config(0).returncode == 0
        assert record.read_text() == "locks\n"
    refused = check_config(0, namespace="drill")
    assert refused.returncode == 78 and record.read_text() == "locks\n"
    for words in ("namespace locks", "kubectl holdfast recover -n drill", "copy", "move"):
        assert words in refused.stdout


@pytest.mark.parametrize("content", ["other\n", ""])
def test_maintenance_neither_checks_nor_writes_the_namespace_record(record, content):
    record.write_text(content)
    assert check_config(0, MAINTENANCE="true").stdout.startswith("sleep")
    assert record.read_text() == content


@pytest.mark.parametrize("torn", ["", "loc", "\0" * 6])
def test_a_namespace_record_that_a_crash_left_incomplete_is_rewritten(record, torn):
    record.write_text(torn)
    assert check_config(0).returncode == 0
    assert record.read_text() == "locks\n"


@pytest.mark.needs("mounts")
@pytest.mark.parametrize("limit", ["size=4k", "nr_inodes=2"])
def test_a_full_volume_does_not_stop_the_start_script(limit):
    fill = f'mount -t tmpfs -o {limit} none "$PWD"; cd "$PWD"; echo >filler; exec "$@"'
    started = check_config(0, prefix=["unshare", "-m", "sh", "-ec", fill, "sh"])
    assert started.returncode == 0 and "can't record the namespace" in started.stdout
    assert "\nid = 1\n" in started.stdout


@pytest.mark.parametrize("entrypoint", [[], ["sh", "-c", "echo unlocked"]], ids=["none", "own"])
def test_the_example_job_waits_for_its_lock_whatever_the_images_entrypoint(entrypoint, cell, shell):
    (container,) = template_of("example-cronjob.yaml")["spec"]["containers"]
    held = shell.object("acquire", "reports/daily", "--ttl", "1h")
    with subprocess.Popen(container.get("command", entrypoint) + container.get("args", []),
                          env=pages.environment(HOLDFAST_ENDPOINTS=cell.endpoints),
                          stdout=subprocess.PIPE, text=True) as job:
        try:
            shell.wait_waiters("reports/daily")
            assert shell.code("lease", "close", held["lease"]) == 0
            assert job.communicate(timeout=60)[0] == "reporting\n" and job.returncode == 0
        finally:
            job.kill()
