"""Fills the archive's folder from an installation with the prefix /usr.

usage: make_archive.py VERSION BUILD INSTALLED FOLDER
"""

import re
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

CODE_OR_LINK = re.compile(r"^ *```.*?^ *```|\[([^][]*)\]\((?![a-z]+:)([^)#\s]+)[^)\s]*\)",
                          re.M | re.S)


def unlink_sources(manual: Path) -> None:
    """The pages also link to files that only the repository has. Those links become its paths."""
    for page in manual.rglob("*.md"):
        def text_for(link: re.Match[str], folder: Path = page.parent) -> str:
            if not link[2] or (folder / link[2]).exists():
                return link[0]
            return f"{link[1]} (`{link[2].replace('../', '')}` in the sources)"

        text = page.read_text(encoding="utf-8")
        page.write_text(CODE_OR_LINK.sub(text_for, text), encoding="utf-8")


def main(version: str, build: Path, installed: Path, folder: Path) -> None:
    for source, target in CONTENTS.items():
        shutil.copytree(installed / "usr" / source, folder / target,
                        ignore=shutil.ignore_patterns("cpp", "python"))  # examples for libraries
    unlink_sources(folder / "share/doc/holdfast/manual")
    shutil.copy(Path(__file__).with_name("setup.sh"), folder)
    copied = libraries.bundle(sorted(folder.glob("bin/*")), folder / "lib/holdfast")
    notices.write(folder, version,
                  notices.debian_parts(copied + notices.headers_of(build, of_extension=False)))


if __name__ == "__main__":
    main(sys.argv[1], *map(Path, sys.argv[2:]))
