"""The package's results have the fields that holdfast.h gives them."""

import dataclasses
import pathlib
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

import holdfast
from cell import wait_for

INCLUDE = pathlib.Path(__file__).resolve().parents[2] / "bindings/cpp/include/holdfast"
# Each with its struct, where that has another name.
RESULTS = {"Blocker": "", "CellStatus": "", "Drain": "", "Event": "", "Holder": "", "Identity": "",
           "KeyValue": "", "Leader": "", "LeaseInfo": "", "Limits": "QuotaLimits", "LockInfo": "",
           "NodeStatus": "", "Owner": "", "Quota": "", "TxnResult": "", "Waiter": "", "Why": ""}
# The fields that only C++ has, and those that only Python has.
DIFFERENCES = {
    "CellStatus": (set(), {"leader"}),
    "NodeStatus": ({"protection"}, set()),  # for `lockctl status`
    "Owner": ({"proven"}, {"name"}),
    "Quota": ({"of_owner", "name"}, {"prefix", "owner"}),
}


def fields_in_cpp(struct):
    """Its members, and the functions NAME_of() that stand for later ones. Without units."""
    text = re.sub(r"//.*", "", "".join(path.read_text() for path in INCLUDE.glob("*.h")))
    (body,) = re.findall(rf"^struct {struct} {{$(.*?)^}};", text, re.M | re.S)
    members = re.sub(r"(?m)^#.*|.*operator.*|alignas\(8\)|<.*>|{.*}| = [^,;]*", "", body)
    names = re.findall(r"(\w+)[,;]", members) + re.findall(rf"(\w+)_of\(const {struct}&", text)
    return {name.removesuffix("_ms") for name in names} - {"spare"}


@pytest.mark.parametrize("name", RESULTS)
def test_a_result_has_the_fields_of_its_struct(name):
    cpp = fields_in_cpp(RESULTS[name] or name)
    python = {field.name for field in dataclasses.fields(getattr(holdfast, name))}
    assert (cpp - python, python - cpp) == DIFFERENCES.get(name, (set(), set()))


@pytest.mark.parametrize("name", RESULTS)
def test_the_extension_fills_each_field_from_the_member_of_its_name(name):
    source = (INCLUDE.parents[2] / "python/src/values.cc").read_text()
    struct = RESULTS[name] or name
    (body,) = re.findall(rf"to_python\(const (?:::holdfast::)?{struct}& \w+\) {{(.*?)^}}", source,
                         re.M | re.S)
    filled = dict(re.findall(r'\.add\("(\w+)", (.*)\)', body))
    only_cpp, only_python = DIFFERENCES.get(name, (set(), set()))
    assert fields_in_cpp(struct) - only_cpp <= set(filled)
    for field in filled.keys() - only_python:
        assert re.search(rf"\.{field}(_ms)?\b|^{field}_of\(", filled[field]), field


def test_the_fields_of_a_quiet_cell_have_their_values(cell, session):
    with session.lock("fields/held") as grant:
        lock, why = cell.describe("fields/held"), cell.why("fields/held")
        assert lock.as_of >= grant.token and lock.holders[0].kept is False
        assert why.truncated is False and why.blockers[0].kept is False
        assert [lease.hold_count for lease in cell.leases() if lease.lease == session.lease] == [1]
    status = cell.status()
    assert isinstance(status.config_version, int)
    for node in status.nodes:
        assert (node.damaged, node.mends_through) == (0, 0)
        assert all(isinstance(number, int)
                   for number in (node.digest, node.digest_slot, node.verifications))
    assert holdfast.TLS("ca.crt").key_may_be_readable is False


def test_a_waiter_that_holds_nothing_converts_nothing(cell, session):
    with cell.session() as other, ThreadPoolExecutor() as pool:
        with session.lock("fields/wanted"):
            waiting = pool.submit(other.lock("fields/wanted").acquire)
            (waiter,) = wait_for(lambda: cell.describe("fields/wanted").waiters, "it waits")
            assert not waiter.converts
        assert waiting.result()


def test_recipes_have_their_public_types(session):
    assert isinstance(session.latch("fields/latch", 1), holdfast.Latch)
    assert isinstance(session.party("fields/party"), holdfast.Party)
    assert isinstance(session.double_barrier("fields/barrier", 2), holdfast.DoubleBarrier)
