"""Gives programs private copies of their libraries, and checks what they still need of a system."""

import os
import re
import shutil
import struct
import subprocess
import sys
from pathlib import Path

# Every system has these: glibc, and GCC's runtime.
OF_SYSTEM = re.compile(r"(ld-linux.*|lib(c|m|dl|pthread|resolv|rt|gcc_s|stdc\+\+))\.so\.\d+")
# The newest versions of symbols in glibc 2.34 and in GCC 11.
FLOOR = {"GLIBC": (2, 34), "GLIBCXX": (3, 4, 29), "CXXABI": (1, 3, 13), "GCC": (11, 0)}
WAIT = "_ZNSt18condition_variable4waitERSt11unique_lockISt5mutexE"
NEW_WAIT, OLD_WAIT = "GLIBCXX_3.4.30", "GLIBCXX_3.4.11"


def output(*command: str | Path) -> str:
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True,
                          env=os.environ | {"LC_ALL": "C", "LD_LIBRARY_PATH": ""}).stdout


def private_name(soname: str) -> str:
    """The loader takes any library that a process has loaded under the same name."""
    return soname.replace(".so", "-private.so", 1)


def needed_by(binary: Path) -> list[str]:
    """Without those of the system."""
    return [soname for soname in output("patchelf", "--print-needed", binary).split()
            if not OF_SYSTEM.fullmatch(soname)]


def bundle(binaries: list[Path], folder: Path, *search: Path) -> list[Path]:
    """Copies the libraries of these binaries from the directories `search` into the folder.
    Returns the files that it copied."""
    origins: dict[str, Path] = {}
    pending = list(binaries)
    while pending:
        binary = pending.pop()
        for soname in set(needed_by(binary)) - origins.keys():
            found = [each / soname for each in search if (each / soname).exists()]
            if not found:
                sys.exit(f"{binary.name} needs {soname}, which is not in the sysroot")
            origins[soname] = found[0]
            pending.append(found[0])
    folder.mkdir(parents=True, exist_ok=True)
    for soname, file in origins.items():
        copy = Path(shutil.copyfile(file, folder / private_name(soname)))
        redirect(copy, folder, soname=copy.name)
    for binary in binaries:
        redirect(binary, folder)
    return sorted(origins.values())


def redirect(binary: Path, folder: Path, soname: str = "") -> None:
    """Makes the binary load the private libraries in that folder, and checks it."""
    binary.chmod(0o755)
    machine = "aarch64" if "AArch64" in output("readelf", "--file-header", binary) else "x86_64"
    # First: strip can damage what patchelf wrote.
    output(f"{machine}-linux-gnu-strip", "--strip-unneeded", binary)
    use_older_wait(binary)
    needed = needed_by(binary)
    # One change in each call: patchelf 0.14 mixes up several.
    for name in needed:
        output("patchelf", "--replace-needed", name, private_name(name), binary)
    if soname:
        output("patchelf", "--set-soname", soname, binary)
    if needed:
        way = os.path.relpath(folder, binary.parent)
        # RPATH, not RUNPATH: then the program's own path counts too. conda's Python finds its newer
        # libstdc++ by that, which an extension that is imported after ours may need.
        output("patchelf", "--force-rpath", "--set-rpath", f"$ORIGIN/{way}", binary)
    else:  # a copy in another directory must not load libraries from beside it
        output("patchelf", "--remove-rpath", binary)
    check_floor(binary)


def imports_of(binary: Path) -> list[tuple[str, str]]:
    """The symbols that it needs in a version, and those versions."""
    return re.findall(r" (\S+)@(\S+) \(\d+\)$",
                      output("readelf", "--wide", "--dyn-syms", binary), re.MULTILINE)


def elf_hash(name: str) -> bytes:
    value = 0
    for byte in name.encode():
        value = (value << 4) + byte
        value = (value ^ (value >> 24 & 0xF0)) & 0x0FFFFFFF
    return struct.pack("=I", value)


def use_older_wait(binary: Path) -> None:
    """Binds std::condition_variable::wait to the version that GCC 11 has too.

    GCC 12 gave it a new version only so that pthread_cancel can unwind through it, and Holdfast
    cancels no thread. No compiler flag selects the older version.
    """
    if [symbol for symbol, version in imports_of(binary) if version == NEW_WAIT] != [WAIT]:
        return
    table = output("readelf", "--wide", "--version-info", binary).partition("Version needs")[2]
    start = re.findall(r"Offset: (\w+)", table)[0]
    (entry,) = re.findall(rf"(\w+): +Name: {NEW_WAIT} ", table)
    at = int(start, 16) + int(entry, 16)  # an entry begins with the hash of its name
    data = bytearray(binary.read_bytes())
    assert data[at:at + 4] == elf_hash(NEW_WAIT) and data.count(NEW_WAIT.encode()) == 1, binary
    data[at:at + 4] = elf_hash(OLD_WAIT)
    binary.write_bytes(data.replace(NEW_WAIT.encode(), OLD_WAIT.encode()))


def is_above_floor(version: str) -> bool:
    family, _, number = version.partition("_")
    if family not in FLOOR:
        return False  # of a private library
    if not re.fullmatch(r"[\d.]+", number):
        return family == "GLIBC"  # GLIBC_PRIVATE, or a feature of newer loaders
    return tuple(map(int, number.split("."))) > FLOOR[family]


def check_floor(binary: Path) -> None:
    table = output("readelf", "--wide", "--version-info", binary).partition("Version needs")[2]
    if above := sorted(filter(is_above_floor, re.findall(r"Name: (\S+)", table))):
        symbols = [f"{symbol}@{version}" for symbol, version in imports_of(binary)
                   if version in above]
        sys.exit(f"{binary.name} needs more than glibc 2.34 and GCC 11's libstdc++: "
                 + ", ".join(symbols or above))
