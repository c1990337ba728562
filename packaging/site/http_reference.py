"""The reference of the HTTP API, from its OpenAPI description."""

import json
import pathlib
import shlex
import urllib.parse
from collections.abc import Iterable, Iterator
from typing import Any

Json = dict[str, Any]
WIDTH = 80  # of an example's value that is not broken up
BOUNDS = {"minimum": "at least {}", "maximum": "at most {}", "minItems": "{} or more items",
          "maxItems": "at most {} items", "default": "default {}", "nullable": "or null"}


def table(head: str, rows: Iterable[list[str]]) -> str:
    lines = ["|".join(cell.replace("|", r"\|") for cell in row) for row in rows]
    rule = "|".join("---" for _ in head.split("|"))
    return "\n".join(f"|{line}|" for line in [head, rule, *lines]) if lines else ""


def choices(schema: Json) -> list[Json]:
    return schema.get("oneOf", []) + schema.get("anyOf", []) + schema.get("allOf", [])


def resolve(item: Json, components: Json) -> Json:
    if "$ref" not in item:
        return item
    kind, name = item["$ref"].split("/")[-2:]
    return components[kind][name]


def is_object(schema: Json) -> bool:
    """The other named schemas are single fields that several objects share."""
    return schema.get("type", "object") == "object"


def type_of(schema: Json) -> str:
    if "$ref" in schema:
        name = schema["$ref"].rpartition("/")[2]
        return f"[{name}](#{name.lower()})"
    if choices(schema):
        text = " or ".join(dict.fromkeys(map(type_of, choices(schema))))
    elif "enum" in schema:
        text = ", ".join(f"`{value}`" for value in schema["enum"])
    elif "items" in schema:
        text = "array of " + type_of(schema["items"])
    elif schema.get("pattern") == "^[0-9]+$":
        text = "string of digits"
    else:
        text = schema.get("type", "any")
    return ", ".join([text, *(words.format(json.dumps(schema[key]))
                              for key, words in BOUNDS.items() if key in schema)])


def row(name: str, schema: Json, is_required: bool, description: str) -> list[str]:
    return [f"`{name}`", type_of(schema), "yes" if is_required else "", description]


def fields(schema: Json, components: Json, prefix: str = "") -> Iterator[list[str]]:
    """Also those of the unnamed objects within it, such as `error.code`."""
    for name, field in schema.get("properties", {}).items():
        meant = resolve(field, components)
        yield row(prefix + name, field if is_object(meant) else meant,
                  name in schema.get("required", []), meant["description"])
        yield from fields(field, components, f"{prefix}{name}.")
    if "items" in schema:
        yield from fields(schema["items"], components, prefix.rstrip(".") + "[].")
    for choice in choices(schema):
        yield from fields(choice, components, prefix)


def body_of(message: Json) -> str:
    return ", ".join(type_of(each["schema"]) for each in message.get("content", {}).values())


def example_of(message: Json) -> Json | None:
    return message.get("content", {}).get("application/json", {}).get("example")


def laid_out(value: Any, indent: str = "") -> str:
    """As JSON, in which a short object stays on one line."""
    if len(indent + json.dumps(value)) <= WIDTH or not isinstance(value, (dict, list)):
        return json.dumps(value)
    inner = indent + "  "
    if isinstance(value, list):
        return "[" + ", ".join(laid_out(each, indent) for each in value) + "]"
    lines = ",\n".join(f'{inner}"{name}": {laid_out(each, inner)}' for name, each in value.items())
    return f"{{\n{lines}\n{indent}}}"


def curl(method: str, path: str, parameters: list[Json], body: Json | None) -> str:
    examples = {each["name"]: each["example"] for each in parameters if "example" in each}
    query = urllib.parse.urlencode({name: value for name, value in examples.items()
                                    if f"{{{name}}}" not in path})
    url = "lock1:7420" + path.format(**examples) + (query and "?" + query)
    words = shlex.join(["curl", *(["-X", "DELETE"] if method == "delete" else []), url])
    return words if body is None else f"{words} \\\n  --json {shlex.quote(json.dumps(body))}"


def route(method: str, path: str, operation: Json, components: Json) -> Iterator[str]:
    parameters = [resolve(each, components) for each in operation.get("parameters", [])]
    answers = {status.replace("default", "other"): resolve(each, components)
               for status, each in operation["responses"].items()}
    yield f"{operation['summary']} {operation.get('description', '')}"
    yield table("parameter|type|required|meaning", (
        row(each["name"], each["schema"], each.get("required", False), each["description"])
        for each in parameters))
    request = operation.get("requestBody", {})
    if request:
        yield f"Request body: {body_of(request)}."
    if "101" in answers:  # curl can't speak a stream's messages
        yield "[Streams](../http.md#streams) has an example."
    else:
        yield f"```sh\n{curl(method, path, parameters, example_of(request))}\n```"
    for status, answer in answers.items():
        if (example := example_of(answer)) is not None:
            yield f"Example of a {status}:\n\n```json\n{laid_out(example)}\n```"
    yield table("status|body|meaning", (
        [status, body_of(each), each["description"]] for status, each in answers.items()))


def page(source: pathlib.Path) -> str:
    api = json.loads(source.read_text(encoding="utf-8"))
    components = api["components"]
    lines = ["# HTTP reference", api["info"]["description"],
             "Read [Writing a client](../http.md#writing-a-client) "
             "first. Every node serves this description at `/v1/openapi.json`.", "## Routes"]
    for path, methods in api["paths"].items():
        for method, operation in methods.items():
            lines += [f"### {method.upper()} {path}", *route(method, path, operation, components)]
    lines.append("## Objects")
    for name, schema in sorted(components["schemas"].items()):
        if is_object(schema):
            lines += [f"### {name}", schema["description"],
                      "" if "properties" in schema else f"Type: {type_of(schema)}.",
                      table("field|type|required|meaning", fields(schema, components))]
    return "\n\n".join(lines)
