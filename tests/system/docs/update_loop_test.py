"""The loop of kubernetes.md that updates pods, on a real cell whose pods all seem ready."""

import subprocess

import pages
from cell import wait_for

LOOP, PAST_A_WARNING = pages.blocks_of("docs/kubernetes.md", "sh")
LENIENT = LOOP.replace("lockctl status --check", PAST_A_WARNING.strip())
# Only a test that expects the loop to go on needs all of its tries, and pauses between them.
IMPATIENT = "sleep() { :; }; seq() { command seq 12; }"
KUBECTL = """
sleep() { command sleep 0.1; }
answers() { :; }
kubectl() {
  case $1 in
    exec) shift 3; answers && "$@" ;;
    delete) echo "deleted $3" ;;
  esac
}
"""
ALL = ["holdfast-2", "holdfast-1", "holdfast-0"]


def deleted_by(loop, shell, *functions):
    env = pages.environment(HOLDFAST_ENDPOINTS=shell.env["HOLDFAST_ENDPOINTS"])
    done = subprocess.run(["sh", "-c", "\n".join([KUBECTL, *functions, loop])], env=env,
                          capture_output=True, text=True, timeout=300, check=False)
    pods = [line.split()[1] for line in done.stdout.splitlines() if line.startswith("deleted ")]
    assert ("the update stopped" in done.stderr) == (pods != ALL)
    return pods


def test_it_deletes_pods_only_while_one_may_fail(cell, shell):
    assert deleted_by(LOOP, shell) == ALL
    assert not deleted_by(LOOP, shell, IMPATIENT, "answers() { [ $((try % 5)) != 0 ]; }")
    assert not deleted_by(LENIENT, shell, IMPATIENT, "answers() { false; }")
    cell.stop(3)
    assert not deleted_by(LOOP, shell, IMPATIENT)
    assert not deleted_by(LENIENT, shell, IMPATIENT)


def test_it_goes_past_a_warning_only_when_told_to(cell, shell):
    cell.stop(3)
    cell.start(3, args=["--heartbeat", "2s", "--election", "20s"])
    wait_for(lambda: "timers_differ" in shell.run("-o", "json", "status").stdout, "no warning")
    assert not deleted_by(LOOP, shell, IMPATIENT)
    assert deleted_by(LENIENT, shell) == ALL
