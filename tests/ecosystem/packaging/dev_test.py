"""./dev on other people's machines: little memory, a dead apt source, no sudo, no apt, no Linux."""

import fcntl
import os
import pathlib
import re
import shutil
import subprocess

import pytest

from cell import ROOT, binary
from tools import PYTHON, attempt, build_under_test, packages_of, run

GIB = 1 << 30


def write(root, files):
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(f"{text}\n", encoding="utf-8")


# -- memory and processors -------------------------------------------------------------------------


def version2(folder, limit, used=0, cached=0, high="max"):
    return {f"sys/fs/cgroup{folder}/memory.{name}": text for name, text in {
        "max": limit, "high": high, "current": used,
        "stat": f"anon 1\nactive_file {cached // 2}\ninactive_file {cached // 2}"}.items()}


def version1(folder, limit, used=0, cached=0):
    return {f"sys/fs/cgroup/memory{folder}/memory.{name}": text for name, text in {
        "limit_in_bytes": limit, "usage_in_bytes": used,
        "stat": f"active_file {cached}\ntotal_active_file {cached}"}.items()}


@pytest.mark.parametrize("free_gib, cgroup, files, jobs", [
    (64, "0::/", {}, 10),
    (5, "0::/", {}, 3),
    (1, "0::/", {}, 1),
    (64, "0::/", version2("", 2 * GIB), 1),
    (64, "0::/", version2("", "max", high=4 * GIB), 2),
    (64, "0::/", version2("", 8 * GIB, used=9 * GIB), 1),
    (64, "0::/", version2("", 8 * GIB, used=7 * GIB, cached=4 * GIB), 3),
    (64, "0::/a b/c", version2("/a b", 4 * GIB) | version2("/a b/c", "max"), 2),
    (64, "5:cpu:/x\n4:memory:/docker/unseen\n0::/", version1("", 2 * GIB), 1),
    (64, "4:memory:/a", version1("/a", 8 * GIB, used=7 * GIB, cached=4 * GIB), 3),
    (64, "4:memory:/", version1("", 9223372036854771712), 10)])
def test_jobs_fit_into_the_free_memory(tmp_path, free_gib, cgroup, files, jobs):
    write(tmp_path, {"proc/meminfo": f"MemTotal: 99999999 kB\nMemAvailable: {free_gib << 20} kB",
                     "proc/self/cgroup": cgroup, **files})
    eight_processors = {**os.environ, "OMP_NUM_THREADS": "8"}  # nproc obeys it
    assert run(ROOT / "packaging/jobs.sh", "", tmp_path, env=eight_processors) == f"{jobs}\n"


@pytest.mark.parametrize("cgroup, files, cpus", [
    ("0::/", {"cpu.max": "max 100000"}, 8),
    ("0::/", {"cpu.max": "200000 100000"}, 2),
    ("0::/", {"cpu.max": "50000 100000"}, 1),
    ("0::/", {"cpu.max": "6400000 100000"}, 8),
    ("0::/a b/c", {"a b/cpu.max": "250000 100000", "a b/c/cpu.max": "max 100000"}, 3),
    ("3:cpu,cpuacct:/unseen", {"cpu/cpu.cfs_quota_us": 20000, "cpu/cpu.cfs_period_us": 10000}, 2),
    ("3:cpu:/", {"cpu/cpu.cfs_quota_us": -1, "cpu/cpu.cfs_period_us": 10000}, 8)])
def test_jobs_fit_into_the_quota_of_cpu_time(tmp_path, cgroup, files, cpus):
    write(tmp_path, {"proc/self/cgroup": cgroup})
    write(tmp_path / "sys/fs/cgroup", files)
    for options, jobs in ([], cpus + 2), (["--per-cpu", "3"], 3 * cpus):
        assert run(ROOT / "packaging/jobs.sh", *options, "", tmp_path,
                   env={**os.environ, "OMP_NUM_THREADS": "8"}) == f"{jobs}\n"


