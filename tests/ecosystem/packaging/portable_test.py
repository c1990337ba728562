"""What ./dev dist makes, where there is no build tree: on the oldest libraries, and in Debian 13.

It needs root, micromamba, the Debian mirror, and HOLDFAST_LONG=1:
./dev test --long portable_test.py
"""

import hashlib
import json
import os
import pathlib
import re
import shlex
import shutil
import tarfile
import zipfile

import pytest

from cell import RESTORE_NOW, ROOT, Cell, wait_for
from pages import blocks_of, shape, steps_of
from roots import APT, Floor, Root, conda_environment
from tools import LOCAL_CELL, PYTHON, SINGLE_NODE, attempt, run, version

DEBIAN = pathlib.Path("/etc/debian_version")
pytestmark = [
    pytest.mark.skipif(not os.environ.get("HOLDFAST_LONG"), reason="only with ./dev test --long"),
    pytest.mark.skipif(not DEBIAN.exists() or not DEBIAN.read_text("ascii").startswith("12."),
                       reason="./dev dist needs Debian 12"),
    pytest.mark.skipif(not shutil.which("micromamba"), reason="needs micromamba"),
    pytest.mark.needs("namespaces", "other users")]

PYTHONS = ["3.11", "3.12", "3.13", "3.14", "3.15"]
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
    run(ROOT / "dev", "dist", "--arch", "arm64", timeout=5000)
    return ROOT / "build/portable"


@pytest.fixture(name="archive", scope="module")
def fixture_archive(dist):
    return dist / f"holdfast-{version()}-linux-{os.uname().machine}.tar.gz"


@pytest.fixture(name="arm_archive", scope="module")
def fixture_arm_archive(dist):
    return dist / f"holdfast-{version()}-linux-aarch64.tar.gz"


def wheel_for(dist, python):
    tag = "cp{0}-cp{0}-manylinux_2_34_{1}".format(python.replace(".", ""), os.uname().machine)
    return dist / f"holdfast-{version()}+bundled-{tag}.whl"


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


def test_the_sums_cover_all_artefacts(dist, archive, arm_archive):
    names = {archive.name, arm_archive.name, f"holdfast-go-{version()}.tar.gz",
             f"holdfast-{version()}-source.tar.gz", f"holdfast-{version()}-sources.jar",
             *(f"holdfast-{version()}.{kind}" for kind in ("cdx.json", "jar", "tgz")),
             *(wheel_for(dist, python).name for python in PYTHONS)}
    assert {file.name for file in dist.iterdir()} == names | {"SHA256SUMS"}
    assert set(run("sha256sum", "--check", "SHA256SUMS", cwd=dist).splitlines()) == {
        f"{name}: OK" for name in names}


def bundled_in(files):
    """The directory of the file BUNDLED, and its versions by name."""
    (name,) = (name for name in files if name.endswith("/BUNDLED"))
    return name.removesuffix("BUNDLED"), dict(re.findall(r"(?m)^(\S+) (\d\S*)$",
                                                         files[name].decode()))


def test_each_artefact_has_its_licences_and_no_path_of_the_tree(dist):
    for artefact in set(dist.glob("holdfast-*")) - set(dist.glob("*.json")):
        files = files_in(artefact)
        assert (ROOT / "LICENSE").read_bytes() in files.values(), artefact
        assert not [name for name, data in files.items() if bytes(ROOT / "build") in data]
        if "linux" not in artefact.name:
            continue
        folder, parts = bundled_in(files)
        # Static libraries, shared ones, and mere headers.
        assert {"openssl", "sqlite3", "capnproto", "libuv1", "fmtlib", "mimalloc", "cli11",
                "tomlplusplus", "xxhash"} <= set(parts)
        assert ("pybind11" in parts) == (artefact.suffix == ".whl")
        assert all(files[f"{folder}licenses/{part}"] for part in parts)


def test_the_sbom_has_what_each_file_bundles(dist):
    sbom = json.loads((dist / f"holdfast-{version()}.cdx.json").read_text("utf-8"))
    libraries = {each["bom-ref"]: (each["name"], each["version"]) for each in sbom["components"]}
    needs = {each["ref"]: each["dependsOn"] for each in sbom["dependencies"]}
    described = {each["name"]: each for each in sbom["metadata"]["component"]["components"]}
    assert len(list(dist.glob("*linux*"))) == 2 + len(PYTHONS)
    for file in dist.glob("*linux*"):
        assert dict(map(libraries.get, needs[file.name])) == bundled_in(files_in(file))[1]
        assert described[file.name]["hashes"][0]["content"] == hashlib.sha256(
            file.read_bytes()).hexdigest()


