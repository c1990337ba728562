"""Spin checks the model of the lease rules, and that it needs each of them."""

import pathlib
import re
import shutil
import subprocess

import pytest

MODEL = pathlib.Path(__file__).with_name("leases.pml")
RULES = re.findall(r"^#ifndef NO_(\w+)", MODEL.read_text(), re.MULTILINE)

pytestmark = pytest.mark.skipif(not shutil.which("spin"), reason="spin is not installed")


def search(directory, *defined):
    shutil.copy(MODEL, directory)
    for command in (["spin", *(f"-D{name}" for name in defined), "-a", MODEL.name],
                    ["cc", "-w", "-DSAFETY", "-o", "pan", "pan.c"],
                    ["./pan", "-n", "-m1000000"]):
        done = subprocess.run(command, cwd=directory, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.parametrize("scene", ["CHECKPOINTS", "FORCE"])
def test_the_rules_keep_the_promises_in_every_state(tmp_path, scene):
    report = search(tmp_path, scene)
    assert "errors: 0" in report
    assert not re.search("too small|not completed|out of memory", report)


@pytest.mark.parametrize("rule", RULES)
def test_without_a_rule_there_is_a_counter_example(tmp_path, rule):
    is_of_force = rule.startswith(("L7", "G12"))
    report = search(tmp_path, "FORCE" if is_of_force else "CHECKPOINTS", f"NO_{rule}")
    assert re.search("assertion violated .*" + ("passed_on" if is_of_force else "expired"), report)