# -- a copy of ./dev, with stand-ins for what would change the machine -----------------------------

# A source is dead, so the update fails. Only `install` makes a package known to dpkg-query.
STAND_INS = {
    "apt-get": """echo "apt-get $*" >>"$HOME/calls"
                  case " $* " in
                    *" update "*) echo "E: The repository has no Release file."; exit 100 ;;
                    *" install "*) test ! -e "$HOME/broken" &&
                                   printf 'installed %s, ,\\n' "$@" >>"$HOME/present" ;;
                    *" download "*) touch "$3_1_all.deb" ;;
                  esac""",
    "dpkg-query": 'test ! -e "$HOME/present" || grep . "$HOME/present"',
    "dpkg-deb": """echo "dpkg-deb $*" >>"$HOME/calls"
                   test $1 != --field || echo 'adduser, libneeded1 (>= 2) | libother1' """,
    "meson": 'echo "meson $*" >>"$HOME/calls"',
    "ninja": 'echo "ninja $*" >>"$HOME/calls"',
    "sudo": 'exec "$@"'}
TOOLS = "awk bash cat dirname env grep ln mkdir mktemp readlink rm sh sha256sum tail tee touch"
WAYS_WITHOUT_APT = "micromamba", " mamba or conda", "docker run"


@pytest.fixture(name="home")
def fixture_home(tmp_path):
    home = tmp_path / "a clone"
    write(home, {**{f"bin/{name}": f"#!/bin/sh\n{text}" for name, text in STAND_INS.items()},
                 "packaging/jobs.sh": "#!/bin/sh\necho 7",
                 "tests/bench/run": '#!/bin/sh\necho "PATH=$PATH"'})
    for script in home.rglob("*"):
        script.chmod(0o755)
    for tool in TOOLS.split():
        (home / "bin" / tool).symlink_to(shutil.which(tool))
    for name in "dev", "packaging/debian-packages.txt", "packaging/environment.yml":
        shutil.copy(ROOT / name, home / name)
    shutil.copytree(ROOT / "packaging/dev", home / "packaging/dev")
    return home


def as_a_user(home, *command, **variables):
    """Bash takes EUID from the environment."""
    return attempt(*command, env={"PATH": str(home / "bin"), "HOME": str(home), "EUID": "1000",
                                  **variables})


def calls(home):
    return (home / "calls").read_text(encoding="utf-8")


def test_a_dead_apt_source_does_not_end_the_build(home):
    done = as_a_user(home, home / "dev", "bench")
    assert done.returncode == 0 and "no Release file" in done.stdout, done.stdout
    assert " -j 7 " in calls(home).partition("ninja")[2]


@pytest.mark.parametrize("obstacle", ["no sudo", "sudo refuses", "apt-get fails"])
def test_the_advice_installs_all_that_is_missing(home, obstacle):
    if obstacle == "no sudo":
        (home / "bin/sudo").unlink()
    else:
        write(home, {"bin/sudo": "#!/bin/sh\nexit 1"} if "sudo" in obstacle else {"broken": ""})
    done = as_a_user(home, home / "dev", "up")
    advice = done.stdout.splitlines()[-1]
    assert done.returncode == 1 and set(advice.split()) >= packages_of("build", "run")
    assert all(way in done.stdout for way in WAYS_WITHOUT_APT), done.stdout
    (home / "broken").unlink(missing_ok=True)
    assert as_a_user(home, "sh", "-c", advice).returncode == 0
    assert as_a_user(home, home / "dev", "bench").returncode == 0


def stand_in(home, name, script):
    write(home, {f"bin/{name}": f"#!/bin/sh\n{script}"})
    (home / "bin" / name).chmod(0o755)


# Its environment has a Meson and a Ninja that tell which they are.
MICROMAMBA = """echo "${0##*/} $*" >>"$HOME/calls"
                mkdir -p "$4/bin"
                for tool in meson ninja; do
                  printf '#!/bin/sh\\necho "conda-%s $*" >>"$HOME/calls"' $tool >"$4/bin/$tool"
                  /bin/chmod +x "$4/bin/$tool"
                done"""
