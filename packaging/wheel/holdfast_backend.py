"""The build backend (PEP 517): Debian's meson-python, and a repair of the wheel that it makes.

meson-python 0.12 packs libholdfast under a name that the loader doesn't ask for, and leaves the
programs without a way to it. The repaired wheel has this layout:

    holdfast/                       the package and its extension module
    holdfast/bin/                   lockctl and holdfastd
    holdfast/lib/libholdfast.so.1
    holdfast/lib/needs.txt          the system's libraries that these need, and their packages
    holdfast_wheel.py               checks that list, and starts the programs
"""

import ast
import base64
import contextlib
import hashlib
import importlib.util
import os
import re
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
import warnings
import zipfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Settings = dict[str, Any] | None

DEBIAN_MODULES = "/usr/lib/python3/dist-packages"
# Program -> its Debian package. meson.build names the missing libraries.
TOOLS = {"meson": "meson", "ninja": "ninja-build", "patchelf": "patchelf",
         "pkg-config": "pkg-config"}
CHECK_LIBRARIES = '__import__("holdfast_wheel").require_libraries()\n'


def build_sdist(sdist_directory: str, config_settings: Settings = None) -> str:
    with _meson_python(git="git") as mesonpy:
        return str(mesonpy.build_sdist(os.path.abspath(sdist_directory), _split(config_settings)))


def build_wheel(wheel_directory: str, config_settings: Settings = None,
                metadata_directory: str | None = None) -> str:
    with _meson_python() as mesonpy, tempfile.TemporaryDirectory() as temporary:
        name = str(mesonpy.build_wheel(temporary, _limit_jobs(_split(config_settings))))
        root = Path(temporary, "unpacked")
        shutil.unpack_archive(Path(temporary, name), root, "zip")
        _repair(root)
        pack(root, Path(wheel_directory, name))
    return name


@contextlib.contextmanager
def _meson_python(**more_tools: str) -> Iterator[Any]:
    # pip hides the system's modules, from this process and from Meson's.
    os.environ.pop("PYTHONPATH", None)
    if not importlib.util.find_spec("mesonpy"):
        sys.path.append(DEBIAN_MODULES)
    tools = TOOLS | more_tools | ({} if "CXX" in os.environ else {"c++": "g++"})
    missing = [package for tool, package in tools.items() if not shutil.which(tool)]
    if not importlib.util.find_spec("mesonpy"):
        missing.append("python3-mesonpy")
    if missing:
        sys.exit(f"The build needs more tools. On Debian: apt install {' '.join(sorted(missing))}")
    # meson-python 0.12 doubts where the headers and examples go. The repair removes them.
    warnings.filterwarnings("ignore", "Using heuristics|File could not be mapped")
    try:
        yield importlib.import_module("mesonpy")
    finally:
        Path(".mesonpy-native-file.ini").unlink(missing_ok=True)


def _split(settings: Settings) -> Settings:
    """Debian's pip passes only the last value of a key, so one value may hold several arguments."""
    return {key: shlex.split(value) if key.endswith("-args") and isinstance(value, str) else value
            for key, value in (settings or {}).items()}


def _limit_jobs(settings: Settings) -> Settings:
    """As many compilers as the memory allows. The user's own -j comes later, and so it wins."""
    settings = settings or {}
    jobs = _output("sh", Path(__file__).parents[1] / "jobs.sh").strip()
    return settings | {"compile-args": [f"-j{jobs}", *settings.get("compile-args", ())]}


def _output(*command: str | Path) -> str:
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout


def _repair(root: Path) -> None:
    package = root / "holdfast"
    (data,) = root.glob("*.data")
    (bundled,) = root.glob(".*.mesonpy.libs")
    library = next(bundled.glob("libholdfast.so.*"))
    soname = _output("patchelf", "--print-soname", library).strip()
    (package / "lib").mkdir()
    library = library.rename(package / "lib" / soname)
    (package / "bin").mkdir()
    programs = [file.rename(package / "bin" / file.name) for file in data.glob("scripts/*")]
    # Headers, examples, and metadata for installations without pip.
    for unwanted in (data, bundled, root / "holdfast.dist-info"):
        shutil.rmtree(unwanted)

    binaries = [library, *programs, *package.glob("*.so")]
    for binary in binaries:
        binary.chmod(0o755)
        way = os.path.relpath(library.parent, binary.parent)
        _output("patchelf", "--set-rpath", f"$ORIGIN/{way}", binary)
    (package / "lib/needs.txt").write_text("".join(_needs(binaries, soname)), encoding="utf-8")
    shutil.copy(Path(__file__).with_name("holdfast_wheel.py"), root)
    _drop_launchers_without_program(root)
    _check_libraries_first(package / "__init__.py")


def _drop_launchers_without_program(root: Path) -> None:
    """They would fail, and hide the system's lockctl or holdfastd."""
    (file,) = root.glob("*.dist-info/entry_points.txt")
    text = re.sub(r"(?m)^\S+ *= *holdfast_wheel:(\w+)\n",
                  lambda line: line[0] if (root / "holdfast/bin" / line[1]).exists() else "",
                  file.read_text(encoding="utf-8"))
    file.write_text(text, encoding="utf-8")


def _needs(binaries: list[Path], own: str) -> Iterator[str]:
    """A line `PATH PACKAGE` for each library of the system that they use directly."""
    paths = {}
    for binary in binaries:
        found = dict(re.findall(r"(\S+) => (/\S+)", _output("ldd", binary)))
        for soname in _output("patchelf", "--print-needed", binary).split():
            if soname != own and soname in found:
                paths[soname] = found[soname]
    for soname, path in sorted(paths.items()):
        yield f"{path} {_debian_package(path) or soname}\n"


def _debian_package(path: str) -> str:
    if not shutil.which("dpkg-query"):
        return ""
    # /lib and /usr/lib are one directory, and dpkg knows a file by one of the two names.
    name = path.removeprefix("/usr")
    return subprocess.run(["dpkg-query", "--search", name, "/usr" + name], capture_output=True,
                          text=True, check=False).stdout.partition(":")[0]


def _check_libraries_first(module: Path) -> None:
    """Only a wheel needs this check: apt installs the libraries of a Debian package."""
    text = module.read_text(encoding="utf-8")
    first = next(node for node in ast.parse(text).body[1:]  # [0] is the docstring
                 if getattr(node, "module", "") != "__future__")
    lines = text.splitlines(keepends=True)
    lines.insert(first.lineno - 1, CHECK_LIBRARIES)
    module.write_text("".join(lines), encoding="utf-8")


def pack(root: Path, wheel: Path) -> None:
    (record,) = root.glob("*.dist-info/RECORD")
    files = sorted(file for file in root.rglob("*") if file.is_file() and file != record)
    rows = []
    for file in files:
        digest = base64.urlsafe_b64encode(hashlib.sha256(file.read_bytes()).digest()).rstrip(b"=")
        rows.append(f"{file.relative_to(root)},sha256={digest.decode()},{file.stat().st_size}\n")
    record.write_text("".join(rows) + f"{record.relative_to(root)},,\n", encoding="utf-8")
    # ZIP has no dates before 1980.
    date = time.gmtime(max(int(os.environ.get("SOURCE_DATE_EPOCH") or time.time()), 315532800))
    with zipfile.ZipFile(wheel, "w") as archive:
        for file in (*files, record):
            entry = zipfile.ZipInfo(str(file.relative_to(root)), date[:6])
            entry.external_attr = (0o100755 if file.stat().st_mode & 0o100 else 0o100644) << 16
            archive.writestr(entry, file.read_bytes(), zipfile.ZIP_DEFLATED)
