"""The procedures of docs/kubernetes.md, on a real cluster with the image of ./dev image.

It needs root, cgroup v1 and a conda program: ./dev test --long kubernetes_test.py
"""

import contextlib
import json
import re
import time

import pytest

import engine_host
from cell import ROOT, wait_for
from environment import IS_LONG
from kubernetes_cluster import PROGRAMS, Cluster
from kubernetes_guide import PAGE, Guide, address_of, block
from tools import PYTHON, run

pytestmark = [
    pytest.mark.skipif(not IS_LONG, reason="only with ./dev test --long"),
    pytest.mark.skipif(not PROGRAMS.exists(), reason="needs Kubernetes, which ./dev installs only "
                       "as root, with apt and with micromamba, mamba or conda"),
    *engine_host.NEEDS]

THREE = {pod + 1: address_of(pod) for pod in range(3)}
FIVE = {pod + 1: address_of(pod) for pod in range(5)}
REPLACE = "Replace a pod that lost its volume"
RESTORE = "Restore a backup or recover from a lost majority"
CREATE_IDS = "kubectl create configmap holdfast-ids --from-literal=ID_OF_POD_0=1"
RELEASE_0_6 = ROOT / "build/releases/a2c2cb3-quick"  # the last one with short member names
TTL_S, DNS_CACHE_S = 10, 30
# The liveness probe still passes, because nobody restarts the pod of a dead machine.
ALL_BUT_PROBES = ["tcp sport 7420", "tcp dport 7420"]


@pytest.fixture(name="guide", params=["plain", "mtls"])
def fixture_guide(request, tmp_path):
    with Cluster(tmp_path) as cluster:
        cluster.start_kubernetes(ROOT / "build/image/holdfast.tar")
        yield Guide(cluster, has_tls=request.param == "mtls")
        print(cluster.attempt("sh", "-c", "kubectl get pods,pvc -A; kubectl logs --prefix "
                              "--tail=30 -l app.kubernetes.io/name=holdfast").stdout)


def update(guide):
    before = guide.pod_ids()
    guide.follow("Update the pods")
    assert not before & guide.pod_ids()


def evict(cluster, pod):
    eviction = cluster.write("eviction.json", {"apiVersion": "policy/v1", "kind": "Eviction",
                                               "metadata": {"name": pod}})
    cluster.wait_until("kubectl", "create", "-f", eviction,
                       f"--raw=/api/v1/namespaces/locks/pods/{pod}/eviction")


@contextlib.contextmanager
def dropping(cluster, pod, matches):
    """Drops the packets of a pod that match any of the nft expressions."""
    pid = cluster.run("pgrep", "-f", f"^holdfastd .*--name {pod}").strip()
    nft = ["nsenter", "--net", f"--target={pid}", "nft"]
    rules = "".join(f"{match} drop; " for match in matches)
    chains = "".join(f"chain {hook} {{ type filter hook {hook} priority 0; {rules} }}; "
                     for hook in ("input", "output"))
    cluster.run(*nft, f"table inet fault {{ {chains} }}")
    yield
    cluster.run(*nft, "delete table inet fault")


def check_http(guide, *addresses):
    url = "--cacert ca.crt --cert report.crt --key report.key https" if guide.has_tls else "http"
    for address in addresses:
        guide.shell("LOCALDOMAIN='locks.svc.cluster.local cluster.local' curl --fail-with-body -sS "
                    f"{url}://{address}/v1/whoami")


def test_holders_survive_an_eviction_a_dead_pod_an_update_and_resizing(guide):
    guide.deploy()
    endpoints = guide.shell(block("Connect clients") + "printf %s $HOLDFAST_ENDPOINTS").split(",")
    assert endpoints == list(guide.voters().values())
    with guide.holders():
        with dropping(guide.cluster, guide.leader(), ALL_BUT_PROBES):
            time.sleep(2 * TTL_S)
        check_http(guide, *endpoints, "holdfast-client.locks.svc:7420")
        evict(guide.cluster, guide.leader())
        update(guide)
        guide.follow("Scaling")
        assert guide.voters() == FIVE
        update(guide)
        guide.shell("ctl leader transfer 5")
        guide.follow("Scaling", 1)
        assert guide.voters() == THREE
        time.sleep(TTL_S)  # a holder that can no longer renew would lose its lock by then


