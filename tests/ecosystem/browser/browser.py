"""A headless Chromium, and a cell in which something is going on for it to look at."""

import contextlib
import os
import shutil
import subprocess
import urllib.parse

from cell import binary, wait_for

OPTIONS = ["--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-sync",
           "--disable-background-networking", "--disable-component-update", "--hide-scrollbars",
           "--no-proxy-server", "--disable-dev-shm-usage"]
# ENDPOINTS HOST REASON LOCK...: takes the locks one after the other, and keeps them.
WORKER = """
import signal, socket, sys
import holdfast
endpoints, host, reason, *names = sys.argv[1:]
if host:
    socket.sethostname(host)
session = holdfast.connect(endpoints).session(ttl=600)
grants = [session.lock(name, reason=reason).acquire() for name in names]
signal.pause()
"""
# The texts whose contrast with their background is below WCAG's 4.5.
FAINT_TEXTS = """[...document.querySelectorAll("body *")].filter((each) => {
  if (![...each.childNodes].some((child) => child.data?.trim())) return false;
  const channels = (colour) => colour.match(/[\\d.]+/g).map(Number);
  const luminance = (colour) => [0.2126, 0.7152, 0.0722].reduce((sum, weight, i) => (
    sum + weight * ((channels(colour)[i] / 255 + 0.055) / 1.055) ** 2.4), 0.05);
  const styles = [];
  for (let at = each; at; at = at.parentElement) styles.push(getComputedStyle(at));
  const ink = luminance(each instanceof SVGTextElement ? styles[0].fill : styles[0].color);
  const paper = luminance(
    styles.map((style) => style.backgroundColor).find((colour) => channels(colour)[3] !== 0));
  return styles.some((style) => style.opacity < 1) || Math.max(ink / paper, paper / ink) < 4.5;
}).map((each) => each.textContent)"""


def is_installed():
    return bool(shutil.which("chromium") and shutil.which("chromedriver"))


class Browser:
    """A context manager."""

    def __init__(self):
        from selenium import webdriver  # only ./dev test --all installs it
        from selenium.webdriver.chrome.service import Service

        options = webdriver.ChromeOptions()
        options.binary_location = shutil.which("chromium")
        for option in OPTIONS + (["--no-sandbox"] if os.geteuid() == 0 else []):
            options.add_argument(option)
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        self.driver = webdriver.Chrome(service=Service(shutil.which("chromedriver")),
                                       options=options)
        self.show_as()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.driver.quit()

    def show_as(self, width=1100, height=900, scheme="light"):
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", {
            "width": width, "height": height, "deviceScaleFactor": 1, "mobile": False})
        self.driver.execute_cdp_cmd("Emulation.setEmulatedMedia", {
            "features": [{"name": "prefers-color-scheme", "value": scheme}]})

    def open(self, address, **query):
        self.driver.get(f"http://{address.removeprefix('http://').rstrip('/')}/"
                        + (f"?{urllib.parse.urlencode(query)}" if query else ""))
        self.ask("performance.setResourceTimingBufferSize(10000)")  # for requests()

    def ask(self, expression):
        return self.driver.execute_script(f"return {expression}")

    def texts(self, selector):
        return self.ask(f"[...document.querySelectorAll('{selector}')].map((e) => e.textContent)")

    def wait_text(self, *pieces):
        """Returns the page's text once it has all of these."""
        def shown():
            text = self.ask("document.body.innerText")
            return all(piece in text for piece in pieces) and text
        return wait_for(shown, lambda: f"{pieces} in {self.texts('main')} {self.errors()}", 60, 0.2)

    def requests(self):
        """The page's API requests so far, each as its route with the query, and its size."""
        entries = self.ask("""performance.getEntriesByType("resource")
            .map((each) => [each.name, each.decodedBodySize])""")
        return [(url.partition("/v1/")[2], size) for url, size in entries if "/v1/" in url]

    def wait_refresh(self):
        """Returns once the page has shown data that it requested after this call."""
        def refreshes():
            return sum(route == "status?" for route, _ in self.requests())
        before = refreshes()
        wait_for(lambda: refreshes() >= before + 2, "two refreshes have begun", 60, 0.2)

    def check_readable(self):
        """The page has its heading, and enough contrast in light and in dark."""
        assert self.driver.find_element("tag name", "h1").aria_role == "heading"
        for scheme in ("dark", "light"):
            self.show_as(scheme=scheme)
            assert self.ask(FAINT_TEXTS) == []

    def errors(self):
        """Those of the browser's log since the last call."""
        return [line["message"] for line in self.driver.get_log("browser")
                if line["level"] in ("SEVERE", "WARNING")]


@contextlib.contextmanager
def worker(cell, reason, *locks, host=""):
    """A program that holds or waits for these locks. With `host`, root gives it that host name."""
    package = binary("bindings/python/holdfast/__init__.py").parents[1]
    with subprocess.Popen([*(["unshare", "--uts"] if host else []), "/usr/bin/python3", "-B", "-c",
                           WORKER, cell.endpoints, host, reason, *locks],
                          env={**os.environ, "PYTHONPATH": str(package)}) as process:
        try:
            show = ("-o", "json", "show", "--", locks[-1])
            wait_for(lambda: f'"pid":{process.pid},' in cell.lockctl(*show).stdout,
                     f"{reason} is at {locks[-1]}", 60, 0.1)
            yield process
        finally:
            process.kill()
