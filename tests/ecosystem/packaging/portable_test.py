"""What ./dev dist makes, where there is no build tree: on the oldest libraries, and in Debian 13.

It needs root, micromamba, the Debian mirror, and HOLDFAST_LONG=1:
./dev test --long portable_test.py
"""

import json
import os
import pathlib
import re
import shlex
import shutil
import tarfile
import zipfile

import pytest

from cell import ROOT
from pages import blocks_of, steps_of
from roots import APT, Floor, Root, conda_environment
from tools import LOCAL_CELL, PYTHON, attempt, run, version

DEBIAN = pathlib.Path("/etc/debian_version")
pytestmark = [
    pytest.mark.skipif(not os.environ.get("HOLDFAST_LONG"), reason="only with ./dev test --long"),
    pytest.mark.skipif(not DEBIAN.exists() or not DEBIAN.read_text("ascii").startswith("12."),
                       reason="./dev dist needs Debian 12"),
    pytest.mark.skipif(not shutil.which("micromamba"), reason="needs micromamba"),
    pytest.mark.needs("namespaces", "other users")]

PYTHONS = ["3.11", "3.12", "3.13", "3.14"]
ON_HOST, ON_CLIENT = (block for block in blocks_of("docs/production.md", "sh")
                      if "setup.sh" in block)
(UPGRADE,) = (block for block in blocks_of("docs/upgrade.md", "sh") if "setup.sh" in block)
# An OpenSSL that reads this file, but has no such provider, can do nothing.
FOREIGN_OPENSSL = """
config_diagnostics = 1
openssl_conf = init
[init]
providers = providers
alg_section = algorithms
[providers]
fips = fips
[fips]
activate = 1
[algorithms]
default_properties = fips=yes
"""
SECURE_CELL = """
lockctl init lock1 lock2 lock3 >/dev/null
for node in 1 2 3; do
  holdfastd --config holdfast-cell/lock$node/holdfastd.toml --data-dir data$node \\
    --listen 127.0.0.$node:7420 --http 127.0.0.$node:7430 >log$node 2>&1 &
  nodes="$nodes $!"
done
trap 'kill $nodes; wait' EXIT
mkdir -p .config/holdfast
cp holdfast-cell/admin/* .config/holdfast
lockctl --timeout 60s acl set admin '' admin >/dev/null
lockctl acl enable >/dev/null
"""


@pytest.fixture(name="dist", scope="module")
def fixture_dist():
    run(ROOT / "dev", "dist", timeout=5000)
    return ROOT / "build/portable"


@pytest.fixture(name="archive", scope="module")
def fixture_archive(dist):
    return dist / f"holdfast-{version()}-linux-{os.uname().machine}.tar.gz"


def wheel_for(dist, python):
    tag = "cp" + python.replace(".", "")
    return dist / f"holdfast-{version()}-{tag}-{tag}-manylinux_2_34_{os.uname().machine}.whl"


def furnished(root):
    """With a plain user, three hosts' names, and another system's OpenSSL configuration."""
    with root.without_init():
        root.run(f"""echo ada:x:1000:1000::/tmp:/bin/sh >>/etc/passwd
                     echo ada:x:1000: >>/etc/group
                     mkdir -p /usr/lib/ssl /usr/local/bin
                     for n in 1 2 3; do echo 127.0.0.$n lock$n; done >>/etc/hosts
                     echo {shlex.quote(FOREIGN_OPENSSL)} >/usr/lib/ssl/openssl.cnf""")
        yield root
    shutil.rmtree(root.path)


@pytest.fixture(name="floor", scope="module")
def fixture_floor(tmp_path_factory):
    yield from furnished(Floor(tmp_path_factory.mktemp("floor")))


@pytest.fixture(name="debian13", scope="module")
def fixture_debian13(tmp_path_factory):
    root = Root(tmp_path_factory.mktemp("debian13"), "trixie")
    root.download("python3-venv python3-greenlet")
    yield from furnished(root)


@pytest.fixture(name="root", params=["floor", "debian13"])
def fixture_root(request):
    return request.getfixturevalue(request.param)


def as_ada(root, script):
    return run(root.enter[0], "--setuid=1000", "--setgid=1000", *root.enter[1:], "sh", "-ec",
               f"PATH=/usr/local/bin:$PATH; cd $(mktemp -d); export HOME=$PWD\n{script}")


def files_in(artefact):
    if zipfile.is_zipfile(artefact):
        with zipfile.ZipFile(artefact) as packed:
            return {name: packed.read(name) for name in packed.namelist()}
    with tarfile.open(artefact) as packed:
        return {each.name: packed.extractfile(each).read() for each in packed if each.isfile()}


def test_the_sums_cover_all_artefacts(dist, archive):
    names = {archive.name, f"holdfast-{version()}.tgz", f"holdfast-{version()}.jar",
             *(wheel_for(dist, python).name for python in PYTHONS)}
    assert {file.name for file in dist.iterdir()} == names | {"SHA256SUMS"}
    assert set(run("sha256sum", "--check", "SHA256SUMS", cwd=dist).splitlines()) == {
        f"{name}: OK" for name in names}