def test_the_binaries_have_the_newest_openssl(dist):
    offered = re.search(r"Candidate: (\S+)", run("apt-cache", "policy", "libssl-dev"))[1]
    for file in dist.glob("*linux*"):
        files = files_in(file)
        listed = bundled_in(files)[1]["openssl"]
        run("dpkg", "--compare-versions", listed, "ge", offered)
        inside = [set(re.findall(rb"\0(3\.0\.\d+)\0", data)) for name, data in files.items()
                  if re.search(r"/(bin/\w+|libholdfast\S*\.so\S*)$", name)]
        assert inside == [{listed.partition("-")[0].encode()}] * 3


def test_the_sources_jar_has_the_source_of_each_class(dist):
    classes = files_in(dist / f"holdfast-{version()}.jar")
    sources = files_in(dist / f"holdfast-{version()}-sources.jar")
    needed = {re.sub(r"[$.].*", ".java", name) for name in classes if name.endswith(".class")}
    # With the module's descriptor, the sources jar wouldn't work on a program's -sourcepath.
    assert needed - set(sources) == {"module-info.java"} != needed


def test_the_source_tarball_builds_the_same_files_without_git(dist, tmp_path):
    """The copy shares ccache with this tree, unless CCACHE_DISABLE=1 is set."""
    copy = tmp_path / f"holdfast-{version()}-source"
    (tmp_path / "git").symlink_to("/bin/false")
    (rebuild,) = blocks_of("docs/internals/release-files.md", "sh")
    commit = attempt(ROOT / "packaging/commit.sh").stdout.strip()
    run("sh", "-ec", f"""umask 077; export TZ=Asia/Tokyo LC_ALL=C PATH="$PWD:$PATH"
        tar -xf "$1" --no-same-permissions; cd {copy.name}
        {rebuild.replace("=COMMIT", f"={commit}")}""", "sh", dist / f"{copy.name}.tar.gz",
        cwd=tmp_path, timeout=5000)
    ours, theirs = ({line for line in (each / "SHA256SUMS").read_text("ascii").splitlines()
                     if not re.search(r"aarch64|\.json", line)}
                    for each in (dist, copy / "build/portable"))
    assert ours == theirs
    shutil.rmtree(copy)


def test_lockctl_works_as_a_single_file(floor, archive):
    (program,) = (data for name, data in files_in(archive).items() if name.endswith("/bin/lockctl"))
    (floor.path / "copied").write_bytes(program)
    assert version() in floor.run("chmod +x /copied; /copied --version")
    assert "PATH)" not in run("readelf", "--dynamic", floor.path / "copied")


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
    names = [pathlib.Path(name).name for name in files_in(archive) if "/lib/holdfast/" in name]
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
    prefix = conda_environment(f"numpy-{python}", f"python={python}", "numpy")
    inside = floor.path / prefix.relative_to("/")
    inside.parent.mkdir(parents=True, exist_ok=True)
    run("cp", "-a", prefix, inside)
    run("chmod", "a+x", floor.path / prefix.parts[1])  # it may be /root
    loaded = check_wheel(floor, prefix / "bin/python", wheel_for(dist, python), "numpy")
    # An extension that is imported later may need conda's libstdc++, which is newer.
    assert f"{prefix}/lib/libstdc++" in loaded


def test_a_wheel_works_with_the_python_of_debian_13(debian13, dist):
    debian13.run(f"""OPENSSL_CONF=/dev/null {APT} install python3-venv python3-greenlet
                     echo {shlex.quote(FOREIGN_OPENSSL)} >/usr/lib/ssl/openssl.cnf""")
    check_wheel(debian13, PYTHON, wheel_for(dist, "3.13"), "greenlet")


def test_importing_a_wheel_leaves_the_openssl_of_the_application_alone(dist, tmp_path):
    shutil.unpack_archive(wheel_for(dist, "3.11"), tmp_path, "zip")
    (tmp_path / "policy.cnf").write_text("""openssl_conf = init\n[init]\nssl_conf = ssl
        [ssl]\nsystem_default = policy\n[policy]\nCiphersuites = TLS_AES_256_GCM_SHA384\n""")
    program = """import holdfast, ssl; print(*(each["name"] for each in
        ssl.create_default_context().get_ciphers() if each["protocol"] == "TLSv1.3"))"""
    # The preload stands for a server that is linked with OpenSSL, such as uWSGI.
    assert run(PYTHON, "-c", program, cwd=tmp_path, env={
        "OPENSSL_CONF": "policy.cnf", "LD_PRELOAD": "libssl.so.3"}) == "TLS_AES_256_GCM_SHA384\n"


