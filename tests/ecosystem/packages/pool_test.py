"""Which idle session a package uses again, and whose failure it gives as the cause of a loss."""

import json

from cell import wait_for
from gateway import Gateway
from locks_test import leases_of


def test_the_sessions_of_a_burst_end_while_the_client_stays_busy(start, cell, api, name):
    client = start(cell.endpoints)
    for grant in [client.hold(f"{name}{n}", ttl=3000) for n in range(5)]:
        grant.release()

    def has_shrunk():
        for _ in range(10):
            client.hold(name, ttl=3000).release().reply()
        return len(leases_of(api, client)) <= 1
    wait_for(has_shrunk, "one session is left")


def test_a_loss_has_the_failure_of_its_own_renewal_as_its_cause(start, api, name, stack):
    gateway = stack.enter_context(Gateway(api.address))
    client = start(gateway.address, {"DRIVER_LOGGER": "prints"})
    tokens = [client.hold(f"{name}{n}", ttl=4000).token for n in range(2)]

    def refuse_each_in_its_own_words(_, forward):
        results = json.loads(forward()[1])["results"]
        return 200, json.dumps({"results": [
            {"error": {"code": "permissionDenied", "message": f"<{each['holds'][0]['token']}>"}}
            for each in results]}).encode()
    gateway.batch_rule = refuse_each_in_its_own_words
    gateway.rule = lambda step, forward: (502, b"another lock's")
    client.lock(name, ttl=4000)

    def losses():
        return [line for line in client.logged if "lost the lock" in line]
    wait_for(lambda: len(losses()) == 2, "both losses are logged")
    for token in tokens:
        (line,) = [line for line in losses() if f"(token {token})" in line]
        assert f"<{token}>" in line