def test_each_artefact_has_its_licences_and_no_path_of_the_tree(dist):
    for artefact in dist.glob("holdfast-*"):
        files = files_in(artefact)
        assert (ROOT / "LICENSE").read_bytes() in files.values(), artefact
        assert not [name for name, data in files.items() if bytes(ROOT / "build") in data]
        if artefact.suffix in (".jar", ".tgz"):
            continue
        (folder,) = (name.removesuffix("BUNDLED") for name in files if name.endswith("/BUNDLED"))
        parts = re.findall(r"^(\S+) \d\S*$", files[folder + "BUNDLED"].decode(), re.MULTILINE)
        # Some are shared libraries, and some only headers.
        assert {"openssl", "sqlite3", "capnproto", "cli11", "xxhash"} <= set(parts)
        assert ("pybind11" in parts) == (artefact.suffix == ".whl")
        assert all(files[f"{folder}licenses/{part}"] for part in parts)


def test_the_check_of_the_floor_names_a_newer_symbol(tmp_path):
    (tmp_path / "new.cc").write_text("#include <stdlib.h>\nint main() { return arc4random(); }\n")
    run("g++", "new.cc", cwd=tmp_path)
    done = attempt(PYTHON, "-B", "-c", "import libraries as it; it.bundle([it.Path('a.out')], "
                   "it.Path('lib'))", cwd=tmp_path,
                   env=os.environ | {"PYTHONPATH": str(ROOT / "packaging/portable")})
    assert done.returncode == 1 and "arc4random@GLIBC_2.36" in done.stdout


def test_the_archive_runs_a_secure_cell_for_any_user_through_links(root, archive):
    root.put([archive], "any where")
    root.run("cd '/any where'; tar -xzf *.gz; ln -s \"$PWD\"/*/bin/* /usr/local/bin")
    said = as_ada(root, SECURE_CELL + """
        env | sort >outside
        lockctl run job -- sh -c 'env | sort >inside; lockctl why job'
        grep -vxFf outside inside | grep -v -e ^HOLDFAST_ -e ^SHLVL= -e ^_= || echo nothing else
        OPENSSL_CONF=/usr/lib/ssl/openssl.cnf lockctl status
        lockctl --endpoints lock1 run job -- true || echo "refused with $?" """)
    assert "ada@" in said and "\nnothing else\n" in said and "required" in said, said
    assert said.endswith("refused with 77\n")


def test_the_first_lock_of_the_manual(floor, archive):
    floor.put([archive], "download")
    steps = [command for command, _ in steps_of("docs/install.md")]
    # BusyBox has no such option of sha256sum.
    script = "".join(steps[1:steps.index("lockctl run demo -- echo hi\n") + 1])
    assert "hi" in as_ada(floor, f"cp /download/* .\n{script}kill $!; wait").splitlines()


def test_the_archives_libraries_have_names_of_their_own(archive):
    names = [pathlib.Path(name).name for name in files_in(archive) if ".so" in name]
    known = run("/sbin/ldconfig", "--print-cache").split()
    assert names and not set(names) & set(known)


def check_wheel(root, python, wheel, extension):
    """It works beside the standard library's OpenSSL and SQLite, and beside a C++ extension.
    Returns what a process has mapped that imports only holdfast."""
    root.put([wheel], "wheels")
    others = f"import ssl, sqlite3, {extension}"
    use = ("ssl.create_default_context(); holdfast.SqliteFence('marks.db').admit('a', 5); "
           "print(holdfast.connect().lock('job').acquire().token > 0)")
    said = as_ada(root, f"""
        export OPENSSL_CONF=/dev/null    # for Python's own
        {shlex.quote(str(python))} -m venv --system-site-packages venv
        . venv/bin/activate
        pip install --quiet --no-index /wheels/{wheel.name}
        python -c "import holdfast; print(open('/proc/self/maps').read())"
        python -c {shlex.quote(LOCAL_CELL)} >/dev/null
        {SECURE_CELL}
        python -c "import holdfast; {others}; {use}"
        python -c "{others}; import holdfast; {use}"
        unset OPENSSL_CONF
        lockctl run job -- echo True
        python -c "import holdfast; print(holdfast.connect().lock('job').acquire().token > 0)" """)
    assert said.endswith("True\n" * 4)
    return said


@pytest.mark.parametrize("python", PYTHONS)
def test_each_wheel_works_on_the_floor(floor, dist, python):
    prefix = conda_environment(f"python-{python}", f"python={python}", "kiwisolver")
    inside = floor.path / prefix.relative_to("/")
    inside.parent.mkdir(parents=True, exist_ok=True)
    run("cp", "-a", prefix, inside)
    run("chmod", "a+x", floor.path / prefix.parts[1])  # it may be /root
    loaded = check_wheel(floor, prefix / "bin/python", wheel_for(dist, python), "kiwisolver")
    # An extension that is imported later may need conda's libstdc++, which is newer.
    assert f"{prefix}/lib/libstdc++" in loaded


