"""Makes the sysroot that the release files are built against, and Meson's machine file for it.

usage: sysroot.py ARCHITECTURE DIRECTORY JOBS

The sysroot has the newest Debian packages of every library that a release bundles, whichever
versions this machine has installed. The C and C++ runtimes come with the compiler. apt runs with a
state directory of its own, so it needs no root and leaves dpkg's architectures alone.
"""

import hashlib
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

from checks import COMPILER_FLAGS, LINKER_FLAGS
from libraries import output

MACHINES = {"amd64": "x86_64", "arm64": "aarch64"}
PACKAGES = ("libboost1.74-dev", "libcapnp-dev", "libcli11-dev", "libfmt-dev", "libfmt9",
            "libmimalloc-dev", "libmimalloc2.0", "libprometheus-cpp-core1.0", "libspdlog-dev",
            "libsqlite3-dev", "libssl-dev", "libtomlplusplus-dev", "libutf8proc-dev", "libuv1-dev",
            "libxxhash-dev", "nlohmann-json3-dev", "prometheus-cpp-dev", "pybind11-dev",
            "zlib1g-dev")
# It moves off the compiler's search path, where it would hide the one that a newer Python brings.
PYBIND11 = ("usr/include/pybind11", "python/pybind11")
SUITES = ("bookworm", "bookworm-updates", "bookworm-security")
KEYRING = "/usr/share/keyrings/debian-archive-keyring.gpg"


class Rebuilt(NamedTuple):
    """A package whose static libraries are compiled from Debian's source."""
    targets: tuple[str, ...]
    options: tuple[str, ...]


# libholdfast links these statically, so that it can't clash with an application's own copies.
# Debian has no static fmt or spdlog, and its static Cap'n Proto and libuv aren't built with -fPIC.
REBUILT = {
    "libcapnp-dev": Rebuilt(("kj", "kj-async", "capnp", "capnp-rpc"), ("-DWITH_OPENSSL=OFF",)),
    "libuv1-dev": Rebuilt(("uv_a",), ()),
    "libfmt-dev": Rebuilt(("fmt",), ("-DFMT_TEST=OFF", "-DFMT_DOC=OFF")),
    "libspdlog-dev": Rebuilt(("spdlog",), ("-DSPDLOG_FMT_EXTERNAL=ON",)),
}


class Sysroot:
    def __init__(self, architecture: str, path: Path) -> None:
        self.architecture = architecture
        self.path = path
        self.machine = MACHINES[architecture]
        self.triplet = f"{self.machine}-linux-gnu"
        self.libraries = path / "usr/lib" / self.triplet
        self.state = path.with_name(f"apt-{architecture}")

    def apt(self, tool: str, *arguments: str) -> list[str]:
        return [tool, "-c", str(self.state / "apt.conf"), *arguments]


def run(*command: str | Path, cwd: Path | None = None) -> None:
    subprocess.run(command, cwd=cwd, check=True)


def debian_sources() -> list[str]:
    """Those of this machine's apt sources that serve Debian 12 itself, as `URI SUITE`."""
    targets = output("apt-get", "indextargets", "--format", "$(CODENAME) $(REPO_URI) $(RELEASE)",
                     "Origin: Debian", "Component: main", "Identifier: Packages")
    found = [line.split(maxsplit=1) for line in targets.splitlines()]
    if SUITES[-1] not in (suite for suite, _ in found):
        sys.exit(f"apt has no package list for {SUITES[-1]}, so OpenSSL and the other bundled "
                 "libraries would lack Debian's security updates. Add that suite to apt's sources, "
                 "and run apt-get update as root.")
    # If several suites have the newest version, apt takes it from the first. The security archive
    # may no longer have the files of an update that a point release has absorbed.
    return list(dict.fromkeys(source for wanted in SUITES for suite, source in found
                              if suite == wanted))


