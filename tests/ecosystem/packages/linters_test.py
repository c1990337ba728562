"""Each package passes its language's usual linters. eslint runs in tests/tidy/lint.py."""

import json

from cell import ROOT
from installed import DRIVERS, copy_package, run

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
interface Number { unref(): void } // the timers of the DOM's types are numbers
"""
TYPED_USE = """
import { connect, Client, Grant, HoldfastError, Session } from "./index";
import { Client as ClientClass } from "./src/client.js";
import { Session as SessionClass } from "./src/session.js";

export const implemented: [Client, Omit<Session, never>] = [{} as ClientClass, {} as SessionClass];
export const token: Promise<bigint> = connect().withLock("a", { ttlMs: 1 }, async (g) => g.token);
export const code: string = new HoldfastError({ code: "a", message: "b" }).code;
// @ts-expect-error: a try may give null
export const grant: Promise<Grant> = connect().tryLock("a");
"""


def test_go(tmp_path):
    source = copy_package("go", tmp_path)
    assert run("gofmt", "-l", ".", DRIVERS, cwd=source) == ""
    run("go", "vet", ".", cwd=source)
    run("go-staticcheck", ".", cwd=source)


def test_typescript(tmp_path):
    source = copy_package("node", tmp_path)
    (source / "node.d.ts").write_text(NODE_MODULES)
    (source / "use.ts").write_text(TYPED_USE)
    (source / "tsconfig.json").write_text(json.dumps({"compilerOptions": {
        "noEmit": True, "strict": True, "allowJs": True, "checkJs": True, "types": [],
        "skipDefaultLibCheck": True, "target": "es2022", "moduleResolution": "node"}}))
    run("tsc", cwd=source)


def test_java(tmp_path):
    sources = sorted(ROOT.glob("bindings/java/src/main/java/holdfast/*.java"))
    run("javac", "-Xlint:all", "-Xdoclint:all,-missing", "-Werror", "-d", ".", *sources,
        cwd=tmp_path)
    said = run("checkstyle", "-c", "/google_checks.xml", *sources, cwd=tmp_path)
    assert "[WARN]" not in said, said
