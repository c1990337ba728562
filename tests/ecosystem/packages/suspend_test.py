"""After a machine's suspend, a client notices a dead stream as quickly as before.

Timers stop during a suspend, and an idle stream's timer has 20 s to run. Each program reads the
lock "before", idles for 2 s, advances its client's clock by 30 s, and reads the lock "after".
node_test.py has Node's case.
"""

import shutil
import time

import pytest

from cell_fixtures import cell_fixture
from gateway import Gateway
from installed import DRIVERS, beside, copy_package, run

cell = cell_fixture(nodes=1, scope="module")


@pytest.mark.parametrize("language", ["go", "java"])
def test_a_request_after_a_suspend_leaves_a_dead_stream(commands, api, stack, tmp_path, language):
    gateway, arrivals = stack.enter_context(Gateway(api.address)), []

    def rule(request, forward):
        if request.query["name"] == "after":
            arrivals.append(time.monotonic())
            if len(arrivals) == 1:
                gateway.forget_connections()
        return forward()
    gateway.intercept("lock", rule)
    if language == "go":
        package = copy_package("go", tmp_path)
        shutil.copy(DRIVERS / "go_suspend_test.go", package)
        run("go", "test", "-vet=off", cwd=package, HOLDFAST_ENDPOINTS=gateway.address)
    else:
        run(*beside(commands("java")[0], DRIVERS / "Suspended.java"), cwd=tmp_path,
            HOLDFAST_ENDPOINTS=gateway.address)
    assert arrivals[1] - arrivals[0] < 12  # normally about 1 s
