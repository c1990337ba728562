"""The shipped alerts and dashboard, with a real Prometheus that scrapes a real cell."""

import json
import re
import subprocess
import urllib.error
import urllib.parse
import urllib.request

import pytest
import yaml  # type: ignore[import]

import guardian
from cell import ROOT, own_address, wait_for
from load import bench_load
from watched_cell import WatchedCell

SHIPPED = ROOT / "packaging/prometheus"
TOOLS = ROOT / "build/tools/usr/bin"
RULES = yaml.safe_load((SHIPPED / "holdfast.rules.yml").read_text("utf-8"))["groups"][0]["rules"]
ADDRESS = f"{own_address()}:9441"
# These say that the machine is busy, as that of the tests may be.
OF_THE_MACHINE = {"HoldfastDiskSlow", "HoldfastLoopStalls", "HoldfastLeadersComeAndGo",
                  "HoldfastDiskLow", "HoldfastRecordLags", "HoldfastNodeLags"}

pytestmark = pytest.mark.skipif(not (TOOLS / "prometheus").exists(),
                                reason="needs Prometheus, which ./dev test --all unpacks")


def query(expression):
    """The samples of now; None while Prometheus doesn't answer yet."""
    url = f"http://{ADDRESS}/api/v1/query?" + urllib.parse.urlencode({"query": expression})
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url) as answer:
            return json.load(answer)["data"]["result"]
    except urllib.error.HTTPError as error:
        assert error.code == 503, f"{expression}: {error.read()}"
    except urllib.error.URLError:
        pass
    return None


def alerts():
    """Those that fire, or will if their fault stays."""
    return {sample["metric"]["alertname"] for sample in query("ALERTS") or []} - OF_THE_MACHINE


@pytest.fixture(name="cell", scope="module")
def scraped_cell(tmp_path_factory):
    folder = tmp_path_factory.mktemp("prometheus")
    with WatchedCell() as cell:
        cell.wait_leader()
        (folder / "config.yml").write_text(json.dumps({
            "global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
            "rule_files": [str(SHIPPED / "holdfast.rules.yml")],
            "scrape_configs": [{"job_name": "holdfast", "static_configs": [
                {"targets": [cell.http_address(i) for i in cell.nodes]}]}]}), encoding="utf-8")
        server = subprocess.Popen([TOOLS / "prometheus", f"--config.file={folder}/config.yml",
                                   f"--storage.tsdb.path={folder}/data", "--log.level=warn",
                                   f"--web.listen-address={ADDRESS}"])
        with guardian.undone_by(["kill", "-KILL", str(server.pid)]):
            wait_for(lambda: len(query("up == 1") or []) == 3, "all nodes are scraped", 90, 0.2)
            yield cell
        server.wait()


def test_each_alert_has_a_unit_test_that_passes():
    tests = (SHIPPED / "holdfast.rules.test.yml").read_text("utf-8")
    assert [rule["alert"] for rule in RULES if f'"{rule["alert"]}"' not in tests] == []
    subprocess.run([TOOLS / "promtool", "test", "rules", "holdfast.rules.test.yml"], cwd=SHIPPED,
                   check=True)


def test_each_alert_links_to_its_procedure():
    for rule in RULES:
        page, _, anchor = rule["annotations"]["runbook_url"].rpartition("/")[2].partition("#")
        headings = re.findall(r"^#+ (.*)", (ROOT / "docs" / page).read_text("utf-8"), re.MULTILINE)
        assert anchor in [heading.lower().replace(" ", "-") for heading in headings], rule["alert"]


def test_the_alerts_ask_only_for_metrics_that_there_are(cell):
    names = set(re.findall(r"(?:holdfast|process)_\w+", " ".join(rule["expr"] for rule in RULES)))
    only_with_tls = {"holdfast_certificate_expires_soon", "holdfast_tls_files_faulty"}
    for name in names - only_with_tls:
        wait_for(lambda: query(name), f"there is {name}", 30, 0.2)


def test_each_panel_has_data_and_ordinary_load_raises_no_alert(cell):
    dashboard = json.loads((SHIPPED / "holdfast.dashboard.json").read_text("utf-8"))
    with bench_load(cell, clients=2):
        assert cell.lockctl("acquire", "taken", "--ttl", "1h").returncode == 0
        for _ in range(20):
            assert cell.lockctl("run", "-n", "taken", "--", "true").returncode == 1
        for target in (target for panel in dashboard["panels"] for target in panel["targets"]):
            asked = target["expr"].replace("$job", "holdfast").replace("$__rate_interval", "1m")
            wait_for(lambda: [each for each in query(asked) if each["value"][1] != "NaN"], asked,
                     30, 0.2)
        wait_for(lambda: not alerts(), lambda: f"no alert, but {alerts()}", 30, 0.2)


def test_a_lost_majority_raises_its_alerts(cell):
    cell.kill(1)
    cell.kill(2)
    expected = {"HoldfastNoLeader", "HoldfastNodeDown", "HoldfastNodeCutOff"}
    wait_for(lambda: alerts() == expected, lambda: f"{expected}, but {alerts()}", 60, 0.2)
