#!/usr/bin/python3
"""The interface of libholdfast as a list of facts, and what two such lists say about each other.

Run without arguments, it renews interface/so.N.txt from the library in $HOLDFAST_BUILD or
build/release. It refuses if a program that was compiled for the present record might not run.

The facts about types come from the compiler's debug information, those about functions from the
library's symbols. One a line, with tabs:

    size      TYPE           BYTES
    field     TYPE::NAME     OFFSET  BYTES  ITS-TYPE
    value     ENUM::NAME     NUMBER
    returns   SYMBOL         TYPE
    function  SYMBOL
"""

import dataclasses
import os
import pathlib
import re
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[3]
RECORDED = pathlib.Path(__file__).with_name("interface")
ENTRY = re.compile(r" <(\d+)><(\w+)>: Abbrev Number: \d+ \(DW_TAG_(\w+)\)")
ATTRIBUTE = re.compile(r" +<\w+> +DW_AT_(\w+) *: (?:\(indirect string[^)]*\): )?(.*)")
RECORDS = ("structure_type", "class_type")
SUFFIXES = {"pointer_type": "*", "reference_type": "&", "rvalue_reference_type": "&&",
            "const_type": " const"}
SPARE = re.compile(r"holdfast::Spare<(\d+)>")
# Only the library itself calls the constructors that take its states.
OWN_CONSTRUCTOR = re.compile(r"holdfast::(\w+)::\1\(.*holdfast::detail::")
# What may take the place of a spare word: it needs no constructor, and zero is a value of it.
PLAIN = re.compile(r"bool|double|(long |short |unsigned )*int|std::chrono::duration<long int, .*>")

# Subclasses without data of their own, which programs may receive as their base classes.
BASES = {"holdfast::AcquireResult<": "std::optional<",
         "holdfast::GrantFuture": "std::future<std::optional<holdfast::Grant>>"}


def output_of(*command, **options):
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, **options).stdout


def demangled(symbols):
    names = output_of("c++filt", input="\n".join(symbols)).splitlines()
    return [short(name) for name in names]


def short(name):
    text = "std::__cxx11::basic_string<char, std::char_traits<char>, std::allocator<char> >"
    view = "std::basic_string_view<char, std::char_traits<char> >"
    return name.replace(text, "std::string").replace(view, "std::string_view").replace(" >", ">")


def as_base(name):
    for derived, base in BASES.items():
        name = name.replace(derived, base)
    return name


@dataclasses.dataclass
class Entry:
    """Of the debug information."""

    tag: str
    parent: "Entry | None"
    values: dict = dataclasses.field(default_factory=dict)

    def path(self):
        above = self.parent.path() + "::" if self.parent and self.parent.parent else ""
        return above + self.values.get("name", "")


def read_entries(include):
    """By their offsets, in the order of the source."""
    with tempfile.TemporaryDirectory() as folder:
        output_of("g++", "-std=c++20", "-g", "-fno-eliminate-unused-debug-types", "-c", "-x", "c++",
                  f"-I{include}", "-o", f"{folder}/all.o", "-",
                  input="#include <holdfast/holdfast.h>\n")
        dump = output_of("readelf", "--debug-dump=info", f"{folder}/all.o",
                         env={**os.environ, "LC_ALL": "C"})
    entries, stack = {}, []
    for line in dump.splitlines():
        if found := ENTRY.match(line):
            del stack[int(found[1]):]
            stack.append(Entry(found[3], stack[-1] if stack else None))
            entries[f"<0x{found[2]}>"] = stack[-1]
        elif found := ATTRIBUTE.match(line):
            stack[-1].values[found[1]] = found[2].strip()
    return entries


def type_of(entry, entries):
    """Its name and its size, without aliases."""
    if "type" not in entry.values:
        return "void", 0
    kind = entries[entry.values["type"]]
    if kind.tag == "typedef":
        return type_of(kind, entries)
    if kind.tag in SUFFIXES:
        name, size = type_of(kind, entries)
        return name + SUFFIXES[kind.tag], kind.values.get("byte_size", size)
    return short(kind.path()), kind.values.get("byte_size", 0)


