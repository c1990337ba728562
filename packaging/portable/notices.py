"""Names what an artefact bundles, with versions, and copies the licences."""

import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

from libraries import output

COMMON = Path("/usr/share/common-licenses")
# Source packages whose headers only lead to what the system has.
OF_SYSTEM = re.compile(r"glibc|linux|gcc-\d+|libxcrypt|python3.*")
HEAD = """\
Holdfast {version} is under the Apache License 2.0, which is in LICENSE.

It bundles the software below, as private libraries or compiled in. A version with a hyphen is that
of Debian's source package. The licences are in the folder licenses, each under its name.

"""


class Part(NamedTuple):
    name: str
    version: str
    licence: Path


def headers_of(build: Path, of_extension: bool) -> list[Path]:
    """The system's headers that were compiled into the Python extension, or into the rest."""
    found = set()
    for block in output("ninja", "-C", build, "-t", "deps").split("\n\n"):
        if block.startswith("bindings/python/") == of_extension:
            found.update(re.findall(r"^ +(/usr/include/.*)", block, re.MULTILINE))
    return sorted(map(Path, found))


def debian_parts(files: list[Path]) -> list[Part]:
    """One for each source package that these files are of."""
    # /lib and /usr/lib are one directory, and dpkg knows a file by one of the two names.
    names = {file: [top + str(file.resolve()).removeprefix("/usr") for top in ("", "/usr")]
             for file in files}
    said = subprocess.run(["dpkg-query", "--search", *sum(names.values(), [])], text=True,
                          capture_output=True, check=False).stdout
    owners = {path: package for package, path in re.findall(r"^(\S+): (/.*)", said, re.MULTILINE)}
    if strays := [file for file in files if not owners.keys() & names[file]]:
        sys.exit(f"{strays[0]} is of no Debian package, so its licence is unknown")
    parts = {}
    for package in sorted(set(owners.values())):
        source, version = output("dpkg-query", "--show", "--showformat",
                                 "${source:Package} ${source:Version}", package).split()
        if not OF_SYSTEM.fullmatch(source):
            parts[source] = Part(source, version,
                                 Path("/usr/share/doc", package.partition(":")[0], "copyright"))
    return list(parts.values())


def write(folder: Path, version: str, parts: list[Part]) -> None:
    licences = folder / "licenses"
    licences.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(Path(__file__).resolve().parents[2] / "LICENSE", folder / "LICENSE")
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
