"""The check of citations finds those that lead nowhere, and takes nothing else for one."""

import pytest

from citations import Citations

RULES = "# Rules\n\n### G4 Local certainty\n\n- **P8** Confirm rounds.\n"


def complaints(files):
    tree = {"docs/rules.md": RULES, **files}
    return list(Citations(list(tree), tree.__getitem__).check())


@pytest.mark.parametrize("path, text", [
    ("a.cc", "int n = 1'000;\nf('\"', 2'000);  // see {}\n"),
    ("a.h", "/* first\n   {}: second */\n"),
    ("a.cc", 'TEST_CASE_FIXTURE(Cell, "paxos: "\n  "{} holds") {\n}\n'),
    ("a.cc", '\nfail("it votes ({})");\n'),
    ("tests/sim/planted/paxos.h", '\n{"no_probe", "{}", 50, "it never asks"},\n'),
    ("a.py", "\nx = 1  # {}\n"),
    ("a.py", '"""First.\nThen {}."""\n'),
    ("a.py", "\ndef test_{}_holds():\n    pass\n"),
    ("a.capnp", "\nx @0 :Bool;  # {}\n"),
    ("tests/sim/kept/a.plan", "\n# It broke {}.\n"),
    ("README.md", "\nSee G4-{}.\n"),
])
def test_a_cited_rule_must_be_defined(path, text):
    assert complaints({path: text.replace("{}", "P8")}) == []
    [(where, line, what)] = complaints({path: text.replace("{}", "P14")})
    assert (where, line) == (path, 2) and "P14" in what


@pytest.mark.parametrize("path, text", [
    ("a.cc", "// P-256, S_IFDIR, P99, P50, P1.5, %A0, SHA1, DESIGNED\n"),
    ("a.cc", 'template <int N2> auto L9 = lock("A7", R"(// S9)", "http://S9");\n'),
    ("a.py", 'INTERFACES = L9 = "# S9"\n'),
    ("a.sh", "echo ${#L9} A7\n"),
    ("a.md", "```\nA7[i](j)\n```\n`f[i](j)`, [far](https://example.org/docs/none.md)\n"),
])
def test_code_and_other_names_are_no_citations(path, text):
    assert complaints({path: text}) == []


def test_a_rule_is_defined_once_and_under_docs():
    assert complaints({"docs/second.md": "- **G4** Again.\n"}) == [
        ("docs/second.md", 1, "rule G4 is already defined at docs/rules.md:3")]
    [(_, _, what)] = complaints({"README.md": "### G5 Liveness\n"})
    assert "defines rule G5" in what


@pytest.mark.parametrize("word", ["DESIGN", "INTERFACES"])
def test_pages_outside_the_tree_are_refused(word):
    [(_, _, what)] = complaints({"a.h": f"// See {word} 7.\n"})
    assert word in what


def test_a_page_that_is_named_must_exist():
    assert complaints({"a.cc": '// docs/rules.md\nsay("see docs/gone.md");\n'}) == [
        ("a.cc", 2, "there is no page docs/gone.md")]


def test_a_link_must_lead_to_a_file_a_folder_or_a_heading():
    good = "# Top\n[a](rules.md#g4-local-certainty) [b](../docs/) [c](#top)\n"
    assert complaints({"docs/a.md": good + "[d](../rules.md)\n[e](rules.md#g5)\n"}) == [
        ("docs/a.md", 3, "a link to rules.md, which is not in the tree"),
        ("docs/a.md", 4, "docs/rules.md has no heading for #g5")]
