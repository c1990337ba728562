"""What each package tells its logger, and that a broken logger costs no lock."""

import json

import pytest

from cell import wait_for
from gateway import Gateway
from locks_test import holders

PRINTS = {"DRIVER_LOGGER": "prints"}


def test_each_loss_is_logged_once_and_no_other_end_of_a_hold(start, cell, name):
    client = start(cell.endpoints, PRINTS)
    client.hold(name, ttl=600_000).release().ok()
    overlong = client.hold(name, ttl=600_000, max_hold=1)
    forced = client.hold(name, ttl=600_000)
    cell.change("release-force", name, "--token", forced.token, "--reason", "test")
    for grant in overlong, forced, forced:
        assert grant.release().reply().kind == "lost"
    client.hold(name, ttl=600_000)
    client.call("close").ok()
    quoted = json.dumps(name, ensure_ascii=False)
    assert [line.partition("): ")[0] for line in client.logged] == [
        f"holdfast: lost the lock {quoted} (token {grant.token}" for grant in (overlong, forced)]
    assert "maximum hold" in client.logged[0]


def test_the_default_logger_writes_to_stderr(start, cell, name, capfd):
    start(cell.endpoints).hold(name, max_hold=1)
    said = []
    wait_for(lambda: said.append(capfd.readouterr().err) or "lost the lock" in "".join(said),
             "the loss is logged", 60)


def test_an_outage_of_many_holds_takes_few_lines(start, api, name, stack):
    gateway = stack.enter_context(Gateway(api.address))
    client = start(gateway.address, PRINTS)
    grants = [client.hold(f"{name}{n}", ttl=4000) for n in range(30)]
    gateway.rule = lambda step, forward: (502, b"down") if step == "renew" else forward()
    for grant in grants:
        grant.lost.result(60)
    client.call("close").ok()
    overdue = [line for line in client.logged if "holdfast: a renewal is overdue: " in line]
    *named, rest = [line for line in client.logged if line not in overdue]
    assert 1 <= len(overdue) <= 2
    assert len(named) == 10 and all("deadline" in line for line in named), named
    assert rest == "holdfast: lost 20 more locks"


@pytest.mark.parametrize("fault", ["throws", "hangs"])
def test_a_broken_logger_delays_no_renewal_and_no_release(start, api, name, stack, fault):
    gateway = stack.enter_context(Gateway(api.address))
    client = start(gateway.address, {"DRIVER_LOGGER": fault})
    gateway.rule = lambda step, forward: forward() if step != "renew" or client.logged else None
    healthy = client.hold(name, ttl=5000)
    client.hold(name + "2", ttl=600_000, max_hold=4500).lost.result(60)
    wait_for(lambda: not holders(api, name + "2"), "it is released", 60)
    assert "overdue" in client.logged[0] and healthy.held()
    client.call("close").ok()
