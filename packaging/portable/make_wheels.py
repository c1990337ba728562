"""Turns the wheel that was built against the sysroot into manylinux wheels, one for each Python.

usage: make_wheels.py WHEEL SYSROOT BUILD OUT [OTHER-BUILD OTHER-PYTHON]...

BUILD made the wheel. Each other build has the extension module for another Python.
"""

import platform
import re
import shutil
import sys
import tempfile
from pathlib import Path

import checks
import libraries
import notices
from holdfast_backend import pack

PLATFORM = "manylinux_{}_{}_{}".format(*libraries.FLOOR["GLIBC"], platform.machine())
# PyPI has an unrelated holdfast, but accepts no local version. So our pin can't resolve to it.
LOCAL_LABEL = "+bundled"
ASK_PYBIND11 = """
from importlib.metadata import distribution
found = distribution("pybind11")
print(found.version, *(file.locate() for file in found.files if file.name == "LICENSE"), sep="\\n")
"""


def write_wheel(root: Path, version: str, parts: list[notices.Part], out: Path) -> None:
    (extension,) = root.glob("holdfast/*.so")
    (python,) = re.findall(r"\.cpython-(\d+)-", extension.name)
    tag = f"cp{python}-cp{python}-{PLATFORM}"
    (info,) = root.glob("*.dist-info")
    text = (info / "WHEEL").read_text(encoding="utf-8")
    (info / "WHEEL").write_text(re.sub(r"(?m)^Tag: .*", f"Tag: {tag}", text), encoding="utf-8")
    shutil.rmtree(info / "licenses", ignore_errors=True)
    notices.write(info, version, parts)
    checks.check_hardening(root)
    pack(root, out / f"holdfast-{version}{LOCAL_LABEL}-{tag}.whl")


def add_label(root: Path, version: str) -> None:
    (info,) = root.glob("*.dist-info")
    text = (info / "METADATA").read_text(encoding="utf-8")
    (info / "METADATA").write_text(
        re.sub(r"(?m)^Version: .*", f"Version: {version}{LOCAL_LABEL}", text, count=1), "utf-8")
    info.rename(root / f"holdfast-{version}{LOCAL_LABEL}.dist-info")


def main(root: Path, wheel: Path, sysroot: Path, build: Path, out: Path, *others: Path) -> None:
    for tree in build, *others[::2]:
        checks.check_commands(tree)
    version = wheel.name.split("-")[1]
    shutil.unpack_archive(wheel, root, "zip")
    add_label(root, version)
    package = root / "holdfast"
    (own,) = package.glob("lib/libholdfast.so.*")
    (extension,) = package.glob("*.so")
    checks.check_isolated(own)
    copied = libraries.bundle([extension, *package.glob("bin/*")], own.parent, own.parent,
                              *sysroot.glob("usr/lib/*-linux-gnu"))
    copied.remove(own)
    own.unlink()
    parts = notices.debian_parts(copied + notices.inputs_of(build, of_extension=False), sysroot)
    (package / "lib/needs.txt").write_text("", encoding="utf-8")
    of_extension = notices.debian_parts(notices.inputs_of(build, of_extension=True), sysroot)
    write_wheel(root, version, parts + of_extension, out)

    for other, python in zip(others[::2], others[1::2]):
        extension.unlink()
        (built,) = other.glob("bindings/python/holdfast/*.so")
        extension = Path(shutil.copy(built, package))
        libraries.redirect(extension, own.parent)
        its_version, licence = libraries.output(python, "-I", "-c", ASK_PYBIND11).splitlines()
        write_wheel(root, version, [*parts, notices.Part("pybind11", its_version, Path(licence))],
                    out)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as temporary:
        main(Path(temporary), *map(Path, sys.argv[1:]))
