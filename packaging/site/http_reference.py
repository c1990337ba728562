"""The reference of the HTTP API, from its OpenAPI description."""

import json
import pathlib
from collections.abc import Iterable, Iterator
from typing import Any

Json = dict[str, Any]
BOUNDS = {"minimum": "at least {}", "maximum": "at most {}", "minItems": "{} or more items",
          "maxItems": "at most {} items", "default": "default {}", "nullable": "or null"}


def table(head: str, rows: Iterable[list[str]]) -> str:
    lines = ["|".join(cell.replace("|", r"\|") for cell in row) for row in rows]
    rule = "|".join("---" for _ in head.split("|"))
    return "\n".join(f"|{line}|" for line in [head, rule, *lines]) if lines else ""


def choices(schema: Json) -> list[Json]:
    return schema.get("oneOf", []) + schema.get("anyOf", [])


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


def fields(schema: Json, prefix: str = "") -> Iterator[list[str]]:
    """Also those of the unnamed objects within it, such as `error.code`."""
    for name, field in schema.get("properties", {}).items():
        yield row(prefix + name, field, name in schema.get("required", []),
                  field.get("description", ""))
        yield from fields(field, f"{prefix}{name}.")
    if "items" in schema:
        yield from fields(schema["items"], prefix.rstrip(".") + "[].")
    for choice in choices(schema):
        yield from fields(choice, prefix)


def body_of(message: Json) -> str:
    return ", ".join(type_of(each["schema"]) for each in message.get("content", {}).values())


def route(operation: Json, components: Json) -> Iterator[str]:
    def resolve(item: Json) -> Json:
        if "$ref" not in item:
            return item
        kind, name = item["$ref"].split("/")[-2:]
        return components[kind][name]

    yield operation["summary"]
    yield operation.get("description", "")
    yield table("parameter|type|required|meaning", (
        row(each["name"], each["schema"], each.get("required", False), each.get("description", ""))
        for each in map(resolve, operation.get("parameters", []))))
    if "requestBody" in operation:
        yield f"Request body: {body_of(operation['requestBody'])}."
    yield table("status|body|meaning", (
        [status.replace("default", "other"), body_of(resolve(each)), resolve(each)["description"]]
        for status, each in operation["responses"].items()))


def page(source: pathlib.Path) -> str:
    api = json.loads(source.read_text(encoding="utf-8"))
    lines = ["# HTTP reference", api["info"]["description"],
             "Read [the rules that a client keeps](../http.md#the-rules-that-a-client-keeps) "
             "first. Every node serves this description at `/v1/openapi.json`.", "## Routes"]
    for path, methods in api["paths"].items():
        for method, operation in methods.items():
            lines += [f"### {method.upper()} {path}", *route(operation, api["components"])]
    lines.append("## Objects")
    for name, schema in sorted(api["components"]["schemas"].items()):
        lines += [f"### {name}", schema.get("description", ""),
                  "" if "properties" in schema else f"Type: {type_of(schema)}.",
                  table("field|type|required|meaning", fields(schema))]
    return "\n\n".join(lines)
