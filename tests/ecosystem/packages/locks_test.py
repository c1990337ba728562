"""What each package offers, against a healthy cell."""

import os
import pwd
import socket
import time

import pytest

import installed
from cell import own_address, wait_for
from gateway import Gateway


def holders(api, name):
    return api.get("lock", name=name).ok()["holders"]


def leases_of(api, driver):
    found, page = [], {"items": [], "more": True}
    while page["more"]:
        page = api.get("leases", **({"after": found[-1]["id"]} if found else {})).ok()
        found += page["items"]
    return [each for each in found if each["owner"]["pid"] == driver.process.pid]


def test_the_example_of_the_readme_takes_a_lock(commands, language, cell, tmp_path):
    said = installed.run(*commands(language)[1], cwd=tmp_path, HOLDFAST_ENDPOINTS=cell.endpoints)
    assert int(said.split()[1]) > 0


def test_two_holds_of_one_client_exclude_each_other(start, cell, api, name):
    client = start(cell.endpoints)
    first = client.hold(name, reason="audit")
    assert [(h["token"], h["owner"]["reason"]) for h in holders(api, name)] == [
        (first.token, "audit")]
    assert client.lock(name, timeout=0).reply().kind == "busy"
    assert client.lock(name, timeout=2000).reply().kind == "busy"
    api.wait_waiters(name, 0)
    second = client.lock(name)
    api.wait_waiters(name)
    assert first.held()
    first.release().ok()
    assert int(second.token) > int(first.token)
    first.release().ok()  # again: it must not touch the session, which another hold may have now
    assert second.held() and not first.held() and not first.lost.done()


def test_shared_locks_several_names_and_semaphores(start, cell, api, name):
    client = start(cell.endpoints)
    readers = [client.hold(name, shared=1) for _ in range(2)]
    assert client.lock(name + "2", also=name, timeout=0).reply().kind == "busy"
    assert not holders(api, name + "2")
    for reader in readers:
        reader.release().ok()
    both = client.hold(name + "2", also=name)
    assert holders(api, name) and holders(api, name + "2")[0]["token"] == both.token
    both.release().ok()
    assert not holders(api, name) and not holders(api, name + "2")
    two, one = (client.hold(name + "3", capacity=3, permits=n) for n in (2, 1))
    assert (two.permit_numbers, one.permit_numbers) == ([0, 1], [2])
    assert client.lock(name + "3", capacity=3, timeout=0).reply().kind == "busy"


def test_further_names_of_a_semaphore_are_locks(start, cell, api, name):
    client, both = start(cell.endpoints), {"capacity": 4, "permits": 2, "also": name}
    first = client.hold(name + "gpus", **both)
    assert first.permit_numbers == [0, 1] and api.get("lock", name=name).ok()["kind"] == "lock"
    assert client.lock(name + "gpus", timeout=0, **both).reply().kind == "busy"
    assert "semaphore" in client.lock(name, capacity=4).reply().text
    first.release().ok()
    for _ in range(2):
        client.hold(name + "gpus", shared=1, **both)
    assert [holder["mode"] for holder in holders(api, name)] == ["shared"] * 2


def test_describe_names_the_holders_and_counts_the_waiters(start, cell, api, name):
    name += "/../a+b&c=%41#?"
    client = start(cell.endpoints)
    assert client.call("describe", name=name).ok() == "0" and not leases_of(api, client)
    grants = {reason: client.hold(name, shared=1, reason=reason) for reason in ("audit", "report")}
    client.lock(name)
    api.wait_waiters(name)
    owner = holders(api, name)[0]["owner"]
    assert "driver" in owner["program"].lower()
    who = f"{owner['host']},{client.process.pid},{owner['program']},{pwd.getpwuid(os.getuid())[0]}"
    assert client.call("describe", name=name).ok().split() == [
        "1", *(f"{grant.token},{who},{reason}" for reason, grant in grants.items())]
    assert "512" in client.call("describe", name="n" * 513).reply().text
    client.call("close").ok()
    assert "closed" in client.call("describe", name=name).reply().text


