"""The README's two commands as a plain user, on a system without apt, a compiler or Python.

It needs root, micromamba, the Debian mirror, and HOLDFAST_LONG=1: ./dev test --long conda_test.py
"""

import os
import shlex
import shutil

import pytest

import pages
from cell import ROOT
from environment import PROXIES
from roots import MOUNTS, Root
from tools import run

pytestmark = [
    pytest.mark.skipif(not os.environ.get("HOLDFAST_LONG"), reason="only with ./dev test --long"),
    pytest.mark.skipif(not shutil.which("micromamba"), reason="needs micromamba"),
    pytest.mark.needs("namespaces", "other users"),
    pytest.mark.skipif(not (ROOT / ".git").exists(), reason="needs a clone")]

CERTIFICATES = "/etc/ssl/certs/ca-certificates.crt"
HOURS = 2 * 3600


def as_ada(script):
    return ("setpriv --reuid=ada --regid=ada --clear-groups env HOME=/home/ada "
            f"PATH=/usr/local/bin:/usr/bin bash -ec {shlex.quote(f'cd ~/holdfast; {script}')}")


@pytest.fixture(name="root", scope="module")
def fixture_root(tmp_path_factory):
    """It has the last commit, and ./dev has fetched what it needs. Then it has no network."""
    root = Root(tmp_path_factory.mktemp("conda"))
    run("git", "clone", "--no-local", ROOT, root.path / "home/ada/holdfast")
    with root.without_init():
        root.run("useradd ada; chown -R ada: /home/ada; rm /usr/bin/apt* /usr/bin/dpkg*")
        assert root.attempt("command -v c++ || command -v python3").returncode != 0
        refused = root.attempt(as_ada("./dev up"))
        assert refused.returncode == 1 and "Put micromamba on the PATH" in refused.stdout
        root.put([shutil.which("micromamba")], "usr/local/bin")
        run("cp", "--parents", CERTIFICATES, root.path)
        run("unshare", "-mpf", "sh", "-ec", MOUNTS, "sh", root.path, "sh", "-c",
            as_ada("./dev test tidy.py"),
            env={"PATH": "/usr/sbin:/usr/bin", "SSL_CERT_FILE": CERTIFICATES, **PROXIES})
        yield root
    shutil.rmtree(root.path)


def test_a_first_lock(root):
    (root.path / "tmp/first.cc").write_text(pages.blocks_of("README.md", "cpp")[0], "utf-8")
    said = root.run(as_ada("""trap './dev down' EXIT; ./dev up; eval "$(./dev env)"
        python3 -c 'import holdfast; print("token", holdfast.connect().lock("a").acquire().token)'
        g++ -std=c++20 /tmp/first.cc -o /tmp/first $(pkg-config --cflags --libs holdfast)
        /tmp/first
        """), timeout=HOURS)
    assert "I hold demo/hello" in said and said.count("\ntoken ") == 2


def test_the_everyday_suites(root):
    said = root.run(as_ada("./dev test everyday sim system"), timeout=HOURS)
    assert " passed, 0 failed" in said.splitlines()[-1]
    assert "needs mandoc, which isn't installed" in said and "no reason" not in said
