"""Each package passes its language's usual linters, and so does new test code in Go and Java.

eslint runs in tests/tidy/lint.py. A linter that aborts fails its test: run() demands status 0.
"""

import json
import re
import shutil

import pytest

from cell import ROOT
from installed import DRIVERS, JAVAC, SHORT_JVM, copy_package, run

# Test code that is older than these checks, and other projects' code. Add nothing here.
EXEMPT = [ROOT / "tests/bench/peers", ROOT / "tests/bench/go_pairs.go",
          *(DRIVERS / name for name in ("driver.go", "offers_http2.go", "probe.go",
                                        "Driver.java", "Probe.java"))]

# Its classes replace some of the package's, so they can't be compiled together with all of those.
JAVA_PLAYER = "tests/traces/java"

# With these, tsc checks the package against itself and its index.d.ts. Node's own types are not
# part of every Node package, so its modules count as `any`.
NODE_MODULES = """
declare module "node:*";
declare module "node:tls" {
  type SecureContext = object; function createSecureContext(options: object): object;
}
declare module "node:http" {
  type IncomingMessage = any; type ClientRequest = any; const Agent: any, request: any;
}
declare const process: any;
interface SymbolConstructor { readonly asyncDispose: unique symbol }
interface Number { unref(): void } // the timers of the DOM's types are numbers
"""
TYPED_USE = """
import { connect, keys, lead, Client, Grant, HoldfastError, Session } from "./index";
import { Client as ClientClass } from "./src/client.js";
import { Session as SessionClass } from "./src/session.js";

export const implemented: [Client, Omit<Session, never>] = [{} as ClientClass, {} as SessionClass];
export const token: Promise<bigint> = connect().withLock("a", { ttlMs: 1 }, async (g) => g.token);
export const code: string = new HoldfastError({ code: "a", message: "b" }).code;
export const led: Promise<void> = lead(connect(), "a", "b", (g, stop) => g.held || stop.aborted);
// @ts-expect-error: lead has no timeout
lead(connect(), "a", "b", { timeoutMs: 1 }, () => {});
// @ts-expect-error: a number can't hold every revision
keys(connect()).commit({ if: { a: 1 } });
// @ts-expect-error: a try may give null
export const grant: Promise<Grant> = connect().tryLock("a");
"""


def new_test_code(suffix):
    return sorted(path for path in (ROOT / "tests").rglob(f"*{suffix}")
                  if not any(path.is_relative_to(exempt) for exempt in EXEMPT))


def go_module(folder, tests):
    """A copy of the Go client, with the test code added to its module."""
    module = copy_package("go", folder)
    texts = {path: path.read_text(encoding="utf-8") for path in tests}
    programs = [path for path in tests if "\nfunc main()" in texts[path]]
    for path in tests:
        if re.search(r"^package holdfast(_test)?$", texts[path], re.MULTILINE):
            packages = [module]
        else:
            # Programs share a directory, but each needs a package. Other files go with all of them.
            users = [path] if path in programs else [
                program for program in programs if program.parent == path.parent]
            packages = [module / "tests" / path.parent.name / user.stem for user in users]
        for package in packages or [module / "tests" / path.parent.name]:
            package.mkdir(parents=True, exist_ok=True)
            shutil.copy(path, package)
    return module


def java_sources():
    return sorted(ROOT.glob("bindings/java/src/**/*.java")) + new_test_code(".java")


def without_java_player(sources):
    return [path for path in sources if not path.is_relative_to(ROOT / JAVA_PLAYER)]


def node_package(folder):
    source = copy_package("node", folder)
    (source / "node.d.ts").write_text(NODE_MODULES)
    (source / "use.ts").write_text(TYPED_USE)
    (source / "tsconfig.json").write_text(json.dumps({"compilerOptions": {
        "noEmit": True, "strict": True, "allowJs": True, "checkJs": True, "types": [],
        "skipDefaultLibCheck": True, "target": "es2022", "moduleResolution": "node"}}))
    return source


def gofmt(module):
    unformatted = run("gofmt", "-l", ".", DRIVERS, cwd=module)
    assert not unformatted, unformatted