def update_lists(sysroot: Sysroot) -> None:
    state = sysroot.state
    for name in "lists/partial", "cache/archives/partial", "empty":
        (state / name).mkdir(parents=True, exist_ok=True)
    (state / "sources.list").write_text("".join(
        f"{kind} [signed-by={KEYRING}] {source} main\n"
        for source in debian_sources() for kind in ("deb", "deb-src")), encoding="utf-8")
    # The machine's other settings, such as its proxy, still apply.
    (state / "apt.conf").write_text(f"""\
#clear APT::Architectures; #clear APT::Default-Release; #clear APT::Update;
APT {{ Architecture "{sysroot.architecture}"; Architectures "{sysroot.architecture}"; }};
Acquire {{ Languages "none"; Retries "3"; IndexTargets::deb::DEP-11::DefaultEnabled "false"; }};
Dir::Cache "{state}/cache";
Dir::Cache::pkgcache "pkgcache.bin";
Dir::State {{ lists "{state}/lists"; status "/dev/null"; }};
Dir::Etc {{
  sourcelist "{state}/sources.list"; sourceparts "{state}/empty";
  preferences "/dev/null"; preferencesparts "{state}/empty";
}};
""", encoding="utf-8")
    if subprocess.run(sysroot.apt("apt-get", "-q", "update", "--error-on=any"),
                      check=False).returncode:
        sys.exit("apt-get update failed, so these packages may have newer security updates, and "
                 f"nothing was built: {' '.join(PACKAGES)}")


def unpack(sysroot: Sysroot, work: Path) -> dict[str, dict[str, str]]:
    """Returns the source package of each package, with its version."""
    run(*sysroot.apt("apt-get", "-q", "download", *PACKAGES), cwd=work)
    packages = {}
    owners = {}
    for file in sorted(work.glob("*.deb")):
        name, source, version = output("dpkg-deb", "--show", "--showformat",
                                       "${Package} ${source:Package} ${source:Version}",
                                       file).split()
        packages[name] = {"source": source, "version": version}
        for path in output("dpkg-deb", "--vextract", file, sysroot.path).splitlines():
            owners[path.removeprefix("./").replace(*PYBIND11)] = name
    for name, how in REBUILT.items():
        owners |= {f"usr/lib/{sysroot.triplet}/lib{target}.a": name for target in how.targets}
    os.renames(*(sysroot.path / each for each in PYBIND11))
    (sysroot.path / "contents.json").write_text(
        json.dumps({"packages": packages, "owners": owners}), encoding="utf-8")
    return packages


def path_flags(seen_from: Path, *directories: Path) -> list[str]:
    """Makes __FILE__ the relative path that it is under ccache, so both give the same object."""
    # GCC would resolve `..` in a header's path only if the absolute path turns out shorter.
    return ["-fno-canonical-system-headers",
            *(f"-ffile-prefix-map={each}={os.path.relpath(each, seen_from)}"
              for each in directories)]


def rebuild(sysroot: Sysroot, source: Path, how: Rebuilt, jobs: str) -> None:
    tree = source / "holdfast-build"
    flags = shlex.join(["-O2", *COMPILER_FLAGS, *path_flags(tree, source, sysroot.path)])
    run("cmake", "-S", source, "-B", tree, "-G", "Ninja", "-Wno-unused-cli",
        "-DCMAKE_POLICY_VERSION_MINIMUM=3.5",  # CMake 4 rejects these sources' older minimums
        "-DCMAKE_SYSTEM_NAME=Linux", f"-DCMAKE_SYSTEM_PROCESSOR={sysroot.machine}",
        "-DCMAKE_BUILD_TYPE=None", "-DCMAKE_POSITION_INDEPENDENT_CODE=ON", "-DBUILD_TESTING=OFF",
        f"-DCMAKE_PREFIX_PATH={sysroot.path}/usr", f"-DCMAKE_ARCHIVE_OUTPUT_DIRECTORY={tree}/out",
        *(option for language, compiler in (("C", "gcc"), ("CXX", "g++")) for option in (
            f"-DCMAKE_{language}_COMPILER={sysroot.triplet}-{compiler}",
            f"-DCMAKE_{language}_COMPILER_LAUNCHER=ccache", f"-DCMAKE_{language}_FLAGS={flags}")),
        *how.options)
    run("ninja", "-C", tree, "-j", jobs, *how.targets)
    for target in how.targets:
        shutil.copy(tree / f"out/lib{target}.a", sysroot.libraries)


