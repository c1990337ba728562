"""The Java client's threads share no lock with callers. A thread that a debugger has paused stands
in for a virtual thread without a carrier, so this test needs neither a new JDK nor a race."""

from installed import DRIVERS, beside, run


def test_the_client_works_while_a_caller_is_paused_with_any_of_its_locks(commands, cell, tmp_path):
    driver = commands("java")[0]
    beside(driver, DRIVERS / "PausedCaller.java")
    debugger = beside(driver, DRIVERS / "LockDebugger.java")
    cell.wait_leader(timeout=60)
    pauses = run(*debugger, cwd=tmp_path, HOLDFAST_ENDPOINTS=cell.endpoints)
    # Only callers share these two. They show that the debugger detects both kinds of lock.
    assert "[holdfast.LocalLocks.retain(" in pauses
    assert "[java.util.concurrent.locks.ReentrantLock.unlock(" in pauses
