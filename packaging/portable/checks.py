"""The hardening of the release files, and the checks that fail ./dev dist if a file lacks it."""

import json
import re
import shlex
import sys
from pathlib import Path

from libraries import needed_by, output

# What debian/rules gets from dpkg-buildflags on Debian 12, whose compiler makes PIEs by default.
COMPILER_FLAGS = ("-fstack-protector-strong", "-D_FORTIFY_SOURCE=2", "-Wformat",
                  "-Werror=format-security")
LINKER_FLAGS = ("-Wl,-z,relro", "-Wl,-z,now")
# A property -> what readelf prints for a binary that has it.
PROPERTIES = {
    "a stack protector": r" __stack_chk_fail@",
    "RELRO": r"GNU_RELRO",
    "a dynamic section within RELRO": r"\.dynamic \.got",  # patchelf may have moved it
    "immediate binding": r"\(FLAGS(_1)?\).*NOW",
    "position-independent code": r"Type: +DYN",
    "a non-executable stack": r"GNU_STACK .* RW +0x",
}
OWN_SYMBOL = re.compile(r"\b(holdfast|std|__gnu_cxx)::")
BUNDLED_SYMBOL = re.compile(r"\b(capnp|fmt|kj|toml)::")


def check_commands(build: Path) -> None:
    """A binary can't show that all of its objects are hardened: a static OpenSSL alone makes it
    import the fortified functions. So the compiler's command lines are checked too."""
    for entry in json.loads((build / "compile_commands.json").read_text(encoding="utf-8")):
        words = shlex.split(entry["command"])
        lacking = [flag for flag in COMPILER_FLAGS if flag not in words]
        if ["-O0", *(word for word in words if word.startswith("-O"))][-1] == "-O0":
            lacking.append("optimization, which _FORTIFY_SOURCE needs")
        if lacking:
            sys.exit(f"{entry['file']} was compiled without {', '.join(lacking)}")


def check_hardening(folder: Path) -> None:
    """Of every ELF file in that directory."""
    for file in sorted(folder.rglob("*")):
        if not file.is_file() or not file.read_bytes().startswith(b"\x7fELF"):
            continue
        said = output("readelf", "--wide", "--file-header", "--segments", "--dynamic", "--dyn-syms",
                      file)
        if lacking := [name for name, sign in PROPERTIES.items() if not re.search(sign, said)]:
            sys.exit(f"{file.name} lacks {', '.join(lacking)}")


def check_self_contained(binary: Path) -> None:
    if needed := needed_by(binary):
        sys.exit(f"{binary.name} must work when it is copied alone, but needs {', '.join(needed)}")


def check_isolated(library: Path) -> None:
    """It neither offers an application the symbols of a bundled library, nor binds to those of the
    application's own copy."""
    check_self_contained(library)
    exported = output("nm", "--dynamic", "--defined-only", "--demangle", "--just-symbols", library)
    if foreign := [symbol for symbol in exported.splitlines()
                   if BUNDLED_SYMBOL.search(symbol) or not OWN_SYMBOL.search(symbol)]:
        sys.exit(f"{library.name} exports symbols of other libraries: {', '.join(foreign[:5])}")
