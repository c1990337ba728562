"""Makes the container image from an installed Holdfast, without root, an engine or a registry.

Usage: make_image.py INSTALLED ARCHIVE

INSTALLED is a directory with the unpacked Debian packages, or the DESTDIR of `meson install`. The
image gets the programs from there, and from this machine the libraries that they need, tini and
BusyBox. The archive is an OCI layout, and `docker load` takes it too. It is written here because
umoci has no way to set a health check.
"""

import gzip
import hashlib
import io
import json
import os
import re
import subprocess
import sys
import tarfile
from collections.abc import Iterator
from pathlib import Path, PurePosixPath
from typing import Any

USER_ID = 65532  # also in statefulset.yaml
DATA_DIR = "/var/lib/holdfast"
SECOND = 10**9
# Debian's name of a processor -> OCI's, where they differ.
ARCHITECTURES = {"armhf": "arm", "i386": "386", "ppc64el": "ppc64le"}
# For health checks, start scripts and a look around.
SHELL_COMMANDS = ("cat", "date", "df", "echo", "env", "false", "grep", "hostname", "id", "kill",
                  "ls", "mkdir", "nslookup", "ps", "rm", "sh", "sleep", "tar", "true", "wget")

TEXT_FILES = {
    "/etc/passwd": "root:x:0:0::/:/bin/sh\n"
                   f"holdfast:x:{USER_ID}:{USER_ID}::{DATA_DIR}:/bin/sh\n",
    "/etc/group": f"root:x:0:\nholdfast:x:{USER_ID}:\n",
    "/etc/nsswitch.conf": "passwd: files\ngroup: files\nhosts: files dns\n",
    "/etc/hosts": "127.0.0.1 localhost\n::1 localhost\n",
    # In a file, so that flags, variables and a mounted file can all replace them.
    "/etc/holdfast/holdfastd.toml": (
        f'listen = ["0.0.0.0:7420", "[::]:7420", "unix:{DATA_DIR}/holdfast.sock"]\n'
        'http = "[::]:7430"\n'),
}
RUNTIME = {
    "User": f"{USER_ID}:{USER_ID}",
    # tini passes signals on, and reaps what `lockctl run` and health checks leave behind.
    "Entrypoint": ["/usr/bin/tini", "--"],
    "Cmd": ["holdfastd"],
    # XDG_STATE_HOME leads the daemon to its data, and lockctl to the socket beside it.
    "Env": ["PATH=/usr/bin", "XDG_STATE_HOME=/var/lib"],
    "WorkingDir": DATA_DIR,
    "Volumes": {DATA_DIR: {}},
    "ExposedPorts": {"7420/tcp": {}, "7430/tcp": {}},
    "StopSignal": "SIGTERM",
    "Healthcheck": {
        "Test": ["CMD", "wget", "-q", "-Y", "off", "-O", "-", "http://127.0.0.1:7430/readyz"],
        "Interval": 5 * SECOND, "Timeout": 3 * SECOND, "StartPeriod": 30 * SECOND, "Retries": 3},
}


class Archive:
    """A tar file in memory. Its bytes depend on the contents alone, not on times or on the user."""

    def __init__(self) -> None:
        self._entries: dict[str, tuple[tarfile.TarInfo, bytes]] = {}

    def add(self, path: str, content: bytes = b"", **attributes: Any) -> None:
        name = PurePosixPath(path.lstrip("/"))
        if name.parent.name and str(name.parent) not in self._entries:
            self.add_directory(str(name.parent))
        entry = tarfile.TarInfo(str(name))
        for key, value in {"size": len(content), **attributes}.items():
            setattr(entry, key, value)
        self._entries[entry.name] = entry, content

    def add_directory(self, path: str, mode: int = 0o755, **attributes: Any) -> None:
        self.add(path, type=tarfile.DIRTYPE, mode=mode, **attributes)

    def add_link(self, path: str, target: str) -> None:
        self.add(path, type=tarfile.SYMTYPE, linkname=target, mode=0o777)

    def add_blob(self, media_type: str, content: bytes) -> dict[str, Any]:
        """Returns its OCI descriptor."""
        self.add(blob_path(digest(content)), content)
        return {"mediaType": f"application/vnd.oci.image.{media_type}", "digest": digest(content),
                "size": len(content)}

    def to_bytes(self) -> bytes:
        packed = io.BytesIO()
        with tarfile.open(fileobj=packed, mode="w") as tar:
            for name in sorted(self._entries):
                entry, content = self._entries[name]
                tar.addfile(entry, io.BytesIO(content))
        return packed.getvalue()


def digest(content: bytes) -> str:
    return "sha256:" + hashlib.sha256(content).hexdigest()


def blob_path(its_digest: str) -> str:
    return "blobs/" + its_digest.replace(":", "/")


def to_json(value: object) -> bytes:
    return json.dumps(value, sort_keys=True).encode()


def output(*command: str | Path, check: bool = True, **environment: str) -> str:
    return subprocess.run(command, env=os.environ | environment, capture_output=True, text=True,
                          check=check).stdout


