"""Describes the release files in a directory: writes their CycloneDX SBOM, and then SHA256SUMS.

usage: make_index.py VERSION DIRECTORY

SOURCE_DATE_EPOCH gives the SBOM's timestamp.
"""

import hashlib
import json
import os
import sys
import tarfile
import time
import uuid
import zipfile
from pathlib import Path
from typing import Any
from urllib.parse import quote

import notices

Json = dict[str, Any]

# Without this component, Trivy skips all Debian packages and reports no vulnerabilities.
DEBIAN = {"type": "operating-system", "bom-ref": "debian-12", "name": "debian", "version": "12",
          "description": "The origin of the bundled Debian packages"}
# SPDX expressions for the code that is bundled, by source package. Debian's copyright files don't
# use SPDX identifiers, and also cover build scripts, tests and documentation.
LICENCES = {
    "boost1.74": "BSL-1.0",
    "capnproto": "MIT",
    "cli11": "BSD-3-Clause",
    "fmtlib": "MIT",
    "libuv1": "MIT AND BSD-2-Clause AND ISC",
    "mimalloc": "MIT",
    "nlohmann-json3": "MIT",
    "openssl": "Apache-2.0",
    "prometheus-cpp": "MIT",
    "pybind11": "BSD-3-Clause",
    "spdlog": "MIT",
    "sqlite3": "blessing",
    "tomlplusplus": "MIT",
    "utf8proc": "MIT AND Unicode-DFS-2015",
    "xxhash": "BSD-2-Clause",
    "zlib": "Zlib",
}


def sha256(file: Path) -> str:
    return hashlib.sha256(file.read_bytes()).hexdigest()


def bundled_in(file: Path) -> list[tuple[str, str]]:
    """Read from the file itself, which an earlier run may have built for another architecture."""
    if file.suffix == ".whl":
        with zipfile.ZipFile(file) as wheel:
            (name,) = (name for name in wheel.namelist() if name.endswith(".dist-info/BUNDLED"))
            return notices.read(wheel.read(name).decode())
    if "-linux-" in file.name:
        with tarfile.open(file) as archive:
            member = archive.extractfile(f"{file.name.removesuffix('.tar.gz')}/BUNDLED")
            assert member
            return notices.read(member.read().decode())
    return []  # the source tarball and the Go, Node and Java clients bundle nothing


def licence_of(name: str) -> Json:
    if name not in LICENCES:
        sys.exit(f"{name} is bundled, but has no SPDX licence: add it to LICENCES in "
                 "packaging/portable/make_index.py")
    spdx = LICENCES[name]
    return {"expression": spdx} if " " in spdx else {"license": {"id": spdx}}


def library(name: str, version: str) -> Json:
    coordinates = f"{name}@{quote(version, safe=':')}"
    purl = (f"pkg:deb/debian/{coordinates}?arch=source&distro=debian-12" if "-" in version
            else f"pkg:conda/{coordinates}?channel=conda-forge")
    return {"type": "library", "bom-ref": purl, "name": name, "version": version, "purl": purl,
            "licenses": [licence_of(name)]}


def sbom(version: str, files: list[Path]) -> Json:
    contents = {file.name: [library(*part) for part in bundled_in(file)] for file in files}
    libraries = {each["bom-ref"]: each for parts in contents.values() for each in parts}
    described = [{"type": "file", "bom-ref": file.name, "name": file.name, "version": version,
                  "hashes": [{"alg": "SHA-256", "content": sha256(file)}]} for file in files]
    needs = {"holdfast": list(contents)} | {
        name: [each["bom-ref"] for each in parts] for name, parts in contents.items()}
    return {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        # Not random, so that the same files get the same SBOM.
        "serialNumber": uuid.uuid5(uuid.NAMESPACE_OID, json.dumps(described)).urn,
        "version": 1,
        "metadata": {
            "timestamp": time.strftime("%Y-%m-%dT%H:%M:%SZ",
                                       time.gmtime(int(os.environ["SOURCE_DATE_EPOCH"]))),
            "component": {"type": "application", "bom-ref": "holdfast", "name": "holdfast",
                          "version": version, "licenses": [{"license": {"id": "Apache-2.0"}}],
                          "components": described}},
        "components": [
            *sorted(libraries.values(), key=lambda each: (each["name"], each["version"])), DEBIAN],
        "dependencies": [{"ref": ref, "dependsOn": refs} for ref, refs in needs.items()],
    }


def main(version: str, directory: Path) -> None:
    bom = directory / f"holdfast-{version}.cdx.json"
    files = sorted(file for file in directory.glob("holdfast-*")
                   if file.is_file() and file.suffix in (".gz", ".jar", ".tgz", ".whl"))
    bom.write_text(json.dumps(sbom(version, files), indent=2) + "\n", encoding="utf-8")
    (directory / "SHA256SUMS").write_text(
        "".join(f"{sha256(file)}  {file.name}\n" for file in sorted([*files, bom])), "utf-8")


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