def adapt_pkgconfig(sysroot: Sysroot) -> None:
    for file in sysroot.path.glob("usr/**/pkgconfig/*.pc"):
        # These flags name this machine's /usr. The compiler's own search paths lead to the sysroot.
        text = re.sub(r"(?<=\s)-[IL]\S+", "", file.read_text(encoding="utf-8"))
        if file.stem == "tomlplusplus":  # without its flags, toml++ is a header-only library
            text = re.sub(r"(?m)^(Libs|Cflags):.*", "", text)
        if file.stem == "pybind11":
            text = re.sub(r"(?m)^Cflags:.*", "", text) + f'Cflags: "-I{sysroot.path}/python"\n'
        file.write_text(re.sub(r"-luv\b", "-luv_a", text), encoding="utf-8")


def write_machine_file(sysroot: Sysroot) -> None:
    def array(*items: str | Path) -> str:
        return str(list(map(str, items)))

    headers = sysroot.path / "usr/include"
    search = f"-B{sysroot.libraries}"
    # Meson's trees are next to the sysroot.
    compiler = array(*COMPILER_FLAGS, search, "-isystem", headers,
                     "-isystem", headers / sysroot.triplet,
                     *path_flags(sysroot.path.with_name("tree"), sysroot.path))
    (sysroot.path / "meson.ini").write_text(f"""\
[binaries]
cpp = {array("ccache", f"{sysroot.triplet}-g++")}
ar = '{sysroot.triplet}-ar'
strip = '{sysroot.triplet}-strip'
pkgconfig = 'pkg-config'

[built-in options]
prefer_static = true
cpp_args = {compiler}
cpp_link_args = {array(*LINKER_FLAGS, search, "-Wl,-Map=%.map")}

[properties]
pkg_config_libdir = {array(*sorted(sysroot.path.glob("usr/**/pkgconfig")))}

[host_machine]
system = 'linux'
cpu_family = '{sysroot.machine}'
cpu = '{sysroot.machine}'
endian = 'little'
""", encoding="utf-8")


def main(sysroot: Sysroot, jobs: str) -> None:
    update_lists(sysroot)
    # Each line has a package's file name, with its version, and its checksum.
    newest = output(*sysroot.apt("apt-get", "download", "--print-uris", *PACKAGES))
    recipe = f"{sysroot.path} {COMPILER_FLAGS} {LINKER_FLAGS} {newest}".encode()
    stamp = hashlib.sha256(recipe + Path(__file__).read_bytes()).hexdigest()
    if (sysroot.path / stamp).exists():
        return
    shutil.rmtree(sysroot.path, ignore_errors=True)
    work = sysroot.path / "work"
    work.mkdir(parents=True)
    packages = unpack(sysroot, work)
    for name, how in REBUILT.items():
        (work / name).mkdir()
        run(*sysroot.apt("apt-get", "-q", "source", "--only-source",
                         "{source}={version}".format(**packages[name])), cwd=work / name)
        (source,) = filter(Path.is_dir, (work / name).iterdir())
        rebuild(sysroot, source, how, jobs)
    shutil.rmtree(work)
    adapt_pkgconfig(sysroot)
    write_machine_file(sysroot)
    (sysroot.path / stamp).touch()


if __name__ == "__main__":
    try:
        main(Sysroot(sys.argv[1], Path(sys.argv[2])), sys.argv[3])
    except subprocess.CalledProcessError as error:
        sys.exit(f"this command failed: {shlex.join(map(str, error.cmd))}")
