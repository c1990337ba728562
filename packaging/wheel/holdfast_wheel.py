"""Part of the wheel only: starts its programs, and names the system's libraries that are missing.

It lies outside the package, so that starting lockctl doesn't import all of that.
"""

import os
import signal
import sys

_PACKAGE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "holdfast")


def require_libraries() -> None:
    """Raises ImportError with the Debian packages to install, if a library is missing."""
    with open(f"{_PACKAGE}/lib/needs.txt", encoding="utf-8") as needs:
        absent = {os.path.basename(path): package for path, package in map(str.split, needs)
                  if not os.path.exists(path)}
    if not absent:
        return
    # They may lie elsewhere than on the machine that built the wheel. The loader knows.
    import glob
    import subprocess
    binaries = [file for pattern in ("*.so", "bin/*", "lib/*.so.*")
                for file in glob.glob(f"{glob.escape(_PACKAGE)}/{pattern}")]
    loaded = subprocess.run(["ldd", *binaries], capture_output=True, text=True, check=False).stdout
    missing = {package for name, package in absent.items() if f"{name} => not found" in loaded}
    if missing:
        raise ImportError("holdfast needs more of the system's libraries. On Debian: apt install "
                          + " ".join(sorted(missing)))


def lockctl() -> None:
    _become("lockctl")


def holdfastd() -> None:
    _become("holdfastd")


def _become(name: str) -> None:
    try:
        require_libraries()
    except ImportError as error:
        print(f"{name}: {error}", file=sys.stderr)
        sys.exit(127)  # as the loader does
    # Python ignores two signals, and may have set LC_CTYPE. The command of `lockctl run` must
    # inherit neither.
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    signal.signal(signal.SIGXFSZ, signal.SIG_DFL)
    program = f"{_PACKAGE}/bin/{name}"
    os.execve(program, [program, *sys.argv[1:]], _first_environment())


def _first_environment() -> dict[bytes, bytes]:
    try:
        with open("/proc/self/environ", "rb") as file:
            entries = [entry.partition(b"=") for entry in file.read().split(b"\0")]
    except OSError:
        return dict(os.environb)
    return {name: value for name, _, value in entries if name}
