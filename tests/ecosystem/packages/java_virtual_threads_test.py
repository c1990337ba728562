"""The Java client keeps its locks while the program's virtual threads occupy every carrier."""

import pytest

from installed import DRIVERS, beside, run
from runtimes import programs_of

on_new_jdks = pytest.mark.parametrize("jdk", ["newest-runtimes", "jdk26"])


@pytest.fixture(name="check_holder")
def fixture_check_holder(jdk, commands, cell, name, tmp_path, measured):
    java = programs_of(jdk) / "java"
    measured(run(java, "--version", cwd=tmp_path).splitlines()[0])
    _, *program = beside(commands("java")[0], DRIVERS / "BusyCarriers.java")
    cell.wait_leader(timeout=60)

    def check_holder(workload, *options):
        output = run(java, *options, *program, workload, name, cwd=tmp_path,
                     HOLDFAST_ENDPOINTS=cell.endpoints)
        assert "held=true starved=true" in output, output
    return check_holder


@on_new_jdks
def test_a_batch_of_virtual_threads_that_call_the_client_costs_no_lock(check_holder):
    check_holder("batch", "-Djdk.virtualThreadScheduler.parallelism=4")


@on_new_jdks
def test_a_long_task_on_the_only_carrier_costs_no_lock(check_holder):
    check_holder("long-task", "-XX:ActiveProcessorCount=1")
