"""What the console's tests share: fixtures, and ways to read, use and disturb its page."""

import contextlib
import http.client
import http.server
import math
import threading

import pytest

from browser import Browser, is_installed
from cell import wait_for
from http_api import Api

NEEDS_CHROMIUM = pytest.mark.skipif(not is_installed(), reason="needs Chromium: ./dev test --all")
MARKUP = "<img src=x onerror=document.title=1>"
FILTER = "css selector", "input[name=filter]"
BACKSPACE = "\ue003"


def browser_fixtures():
    """One Chromium for a module, and the fixture `browser`, which lends it to a test."""
    @pytest.fixture(name="chromium", scope="module")
    def for_module():
        with Browser() as browser:
            yield browser

    @pytest.fixture(name="browser")
    def for_test(chromium):
        chromium.driver.get("about:blank")  # the previous test's page polls a cell that is gone
        chromium.errors()
        chromium.show_as()
        return chromium

    return for_module, for_test


def click(browser, label):
    """Clicks the first button whose label begins like this."""
    browser.driver.find_element("xpath", f"//main//button[starts-with(., '{label}')]").click()


def too_wide(browser):
    """The elements that reach beyond the window."""
    return browser.ask("""[...document.querySelectorAll("main *")].filter((each) => (
        each.getBoundingClientRect().right > innerWidth)).map((each) => each.outerHTML)""")


def check_position_is_kept(browser, row_key):
    """Scrolls to this row, and returns to it by a reload, and by Back from another page."""
    row = f"""document.querySelector('tr[data-key="{row_key}"]')"""

    def top():
        return browser.ask(f"{row}?.getBoundingClientRect().top ?? null")

    def wait_return():
        wait_for(lambda: top() is not None and not browser.texts("progress"), "the row", 60, 0.2)
        assert top() == pytest.approx(before, abs=2)

    browser.ask(f"{row}.scrollIntoView({{block: 'center'}})")
    before = top()
    assert browser.ask("scrollY") > 1000
    browser.driver.refresh()
    wait_return()
    browser.ask("location.assign('?lock=elsewhere')")
    browser.wait_text("lockctl show elsewhere")
    browser.driver.back()
    wait_return()


def rows(browser, title):
    """The texts of the table cells in the section with this title, row by row."""
    return browser.ask(f"""[...document.querySelectorAll('[data-key="{title}"] tbody tr')]
        .map((row) => [...row.cells].map((each) => each.textContent))""")


def names(browser, title="Held locks"):
    return [row[0] for row in rows(browser, title)]


def sort_by(browser, head):
    browser.driver.find_element("xpath", f"//th/button[.='{head}']").click()


def session_on(cell, host):
    return Api(cell.nodes[1].address).open(owner={"host": host})


def search(browser, words):
    field = browser.driver.find_element(*FILTER)
    field.clear()
    field.send_keys(words)


def wait_names(browser, wanted, title="Held locks"):
    wait_for(lambda: names(browser, title) == wanted, lambda: browser.texts("main"), 60, 0.2)


def hold_many(cell, host, locks):
    session = session_on(cell, host)
    for at in range(0, len(locks), 64):
        session.acquire(*locks[at:at + 64]).ok()


@contextlib.contextmanager
def proxy_to(node, intercept):
    """Forwards each request, unless intercept(path) returns a status and a body."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def forward(self):
            with contextlib.closing(http.client.HTTPConnection(node.address, timeout=30)) as link:
                link.request("GET", self.path)
                response = link.getresponse()
                return response.status, response.read(), response.getheader("Content-Type")

        def do_GET(self):
            own = intercept(self.path)
            status, body, kind = (*own, "text/html") if own else self.forward()
            self.send_response(status)
            self.send_header("Content-Type", kind)
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_):
            pass

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def check_cost_of_refreshes(browser, routes, most_bytes):
    """Each refresh has requested each route once, and nothing else but a few pages of events."""
    everything = browser.requests()
    asked = [each for each in everything if not each[0].startswith("events?")]
    assert [route.partition("?")[0] for route, _ in asked] == (routes * len(asked))[:len(asked)]
    assert sum(size for _, size in asked[:len(routes)]) < most_bytes
    refreshes = math.ceil(len(asked) / len(routes))
    assert refreshes <= 1 + browser.ask("performance.now()") / 2000
    assert len(everything) - len(asked) <= 6 + refreshes