# -- The READMEs' examples, on a system that has the release files and no checkout ----------------

OTHER_COPIES = "libssl.so.3 libcapnp-rpc-1.1.0.so libuv.so.1 libfmt.so.10 libtomlplusplus.so.3"
UNPACK = "cp /release/* .; tar -xzf holdfast-*-x86_64.tar.gz; PATH=$(echo $PWD/*/bin):$PATH\n"
ONE_NODE = """holdfastd --data-dir data --listen 127.0.0.1:7420 2>log & node=$!
              trap 'kill $node; wait' EXIT
              export HOLDFAST_ENDPOINTS=127.0.0.1:7420
              lockctl --timeout 60s ls >/dev/null\n"""


@pytest.fixture(name="workstation", scope="module")
def fixture_workstation(dist, tmp_path_factory):
    root = Root(tmp_path_factory.mktemp("workstation"), "trixie")
    packages = """cmake g++ golang-go make meson pkgconf python3-venv
                  libcapnp-1.1.0 libfmt10 libtomlplusplus3t64 libuv1t64""".replace("\n", "")
    root.download(packages)
    with root.without_init():
        root.run(f"{APT} install {packages}")
    root.put(dist.iterdir(), "release")
    yield from furnished(root)


def saved(name, text):
    return f"printf %s {shlex.quote(text)} >{name}\n"


def manual_block(word):
    text = (ROOT / "docs/install.md").read_text("utf-8")
    (block,) = (each for each in re.findall(r"```sh\n(.*?)```", text, re.DOTALL) if word in each)
    return block


def build_first_cc():
    readme = (ROOT / "README.md").read_text("utf-8")
    return (saved("first.cc", *blocks_of("README.md", "cpp")) + manual_block("PKG_CONFIG_PATH")
            + re.search(r"`(g\+\+ [^`]*)`", readme)[1] + "\n")


def test_the_readmes_lockctl_session_runs(workstation):
    steps = steps_of("README.md")
    # In a shell of its own, whose `wait` doesn't wait for the daemon.
    said = as_ada(workstation, UNPACK + ONE_NODE + saved("session", "".join(
        command for command, _ in steps)) + "bash -e session")
    assert shape(said) == shape("".join(output for _, output in steps))


def test_the_readmes_python_example_runs_and_a_frozen_requirement_has_the_label(workstation):
    install = next(command for command, _ in steps_of("docs/install.md") if "--no-index" in command)
    said = as_ada(workstation, UNPACK + ONE_NODE + saved("first.py", *blocks_of(
        "README.md", "python")) + f"""
        export OPENSSL_CONF=/dev/null    # for Python's own
        python3 -m venv venv
        {install.replace("build/portable", "/release")}
        . venv/bin/activate
        pip install --quiet --no-index holdfast=={version()} holdfast=={version()}+bundled
        pip freeze; python -c 'import holdfast; print(holdfast.__version__)'; python first.py""")
    assert re.search(rf"\nholdfast=={version()}\+bundled\n{version()}\ntoken \d+\n$", said), said


def test_the_readmes_go_example_runs(workstation):
    said = as_ada(workstation, UNPACK + ONE_NODE + "mkdir app; cd app; cp ../*.tar.gz .\n"
                  + saved("main.go", blocks_of("bindings/go/README.md", "go")[0])
                  + f"go mod init app\n{manual_block('go mod edit')}CGO_ENABLED=0 go run .")
    assert re.search(r"\ntoken \d+\n$", said), said


def test_the_readmes_cpp_example_runs_also_beside_other_copies_of_the_libraries(workstation):
    said = as_ada(workstation, UNPACK + SECURE_CELL + build_first_cc() + f"""./a.out
        LD_PRELOAD='{OTHER_COPIES}' LD_BIND_NOW=1 LD_DEBUG=bindings LD_DEBUG_OUTPUT=bound ./a.out
        grep -h libholdfast bound.* | c++filt""")
    assert re.search(r"(token \d+\n){2}", said), said[:2000]
    bindings = re.findall(r"binding file (\S+) .* to (\S+) .* symbol `(.*)'", said)
    assert len(bindings) > 100
    ours = {"a.out", "libholdfast.so.1", "libc.so.6", "libstdc++.so.6", "libgcc_s.so.1",
            "libm.so.6", "ld-linux-x86-64.so.2"}
    # All C++ libraries share the standard library's templates.
    assert not [(*files, symbol) for *files, symbol in bindings
                if not set(map(os.path.basename, files)) <= ours
                and ("std::" not in symbol or re.search(r"(capnp|fmt|kj|toml)::", symbol))]