def test_an_update_stops_before_it_costs_the_quorum_and_repairs_a_broken_pod(guide):
    guide.deploy()
    with guide.holders():
        # Every pod is ready, but the cell needs the leader to connect the other two.
        one, other = {f"holdfast-{pod}" for pod in range(3)} - {guide.leader()}
        before = guide.pod_ids()
        other_ip = guide.cluster.get("pod", other)["status"]["podIP"]
        with dropping(guide.cluster, one, [f"ip saddr {other_ip}"]):
            guide.shell("ATTEMPTS=10 ./update-pods.sh --namespace locks", status=1)
            guide.shell("ready 3")
        assert guide.pod_ids() == before

        # With the first setting the daemon exits. With the second, it runs outside the cell.
        for setting in ("HEARTBEAT=soon", "DATA_DIR=/dev/shm/empty"):
            guide.shell(f"kubectl set env statefulset/holdfast HOLDFASTD_{setting}")
            before = guide.pod_ids()
            guide.shell("ATTEMPTS=30 ./update-pods.sh", status=1)
            assert len(before - guide.pod_ids()) == 1
            guide.shell(f"kubectl set env statefulset/holdfast HOLDFASTD_{setting.split('=')[0]}-")
        update(guide)


def check_scraping(cluster):
    config = "global: {scrape_interval: 2s}\n" + block("Scrape the metrics")
    cluster.start("prometheus", "--config.file", cluster.write("prometheus.yml", config),
                  "--storage.tsdb.path=/run/prometheus")
    query = ["curl", "-fsS", "localhost:9090/api/v1/query?query=holdfast_has_leader"]
    cluster.wait_until(*query)
    wait_for(lambda: len(json.loads(cluster.run(*query))["data"]["result"]) == 3,
             "Prometheus doesn't scrape three pods", 120, 1)


def enter_maintenance(guide, pods=3):
    guide.follow(RESTORE)
    guide.shell("kubectl apply -f statefulset.yaml")
    guide.wait_until_running(*range(pods))


def restore(guide, source):
    guide.follow(RESTORE, 3, replacing=("cell.hf", source))
    assert guide.voters() == THREE
    return guide.shell("ctl key get stage").strip()


def check_that_mistakes_destroy_nothing(guide):
    def state():
        return (guide.pod_ids(), (guide.directory / "cell.hf").read_bytes(),
                guide.cluster.get("secrets")["items"])
    before = state()
    guide.shell(block(REPLACE), status=1)  # for the second time
    guide.shell("ctl() { false; }\n" + block("Back up the cell"), status=1)
    if guide.has_tls:
        guide.shell(f"mkdir no-ca; cd no-ca; set +e\n{block('Enable TLS')}[ $? != 0 ]")
    assert state() == before


def test_a_cell_is_backed_up_restored_and_reinstalled(guide):
    guide.deploy()
    guide.shell("kubectl apply -n apps -f example-cronjob.yaml; ctl key put stage saved")
    assert guide.run_job("apps", "report").endswith("reporting\n")
    check_scraping(guide.cluster)
    guide.follow("Back up the cell")
    guide.follow("Back up the cell", 1)
    guide.run_job("locks", "holdfast-backup")
    (backup,) = guide.cluster.directory.glob("volumes/*/cell-???.hf")

    guide.lose_volumes(1)
    guide.wait_for_log(1, "another disk")
    guide.follow(REPLACE)
    assert set(guide.voters()) == {1, 3, 6}
    check_that_mistakes_destroy_nothing(guide)
    guide.shell("ctl key put stage later")
    guide.shell(block(RESTORE, 3), status=1)  # the daemons run
    guide.shell("rm -r new")

    enter_maintenance(guide)
    assert restore(guide, "cell.hf") == "saved"

    guide.follow("Delete the cell")
    guide.follow("Deploy a cell")
    guide.shell("ctl key get stage", status=1)

    # Only the CronJob's volume is left.
    guide.follow("Delete the cell")
    guide.follow("Back up the cell", 2, replacing=("cell-Mon.hf", backup.name))
    guide.shell(f"{CREATE_IDS}; kubectl apply -f statefulset.yaml")
    enter_maintenance(guide)
    assert restore(guide, "cell.hf") == "saved"


