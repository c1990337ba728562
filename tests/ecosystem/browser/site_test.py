"""The manual's site: it builds, its links and references are complete, and its search works."""

import html
import importlib
import json
import re
import shutil
import subprocess
import sys
import urllib.parse
import urllib.request

import pytest

import browser as chromium
from cell import ROOT, binary, wait_for
from watched_cell import WatchedCell

pytestmark = pytest.mark.skipif(not (shutil.which("sphinx-build") and shutil.which("doxygen")),
                                reason="needs the packages of ./dev docs")
ASKED = ["hardware", "several data centers", "NFS", "release from another process", "extend lock",
         "metrics per lock", "force unlock", "cluster size", "clock skew", "try lock", "deadlock"]


@pytest.fixture(scope="module", name="site")
def fixture_site(tmp_path_factory):
    site = tmp_path_factory.mktemp("site")
    subprocess.run([sys.executable, "-B", ROOT / "packaging/site/make_site.py", site], check=True)
    return site


def text_of(file):
    return file.read_text(encoding="utf-8")


def test_every_link_and_script_is_in_the_site(site):
    pages = {file: text_of(file) for file in site.rglob("*.html")}
    anchors = {file: set(re.findall(r' id="(.*?)"', text)) for file, text in pages.items()}
    broken = []
    for file, text in pages.items():
        for tag, link in set(re.findall(r'<(\w+)[^<>]* (?:href|src)="(.*?)"', text)):
            url = urllib.parse.urlsplit(html.unescape(link))
            if tag == "a" and url.scheme:
                continue
            target = (file.parent / url.path).resolve() if url.path else file
            if not target.is_file() or (url.fragment and url.fragment not in anchors[target]):
                broken.append((file.name, link))
    assert not broken
    assert "no_leader" in anchors[site / "troubles.html"]  # as the alerts spell it


def test_the_reference_has_the_metrics_of_a_node_with_their_labels(site):
    entries = dict(re.findall(r'id="metric-(\w+)"(.*?)</dd>',
                              text_of(site / "reference/metrics.html"), re.S))
    with WatchedCell(nodes=3) as cell:
        cell.wait_leader()
        with urllib.request.urlopen(f"http://{cell.http_address(1)}/metrics", timeout=30) as answer:
            served = answer.read().decode()
    families = re.findall(r"^# TYPE (\w+) (\w+)\n((?:\w.*\n)*)", served, re.M)
    assert len(families) > 60
    for name, kind, samples in families:
        head = re.search(rf"<em>{kind.title()}</em>([^.]*)\.", entries[name])
        assert head, name
        if samples:  # one without a value shows no labels
            labels = set(re.findall(r'(\w+)="', samples)) - {"le"}
            assert set(re.findall(r">(\w+)<", head[1])) == labels, name


@pytest.mark.parametrize("module, page", [("holdfast", "python"), ("holdfast.aio", "python-aio")])
def test_the_reference_has_all_that_python_exports(site, monkeypatch, module, page):
    monkeypatch.syspath_prepend(binary("bindings/python/holdfast/__init__.py").parents[1])
    package = importlib.import_module(module)
    names = set(package.__all__)
    for name in package.__all__:
        item = getattr(package, name)
        fields = getattr(item, "__dataclass_fields__", ())
        names |= {f"{name}.{member}" for member in [*dir(item), *fields]
                  if member[0] != "_" and not hasattr(item, "with_traceback")}
    text = text_of(site / f"reference/{page}.html")
    assert not names - set(re.findall(rf'id="{module}\.(.*?)"', text))


def test_the_reference_has_every_route_with_an_example_and_every_field_with_a_meaning(site):
    text = text_of(site / "reference/http.html")
    for path, methods in json.loads(text_of(ROOT / "daemon/http/openapi.json"))["paths"].items():
        for method in methods:
            section = text.partition(f"<h3>{method.upper()} {path}<")[2].partition("<h3>")[0]
            if path == "/v1/stream":
                assert "http.html#streams" in section and "curl" not in section
                continue
            assert "curl" in section and ("Example of a 20" in section or method == "delete"), path
    rows = re.findall(r"<tr.*?</tr>", text, re.S)
    assert len(rows) > 400 and not [row for row in rows if row.endswith("<td></td>\n</tr>")]


@pytest.mark.skipif(not chromium.is_installed(), reason="needs Chromium")
def test_the_search_works_without_a_server(site):
    with chromium.Browser() as browser:
        def has_found(pages):
            return pages <= set(browser.driver.execute_script(
                "return [...document.querySelectorAll('ul.search a')].slice(0, 5)"
                ".flatMap((link) => [link.pathname.split('/').pop(), link.hash])"))

        for words, pages in (("try_acquire", {"python.html", "cpp.html"}),
                             ("holdfast_finding", {"metrics.html"}),
                             ("fencing token", {"fences.html"}),
                             ("kill-grace", {"lockctl-run.1.html"}),
                             ("tls", {"tls.html", "security.html"}),
                             ("prometheus", {"monitor.html"}),
                             ("health check", {"#health-checks-probes-and-metrics"}),
                             ("extend lock", {"#how-do-i-extend-a-lock"}),
                             ("choosing a TTL", {"ttl.html"}),
                             ("known limitations", {"known-limitations.html"}),
                             ("staging production", {"#separate-staging-from-production"}),
                             ("drain maintenance", {"#drain-locks-for-maintenance"}),
                             ("sql columns", {"locks.html"}),
                             ("WatchdogSec", {"election.html"}),
                             ("migrate from Redis", {"porting.html"}),
                             ("advisory locks", {"porting.html"}),
                             *((words, {"faq.html"}) for words in ASKED)):
            browser.driver.get(f"{site.as_uri()}/search.html?q={urllib.parse.quote(words)}")
            wait_for(lambda: has_found(pages), f"{pages} among the first results for {words}")
        assert not browser.driver.get_log("browser")
