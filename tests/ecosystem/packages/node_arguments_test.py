"""An invalid argument to the Node client may fail its call, but must not end the process later."""

from installed import DRIVERS, beside, run


def test_no_invalid_argument_ends_the_process_or_costs_a_lock(commands, cell, tmp_path):
    program = beside(commands("node")[0], DRIVERS / "invalid_arguments.mjs")
    assert "survived" in run(*program, cwd=tmp_path, HOLDFAST_ENDPOINTS=cell.endpoints)
