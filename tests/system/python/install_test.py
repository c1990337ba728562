"""What `meson install` puts where, and that it works from there."""

import os
import re
import shutil
import subprocess
import sys

import pytest

from cell import ROOT, binary

BUILD = binary("bindings/python/holdfast/__init__.py").parents[3]
PYTHON = sys.executable


def run(*command, **env):
    return subprocess.run(command, env={**os.environ, **env}, capture_output=True, text=True,
                          timeout=100, check=True).stdout


@pytest.fixture(name="root", scope="module")
def fixture_root(tmp_path_factory):
    root = tmp_path_factory.mktemp("root")
    run(shutil.which("meson"), "install", "-C", str(BUILD), "--no-rebuild", "--destdir", str(root))
    return root


def installed(root, name):
    (found,) = root.rglob(name)
    return found


def test_the_package_lies_where_python_looks(root):
    package = installed(root, "holdfast/__init__.py").parent
    where = "/" + str(package.parent.relative_to(root))
    assert where in run(PYTHON, "-I", "-c", "import sys; print(*sys.path, sep='\\n')").split()
    source = ROOT / "bindings/python/holdfast"

    def files(folder):
        return {str(path.relative_to(folder)) for path in folder.rglob("*.py*")
                if path.suffix != ".pyc"}

    assert files(package) == files(source) > {"_holdfast.pyi"} and (package / "py.typed").exists()


def test_the_installed_package_works(root):
    package = installed(root, "holdfast/__init__.py").parents[1]
    library = installed(root, "libholdfast.so.1").parent
    program = "import holdfast; print(holdfast.__file__, holdfast.__version__)"
    file, version = run(PYTHON, "-B", "-c", program, PYTHONPATH=str(package),
                        LD_LIBRARY_PATH=str(library)).split()
    assert file == str(package / "holdfast" / "__init__.py") and version


def test_the_extension_finds_the_library_and_shows_only_its_entry(root):
    extension = installed(root, "_holdfast.*.so")
    library = "/" + str(installed(root, "libholdfast.so.1").parent.relative_to(root))
    # conda's compiler adds the folder of its own libraries.
    assert re.search(rf"[\[:]{re.escape(library)}[\]:]", run("readelf", "-d", str(extension)))
    shown = [line.split()[-1] for line in
             run("nm", "-D", "--defined-only", str(extension)).splitlines()]
    assert [name for name in shown if not name.startswith("_Z")] == ["PyInit__holdfast"]
    assert not [name for name in shown if "holdfast6python" in name]
    # In the build tree it finds the build's.
    built = BUILD / "bindings/python/holdfast" / extension.name
    environment = {name: value for name, value in os.environ.items() if name != "LD_LIBRARY_PATH"}
    found = subprocess.run(["ldd", str(built)], env=environment, capture_output=True, text=True,
                           check=True).stdout
    (path,) = re.findall(r"libholdfast\.so\.1 => (.+) \(0x", found)
    assert os.path.samefile(path, BUILD / "bindings/cpp/libholdfast.so.1")


@pytest.mark.skipif(not shutil.which("cmake"), reason="needs cmake")
def test_cmake_finds_the_library_in_a_moved_prefix(root, tmp_path):
    prefix = installed(root, "include/holdfast/holdfast.h").parents[2]
    (tmp_path / "first.cc").write_text(
        "#include <holdfast/holdfast.h>\nint main() { return holdfast::version().empty(); }\n")
    (tmp_path / "CMakeLists.txt").write_text("""cmake_minimum_required(VERSION 3.21)
project(first CXX)
set(CMAKE_CXX_STANDARD 11)
foreach(wanted 99 0.1...0.4)
  find_package(holdfast ${wanted} QUIET)
  if(holdfast_FOUND)
    message(FATAL_ERROR "found as ${wanted}")
  endif()
endforeach()
find_package(holdfast 0.4 REQUIRED)
find_package(holdfast REQUIRED)
add_executable(first first.cc)
target_link_libraries(first PRIVATE holdfast::holdfast)
install(IMPORTED_RUNTIME_ARTIFACTS holdfast::holdfast LIBRARY DESTINATION lib)
""")
    run("cmake", "-G", "Ninja", "-S", tmp_path, "-B", tmp_path, f"-DCMAKE_PREFIX_PATH={prefix}")
    commands = run("ninja", "-v", "-C", tmp_path)
    assert f"{prefix}/include" in commands and str(installed(root, "libholdfast.so")) in commands
    run(tmp_path / "first")
    run("cmake", "--install", tmp_path, "--prefix", tmp_path / "shipped")
    shipped = (tmp_path / "shipped/lib/libholdfast.so.1").resolve(strict=True)
    assert shipped.is_relative_to(tmp_path.resolve())


@pytest.mark.skipif(not shutil.which("cmake"), reason="needs cmake")
@pytest.mark.parametrize("linked", ["prefix", "libdir", "package"])
def test_cmake_keeps_a_symbolic_link_in_the_paths_that_it_covers(root, tmp_path, linked):
    """A program's run path is the library's directory, and must follow /opt/holdfast/current."""
    prefix = installed(root, "include/holdfast/holdfast.h").parents[2]
    package = installed(root, "cmake/holdfast").relative_to(prefix)
    libdir = package.parents[1]
    current = tmp_path / "current"
    part = {"prefix": ".", "libdir": libdir, "package": package}[linked]
    (current / part).parent.mkdir(parents=True, exist_ok=True)
    (current / part).symlink_to(prefix / part)
    (tmp_path / "CMakeLists.txt").write_text("""cmake_minimum_required(VERSION 3.21)
project(first NONE)
find_package(holdfast REQUIRED)
file(GENERATE OUTPUT found CONTENT "$<TARGET_FILE_DIR:holdfast::holdfast>
$<TARGET_PROPERTY:holdfast::holdfast,INTERFACE_INCLUDE_DIRECTORIES>")
""")
    run("cmake", "-G", "Ninja", "-S", tmp_path, "-B", tmp_path,
        f"-Dholdfast_DIR={current / package}")
    assert (tmp_path / "found").read_text().splitlines() == [
        str((prefix if linked == "package" else current) / libdir),
        str((current if linked == "prefix" else prefix) / "include")]
