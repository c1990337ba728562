"""The shipped alerts and dashboard, with a real Prometheus that scrapes a real cell."""

import contextlib
import json
import math
import re
import subprocess
import urllib.error
import urllib.parse
import urllib.request

import pytest
import yaml  # type: ignore[import]

import guardian
from cell import ROOT, own_address, preloading, wait_for
from load import bench_load
from shell import Shell
from slow_disks import FOR_EVER, set_sync_ms
from watched_cell import WatchedCell

SHIPPED = ROOT / "packaging/prometheus"
TOOLS = ROOT / "build/tools/usr/bin"
RULES = yaml.safe_load((SHIPPED / "holdfast.rules.yml").read_text("utf-8"))["groups"][0]["rules"]
ALERTS = [rule for rule in RULES if "alert" in rule]
PANELS = json.loads((SHIPPED / "holdfast.dashboard.json").read_text("utf-8"))["panels"]
ADDRESS = f"{own_address()}:9441"
# These say that the machine is busy, as that of the tests may be.
OF_THE_MACHINE = {"HoldfastDiskSlow", "HoldfastLoopStalls", "HoldfastLeadersComeAndGo",
                  "HoldfastDiskLow", "HoldfastRecordLags", "HoldfastNodeLags",
                  "HoldfastFindingRecurs"}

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
    """The name and the instance of those that fire, or will if their fault stays."""
    labels = [sample["metric"] for sample in query("ALERTS") or []]
    return [(each["alertname"], each.get("instance")) for each in labels
            if each["alertname"] not in OF_THE_MACHINE]


def wait_alerts(*expected):
    wait_for(lambda: alerts() == list(expected), lambda: f"{expected}, but {alerts()}", 60, 0.2)


def panel_data(target):
    asked = target["expr"].replace("$job", "holdfast").replace("$__rate_interval", "1m")
    return [each for each in query(asked) if each["value"][1] != "NaN"]


def panel_shows(title):
    """The legend and the value of each of its series."""
    (panel,) = (panel for panel in PANELS if panel["title"] == title)
    return [(target["legendFormat"], each["value"][1])
            for target in panel["targets"] for each in panel_data(target)]


@pytest.fixture(name="cell", scope="module")
def scraped_cell(tmp_path_factory):
    folder = tmp_path_factory.mktemp("prometheus")
    with WatchedCell(start=False) as cell:
        for i, node in cell.nodes.items():
            node.env = {**preloading("tests/harness/libslow_disk.so"),
                        "SLOW_DISK": str(cell.directory / f"sync-{i}")}
        cell.start()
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
    assert [rule["alert"] for rule in ALERTS if f'"{rule["alert"]}"' not in tests] == []
    subprocess.run([TOOLS / "promtool", "test", "rules", "holdfast.rules.test.yml"], cwd=SHIPPED,
                   check=True)


def test_each_alert_links_to_its_procedure_and_each_code_has_one():
    headings = re.findall(r"^#+ (.*)", (ROOT / "docs/troubles.md").read_text("utf-8"), re.MULTILINE)
    anchors = {heading.lower().replace(" ", "-") for heading in headings}
    for rule in ALERTS:
        anchor = rule["annotations"]["runbook_url"].split("/troubles.md#")[1]
        assert set(re.sub("{{.*?}}", " ", anchor).split()) <= anchors, rule["alert"]
        if "finding" in rule["expr"]:
            codes = "|".join(re.findall(r'code[=!]~?"(.*?)"', rule["expr"])).split("|")
            assert set(codes) <= anchors, rule["alert"]


def test_the_alert_of_near_limits_has_the_numbers_of_the_source():
    (near,) = (rule["expr"] for rule in ALERTS if rule["alert"] == "HoldfastLimitNear")
    source = (ROOT / "lockcore/base/limits.h").read_text("utf-8").replace("'", "")
    limits = re.findall(r'/ (\d+), "limit", "(\w+)"', near)
    assert len(limits) == near.count("label_replace")
    for number, name in limits:
        product = re.search(rf"kMax{name[0].upper()}{name[1:]} = (.*?);", source)[1]
        assert int(number) == math.prod(map(int, product.split("*"))), name


def test_a_stat_panel_shows_the_present():
    """With a range query it would show a dead cell's last leader for hours."""
    assert {target.get("instant") for panel in PANELS if panel["type"] == "stat"
            for target in panel["targets"]} == {True}


def test_the_alerts_ask_only_for_metrics_that_there_are(cell):
    names = set(re.findall(r"(?:holdfast|process)_\w+", " ".join(rule["expr"] for rule in RULES)))
    for name in names - {"holdfast_finding"}:  # the faults below bring that one
        wait_for(lambda: query(name), f"there is {name}", 30, 0.2)


def test_each_panel_has_data_and_ordinary_load_raises_no_alert(cell):
    with bench_load(cell, clients=2):
        assert cell.lockctl("acquire", "taken", "--ttl", "1h").returncode == 0
        for _ in range(20):
            assert cell.lockctl("run", "-n", "taken", "--", "true").returncode == 1
        for panel in (panel for panel in PANELS if panel["title"] != "Findings"):
            for target in panel["targets"]:
                wait_for(lambda: panel_data(target), target["expr"], 30, 0.2)
        wait_alerts()


@contextlib.contextmanager
def hung_disks(cell, *nodes):
    with Shell(cell.endpoints) as shell:
        try:
            set_sync_ms(cell, nodes, FOR_EVER)
            shell.start("--timeout", "60s", "key", "put", "written", "now")
            yield
        finally:
            set_sync_ms(cell, nodes, 0)


def test_hung_disks_raise_one_alert(cell):
    leader = cell.wait_leader()
    first, second = (i for i in cell.nodes if i != leader)
    with hung_disks(cell, first):
        wait_alerts(("HoldfastCritical", cell.http_address(first)))
        (findings,) = (panel for panel in PANELS if panel["title"] == "Findings")
        assert "disk_stalled" in str(panel_data(findings["targets"][0]))
        with hung_disks(cell, second):
            wait_alerts(("HoldfastNoCommits", None))
    wait_alerts()


def test_dead_nodes_raise_one_alert(cell):
    cell.kill(1)
    wait_for(lambda: query('holdfast_finding{code="link_down"}'), "the others miss it", 60, 0.2)
    wait_alerts(("HoldfastNodeDown", cell.http_address(1)))
    cell.kill(2)
    wait_alerts(("HoldfastNoLeader", None))
    cell.kill(3)
    wait_for(lambda: not query("holdfast_has_leader"), "no node answers", 60, 0.2)
    (since,) = query("time()")[:1]
    wait_for(lambda: query(f"timestamp(ALERTS) > {since}"), "the next evaluation", 60, 0.2)
    assert alerts() == [("HoldfastNoLeader", None)]
    assert panel_shows("Findings") == [*[("{{instance}} does not answer", "0")] * 3,
                                       ("No node answers", "1")]