def test_a_wheel_works_with_the_python_of_debian_13(debian13, dist):
    debian13.run(f"""OPENSSL_CONF=/dev/null {APT} install python3-venv python3-greenlet
                     echo {shlex.quote(FOREIGN_OPENSSL)} >/usr/lib/ssl/openssl.cnf""")
    check_wheel(debian13, PYTHON, wheel_for(dist, "3.13"), "greenlet")


# -- production.md and upgrade.md, under systemd ---------------------------------------------------

LOCKCTL = "HOME=/root lockctl --timeout 60s"


@pytest.fixture(name="host")
def fixture_host(archive, tmp_path):
    (tmp_path / "root").mkdir()
    host = Root(tmp_path / "root", "trixie")
    host.put([archive], "root")
    host.download("systemd-sysv sudo")
    with host.without_init():
        host.run(f"{APT} install systemd-sysv sudo")
    with host.booted():
        host.wait_until("systemctl is-active multi-user.target")
        yield host
    shutil.rmtree(host.path)


def running_folder(host):
    """Once the daemon serves."""
    host.wait_until("systemctl is-active holdfastd && ! systemctl list-jobs | grep holdfastd")
    program = host.run("readlink /proc/$(systemctl show --value --property MainPID holdfastd)/exe")
    return program.removesuffix("/bin/holdfastd\n")


def test_a_host_joins_a_secure_cell_and_is_upgraded_and_goes_back(host, archive):
    assert len(re.findall(r"\n|;|&&|\|", ON_HOST)) <= 3
    said = host.run(f"cd /root; umask 077\n{ON_HOST}rm -r holdfast-*/\n"
                    "systemctl is-enabled holdfastd; runuser -u nobody -- lockctl run a -- echo hi")
    assert said.endswith("enabled\nhi\n")
    host.run("""cd /root; lockctl init 127.0.0.1 127.0.0.2 127.0.0.3
                sh holdfast-cell/127.0.0.1/install.sh
                for n in 2 3; do
                  systemd-run --unit node$n holdfastd --data-dir /srv/$n \\
                    --config /root/holdfast-cell/127.0.0.$n/holdfastd.toml
                done
                mkdir -p .config/holdfast; cp holdfast-cell/admin/* .config/holdfast""")
    host.wait_until(f"{LOCKCTL} acl set admin '' admin")
    first = running_folder(host)
    host.run(f"""{LOCKCTL} acl enable
                 systemctl enable --now holdfast-backup.timer
                 systemctl start holdfast-backup.service
                 lockctl snapshot inspect /var/lib/holdfast-backup/cell-???.hf
                 test -s /usr/share/holdfast/prometheus/holdfast.rules.yml
                 test -s /usr/share/doc/holdfast/manual/troubles.md
                 test -s /usr/share/man/man8/holdfastd.8
                 systemd-run --unit job env {LOCKCTL} run kept --ttl 30s -- sleep 3600""")
    host.wait_until(f"{LOCKCTL} held kept")
    token = json.loads(host.run(f"{LOCKCTL} -o json show kept"))["holders"][0]["token"]

    host.run(f"""mkdir /later /work; cd /work; tar -xf /root/{archive.name}
                 echo later | tee -a */BUNDLED; tar -czf /later/{archive.name} *
                 cd /later\n{UPGRADE}""")
    assert running_folder(host) not in (first, "")
    host.run(f"sh {first}/setup.sh node")
    assert running_folder(host) == first
    host.run(f"{LOCKCTL} verify kept {token}; systemctl is-active job holdfast-backup.timer")
    assert "this host is a node" in host.attempt(f"sh {first}/setup.sh client").stdout

    (removal,) = blocks_of("docs/install.md", "bash")
    host.run(f"systemctl stop job node2 node3\n{removal}test -s /var/lib/holdfast/log.db")
    assert host.run("find /usr /opt /etc/systemd -name '*holdfast*' -o -name '*lockctl*'") == ""


def test_a_client_gets_no_daemon_and_another_installation_is_left_alone(host):
    host.run("echo other >/usr/bin/holdfastd")
    refused = host.attempt(f"cd /root\n{ON_HOST}")
    assert refused.returncode == 1 and "is of another installation" in refused.stdout
    host.run(f"""test ! -e /opt/holdfast; rm /usr/bin/holdfastd; cd /root
                 (cd holdfast-*/; bin/lockctl init lock1)\n{ON_CLIENT}
                 runuser -u nobody -- lockctl --version""")
    assert host.run("find /opt -name '*.key'") == ""
    for command in "command -v holdfastd", "systemctl cat holdfastd", "id holdfast":
        assert host.attempt(command).returncode != 0