def test_describe_believes_only_the_cell(start, api, name, stack):
    gateway = stack.enter_context(Gateway(api.address))
    client = start(gateway.address)
    grant = client.hold(name, ttl=600_000)
    strange = iter([(200, b"{}"), (404, b"<h1>Not Found</h1>")])
    gateway.rule = lambda step, forward: next(strange, None) or forward()
    assert client.call("describe", name=name).ok().startswith(f"0 {grant.token},")


def test_a_maximum_hold_counts_from_the_grant_and_frees_every_name(start, cell, api, name):
    client = start(cell.endpoints)
    began = time.monotonic()
    first = client.hold(name, ttl=600_000, max_hold=700)
    second = client.hold(name, also=name + "2", ttl=600_000, max_hold=700)
    assert not first.held()
    second.lost.result(60)
    assert time.monotonic() - began >= 1.4
    wait_for(lambda: not holders(api, name) and not holders(api, name + "2"), "both are free", 60)
    reply = second.release().reply()
    assert reply.kind == "lost" and "maximum hold" in reply.text


def test_a_maximum_hold_ends_with_its_grant(start, cell, name):
    client = start(cell.endpoints)
    year = client.hold(name + "2", max_hold=365 * 86_400_000)
    client.hold(name, max_hold=1000).release().reply()
    same_session = client.hold(name)
    client.hold(name + "3", max_hold=1100).lost.result(60)
    assert same_session.held() and year.held()


def test_a_minimum_hold_outlasts_the_maximum_hold(start, cell, api, name):
    grant = start(cell.endpoints).hold(name, ttl=600_000, min_hold=600_000, max_hold=100)
    grant.lost.result(60)
    wait_for(lambda: holders(api, name)[0].get("kept"), "only the minimum hold keeps it", 60)


@pytest.mark.parametrize("language", ["go"])
def test_a_grant_has_the_values_of_the_callers_context_but_not_its_end(start, cell, name):
    client = start(cell.endpoints)
    grant = client.hold(name, timeout=60_000)
    grant.cancel()
    assert client.call("context", of=grant.id).ok() == f"{grant.id} false <nil>"
    grant.release().ok()
    assert client.call("context", of=grant.id).ok() == f"{grant.id} false context canceled"


def test_a_minimum_hold_outlasts_the_release(start, cell, name):
    client = start(cell.endpoints)
    client.hold(name, min_hold=600_000).release().ok()
    assert client.lock(name, timeout=0).reply().kind == "busy"


def test_bad_input_says_what_is_right(start, cell, name):
    client = start(cell.endpoints)
    assert "500" in client.lock(name, ttl=10).reply().text
    assert "permits" in client.lock(name, capacity=1, permits=2).reply().text
    for max_hold in -1, 366 * 86_400_000:
        assert "maximum hold" in client.lock(name, max_hold=max_hold).reply().text
    assert client.hold(name).held()


def test_a_pair_costs_two_requests(start, api, name, stack):
    gateway = stack.enter_context(Gateway(api.address))
    client = start(gateway.address)
    for _ in range(20):
        client.hold(name, ttl=600_000).release().ok()
    assert gateway.steps == ["open", *["acquire", "release"] * 20]


def test_a_forced_lock_is_lost(start, cell, name):
    client = start(cell.endpoints)
    noticed, unnoticed = client.hold(name, ttl=6000), client.hold(name + "2", ttl=600_000)
    for lock, grant in (name, noticed), (name + "2", unnoticed):
        cell.change("release-force", lock, "--token", grant.token, "--reason", "test")
    assert unnoticed.release().reply().kind == "lost"
    noticed.lost.result(60)
    assert not noticed.held()
    assert noticed.release().reply().kind == "lost" and "taken" in noticed.release().reply().text


