"""L7 on real daemons: a lock-delay counts from when the forced release takes effect."""

import time

import pytest

import holdfast
from slow_disks import FOR_EVER, cell_with_disks, set_sync_ms

DELAY, LONG = 2.0, 60.0


@pytest.mark.parametrize("nodes", [1, 3])
def test_stalled_disks_do_not_use_up_the_lock_delay(nodes):
    with cell_with_disks(nodes, "--election", "1500ms") as (cell, shell, _), \
            holdfast.connect(cell.endpoints) as connection:
        grant = connection.session(30.0, lock_delay=DELAY).lock("x").acquire()
        waiter = connection.session(30.0)
        set_sync_ms(cell, cell.nodes, FOR_EVER)
        force = shell.start("--timeout", "1m", "release-force", "x", "--token", str(grant.token),
                            "--reason", "stuck")
        time.sleep(DELAY + 1)  # the fault
        assert grant.held
        back = time.monotonic()
        set_sync_ms(cell, cell.nodes, 0)
        assert waiter.lock("x").acquire(timeout=LONG)
        assert time.monotonic() - back >= 0.98 * DELAY
        assert force.wait(LONG) == 0
