"""The HTTP rows of `./dev bench --cost` measure what their names say."""

import contextlib
import dataclasses
import os
import subprocess

import pytest

from builds import Build
from cost import COST_LOADS, count_load, fresh_cell


@pytest.mark.parametrize("name, receiver", [
    ("batch-64", "leader"), ("batch-64-rules", "leader"), ("batch-64-rules-forwarded", "forwarder"),
    ("http-64-rules-forwarded", "forwarder")])
def test_a_row_loads_the_node_of_its_role_with_rules_if_it_says_so(tmp_path, name, receiver):
    load = dataclasses.replace(COST_LOADS[name], operations_each=1)
    is_forbidden = []

    @contextlib.contextmanager
    def count_descriptors(node, counts):
        yield
        counts["descriptors"] = len(os.listdir(f"/proc/{node.process.pid}/fd"))
        done = subprocess.run([cell.build.lockctl, "--endpoints", node.address, "key", "put",
                               "elsewhere", "value"], env=cell.env, capture_output=True, text=True,
                              check=False)
        is_forbidden.append("bench may not use elsewhere" in done.stderr)

    with fresh_cell(Build.own(), load, tmp_path / "cell") as cell:
        costs = count_load(cell, load, count_descriptors)
    assert is_forbidden == ["-rules" in name] * 3
    assert set(costs) == {"leader", receiver, "follower"}
    # The figures are for one pair, so the clients' connections add 1 on the node that has them.
    assert [role for role in costs
            if costs[role]["descriptors"] > costs["follower"]["descriptors"] + 0.5] == [receiver]
