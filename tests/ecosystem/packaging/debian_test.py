"""What can be checked of debian/ in seconds. fresh_root_test.py builds and installs it."""

import fnmatch
import os
import re
import shutil

import pytest

from cell import ROOT
from tools import attempt, introspect, packages_of, run, version

DEBIAN = ROOT / "debian"
# Notes its arguments. It answers `show` with $STATE, and `is-enabled` with $ENABLED.
SYSTEMCTL = """#!/bin/sh
echo "$*" >>"$CALLS"
case $* in *ActiveState*) echo "$STATE" ;; *is-enabled*) exit "$ENABLED" ;; esac
"""
# Systemd seems to run, and $1 is the policy for services.
UNDER_SYSTEMD = """
mount -t tmpfs none /run && mkdir -p /run/systemd/system && mount -t tmpfs none /usr/sbin
printf '#!/bin/sh\\nexit %s\\n' "$1" >/usr/sbin/policy-rc.d && chmod +x /usr/sbin/policy-rc.d
shift && exec "$@"
"""


def test_all_lists_of_build_dependencies_agree():
    control = (DEBIAN / "control").read_text(encoding="utf-8")
    depends = set(re.findall(r"^ ([\w+.-]+),$", control.partition("\n\n")[0], re.MULTILINE))
    build = packages_of("build") - {"ccache", "g++"}
    assert {name for name in depends if not name.startswith("dh-")} == build - {"doctest-dev"}
    meson = (ROOT / "meson.build").read_text(encoding="utf-8")
    meson = meson.partition("foreach package, is_missing")[2]
    assert set(re.findall(r"^  '([\w+.-]+)': ", meson, re.MULTILINE)) == build - {
        "meson", "ninja-build"}


def test_the_version_is_the_same_everywhere():
    assert (DEBIAN / "changelog").read_text(encoding="utf-8").startswith(f"holdfast ({version()})")
    for name in ("packaging/compose.yaml", "packaging/statefulset.yaml", "docs/install.md",
                 "packaging/backup-cronjob.yaml", "packaging/example-cronjob.yaml"):
        text = (ROOT / name).read_text(encoding="utf-8")
        assert set(re.findall(r"localhost/holdfast:(\S+)", text)) == {version()}, name
    for name in ("docs/install.md", "docs/production.md", "docs/upgrade.md"):
        text = (ROOT / name).read_text(encoding="utf-8")
        assert set(re.findall(r"holdfast-(\d[\d.]*\d)", text)) == {version()}, name


@pytest.mark.skipif(not shutil.which("dh_compress"), reason="needs debhelper")
def test_the_packaged_manual_has_no_dead_link(tmp_path):
    shutil.copytree(DEBIAN, tmp_path / "debian")
    (tmp_path / "packaging").symlink_to(ROOT / "packaging")
    installed = tmp_path / "debian/lockctl/usr/share/doc/holdfast"
    shutil.copytree(ROOT / "docs", installed / "manual")
    run("debian/rules", "execute_after_dh_install", "override_dh_compress", cwd=tmp_path,
        env={**os.environ, "DH_OPTIONS": "-plockctl"})
    targets = {page.parent / link for page in installed.rglob("*.md")
               for link in re.findall(r"\]\(([\w/.-]+\.\w+)[#)]", page.read_text("utf-8"))}
    assert installed / "manual/troubles.md" in targets
    assert not [target for target in targets if not target.exists()]


@pytest.mark.skipif(not shutil.which("dh_shlibdeps"), reason="needs debhelper")
def test_the_packages_depend_on_debians_libstdcxx_whichever_the_loader_prefers(tmp_path):
    shutil.copytree(DEBIAN, tmp_path / "debian")
    (tmp_path / "debian/lockctl").mkdir()
    (tmp_path / "main.cc").write_text("int main() { throw 1; }")
    run("/usr/bin/g++", "main.cc", "-o", "debian/lockctl/program", cwd=tmp_path)
    shutil.copy(run("/usr/bin/g++", "-print-file-name=libstdc++.so.6").strip(), tmp_path)
    run("debian/rules", "override_dh_shlibdeps", cwd=tmp_path,
        env={**os.environ, "DH_OPTIONS": "-plockctl", "LD_LIBRARY_PATH": str(tmp_path)})
    assert "libstdc++6" in (tmp_path / "debian/lockctl.substvars").read_text("utf-8")


def test_every_installed_file_has_a_package(tmp_path):
    rules = (DEBIAN / "rules").read_text(encoding="utf-8")
    options = re.search(r"^MESON_OPTIONS = (.*)", rules, re.MULTILINE)[1].split()
    run("meson", "setup", tmp_path, ROOT, "--prefix=/usr", "--libdir=lib/triplet", *options)
    installed = {path.lstrip("/") for path in introspect(tmp_path, "installed").values()}
    patterns = [line.split()[0] for file in DEBIAN.glob("*.install")
                for line in file.read_text(encoding="utf-8").splitlines()]
    matches = {pattern: {path for path in installed if fnmatch.fnmatch(path + "/", pattern + "/*")}
               for pattern in patterns}
    assert all(matches.values()), matches
    assert set().union(*matches.values()) == installed
    assert "lib/systemd/system/holdfastd.service" in installed, "debhelper sees it only there"
    assert {page.name for page in ROOT.glob("man/*.[1-8]")} <= set(map(os.path.basename, installed))


@pytest.mark.needs("namespaces")
@pytest.mark.parametrize("state, enabled, policy, job", [
    ("inactive", True, 0, "start"),
    ("active", True, 0, "restart"),
    ("activating", False, 0, "restart"),  # started by hand, and without a majority
    ("inactive", False, 0, None),
    ("active", True, 101, None),
])
def test_an_upgrade_only_queues_the_start(tmp_path, state, enabled, policy, job):
    (tmp_path / "systemctl").write_text(SYSTEMCTL, encoding="utf-8")
    (tmp_path / "systemctl").chmod(0o755)
    environment = {"PATH": f"{tmp_path}:/usr/bin:/bin", "CALLS": str(tmp_path / "calls"),
                   "STATE": state, "ENABLED": str(int(not enabled))}
    run("unshare", "-mn", "sh", "-ec", UNDER_SYSTEMD, "sh", str(policy),
        DEBIAN / "holdfastd.postinst", "configure", "0.0.1", env=environment)
    calls = (tmp_path / "calls").read_text(encoding="utf-8").splitlines()
    assert [call for call in calls if "start" in call] == (
        [f"--no-block {job} holdfastd.service"] if job else [])


def test_only_a_purge_deletes_data_and_it_says_so(tmp_path):
    data = tmp_path / "var/lib/holdfast"
    data.mkdir(parents=True)
    (data / "log.db").touch()

    def postrm(action):
        done = attempt(DEBIAN / "holdfastd.postrm", action,
                       env={"PATH": "/usr/bin:/bin", "DPKG_ROOT": str(tmp_path)})
        assert done.returncode == 0
        return done.stdout

    assert postrm("upgrade") == ""
    assert f"stays in {data}" in postrm("remove")
    assert (data / "log.db").exists()
    assert f"deleting the node's data in {data}" in postrm("purge")
    assert not data.exists()
    data.mkdir()
    (data / "data-elsewhere").write_text("/srv/holdfast\n", encoding="utf-8")
    assert "data stays in /srv/holdfast" in postrm("purge")
