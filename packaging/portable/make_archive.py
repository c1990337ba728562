"""Fills the archive's folder from an installation with the prefix /usr.

usage: make_archive.py VERSION SYSROOT BUILD INSTALLED FOLDER
"""

import shutil
import sys
from pathlib import Path

import checks
import libraries
import notices
from manual_links import copy_linked_pages, unlink_sources

# In the installation -> in the archive.
CONTENTS = {path: path for path in (
    "bin", "include", "lib", "share/bash-completion", "share/fish", "share/holdfast", "share/man",
    "share/doc/holdfast/manual", "share/doc/holdfast/examples")} | {
    "share/zsh/vendor-completions": "share/zsh/site-functions"}
# In this directory -> in the archive. Meson's holdfast.pc demands the bundled libraries' packages.
TEMPLATES = {"README.md.in": "README.md", "holdfast.pc.in": "lib/pkgconfig/holdfast.pc"}
# In `packaging` -> in this directory of the archive. The plugin finds the others beside itself.
KUBERNETES_DIR = "share/holdfast/kubernetes"
KUBERNETES_FILES = ("backup-cronjob.yaml", "example-cronjob.yaml", "kubectl-holdfast",
                    "plugin-role.yaml", "statefulset.yaml")


def copy_kubernetes_files(folder: Path) -> None:
    packaging, target = Path(__file__).resolve().parents[1], folder / KUBERNETES_DIR
    shutil.copytree(packaging / "kubectl_holdfast", target / "kubectl_holdfast",
                    ignore=shutil.ignore_patterns("__pycache__"))
    for name in KUBERNETES_FILES:
        shutil.copy(packaging / name, target)


def main(version: str, sysroot: Path, build: Path, installed: Path, folder: Path) -> None:
    checks.check_commands(build)
    for source, target in CONTENTS.items():
        shutil.copytree(installed / "usr" / source, folder / target, symlinks=True,
                        ignore=shutil.ignore_patterns("python"))  # its examples need a wheel
    copy_linked_pages(folder / "share/doc/holdfast")
    unlink_sources(folder / "share/doc/holdfast")
    shutil.copy(Path(__file__).with_name("setup.sh"), folder)
    copy_kubernetes_files(folder)
    for source, target in TEMPLATES.items():
        text = Path(__file__).with_name(source).read_text(encoding="utf-8")
        (folder / target).write_text(text.replace("@version@", version), encoding="utf-8")
    library = (folder / "lib/libholdfast.so").resolve()
    copied = libraries.bundle([library, *folder.glob("bin/*")], folder / "lib/holdfast",
                              *sysroot.glob("usr/lib/*-linux-gnu"))
    checks.check_hardening(folder)
    checks.check_self_contained(folder / "bin/lockctl")
    checks.check_isolated(library)
    inputs = copied + notices.inputs_of(build, of_extension=False)
    notices.write(folder, version, notices.debian_parts(inputs, sysroot))


if __name__ == "__main__":
    main(sys.argv[1], *map(Path, sys.argv[2:]))
