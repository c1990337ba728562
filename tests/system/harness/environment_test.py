"""Tests see nothing of the user's language, proxy and cell, and try their rights out."""

import os
import subprocess
import sys

import pytest

import environment
from cell import HARNESS, ROOT


def run_case(folder, text, under=(), **env):
    (folder / "conftest.py").write_bytes((ROOT / "tests/conftest.py").read_bytes())
    (folder / "x_test.py").write_text(f"import os, pytest\n{text}\n", encoding="utf-8")
    return subprocess.check_output([*under, sys.executable, "-B", "-m", "pytest", "-q"], cwd=folder,
                                   env={**os.environ, "PYTHONPATH": HARNESS, **env}, text=True)


def test_the_users_settings_reach_no_test(tmp_path):
    names = "LANGUAGE", "LC_ALL", "http_proxy", "ALL_PROXY", "HOLDFAST_CACERT", "HOLDFASTD_ID"
    said = run_case(tmp_path, "def test_a(): assert 'mine' not in os.environ.values()",
                    **dict.fromkeys(names, "mine"))
    assert "1 passed" in said


@pytest.mark.needs("capabilities", "other users")
def test_root_without_the_right_to_mount_skips_with_the_reason(tmp_path):
    said = run_case(tmp_path, "@pytest.mark.needs('other users')\ndef test_a(): pass\n"
                              "@pytest.mark.needs('mounts')\ndef test_b(): assert False",
                    under=["setpriv", "--inh-caps=-all", "--bounding-set=-sys_admin"])
    assert "1 passed, 1 skipped" in said
    assert "test_b: needs root's rights, for mounts: unshare" in said


@pytest.mark.parametrize("is_long", [False, True])
def test_only_a_long_run_draws_fresh_seeds(monkeypatch, is_long):
    monkeypatch.delenv("HOLDFAST_SEED", raising=False)
    monkeypatch.setattr(environment, "IS_LONG", is_long)
    assert (len({environment.seed() for _ in range(3)}) > 1) == is_long