TOO_OLD = {"meson": "echo ERROR: Libraries or tools are missing; exit 1"}


@pytest.mark.parametrize("system, is_enough", [
    ({}, True),
    ({"apt-get": None}, True),
    ({"apt-get": None, "meson": None}, False),
    ({"apt-get": None, **TOO_OLD}, False),
    ({"getconf": "echo glibc 2.35", "meson": None}, False),
    ({"sudo": None}, False),
    (TOO_OLD, False)])
def test_conda_forge_serves_only_where_the_system_does_not(home, system, is_enough):
    for name, script in (system | {"micromamba": MICROMAMBA}).items():
        if script:
            stand_in(home, name, script)
        else:
            (home / "bin" / name).unlink()
    for _ in range(2):
        done = as_a_user(home, home / "dev", "sim")
    assert calls(home).count("micromamba create") == (0 if is_enough else 1), done.stdout
    assert calls(home).splitlines()[-1].startswith("ninja" if is_enough else "conda-ninja")
    assert "getconf" not in system or "apt-get" not in calls(home)


def test_a_mistake_in_the_build_files_does_not_lead_to_conda_forge(home):
    stand_in(home, "micromamba", MICROMAMBA)
    stand_in(home, "meson", "echo ERROR: Unknown variable; exit 1")
    assert as_a_user(home, home / "dev", "up").returncode == 1 and "micromamba" not in calls(home)


@pytest.mark.parametrize("glibc, advice", [("2.34", "Put micromamba on the PATH"),
                                           ("2.31", "needs x86-64 and glibc 2.34")])
def test_a_system_without_the_libraries_is_told_what_it_needs(home, glibc, advice):
    (home / "bin/meson").unlink()
    stand_in(home, "getconf", f"echo glibc {glibc}")
    done = as_a_user(home, home / "dev", "up")
    assert done.returncode == 1 and advice in done.stdout
    assert "docker run" in done.stdout and "docs/install.md" in done.stdout


@pytest.mark.parametrize("flag", ["--peers", "--distance"])
def test_the_benchmark_unpacks_etcd(home, flag):
    done = as_a_user(home, home / "dev", "bench", flag)
    assert not [line for line in calls(home).splitlines()
                if " install " in line and "etcd-server" in line.split()]
    assert done.returncode == 0 and f":{home}/build/tools/usr/bin" in done.stdout, done.stdout
    assert f"dpkg-deb --extract {home}/build/tools/etcd-server_1_all.deb" in calls(home)
    assert "--no-install-recommends libneeded1\n" in calls(home)


def test_the_wheel_is_built_with_as_many_jobs(home):
    shutil.copytree(ROOT / "packaging/wheel", home / "packaging/wheel")
    write(home / "packaging/wheel", {"mesonpy.py": "def build_wheel(_, it): raise SystemExit(it)"})
    for tool in "patchelf", "pkg-config", "c++":
        (home / "bin" / tool).symlink_to(shutil.which("true"))
    done = subprocess.run(
        [PYTHON, "-B", "-c", "import holdfast_backend as b; b.build_wheel('.', "
                             "{'compile-args': '-v -j2'})"],
        cwd=home / "packaging/wheel", env={"PATH": str(home / "bin")}, capture_output=True,
        text=True, check=False)
    assert done.stderr == "{'compile-args': ['-j7', '-v', '-j2']}\n"


def test_no_package_is_removed_and_one_that_provides_another_will_do(home):
    write(home, {"present": "installed busybox-static, busybox (= 1), other,\n"
                            "installed tini-doc, ,\nconfig-files lintian, ,", "broken": ""})
    as_a_user(home, home / "dev", "image")
    install = calls(home).splitlines()[-1].split()
    assert {"--no-remove", "tini", "lintian"} <= set(install) and "busybox" not in install