def find(installed: Path, pattern: str) -> Path:
    found = sorted(installed.rglob(pattern))
    if not found:
        sys.exit(f"make_image.py: there is no {pattern} below {installed}")
    return found[0]


def libraries_of(programs: list[Path], own_directory: Path) -> Iterator[tuple[str, Path]]:
    """(path in the image, file) of the loader and of every library that it loads for them."""
    search = ":".join(filter(None, (str(own_directory), os.environ.get("LD_LIBRARY_PATH"))))
    # ldd fails for a static program, such as that of busybox-static, but lists the others.
    loaded = output("ldd", *programs, check=False, LD_LIBRARY_PATH=search)
    if missing := re.findall(r"(\S+) => not found", loaded):
        sys.exit(f"make_image.py: this machine lacks {', '.join(sorted(set(missing)))}")
    for soname, file in set(re.findall(r"^\t(?:(\S+) => )?(/.*) \(0x", loaded, re.MULTILINE)):
        # /usr/lib is searched without a cache. Programs name the loader by its path.
        yield (f"/usr/lib/{soname}" if soname else "/usr" + file.removeprefix("/usr")), Path(file)


def add_origins(layer: Archive, files: list[Path]) -> None:
    """The licences of the Debian packages that these files are of; their versions, for scanners."""
    # /lib and /usr/lib are one directory, and dpkg knows a file by one of the two names.
    names = [prefix + str(file).removeprefix("/usr") for file in files for prefix in ("", "/usr")]
    owners = output("dpkg-query", "--search", *names, check=False)
    for package in set(re.findall(r"^(\S+): /", owners, re.MULTILINE)):
        name = package.partition(":")[0]
        layer.add(f"/var/lib/dpkg/status.d/{name}",
                  output("dpkg-query", "--status", package).encode())
        licence = Path(f"/usr/share/doc/{name}/copyright")
        if licence.exists():
            layer.add(str(licence), licence.read_bytes())
    for file in (Path("/etc/os-release"), *Path("/usr/share/common-licenses").iterdir()):
        layer.add(str(file), file.read_bytes())


def file_system(installed: Path) -> bytes:
    layer = Archive()
    programs = [find(installed, "bin/holdfastd"), find(installed, "bin/lockctl"),
                Path("/usr/bin/tini"), Path("/bin/busybox")]
    files = {f"/usr/bin/{program.name}": program for program in programs}
    files.update(libraries_of(programs, find(installed, "libholdfast.so.*").parent))
    for path, file in files.items():
        layer.add(path, file.read_bytes(), mode=0o755)
    for directory in {path.split("/")[2] for path in files}:
        layer.add_link(directory, f"usr/{directory}")
    for command in SHELL_COMMANDS:
        layer.add_link(f"/usr/bin/{command}", "busybox")
    for path, text in TEXT_FILES.items():
        layer.add(path, text.encode())
    for directory in ("/dev", "/proc", "/run", "/sys"):
        layer.add_directory(directory)
    layer.add_directory("/tmp", 0o1777)
    layer.add_directory(DATA_DIR, 0o700, uid=USER_ID, gid=USER_ID)
    layer.add("/usr/share/doc/holdfast/LICENSE",
              (Path(__file__).resolve().parents[1] / "LICENSE").read_bytes())
    add_origins(layer, [file.resolve() for file in files.values()
                        if not file.is_relative_to(installed)])
    return layer.to_bytes()


def image(installed: Path) -> bytes:
    layer = file_system(installed)
    version = output(find(installed, "bin/holdfastd"), "--version").split()[1]
    architecture = output("dpkg", "--print-architecture").strip()
    labels = {"org.opencontainers.image.title": "holdfast",
              "org.opencontainers.image.version": version,
              "org.opencontainers.image.licenses": "Apache-2.0"}
    archive = Archive()
    packed = archive.add_blob("layer.v1.tar+gzip", gzip.compress(layer, 6, mtime=0))
    config = archive.add_blob("config.v1+json", to_json({
        "architecture": ARCHITECTURES.get(architecture, architecture), "os": "linux",
        "config": RUNTIME | {"Labels": labels}, "history": [{"created_by": "./dev image"}],
        "rootfs": {"type": "layers", "diff_ids": [digest(layer)]}}))
    manifest = archive.add_blob("manifest.v1+json", to_json({
        "schemaVersion": 2, "mediaType": "application/vnd.oci.image.manifest.v1+json",
        "config": config, "layers": [packed]}))
    name = f"localhost/holdfast:{version}"
    manifest["annotations"] = {"org.opencontainers.image.ref.name": name,
                               "io.containerd.image.name": name}
    archive.add("oci-layout", to_json({"imageLayoutVersion": "1.0.0"}))
    archive.add("index.json", to_json({"schemaVersion": 2, "manifests": [manifest]}))
    # Docker's own index.
    archive.add("manifest.json", to_json([{"Config": blob_path(config["digest"]),
                                           "Layers": [blob_path(packed["digest"])],
                                           "RepoTags": [name]}]))
    return archive.to_bytes()


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    Path(sys.argv[2]).write_bytes(image(Path(sys.argv[1]).resolve()))
