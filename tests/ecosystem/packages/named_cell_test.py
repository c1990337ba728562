"""With cell:ID among its endpoints, each of the six clients uses that cell's family alone."""

import json

import pytest

from cell import Cell, own_address
from cell_fixtures import cell_fixture
from driver import Driver
from gateway import Gateway
from http_api import Api
from locks_test import holders
from probes import FAILED, NATIVE, OK, PACKAGES
from proxy import Proxy

cell = cell_fixture(nodes=1, scope="module")
stray = cell_fixture(nodes=1, scope="module")
DEAD = f"{own_address()}:7299"


@pytest.fixture(scope="module", name="item")
def fixture_item(cell):
    return "cell:" + cell.status()["cell"]


@pytest.fixture(name="outcomes")
def fixture_outcomes(probe, cell, stray):
    """outcomes(*endpoints) takes a lock by each. Returns how many each cell has granted."""
    def grants(of):
        return of.lockctl("-o", "json", "history").stdout.count('"grant"')

    def outcomes(*lists, **how):
        before = grants(cell), grants(stray)
        lines, _ = probe([(OK, each, "", "", "") for each in lists], **how)
        assert [line.split()[0] for line in lines] == [OK] * len(lists), lines
        return grants(cell) - before[0], grants(stray) - before[1]
    return outcomes


def test_a_stray_counts_as_unreachable(outcomes, client, cell, stray, item):
    revision = stray.status()["revision"]
    assert outcomes(f"{stray.endpoints},{cell.endpoints},{item}",
                    f"{item},{cell.endpoints},{stray.endpoints}") == (2, 0)
    assert client in PACKAGES or stray.status()["revision"] == revision  # those leave empty leases


def test_the_error_names_both_cells(client, probe, commands, cell, stray, item):
    endpoints, before = f"{DEAD},{stray.endpoints},{item}", stray.status()
    if client in ("node", "java"):  # their probes give up from outside, and so hear no cause
        with Driver(commands(client)[0], endpoints) as driver:
            line = " ".join(driver.lock("any", timeout=3000).reply())
    else:
        (line,), _ = probe([(FAILED, "", "", "", "")], failing_ms="3000",
                           HOLDFAST_ENDPOINTS=endpoints)
    assert line.startswith(FAILED) and before["cell"] in line and cell.status()["cell"] in line


@pytest.mark.needs("mounts")
def test_the_other_addresses_of_a_name_are_tried(outcomes, cell, stray, item, stack, tmp_path):
    """The host `cell` has a stray, a node without a cell, and nobody before the true node."""
    hosts = [f"127.{200 + n}.{own_address().split('.', 2)[2]}" for n in range(4)]
    unfounded = stack.enter_context(Cell(nodes=3, start=False))
    unfounded.start(1)
    unfounded.wait_logged(1, "listening")
    for host, target in zip(hosts, [stray.endpoints, unfounded.nodes[1].address, None,
                                    cell.endpoints]):
        if target:
            stack.enter_context(Proxy(target, address=f"{host}:7420"))
    (tmp_path / "hosts").write_text("".join(f"{host} cell\n" for host in hosts))
    under = ["unshare", "-m", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"',
             tmp_path / "hosts"]
    assert outcomes(f"cell:7420,{item}", f"{item} cell:7420", under=under) == (2, 0)


def test_a_balancer_may_give_each_connection_to_another_cell(outcomes, cell, stray, item, stack):
    balancer = stack.enter_context(Proxy(f"{stray.endpoints},{stray.endpoints},{cell.endpoints}"))
    assert outcomes(*[f"{balancer.address},{item}"] * 3) == (3, 0)


