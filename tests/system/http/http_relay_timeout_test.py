"""How a follower adjusts the TCP timeouts of the connections that forward HTTP requests (G11)."""

import collections
import itertools
import re

import pytest

from cell import wait_for
from http_api import Api
from secured import SecuredCell
from shell import traced

IDENTITIES = 5
USUAL_MS = 4000


def options_by_socket(trace):
    options = collections.defaultdict(list)
    for fd, name, value in re.findall(r"setsockopt\((\d+), \w+, (\w+), \[(\d+)\]",
                                      trace.read_text()):
        options[fd].append((name, int(value)))
    return options


@pytest.mark.needs("tracing")
def test_each_sockets_timeout_is_set_only_when_it_changes(ca, tmp_path):
    trace = tmp_path / "trace"
    with SecuredCell(ca, args=["--election", "6s"]) as cell:
        cell.wait_caught_up()
        leader, follower = cell.wait_leader(), cell.nodes[cell.follower()]
        for n in range(IDENTITIES):
            Api(follower.address, ca.client(f"worker-{n}")).open()

        def latest_timeouts():
            return [options[-1][1] for options in options_by_socket(trace).values()]

        def have_usual_timeouts():
            return latest_timeouts() == [USUAL_MS] * IDENTITIES

        with traced(follower.process.pid, "-f", "-e", "trace=setsockopt", output=trace):
            wait_for(have_usual_timeouts, "the leader has responded to a query")
            cell.pause(leader)
            wait_for(lambda: min(latest_timeouts()) > USUAL_MS, "all timeouts grow")
            cell.resume(leader)
            wait_for(have_usual_timeouts, "the timeouts return")
        for options in options_by_socket(trace).values():
            assert {name for name, _ in options} == {"TCP_USER_TIMEOUT"}
            assert all(one != other for one, other in itertools.pairwise(options))
