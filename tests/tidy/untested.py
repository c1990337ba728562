#!/usr/bin/python3
"""Lists what Holdfast offers and no test uses: verbs and flags of lockctl, exit codes, error codes,
RPC methods, settings, metrics, public functions in C++ and Python.

Usage: untested.py BUILD-DIRECTORY [--write]

What there is comes from the programs' own help, from headers, schemas and symbols; what tests use,
from their words and symbols. Names of several classes in Python, and flags that are typed in one
test with several verbs, are taken for used a little too easily. untested.txt lists what is unused
today: it fails when there is more, and says so when an entry is no longer needed. --write writes
the list anew.
"""

import ast
import glob
import pathlib
import re
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
KEPT = pathlib.Path(__file__).with_name("untested.txt")
PYTHON_TESTS = ("tests/harness", "tests/system", "tests/faults", "tests/ecosystem/browser",
                "tests/ecosystem/python", "tests/ecosystem/prometheus", "tests/ecosystem/releases",
                "bindings/python/examples")
OPTION = re.compile(r"^  ((?:-\w,)?--[\w-]+)", re.MULTILINE)
STUB = re.compile(r"_ZN8holdfast4wire\d+([A-Z]\w*?)6Client\d+(\w+)RequestE")


def text_of(*command):
    return subprocess.run([str(word) for word in command], capture_output=True, text=True,
                          check=True).stdout


def source(path):
    return (ROOT / path).read_text(encoding="utf-8")


# -- what tests say --------------------------------------------------------------------------------


def words_of(node):
    """What a piece of Python says, in order: strings word by word, names of arguments, but not its
    documentation."""
    if isinstance(node, ast.Constant) and isinstance(node.value, str):
        yield from re.findall(r"[^\s;&|()$'\"`]+", node.value)
    if isinstance(node, ast.keyword) and node.arg:
        yield node.arg
    for child in ast.iter_child_nodes(node):
        if not (isinstance(child, ast.Expr) and isinstance(child.value, ast.Constant)):
            yield from words_of(child)


def numbers_of(tree):
    """The numbers in those pieces that look at an exit status, also by the names they have."""
    named = {}
    for node in tree.body:
        if isinstance(node, ast.Assign):
            for name, value in zip(getattr(node.targets[0], "elts", node.targets),
                                   getattr(node.value, "elts", [node.value])):
                if isinstance(name, ast.Name) and isinstance(value, ast.Constant):
                    named[name.id] = value.value
    for piece in tree.body:
        nodes = list(ast.walk(piece))
        if {"returncode", "code", "wait", "wait_exit"} & {getattr(n, "attr", "") for n in nodes}:
            yield from (n.value for n in nodes if isinstance(n, ast.Constant))
            yield from (named.get(n.id) for n in nodes if isinstance(n, ast.Name))


class Tests:
    """What the tests of the programs and of the Python package say, and what README shows."""

    def __init__(self, trees, cpp):
        # A test or a table each, as " word word ... ".
        self.pieces = [f" {' '.join(words_of(piece))} " for tree in trees for piece in tree.body]
        self.words = {word for piece in self.pieces for word in piece.split()}
        self.numbers = {number for tree in trees for number in numbers_of(tree)}
        self.attributes = {node.attr for tree in trees for node in ast.walk(tree)
                           if isinstance(node, ast.Attribute)}
        self.cpp = cpp

    @classmethod
    def read(cls):
        paths = [path for folder in PYTHON_TESTS for path in (ROOT / folder).rglob("*.py")]
        paths.append(ROOT / "tests/faults/torture")
        trees = [ast.parse(path.read_text(encoding="utf-8")) for path in paths]
        trees += [ast.parse(body if language == "python" else repr(body)) for language, body in
                  re.findall(r"^```(sh|python)\n(.*?)^```$", source("README.md"), re.M | re.S)]
        return cls(trees, "".join(path.read_text(encoding="utf-8")
                                  for path in ROOT.glob("tests/**/*.cc")))

    def say(self, words, *options):
        """Whether one piece has these words, and one of the options."""
        return any(f" {words} " in piece and (not options or
                                              any(f" {option}" in piece for option in options))
                   for piece in self.pieces)


# -- what there is, and whether it is used ---------------------------------------------------------


def lockctl(build, tests, verb=()):
    """(name, whether it is used) of a verb's flags, and of all verbs below it."""
    text = text_of(build / "bindings/cli/lockctl", *verb, "--help")
    typed = " ".join(verb)
    if verb:
        yield f"lockctl {typed}", tests.say(typed)
    for option in OPTION.findall(text):
        names = option.split(",")
        if names[-1] != "--help":
            used = tests.say(typed, *names) if verb else tests.words & set(names)
            yield f"lockctl {typed} {names[-1]}".replace("  ", " "), used
    below_it = text.partition("Subcommands:\n")[2].partition("xample")[0]
    for below in re.findall(r"^  ([a-z-]+) ", below_it, re.MULTILINE):
        yield from lockctl(build, tests, (*verb, below))