def test_a_restored_cell_needs_no_new_item_but_is_still_refused_beside_the_old_one(
        probe, client, cell, item, stack):
    restored = stack.enter_context(Cell(nodes=1))
    restored.restore(cell.save_backup())
    assert restored.status()["cell"] not in item
    (alone, both), _ = probe([(OK, f"{restored.endpoints},{item}", "", "", ""),
                              (OK, f"{restored.endpoints},{cell.endpoints},{item}", "", "", "")])
    assert alone.split()[0] == OK and "two cells" in both, (alone, both)
    assert "stop the unwanted cell" not in both or client in NATIVE


def test_a_client_that_has_its_cell_leaves_a_connection_to_a_stray(
        start, cell, stray, item, name, stack):
    gateway = stack.enter_context(Gateway(cell.endpoints))
    client = start(f"{gateway.address},{item}")
    client.hold(name, ttl=600_000)
    gateway.route(stray.endpoints, cell.endpoints)
    assert client.lock(name + "2", ttl=600_000, timeout=20_000).reply().kind == "ok"


def test_a_holder_leaves_a_connection_that_leads_to_a_stray(start, cell, stray, item, name, stack):
    for nodes in (cell, stray), (cell, cell, stray):
        balancer = stack.enter_context(Proxy(",".join(each.endpoints for each in nodes)))
        grant = start(f"{balancer.address},{item}").hold(name, ttl=3000, shared=1)
    with pytest.raises(TimeoutError):
        grant.lost.result(3)
    assert len(holders(Api(cell.endpoints), name)) == 2


def test_a_package_opens_no_hold_behind_an_address_that_has_changed_its_cell(
        start, cell, stray, item, name, stack):
    gateway = stack.enter_context(Gateway(cell.endpoints))
    gateway.rule = lambda step, forward: forward(*[stray.endpoints] * (step == "open"))
    client = start(f"{gateway.address},{item}")
    assert client.lock(name, timeout=1500).reply().kind in ("busy", "failed")
    assert "open" in gateway.steps and "acquire" not in gateway.steps
    assert not holders(Api(stray.endpoints), name)


@pytest.fixture(name="refuser")
def fixture_refuser(cell, stack):
    """refuser(code): the address of a stray that rejects every stream."""
    def refuser(code):
        gateway = stack.enter_context(Gateway(cell.endpoints))
        body = json.dumps({"error": {"code": code, "message": f"it says {code}"}}).encode()
        gateway.rejection = 421 if code == "unknownHost" else 403, body
        return gateway.address
    return refuser


def test_a_refusal_that_may_be_a_strays_counts_only_if_no_node_does_better(
        start, refuser, cell, item, name):
    strays = [refuser(code) for code in ("unknownHost", "unauthenticated", "permissionDenied")]
    start(",".join([*strays, cell.endpoints, item])).hold(name).release().ok()
    assert "it says permissionDenied" in start(f"{strays[2]},{item}").lock(name).reply(20).text


def test_a_holder_leaves_a_connection_to_a_stray_that_refuses_its_host(
        start, refuser, cell, item, name, stack):
    gateway, other = stack.enter_context(Gateway(cell.endpoints)), refuser("unknownHost")
    grant = start(f"{gateway.address},{item}").hold(name, ttl=3000)
    gateway.route(other, cell.endpoints)
    with pytest.raises(TimeoutError):
        grant.lost.result(3.5)
    grant.release().ok()


def test_describe_reads_only_from_the_own_cell(start, cell, stray, item, name, stack):
    own = stack.enter_context(Gateway(cell.endpoints))
    bound = start(own.address)
    holder = f"0 {bound.hold(name, ttl=600_000).token},"
    pinned = start(f"{stray.endpoints},{own.address},{item}")
    assert pinned.call("describe", name=name).ok().startswith(holder)
    undecided = start(f"{stray.endpoints},{own.address}")
    assert "two cells" in undecided.call("describe", name=name).reply().text

    own.route(stray.endpoints)
    call = bound.call("describe", name=name)
    with pytest.raises(TimeoutError):
        call.reply(2)
    own.route(cell.endpoints)
    assert call.ok().startswith(holder)