@pytest.mark.parametrize("needs", ["system", "tests/ecosystem/python/patroni_test.py"])
def test_patroni_is_only_unpacked_and_only_for_its_test(home, needs):
    write(home, {"tests/run.py": f"print({needs!r})"})
    done = as_a_user(home, home / "dev", "test")
    assert done.returncode == 0, done.stdout
    assert "patroni," not in (home / "present").read_text(encoding="utf-8")
    assert (home / "build/tools/patroni.unpacked").exists() == ("ecosystem" in needs)


@pytest.mark.parametrize("names, needs_more", [
    ([], False), (["sim"], False), (["fork_test.py"], True), (["torture"], True)])
def test_only_the_packages_of_the_selected_tests_are_installed(home, names, needs_more):
    needs = run(PYTHON, "-B", "-c", f"""if True:
        import named, pathlib, run
        run.tests_in = lambda _: named.read_tests(pathlib.Path({str(build_under_test())!r}))
        run.main(run.parse({["--needs", *names]}))""", cwd=ROOT / "tests")
    write(home, {"tests/run.py": f"print({needs!r})"})
    assert as_a_user(home, home / "dev", "test", *names).returncode == 0
    installed, more = set(calls(home).split()), packages_of("test-rest")
    assert installed >= packages_of("test") and installed & more == (more if needs_more else set())


def test_a_tree_is_for_debians_python_also_if_it_was_configured_for_another(home):
    write(home, {"build/release/build.ninja": ""})
    for _ in range(2):
        as_a_user(home, home / "dev", "bench")
    (setup,) = [line.split() for line in calls(home).splitlines() if line.startswith("meson ")]
    assert {"--reconfigure", f"-Dpython_interpreter={PYTHON}"} <= set(setup)


@pytest.mark.skipif(not shutil.which("ccache"), reason="needs ccache")
def test_a_clone_gets_no_dependencies_of_a_clone_with_a_space_in_its_path(tmp_path):
    for root in tmp_path / "first clone", tmp_path / "second":
        root.mkdir()
        (root / "part.cc").write_text("int part;\n")
        (root / "unity.cc").write_text(f"#include <{root}/part.cc>\n")
        subprocess.run(["bash", "-ec", 'root=$PWD; . "$0"; ccache c++ -MD -c unity.cc',
                        ROOT / "packaging/dev/build.sh"], cwd=root, check=True,
                       env={"PATH": os.environ["PATH"], "CCACHE_DIR": tmp_path / "cache"})
    assert "first" not in (tmp_path / "second/unity.d").read_text()


# -- conda-forge, and users without root -----------------------------------------------------------


@pytest.mark.parametrize("on_path, variable, chosen", [
    (["micromamba", "mamba", "conda"], "", "micromamba"),
    (["mamba", "conda"], "CONDA_EXE", "mamba"),
    (["conda"], "", "conda"),
    (["conda"], "MAMBA_EXE", "elsewhere"),
    ([], "CONDA_EXE", "elsewhere")])
def test_any_of_the_three_programs_creates_the_environment(
        home: pathlib.Path, on_path: list[str], variable: str, chosen: str) -> None:
    (home / "bin/sudo").unlink()
    for name in *on_path, "elsewhere":
        stand_in(home, name, MICROMAMBA)
    variables = {"MAMBA_EXE": "/uninstalled/micromamba", variable or "X": f"{home}/bin/elsewhere"}
    as_a_user(home, home / "dev", "sim", **variables)
    created, *_, built = calls(home).splitlines()
    assert created.startswith(f"{chosen} create --yes --prefix ") and "conda-ninja" in built
    listed = (ROOT / "packaging/environment.yml").read_text("utf-8").partition("dependencies:")[2]
    assert (created.partition(" --override-channels --channel conda-forge ")[2].split()
            == re.findall(r"^ *- ([^#\n]*[^#\s])", listed, re.MULTILINE))


