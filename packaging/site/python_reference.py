"""The Python reference, from the signatures and docstrings of each module's `__all__`.

Sphinx's autodoc would miss the comments on fields, and holdfast.aio's borrowed descriptions.
"""

import functools
import importlib
import inspect
import pathlib
import re
import sys
import textwrap
from collections.abc import Iterator
from typing import Any
from unittest import mock

PACKAGE = pathlib.Path(__file__).resolve().parents[2] / "bindings/python/holdfast"
FIRST = ["connect", "Cell", "Lock", "Grant", "Session", "Election", "Error"]
# Programs call only these constructors. Methods make the other objects.
CONSTRUCTED = ["Fence", "FileFence", "LocalCell", "SqliteFence", "TLS"]
GROUPS = ["Functions", "Classes", "Values", "Exceptions"]
PROTOCOLS = {"__enter__": "with", "__aenter__": "async with", "__iter__": "for",
             "__aiter__": "async for"}
FIELD = re.compile(r"((?:^    # .*\n)*)^    ([a-z]\w*): (.+?)(?: = .*?)?(?:  # (.*))?$", re.M)


def load(module: str) -> Any:
    """A stand-in replaces the extension module, so that the site needs no compiler."""
    sys.modules.setdefault("holdfast._holdfast", mock.MagicMock())
    with mock.patch("sys.path", [str(PACKAGE.parent), *sys.path]), mock.patch("atexit.register"):
        return importlib.import_module(module)


@functools.cache
def class_bodies() -> dict[str, str]:
    """inspect can't find them, because the package changes the `__module__` of its classes."""
    code = "".join(file.read_text(encoding="utf-8") for file in sorted(PACKAGE.glob("_*/*.py")))
    return dict(re.findall(r"^class (\w+).*\n((?:(?: .*)?\n)*)", code, re.M))


def prose(docstring: str | None) -> str:
    """As reStructuredText, in which an indented block needs a mark to be code."""
    return re.sub(r"^(\S.*\n\n)(?=    )", r"\1.. code-block:: python\n\n",
                  inspect.cleandoc(docstring or ""), flags=re.M)


def directive(kind: str, head: str, body: str, option: str = "") -> str:
    return f".. py:{kind}:: {head}\n" + textwrap.indent(f"{option}\n\n{body}\n\n", "   ")


def signature(function: Any) -> str:
    # Annotations are strings here, which inspect puts in quotes.
    text = re.sub(r"(: | -> )(['\"])(.*?)\2", r"\1\3", str(inspect.signature(function)))
    return re.sub(r"^\(self(, /)?(, )?", "(", text)


def members(kind: type) -> Iterator[str]:
    if kind.__module__ == "holdfast":
        for above, name, annotation, beside in FIELD.findall(class_bodies()[kind.__name__]):
            yield directive("attribute", name, above.replace("    # ", "") + beside,
                            f":type: {annotation}")
    ours = [base for base in kind.__mro__ if base.__module__.startswith("holdfast")]
    blocking = getattr(load("holdfast"), kind.__name__, kind)
    for name in dict.fromkeys(name for base in ours for name in vars(base) if name[0] != "_"):
        member = getattr(kind, name)
        text = prose(member.__doc__ or getattr(blocking, name, member).__doc__)
        if isinstance(member, property):
            yield directive("property", name, text,
                            f":type: {member.fget.__annotations__['return']}")
        elif callable(member):
            yield directive("method", name + signature(member), text,
                            ":async:" if inspect.iscoroutinefunction(member) else "")


def group_of(item: Any) -> str:
    if not inspect.isclass(item):
        return "Functions"
    if issubclass(item, Exception):
        return "Exceptions"
    return "Values" if hasattr(item, "__dataclass_fields__") else "Classes"


def entry(name: str, item: Any) -> str:
    text = prose(item.__doc__ or getattr(load("holdfast"), name).__doc__)
    if group_of(item) == "Functions":
        return directive("function", name + signature(item), text)
    if group_of(item) == "Exceptions":
        bases = ", ".join(f":py:exc:`{base.__name__}`" for base in item.__bases__)
        text += f"\n\nBases: {bases}. Its `code` is `{item.code}`.\n\n"
        return directive("exception", name, text + "".join(members(item)))
    is_async = item.__module__ == "holdfast.aio"
    text += "\n\n" + " ".join(f"It supports `{words}`." for method, words in PROTOCOLS.items()
                              if hasattr(item, method) and ("async" in words) == is_async)
    arguments = signature(item).removesuffix(" -> None") if name in CONSTRUCTED else ""
    return directive("class", name + arguments, f"{text}\n\n{''.join(members(item))}")


def page(source: pathlib.Path) -> str:
    module = load(f"holdfast.{source.stem}".removesuffix(".__init__"))
    names = [name for name in dict.fromkeys(FIRST + sorted(module.__all__))
             if name in module.__all__]
    lines = [f"# Python reference: {module.__name__}",
             f"```{{eval-rst}}\n.. py:module:: {module.__name__}\n\n{prose(module.__doc__)}\n```"]
    for group in GROUPS:
        entries = "".join(entry(name, getattr(module, name)) for name in names
                          if group_of(getattr(module, name)) == group)
        if entries:
            lines += [f"## {group}", f"```{{eval-rst}}\n{entries}```"]
    return "\n\n".join(lines)