def settings(build, tests):
    """Each is a flag, a variable and a key of the configuration file, by one table."""
    for option in OPTION.findall(text_of(build / "daemon/holdfastd", "--help")):
        flag = option.split(",")[-1]
        key = flag.removeprefix("--")
        if flag != "--help":
            yield f"holdfastd {flag}", (
                {flag, "HOLDFASTD_" + key.upper().replace("-", "_")} & tests.words
                or tests.say(f"{key} ="))


def codes(_build, tests):
    for name, number in re.findall(r"kExit(\w+) = (\d+)", source("bindings/cli/exit_codes.h")):
        yield f"exit code {number} ({name})", int(number) in tests.numbers
    codes_enum = source("lockcore/base/error.h").partition("enum class ErrorCode")[2]
    for name in re.findall(r"^  k(\w+) = \d+", codes_enum.partition("};")[0], re.MULTILINE):
        shown = name[0].lower() + name[1:]
        yield f"error code {shown}", shown in tests.words or f"ErrorCode::k{name}" in tests.cpp


def metrics(_build, tests):
    for path in sorted(ROOT.glob("daemon/watch/*metrics.cc")):
        for name in re.findall(r"\.(?:gauge|counter|histogram)\(\s*\"(\w+)\"", source(path)):
            yield f"metric {name}", {name, name.removeprefix("process_")} & tests.words


def rpc_methods(build, _tests):
    """Those that something calls that tests run: the library, the daemon or a test itself."""
    def stubs(which, pattern):
        # Not rglob(): it fails if another test removes its folder in the build meanwhile.
        objects = [path for path in glob.glob(f"{glob.escape(str(build))}/**/*.o", recursive=True)
                   if re.search(pattern, path)]
        return {".".join(stub) for stub in STUB.findall(text_of("nm", which, *objects))}

    called = stubs("--undefined-only", "/(bindings/cpp|daemon|rpc|tests/unit)/")
    for name in sorted(stubs("--defined-only", "rpc_wire")):
        yield f"RPC method {name}", name in called


def cpp_functions(build, _tests):
    """Those that a program calls that tests run: their own, lockctl and the Python package."""
    def symbols(which, path):
        text = text_of("nm", "-C" if path.suffix == ".o" else "-DC", which, path)
        return set(re.findall(r"^.{16} [TU] (holdfast::.*)", text, re.MULTILINE))

    called = set()
    # lockctl itself may have the library inside.
    for pattern in ("bindings/cli/lockctl.p/*.o", "bindings/python/holdfast/*.so",
                    "bindings/cpp/examples/*", "tests/unit/bindings/library/library_tests",
                    "tests/harness/contender"):
        for path in build.glob(pattern):
            if path.is_file():
                called |= symbols("--undefined-only", path)
    for name in sorted(symbols("--defined-only", build / "bindings/cpp/libholdfast.so") - called):
        if "std::shared_ptr<holdfast::detail::" not in name:  # else it is a private constructor
            yield f"C++ {name.replace('[abi:cxx11]', '')}", False


def python_names(_build, tests):
    package = ROOT / "bindings/python/holdfast"
    public = ast.literal_eval(source(package / "__init__.py").partition("__all__ = ")[2]
                              .partition("]")[0] + "]")
    for path in sorted(package.glob("_*/*.py")):
        for node in ast.parse(path.read_text(encoding="utf-8")).body:
            if getattr(node, "name", "") not in public:
                continue
            members = [getattr(member, "name", getattr(getattr(member, "target", None), "id", "_"))
                       for member in getattr(node, "body", ())]
            # A value's type is known by what it has.
            names = [name for name in members if not name.startswith("_")
                     and isinstance(node, ast.ClassDef)] or [""]
            for name in names:
                yield (f"Python {node.name}.{name}".rstrip("."),
                       (name or node.name) in tests.attributes)


def main(build, write=False):
    tests = Tests.read()
    unused = {name for find in (lockctl, settings, codes, metrics, rpc_methods, cpp_functions,
                                python_names)
              for name, used in find(pathlib.Path(build), tests) if not used}
    if write:
        KEPT.write_text("".join(name + "\n" for name in sorted(unused)), encoding="utf-8")
    kept = set(KEPT.read_text(encoding="utf-8").splitlines())
    for name in sorted(kept - unused):
        print(f"{KEPT.name}: '{name}' is used now, or gone: take it from the list")
    for name in sorted(unused - kept):
        print(f"no test uses it: {name}")
    return 1 if unused - kept else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], "--write" in sys.argv[2:]))
