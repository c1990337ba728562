"""libholdfast keeps its interface: for sources of every release, and for programs of its soname."""

import os
import re
import shutil
import struct
import subprocess

import pytest

import cpp_interface
from cell import ROOT, binary

INCLUDE = ROOT / "bindings/cpp/include"
LIBRARY = binary("bindings/cpp/libholdfast.so")
RECORDED = cpp_interface.RECORDED

pytestmark = pytest.mark.skipif(struct.calcsize("P") != 8, reason="recorded for 64 bits")


@pytest.fixture(name="present", scope="module")
def fixture_present():
    return cpp_interface.type_facts(INCLUDE) + cpp_interface.function_facts(LIBRARY)


@pytest.mark.parametrize("release", sorted(path.name for path in RECORDED.glob("so.*.txt")))
def test_sources_of_every_release_find_what_they_had(present, release):
    assert cpp_interface.source_breaks(cpp_interface.read_facts(RECORDED / release), present) == []


def test_programs_that_were_compiled_for_this_soname_still_run(present):
    recorded = cpp_interface.read_facts(cpp_interface.record_of(LIBRARY))
    assert cpp_interface.binary_breaks(recorded, present) == []


def test_the_record_has_all_that_the_library_exports(present):
    recorded = cpp_interface.read_facts(cpp_interface.record_of(LIBRARY))
    lacking = cpp_interface.missing(present, recorded, ("function", "field", "value"))
    assert not lacking, "record the additions: run tests/system/python/cpp_interface.py"


def test_renewing_the_record_adds_functions_and_never_drops_one(present, tmp_path):
    record = tmp_path / "so.1.txt"
    cpp_interface.renew(record, present[:-1])
    cpp_interface.renew(record, present)
    with pytest.raises(SystemExit, match="gone or changed: function"):
        cpp_interface.renew(record, present[:-1])
    assert cpp_interface.read_facts(record) == present


def test_the_headers_compile_as_cpp17():
    source = "".join(f"#include <holdfast/{path.name}>\n" for path in INCLUDE.glob("holdfast/*.h"))
    assert "sqlite_fence.h" in source
    cpp_interface.output_of("g++", "-std=c++17", "-pedantic-errors", "-Wall", "-Werror",
                            "-fsyntax-only", f"-I{INCLUDE}", "-x", "c++", "-", input=source)


def test_the_compiler_warns_of_each_grant_that_is_thrown_away():
    calls = ["lock.acquire()", "lock.try_acquire()", "lock.acquire_async()", "all.acquire_all({})"]
    source = ("#include <holdfast/holdfast.h>\n"
              f"void f(holdfast::Lock lock, holdfast::Session all) {{ {'; '.join(calls)}; }}")
    said = subprocess.run(["g++", "-fsyntax-only", f"-I{INCLUDE}", "-x", "c++", "-"], input=source,
                          capture_output=True, text=True, check=True).stderr
    assert said.count("[-Wunused-result]") == len(calls)


def compile_errors(statements):
    """The numbers of the statements that don't compile, from 0."""
    source = ("#include <holdfast/holdfast.h>\n"
              "using holdfast::Grant;\n"
              "void f(holdfast::Lock lock, holdfast::Session all, bool b) {\n"
              "#line 1\n" + "".join(f"{{ {each}; }}\n" for each in statements) + "}")
    said = subprocess.run(["g++", "-std=c++20", "-fsyntax-only", f"-I{INCLUDE}", "-x", "c++", "-"],
                          input=source, capture_output=True, text=True, check=False,
                          env={**os.environ, "LC_ALL": "C"}).stderr
    return {int(line) - 1 for line in re.findall(r"^<stdin>:(\d+):\d+: error", said, re.M)}


def test_a_temporary_grant_can_not_be_tested():
    calls = ["lock.acquire()", "lock.try_acquire()", "lock.acquire_async().get()",
             "all.acquire_all({})"]
    tests = ["if ({}) b = true", "if (!{}) return", "b = b && {}", "b = {} ? 1 : 0",
             "b = {} != std::nullopt", "b = std::nullopt == {}"]
    statements = [test.format(call) for call in calls for test in tests]
    assert compile_errors(statements) == set(range(len(statements)))


def test_a_stored_grant_is_used_like_an_optional():
    assert not compile_errors([
        "if (auto grant = lock.try_acquire()) grant->release()",
        "const auto grants = all.acquire_all({}); b = !grants || grants == std::nullopt",
        "b = lock.try_acquire().has_value()",
        "Grant grant = *lock.acquire(); grant = lock.acquire().value()",
        "std::optional<Grant> grant = lock.acquire(); grant = lock.try_acquire()",
        "std::optional<std::vector<Grant>> grants = all.acquire_all({})",
        "auto grant = lock.acquire(); grant = std::nullopt; grant = {}; grant.reset()",
        "auto grant = lock.acquire(); grant = std::optional<Grant>(); grant = *lock.acquire()",
        "auto grant = b ? lock.acquire() : std::nullopt",
        "std::future<std::optional<Grant>> later = lock.acquire_async()",
        "auto later = lock.acquire_async(); later.wait(); if (auto grant = later.get()) b = true"])


def test_only_a_number_in_a_spare_word_is_growth_without_a_break(present, tmp_path):
    header = shutil.copytree(INCLUDE, tmp_path / "include") / "holdfast/results.h"
    text = header.read_text(encoding="utf-8")
    for name, tail in {"LockInfo": "uint64_t later = 0; Spare<7> spare = {};",
                       "LeaseInfo": "uint64_t later = 0; Spare<> spare = {};",
                       "Waiter": "std::string later; Spare<4> spare = {};",
                       "SqlRows": "Spare<> spare = {};"}.items():
        before, start, rest = text.partition(f"struct {name} {{")
        text = before + start + rest.replace("Spare<> spare = {};", tail, 1)
    text = text.replace("bool more = false;", "bool more = false, later = false;")
    header.write_text(text, encoding="utf-8")
    codes = header.with_name("holdfast.h")
    codes.write_text(codes.read_text("utf-8").replace("  would_block,\n", ""), encoding="utf-8")
    old = [fact for fact in present if fact[0] != "function"]
    grown = cpp_interface.type_facts(tmp_path / "include")
    said = [each.replace("holdfast::", "") for each in cpp_interface.binary_breaks(old, grown)]
    for broken in "size LeaseInfo", "Waiter::later", "field of SqlRows", "Code::timeout":
        assert any(broken in each for each in said), said
    assert not [each for each in said if "LockInfo" in each]
    assert "holdfast::SqlRows no longer begins with the fields that it had" in (
        cpp_interface.source_breaks(old, grown))
