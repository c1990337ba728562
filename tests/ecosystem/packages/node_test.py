"""What only the Node package has: two kinds of modules, untyped arguments, and one event loop."""

import pytest

import installed
from cell import own_address
from secured import Ca

PRELUDE = 'const assert = require("node:assert/strict"), { connect } = require("holdfast");'


@pytest.fixture(name="run")
def fixture_run(commands, cell):
    """Runs the body of an async function, which must complete before the event loop is empty.
    HOLDFAST_ENDPOINTS leads nowhere; CELL names the cell."""
    def run(body, **env):
        return installed.run(
            "node", "-e", f"{PRELUDE} process.exitCode = 13; (async ({{ CELL, CA }}) => {{ {body} "
            "})(process.env).then(() => { process.exitCode = 0; })",
            cwd=commands("node")[0][1].parent, HOLDFAST_ENDPOINTS=f"{own_address()}:7299",
            CELL=cell.endpoints, **env)
    return run


def test_require_and_import_give_the_same_classes(run):
    run("""const [required, imported] = [require("holdfast"), await import("holdfast")];
        assert(!require("node:util").types.isModuleNamespaceObject(required));
        for (const name of ["connect", "HoldfastError", "Session"]) {
          assert(imported[name] && imported[name] === required[name]);
        }""")


def test_connect_understands_other_spellings_and_warns_of_unknown_keys(run, tmp_path):
    said = run("""const url = new URL("http://" + CELL.split(",")[0]);
        for (const given of [CELL, CELL.split(","), url, { endpoint: CELL }, { EndPoints: CELL }]) {
          await connect(given).withLock("spellings", () => {});
        }
        await assert.rejects(connect({ endpoints: CELL, caCert: CA }).lock("a", { timeoutMs: 1 }));
        connect({ password: "secret" });
        process.exit(0);""", CA=str(Ca(tmp_path).file))
    assert 'no option "password"' in said and said.count("no option") == 1 and "secret" not in said


def test_lock_understands_text_and_refuses_unknown_keys(run):
    run("""const client = connect(CELL);
        await client.lock("text", { TTLms: "60000", shared: "false" });
        const began = performance.now();
        assert.equal(await client.tryLock("text", { timeoutMS: "2000", shared: true }), null);
        assert(performance.now() - began >= 1990);
        for (const wrong of [{ ttl: 5000 }, { timeoutMs: "5s" }, { maxHoldMs: "5s" }]) {
          await assert.rejects(client.lock("free", wrong), { code: "invalidArgument" });
        }""")


def test_a_burst_of_handshakes_is_spread_over_turns_of_the_loop(run):
    """In one turn they would delay the renewals, in a process that is short of CPU time."""
    run("""const tls = require("node:tls"), dial = tls.connect;
        let dials = 0;
        tls.connect = (...given) => { dials += 1; return dial(...given); };
        const client = connect("https://" + CELL.split(",")[0]);
        for (let n = 0; n < 50; n++) client.lock("burst").catch(() => {});
        for (let turn = 1; dials < 50; turn++) {
          await new Promise(setImmediate);
          assert(dials <= 4 * turn && turn < 100);
        }
        await client.close();""")


def test_a_loop_may_be_blocked_as_long_as_the_readme_says(run):
    run("""await connect(CELL).withLock("steps", async () => {
          for (let step = 0; step < 10; step++) {
            Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000);
            await require("node:fs/promises").stat(".");
          }
        });""")


@pytest.mark.parametrize("when", ["while it is loaded", "for one lock", "during a hold"])
def test_a_client_renews_after_fake_timers(commands, cell, when):
    """These fakes never fire, and their clock runs an hour ahead."""
    installed.run("node", "-e", """(async ({ WHEN }) => {
      const timers = require("node:timers"), real = { setTimeout, performance };
      const sleep = (ms) => new Promise((resolve) => real.setTimeout(resolve, ms));
      const use = (those) => { timers.setTimeout = Object.assign(globalThis, those).setTimeout; };
      const fake = { setTimeout: () => ({ unref() {} }),
                     performance: { now: () => real.performance.now() + 3600000 } };
      if (WHEN === "while it is loaded") use(fake);
      const client = require("holdfast").connect(), ttl = { ttlMs: 3000 };
      const earlier = WHEN === "during a hold" && await client.lock("fake timers", ttl);
      use(fake);
      await (earlier ? sleep(500) : client.withLock("fake timers", ttl, () => {}));
      use(real);
      const grant = earlier || await client.lock("fake timers", ttl);
      await sleep(4000);
      await grant.release();
      await client.close();
    })(process.env)""", cwd=commands("node")[0][1].parent, HOLDFAST_ENDPOINTS=cell.endpoints,
                  WHEN=when)