def go_vet(module):
    run("go", "vet", "./...", cwd=module)


def staticcheck(module):
    run("go-staticcheck", "./...", cwd=module)


def javac(sources, folder):
    run(*JAVAC, "-Xlint:all", "-Xdoclint:all,-missing", "-Werror", "-d", ".", *sources, cwd=folder)


def checkstyle(sources, folder):
    said = run("checkstyle", "-c", "/google_checks.xml", *sources, cwd=folder,
               JAVA_ARGS=" ".join(SHORT_JVM))
    assert "[WARN]" not in said and "Audit done" in said, said


def test_go(tmp_path):
    module = go_module(tmp_path, new_test_code(".go"))
    for linter in gofmt, go_vet, staticcheck:
        linter(module)


def test_typescript(tmp_path):
    run("tsc", cwd=node_package(tmp_path))


def test_java(tmp_path):
    javac(without_java_player(java_sources()), tmp_path)
    checkstyle(java_sources(), tmp_path)


def test_javas_trace_player(tmp_path):
    paths = [*ROOT.glob("bindings/java/src/**/*.java"), *(ROOT / JAVA_PLAYER).glob("*.java")]
    javac({path.name: path for path in paths}.values(), tmp_path)


def test_javas_module_descriptor(tmp_path):
    """Apart from test_java, because the test code is not in the module."""
    descriptor = ROOT / "bindings/java/module/module-info.java"
    javac([descriptor, *ROOT.glob("bindings/java/src/**/*.java")], tmp_path)


# -- planted errors --------------------------------------------------------------------------------

PLANTED_GO = "\nfunc planted(n int)  { n = n }\n"  # unformatted, a self-assignment, and unused
PLANTED_JAVA = "class Planted { java.util.List raw; }\n"  # unformatted, and a raw type


def plant(path, text):
    with open(path, "a", encoding="utf-8") as file:
        file.write(text)


def complaints(linter, *arguments, **options):
    with pytest.raises(AssertionError) as failure:
        linter(*arguments, **options)
    return str(failure.value).partition("\nassert ")[0]


@pytest.fixture(name="checkout")
def fixture_checkout(tmp_path, monkeypatch):
    """Becomes ROOT. It has a copy of the real Go and Java files, apart from the exempt ones."""
    root = tmp_path / "root"
    for path in java_sources() + new_test_code(".go"):
        (root / path.relative_to(ROOT)).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(path, root / path.relative_to(ROOT))
    (root / "tests/new").mkdir(parents=True)
    monkeypatch.setitem(globals(), "ROOT", root)
    return root


def test_each_go_linter_catches_an_error_in_the_client_and_in_new_test_code(checkout, tmp_path):
    for name in "first", "second":
        plant(checkout / f"tests/new/{name}.go", "package main\n\nfunc main() {}\n" + PLANTED_GO)
    module = go_module(tmp_path, new_test_code(".go"))
    plant(module / "client.go", PLANTED_GO)
    for linter in gofmt, go_vet, staticcheck:
        said = complaints(linter, module)
        assert set(re.findall(r"(\w+)\.go\b", said)) == {"client", "first", "second"}, said


def test_each_java_linter_catches_an_error_in_the_client_and_in_new_test_code(checkout, tmp_path):
    for path in java_sources():  # the names are enough, and cost little CPU
        path.write_text("", encoding="utf-8")
    plant(checkout / "tests/new/Planted.java", PLANTED_JAVA)
    plant(checkout / "bindings/java/src/main/java/holdfast/Client.java",
          "package holdfast;\n" + PLANTED_JAVA)
    for linter in javac, checkstyle:
        said = complaints(linter, java_sources(), tmp_path)
        assert {"Client", "Planted"} <= set(re.findall(r"(\w+)\.java:\d", said)), said


def test_tsc_catches_an_error_in_each_file_of_the_client(tmp_path):
    source = node_package(tmp_path)
    files = list(source.glob("src/*.js"))
    for path in files:
        plant(path, 'Math.abs("planted");\n')
    said = complaints(run, "tsc", cwd=source)
    assert set(re.findall(r"(\w+\.js)\(.*TS2345", said)) == {path.name for path in files} != set()
