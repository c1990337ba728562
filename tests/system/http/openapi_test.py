"""openapi.json is a reference: each field has a meaning, and each route an example that works."""

import json
import re
import urllib.parse

import jsonschema
import pytest

from cell_fixtures import cell_fixture
from http_api import OPENAPI, ROUTES, Api, check_schema

cell = cell_fixture(nodes=1, scope="module")
SESSION = OPENAPI["components"]["parameters"]["session"]["example"]


def resolved(item):
    if "$ref" not in item:
        return item
    kind, name = item["$ref"].split("/")[-2:]
    return OPENAPI["components"][kind][name]


def fields_in(item):
    """(name, description) of each field and parameter, at any depth."""
    if isinstance(item, dict):
        yield from ((name, resolved(field).get("description", ""))
                    for name, field in item.get("properties", {}).items())
        if "in" in item:
            yield item["name"], item.get("description", "")
    if isinstance(item, (dict, list)):
        for each in item.values() if isinstance(item, dict) else item:
            yield from fields_in(each)


def checked_example(message):
    example = message["content"]["application/json"]["example"]
    check_schema(example, message)
    return example


def test_each_field_has_a_meaning_and_each_measure_a_unit():
    fields = list(fields_in(OPENAPI))
    assert len(fields) > 250
    assert not [name for name, meaning in fields if not meaning]
    for ending, unit in (("Ms|Remaining", r"\bms\b"), ("At|[sS]ince|^at|wall", "Unix time in ms"),
                         ("[bB]ytes|free|size|total", "[bB]ytes")):
        assert not [name for name, meaning in fields
                    if re.search(f"({ending})$", name) and not re.search(unit, meaning)]


@pytest.mark.parametrize("method, path", sorted(ROUTES - {("GET", "/v1/stream")}))
def test_the_example_of_a_route_fits_its_schema_and_a_node_answers_like_it(cell, method, path):
    operation = OPENAPI["paths"][path][method.lower()]
    answers = {status: resolved(each) for status, each in operation["responses"].items()}
    shown = {status: checked_example(each) for status, each in answers.items()
             if "example" in each.get("content", {}).get("application/json", {})}
    parameters = {}
    for each in map(resolved, operation.get("parameters", [])):
        if each.get("required") or "example" in each:
            jsonschema.Draft4Validator(each["schema"]).validate(each["example"])
            parameters[each["name"]] = each["example"]
    body = checked_example(operation["requestBody"]) if method == "POST" else None

    api = Api(cell.nodes[1].address)
    session = api.open()
    token = "0" if path.endswith("acquire") else session.hold("ledger")
    if method == "GET":
        session.post("txn", then=[["put", "ledger", "open"]]).ok()
    parameters, body = json.loads(json.dumps([parameters, body]).replace(SESSION, session.id)
                                  .replace('"3"', f'"{token}"'))
    target = path.format(session=parameters.pop("session", ""))
    answer = api.send(method, f"{target}?{urllib.parse.urlencode(parameters)}", body)
    session.close().ok()

    assert str(answer.status) == min(answers), answer
    if path == "/v1/openapi.json":
        assert shown["200"].keys() < answer.body.keys()
    elif answer.status != 204:
        assert shown[min(answers)].keys() == answer.body.keys()
