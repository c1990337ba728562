"""Citations must lead somewhere: the names of rules, the pages under docs, and Markdown links.

A page under docs defines a rule by a heading that begins `### G4 ` or by a list item that begins
`- **G4** `. Comments, docstrings, test names, the table of planted bugs and pages cite it.
"""

import ast
import io
import posixpath
import re
import tokenize
from collections.abc import Callable, Iterator

Passage = tuple[int, str]  # the number of its first line, and its text
Complaint = tuple[str, int, str]  # path, line, what is wrong

# Numbers stay below 40, so that the percentiles P50 and P99 are no rules.
NAME = r"[AGLMNPS](?:[1-3][0-9]|[1-9])"
CITATION = re.compile(rf"(?<![\w$%\\])({NAME})(?!\w|\.\d)")
DEFINITION = re.compile(rf"^(?:### ({NAME}) |- \*\*({NAME})\*\* )", re.MULTILINE)
OUTSIDE_PAGE = re.compile(r"\b(DESIGN|INTERFACES)\b")
SUSPECT = re.compile(rf"{NAME}(?!\d)|DESIGN|INTERFACES")
DOCS_PAGE = re.compile(r"docs/(?<![\w/.-]docs/)[\w/-]+\.md\b")
LINK = re.compile(r"\]\((?![a-z]+:)([^)\s]+)\)")  # without a scheme
HEADING = re.compile(r"^#+ (.+)", re.MULTILINE)
CODE_BLOCK = re.compile(r"^ *```.*?^ *```", re.MULTILINE | re.DOTALL)
CODE_SPAN = re.compile(r"`[^`\n]*`")

STRING = r'"(?:\\.|[^"\\\n])*"'
CPP_TOKEN = re.compile(
    r"(?P<comment>//[^\n]*|/\*.*?\*/)"
    rf"|(?P<test>\b(?:TEST_CASE\w*|SUBCASE)\((?:\s*\w+\s*,)?(?:\s*{STRING})+)"
    r'|R"(?P<end>\w*)\(.*?\)(?P=end)"'
    rf"|(?P<string>{STRING})"
    r"|(?<!\w)'(?:\\.|[^'\\\n])+'", re.DOTALL)
IN_BRACKETS = re.compile(rf"\({NAME}(?:, {NAME})*\)")  # as in the messages of the oracles
HASH_COMMENT = re.compile(r"(?:^|(?<=\s))#.*", re.MULTILINE)

PLANTED_BUGS = "tests/sim/planted/"
OWN_TEST = "tests/tidy/citations_test.py"  # full of bad examples
HASH_COMMENTED = (".capnp", ".sh", ".plan", ".toml", ".service", "meson.build")
SCRIPTS = ("dev", ".ci/run", "tests/faults/torture")


def matches(pattern: re.Pattern[str], text: str, first_line: int = 1) -> Iterator[Passage]:
    for match in pattern.finditer(text):
        yield first_line + text.count("\n", 0, match.start()), match[0]


def without_code_blocks(page: str) -> str:
    return CODE_BLOCK.sub(lambda block: "\n" * block[0].count("\n"), page)


def cpp_prose(path: str, text: str) -> Iterator[Passage]:
    line, counted = 1, 0
    for token in CPP_TOKEN.finditer(text):
        line += text.count("\n", counted, token.start())
        counted = token.start()
        if token["comment"] or token["test"] or (token["string"] and path.startswith(PLANTED_BUGS)):
            yield line, token[0]
        elif token["string"]:
            yield from matches(IN_BRACKETS, token[0], line)


def python_prose(_path: str, text: str) -> Iterator[Passage]:
    for token in tokenize.generate_tokens(io.StringIO(text).readline):
        if token.type == tokenize.COMMENT:
            yield token.start[0], token.string
    for node in ast.walk(ast.parse(text)):
        if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):
            yield node.lineno, str(node.value.value)
        if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef)) and node.name[:5] == "test_":
            yield node.lineno, node.name.replace("_", " ")


def hash_prose(_path: str, text: str) -> Iterator[Passage]:
    yield from matches(HASH_COMMENT, text)


def page_prose(_path: str, text: str) -> Iterator[Passage]:
    yield 1, without_code_blocks(text)


def prose_finder(path: str) -> Callable[[str, str], Iterator[Passage]] | None:
    """The function that finds the words for people in this file. None: the file is not checked."""
    if path == OWN_TEST:
        return None
    if path.endswith((".cc", ".h")):
        return cpp_prose
    if path.endswith((".py", ".pyi")):
        return python_prose
    if path.endswith(HASH_COMMENTED) or path in SCRIPTS:
        return hash_prose
    if path.endswith(".md") or re.fullmatch(r"man/.+\.\d", path):
        return page_prose
    return None


def anchors(page: str) -> set[str]:
    """The names that a link may give after '#', as GitHub derives them from the headings."""
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-")
            for heading in HEADING.findall(without_code_blocks(page))}


class Citations:
    """Checks one tree. `files` lists all its files, and `read` returns the text of one."""

    def __init__(self, files: list[str], read: Callable[[str], str]) -> None:
        self.files = set(files)
        self.text = {path: read(path) for path in files if prose_finder(path)}
        self.rules: dict[str, str] = {}  # name -> where it is defined

    def check(self) -> Iterator[Complaint]:
        for path, text in self.text.items():
            if path.startswith("docs/"):
                yield from self.collect_rules(path, text)
        for path, text in self.text.items():
            yield from self.check_prose(path, text)
            for line, page in matches(DOCS_PAGE, text):
                if page not in self.files:
                    yield path, line, f"there is no page {page}"
            if path.endswith(".md"):
                yield from self.check_links(path, text)

    def collect_rules(self, path: str, text: str) -> Iterator[Complaint]:
        for line, definition in matches(DEFINITION, without_code_blocks(text)):
            name = definition.strip("#*- ")
            if name in self.rules:
                yield path, line, f"rule {name} is already defined at {self.rules[name]}"
            self.rules.setdefault(name, f"{path}:{line}")

    def check_prose(self, path: str, text: str) -> Iterator[Complaint]:
        # Parsing is slow, and most files have no word that could be wrong.
        if set(SUSPECT.findall(text)) <= self.rules.keys():
            return
        find_prose = prose_finder(path)
        assert find_prose
        for first_line, passage in find_prose(path, text):
            for line, name in matches(CITATION, passage, first_line):
                if name not in self.rules:
                    yield path, line, f"no page under docs defines rule {name} ('### {name} Title')"
            for line, word in matches(OUTSIDE_PAGE, passage, first_line):
                yield path, line, f"{word} is not in the tree: cite a rule or a page under docs"

    def check_links(self, path: str, text: str) -> Iterator[Complaint]:
        for line, link in matches(LINK, CODE_SPAN.sub("", without_code_blocks(text))):
            name, _, anchor = link[2:-1].partition("#")
            target = posixpath.normpath(posixpath.join(posixpath.dirname(path), name)) if name \
                else path
            if not any(file == target or file.startswith(target + "/") for file in self.files):
                yield path, line, f"a link to {target}, which is not in the tree"
            elif anchor and target.endswith(".md") and anchor not in anchors(self.text[target]):
                yield path, line, f"{target} has no heading for #{anchor}"