@pytest.mark.parametrize("language", ["node"])
def test_with_lock_rejects_after_a_loss(start, cell, api, name):
    work = start(cell.endpoints).call("with_lock", name=name, ttl=6000)
    (holder,) = wait_for(lambda: holders(api, name), "it is held")
    cell.change("release-force", name, "--token", holder["token"], "--reason", "test")
    assert work.reply().kind == "lost"


def test_an_idle_session_ends_by_itself(start, cell, api, name):
    client = start(cell.endpoints)
    client.hold(name, ttl=3000).release().ok()
    wait_for(lambda: not leases_of(api, client), "the lease is gone", 60)
    assert client.hold(name, ttl=3000).held()


def test_a_thousand_holds_need_no_threads_and_leave_nothing(start, language, cell, api, name):
    client = start(cell.endpoints)
    calls = [client.lock(f"{name}{n}", ttl=120_000, **{"async": 1}) for n in range(1000)]
    assert len({call.token for call in calls}) == 1000
    waiter = client.lock(name + "0")
    api.wait_waiters(name + "0")
    # The Go driver itself has a goroutine for each grant.
    most = 1500 if language == "go" else 50
    wait_for(lambda: int(client.call("threads").ok()) < most, "it has few threads", 30)
    client.call("close").ok()
    assert "closed" in waiter.reply().text and "closed" in client.lock(name).reply().text
    assert not calls[0].held() and calls[0].release().reply().kind == "lost"
    assert not api.get("locks", prefix=name).ok()["items"]
    assert all(not lease["holds"] for lease in leases_of(api, client))
    wait_for(lambda: int(client.call("threads").ok()) < 20, "its threads end", 30)


def test_the_lower_layer_takes_its_changes_in_turn(start, language, api, name):
    client = start(api.address)
    client.call("session_open", endpoint="http://" + api.address).ok()
    names = [f"{name}{n}" for n in range(8)]
    calls = [client.call("session_acquire", name=each, timeout=60_000) for each in names]
    assert [call.token for call in calls] == [holders(api, each)[0]["token"] for each in names]

    rival = api.open()
    rival.hold(name)
    assert client.call("session_acquire", name=name, timeout=300).reply().kind == "busy"
    if language != "node":  # its acquire takes no signal
        api.wait_waiters(name, 0)
        abandoned = client.call("session_acquire", name=name, timeout=60_000)
        api.wait_waiters(name)
        abandoned.cancel()
        assert abandoned.reply().kind == "cancelled"
    rival.close()
    later = client.call("session_acquire", name=name + "b", timeout=60_000)
    assert later.token == holders(api, name + "b")[0]["token"] and not holders(api, name)

    client.call("session_release", name=names[0], token=calls[0].token).ok()
    held = [client.call("session_holds", token=call.token).ok() for call in calls[:2]]
    assert held == ["false", "true"]
    client.call("session_close").ok()
    assert not api.get("locks", prefix=name).ok()["items"]


@pytest.mark.needs("mounts")
def test_a_name_means_all_of_its_addresses(start, api, name, stack, tmp_path):
    port = int(api.address.rpartition(":")[2])
    silent = "127.1." + own_address().split(".", 2)[2]  # it sorts first
    stack.enter_context(socket.create_server((silent, port)))
    (tmp_path / "hosts").write_text(f"{silent} locks\n{own_address()} locks\n")
    under = ["unshare", "-m", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"',
             tmp_path / "hosts"]
    assert start(f"locks:{port}", under=under).hold(name, ttl=3_600_000).held()


@pytest.mark.needs("mounts")
def test_an_unknown_host_is_a_failed_try(start, name, tmp_path):
    (tmp_path / "nsswitch.conf").write_text("hosts: files\n")
    under = ["unshare", "-m", "sh", "-c", 'mount --bind "$0" /etc/nsswitch.conf && exec "$@"',
             tmp_path / "nsswitch.conf"]
    reply = start("unknown.test:7420", under=under).lock(name, timeout=500).reply()
    assert reply.kind in ("busy", "failed")
