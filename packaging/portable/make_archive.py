"""Fills the archive's folder from an installation with the prefix /usr.

usage: make_archive.py VERSION BUILD INSTALLED FOLDER
"""

import shutil
import sys
from pathlib import Path

import libraries
import notices

# In the installation -> in the archive.
CONTENTS = {path: path for path in (
    "bin", "lib/systemd", "lib/sysusers.d", "share/bash-completion", "share/fish", "share/holdfast",
    "share/man", "share/doc/holdfast/manual", "share/doc/holdfast/examples")} | {
    "share/zsh/vendor-completions": "share/zsh/site-functions"}


def main(version: str, build: Path, installed: Path, folder: Path) -> None:
    for source, target in CONTENTS.items():
        shutil.copytree(installed / "usr" / source, folder / target,
                        ignore=shutil.ignore_patterns("cpp", "python"))  # examples for libraries
    shutil.copy(Path(__file__).with_name("setup.sh"), folder)
    copied = libraries.bundle(sorted(folder.glob("bin/*")), folder / "lib/holdfast")
    notices.write(folder, version,
                  notices.debian_parts(copied + notices.headers_of(build, of_extension=False)))


if __name__ == "__main__":
    main(sys.argv[1], *map(Path, sys.argv[2:]))