def test_cmake_ships_the_library_from_a_moved_archive(workstation):
    project = f"""cmake_minimum_required(VERSION 3.21)\nproject(first CXX)
        add_executable(first first.cc)\n{blocks_of("docs/cpp.md", "cmake")[0]}
        {blocks_of("docs/install.md", "cmake")[0]}"""
    said = as_ada(workstation, UNPACK + ONE_NODE + saved("CMakeLists.txt", project)
                  + saved("first.cc", *blocks_of("README.md", "cpp")) + """
        mv holdfast-*-x86_64 'any where'
        eval "set -- $(PKG_CONFIG_PATH="$PWD/any where/lib/pkgconfig" pkg-config --cflags holdfast)"
        test -f "${1#-I}/holdfast/holdfast.h"
        cmake -B build -DCMAKE_PREFIX_PATH="$PWD/any where"; cmake --build build
        cmake --install build --prefix shipped
        rm -r 'any where' build; shipped/bin/first""")
    assert re.search(r"\ntoken \d+\n$", said), said


@pytest.mark.parametrize("build", [
    "mkdir out; g++ -o out/first first.cc $(pkg-config --cflags --libs holdfast)",
    "cmake -B out; cmake --build out", "meson setup out; meson compile -C out"],
    ids=["pkg-config", "CMake", "Meson"])
def test_a_program_follows_the_link_to_the_current_version(workstation, build):
    project = saved("first.cc", """#include <holdfast/holdfast.h>
        int main() { return holdfast::version().empty(); }""")
    project += saved("CMakeLists.txt", f"""cmake_minimum_required(VERSION 3.21)\nproject(first CXX)
        add_executable(first first.cc)\n{blocks_of("docs/cpp.md", "cmake")[0]}""")
    project += saved("meson.build", """project('first', 'cpp')
        executable('first', 'first.cc', dependencies: dependency('holdfast'))""")
    said = as_ada(workstation, UNPACK + f"""mv holdfast-*-x86_64 old; ln -s old current
        export PKG_CONFIG_PATH=$PWD/current/lib/pkgconfig CMAKE_PREFIX_PATH=$PWD/current
        export OPENSSL_CONF=/dev/null    # for Meson's Python
        mkdir app; cd app\n{project}{build}
        cp -R ../old ../new; ln -sfn new ../current
        realpath $(ldd out/first | grep -o '/.*libholdfast[^ ]*')
        rm -r ../old; out/first""")
    assert "/new/lib/libholdfast" in said.splitlines()[-1], said


def test_the_readme_of_the_archive_is_right(workstation, archive):
    (readme,) = (data.decode() for name, data in files_in(archive).items()
                 if name.partition("/")[2] == "README.md")
    links = " ".join(re.findall(r"\]\((.*?)\)", readme))
    script = "".join(re.findall(r"```sh\n(.*?)```", readme, re.DOTALL))
    said = as_ada(workstation, f"tar -xf /release/{archive.name}; cd *; ls {links} >/dev/null\n"
                  f"trap 'kill $!; wait' EXIT\n{script}test -x a.out")
    assert "hi" in said.splitlines() and f"# Holdfast {version()}\n" in readme


# -- arm64, under emulation ------------------------------------------------------------------------

def programs_of(archive, directory, emulator=""):
    """Returns a directory with scripts that start the archive's programs."""
    directory.mkdir()
    run("tar", "-C", directory, "--strip-components=1", "-xf", archive)
    for name in "holdfastd", "lockctl":
        (directory / name).write_text(f'#!/bin/sh\nexec {emulator} "{directory}/bin/{name}" "$@"\n')
        (directory / name).chmod(0o755)
    return directory