def test_an_environment_that_failed_halfway_is_created_again(home: pathlib.Path) -> None:
    (home / "bin/sudo").unlink()
    stand_in(home, "conda", f"{MICROMAMBA}; echo CondaHTTPError; exit 1")
    done = as_a_user(home, home / "dev", "sim")
    assert "CondaHTTPError" in done.stdout and "dev: conda failed" in done.stdout
    stand_in(home, "conda", MICROMAMBA)
    as_a_user(home, home / "dev", "sim")
    assert calls(home).count("conda create") == 2 and "conda-ninja" in calls(home)


def lack(home: pathlib.Path, *missing: str) -> None:
    """All other packages are installed, and the tests pass with either Python."""
    present = packages_of("build", "run", "test") - {*missing}
    write(home, {"present": "\n".join(f"installed {package}, ," for package in present),
                 "tests/run.py": "", "calls": ""})
    stand_in(home, "micromamba", f'{MICROMAMBA}; ln -s {PYTHON} "$4/bin/python3"')


@pytest.mark.parametrize("has_sudo", [False, True])
@pytest.mark.parametrize("missing, uses_conda", [(["python3-pytest"], True),
                                                 (["faketime", "iproute2"], False)])
def test_the_tests_run_without_root_if_only_their_packages_are_missing(
        home: pathlib.Path, has_sudo: bool, missing: list[str], uses_conda: bool) -> None:
    lack(home, *missing)
    stand_in(home, "sudo", 'echo sudo >>"$HOME/calls"; exit 1')
    if not has_sudo:
        (home / "bin/sudo").unlink()
    done = as_a_user(home, home / "dev", "test")
    assert done.returncode == 0, done.stdout
    assert ("conda-meson" in calls(home)) == uses_conda
    assert ("continuing without iproute2 faketime" in done.stdout) != uses_conda
    assert calls(home).splitlines().count("sudo") == has_sudo  # each may ask for a password


@pytest.mark.parametrize("missing", ["python3-pytest", "faketime"])
def test_a_failure_of_apt_costs_neither_the_tree_nor_a_test(home: pathlib.Path,
                                                            missing: str) -> None:
    lack(home, missing)
    write(home, {"broken": "", "build/release/build.ninja": ""})
    done = as_a_user(home, home / "dev", "test")
    assert done.returncode == 1 and done.stdout.endswith(f" {missing}\n"), done.stdout
    assert (home / "build/release/build.ninja").exists()


# -- apt's locks -----------------------------------------------------------------------------------


