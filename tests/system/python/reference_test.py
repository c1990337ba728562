"""docs/reference.md has the names and defaults of the code."""

import ast
import inspect
import pkgutil
import re

import pytest

import holdfast
from cell import ROOT

PAGE = (ROOT / "docs/reference.md").read_text(encoding="utf-8")
SECTIONS = {text.partition("\n")[0]: text for text in PAGE.split("\n## ")[2:]}
HEADER = re.sub(r"//.*", "", (ROOT / "bindings/cpp/include/holdfast/holdfast.h").read_text("utf-8"))


def block_of(section, language):
    return re.search(rf"^```{language}\n(.*?)^```$", SECTIONS[section], re.M | re.S)[1]


def without_annotations(function):
    parameters = inspect.signature(function).parameters.values()
    return str(inspect.Signature([each.replace(annotation=each.empty) for each in parameters
                                  if each.name != "self"]))


@pytest.mark.parametrize("section", SECTIONS)
def test_python_has_these_arguments_and_defaults_and_the_page_explains_each(section):
    calls = re.findall(r"^(?:holdfast\.)?([\w.]+)(\(.*?\)) ->", block_of(section, "python"),
                       re.M | re.S)
    assert len(calls) == block_of(section, "python").count("->") > 0
    for name, shown in calls:
        arguments = ast.parse(f"def call{shown}: pass").body[0].args
        function = pkgutil.resolve_name("holdfast:" + name)
        assert f"({ast.unparse(arguments)})" == without_annotations(function), name
        for argument in arguments.args + arguments.kwonlyargs:
            assert f"`{argument.arg}`" in SECTIONS[section], (name, argument.arg)


@pytest.mark.parametrize("section", SECTIONS)
def test_cpp_declares_these_functions_with_these_defaults(section):
    for declaration in block_of(section, "cpp").split(";")[:-1]:
        result, owner, rest = re.fullmatch(r"(.*? )(\w+)::(\w+\(.*)", declaration, re.S).groups()
        body = re.search(rf"^class HOLDFAST_API {owner} {{(.*?)^}};", HEADER, re.M | re.S)[1]
        assert "".join(f"{result}{rest};".split()) in "".join(body.split()), declaration


def test_the_errors_and_attributes_exist():
    pairs = re.findall(r"^\| (`[A-Z][\w`, ]*`) \| (`[a-z_`, ]*`) \|", PAGE, re.M)
    pairs += re.findall(r"(`[A-Z]\w+`) /\s+(`[a-z_]+`)", PAGE)
    assert len(pairs) > 20
    for python, cpp in pairs:
        for name in re.findall(r"\w+", python):
            assert issubclass(getattr(holdfast, name), holdfast.Error)
        for code in re.findall(r"\w+", cpp):
            assert f"\n  {code}," in HEADER
    for name in re.findall(r"`Grant\.(\w+)`", PAGE):
        assert hasattr(holdfast.Grant, name)
