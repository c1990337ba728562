"""The sdist and the wheel, made by pip without a network and used in a virtual environment."""

import os
import shlex
import shutil
import tarfile

import pytest

from cell import ROOT, own_address
from tools import LOCAL_CELL, PYTHON, attempt, introspect, run, build_under_test, version

PIP = (PYTHON, "-B", "-m", "pip", "--disable-pip-version-check")
BARE = {"PATH": "/usr/bin:/bin"}
BACKEND = {**os.environ, "PYTHONPATH": str(ROOT / "packaging/wheel")}


@pytest.fixture(name="venv", scope="module")
def fixture_venv(tmp_path_factory):
    # With the compiler and the options of the tested build, and beside it: ccache has every object.
    build = build_under_test()
    beside = build.with_name(build.name + "-wheel")
    options = [f"-D{each['name']}={str(each['value']).lower()}"
               for each in introspect(build, "buildoptions")
               if each["name"] in ("optimization", "debug", "werror")]
    compiler = next(sources["compiler"] for target in introspect(build, "targets")
                    for sources in target["target_sources"] if sources.get("language") == "cpp")
    venv = tmp_path_factory.mktemp("venv")
    run(PYTHON, "-m", "venv", "--without-pip", venv)
    shutil.rmtree(beside, ignore_errors=True)
    run(*PIP, "--python", venv / "bin/python", "install", "--no-index", "--no-compile",
        f"--config-settings=builddir={beside}", f"--config-settings=setup-args={' '.join(options)}",
        ROOT, env={**os.environ, "CXX": shlex.join(compiler)})
    shutil.rmtree(beside)  # nothing may lead back to it
    return venv


def test_a_local_cell_works_with_nothing_but_the_wheel(venv):
    run(venv / "bin/python", "-c", LOCAL_CELL, env=BARE, cwd=venv)
    assert run(venv / "bin/holdfastd", "--version", env=BARE).split()[:2] == [
        "holdfastd", version()]


def test_the_command_of_lockctl_inherits_nothing_from_python(venv, tmp_path):
    script = """holdfastd --config /dev/null --data-dir data --listen "$0" 2>log &
                trap 'kill $!; wait' EXIT
                look='grep SigIgn /proc/self/status; env | grep -c LC_'
                sh -c "$look"
                lockctl --endpoints "$0" --timeout 60s run demo -- sh -c "$look" || true"""
    lines = run("sh", "-c", script, f"{own_address()}:7441", cwd=tmp_path,
                env={"PATH": f"{venv}/bin:/usr/bin:/bin"}).splitlines()
    assert len(lines) == 4 and lines[:2] == lines[2:]


def test_a_missing_library_is_named_by_its_debian_package(venv, tmp_path):
    site = shutil.copytree(next(venv.glob("lib/*/site-packages")), tmp_path / "site")
    needs = site / "holdfast/lib/needs.txt"
    needs.write_text(needs.read_text("utf-8").replace("libuv.so.1", "libuv.so.99"), "utf-8")
    environment = {**BARE, "PYTHONPATH": str(site)}
    # The loader finds all that is needed, though not where the list says.
    run(venv / "bin/lockctl", "--version", env=environment)
    run("patchelf", "--replace-needed", "libuv.so.1", "libuv.so.99",
        *site.glob("holdfast/lib/*.so.*"))
    for command in ([venv / "bin/python", "-c", "import holdfast"], [venv / "bin/lockctl"]):
        done = attempt(*command, env=environment, cwd=tmp_path)
        assert done.returncode != 0
        assert done.stdout.endswith(("apt install libuv1\n", "apt install libuv1t64\n"))


@pytest.mark.parametrize("programs", [[], ["lockctl"]])
def test_only_the_programs_in_the_wheel_get_launchers(tmp_path, programs):
    # What meson-python leaves. A real build with other options would take minutes.
    for folder in "holdfast", "holdfast.dist-info", "h.dist-info", "h.data/scripts":
        (tmp_path / folder).mkdir(parents=True)
    (libraries := tmp_path / ".h.mesonpy.libs").mkdir()
    shutil.copy(build_under_test() / "bindings/cpp/libholdfast.so.1", libraries)
    shutil.copy(ROOT / "bindings/python/holdfast/__init__.py", tmp_path / "holdfast")
    for program in programs:
        shutil.copy("/bin/true", tmp_path / "h.data/scripts" / program)

    def entries(names):
        return "[pytest11]\nholdfast = pytest_holdfast\n\n[console_scripts]\n" + "".join(
            f"{name} = holdfast_wheel:{name}\n" for name in names)

    file = tmp_path / "h.dist-info/entry_points.txt"
    file.write_text(entries(["holdfastd", "lockctl"]), "utf-8")
    run(PYTHON, "-B", "-c", "import holdfast_backend as b; b._repair(b.Path.cwd())", cwd=tmp_path,
        env=BACKEND)
    assert file.read_text("utf-8") == entries(programs)


def test_missing_tools_are_named_by_their_debian_packages(tmp_path):
    done = attempt(PYTHON, "-B", "-c", "import holdfast_backend as b; b.build_wheel('.')",
                   cwd=tmp_path, env={"PATH": str(tmp_path), "PYTHONPATH": BACKEND["PYTHONPATH"]})
    assert done.returncode == 1
    assert done.stdout.endswith("apt install g++ meson ninja-build patchelf pkg-config\n")


@pytest.mark.skipif(not (ROOT / ".git").exists(), reason="Meson makes an sdist only of a clone")
def test_the_sdist_has_the_tree_and_the_backend(tmp_path):
    run(PYTHON, "-B", "-c", f"import holdfast_backend as b; b.build_sdist('{tmp_path}')", cwd=ROOT,
        env=BACKEND)
    with tarfile.open(tmp_path / f"holdfast-{version()}.tar.gz") as sdist:
        names = {name.partition("/")[2] for name in sdist.getnames()}
    assert names >= {"PKG-INFO", "pyproject.toml", "meson.build", "rpc/holdfast.capnp",
                     "packaging/wheel/holdfast_backend.py", "packaging/wheel/holdfast_wheel.py"}