def test_a_lost_majority_bootstraps_no_second_cell_and_is_recovered(guide):
    guide.deploy()
    guide.shell("ctl key put stage latest")
    guide.follow("Scaling")
    # A survivor that reached the empty pods would prevent their bootstrap by itself.
    with (dropping(guide.cluster, "holdfast-3", ALL_BUT_PROBES),
          dropping(guide.cluster, "holdfast-4", ALL_BUT_PROBES)):
        guide.lose_volumes(0, 1, 2)
        guide.wait_until_running(0, 1, 2)
        time.sleep(DNS_CACHE_S + 10)
        assert all('code="not_founded"' in guide.metrics(pod) for pod in range(3))
    enter_maintenance(guide, pods=5)
    assert "SLOT" in guide.follow(RESTORE, 1, replacing=("holdfast-0", "holdfast-4"))
    guide.follow(RESTORE, 2, replacing=("holdfast-0", "holdfast-4"))
    assert restore(guide, "survivor") == "latest"


def deploy_release_0_6(guide):
    """With that release's image, manifest and certificate."""
    installed, build = guide.cluster.directory / "installed", RELEASE_0_6 / "build"
    run("install", "--strip", "-Dt", installed / "bin", build / "daemon/holdfastd",
        build / "bindings/cli/lockctl", build / "bindings/cpp/libholdfast.so.1")
    run(PYTHON, "-B", RELEASE_0_6 / "packaging/make_image.py", installed, installed / "image.tar")
    guide.cluster.load(installed / "image.tar")
    manifest = (RELEASE_0_6 / "packaging/statefulset.yaml").read_text(encoding="utf-8")
    if guide.has_tls:
        (names,) = re.findall(r"cert node (.*)", (RELEASE_0_6 / PAGE).read_text(encoding="utf-8"))
        guide.shell(re.sub(r"(?<=cert node ).*", names.replace("default", "locks"),
                           block("Enable TLS")))
        manifest = manifest.replace(" #tls ", " ")
    guide.shell(f"kubectl apply -f {guide.cluster.write('old.yaml', manifest)}; ready 3")
    guide.enable_access_rules()


@pytest.mark.skipif(not RELEASE_0_6.exists(), reason="needs the git history")
def test_a_cell_of_0_6_takes_the_manifest_also_with_lost_volumes(guide):
    deploy_release_0_6(guide)
    short = guide.voters()
    with guide.holders():
        # The empty pod has the new list of members, while the other two still have the old one.
        guide.shell("kubectl apply -f statefulset.yaml")
        guide.lose_volumes(1)
        guide.wait_for_log(1, "lost or wiped")
        guide.shell(CREATE_IDS)
        guide.follow(REPLACE)
        update(guide)
        assert guide.voters() == {1: short[1], 3: short[3], 6: address_of(1)}
        guide.shell("ctl status --check")

        guide.lose_volumes(2)
        guide.wait_for_log(2, "lockctl member")
        guide.follow(REPLACE, replacing=("pod=1 old=2 new=6", "pod=2 old=3 new=7"))
        guide.follow("Members with short names")
        assert guide.voters() == {1: address_of(0), 6: address_of(1), 7: address_of(2)}
        check_http(guide, short[1], short[2])
        guide.shell("ready 3")
        time.sleep(TTL_S)
