"""Finds two random draws whose order the compiler chooses: in the arguments of one call, or in the
operands of one operator. g++ on x86-64 takes arguments from the right, and others from the left.

It reads words, not types. A draw is a call of a method of base::Random, a call that is given
`random`, or a call of a function that draws and is defined in the same file or its header.
tests/sim/compilers_test.py finds what this misses.
"""

import dataclasses
import re
from collections.abc import Container, Iterator

import cpp_functions

TOKEN = re.compile(r"(?:std::)?\w[\w']*|::|->|&&|\|\||\S")
GENERATOR = re.compile(r"\w*random_?")
METHODS = {"below", "between", "chance"}  # ids have a next() too: that counts only for a GENERATOR
CONTROL = {"if", "for", "while", "switch", "catch", "constexpr"}
ORDERED = {"&&", "||", "?", ":", "block", "condition"}
# C++17 orders assignments and shifts, but few readers know which way.
UNORDERED = set("+-*/%^&|<>=")


@dataclasses.dataclass
class Item:
    """A token, or a pair of brackets: "(", "[", "{", "block" or "condition"."""

    text: str
    line: int
    inside: list["Item"] = dataclasses.field(default_factory=list)


def parse(text: str) -> Item:
    stack = [Item("block", 1)]
    for number, line in enumerate(cpp_functions.blank(text).splitlines(), 1):
        for token in TOKEN.findall(line):
            outer = stack[-1]
            if token in ")]}" and len(stack) > 1:
                stack.pop()
                if token == "}" and any(each.text in (";", "block") for each in outer.inside):
                    outer.text = "block"
                continue
            controls = token == "(" and outer.inside and outer.inside[-1].text in CONTROL
            outer.inside.append(Item("condition" if controls else token, number))
            if token in "([{":
                stack.append(outer.inside[-1])
    return stack[0]


def split(items: list[Item], marks: Container[str]) -> list[list[Item]]:
    parts: list[list[Item]] = [[]]
    for item in items:
        if item.text in marks:
            parts.append([])
        else:
            parts[-1].append(item)
    return parts


def brackets(outer: Item) -> Iterator[Item]:
    yield outer
    for item in outer.inside:
        if item.inside:
            yield from brackets(item)


def blocks(outer: Item) -> Iterator[Item]:
    return (each for each in brackets(outer) if each.text == "block")


def draws(items: list[Item], names: set[str]) -> bool:
    """The body of a lambda doesn't count: it runs later."""
    for before, item in zip(items, items[1:]):
        if item.text in (".", "->") and GENERATOR.fullmatch(before.text):
            return True
        if item.text == "(" and (before.text in names or any(
                len(argument) == 1 and GENERATOR.fullmatch(argument[0].text)
                for argument in split(item.inside, {","}))):
            return True
    return any(draws(item.inside, names) for item in items if item.inside and item.text != "block")


def functions(root: Item) -> Iterator[tuple[str, Item]]:
    """The names and bodies of functions, and of lambdas that have a name."""
    for outer in blocks(root):
        name = ""
        for before, item in zip(outer.inside, outer.inside[1:]):
            if item.text in ("(", "=") and not name and before.text.isidentifier():
                name = before.text
            elif item.text in (";", "block"):
                if name and item.inside:
                    yield name, item
                name = ""


def names_that_draw(*roots: Item) -> set[str]:
    defined = [function for root in roots for function in functions(root)]
    names = set(METHODS)
    while more := {name for name, body in defined if name not in names and any(
            draws(each.inside, names) for each in blocks(body))}:
        names |= more
    return names


def rivals(outer: Item) -> Iterator[list[list[Item]]]:
    """Each group of expressions in these brackets that may run in any order."""
    if outer.text == "(":
        yield split(outer.inside, {","})
    for expression in split(outer.inside, ORDERED | {";", ","}):
        yield split(expression, UNORDERED)


def find(text: str, header: str = "") -> list[int]:
    """The lines of `text` with a draw that may come before or after another one."""
    root = parse(text)
    names = names_that_draw(root, parse(header))
    lines = set()
    for outer in brackets(root):
        for group in rivals(outer):
            drawing = [each for each in group if len(group) > 1 and draws(each, names)]
            if len(drawing) > 1:
                lines.add(drawing[0][0].line)
    return sorted(lines)