@pytest.mark.skipif(not shutil.which("apt-get"), reason="needs apt-get")
@pytest.mark.parametrize("lock", ["state/lists/lock", "dpkg/lock-frontend", "cache/archives/lock"])
def test_it_waits_for_each_lock_of_the_real_apt(home: pathlib.Path, tmp_path: pathlib.Path,
                                                lock: str) -> None:
    """This apt has directories of its own, a repository with one package, and no dpkg."""
    apt = tmp_path / "apt"
    write(apt, {
        "conf": f'Dir::State "{apt}/state"; Dir::State::status "{apt}/dpkg/status";\n'
                f'Dir::Cache "{apt}/cache"; Dir::Etc "{apt}/etc"; Dir::Log "{apt}/log";\n'
                'Dir::Bin::dpkg "/bin/true";',
        "etc/sources.list": f"deb [trusted=yes] copy:{apt}/repository ./",
        "repository/one.deb": ""})
    write(apt, {"repository/Packages": "Package: one\nVersion: 1\nArchitecture: all\nSize: 1\n"
                "Filename: one.deb\nSHA256: " + run("sha256sum", apt / "repository/one.deb")[:64]})
    for directory in "state/lists/partial", "cache/archives/partial", "dpkg", "log":
        (apt / directory).mkdir(parents=True)
    (apt / "dpkg/status").touch()
    write(home, {"packaging/debian-packages.txt": "[build]\none"})
    stand_in(home, "apt-get", f'APT_CONFIG={apt}/conf exec {shutil.which("apt-get")} "$@"')
    stand_in(home, "sleep", f"exec {shutil.which('sleep')} 0.1")
    held = (apt / lock).open("w")
    fcntl.lockf(held, fcntl.LOCK_EX)
    with held, subprocess.Popen(
            [home / "dev", "bench"], env={"PATH": str(home / "bin"), "HOME": str(home)},
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as dev:
        assert dev.stdout
        assert any("waiting for another process" in line for line in dev.stdout)
        held.close()
        said = dev.stdout.read()
    assert dev.returncode == 0 and "failed" not in said, said


def test_the_wait_for_apt_is_bounded(home: pathlib.Path) -> None:
    stand_in(home, "apt-get", '[ "$LC_ALL" = C ] && echo "E: Could not get lock /a."; exit 100')
    stand_in(home, "sleep", 'echo "$1" >>"$HOME/calls"')
    done = as_a_user(home, home / "dev", "up")
    assert done.returncode == 1 and "lock is still held; giving up" in done.stdout, done.stdout
    assert "for up to 15 min" in done.stdout and sum(map(int, calls(home).split())) // 60 == 15


# -- other operating systems -----------------------------------------------------------------------


@pytest.mark.parametrize("uname, ostype", [("Darwin", "linux"), ("FreeBSD", "freebsd14.1")])
def test_another_system_gets_the_help_and_a_container(home: pathlib.Path, uname: str,
                                                      ostype: str) -> None:
    stand_in(home, "uname", f"echo {uname}")
    shutil.rmtree(home / "packaging/dev")  # macOS's bash need not be able to parse the parts
    for command in "up", "test":
        done = as_a_user(home, home / "dev", command, OSTYPE=ostype)
        assert done.returncode == 1 and "Holdfast needs Linux" in done.stdout, done.stdout
    stand_in(home, "docker", 'echo "$4"')
    advice = re.findall("docker run .*", done.stdout)[0]
    assert as_a_user(home, "sh", "-c", advice).stdout == f"{home}:/holdfast\n"
    done = as_a_user(home, home / "dev", "help", OSTYPE=ostype)
    assert done.returncode == 0 and done.stdout.startswith("usage: ")


# -- the estimate ----------------------------------------------------------------------------------


def estimate(home: pathlib.Path, *arguments: str, cores: int = 2) -> int:
    """The minutes that ./dev predicts before it compiles, or 0."""
    write(home, {"packaging/jobs.sh": f"#!/bin/sh\necho {cores}",
                 "tests/run.py": "import sys\nif '--needs' not in sys.argv: print('compiling')"})
    stand_in(home, "ninja", "echo compiling; exit 1")
    before, found, _ = as_a_user(home, home / "dev", *arguments).stdout.partition("compiling")
    assert found, before
    return sum(map(int, re.findall(r"rough estimate: .* (\d+) minutes", before)))


def test_only_a_first_build_gets_an_estimate(home: pathlib.Path) -> None:
    up, both = estimate(home, "up"), estimate(home, "test")
    assert 0 < estimate(home, "up", cores=64) < up and estimate(home, "up", cores=1) == 2 * up
    write(home, {"build/release/daemon/holdfastd": ""})
    assert estimate(home, "up") == 0 and estimate(home, "test") == both - up > 0
    assert estimate(home, "test", "paxos") == 0
    write(home, {"build/release/tests/unit/rpc/rpc_tests": ""})
    assert estimate(home, "test") == 0


# -- the cell's ports ------------------------------------------------------------------------------


def in_two_clones(home: pathlib.Path, script: str, *tools: str) -> str:
    """Runs the script in namespaces of its own, beside the built clones `first` and `second`."""
    lack(home)
    for tool in "setsid", "sleep", "tr", *tools:
        (home / "bin" / tool).symlink_to(shutil.which(tool) or tool)
    for clone in home / "first", home / "second":
        shutil.copytree(home / "packaging", clone / "packaging")
        shutil.copy(home / "dev", clone)
        for program in "daemon/holdfastd", "bindings/cli/lockctl":
            (clone / "build/release" / program).parent.mkdir(parents=True)
            (clone / "build/release" / program).symlink_to(binary(program).resolve())
    return run("unshare", "--net", "--pid", "--kill-child", "--mount-proc", "bash", "-ec",
               f"ip link set lo up; PATH=$HOME/bin; {script}", cwd=home, timeout=120,
               env={"PATH": os.environ["PATH"], "HOME": str(home)})


@pytest.mark.needs("namespaces", "ss")
@pytest.mark.parametrize("tools", [[], ["ss"]])
def test_a_second_clone_leaves_the_cell_of_the_first_alone(home: pathlib.Path,
                                                           tools: list[str]) -> None:
    said = in_two_clones(home, """first/dev up >/dev/null 2>&1
        second/dev up || echo "status $?"
        for id in 1 2 3; do cat first/build/cell/$id.pid >second/build/cell/$id.pid; done
        second/dev down
        ln -s first link; link/dev up >/dev/null 2>&1; link/dev down""", *tools)
    assert "port 7421 is taken" in said and "status 1" in said and "hello" not in said, said
    assert f"./dev down {f'in {home}/first,' if tools else 'there'}" in said
    assert "no daemon of this tree runs" in said and "stopped 3 daemons" in said


@pytest.mark.needs("namespaces", "ss")
@pytest.mark.parametrize("host, tools, is_taken", [
    ("127.0.0.1", ["ss"], True), ("0.0.0.0", [], True), ("127.0.0.2", [], False)])
def test_a_port_of_another_program_is_reported(home: pathlib.Path, host: str, tools: list[str],
                                               is_taken: bool) -> None:
    write(home, {"listen.py": "import socket, subprocess\n"
                              f"with socket.create_server(({host!r}, 7433)):\n"
                              "    print('status', subprocess.call(['first/dev', 'up']))"})
    said = in_two_clones(home, f"{PYTHON} listen.py", *tools)
    assert f"status {is_taken:d}" in said and ("port 7433 is taken" in said) == is_taken, said
    assert ("(python3)" in said) == bool(tools)


@pytest.mark.needs("namespaces")
@pytest.mark.parametrize("status", [0, 1])
def test_the_first_lock_does_not_wait_for_the_python_package(home, status):
    announcement = re.search("'echo', ('.*')", (ROOT / "bindings/meson.build").read_text())[1]
    stand_in(home, "ninja", f"""echo {announcement}
        until grep -q "I hold" said; do sleep 0.1; done; echo the package; exit {status}""")
    said = in_two_clones(home, "first/dev up >said 2>&1 || echo it failed; cat said")
    assert said.index("I hold demo/hello") < said.index("the package")
    assert ("it failed" in said) == ("Go on with" not in said) == status, said


@pytest.mark.needs("namespaces")
def test_a_failed_build_does_not_start_the_old_programs(home):
    stand_in(home, "ninja", "echo an error; exit 1")
    said = in_two_clones(home, "first/dev up || echo it failed")
    assert said.endswith("an error\nit failed\n"), said


@pytest.mark.needs("namespaces")
def test_a_clone_that_loses_the_race_for_the_ports_fails(home: pathlib.Path) -> None:
    """The first clone starts after the second has checked the ports, and before it looks for a
    leader."""
    write(home, {"late": """#!/bin/sh
        [ $2 = 1 ] || exec sleep 100
        first/dev up >/dev/null 2>&1; echo 'the address is in use'""",
                 "patient": """#!/bin/sh
        while kill -0 $(cat second/build/cell/1.pid); do sleep 0.1; done
        exec first/build/release/bindings/cli/lockctl "$@" """})
    for script in "late", "patient":
        (home / script).chmod(0o755)
    said = in_two_clones(home, """ln -sf "$PWD/late" second/build/release/daemon/holdfastd
        ln -sf "$PWD/patient" second/build/release/bindings/cli/lockctl
        second/dev up || first/dev down""")
    assert "the address is in use" in said and "daemon 1 has ended" in said, said
    assert "hello" not in said and "stopped 3 daemons" in said
