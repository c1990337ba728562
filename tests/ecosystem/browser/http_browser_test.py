"""A page of another origin tries to reach a cell through headless Chromium."""

import contextlib
import http.server
import json
import os
import queue
import signal
import subprocess
import threading

from cell import Cell, own_address
from http_api import Api

PAGE = """<!doctype html>
<form method="post" enctype="text/plain" target="frame" action="NODE/v1/sessions">
  <input name='{"owner":"' value='"}'></form>
<iframe name="frame"></iframe>
<script type="module">
const tried = async (url, options) => {
  try {
    const response = await fetch(url, options);
    return response.type === "opaque" ? "opaque" : await response.text();
  } catch {
    return "blocked";
  }
};
const post = { method: "POST", body: "{}" };
const headers = { "Content-Type": "application/json" };
const seen = {
  read: await tried("NODE/v1/locks"),
  json: await tried("NODE/v1/sessions", { ...post, headers }),
  blind: await tried("NODE/v1/sessions", { ...post, headers, mode: "no-cors" }),
  close: await tried("NODESESSION", { method: "DELETE" }),
};
await new Promise((loaded) => {
  document.querySelector("iframe").onload = loaded;
  document.forms[0].submit();
});
await fetch("/seen", { method: "POST", body: JSON.stringify(seen) });
</script>"""


@contextlib.contextmanager
def chromium(profile, *args):
    """Only the test's own address exists for it, under the name evil.test too."""
    command = ["chromium", "--headless", "--disable-gpu", "--disable-quic", "--no-first-run",
               "--disable-background-networking", "--disable-component-update", "--disable-sync",
               f"--host-resolver-rules=MAP evil.test {own_address()}, MAP * ~NOTFOUND, "
               f"EXCLUDE {own_address()}", "--no-proxy-server", f"--user-data-dir={profile}",
               *(["--no-sandbox"] if os.geteuid() == 0 else []), *args]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True,
                          start_new_session=True) as browser:
        try:
            yield browser
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(browser.pid, signal.SIGKILL)


@contextlib.contextmanager
def site(page):
    """Serves the page; gives its address, and a queue of what it reports."""
    reports = queue.Queue()

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Type: text/html\r\n\r\n" + page.encode())

        def do_POST(self):
            reports.put(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))

    with http.server.ThreadingHTTPServer((own_address(), 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://{own_address()}:{server.server_port}/", reports
        server.shutdown()


def test_a_page_can_neither_read_nor_change_a_cell(tmp_path):
    with Cell(nodes=1) as cell:
        cell.wait_leader(timeout=60)
        api = Api(cell.nodes[1].address)
        session = api.open()
        session.hold("secret/name")
        before = api.get("status").ok()["revision"]
        page = PAGE.replace("NODE", "http://" + api.address).replace("SESSION", session.path)
        with site(page) as (url, reports), chromium(tmp_path / "a", url):
            seen = reports.get(timeout=300)
        assert seen.pop("blind") in ("opaque", "blocked")
        assert seen == {"read": "blocked", "json": "blocked", "close": "blocked"}
        assert api.get("status").ok()["revision"] == before

        # After DNS rebinding, the node has the page's own origin.
        rebound = f"http://evil.test:{api.address.rpartition(':')[2]}/v1/locks"
        with chromium(tmp_path / "b", "--dump-dom", rebound) as browser:
            shown = browser.communicate(timeout=300)[0]
        assert "http-hosts" in shown and "secret" not in shown
