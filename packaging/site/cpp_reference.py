"""The C++ reference, from the installed headers, by Doxygen and Breathe.

The headers have plain `//` comments. Doxygen reads copies in which these have its own form.
"""

import itertools
import pathlib
import re
import subprocess
import textwrap

DOXYFILE = """
INPUT = include
QUIET = YES
WARN_AS_ERROR = YES
GENERATE_HTML = NO
GENERATE_LATEX = NO
GENERATE_XML = YES
XML_PROGRAMLISTING = NO
HAVE_DOT = NO
EXTRACT_ALL = YES
EXCLUDE_SYMBOLS = holdfast::detail
MACRO_EXPANSION = YES
PREDEFINED = HOLDFAST_API:= alignas(x)= __cplusplus=202002L
"""
COMMENT_BLOCK = re.compile(r"(?:^ *//.*\n)+", re.M)
TYPE = re.compile(r"^(class|struct) (?:HOLDFAST_API )?(\w+)[^;\n]*\{", re.M)
FIRST = ["Cell", "Lock", "Grant", "Session", "Error"]


def markdown(comment: str, code_block: str = "@code\n{}\n@endcode") -> str:
    """Indented lines are code or tables, and keep their layout."""
    lines = [line.strip()[3:] for line in comment.splitlines()]
    parts = []
    for is_code, group in itertools.groupby(lines, lambda line: line.startswith("  ")):
        text = textwrap.dedent("\n".join(group))
        parts.append(code_block.format(text) if is_code else re.sub(
            r"`[^`]*`|([<>@#%&\\])", lambda match: "\\" + match[1] if match[1] else match[0], text))
    return "\n\n".join(parts)


def for_doxygen(header: str) -> str:
    text = header.partition("#pragma once\n")[2]
    text = re.sub(r"// (-- |namespace).*|^ *(friend|Spare<\d*> spare|#include) .*", "", text,
                  flags=re.M)
    text = COMMENT_BLOCK.sub(lambda block: textwrap.indent(
        markdown(block[0]) + "\n", "/// ", lambda _: True), text)
    return re.sub(r"^(?!///)(.*? )(// .*)", lambda line: f"{line[1]}///< {markdown(line[2])}", text,
                  flags=re.M)


def run_doxygen(headers: pathlib.Path, scratch: pathlib.Path) -> None:
    """Leaves Breathe's input in scratch/xml."""
    (scratch / "include").mkdir()
    for header in headers.glob("*.h"):
        (scratch / "include" / header.name).write_text(
            for_doxygen(header.read_text(encoding="utf-8")), encoding="utf-8")
    subprocess.run(["doxygen", "-"], input=DOXYFILE, text=True, cwd=scratch, check=True)
    # Each class has its own section, so the namespace's section must not repeat them.
    namespace = scratch / "xml/namespaceholdfast.xml"
    namespace.write_bytes(re.sub(rb"<inner(class|namespace) .*", b"", namespace.read_bytes()))


def page(source: pathlib.Path) -> str:
    lines = ["# C++ reference", "All names are in the namespace `holdfast`. The "
             "[C++ guide](../cpp.md) has examples, and explains how to "
             "[compile and link](../cpp.md#compile-and-link)."]
    for header in sorted(source.parent.glob("*.h"), key=lambda each: (each != source, each)):
        if header.name == "spare.h":  # programs never use it
            continue
        purpose, _, code = header.read_text(encoding="utf-8").partition("#pragma once\n")
        code = re.sub(r"^namespace detail \{.*?^\}  // namespace", "", code, flags=re.M | re.S)
        lines += [f"## {header.name}", markdown(purpose, "```\n{}\n```")]
        kinds = {name: kind for kind, name in TYPE.findall(code)}
        for name in dict.fromkeys([*filter(kinds.get, FIRST), *sorted(kinds)]):
            lines += [f"### {name}", f"```{{eval-rst}}\n.. doxygen{kinds[name]}:: holdfast::{name}"
                      "\n   :members:\n   :undoc-members:\n```"]
    lines += ["## Functions, enums and constants",
              "```{eval-rst}\n.. doxygennamespace:: holdfast\n   :content-only:\n```"]
    return "\n\n".join(lines)
