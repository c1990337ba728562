"""Names what an artefact bundles, with versions, and copies the licences."""

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

from libraries import output

ROOT = Path(__file__).resolve().parents[2]
COMMON = Path("/usr/share/common-licenses")
# Source packages whose files only lead to what the system has.
OF_SYSTEM = re.compile(r"glibc|linux|gcc-\d+(-cross)?|cross-toolchain-base|libxcrypt|python3.*")
HEAD = """\
Holdfast {version} is under the Apache License 2.0, which is in LICENSE.

It bundles the software below, as private libraries or compiled in. A version with a hyphen is that
of Debian's source package. The licences are in the folder licenses, each under its name.

"""


class Part(NamedTuple):
    name: str
    version: str
    licence: Path


def inputs_of(build: Path, of_extension: bool) -> list[Path]:
    """The headers and static libraries that went into the Python extension, or into the rest."""
    found = set()
    for block in output("ninja", "-C", build, "-t", "deps").split("\n\n"):
        if block.startswith("bindings/python/") == of_extension:
            found.update(re.findall(r"^ +(\S.*)", block, re.MULTILINE))
    for file in build.glob("[!m]*/**/*.map"):  # the linker's; meson-private has those of probes
        if file.is_relative_to(build / "bindings/python") == of_extension:
            found.update(re.findall(r"^(/.*?\.a)\(", file.read_text("utf-8"), re.MULTILINE))
    return sorted({(build / name).resolve() for name in found})


def check_of_system(files: list[Path]) -> None:
    """Anything else of this machine's may be outdated, and would be missing from the notices."""
    if not files:
        return
    # /lib and /usr/lib are one directory, and dpkg knows a file by one of the two names.
    names = {file: [top + str(file).removeprefix("/usr") for top in ("", "/usr")] for file in files}
    said = subprocess.run(["dpkg-query", "--search", *sum(names.values(), [])], text=True,
                          capture_output=True, check=False).stdout
    owners = {path: package for package, path in re.findall(r"^(\S+): (/.*)", said, re.MULTILINE)}
    allowed = {package for package in set(owners.values()) if OF_SYSTEM.fullmatch(
        output("dpkg-query", "--show", "--showformat", "${source:Package}", package))}
    for file in files:
        if not allowed & {owners.get(name) for name in names[file]}:
            sys.exit(f"the build used {file}, which is not in the sysroot: add its package to "
                     "packaging/portable/sysroot.py")


def debian_parts(files: list[Path], sysroot: Path) -> list[Part]:
    """One for each source package that these files are of."""
    sysroot = sysroot.resolve()
    files = [file.resolve() for file in files]
    check_of_system([file for file in files
                     if not any(map(file.is_relative_to, (ROOT, sysroot.parent)))])
    contents = json.loads((sysroot / "contents.json").read_text(encoding="utf-8"))
    parts = {}
    for name in sorted({contents["owners"][str(file.relative_to(sysroot))]
                        for file in files if file.is_relative_to(sysroot)}):
        source, version = (contents["packages"][name][key] for key in ("source", "version"))
        parts[source] = Part(source, version, sysroot / "usr/share/doc" / name / "copyright")
    return list(parts.values())


def write(folder: Path, version: str, parts: list[Part]) -> None:
    licences = folder / "licenses"
    licences.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(ROOT / "LICENSE", folder / "LICENSE")
    for part in parts:
        text = part.licence.read_text(encoding="utf-8")
        (licences / part.name).write_text(text, encoding="utf-8")
        # Debian's files only refer to the usual licences.
        for name in re.findall(rf"{COMMON}/([\w.+-]*\w)", text):
            if (COMMON / name).exists():
                (licences / COMMON.name).mkdir(exist_ok=True)
                shutil.copyfile(COMMON / name, licences / COMMON.name / name)
    lines = "".join(f"{part.name} {part.version}\n" for part in sorted(parts))
    (folder / "BUNDLED").write_text(HEAD.format(version=version) + lines, encoding="utf-8")


def read(text: str) -> list[tuple[str, str]]:
    """The names and versions in a file BUNDLED."""
    return re.findall(r"^(\S+) (\d\S*)$", text, re.MULTILINE)
