"""Only one changing command of `kubectl holdfast` runs at a time."""

import os
import signal
import threading
import time

import pytest

from stand_in_kubectl import LEASE, Rejected
from stand_in_operator import NEEDS, operator_fixture  # noqa: F401

pytestmark = NEEDS

SHORT_LEASE = {"HOLDFAST_TEST_LEASE_SECONDS": "4"}


def start_and_pause(operator, words, is_paused, **variables):
    """Holds back the first call that `is_paused`. Returns the process, and what resumes it."""
    has_paused, may_resume = threading.Event(), threading.Event()

    def before(call):
        if not has_paused.is_set() and is_paused(call):
            has_paused.set()
            may_resume.wait(300)

    operator.kubectl.before = before
    process = operator.start_plugin(words + " --yes", **variables)
    operator.wait_until(has_paused.is_set, "the command doesn't get there")
    return process, may_resume.set


def is_before_a_deletion(call):
    return "status" in call.command


def test_a_second_command_refuses_and_names_the_first_whose_lease_ctrl_c_removes(operator):
    operator.deploy()
    pods = operator.uids("pods")
    question = operator.start_plugin("scale 5")
    assert any("Plan:" in line for line in question.stdout)
    first, resume = start_and_pause(operator, "update", is_before_a_deletion)
    name = f"`kubectl holdfast update` (process {first.pid} "
    assert name in operator.finish(question, "y\n") and question.returncode == 1
    operator.refuses("abort", name)
    assert name in operator.changes_nothing("status")
    operator.changes_nothing("scale 5 --dry-run")
    operator.plugin("backup cell.hf")

    os.killpg(first.pid, signal.SIGINT)
    operator.wait_until(lambda: first.poll() is not None, "it doesn't exit")
    resume()
    assert "interrupted" in operator.finish(first) and LEASE not in operator.config_maps()
    assert operator.uids("pods") == pods


def test_a_command_that_was_killed_or_has_slept_changes_nothing_after_its_lease(operator):
    operator.deploy()
    pods = operator.uids("pods")

    killed, resume = start_and_pause(operator, "update", is_before_a_deletion, **SHORT_LEASE)
    killed.kill()
    resume()
    operator.finish(killed)
    begun = time.monotonic()
    sleeper, resume = start_and_pause(operator, "update", is_before_a_deletion, **SHORT_LEASE)
    assert time.monotonic() - begun > 4

    os.killpg(sleeper.pid, signal.SIGSTOP)
    resume()
    second, resume = start_and_pause(operator, "scale 5", lambda call: "member" in call.command)
    os.killpg(sleeper.pid, signal.SIGCONT)
    assert "has lost its lease to `kubectl holdfast scale`" in operator.finish(sleeper)
    assert sleeper.returncode == 1 and operator.uids("pods") == pods
    assert "scale" in operator.config_maps()[LEASE]["holder"]

    with operator.cluster.lock:
        del operator.cluster.config_maps[LEASE]
    first = len(operator.kubectl.calls)
    resume()
    assert "has lost its lease" in operator.finish(second) and second.returncode == 1
    assert not [call.words for call in operator.kubectl.calls[first:] if call.is_change]


@pytest.mark.parametrize("fault", ["rejected renewals", "a slow renewal", "a kuberc and no reads"])
def test_no_pod_is_deleted_on_a_check_that_an_api_outage_has_outdated(operator, fault):
    operator.deploy()
    kubectl, pods, checks = operator.kubectl, operator.uids("pods"), []
    kubectl.has_kuberc = "kuberc" in fault

    def before(call):
        if is_before_a_deletion(call):
            checks.append(time.monotonic())
        if len(checks) < 2:  # with STABLE_SECONDS=1, the second check is the last
            return
        elapsed_s = time.monotonic() - checks[1]
        if kubectl.has_kuberc:
            if (call.verb, call.targets[0]) == ("get", "pod") and elapsed_s < 15:
                raise Rejected("Error from server: etcdserver: request timed out")
        elif call.verb == "patch" and elapsed_s < 8:
            if fault == "rejected renewals":
                raise Rejected("Error from server: etcdserver: request timed out")
            time.sleep(8 - elapsed_s)

    kubectl.before = before
    process = operator.start_plugin("update --yes", **SHORT_LEASE)
    assert "the `update` is unfinished" in operator.finish(process).splitlines()[-1]
    assert process.returncode == 1 and operator.uids("pods") == pods
