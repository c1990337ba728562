"""cell:ID travels wherever lockctl's and Python's endpoints do. The lists that all six clients
take, and names and balancers, are in tests/ecosystem/packages."""

import json
import multiprocessing
import subprocess
import sys
import urllib.request

import pytest

from cell import FORCE_NOW, Cell, binary
from cell_fixtures import cell_fixture
from proxy import Proxy
from secured import SecuredCell, flags, holdfast, lockctl

cell = cell_fixture(nodes=1, scope="module")
stray = cell_fixture(nodes=1, scope="module")
UNAVAILABLE = 69


def id_of(cell):
    return cell.status()["cell"]


@pytest.fixture(name="astray")
def fixture_astray(cell, stray):
    """Endpoints that name the cell, and lead only to the stray."""
    return f"{stray.endpoints},cell:{id_of(cell)}"


@pytest.mark.parametrize("verb", [
    "run a -- true", "acquire a", "try a", "held a", "ls", "key put a b", "key get a --stale",
    "sql select(1)", "whoami", "members", "check", "history", "snapshot save FILE", "console",
    "leader transfer 1", "acl set alice a use"])
def test_no_verb_uses_a_stray(cell, stray, astray, verb, tmp_path):
    before = stray.status()
    done = lockctl("--timeout=1s", "--endpoints", astray, *verb.split(), cwd=tmp_path)
    assert done.returncode == UNAVAILABLE, done.stderr
    assert id_of(cell) in done.stderr and before["cell"] in done.stderr
    assert stray.status()["revision"] == before["revision"]


def test_status_shows_every_node_and_the_item(cell, stray, astray):
    alone = cell.lockctl("-v", "status", endpoints=astray)
    assert alone.returncode == UNAVAILABLE and f"cell {id_of(stray)}" in alone.stdout
    assert f"endpoints {astray} come" in alone.stderr
    both = cell.lockctl("status", endpoints=f"{astray},{cell.endpoints}")
    assert both.returncode == 1 and id_of(cell) in both.stdout and id_of(stray) in both.stdout
    assert cell.lockctl("status", endpoints=f"cell:{id_of(cell)},{cell.endpoints}").returncode == 0


def test_a_job_inherits_the_item_of_client_toml_and_none_is_added(cell, stray, tmp_path):
    (tmp_path / "holdfast").mkdir()
    item = f"cell:{id_of(cell)}"

    def inherited(*listed):
        (tmp_path / "holdfast/client.toml").write_text(f"endpoints = {json.dumps(listed)}")
        done = lockctl("run", "job", "--", "printenv", "HOLDFAST_ENDPOINTS",
                       env={"XDG_CONFIG_HOME": str(tmp_path), "HOLDFAST_ENDPOINTS": ""})
        return done.stdout.strip() or done.returncode
    assert inherited(item, stray.endpoints, cell.endpoints) == (
        f"{stray.endpoints},{cell.endpoints},{item}")
    for pasted in item.replace(":", " "), item.replace(":", "="):
        assert inherited(pasted, cell.endpoints) == f"{cell.endpoints},{item}"
    assert inherited(cell.endpoints) == cell.endpoints
    assert inherited(item) == inherited(cell.endpoints, "cell:abc") == 78


@pytest.mark.parametrize("line, item", [
    ('cell = "3ec47da2b179e6e1"', "cell:3ec47da2b179e6e1"), ("cell-id = 1", "cell:ID"),
    ("cell = 3ec47da2b179e6e1", "cell:ID"), ("cell 3ec47da2b179e6e1", "cell:ID")])
def test_a_key_cell_in_client_toml_is_refused_with_the_right_form(cell, tmp_path, line, item):
    (tmp_path / "holdfast").mkdir()
    (tmp_path / "holdfast/client.toml").write_text(f'endpoints = "{cell.endpoints}"\n{line}\n')
    done = lockctl("ls", env={"XDG_CONFIG_HOME": str(tmp_path), "HOLDFAST_ENDPOINTS": ""})
    assert done.returncode == 78 and "client.toml:2: " in done.stderr
    assert f'endpoints = ["HOST:PORT", "{item}"]' in done.stderr


@pytest.mark.needs("networks")
def test_the_warning_about_a_bare_id_is_a_json_note_and_a_log_record():
    bare, offline = "3ec47da2b179e6e1", ["unshare", "-n"]
    done = lockctl("-o", "json", "--timeout=100ms", "--endpoints", bare, "status", under=offline)
    note, error = map(json.loads, done.stderr.splitlines())
    assert f"write cell:{bare}" in note["note"]["message"] and "error" in error
    program = ("import holdfast, logging; logging.basicConfig(); "
               f"holdfast.connect([{bare!r}]).close()")
    done = subprocess.run([*offline, sys.executable, "-B", "-c", program], capture_output=True,
                          cwd=binary("bindings/cli/lockctl").parents[1] / "python", text=True,
                          check=True)
    (line,) = done.stderr.splitlines()
    assert line.startswith("WARNING:holdfast:") and f"write cell:{bare}" in line


def test_a_socket_beside_the_item_stays_in_use_with_a_certificate(ca):
    with SecuredCell(ca, nodes=1) as secured:
        done = secured.lockctl("whoami", endpoints=f"{secured.socket(1)},cell:{id_of(secured)}")
        assert done.returncode == 0 and "unix:" in done.stdout, done.stderr


def test_a_stray_that_refuses_the_client_is_passed_over(cell, ca):
    with SecuredCell(ca, nodes=1) as closed, Proxy(f"{closed.endpoints},{cell.endpoints}") as both:
        item = f",cell:{id_of(cell)}"
        assert cell.lockctl("ls", endpoints=both.address + item).returncode == 0
        assert cell.lockctl("ls", endpoints=closed.endpoints + item).returncode == 77
        assert lockctl(*flags(closed.admin), "--endpoints", closed.endpoints + item,
                       "--timeout=1s", "ls").returncode == UNAVAILABLE


def test_a_forced_cell_is_still_the_named_one():
    with Cell(nodes=3) as old:
        old.wait_leader()
        named = f"{old.endpoints},cell:{id_of(old)}"
        for i in old.nodes:
            old.kill(i)
        old.start(1, args=FORCE_NOW)
        old.wait_leader()
        assert id_of(old) not in named
        assert old.lockctl("run", "job", "--", "true", endpoints=named).returncode == 0


def test_the_console_takes_the_item_for_no_endpoint(cell):
    named = f"cell:{id_of(cell)},{cell.endpoints}"
    command = [binary("bindings/cli/lockctl"), "--endpoints", named, "console"]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as console:
        try:
            status = console.stdout.readline().strip() + "v1/status"
            with urllib.request.urlopen(status, timeout=30) as answer:
                assert json.load(answer)["cell"] == id_of(cell)
        finally:
            console.kill()


def refuses(lock, cell_id):
    with pytest.raises(holdfast.Unavailable, match=cell_id):
        lock.acquire()


def test_pythons_lock_keeps_the_item_in_a_fork(cell, astray):
    with holdfast.connect(astray, timeout=1) as client:
        child = multiprocessing.get_context("fork").Process(
            target=refuses, args=(client.lock("a"), id_of(cell)))
        child.start()
        child.join()
        assert child.exitcode == 0