def test_arm64_and_x86_nodes_share_a_cell_their_data_and_backups(archive, arm_archive, tmp_path):
    x86 = programs_of(archive, tmp_path / "x86")
    arm = programs_of(arm_archive, tmp_path / "arm", "qemu-aarch64 -L /usr/aarch64-linux-gnu")
    assert "AArch64" in run("readelf", "--file-header", arm / "lib/libholdfast.so")

    def lockctl(programs, *words):
        return run(programs / "lockctl", "--timeout", "60s", *words, cwd=tmp_path, env=cell.env)

    def start(*programs):
        for node, its in zip(cell.nodes.values(), programs):
            node.program = its / "holdfastd"
        cell.start()

    with Cell(nodes=3, start=False) as cell:
        hosts = {node.address.partition(":")[0] for node in cell.nodes.values()}
        lockctl(arm, "cert", "ca")
        for prefix, whom in ("HOLDFASTD", ["node", *hosts]), ("HOLDFAST", ["client", "ada"]):
            made = json.loads(lockctl(arm, "-o", "json", "cert", *whom, "--out", tmp_path))
            cell.env |= {f"{prefix}_CACERT": str(tmp_path / "ca.crt"),
                         f"{prefix}_CERT": made["file"], f"{prefix}_KEY": made["keyFile"]}
        cell.env |= {"HOLDFASTD_TLS": "required", "HOLDFAST_ENDPOINTS": cell.endpoints}
        start(arm, arm, x86)
        lockctl(arm, "key", "put", "kept", "größe")
        tokens = []
        for stopped in 3, 1:  # the quorum is two arm64 nodes, and then one of each
            lockctl(x86, "key", "put", f"before/{stopped}", "x")
            assert cell.stop(stopped, timeout=60) == 0
            tokens.append(int(lockctl(x86, "run", "job", "--", "sh", "-c", "echo $HOLDFAST_TOKEN")))
            cell.start(stopped)
        assert tokens[0] < tokens[1]
        wait_for(lambda: attempt(x86 / "lockctl", "check", env=cell.env).returncode == 0,
                 "equal digests", timeout=120, interval=1)

        for i in cell.nodes:
            cell.stop(i, timeout=60)
        start(x86, x86, arm)  # each opens the other's data directory
        assert lockctl(arm, "key", "get", "kept") == "größe\n"

        for saver, node, restorer in (arm, 3, x86), (x86, 1, arm):
            cell.env["HOLDFAST_ENDPOINTS"] = cell.nodes[node].address
            lockctl(saver, "snapshot", "save", f"{node}.hf")
            with Cell(nodes=1, start=False) as restored:
                only = restored.nodes[1]
                lockctl(restorer, *RESTORE_NOW, f"{node}.hf", "--data-dir", only.data_dir,
                        "--cluster", restored.founders)
                only.program = restorer / "holdfastd"
                restored.start()
                assert run(x86 / "lockctl", "--endpoints", restored.endpoints, "--timeout", "60s",
                           "key", "get", "kept") == "größe\n"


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
                    "systemctl is-enabled holdfastd; ls -A /var/lib/holdfast")
    assert "lockctl init" in said and said.endswith("enabled\n")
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


def test_setup_refuses_to_be_shadowed_and_fails_if_the_daemon_does(host):
    unit = "/etc/systemd/system/holdfastd.service"
    starts = "printf '[Service]\\nExecStart=\\nExecStart={}\\n' >{}".format
    for named, make in (("/usr/local/bin/holdfastd", "cp /bin/true /usr/local/bin/holdfastd"),
                        ("/srv/lockctl", "cp /bin/true /srv/lockctl; PATH=/srv:$PATH"),
                        (unit, starts("/srv/holdfastd --id 1", unit))):
        refused = host.attempt(f"cd /root; {make}\n{ON_HOST}")
        assert refused.returncode == 1 and named in refused.stdout, refused.stdout
        host.run(f"test ! -e /opt/holdfast; rm {named}")

    # None of these is another installation.
    host.run(f"""ln -s /usr/bin/lockctl /usr/local/bin; cp /bin/true /srv/holdfastd
                 mkdir {unit}.d /etc/holdfast; {starts("/usr/bin/holdfastd", f"{unit}.d/own.conf")}
                 echo 'lissten = 1' >/etc/holdfast/holdfastd.toml""")
    again = f"cd /root; PATH=$(echo $PWD/*/bin):$PATH:/srv\n{ON_HOST}"
    failed = host.attempt(again)
    assert failed.returncode == 1 and "holdfastd failed to start" in failed.stdout, failed.stdout
    host.run(f"""rm /etc/holdfast/holdfastd.toml\n{again}{SINGLE_NODE}lockctl run a -- true
                 cd /opt/holdfast/current; ls -L include/holdfast/holdfast.h lib/libholdfast.so""")
