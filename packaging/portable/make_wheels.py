"""Turns the wheel for Debian's libraries into manylinux wheels, one for each Python.

usage: make_wheels.py WHEEL BUILD OUT [OTHER-BUILD OTHER-PYTHON]...

BUILD made the wheel. Each other build has the extension module for another Python.
"""

import platform
import re
import shutil
import sys
import tempfile
from pathlib import Path

import libraries
import notices
from holdfast_backend import pack

PLATFORM = "manylinux_{}_{}_{}".format(*libraries.FLOOR["GLIBC"], platform.machine())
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
    pack(root, out / f"holdfast-{version}-{tag}.whl")


def main(root: Path, wheel: Path, build: Path, out: Path, *others: Path) -> None:
    version = wheel.name.split("-")[1]
    shutil.unpack_archive(wheel, root, "zip")
    package = root / "holdfast"
    (own,) = package.glob("lib/libholdfast.so.*")
    (extension,) = package.glob("*.so")
    copied = libraries.bundle([extension, *package.glob("bin/*")], own.parent)
    parts = notices.debian_parts([file for file in copied if not file.samefile(own)]
                                 + notices.headers_of(build, of_extension=False))
    own.unlink()
    (package / "lib/needs.txt").write_text("", encoding="utf-8")
    write_wheel(root, version,
                parts + notices.debian_parts(notices.headers_of(build, of_extension=True)), out)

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