def type_facts(include):
    entries = read_entries(include)
    facts, methods = [], {}
    for entry in entries.values():
        path, values = entry.path(), entry.values
        if not path.startswith("holdfast::") or path.startswith(("holdfast::detail::", *BASES)):
            continue
        if entry.tag in (*RECORDS, "enumeration_type") and "byte_size" in values:
            facts.append(("size", path, values["byte_size"]))
        elif entry.tag == "member" and "data_member_location" in values:
            name, size = type_of(entry, entries)
            facts.append(("field", path, values["data_member_location"], str(size), name))
        elif entry.tag == "enumerator":
            facts.append(("value", path, values["const_value"]))
        elif entry.tag == "subprogram" and "type" in values and "artificial" not in values:
            methods[values["linkage_name"]] = as_base(type_of(entry, entries)[0])
    facts += [("returns", *pair) for pair in zip(demangled(methods), methods.values())]
    return [fact for fact in facts if not SPARE.match(fact[1])]


def function_facts(library):
    symbols = re.findall(r" [BDRT] (\w+)", output_of("nm", "-D", "--defined-only", library))
    return [("function", name) for name in sorted(set(demangled(symbols)))
            if name.startswith("holdfast::") and not OWN_CONSTRUCTOR.match(name)]


def record_of(library):
    major = library.resolve().name.split(".")[2]
    return RECORDED / f"so.{major}.txt"


def read_facts(path):
    return [tuple(line.split("\t")) for line in path.read_text(encoding="utf-8").splitlines()]


def fields_by_type(facts):
    fields = {}
    for kind, path, *rest in facts:
        if kind == "field":
            owner, _, name = path.rpartition("::")
            fields.setdefault(owner, []).append((name, *rest))
    return fields


def missing(old, new, kinds):
    # Spare<N> is all inline, and its N shrinks when a struct grows.
    old = [fact for fact in old if not fact[1].startswith("holdfast::Spare<")]
    present = set(new)
    return [f"gone or changed: {' '.join(fact)}" for fact in old
            if fact[0] in kinds and fact not in present]


def source_breaks(old, new):
    """Why a program that was written for `old` might not compile, or mean something else."""
    breaks = missing(old, new, ("value", "returns", "function"))
    now = fields_by_type(new)
    for owner, fields in fields_by_type(old).items():
        # Initializers rely on the order. Private fields and the spare room are no business of
        # programs.
        before, after = ([(name, kind) for name, _, _, kind in each
                          if not name.endswith("_") and name != "spare"]
                         for each in (fields, now.get(owner, [])))
        if after[:len(before)] != before:
            breaks.append(f"{owner} no longer begins with the fields that it had")
    return breaks


def binary_breaks(old, new):
    """Why a program that was compiled for `old` might not run."""
    breaks = missing(old, new, ("size", "value", "returns", "function"))
    now = fields_by_type(new)
    for owner, fields in fields_by_type(old).items():
        kept = [field for field in fields if field[0] != "spare"]
        if now.get(owner, [])[:len(kept)] != kept:
            breaks.append(f"a field of {owner} is gone, has moved or has another type")
            continue
        # An older program sets the spare words to zero, but not the padding before them.
        room = int(fields[-1][1]) if fields[-1][0] == "spare" else sys.maxsize
        breaks += [f"{owner}::{name} is not a number in the place of spare words"
                   for name, offset, _, kind in now[owner][len(kept):]
                   if int(offset) < room or not (PLAIN.fullmatch(kind) or SPARE.fullmatch(kind))]
        if room != sys.maxsize and now[owner][-1][0] != "spare":
            breaks.append(f"{owner} no longer ends with its spare room")
    return breaks


def renew(record, facts):
    if record.exists() and (breaks := binary_breaks(read_facts(record), facts)):
        sys.exit("\n".join([*breaks, f"{record} stays as it is. If no release had these, take that "
                            "file from the last release's commit, and run this again."]))
    record.write_text("".join("\t".join(fact) + "\n" for fact in facts), encoding="utf-8")


def main():
    build = pathlib.Path(os.environ.get("HOLDFAST_BUILD", ROOT / "build/release"))
    library = build / "bindings/cpp/libholdfast.so"
    renew(record_of(library), type_facts(ROOT / "bindings/cpp/include") + function_facts(library))


if __name__ == "__main__":
    sys.exit(main() if len(sys.argv) == 1 else __doc__)
