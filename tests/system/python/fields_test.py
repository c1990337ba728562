"""Each result has the same fields in C++, in Python, in JSON and in the OpenAPI description."""

import dataclasses
import json
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

import holdfast
from cell import ROOT, wait_for

INCLUDE = ROOT / "bindings/cpp/include/holdfast"
# Each with its struct, where that has another name.
RESULTS = {"Blocker": "", "CellStatus": "", "Drain": "", "Event": "", "Holder": "", "Identity": "",
           "KeyValue": "", "Leader": "", "LeaseInfo": "", "Limits": "QuotaLimits", "LockInfo": "",
           "NodeStatus": "", "Owner": "", "Quota": "", "TxnResult": "", "Waiter": "", "Why": "",
           "Finding": ""}
# The fields that only C++ has, and those that only Python has.
DIFFERENCES = {
    "CellStatus": (set(), {"leader"}),
    "NodeStatus": ({"protection"}, set()),  # for `lockctl status`
    "Owner": ({"proven"}, {"name"}),
    "Quota": ({"of_owner", "name"}, {"prefix", "owner"}),
}
# Each struct's function in to_json.cc, and its schema in openapi.json.
IN_JSON = {"Blocker": ("write_blockers", "Blocker"), "CellStatus": ("", "Status"),
           "Event": ("", "Event"), "Finding": ("write_findings", "Finding"),
           "Holder": ("write_holder", "Holder"), "Identity": ("", "Whoami"),
           "KeyValue": ("", "Key"), "LeaseInfo": ("", "Lease"), "LockInfo": ("", "Lock"),
           "NodeStatus": ("write_node", "Node"), "Owner": ("", "Owner"),
           "QuotaLimits": ("write_limits", "Limits"), "Waiter": ("write_waiter", "Waiter"),
           "Why": ("", "Why"), "TxnResult": ("", "TxnDone"), "Drain": ("", "Policy"),
           "Quota": ("", "Policy"), "Capacity": ("", "Policy")}
# The fields that JSON lacks or names otherwise, and those that only JSON has.
JSON_DIFFERENCES = {
    "CellStatus": ({"config_version", "others"}, {"leader", "other_cells"}),
    "Event": (set(), {"value_base64"}),
    "LeaseInfo": (set(), {"keys", "key_count"}),  # for `lockctl lease show`
    "LockInfo": ({"as_of"}, {"value_base64"}),
    "NodeStatus": (  # `members` and `check` show the first line; the others are nested
        {"voter", "damage", "digest", "digest_slot", "verifications",
         "clock_ppm", "clock_error_ppm", "clock_trouble", "clock_stands_back", "wall_clock",
         "wall_clock_trouble", "disk_free", "disk_size", "disk_trouble", "snapshot_from",
         "snapshot_bytes", "snapshot_total", "protection"},
        {"clock", "disk", "snapshot", "tls", "certificate_expires_at", "access_warnings",
         "without_tls"}),
    "Owner": ({"proven"}, {"name"}),
    "Quota": ({"of_owner", "name"}, {"prefix", "owner"}),
    "Waiter": (set(), {"estimated_wait"}),
}
# What the HTTP API adds to a result. One node's status never has a second cell.
ONLY_IN_OPENAPI = {"ageMs", "answeredBy", "validForMs", "holds", "holdCount"}
ROOT = INCLUDE.parents[3]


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


def json_fields(function, struct):
    """The names that this function of to_json.cc writes into its object, also through others."""
    source = (ROOT / "rpc/results/to_json.cc").read_text()

    def text_of(head):
        body = re.search(rf"^void {head}[^{{]*{{(.*?)^}}", source, re.M | re.S)[1]
        # These write into the caller's object, or have a schema of their own.
        body = re.sub(r"\bwrite_(clock|snapshot|findings|blockers|holds)\(", r'("\1",', body)
        return re.sub(r"\b(begin_claim|begin_node|write_(?:progress|protection|origin|value|"
                      r"permit_numbers|other_cells))\(", lambda call: text_of(call[1]), body)

    text = text_of(function or rf"write_fields\(JsonWriter& out, const {struct}&")
    text = re.sub(r'(?<="disk"\)).*?end_object|(?<="withoutTls"\)).*?end_array', "", text,
                  flags=re.S)
    return set(re.findall(r'"(\w+)"', text)) - ({"findings"} if struct == "Finding" else set())


@pytest.mark.parametrize("struct", IN_JSON)
def test_json_has_the_fields_of_the_struct_and_openapi_describes_them(struct):
    function, schema = IN_JSON[struct]
    written = json_fields(function, struct)
    cpp = fields_in_cpp(struct)
    names = {re.sub("[A-Z]", lambda upper: "_" + upper[0].lower(), name).removesuffix("_ms")
             for name in written}
    assert (cpp - names, names - cpp) == JSON_DIFFERENCES.get(struct, (set(), set()))
    schemas = json.loads((ROOT / "daemon/http/openapi.json").read_text())["components"]["schemas"]
    described = set(schemas[schema]["properties"])
    assert written - {"otherCells", "keys", "keyCount"} <= described  # only lockctl has these
    if schema == "Policy":  # one schema for the three
        policies = "Drain", "Quota", "Capacity"
        written = {"kind"}.union(*(json_fields("", each) for each in policies))
    assert described - written <= ONLY_IN_OPENAPI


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
